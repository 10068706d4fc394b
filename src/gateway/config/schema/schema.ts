// The whole schema: every key with its type, default, unit, description and restart flag. Read by config/load.ts and
// config/converting.ts (checking), edits/keys.ts and scripts/docs/reference.ts (etc/ and docs/). Each section
// is in the file of the same name.

import { PROXY } from '../../../features/proxy/keys/schema.ts';
import { UPSTREAMS } from '../../../features/proxy/keys/upstreams.ts';
import { RECORD } from '../../../features/recording/keys.ts';
import { RULES } from '../../../features/rules/keys/schema.ts';
import { REMOTE_CHANGES, SITE, SITES } from '../../../features/sites/keys/schema.ts';
import { SPARKPLUG } from '../../../features/sparkplug/keys.ts';
import { TABLES } from '../../../features/tables/keys/schema.ts';
import { TRACING } from '../../../features/tracing/keys.ts';
import { WEBHOOK } from '../../../features/webhook/keys.ts';
import { HARMLESS, RESTRICTION } from './access.ts';
import { AUTH } from './auth.ts';
import { block, list, withAccess } from './blocks.ts';
import { BRIDGES } from './bridges.ts';
import { BROKER } from './broker.ts';
import { FOREIGN } from './foreign.ts';
import { HTTP_SERVER } from './http-server.ts';
import type { ValueOf } from './key.ts';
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

/** Sections of this gateway, in the order of the reference. */
export const SECTIONS = {
  listeners: LISTENERS,
  mqtt: withAccess(HARMLESS, MQTT),
  auth: AUTH,
  persistence: withAccess(HARMLESS, PERSISTENCE),
  record: withAccess(HARMLESS, RECORD),
  sparkplug: withAccess(HARMLESS, SPARKPLUG),
  topics: withAccess(HARMLESS, TOPICS),
  validation: withAccess(HARMLESS, VALIDATION),
  quotas: withAccess(HARMLESS, QUOTAS),
  bridges: BRIDGES,
  rules: RULES,
  tables: TABLES,
  plugins: PLUGINS,
  proxy: PROXY,
  upstreams: withAccess(HARMLESS, UPSTREAMS),
  http_server: HTTP_SERVER,
  site: SITE,
  sites: withAccess(HARMLESS, SITES),
  remote_changes: withAccess(HARMLESS, REMOTE_CHANGES),
  metrics: METRICS,
  webhook: withAccess(HARMLESS, WEBHOOK),
  tracing: withAccess(HARMLESS, TRACING),
  log: withAccess(HARMLESS, LOG),
  broker: withAccess(HARMLESS, BROKER),
};

/** Our sections plus the recognised NanoMQ ones. */
export const ROOT_FIELDS = { ...SECTIONS, ...FOREIGN };

export const ROOT = block(ROOT_FIELDS, { unknown: 'foreign', text: 'The configuration.' });
export type CheckedRoot = ValueOf<typeof ROOT>;
