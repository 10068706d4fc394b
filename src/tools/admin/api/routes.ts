// All operations: the gateway's own, and those that features declare.

import type { DeclaredRoutes } from '../../../core/base/declared.ts';
import { placed } from '../../../core/base/placed.ts';
import { FEATURES } from '../../../features/features.ts';
import { guarded } from '../../../features/standby/routes.ts';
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

/** The groups of operations, in the order of the reference. */
const OWN = {
  inspect: INSPECT_ROUTES,
  status: STATUS_ROUTES,
  client: CLIENT_ROUTES,
  publish: PUBLISH_ROUTES,
  message: MESSAGE_ROUTES,
  follow: FOLLOW_ROUTES,
  drop: DROP_ROUTES,
  queue: QUEUE_ROUTES,
  configuration: CONFIGURATION_ROUTES,
  nng: NNG_ROUTES,
  retained: RETAINED_ROUTES,
  delayed: DELAYED_ROUTES,
  quota: QUOTA_ROUTES,
  batch: BATCH_ROUTES,
  topic: TOPIC_ROUTES,
  event: EVENT_ROUTES,
  security: SECURITY_ROUTES,
  user: USER_ROUTES,
  setting: SETTING_ROUTES,
  session: SESSION_ROUTES,
};

type AnyOperation = ((typeof OWN)[keyof typeof OWN] | DeclaredRoutes[keyof DeclaredRoutes])[number];

/** The request and response types of each operation below /api/v4, by its id. */
export type Operations = { [Types in NonNullable<AnyOperation['types']> as Types['id']]: Types };

const DESCRIPTION = route('GET /openapi.json', {
  text: 'this description',
  role: 'viewer',
  produces: ANY_OBJECT,
  handle: (_, { routes, version, documents }) => json(describe(routes(), version, documents?.())),
});

/** All routes with their whole paths. */
export async function allRoutes(cluster?: ClusterControl): Promise<readonly ApiRoute[]> {
  const declared = FEATURES.flatMap(({ name, routes }) => (routes === undefined ? [] : { name, ...routes }));
  const added = await Promise.all(declared.map(async (one) => ({ ...one, value: await one.load() })));
  const operations = placed<readonly ApiRoute[]>(OWN, added).flatMap(([, group]) => group);
  const below = operations.map((one) => ({ ...one, path: `/api/v4${one.path}`.replace(/\/$/, '') }));
  return [...HEALTH_ROUTES, ...below, PROMETHEUS_ROUTE, DESCRIPTION].map((one) => guarded(one, cluster));
}
