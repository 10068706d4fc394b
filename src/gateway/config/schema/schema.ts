// The whole schema: every key with its type, default, unit, description and restart flag. Read by config/load.ts and
// config/converting.ts (checking), edits/keys.ts and scripts/docs/reference.ts (etc/ and docs/). Each section
// is in the file of the same name, or in its feature.

import type { DeclaredSections } from '../../../core/base/declared.ts';
import { placed } from '../../../core/base/placed.ts';
import { FEATURES } from '../../../features/features.ts';
import { HARMLESS, RESTRICTION } from './access.ts';
import { AUTH } from './auth.ts';
import { block, list, withAccess } from './blocks.ts';
import { BRIDGES } from './bridges.ts';
import { BROKER } from './broker.ts';
import { FOREIGN } from './foreign.ts';
import { HTTP_SERVER } from './http-server.ts';
import type { Key, ValueOf } from './key.ts';
import { text } from './keys.ts';
import { LISTENERS } from './listeners.ts';
import { LOG } from './log.ts';
import { METRICS } from './metrics.ts';
import { MQTT } from './mqtt.ts';
import { PERSISTENCE } from './persistence.ts';
import { QUOTAS } from './quotas.ts';
import { TOPICS, VALIDATION } from './topics.ts';
import { ALWAYS } from './when.ts';

const PLUGINS = list(
  text({ file: 'code', text: 'Path of a module (.mjs), relative to the folder of the configuration file.' }),
  {
    single: true,
    restart: true,
    text:
      'Modules whose hooks decide on clients and messages: docs/features/embedding.md. ' +
      'Loaded only if they and their folders belong to root or the user of the gateway and others cannot change them.',
    example: ['./my-plugin.mjs'],
    when: ALWAYS,
    access: RESTRICTION,
  },
);

const OWN_SECTIONS = {
  listeners: LISTENERS,
  mqtt: withAccess(HARMLESS, MQTT),
  auth: AUTH,
  persistence: withAccess(HARMLESS, PERSISTENCE),
  topics: withAccess(HARMLESS, TOPICS),
  validation: withAccess(HARMLESS, VALIDATION),
  quotas: withAccess(HARMLESS, QUOTAS),
  bridges: BRIDGES,
  plugins: PLUGINS,
  http_server: HTTP_SERVER,
  metrics: METRICS,
  log: withAccess(HARMLESS, LOG),
  broker: withAccess(HARMLESS, BROKER),
};

/** The sections that features declare. */
export const FEATURE_SECTIONS = FEATURES.flatMap(({ keys }) =>
  Object.entries(keys?.sections ?? {}).map(([name, value]) => ({ name, value, after: keys?.after })),
);

type AllSections = typeof OWN_SECTIONS & Pick<DeclaredSections, keyof DeclaredSections>;

/** Sections of this gateway, in the order of the reference. */
export const SECTIONS = Object.fromEntries(placed<Key<unknown>>(OWN_SECTIONS, FEATURE_SECTIONS)) as AllSections;

/** Our sections plus the recognised NanoMQ ones. */
export const ROOT_FIELDS = { ...SECTIONS, ...FOREIGN };

export const ROOT = block(ROOT_FIELDS, { unknown: 'foreign', text: 'The configuration.' });
export type CheckedRoot = ValueOf<typeof ROOT>;
