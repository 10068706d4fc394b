// The version of the data in Redis, and its migration. Called by redis.ts before the broker starts.
//
//   version 1, no key   outgoing:<client id>              list of keys: packet:<broker>:<n>, or a PUBREL's own key
//                       incoming:<client id>:<packet id>  a QoS 2 message awaiting PUBREL
//   version 2           scripts.ts; at first without the key, and with the lists of version 1 left behind
//
// Each entry moves in one script, and the version is written last: a migration that is killed, or that finds Redis
// full, continues at the next start. Several gateways may run it at once. Source: aedes-persistence-redis 11.
// Its version 12 does not read the open QoS 2 exchanges of 11, so it needs a migration of ours first.
import { errorText, GatewayError } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { EnginePacket, Redis } from './parts.ts';

const VERSION_KEY = 'tidegate:version';
const VERSION = 2;
/** Keys per SCAN, and entries moved per round trip. */
const BATCH = 100;

const QUEUE = /^outgoing:([^:]*)$/;
const RECEIVED = /^incoming:([^:]*):(\d+)$/;
const PACKET = /^(?:packet|outgoing:[^:]*):[^:]+:\d+(?::offlineCount)?$/;

/** Moves the last entry of an old list in front of the new queue, or into flight if it has a free packet id. */
const MOVE = `
local call = redis.call
local client, list, key, serial, id, qos, topic, payload = unpack(ARGV)
if call('LINDEX', list, -1) ~= key then return end
local session, message, entry = 'tidegate:session:' .. client, 'tidegate:message:' .. key, ''
if qos ~= '0' then
  entry = qos .. key
  call('HSET', message, 'topic', topic, 'payload', payload)
  call('HINCRBY', message, 'holders', 1)
  local left = call('PTTL', key)
  if left > 0 then call('PEXPIRE', message, left) end
end
if id ~= '0' and call('HSETNX', 'tidegate:flight:' .. client, id, serial .. ' ' .. entry) == 1 then
  if tonumber(call('HGET', session, 'serial') or 0) < tonumber(serial) then call('HSET', session, 'serial', serial) end
elseif entry ~= '' then
  call('LPUSH', 'tidegate:queue:' .. client, entry)
end
call('RPOP', list)`;

/** A client that has connected to version 2 has released its old packet ids since. */
const RECEIVE = `
if redis.call('HEXISTS', 'tidegate:session:' .. ARGV[1], 'user') == 0 and redis.call('EXISTS', ARGV[3]) == 1 then
  redis.call('SADD', 'tidegate:received:' .. ARGV[1], ARGV[2])
end
redis.call('DEL', ARGV[3])`;

type Decode = (bytes: Buffer) => unknown;
type OldPacket = EnginePacket | { readonly cmd: 'pubrel'; readonly messageId: number };

/** Throws BROKER-ENGINE if a newer version wrote the data, or if queues could not be moved. Nothing is lost then. */
export async function upgradeRedis(redis: Redis, decode: Decode, log: Log): Promise<void> {
  const found = Number(await redis.get(VERSION_KEY));
  if (found === VERSION) return;
  if (found > VERSION)
    throw new GatewayError('BROKER-ENGINE', `Redis holds data of version ${found}: a newer Tidegate wrote it`);
  try {
    const packets: string[] = [];
    for await (const keys of redis.scanStream({ count: BATCH }))
      for (const key of keys) {
        const [queue, received] = [QUEUE.exec(key), RECEIVED.exec(key)];
        if (queue !== null) await moveQueue(redis, decode, key, decodeURIComponent(queue[1]));
        else if (received !== null) await redis.eval(RECEIVE, 0, decodeURIComponent(received[1]), received[2], key);
        else if (PACKET.test(key)) packets.push(key);
      }
    // Lists share their packets, so these go last.
    for (let at = 0; at < packets.length; at += BATCH) await redis.del(packets.slice(at, at + BATCH));
  } catch (error) {
    const text = `the queues in Redis could not be migrated; the next start continues: ${errorText(error)}`;
    throw new GatewayError('BROKER-ENGINE', text, error);
  }
  // A full Redis must not keep the gateway from starting and draining it.
  await redis.set(VERSION_KEY, VERSION).catch((error) => log('error', 'BRK-REDIS', { error: errorText(error) }));
}

async function moveQueue(redis: Redis, decode: Decode, list: string, clientId: string): Promise<void> {
  const read = async (keys: string[]): Promise<(OldPacket | null)[]> =>
    (await redis.mgetBuffer(keys)).map((bytes) => (bytes === null ? null : (decode(bytes) as OldPacket)));
  const sent = await countSent(redis, read, list);
  for (let length = await redis.llen(list); length > 0; length = await redis.llen(list)) {
    const first = Math.max(0, length - BATCH);
    const keys = await redis.lrange(list, first, length - 1);
    if (keys.length === 0) continue;
    const moves = (await read(keys)).map((packet, i) => {
      const id = packet?.cmd === 'pubrel' || first + i < sent ? (packet?.messageId ?? 0) : 0;
      const message = packet?.cmd === 'publish' ? [packet.qos || 1, packet.topic, packet.payload] : [0, '', ''];
      return [clientId, list, keys[i], first + i, id, ...message];
    });
    await Promise.all(moves.reverse().map((values) => redis.eval(MOVE, 0, ...values)));
  }
}

/**
 * How many entries at the head of a list keep their packet ids, which the client may hold [MQTT-4.4.0-1]. Version 1
 * kept one id for all receivers of a message, so an id behind an unsent entry is another client's.
 */
async function countSent(
  redis: Redis,
  read: (keys: string[]) => Promise<(OldPacket | null)[]>,
  list: string,
): Promise<number> {
  const ids = new Set<number>();
  for (let count = 0; ; ) {
    const keys = await redis.lrange(list, count, count + BATCH - 1);
    if (keys.length === 0) return count;
    for (const packet of await read(keys)) {
      if (packet !== null && (!packet.messageId || ids.has(packet.messageId))) return count;
      if (packet?.messageId) ids.add(packet.messageId);
      count++;
    }
  }
}
