// What a release leaves in Redis, as data that does not depend on the version of the server. record-release.ts plays
// leaveInRedis() with a release; redis.test.ts loads the result.

import type { Redis } from 'ioredis';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { loadRedis } from '../../src/features/aedes/parts.ts';
import type { KillGateway } from '../harness/kill-gateway.ts';

/** Redis commands that recreate the data, one character for each byte. */
export type Commands = string[][];

/** More than one round trip of the migration moves. */
export const QUEUED = Array.from({ length: 120 }, (_, i) => `q/${i} m${i}`);
/** Needs escaping in keys. */
export const DEVICE = 'line 1:温/dev';

export function redisConf(url: string): string {
  return `listeners.tcp { bind = "127.0.0.1:0" }
    auth.allow_anonymous = true
    mqtt.max_session_expiry = 0
    broker { engine = aedes, redis = "${url}" }`;
}

export function openRedis(url: string): Redis {
  return new (loadRedis().redis)(url, {}) as unknown as Redis;
}

export function device({ port }: KillGateway, clientId: string, more: IClientOptions = {}): MqttClient {
  return mqtt.connect({ host: '127.0.0.1', port, clientId, clean: false, reconnectPeriod: 0, ...more });
}

/** Leaves two sessions that share their queued messages, a retained message, and an open exchange in each direction. */
export async function leaveInRedis(gateway: KillGateway): Promise<void> {
  for (const clientId of [DEVICE, 'twin']) {
    const client = device(gateway, clientId);
    for (const filter of ['q/#', 'half']) await client.subscribeAsync(filter, { qos: 2 });
    await client.endAsync();
  }
  const stuck = device(gateway, 'stuck');
  await stuck.subscribeAsync('open', { qos: 1 });
  const received = new Promise<void>((resolve) => (stuck.handleMessage = () => resolve()));
  const publisher = device(gateway, 'publisher', { clean: true });
  await publisher.publishAsync('open', 'unacknowledged', { qos: 1 });
  await received;
  await publisher.publishAsync('set', '21', { qos: 1, retain: true });
  for (const [i, text] of QUEUED.entries())
    await publisher.publishAsync(`q/${i}`, text.split(' ')[1], { qos: i % 2 ? 2 : 1 });
  const sender = device(gateway, 'sender');
  await sender.subscribeAsync('none');
  await sendHalf(sender);
  await Promise.all([stuck, publisher, sender].map((client) => client.endAsync(true)));
}

/** Sends "once" to the topic "half" at QoS 2 under packet id 9, and withholds PUBREL. */
export async function sendHalf(client: MqttClient): Promise<void> {
  if (!client.connected) await new Promise((resolve) => client.once('connect', resolve));
  client.stream.unpipe();
  const pubrec = new Promise((resolve) => client.stream.once('data', resolve).resume());
  client.stream.write(Buffer.from('\x34\x0c\0\x04half\0\x09once', 'latin1'));
  await pubrec;
}

export async function dump(redis: Redis): Promise<Commands> {
  const read = {
    string: ['SET', 'GET'],
    list: ['RPUSH', 'LRANGE', 0, -1],
    set: ['SADD', 'SMEMBERS'],
    hash: ['HSET', 'HGETALL'],
  } as const;
  const commands: Commands = [];
  for (const key of await redis.keysBuffer('*')) {
    const [write, command, ...range] = read[(await redis.type(key)) as keyof typeof read];
    const values = (await redis.callBuffer('EVAL', 'return redis.call(unpack(ARGV))', 0, command, key, ...range)) as
      | Buffer
      | Buffer[];
    commands.push([write, ...[key, values].flat().map((bytes) => bytes.toString('latin1'))]);
  }
  return commands;
}

export async function load(redis: Redis, commands: Commands): Promise<void> {
  await redis.flushall();
  await Promise.all(
    commands.map(([name, ...values]) => redis.call(name, ...values.map((text) => Buffer.from(text, 'latin1')))),
  );
}
