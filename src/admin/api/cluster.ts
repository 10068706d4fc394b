// The owner and standbys of a broker in PostgreSQL: their status, the hand-over, and the guard that keeps a standby or
// a deposed owner from confirming changes. Called by routes.ts.
import type { ClusterControl, ConsoleOptions } from '../admin.ts';
import { data, fail } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import { arrayOf, FLAG, INT, nullable, object, TEXT, type TypeOf } from '../openapi/shape.ts';

const ALONE = 'this gateway has no standby: persistence.url is not set';
/** Routes that change nothing, or only this machine. */
const LOCAL = /^\/api\/v4\/(?:log(?:in|out)|reload|cluster|proxy|test_connection)(?:\/|$)|\/(?:test|decode)$/;
/** Local, but on the owner they may bring in changes that must move with it. */
const RELOADS = /^\/api\/v4\/reload/;

const STATUS = object({
  broker: TEXT,
  node: TEXT,
  role: TEXT,
  owner: nullable(TEXT),
  epoch: INT,
  lease_left_ms: INT,
  successor: nullable(TEXT),
  problem: nullable(TEXT),
  nodes: arrayOf(object({ name: TEXT, owner: FLAG, version: TEXT, digest: TEXT })),
});

export type ClusterJson = TypeOf<typeof STATUS>;

export function clusterRoutes({ cluster }: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/cluster', {
      text: 'the owner and standbys of the broker',
      role: 'viewer',
      data: STATUS,
      fails: [404],
      handle: () => {
        if (cluster === undefined) return fail('section', ALONE);
        const { leaseLeftMs, nodes, ...view } = cluster.view();
        const marked = nodes.map((node) => ({ ...node, owner: node.name === view.owner }));
        return data({ ...view, role: cluster.role, lease_left_ms: leaseLeftMs, nodes: marked });
      },
    }),
    route('POST', '/api/v4/cluster/handover', {
      text: 'asks the owner to drain and make way for a standby',
      role: 'admin',
      query: [{ name: 'to', text: 'the standby; default: this gateway if it is one, else any', type: 'string' }],
      data: object({ successor: TEXT }),
      fails: [404],
      handle: async ({ query }) => {
        if (cluster === undefined) return fail('section', ALONE);
        const result = await cluster.handOver(query.get('to') ?? null);
        return 'refused' in result ? fail('unavailable', result.refused) : data(result);
      },
    }),
  ];
}

/** Only the owner carries out a change, and it answers once a successor would know of it. */
export function guarded(one: ApiRoute, cluster: ClusterControl | undefined): ApiRoute {
  if (cluster === undefined || one.method === 'GET') return one;
  if (LOCAL.test(one.path) && !(cluster.role === 'owner' && RELOADS.test(one.path))) return one;
  return {
    ...one,
    handle: async (call) => {
      if (!cluster.holdsLease()) return fail('unavailable', 'this gateway is a standby; ask the owner');
      const answer = await one.handle(call);
      if (await cluster.settle()) return answer;
      return fail('unavailable', 'the database has not confirmed it; it may be lost at a take-over');
    },
  };
}
