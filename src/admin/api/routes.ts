// The single list of all operations.

import type { ClusterControl } from '../admin.ts';
import { json } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import { ANY_OBJECT } from '../http/schema.ts';
import { describe } from '../openapi/openapi.ts';
import { ACCOUNT_ROUTES } from './accounts.ts';
import { BATCH_ROUTES } from './batches.ts';
import { CLIENT_ROUTES } from './clients.ts';
import { CLUSTER_ROUTES, guarded } from './cluster.ts';
import { CONFIGURATION_ROUTES } from './configuration.ts';
import { DELAYED_ROUTES } from './delayed.ts';
import { DROP_ROUTES } from './drops.ts';
import { EVENT_ROUTES } from './events.ts';
import { FOLLOW_ROUTES } from './follow.ts';
import { HEALTH_ROUTES } from './health.ts';
import { HISTORY_ROUTES } from './history.ts';
import { INSPECT_ROUTES } from './inspect.ts';
import { MESSAGE_ROUTES } from './messages.ts';
import { MQTT_BRIDGE_ROUTES } from './mqtt-bridges.ts';
import { NNG_ROUTES } from './nng-bridges.ts';
import { PROBE_ROUTES } from './probe.ts';
import { PROXY_ROUTES } from './proxy.ts';
import { PUBLISH_ROUTES } from './publish.ts';
import { QUEUE_ROUTES } from './queues.ts';
import { QUOTA_ROUTES } from './quotas.ts';
import { RECORDING_ROUTES } from './recordings.ts';
import { REPLAY_ROUTES } from './replays.ts';
import { RETAINED_ROUTES } from './retained.ts';
import { RULE_ROUTES } from './rules.ts';
import { SECURITY_ROUTES } from './security.ts';
import { SESSION_ROUTES } from './session.ts';
import { SETTING_ROUTES } from './settings.ts';
import { SITE_ROUTES } from './sites.ts';
import { SPARKPLUG_ROUTES } from './sparkplug.ts';
import { PROMETHEUS_ROUTE, STATUS_ROUTES } from './status.ts';
import { TOPIC_ROUTES } from './topics.ts';
import { USER_ROUTES } from './users.ts';

const OPERATIONS = [
  ...INSPECT_ROUTES,
  ...STATUS_ROUTES,
  ...CLUSTER_ROUTES,
  ...SITE_ROUTES,
  ...CLIENT_ROUTES,
  ...PUBLISH_ROUTES,
  ...MESSAGE_ROUTES,
  ...FOLLOW_ROUTES,
  ...DROP_ROUTES,
  ...QUEUE_ROUTES,
  ...CONFIGURATION_ROUTES,
  ...MQTT_BRIDGE_ROUTES,
  ...NNG_ROUTES,
  ...PROBE_ROUTES,
  ...RULE_ROUTES,
  ...RETAINED_ROUTES,
  ...DELAYED_ROUTES,
  ...QUOTA_ROUTES,
  ...BATCH_ROUTES,
  ...TOPIC_ROUTES,
  ...SPARKPLUG_ROUTES,
  ...HISTORY_ROUTES,
  ...RECORDING_ROUTES,
  ...REPLAY_ROUTES,
  ...EVENT_ROUTES,
  ...SECURITY_ROUTES,
  ...USER_ROUTES,
  ...ACCOUNT_ROUTES,
  ...PROXY_ROUTES,
  ...SETTING_ROUTES,
  ...SESSION_ROUTES,
];

/** The request and response types of each operation below /api/v4, by its id. */
export type Operations = { [Types in NonNullable<(typeof OPERATIONS)[number]['types']> as Types['id']]: Types };

const DESCRIPTION = route('GET /openapi.json', {
  text: 'this description',
  role: 'viewer',
  produces: ANY_OBJECT,
  handle: (_, { routes, version, documents }) => json(describe(routes(), version, documents?.())),
});

/** All routes with their whole paths. */
export function allRoutes(cluster?: ClusterControl): readonly ApiRoute[] {
  const below = OPERATIONS.map((one) => ({ ...one, path: `/api/v4${one.path}`.replace(/\/$/, '') }));
  return [...HEALTH_ROUTES, ...below, PROMETHEUS_ROUTE, DESCRIPTION].map((one) => guarded(one, cluster));
}
