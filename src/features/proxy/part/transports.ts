// Adapts the transports for the proxy.
import { GatewayError } from '../../../core/base/errors.ts';
import { mayBeConnect, onlyConnects } from '../../../core/mqtt/codec/hint.ts';
import { lookupHost } from '../../../core/outbound/lookup.ts';
import { parseHostPort } from '../../../core/transport/address.ts';
import { Descriptors, DIAL_RESERVE } from '../../../core/transport/descriptors.ts';
import { type DialOptions, dial } from '../../../core/transport/dial.ts';
import { encodeProxyHeader } from '../../../core/transport/proxy-line.ts';
import { LargeBuffers } from '../../../core/transport/read-buffers.ts';
import { listenTcp } from '../../../core/transport/tcp.ts';
import type { Listener, ListenerOptions } from '../../../core/transport/transport.ts';
import { lazyTls, lazyWs, namesOf } from '../../../gateway/transports.ts';
import type { ListenAt, ProxyTransports } from '../proxy.ts';
import { withPushback } from './pushback.ts';
import { watchedFiles } from './watched-files.ts';

/** The error that the operating system would soon return. */
const OUT_OF_DESCRIPTORS = Object.freeze({ code: 'EMFILE' });

export function proxyTransports(): ProxyTransports {
  const descriptors = new Descriptors();
  const contexts: DialOptions['contexts'] = new Map();
  const mayOpen = (): void => {
    if (descriptors.short(DIAL_RESERVE))
      throw new GatewayError('TRANSPORT-DIAL', 'out of file descriptors', OUT_OF_DESCRIPTORS);
  };
  return {
    listen: proxyListener,
    buffers: new LargeBuffers(),
    descriptorLimit: descriptors.limit,
    dial: async (target, options) => {
      mayOpen();
      return dial(target, { ...options, contexts });
    },
    resolve: (host) => lookupHost(host),
    bindDatagrams: async (host, port) => (await import('../../../core/transport/udp.ts')).bindUdp(host, port),
    connectDatagrams: async (address, port) => {
      mayOpen();
      return (await import('../../../core/transport/udp.ts')).connectUdp(address, port);
    },
    query: async (name, type, options) => (await import('./dns-query.ts')).queryDns(name, type, options),
    get: async (url, options) => (await import('../../../core/outbound/http.ts')).httpGet(url, options),
    files: watchedFiles,
    pushBack: withPushback,
    proxyHeader: (version, client) =>
      client === null
        ? encodeProxyHeader(version, null, null)
        : encodeProxyHeader(version, parseHostPort(client.remote), parseHostPort(client.local), client.tls),
  };
}

function proxyListener(at: ListenAt, options: ListenerOptions): Listener {
  const { host, port, tls, tlsNames, web } = at;
  const isWanted: ListenerOptions['isWanted'] = (sent, overtaken) =>
    !onlyConnects(sent) && !(overtaken && mayBeConnect(sent, 0, sent.length));
  const plain = { ...options, host, port, isWanted };
  const secure = tls === null ? null : { ...plain, tls, names: namesOf(tls, tlsNames) };
  if (web !== null) return lazyWs({ ...(secure ?? plain), path: web.paths?.[0] ?? '/mqtt', ...web });
  return secure === null ? listenTcp(plain) : lazyTls(secure);
}
