// An aedes-compatible API on top of an in-process gateway. Import `Aedes` from 'tidegate/aedes' instead of 'aedes'.
// Features that differ or are unsupported fail with an explanatory error; docs/features/embedding.md lists them.
// Sources: the documentation of aedes 1.x (Aedes.md, Client.md).
import { randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import type { ClientView } from '../../../core/broker/broker.ts';
import {
  createGateway,
  type DeliveredInstead,
  type EmbeddedGateway,
  type GatewaySource,
  type HookClient,
  type Properties,
  type PublishedMessage,
  type Publisher,
  type Qos,
  type RefusalCode,
} from '../library.ts';
import { AedesClient, refused } from './client.ts';
import {
  type AedesPacket,
  type AedesSubscription,
  type AuthenticateError,
  type BrokerOptions,
  type ConnectRequest,
  checkOptions,
  HOOKS,
} from './types.ts';

export type { AedesPacket, AedesSubscription, AuthenticateError, ConnectRequest };
export { AedesClient };

export interface AedesOptions extends BrokerOptions {
  /** Configuration of the underlying gateway; its listeners are opened in addition to `handle`. */
  readonly gateway?: GatewaySource;
}

const EVENTS_NOT_HERE = new Set(['ping', 'ack']);
/** Maps 3.1.1 return codes (section 3.2.2.3) to MQTT 5 reason codes. */
const RETURN_CODES: ReadonlyMap<number | undefined, RefusalCode> = new Map<number | undefined, RefusalCode>([
  [2, 0x85],
  [3, 0x88],
  [4, 0x86],
  [5, 0x87],
]);

/** Wraps a callback-style call in a promise; the first result or exception wins. */
function answered<T>(call: (done: (value: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    try {
      call(resolve);
    } catch (error) {
      reject(error as Error);
    }
  });
}

type Deliver = (packet: AedesPacket, done: () => void) => void;

export class Aedes extends EventEmitter {
  readonly id: string;
  closed = false;
  preConnect: AedesOptions['preConnect'];
  authenticate: AedesOptions['authenticate'];
  authorizePublish: AedesOptions['authorizePublish'];
  authorizeSubscribe: AedesOptions['authorizeSubscribe'];
  authorizeForward: AedesOptions['authorizeForward'];
  published: AedesOptions['published'];
  private readonly gateway: EmbeddedGateway;
  private readonly log: Log | undefined;
  private readonly byId = new Map<string, AedesClient>();
  private readonly byConnection = new WeakMap<object, AedesClient>();
  private readonly streams = new Map<string, Duplex>();
  private readonly subscriptions: { topic: string; deliver: Deliver; end: () => void }[] = [];
  private streamCount = 0;

  /** Use Aedes.createBroker(). */
  private constructor(options: AedesOptions) {
    super();
    this.id = options.id ?? randomUUID();
    this.log = options.log;
    for (const name of HOOKS) Object.assign(this, { [name]: options[name] });
    this.gateway = createGateway(options.gateway ?? sourceOf(options), {
      log: options.log,
      hooks: {
        authenticate: async (client, username, password) => {
          const answer = await this.letIn(client, username, password);
          return answer === true ? !this.clientOf(client).closed : answer;
        },
        authorizePublish: (client, packet) => this.mayPublish(client, packet),
        authorizeSubscribe: (client, { topic, qos }) => this.maySubscribe(client, { topic, qos: qos as Qos }),
        // Always installed: a program may assign authorizeForward at any time.
        deliver: (message, client) => this.authorizeForward === undefined || this.forward(message, client),
        published: (message, publisher) => this.tellPublished(message, publisher),
        connected: (view, connection) => this.came(view, connection),
        disconnected: (view, reason) => this.went(view, reason),
        subscribed: ({ clientId, topicFilter }) =>
          this.emit('subscribe', [{ topic: topicFilter }], this.named(clientId)),
        unsubscribed: ({ clientId, topicFilter }) => this.emit('unsubscribe', [topicFilter], this.named(clientId)),
      },
    });
  }

  /** Rejects with GatewayError if an option would be silently ignored. */
  static async createBroker(options: AedesOptions = {}): Promise<Aedes> {
    checkOptions(options);
    const broker = new Aedes(options);
    await broker.gateway.start();
    broker.gateway.onRefused(({ clientId, reason }) => {
      if (broker.listenerCount('connectionError') > 0)
        broker.emit('connectionError', broker.named(clientId), new Error(reason));
    });
    return broker;
  }

  get connectedClients(): number {
    return [...this.gateway.clients()].filter(({ connected }) => connected).length;
  }

  override on(event: string, listener: (...args: never[]) => void): this {
    if (EVENTS_NOT_HERE.has(event)) throw refused(`the event ${event} is not available`);
    return super.on(event, listener as (...args: unknown[]) => void);
  }

  /** Serves an MQTT client on a stream. Pass it to net.createServer() or similar. */
  readonly handle = (stream: Duplex): void => {
    const remote = `stream-${++this.streamCount}`;
    const address: unknown = Reflect.get(stream, 'remoteAddress');
    this.streams.set(remote, stream);
    stream.once('close', () => this.streams.delete(remote));
    const remoteAddress = typeof address === 'string' ? address.replace(/^::ffff:/, '') : '';
    this.gateway.accept(stream, { remote, remoteAddress, listener: 'aedes' });
  };

  /** @param packet the message to publish; aedes's `client` argument (the publisher) is ignored */
  publish(
    packet: { topic: string; payload?: string | Uint8Array; qos?: Qos; retain?: boolean; properties?: Properties },
    ...rest: unknown[]
  ): void {
    const done = rest.find((one) => typeof one === 'function') as ((error?: Error) => void) | undefined;
    const { topic, payload = '', qos = 0, retain = false, properties = null } = packet;
    this.gateway.publish(topic, payload, { qos, retain, properties }).then(
      () => done?.(),
      (error: Error) => done?.(error),
    );
  }

  subscribe(topic: string, deliver: Deliver, done: () => void = () => {}): void {
    const end = this.gateway.subscribe(
      topic,
      (message) => answered<void>((next) => deliver(packetOf(message), () => next())),
      { qos: 2 },
    );
    this.subscriptions.push({ topic, deliver, end });
    queueMicrotask(done);
  }

  unsubscribe(topic: string, deliver: Deliver, done: () => void = () => {}): void {
    const at = this.subscriptions.findIndex((one) => one.topic === topic && one.deliver === deliver);
    if (at >= 0) this.subscriptions.splice(at, 1)[0].end();
    queueMicrotask(done);
  }

  close(done: () => void = () => {}): void {
    if (this.closed) {
      queueMicrotask(done);
      return;
    }
    this.closed = true;
    this.gateway.stop().then(
      () => {
        this.emit('closed');
        done();
      },
      (error: unknown) => {
        this.failed('close', error);
        done();
      },
    );
  }

  /** Disconnects a client on behalf of AedesClient. */
  end(client: AedesClient): void {
    if (client.connecting) client.closed = true;
    if (this.byId.get(client.id) === client) this.gateway.disconnect(client.id);
  }

  // ---- hooks

  /** The client connected with this id, or a placeholder. */
  private named(clientId: string): AedesClient {
    const unknown = { clientId, username: null, remoteAddress: '', listener: '', connection: null };
    return this.byId.get(clientId) ?? this.clientOf(unknown);
  }

  /** Looks up by connection, never by id: another client with the same id may have different permissions. */
  private clientOf(hook: HookClient): AedesClient {
    const { connection } = hook;
    if (connection === null) return new AedesClient(this, hook);
    let client = this.byConnection.get(connection);
    if (client === undefined) {
      client = new AedesClient(this, hook);
      client.conn = this.streams.get(connection.remote) ?? null;
      this.byConnection.set(connection, client);
    }
    return client;
  }

  private async letIn(
    hook: HookClient,
    username: string | null,
    password: Uint8Array | null,
  ): Promise<boolean | RefusalCode> {
    const client = this.clientOf(hook);
    const name = username ?? undefined;
    const secret = password === null ? undefined : Buffer.from(password);
    const { preConnect, authenticate } = this;
    if (preConnect !== undefined) {
      const packet: ConnectRequest = { cmd: 'connect', clientId: hook.clientId, username: name, password: secret };
      const taken = await answered<boolean>((done) =>
        preConnect(client, packet, (error, success) => done(!error && success === true)),
      );
      if (!taken) return false;
    }
    if (authenticate === undefined) return true;
    return answered<boolean | RefusalCode>((done) =>
      authenticate(client, name, secret, (error, success) => {
        if (error !== null && error !== undefined) done(RETURN_CODES.get(error.returnCode) ?? false);
        else done(success === true);
      }),
    );
  }

  private mayPublish(
    hook: HookClient,
    { topic, qos, retain }: { readonly topic: string; readonly qos: number; readonly retain: boolean },
  ): boolean | Promise<boolean> {
    const { authorizePublish } = this;
    if (authorizePublish === undefined) return true;
    const packet = readOnly({ cmd: 'publish', topic, qos: qos as Qos, retain });
    const client = this.clientOf(hook);
    const closes = (error: unknown): void => this.expel(client, error);
    try {
      return now<boolean>((done) =>
        authorizePublish(client, packet, (error) => {
          const denied = error !== null && error !== undefined;
          if (denied) closes(error);
          done(!denied);
        }),
      );
    } catch (error) {
      closes(error);
      throw error;
    }
  }

  /** aedes disconnects a client whose PUBLISH is refused; the will of an offline client is simply not sent. */
  private expel(client: AedesClient, error: unknown): void {
    client.fault = error instanceof Error ? error : new Error(errorText(error));
    queueMicrotask(() => this.end(client));
  }

  private maySubscribe(hook: HookClient, subscription: AedesSubscription): boolean | Promise<boolean> {
    const { authorizeSubscribe } = this;
    if (authorizeSubscribe === undefined) return true;
    const client = this.clientOf(hook);
    return now<boolean>((done) =>
      authorizeSubscribe(client, { ...subscription }, (error, granted) => {
        if (error !== null && error !== undefined) done(false);
        else if (granted === null || granted === undefined) done(false);
        else if (granted.topic !== subscription.topic || granted.qos !== subscription.qos) {
          // Not thrown: the program may call this from a callback of its own, where nothing would catch it.
          const text = 'authorizeSubscribe cannot change a subscription: use topics.rewrite in the configuration';
          this.failed('authorizeSubscribe', refused(text));
          done(false);
        } else done(true);
      }),
    );
  }

  private forward(message: PublishedMessage, hook: HookClient): boolean | DeliveredInstead {
    const packet = packetOf(message);
    const answer = this.authorizeForward?.(this.clientOf(hook), packet);
    if (answer === null || answer === undefined) return false;
    if (answer.topic !== message.topic)
      throw refused('authorizeForward cannot change the topic: use topics.rewrite in the configuration');
    return { payload: answer.payload, properties: answer.properties ?? null };
  }

  private async tellPublished(message: PublishedMessage, { kind, clientId }: Publisher): Promise<void> {
    const packet = packetOf(message);
    const client = kind === 'client' ? this.named(clientId) : null;
    this.emit('publish', packet, client);
    const { published } = this;
    if (published === undefined) return;
    const error = await answered<Error | null | undefined>((done) => published(packet, client, done));
    if (error !== null && error !== undefined) throw error;
  }

  private came(view: ClientView, connection: HookClient['connection']): void {
    const { clientId, username, listener, version, cleanStart } = view;
    const client = this.clientOf({ clientId, username, remoteAddress: '', listener, connection });
    client.version = version;
    client.clean = cleanStart;
    client.connecting = false;
    client.connected = true;
    this.byId.set(clientId, client);
    this.emit('client', client);
    this.emit('clientReady', client);
    client.emit('connected');
  }

  private went({ clientId }: ClientView, reason: string): void {
    const client = this.named(clientId);
    this.byId.delete(clientId);
    client.connected = false;
    client.closed = true;
    if (/keep.?alive/i.test(reason)) this.emit('keepaliveTimeout', client);
    else if ((client.fault !== null || !ORDERLY.has(reason)) && this.listenerCount('clientError') > 0)
      this.emit('clientError', client, client.fault ?? new Error(reason));
    this.emit('clientDisconnect', client);
  }

  private failed(hook: string, error: unknown): void {
    this.log?.('error', 'HOOK-FAILED', { hook, why: 'error', error: errorText(error) });
  }
}

/** The packet for authorizePublish: reading the payload or setting a field throws, which refuses the message. */
function readOnly(packet: Omit<AedesPacket, 'payload'>): AedesPacket {
  return new Proxy(packet as AedesPacket, {
    get(target, name) {
      if (name === 'payload')
        throw refused('the payload is not available in authorizePublish: use validation in the configuration');
      return Reflect.get(target, name) as unknown;
    },
    set() {
      throw refused('authorizePublish cannot change a packet: use topics.rewrite or authorizeForward');
    },
  });
}

/** Disconnect reasons that are not client errors. */
const ORDERLY = new Set(['disconnected', 'closed by the peer']);

/** Returns the result directly if the callback is called synchronously, otherwise a promise. */
function now<T>(call: (done: (value: T) => void) => void): T | Promise<T> {
  let answer: { readonly value: T } | null = null;
  let later: ((value: T) => void) | null = null;
  call((value) => {
    answer ??= { value };
    later?.(value);
  });
  const given = answer as { readonly value: T } | null;
  if (given !== null) return given.value;
  return new Promise<T>((resolve) => {
    later = resolve;
  });
}

function packetOf({ topic, payload, qos, retain, properties }: PublishedMessage): AedesPacket {
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength);
  return { cmd: 'publish', topic, payload: bytes, qos, retain, ...(properties === null ? {} : { properties }) };
}

/** A gateway without listeners, with the limits from the options. */
function sourceOf({ maxTopicLevels }: AedesOptions): GatewaySource {
  return {
    tree: {
      listeners: { tcp: { enable: false } },
      // aedes authorizes a retained message only once, when it is published.
      auth: { allow_anonymous: true, check_retain_source: false },
      mqtt: { ...(maxTopicLevels === undefined ? {} : { max_topic_levels: maxTopicLevels }) },
    },
  };
}
