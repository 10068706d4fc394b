// The single list of all HTTP routes. Built by http/server.ts; served by http/app.ts, described by openapi/openapi.ts,
// tested as a whole.

import type { WebAccess } from '../access/access.ts';
import type { Audit } from '../access/audit.ts';
import type { ConsoleOptions } from '../admin.ts';
import { json } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import type { ProcessMetrics } from '../metrics/process.ts';
import { describe } from '../openapi/openapi.ts';
import { ANY_OBJECT } from '../openapi/shape.ts';
import { accountRoutes } from './accounts.ts';
import { bookRoutes } from './books.ts';
import { clientRoutes } from './clients.ts';
import { clusterRoutes, guarded } from './cluster.ts';
import { configurationRoutes } from './configuration.ts';
import { delayedRoutes } from './delayed.ts';
import { dropRoutes } from './drops.ts';
import { type EventFeed, eventRoutes } from './events.ts';
import { followRoutes } from './follow.ts';
import { healthRoutes } from './health.ts';
import { historyRoutes } from './history.ts';
import { adminRoutes } from './inspect.ts';
import { messageRoutes } from './messages.ts';
import { mqttBridgeRoutes } from './mqtt-bridges.ts';
import { nngRoutes } from './nng-bridges.ts';
import { probeRoutes } from './probe.ts';
import { proxyRoutes } from './proxy.ts';
import { publishRoutes } from './publish.ts';
import { queueRoutes } from './queues.ts';
import { quotaRoutes } from './quotas.ts';
import { recordingRoutes } from './recordings.ts';
import { replayRoutes } from './replays.ts';
import { retainedRoutes } from './retained.ts';
import { ruleRoutes } from './rules.ts';
import { securityRoutes } from './security.ts';
import { sessionRoutes } from './session.ts';
import { settingRoutes } from './settings.ts';
import { sparkplugRoutes } from './sparkplug.ts';
import { statusRoutes } from './status.ts';
import { topicRoutes } from './topics.ts';
import { userRoutes } from './users.ts';

/** The routes' dependencies, each created once by http/server.ts. */
export interface RouteParts {
  readonly options: ConsoleOptions;
  readonly access: WebAccess;
  readonly audit: Audit;
  readonly feed: EventFeed;
  readonly process: ProcessMetrics;
}

/** No bridge or rule schemas: for tests without a configuration. */
const NO_DOCUMENTS = {};

export function allRoutes({ options, access, audit, feed, process }: RouteParts): readonly ApiRoute[] {
  const routes: ApiRoute[] = [
    ...healthRoutes(options),
    ...adminRoutes(options, audit),
    ...statusRoutes(options, process, () => routes),
    ...clusterRoutes(options),
    ...clientRoutes(options),
    ...publishRoutes(options),
    ...messageRoutes(options),
    ...followRoutes(options),
    ...dropRoutes(options),
    ...bookRoutes(options),
    ...queueRoutes(options, audit),
    ...configurationRoutes(options),
    ...mqttBridgeRoutes(options),
    ...nngRoutes(options),
    ...probeRoutes(options),
    ...ruleRoutes(options),
    ...retainedRoutes(options),
    ...delayedRoutes(options),
    ...quotaRoutes(options),
    ...topicRoutes(options),
    ...sparkplugRoutes(options),
    ...historyRoutes(options),
    ...recordingRoutes(options),
    ...replayRoutes(options),
    ...eventRoutes(feed),
    ...securityRoutes(options),
    ...userRoutes(options),
    ...accountRoutes(options),
    ...proxyRoutes(options),
    ...settingRoutes(options),
    ...sessionRoutes(access, audit),
    route('GET', '/openapi.json', {
      text: 'this description',
      role: 'viewer',
      whole: ANY_OBJECT,
      handle: () => json(describe(routes, options.version, options.documents?.() ?? NO_DOCUMENTS)),
    }),
  ];
  return routes.map((one) => guarded(one, options.cluster));
}
