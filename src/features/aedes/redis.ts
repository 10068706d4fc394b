// The three Redis connections through which gateways form one broker. One is for subscriptions, one for queues and
// publishing, one for listening. Opened by sharing.ts before the broker starts. While Redis is down, commands fail
// immediately instead of piling up in memory.

import { errorText, GatewayError } from '../../core/base/errors.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import { REDIS_METRICS } from './metrics.ts';
import { type Emitter, loadRedis, type Persistence, type Redis } from './parts.ts';
import { Queues } from './queues.ts';
import { upgradeRedis } from './upgrade.ts';

const CONNECT_MS = 5000;
const COMMAND_MS = 5000;
const RECONNECT_MOST_MS = 5000;
/** Subscriptions, queues and publishing, listening. */
const CONNECTIONS = 3;

/** Commands whose results the packages ignore; their rejections must not crash the process. */
const UNWATCHED = ['lrem', 'rpush', 'subscribe', 'psubscribe', 'unsubscribe', 'punsubscribe'] as const;

type Command = (...args: unknown[]) => Promise<unknown>;

function guard(redis: Redis): void {
  const commands = redis as unknown as Record<string, Command>;
  for (const name of UNWATCHED) {
    const send = commands[name].bind(redis);
    commands[name] = (...args) => {
      const sent = send(...args);
      sent.catch(() => {});
      return sent;
    };
  }
  commands.quit = async () => redis.disconnect();
}

/** A PING as a barrier on the listening connection, shared by all callers in one event loop iteration. */
function barrier(listening: Redis): () => Promise<unknown> {
  let next: Promise<unknown> | null = null;
  return () =>
    (next ??= new Promise((resolve) => setImmediate(resolve)).then(() => {
      next = null;
      return listening.ping();
    }));
}

export interface SharedStore {
  readonly persistence: Persistence;
  readonly emitter: Emitter;
  readonly queues: Queues;
  /** Resolves when everything that gateways have sent each other before this call has arrived here. */
  heardAll(): Promise<unknown>;
  /** Subscribes to every channel. The emitter hands each message to its own handlers, once. */
  listen(): Promise<unknown>;
  /** Client ids with persistent subscriptions, across all gateways. */
  clients(): Promise<string[]>;
  /** Whether all connections are up. */
  ready(): boolean;
  close(): void;
}

export interface SharedOptions {
  readonly url: string;
  /** Seconds that queued messages are kept in Redis, 0 = for ever. */
  readonly keepSeconds: number;
  /** Called when a connection is lost. */
  readonly onLost: () => void;
  /** All connections are up again. */
  readonly onReady: () => void;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly mono: () => number;
}

/** Throws BROKER-ENGINE when a package is missing, Redis does not answer or its data cannot be migrated. */
export async function openShared(options: SharedOptions): Promise<SharedStore> {
  const packages = loadRedis();
  const log = limitLog(options.log, options.mono, 1000);
  const connections: Redis[] = [];
  let up = 0;
  const open = (): Redis => {
    const redis = new packages.redis(options.url, {
      lazyConnect: true,
      enableOfflineQueue: false,
      connectTimeout: CONNECT_MS,
      commandTimeout: COMMAND_MS,
      maxRetriesPerRequest: 0,
      retryStrategy: (times: number) => Math.min(RECONNECT_MOST_MS, times * 100),
    });
    let ready = false;
    redis.on('error', (error) => log('error', 'BRK-REDIS', { error: errorText(error) }));
    redis.on('ready', () => {
      if (ready) return;
      up++;
      ready = true;
      if (up === CONNECTIONS) options.onReady();
    });
    redis.on('close', () => {
      if (!ready) return;
      up--;
      ready = false;
      options.onLost();
    });
    guard(redis);
    connections.push(redis);
    return redis;
  };
  const [conn, pubConn, subConn] = [open(), open(), open()];
  const close = (): void => {
    for (const redis of connections) redis.disconnect();
  };
  try {
    await Promise.all(connections.map((redis) => redis.connect()));
    await upgradeRedis(conn, packages.decode, options.log);
  } catch (error) {
    close();
    if (error instanceof GatewayError) throw error;
    throw new GatewayError('BROKER-ENGINE', `Redis does not answer: ${errorText(error)}`, error);
  }
  options.metrics.read(REDIS_METRICS.connections, () => up);
  const emitter = packages.emitter({ pubConn, subConn, matchEmptyLevels: true, concurrency: 0 });
  // Connection errors are already logged above.
  emitter.state?.on('error', () => {});
  return {
    persistence: packages.persistence({ conn }),
    emitter,
    // On the emitter's connection: messages with and without a queue keep their order.
    queues: new Queues(pubConn, packages.encode, options.keepSeconds),
    heardAll: barrier(subConn),
    listen: () => subConn.psubscribe('*'),
    // The key under which aedes-persistence-redis lists its clients.
    clients: () => conn.smembers('clients'),
    ready: () => up === CONNECTIONS,
    close,
  };
}
