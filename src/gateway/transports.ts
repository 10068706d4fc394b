// Adapts the transports for the listeners, sp/ and bridge/. TLS and WebSocket are loaded on first use. The main
// entry point into the files of transport/.
import { GatewayError } from '../core/base/errors.ts';
import { hasClientId, onlyConnects } from '../core/mqtt/codec/hint.ts';
import type { ListenTarget, ProgramTarget, Transports } from '../core/sp/transports.ts';
import { ACCEPT_RESERVE, Descriptors } from '../core/transport/descriptors.ts';
import { dial } from '../core/transport/dial.ts';
import { listenMemory, type MemoryNetwork } from '../core/transport/memory.ts';
import { listenTcp } from '../core/transport/tcp.ts';
import type { listenTls } from '../core/transport/tls/tls.ts';
import type { Bound, Listener, ListenerOptions, TlsServerOptions } from '../core/transport/transport.ts';
import { listenUnix } from '../core/transport/unix.ts';
import type { listenWs } from '../core/transport/ws/listener.ts';
import type { MqttParts } from '../features/uplinks/options.ts';
import type { ListenerConfig, TlsNameConfig } from './config/listeners.ts';
import { dialProgram, ProgramListener, type ProgramTransports } from './program-transport.ts';

/** A listener whose code is loaded when it starts. */
class LazyListener implements Listener {
  private readonly make: () => Promise<Listener>;
  private listener: Listener | null = null;

  constructor(make: () => Promise<Listener>) {
    this.make = make;
  }

  async start(): Promise<Bound[]> {
    this.listener = await this.make();
    return this.listener.start();
  }

  async stop(): Promise<void> {
    await this.listener?.stop();
  }
}

export function lazyTls(options: Parameters<typeof listenTls>[0]): Listener {
  return new LazyListener(async () => (await import('../core/transport/tls/tls.ts')).listenTls(options));
}

/** For MQTT, unless `subprotocols` are given. */
export function lazyWs(
  options: Omit<Parameters<typeof listenWs>[0], 'subprotocols'>,
  subprotocols?: string[],
): Listener {
  return new LazyListener(async () => {
    const { listenWs, MQTT_SUBPROTOCOLS } = await import('../core/transport/ws/listener.ts');
    return listenWs({ ...options, subprotocols: subprotocols ?? MQTT_SUBPROTOCOLS });
  });
}

/** Transports for SP sockets. `network` is the inproc namespace; `own` serves program://. */
export function spTransports(network: MemoryNetwork, own: ProgramTransports = {}): Transports {
  return {
    listen: (target, options) =>
      target.kind === 'program' ? new ProgramListener(own, target.name, options) : spListener(target, options, network),
    dial: (target, timeoutMs, maxMessage) => {
      if (target.kind === 'program') return dialProgram(own, target.name, timeoutMs);
      return dial(target, { timeoutMs, network, maxMessageBytes: maxMessage, framed: true });
    },
  };
}

function spListener(
  target: Exclude<ListenTarget, ProgramTarget>,
  options: ListenerOptions,
  network: MemoryNetwork,
): Listener {
  switch (target.kind) {
    case 'tcp':
      return listenTcp({ ...options, host: target.host, port: target.port, ipv6Only: target.ipv6Only });
    case 'unix':
      return listenUnix({ ...options, path: target.path, mode: octal(target.mode), group: target.group });
    case 'memory':
      return listenMemory({ ...options, network, name: target.name });
    case 'tls': {
      const { host, port, ipv6Only, tls } = target;
      return lazyTls({ ...options, host, port, ipv6Only, tls });
    }
    case 'ws':
    case 'wss': {
      const { host, port, ipv6Only, path, subprotocol, maxMessage: maxMessageBytes, origins, tls } = target;
      const web = { path, origins, maxMessageBytes, framed: true, subprotocolHint: target.subprotocolHint };
      return lazyWs({ ...options, host, port, ipv6Only, tls, ...web }, [subprotocol]);
    }
  }
}

/** The listener of one configured MQTT address. `maxMessageBytes` bounds a WebSocket message before it is read. */
export function mqttListener(
  config: ListenerConfig,
  handlers: Pick<ListenerOptions, 'accept' | 'reject' | 'ports' | 'occupancy' | 'tlsPeers' | 'needsLogin'>,
  maxMessageBytes: number,
): Listener {
  // Address and TLS settings are passed per kind below; the limits apply to all.
  const { host, port, path, tls, ipv6Only, mode, group, ...limits } = config;
  const proxyTls = config.proxyCertificate ? 'required' : 'ignored';
  const options: ListenerOptions = {
    ...limits,
    ...handlers,
    handshakeTimeoutMs: config.connectTimeoutMs,
    proxyTls,
    // The broker refuses a connection that a later one with the same client id has overtaken.
    isWanted: (sent, overtaken) => !onlyConnects(sent) && (!overtaken || hasClientId(sent)),
  };
  switch (config.kind) {
    case 'tcp':
      return listenTcp({ ...options, host, port, ipv6Only });
    case 'unix':
      return listenUnix({ ...options, path, mode: octal(mode), group });
    case 'ssl':
      if (tls === null) throw new Error(`listeners.${config.name} has no certificate`);
      return lazyTls({ ...options, host, port, ipv6Only, tls, names: namesOf(tls, config.tlsNames) });
    case 'ws':
    case 'wss': {
      const { origins, paths } = config;
      const shared = { ...options, host, port, ipv6Only, path, paths, origins, maxMessageBytes };
      return lazyWs(tls === null ? shared : { ...shared, tls, names: namesOf(tls, config.tlsNames) });
    }
  }
}

/** Fails the start if every connection would be refused for lack of descriptors. Throws GW-DESCRIPTORS. */
export function checkDescriptors(listenerCount: number, descriptors = new Descriptors()): void {
  const { free, limit } = descriptors;
  if (listenerCount === 0 || free === null || free > ACCEPT_RESERVE) return;
  throw new GatewayError(
    'GW-DESCRIPTORS',
    `${free} of ${limit} are free and ${ACCEPT_RESERVE} are reserved: ` +
      'no client could connect (raise ulimit -n, LimitNOFILE of the service)',
  );
}

/** Dialling for MQTT bridges. */
export function remoteDialing(): Pick<MqttParts, 'dial' | 'random'> {
  return {
    dial: (target, timeoutMs, signal) => dial(target, { timeoutMs, signal }),
    random: Math.random,
  };
}

/** Certificates by server name; all settings but the files are inherited from `tls`. */
export function namesOf(tls: TlsServerOptions, names: readonly TlsNameConfig[]): ReadonlyMap<string, TlsServerOptions> {
  return new Map(names.map(({ name, ...files }) => [name, { ...tls, ...files }]));
}

export function octal(mode: string | null): number | null {
  return mode === null ? null : Number.parseInt(mode, 8);
}
