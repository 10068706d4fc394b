// The keys of site (this gateway is managed from afar), of sites (it collects the reports of others) and of
// remote_changes, with type, default and description. Data for config/schema/schema.ts; to add a key, add a row here,
// then run `make docs`.

import { SITE_PREFIX, siteNameProblem, sitePrefixProblem } from '../../../core/mqtt/site-topics.ts';
import { CREDENTIALS, HARMLESS, LOGINS, ROLE } from '../../../gateway/config/schema/access.ts';
import { block, list, named, optional } from '../../../gateway/config/schema/blocks.ts';
import type { Effective } from '../../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import { duration, flag, int, text, word } from '../../../gateway/config/schema/keys.ts';
import { ALWAYS, is } from '../../../gateway/config/schema/when.ts';

const TOPIC_PREFIX = text({
  default: SITE_PREFIX,
  text: 'Reports, requests and replies use the topics below this prefix and the name of the site.',
  check: sitePrefixProblem,
  when: ALWAYS,
  access: HARMLESS,
});

const OPERATOR = block(
  {
    public_key: text({
      file: 'read',
      text: 'Public key that verifies the requests, as a PEM file or PEM text: Ed25519, P-256 or RSA.',
      example: '/etc/tidegate/anna.pub',
      when: ALWAYS,
      access: CREDENTIALS,
    }),
    role: word(['viewer', 'operator', 'admin'], {
      default: 'viewer',
      text: 'viewer: read only. operator: also manage clients, messages and switches. admin: everything.',
      when: ALWAYS,
      access: ROLE,
    }),
  },
  { unknown: 'error', text: 'A person or program that may send requests.' },
);

export const SITE = optional(
  {
    name: text({
      text: 'Name of this gateway among all sites.',
      example: 'plant-7',
      check: siteNameProblem,
      when: ALWAYS,
      access: HARMLESS,
    }),
    bridge: text({
      text: 'Name of the MQTT bridge that carries reports and requests.',
      example: 'name',
      when: ALWAYS,
      access: HARMLESS,
    }),
    topic_prefix: TOPIC_PREFIX,
    operators: named(OPERATOR, {
      example: 'name',
      text: 'Who may send requests. Without any, the site only reports.',
      access: LOGINS,
    }),
  },
  {
    unknown: 'error',
    text:
      'Report to a central broker and take signed requests from it: docs/features/sites.md. ' +
      'Off without this block.',
  },
);

export const SITES = block(
  {
    enable: flag({ default: false, text: 'Show the reports of sites in the console and as metrics.', when: ALWAYS }),
    topic_prefix: TOPIC_PREFIX,
    max_sites: int({
      default: 10_000,
      min: 1,
      text: 'Maximum number of sites; reports of further ones are ignored.',
      when: ALWAYS,
    }),
  },
  {
    unknown: 'warn',
    text: 'The reports that other gateways send to this one: docs/features/sites.md.',
    when: is('enable', true),
  },
);

export const REMOTE_CHANGES = block(
  {
    locked: list(text({ text: 'A key or a block; * stands for any name.' }), {
      single: true,
      text: 'Keys that cannot be changed over REST or from a desk. This block itself is always locked.',
      example: ['plugins'],
      when: ALWAYS,
    }),
    folders: list(text({ file: false, text: 'Path of a folder.' }), {
      single: true,
      text: "Folders in which such a change may place a log, a store or another file, besides the gateway's own.",
      example: ['/mnt/ssd/tidegate'],
      when: ALWAYS,
    }),
    confirm_within: duration({
      default: '1m',
      min: 1000,
      max: 86_400_000,
      text: 'How long a site tries a change or a start before it goes back, if the request names no time.',
      when: ALWAYS,
    }),
  },
  {
    unknown: 'error',
    text: 'Limits on changes over REST and over the uplink of a site: docs/reference/change-details.md.',
  },
);

export type SiteConfig = Effective<NonNullable<ValueOf<typeof SITE>>>;
