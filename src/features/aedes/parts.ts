// Types and lazy loading of the packages behind engine = aedes. The packages are optional: a missing one causes a
// BROKER-ENGINE error, never a later crash. Sources: the public interfaces of aedes 1.x, aedes-persistence 10/11,
// mqemitter 7 and ioredis 5.
import { createRequire } from 'node:module';
import type { Duplex, Readable } from 'node:stream';
import { errorText, GatewayError } from '../../core/base/errors.ts';
import type { Qos } from '../../core/mqtt/packet.ts';

/** aedes and its persistence match topics of at most this many levels. */
export const MOST_LEVELS = 100;

export type Callback = (error?: Error | null) => void;

/** A PUBLISH as aedes, its persistence and its emitter pass it on. */
export interface EnginePacket {
  cmd: 'publish';
  topic: string;
  payload: Buffer;
  qos: Qos;
  retain: boolean;
  dup: boolean;
  brokerId: string;
  brokerCounter: number;
  clientId?: string;
  messageId?: number;
  /** Our extension: identifies the publisher to the other gateways of a shared broker. */
  kind?: 'client' | 'bridge' | 'api';
  username?: string | null;
  bridge?: string | null;
  /** How the publisher connected (mqtt/arrival.ts). */
  arrival?: string;
  /** Our extension: the counters under which the message is queued at QoS 1 and 2. */
  counters?: readonly number[];
}

export interface EngineSubscription {
  topic: string;
  qos: Qos;
  clientId?: string;
}

export interface EngineClient {
  readonly id: string;
  readonly clean: boolean;
  readonly closed: boolean;
  readonly connackSent: boolean;
  /** CONNACK and the stored queue have been sent. */
  readonly connected: boolean;
  readonly conn: Duplex;
  /** By topic filter. */
  subscriptions: object;
  /** Last message counter per broker; a message with a lower one is treated as a duplicate. */
  duplicates: object;
  deliver0(packet: EnginePacket, done: () => void): void;
  deliverQoS(packet: EnginePacket, done: () => void): void;
  close(done?: () => void): void;
}

export interface Persistence {
  setup(broker: unknown): Promise<void>;
  createRetainedStream(filter: string): Readable;
  createRetainedStreamCombi(filters: string[]): Readable;
  addSubscriptions(client: { id: string }, subscriptions: EngineSubscription[]): Promise<unknown>;
  cleanSubscriptions(client: { id: string }): Promise<unknown>;
  subscriptionsByTopic(topic: string): Promise<EngineSubscription[]>;
  outgoingEnqueueCombi(subscriptions: EngineSubscription[], packet: EnginePacket): Promise<unknown>;
  outgoingUpdate(client: EngineClient, packet: EnginePacket): Promise<unknown>;
  outgoingStream(client: { id: string }): Readable;
  putWill(client: { id: string }, packet: EnginePacket): Promise<unknown>;
  delWill(client: { id: string }): Promise<unknown>;
  outgoingClearMessageId(client: { id: string }, packet: EnginePacket): Promise<unknown>;
  subscriptionsByClient(client: { id: string }): Promise<EngineSubscription[]>;
  /** Packet ids of QoS 2 publishes that are not released yet. */
  incomingStorePacket(client: EngineClient, packet: EnginePacket): Promise<unknown>;
  incomingGetPacket(client: EngineClient, packet: EnginePacket): Promise<unknown>;
  cleanIncoming?(client: { id: string }): Promise<unknown>;
  incomingDelPacket(client: EngineClient, packet: EnginePacket): Promise<unknown>;
}

export interface Emitter {
  /** Redis emitter only. */
  readonly state?: { on(event: 'error', handler: (error: Error) => void): unknown };
  on(topic: string, handler: (packet: EnginePacket, done: () => void) => void, done?: () => void): unknown;
  emit(packet: EnginePacket, done?: Callback): unknown;
}

export interface AedesSettings {
  readonly id?: string;
  readonly mq?: Emitter;
  readonly persistence?: Persistence;
  readonly concurrency: number;
  readonly connectTimeout: number;
  readonly drainTimeout: number;
  readonly maxClientsIdLength: number;
  readonly maxTopicLevels: number;
  readonly maxInflightInbound: number;
  readonly authenticate: (
    client: EngineClient,
    username: string | undefined,
    password: Buffer | undefined,
    done: (error: Error | null, accepted: boolean) => void,
  ) => void;
  readonly authorizePublish: (client: EngineClient | null, packet: EnginePacket, done: Callback) => void;
  readonly authorizeSubscribe: (
    client: EngineClient,
    subscription: EngineSubscription,
    done: (error: Error | null, subscription: EngineSubscription | null) => void,
  ) => void;
  readonly authorizeForward: (client: EngineClient, packet: EnginePacket) => EnginePacket | null;
}

export type AedesPublish = (
  packet: EnginePacket,
  client: EngineClient | Callback | null | undefined,
  done?: Callback,
) => void;

export interface AedesInstance {
  readonly id: string;
  counter: number;
  maxInflightInbound: number;
  readonly opts: { drainTimeout: number };
  readonly mq: Emitter;
  readonly persistence: Persistence;
  publish: AedesPublish;
  subscribe: (topic: string, handler: (packet: EnginePacket, done: () => void) => void, done: Callback) => void;
  unsubscribe: (topic: string, handler: (packet: EnginePacket, done: () => void) => void, done?: Callback) => void;
  listen(): Promise<void>;
  handle(connection: Duplex): EngineClient;
  close(done: () => void): void;
  on(event: 'client' | 'clientReady', handler: (client: EngineClient) => void): unknown;
  on(event: 'clientError' | 'connectionError', handler: (client: EngineClient, error: Error) => void): unknown;
  on(event: 'ack', handler: (packet: EnginePacket | undefined, client: EngineClient) => void): unknown;
  on(event: 'subscribe', handler: (subscriptions: EngineSubscription[], client: EngineClient) => void): unknown;
  on(event: 'unsubscribe', handler: (filters: string[], client: EngineClient) => void): unknown;
  on(event: 'error', handler: (error: Error) => void): unknown;
}

/** The part of ioredis that is used. */
export interface Redis {
  readonly status: string;
  connect(): Promise<void>;
  disconnect(): void;
  ping(): Promise<unknown>;
  psubscribe(pattern: string): Promise<unknown>;
  defineCommand(name: string, script: { numberOfKeys: number; lua: string }): void;
  smembers(key: string): Promise<string[]>;
  get(key: string): Promise<string | null>;
  set(key: string, value: number): Promise<unknown>;
  del(keys: string[]): Promise<unknown>;
  mgetBuffer(keys: string[]): Promise<(Buffer | null)[]>;
  llen(key: string): Promise<number>;
  lrange(key: string, first: number, last: number): Promise<string[]>;
  eval(lua: string, keys: 0, ...values: (string | number | Buffer)[]): Promise<unknown>;
  scanStream(options: { count: number }): AsyncIterable<string[]>;
  on(event: 'error', handler: (error: Error) => void): unknown;
  on(event: 'ready' | 'close', handler: () => void): unknown;
}

export interface RedisPackages {
  readonly persistence: (options: object) => Persistence;
  readonly emitter: (options: object) => Emitter;
  /** MessagePack as both packages write it. */
  readonly encode: (value: object) => Buffer;
  readonly decode: (bytes: Buffer) => unknown;
  readonly redis: new (url: string, options: object) => Redis;
}

function missing(packages: string, error: unknown): GatewayError {
  const why = errorText(error).split('\n')[0];
  return new GatewayError(
    'BROKER-ENGINE',
    `engine = aedes needs the npm packages ${packages} (${why}); engine = "native" needs nothing`,
    error,
  );
}

/**
 * Throws BROKER-ENGINE.
 * @param name lets tests request a missing package
 */
export async function loadAedes(name = 'aedes'): Promise<new (options: AedesSettings) => AedesInstance> {
  try {
    const loaded = (await import(name)) as { Aedes?: new (options: AedesSettings) => AedesInstance };
    if (typeof loaded.Aedes !== 'function') throw new Error('version 1 expected');
    return loaded.Aedes;
  } catch (error) {
    throw missing('aedes 1.x', error);
  }
}

/** Throws BROKER-ENGINE. */
export function loadRedis(): RedisPackages {
  try {
    const from = createRequire(import.meta.url);
    const persistence = from.resolve('aedes-persistence-redis');
    // Use the persistence's own ioredis, so that our connections work with both packages.
    const found: unknown = createRequire(persistence)('ioredis');
    const { encode, decode } = createRequire(persistence)('msgpack-lite') as Pick<RedisPackages, 'encode' | 'decode'>;
    return {
      persistence: from(persistence) as RedisPackages['persistence'],
      emitter: from('mqemitter-redis') as RedisPackages['emitter'],
      encode,
      decode,
      redis: found as RedisPackages['redis'],
    };
  } catch (error) {
    throw missing('aedes-persistence-redis and mqemitter-redis', error);
  }
}
