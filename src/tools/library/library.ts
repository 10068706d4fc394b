// The packages that other Node.js programs import. Begin here: this file exports `tidegate`, a whole gateway inside
// such a program. nng/ is `tidegate/nng`, which has only NNG sockets, and aedes/ serves programs that were written for
// aedes.
// These exports are public, so they may only grow. The examples of docs/features/embedding.md run as tests.

import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { systemClock } from '../../core/base/clock.ts';
import { GatewayError } from '../../core/base/errors.ts';
import { type Log, nullLog } from '../../core/base/log/log.ts';
import type { BridgeStatus } from '../../core/bridge/bridge.ts';
import type { ClientView, LocalClient, LocalSubscription } from '../../core/broker/broker.ts';
import type { Hold } from '../../core/mqtt/message.ts';
import { isMessageProperty } from '../../core/mqtt/message-property.ts';
import { failureLabel, failureText } from '../../core/mqtt/outcome.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import { isTopicFilter, isTopicName } from '../../core/mqtt/topic.ts';
import type { Overflow, Protocol, SpSocket } from '../../core/sp/sp.ts';
import { DuplexConnection } from '../../core/transport/duplex.ts';
import type { Bound } from '../../core/transport/transport.ts';
import { checkHooks, type GatewayHooks, messageOf } from '../../features/plugins/hooks.ts';
import { loadConfig } from '../../gateway/config/load.ts';
import type { LoadKept } from '../../gateway/edits/kept.ts';
import { Gateway } from '../../gateway/gateway.ts';
import type { ProgramTransports } from '../../gateway/program-transport.ts';
import { forPrograms, type GatewaySocket } from './gateway-socket.ts';
import { HandlerAcks } from './handler-acks.ts';
import { processNetwork } from './inproc.ts';

export type { AuthHooks, HookAnswer, HookClient, RefusalCode } from '../../core/auth/hooks.ts';
export { GatewayError } from '../../core/base/errors.ts';
export type { Fields, Level, Log } from '../../core/base/log/log.ts';
export type { BridgeState, BridgeStatus } from '../../core/bridge/bridge.ts';
export type { ClientView } from '../../core/broker/broker.ts';
export type { Qos } from '../../core/mqtt/packet.ts';
export type { Properties } from '../../core/mqtt/property.ts';
export type { Overflow, PipeView, Protocol, SpSocket } from '../../core/sp/sp.ts';
export type { Bound } from '../../core/transport/transport.ts';
export type { DeliveredInstead, GatewayHooks, PublishedMessage, Publisher } from '../../features/plugins/hooks.ts';
export type { ProgramTransport, ProgramTransports } from '../../gateway/program-transport.ts';

/**
 * Where the configuration comes from: a file, HOCON or TOML text, or a plain tree with the keys of the configuration
 * reference.
 */
export type GatewaySource =
  | { readonly file: string }
  | { readonly hocon: string }
  | { readonly toml: string }
  | { readonly tree: Readonly<Record<string, unknown>> };

export interface GatewayOptions {
  /** Authentication, authorization and event hooks; see docs/features/embedding.md. */
  readonly hooks?: GatewayHooks;
  /** Custom SP transports: they supply the streams for `program://name` URLs in NNG bridges. */
  readonly transports?: ProgramTransports;
  /** Gets every log line; without it nothing is logged. */
  readonly log?: Log;
  /** Environment for ${VAR} and TIDEGATE__a__b=value. Empty by default, so only your program configures it. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

export interface PublishOptions {
  readonly qos?: Qos;
  readonly retain?: boolean;
  /** MQTT 5.0 properties. */
  readonly properties?: Properties | null;
}

/** A message delivered to a subscriber; the payload is a private copy. */
export interface ReceivedMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  /** Capped at the subscription's QoS. */
  readonly qos: Qos;
  readonly retain: boolean;
  readonly properties: Properties | null;
}

export interface SubscribeOptions {
  readonly qos?: Qos;
  /** Deliver existing retained messages first; default true. */
  readonly retained?: boolean;
  /**
   * How long the publisher of a QoS 1 or 2 message waits for a handler's promise before it is acknowledged anyway;
   * default 2000. 0 = it never waits, Infinity = until the promise has settled.
   */
  readonly ackTimeoutMs?: number;
}

export type Handler = (message: ReceivedMessage) => unknown;

export interface AcceptOptions {
  /** The listener whose users, permissions, quotas and topics apply, e.g. "tcp"; default: those of `auth`. */
  readonly listener?: string;
  /** IP address of the client, for limits and ACL rules. */
  readonly remoteAddress?: string;
  /** Display name; default: the address. */
  readonly remote?: string;
}

export interface SpSocketOptions {
  /** Maximum bytes queued per peer; default 4 MB. */
  readonly sendBuffer?: number;
  readonly overflow?: Overflow;
  /** Maximum size of a received message in bytes; default 16 MB. */
  readonly recvMaxSize?: number;
}

const SEND_BUFFER = 4 * 1024 * 1024;
const RECV_MAX = 16 * 1024 * 1024;
const RECONNECT_MAX_MS = 30_000;
const STOP_MS = 5000;
/** Longer than a database write, and short enough for a handler that waits for the publisher's next message. */
const ACK_TIMEOUT_MS = 2000;

/** A gateway that runs in this process. */
export class EmbeddedGateway {
  private readonly gateway: Gateway;
  private readonly log: Log;
  private readonly sockets = new Set<SpSocket>();
  private client: LocalClient | null = null;
  /** Set while the memory budget pauses publishing; resolves on resume. */
  private held: Promise<void> | null = null;

  /** @internal Use createGateway(). */
  constructor(gateway: Gateway, log: Log) {
    this.gateway = gateway;
    this.log = log;
  }

  /** Opens listeners and bridges. Rejects with GatewayError when an address is in use or a file cannot be read. */
  async start(): Promise<void> {
    this.gateway.network.link(processNetwork(), true);
    try {
      await this.gateway.start();
    } catch (error) {
      this.gateway.network.link(processNetwork(), false);
      await this.gateway.stop(0);
      throw error;
    }
    this.client = this.gateway.broker.attach({
      clientId: 'embedded',
      username: null,
      kind: 'api',
      bridge: null,
      trusted: true,
      recourse: 'tells',
    });
  }

  /** Closes everything, allowing up to `deadlineMs` to send queued messages. */
  async stop(deadlineMs = STOP_MS): Promise<void> {
    const sockets = [...this.sockets];
    const stopAll = (some: SpSocket[]): Promise<unknown> => Promise.all(some.map((one) => one.stop(deadlineMs)));
    // The program's workers and receivers stay until the open jobs have published their results.
    await stopAll(sockets.filter(({ protocol }) => !['sub0', 'pull0', 'rep0'].includes(protocol)));
    await this.gateway.stopInput(deadlineMs);
    this.client?.close();
    this.client = null;
    await stopAll(sockets);
    this.sockets.clear();
    await this.gateway.stop(deadlineMs);
    this.gateway.network.link(processNetwork(), false);
  }

  /**
   * Reads the configuration and the files it names again, and applies them as a whole. Rejects with GatewayError
   * CFG-INVALID, and changes nothing, if any of it cannot be applied.
   */
  async reload(): Promise<void> {
    this.attached();
    const result = await this.gateway.reload({});
    if (result.ok) return;
    const problems = result.why === 'invalid' ? result.problems.map(({ message }) => message) : [result.why];
    throw new GatewayError('CFG-INVALID', problems.join('\n'));
  }

  /** The bound MQTT addresses, with their actual ports. */
  get addresses(): readonly Bound[] {
    return this.gateway.bound;
  }

  /**
   * Serves an MQTT client on a stream of your own: a tunnel, a serial line, a worker. It authenticates like any other.
   * Throws GatewayError while the gateway is not running.
   */
  accept(stream: Duplex, options: AcceptOptions = {}): void {
    const { listener = 'program', remoteAddress = '', remote = remoteAddress || 'program' } = options;
    if (remoteAddress !== '' && isIP(remoteAddress) === 0)
      throw new GatewayError('CLI-USAGE', `not an IP address: ${JSON.stringify(remoteAddress)}`);
    this.attached();
    this.gateway.accept(new DuplexConnection(stream, remote, remoteAddress), listener);
  }

  /** NNG bridges with state, peers and counters. */
  bridges(): readonly BridgeStatus[] {
    return this.gateway.bridges.list();
  }

  /** MQTT clients, connected or not. */
  clients(): Iterable<ClientView> {
    return this.gateway.broker.clients();
  }

  /** Disconnects a client; `dropSession` also ends its session. Returns false if the client id is unknown. */
  disconnect(clientId: string, dropSession = false): boolean {
    return this.gateway.broker.kick(clientId, dropSession);
  }

  /** Calls `handler` for each client that was refused at CONNECT, until the returned function is called. */
  onRefused(
    handler: (refused: { readonly clientId: string; readonly remote: string; readonly reason: string }) => void,
  ): () => void {
    return this.gateway.broker.onEvent((event) => {
      if (event.kind === 'refused') handler({ clientId: event.clientId, remote: event.remote, reason: event.reason });
    });
  }

  /**
   * Publishes to all matching subscribers and rules. Resolves once the message is accepted (at QoS 1 and 2 with
   * persistence: stored). Waits first if the gateway is over its memory budget, so awaiting each call gives you
   * back-pressure. The arguments may be reused at once. Rejects with GatewayError if the topic is invalid or the
   * message cannot be stored.
   */
  async publish(topic: string, payload: Uint8Array | string, options: PublishOptions = {}): Promise<void> {
    if (!isTopicName(topic)) throw new GatewayError('CLI-USAGE', `not a topic name: ${JSON.stringify(topic)}`);
    const client = this.attached();
    const { qos = 0, retain = false, properties: given = null } = options;
    checkQos(qos);
    if (given !== null) checkProperties(given);
    // A stored message keeps its properties, and the caller may reuse all arguments once this call has returned.
    const properties = given === null ? null : copyOf(given);
    const isBehindOthers = this.held !== null;
    if (!isBehindOthers) this.slowDown(client);
    const bytes = typeof payload === 'string' || this.held !== null ? Buffer.from(payload) : payload;
    if (isBehindOthers) {
      while (this.held !== null) await this.held;
      this.slowDown(client);
    }
    while (this.held !== null) await this.held;
    // The gateway may have stopped meanwhile.
    this.attached();
    this.gateway.turn.enter();
    let outcome: ReturnType<LocalClient['publish']>;
    try {
      outcome = client.publish(topic, bytes, 0, bytes.length, qos, retain, properties);
    } finally {
      this.gateway.turn.leave();
    }
    if (outcome.kind === 'accepted') {
      if (qos > 0 && outcome.hold !== null) await settled(outcome.hold);
    } else if (outcome.reasonCode !== 0)
      throw new GatewayError('GW-STATE', `publish ${failureLabel(outcome)}: ${failureText(outcome)}`);
  }

  /**
   * Calls `handler` for each matching message, in order, and returns an unsubscribe function. If the handler returns a
   * promise, a QoS 1 or 2 message is acknowledged when it resolves and refused if it rejects, within `ackTimeoutMs`.
   */
  subscribe(topicFilter: string, handler: Handler, options: SubscribeOptions = {}): () => void {
    if (!isTopicFilter(topicFilter))
      throw new GatewayError('CLI-USAGE', `not a topic filter: ${JSON.stringify(topicFilter)}`);
    checkQos(options.qos ?? 0);
    const { ackTimeoutMs = ACK_TIMEOUT_MS } = options;
    if (typeof ackTimeoutMs !== 'number' || !(ackTimeoutMs >= 0))
      throw new GatewayError('CLI-USAGE', 'ackTimeoutMs must be a number of 0 or more');
    const acks = new HandlerAcks(systemClock, this.log, ackTimeoutMs, options.ackTimeoutMs === undefined);
    const client = this.attached();
    const subscription: LocalSubscription = {
      topicFilter,
      qos: options.qos ?? 0,
      retainHandling: options.retained === false ? 2 : 0,
      receiver: { receive: (publication, qos) => acks.call(handler, messageOf(publication, qos), publication) },
    };
    client.subscribe(subscription);
    return () => client.unsubscribe(subscription);
  }

  /**
   * Opens a Scalability Protocols socket that shares inproc:// names with the bridges. While it listens or dials, it
   * keeps the process running. Stops with the gateway. The sockets of `tidegate/nng` are easier to use.
   */
  socket(protocol: Protocol, options: SpSocketOptions = {}): GatewaySocket {
    const socket = this.gateway.native.open(protocol, {
      sendBuffer: options.sendBuffer ?? SEND_BUFFER,
      overflow: options.overflow ?? 'drop_oldest',
      recvMaxSize: options.recvMaxSize ?? RECV_MAX,
      reconnectMaxMs: RECONNECT_MAX_MS,
      ipcMode: null,
      ipcGroup: null,
      interface: null,
      tlsServer: null,
      tlsClient: null,
    });
    this.sockets.add(socket);
    return forPrograms(socket);
  }

  /** Applies the same back-pressure as for network clients. */
  private slowDown(client: LocalClient): void {
    let resume = (): void => {};
    client.relieve({
      pause: () => {
        this.held = new Promise((resolve) => {
          resume = () => {
            this.held = null;
            resolve();
          };
        });
      },
      resume: () => resume(),
    });
  }

  private attached(): LocalClient {
    if (this.client === null) throw new GatewayError('GW-STATE', 'the gateway is not running');
    return this.client;
  }
}

function settled(hold: Hold): Promise<void> {
  return new Promise((resolve, reject) => {
    hold.whenDone((reasonCode) => {
      if (reasonCode < 0x80) resolve();
      else reject(new GatewayError('STORE-WRITE', 'the message could not be kept'));
    });
  });
}

/**
 * Creates a gateway; nothing is opened before start(). Throws GatewayError CFG-INVALID, listing every configuration
 * problem, or if the hooks are invalid.
 */
export function createGateway(source: GatewaySource, options: GatewayOptions = {}): EmbeddedGateway {
  const { env = {} } = options;
  const load: LoadKept = (set = [], kept, from) =>
    loadConfig({ ...sourceOf(source), set, env, kept, snapshot: from?.snapshot });
  const hooks = checkHooks(options.hooks);
  const parts = {
    log: options.log ?? nullLog,
    clock: systemClock,
    load,
    relog: () => {},
    hooks,
    transports: options.transports,
  };
  return new EmbeddedGateway(new Gateway(load(), parts), parts.log);
}

function sourceOf(source: GatewaySource): Pick<Parameters<typeof loadConfig>[0], 'file' | 'text'> {
  if ('file' in source) return { file: source.file };
  if ('hocon' in source) return { text: { text: source.hocon, dialect: 'hocon' } };
  if ('toml' in source) return { text: { text: source.toml, dialect: 'toml' } };
  return { text: { text: JSON.stringify(source.tree), dialect: 'hocon' } };
}

/** Throws GatewayError CLI-USAGE for a property that a message cannot carry. */
function checkProperties(properties: Properties): void {
  for (const [name, value] of Object.entries(properties)) {
    if (value !== undefined && !isMessageProperty(name, value))
      throw new GatewayError('CLI-USAGE', `invalid message property: ${JSON.stringify(name)}`);
  }
}

function copyOf(properties: Properties): Properties {
  const { correlationData, userProperties } = properties;
  const copy = { ...properties };
  if (correlationData !== undefined) copy.correlationData = Buffer.from(correlationData);
  if (userProperties !== undefined) copy.userProperties = userProperties.map(([name, value]) => [name, value]);
  return copy;
}

function checkQos(qos: unknown): void {
  if (qos !== 0 && qos !== 1 && qos !== 2) throw new GatewayError('CLI-USAGE', 'qos must be 0, 1 or 2');
}
