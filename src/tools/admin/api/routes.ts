// The single list of all operations.

import { ACCOUNT_ROUTES } from '../../../features/accounts/routes.ts';
import { PROBE_ROUTES } from '../../../features/connection-test/routes.ts';
import { PROXY_ROUTES } from '../../../features/proxy/routes/routes.ts';
import { HISTORY_ROUTES } from '../../../features/recording/routes/history.ts';
import { RECORDING_ROUTES } from '../../../features/recording/routes/recordings.ts';
import { REPLAY_ROUTES } from '../../../features/recording/routes/replays.ts';
import { RULE_ROUTES } from '../../../features/rules/routes.ts';
import { SITE_ROUTES } from '../../../features/sites/routes.ts';
import { SPARKPLUG_ROUTES } from '../../../features/sparkplug/routes.ts';
import { CLUSTER_ROUTES, guarded } from '../../../features/standby/routes.ts';
import { MQTT_BRIDGE_ROUTES } from '../../../features/uplinks/routes.ts';
import type { ClusterControl } from '../admin.ts';
import { json } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import { ANY_OBJECT } from '../http/schema.ts';
import { describe } from '../openapi/openapi.ts';
import { BATCH_ROUTES } from './batches.ts';
import { CLIENT_ROUTES } from './clients.ts';
import { CONFIGURATION_ROUTES } from './configuration.ts';
import { DELAYED_ROUTES } from './delayed.ts';
import { DROP_ROUTES } from './drops.ts';
import { EVENT_ROUTES } from './events.ts';
import { FOLLOW_ROUTES } from './follow.ts';
import { HEALTH_ROUTES } from './health.ts';
import { INSPECT_ROUTES } from './inspect.ts';
import { MESSAGE_ROUTES } from './messages.ts';
import { NNG_ROUTES } from './nng-bridges.ts';
import { PUBLISH_ROUTES } from './publish.ts';
import { QUEUE_ROUTES } from './queues.ts';
import { QUOTA_ROUTES } from './quotas.ts';
import { RETAINED_ROUTES } from './retained.ts';
import { SECURITY_ROUTES } from './security.ts';
import { SESSION_ROUTES } from './session.ts';
import { SETTING_ROUTES } from './settings.ts';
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
