// What queue/ and store/ agree on about queued messages: the keys of queues, the size of a message, and one tag. Pure.
// A session's queue has the client id as its key; every other is NAMED_QUEUE + priority + ":" + name, with "dead" in
// place of the priority for its dead letters.
import { NAMED_QUEUE } from './client-id.ts';
import type { Message } from './message.ts';
import { propertiesMemory } from './property.ts';

/**
 * The tag of an entry from the spool of store format 2 or 4. For an MQTT bridge its topic is already the remote one;
 * for an NNG bridge its payload is the whole frame and its topic is empty.
 */
export const READY_MADE = 0xffff;

/** What a stored message takes beside its topic, payload and properties, on average. */
const RECORD_BYTES = 32;

/** A priority, or the dead letters. */
export type LaneName = number | 'dead';

/** The size of a message on disk. */
export function storedSize(message: Message): number {
  return message.payloadBytes + message.topic.length + propertiesMemory(message.properties) + RECORD_BYTES;
}

export function laneKey(name: string, lane: LaneName): string {
  return `${NAMED_QUEUE}${lane}:${name}`;
}

/** The reverse of laneKey(); null for the key of a session. */
export function laneOfKey(key: string): { name: string; lane: LaneName } | null {
  if (!key.startsWith(NAMED_QUEUE)) return null;
  const colon = key.indexOf(':');
  const lane = key.slice(NAMED_QUEUE.length, colon);
  return { name: key.slice(colon + 1), lane: lane === 'dead' ? lane : Number(lane) };
}
