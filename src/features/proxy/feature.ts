// A proxy that reads CONNECT, and chooses a server for each client.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import type { Feature } from '../feature.ts';
import { buildProxies, buildUpstreams, proxyEntrances } from './keys/build.ts';
import type { ProxyConfig, UpstreamConfig } from './keys/config.ts';
import { PROXY } from './keys/schema.ts';
import { UPSTREAMS } from './keys/upstreams.ts';
import type { PROXY_ROUTES, ProxyControl } from './routes/routes.ts';

const MESSAGES = {
  'PXY-UP': 'proxy is listening',
  'PXY-FAILED': 'a proxy could not be changed',
  'PXY-REFUSED': 'proxy client refused',
  'PXY-TOPICS-LOST': 'a client lost its session with one of its topic upstreams',
  'PXY-UNREACHABLE': 'a connection to a server has failed; the server is still tried for new clients',
  'PXY-REACHABLE': 'a server that had failed accepts connections again',
  'PXY-RESTS': 'a server failed too often and is not used for a while',
  'PXY-HEALTHY': 'a server passed its health checks; it receives clients again',
  'PXY-UNHEALTHY': 'a server fails its health checks; it receives no clients',
  'PXY-LOOKUP': 'the name of a server cannot be resolved',
  'PXY-DISCOVERED': 'discovery changed the servers of a pool',
  'PXY-DISCOVERY': 'a discovery answer could not be used; the known servers are kept',
  'PXY-DISCOVERY-BACK': 'discovery answers again',
  'PXY-DRAIN': 'a server is being drained, or receives clients again',
  'PXY-LOG': 'the access log cannot be written',
  'PXY-DESCRIPTORS':
    'out of file descriptors: clients are refused until some are free (raise the limit with ulimit -n)',
  'PXY-LIMIT': 'max_connections of the proxies needs more file descriptors than this process may have',
};

const SECTIONS = { proxy: PROXY, upstreams: withAccess(HARMLESS, UPSTREAMS) };

export const PROXY_FEATURE: Feature = {
  name: 'proxy',
  log: {
    texts: MESSAGES,
    strangers: ['PXY-REFUSED', 'PXY-UNREACHABLE', 'PXY-REACHABLE'],
    repeated: ['PXY-REFUSED'],
    events: {
      'PXY-FAILED': 'alarm',
      'PXY-TOPICS-LOST': 'alarm',
      'PXY-UNREACHABLE': 'alarm',
      'PXY-REACHABLE': 'alarm',
      'PXY-RESTS': 'alarm',
      'PXY-HEALTHY': 'alarm',
      'PXY-UNHEALTHY': 'alarm',
      'PXY-LOOKUP': 'alarm',
      'PXY-DISCOVERED': 'configuration',
      'PXY-DISCOVERY': 'alarm',
      'PXY-DISCOVERY-BACK': 'alarm',
      'PXY-DRAIN': 'configuration',
    },
  },
  keys: {
    after: 'plugins',
    sections: SECTIONS,
    build: (root, sink, { hasEnv }) => ({
      proxy: buildProxies(root, hasEnv, sink),
      upstreams: buildUpstreams(root, hasEnv, sink),
    }),
    entrances: proxyEntrances,
  },
  parts: [
    {
      name: 'proxy',
      stage: 'door',
      isUsed: ({ proxy }) => proxy.some(({ enable }) => enable),
      load: async (wiring) => new (await import('./part/part.ts')).ProxiesPart(wiring),
    },
  ],
  routes: { after: 'user', load: async () => (await import('./routes/routes.ts')).PROXY_ROUTES },
  ctl: [{ name: 'upstreams', after: 'lists', load: async () => (await import('./cli.ts')).addUpstreamsCommand }],
  console: 'console/page.tsx',
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly proxy: readonly ProxyConfig[];
    readonly upstreams: readonly UpstreamConfig[];
  }
  interface DeclaredRoutes {
    readonly proxy: typeof PROXY_ROUTES;
  }
  interface DeclaredOffers {
    proxy?: ProxyControl;
  }
}
