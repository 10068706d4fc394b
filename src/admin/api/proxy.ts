// REST: the proxy's upstream pools, and taking a server out of its pool for maintenance. Called by routes.ts.
// The proxy decides; nothing here knows how it balances.

import type { ConsoleOptions } from '../admin.ts';
import { type Answer, changed, data, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  formerly,
  INT,
  mapOf,
  NUMBER,
  nullable,
  OPEN,
  object,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';

const UPSTREAM_SERVER = object({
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
  last_error: nullable(TEXT),
  'lastError?': formerly('last_error', nullable(TEXT)),
});
export type UpstreamServerJson = TypeOf<typeof UPSTREAM_SERVER>;

const UPSTREAM = component(
  'Upstream',
  object(
    {
      name: TEXT,
      balance: TEXT,
      health: nullable(TEXT),
      discovery: nullable(
        object({ type: TEXT, source: TEXT, servers: INT, age_ms: nullable(NUMBER), error: nullable(TEXT) }),
      ),
      servers: arrayOf(UPSTREAM_SERVER),
    },
    OPEN,
  ),
);
export type UpstreamJson = TypeOf<typeof UPSTREAM>;

function drain({ proxy }: ConsoleOptions, call: Call): Answer {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const { server, drain: on } = call.body;
  if (typeof server !== 'string' || server === '') return fail('missing', 'server, as it is configured', '/server');
  if (typeof on !== 'boolean') return fail('missing', 'drain, true or false', '/drain');
  if (proxy === null) return fail('upstream');
  if (proxy.drain === undefined) return fail('unavailable', 'servers cannot be drained');
  return changed(proxy.drain(param(call, 'name'), server, on), 'upstream');
}

export function proxyRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/proxy/upstreams', {
      text: 'upstream pools of the proxy and the health of their servers',
      role: 'viewer',
      data: arrayOf(UPSTREAM),
      handle: () => data((options.proxy?.upstreams() ?? []) as UpstreamJson[]),
    }),
    route('POST', '/api/v4/proxy/upstreams/{name}/drain', {
      text: 'takes a server out of its pool or puts it back; its connections stay open',
      role: 'operator',
      body: object({ server: TEXT, drain: FLAG }),
      handle: (call) => drain(options, call),
    }),
  ];
}
