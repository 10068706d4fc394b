// REST: the proxy's upstream pools, and taking a server out of its pool for maintenance. The proxy decides; nothing
// here knows how it balances.

import * as v from 'valibot';
import type { ChangeResult, JsonObject } from '../../../tools/admin/admin.ts';
import { changed, fail } from '../../../tools/admin/http/answer.ts';
import { route } from '../../../tools/admin/http/route.ts';
import {
  arrayOf,
  component,
  FILLED,
  FLAG,
  given,
  INT,
  mapOf,
  NUMBER,
  open,
  TEXT,
  type TypeOf,
} from '../../../tools/admin/http/schema.ts';
import { PROXY_WAY, proxyWays } from './proxy-routes.ts';

const UPSTREAM_SERVER = v.object({
  server: TEXT,
  /** 'config', or the type of discovery that has found it. */
  from: TEXT,
  metadata: mapOf(TEXT),
  address: TEXT,
  weight: INT,
  backup: FLAG,
  state: TEXT,
  connections: INT,
  served: INT,
  fails: INT,
  last_error: v.nullable(TEXT),
});
export type UpstreamServerJson = TypeOf<typeof UPSTREAM_SERVER>;

const UPSTREAM = component(
  'Upstream',
  open({
    name: TEXT,
    balance: TEXT,
    health: v.nullable(TEXT),
    discovery: v.nullable(
      v.object({ type: TEXT, source: TEXT, servers: INT, age_ms: v.nullable(NUMBER), error: v.nullable(TEXT) }),
    ),
    servers: arrayOf(UPSTREAM_SERVER),
  }),
);
export type UpstreamJson = TypeOf<typeof UPSTREAM>;

/** The state of the proxy's upstream pools. */
export interface ProxyControl {
  upstreams(): JsonObject[];
  /** Takes a server out of its pool (existing connections continue) or puts it back; absent if unsupported. */
  drain?(upstream: string, server: string, on: boolean): ChangeResult;
}

export const PROXY_ROUTES = [
  route('GET /proxy/upstreams', {
    text: 'upstream pools of the proxy and the health of their servers',
    role: 'viewer',
    reply: { data: arrayOf(UPSTREAM) },
    handle: (_, { offers }) => ({ data: (offers.proxy?.upstreams() ?? []) as UpstreamJson[] }),
  }),
  route('GET /proxy/routes', {
    text: 'where each proxy sends which clients, in the order in which it decides',
    role: 'viewer',
    reply: { data: arrayOf(PROXY_WAY) },
    handle: (_, { config }) => ({ data: proxyWays(config.view(), config.current().proxy ?? []) }),
  }),
  route('POST /proxy/upstreams/{name}/drain', {
    text: 'takes a server out of its pool until the next restart, or puts it back; its connections stay open',
    role: 'operator',
    body: given(v.object({ server: FILLED, drain: FLAG })),
    errors: ['upstream'],
    handle: ({ params, body }, { offers: { proxy } }) => {
      if (proxy === undefined) return fail('upstream');
      if (proxy.drain === undefined) return fail('unavailable', 'servers cannot be drained');
      return changed(proxy.drain(params.name, body.server, body.drain), 'upstream');
    },
  }),
];
