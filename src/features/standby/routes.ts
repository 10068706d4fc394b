// The owner and standbys of a broker in PostgreSQL: their status, the hand-over, and the guard that keeps a standby or
// a deposed owner from confirming changes.

import * as v from 'valibot';
import type { ClusterControl } from '../../tools/admin/admin.ts';
import { fail } from '../../tools/admin/http/answer.ts';
import { type ApiRoute, type RouteParts, route } from '../../tools/admin/http/route.ts';
import { arrayOf, FLAG, INT, parameter, TEXT, type TypeOf } from '../../tools/admin/http/schema.ts';

const ALONE = 'this gateway has no standby: persistence.url is not set';
/** Routes that change nothing, or only this machine. */
const LOCAL = /^\/api\/v4\/(?:log(?:in|out)|reload|cluster|proxy|test_connection)(?:\/|$)|\/(?:test|decode)$/;
/** Local, but on the owner they may bring in changes that must move with it. */
const RELOADS = /^\/api\/v4\/reload/;

const STATUS = v.object({
  broker: TEXT,
  node: TEXT,
  role: TEXT,
  owner: v.nullable(TEXT),
  epoch: INT,
  lease_left_ms: INT,
  successor: v.nullable(TEXT),
  problem: v.nullable(TEXT),
  nodes: arrayOf(
    v.object({
      name: TEXT,
      owner: FLAG,
      version: TEXT,
      digest: TEXT,
      can_take_over: v.nullable(FLAG),
      reason: v.nullable(TEXT),
    }),
  ),
});

export type ClusterJson = TypeOf<typeof STATUS>;

const OF_CLUSTER = {
  errors: ['section'],
  find: ({ cluster }: RouteParts) => cluster ?? fail('section', ALONE),
} as const;

export const CLUSTER_ROUTES = [
  route('GET /cluster', {
    text: 'the owner and standbys of the broker',
    role: 'viewer',
    ...OF_CLUSTER,
    reply: { data: STATUS },
    handle: ({ found: cluster }) => {
      const { leaseLeftMs, nodes, ...view } = cluster.view();
      const marked = nodes.map(({ canTakeOver, ...node }) => ({
        ...node,
        can_take_over: canTakeOver,
        owner: node.name === view.owner,
      }));
      return { data: { ...view, role: cluster.role, lease_left_ms: leaseLeftMs, nodes: marked } };
    },
  }),
  route('POST /cluster/handover', {
    text: 'asks the owner to drain and make way for a standby; refused if that cannot take over',
    role: 'admin',
    ...OF_CLUSTER,
    query: { to: parameter('the standby; default: this gateway if it is one, else any', TEXT) },
    reply: { data: v.object({ successor: TEXT }) },
    handle: async ({ query, found: cluster }) => {
      const result = await cluster.handOver(query.to ?? null);
      return 'refused' in result ? fail('unavailable', result.refused) : { data: result };
    },
  }),
];

/** Only the owner carries out a change, and it answers once a successor would know of it. */
export function guarded(one: ApiRoute, cluster: ClusterControl | undefined): ApiRoute {
  if (cluster === undefined || one.method === 'GET') return one;
  if (LOCAL.test(one.path) && !(cluster.role === 'owner' && RELOADS.test(one.path))) return one;
  return {
    ...one,
    handle: async (call, parts) => {
      if (!cluster.holdsLease()) return fail('unavailable', 'this gateway is a standby; ask the owner');
      const answer = await one.handle(call, parts);
      if (await cluster.settle()) return answer;
      return fail('unavailable', 'the database has not confirmed it; it may be lost at a take-over');
    },
  };
}
