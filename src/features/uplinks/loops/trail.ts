// The marks that end loops through several bridges. Source: docs/reference/mqtt-bridges.md, "Loops".
//
// The User Property tidegate-via lists the marks of the bridges crossed, separated by commas. A mark is the id of a
// bridge and a hash of the topic that the bridge gave the message.
//
// A rule or a program that answers a message often copies its properties. So if a message no longer has the topic of
// its last mark, it counts as new, and BREAK is added to the list. The marks before a BREAK stop the message only on
// their own topic, but they still count as hops: another broker's bridge may have changed the topic, in a real loop.
import { randomBytes } from 'node:crypto';
import type { Properties } from '../../../core/mqtt/property.ts';

const VIA = 'tidegate-via';
const BREAK = '*';
const ID_CHARACTERS = 6;
const HASH_CHARACTERS = 4;
const MARK_CHARACTERS = ID_CHARACTERS + HASH_CHARACTERS;
/** Hop limit; catches loops whose topic keeps changing, or whose marks changed in a restart. */
const MOST_HOPS = 16;
const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export class BridgeTrail {
  /** Random, for each bridge and process. */
  readonly id = randomBytes(ID_CHARACTERS).toString('base64url').slice(0, ID_CHARACTERS);
  /** For the latest message that had no properties. Frozen, so that the connection encodes them once. */
  private alone: { readonly topic: string; readonly properties: Properties } | null = null;

  /** Whether a message has crossed this bridge before, or too many. */
  crossed(properties: Properties | null, topic: string): boolean {
    const path = pathOf(properties);
    if (path === null) return false;
    if (path.length > (MOST_HOPS - 1) * (MARK_CHARACTERS + BREAK.length + 2)) return true;
    const marks = path.split(',');
    if (marks.filter((mark) => mark !== BREAK).length >= MOST_HOPS) return true;
    if (!path.includes(this.id)) return false;
    if (marks.includes(this.id + hashOf(topic))) return true;
    if (hasLeft(path, topic)) return false;
    return marks.slice(marks.lastIndexOf(BREAK) + 1).some((mark) => mark.startsWith(this.id));
  }

  /** The properties with this bridge added, which takes the message on the topic `from` and publishes it on `to`. */
  marked(properties: Properties | null, from: string, to: string): Properties {
    if (properties === null) {
      if (this.alone?.topic !== to) this.alone = { topic: to, properties: Object.freeze(this.marked({}, from, to)) };
      return this.alone.properties;
    }
    const path = pathOf(properties);
    const others = (properties.userProperties ?? []).filter(([name]) => name !== VIA);
    const before = path === null ? '' : hasLeft(path, from) ? `${path},${BREAK},` : `${path},`;
    return { ...properties, userProperties: [...others, [VIA, before + this.id + hashOf(to)]] };
  }
}

export function hasMarks(properties: Properties | null): boolean {
  return pathOf(properties) !== null;
}

export function withoutMarks(properties: Properties | null): Properties | null {
  if (!hasMarks(properties)) return properties;
  return { ...properties, userProperties: properties?.userProperties?.filter(([name]) => name !== VIA) };
}

function pathOf(properties: Properties | null): string | null {
  const pairs = properties?.userProperties;
  if (pairs === undefined) return null;
  for (const [name, value] of pairs) if (name === VIA) return value;
  return null;
}

/** Whether the last mark is known to be for another topic. */
function hasLeft(path: string, topic: string): boolean {
  const lastCharacters = path.length - path.lastIndexOf(',') - 1;
  return lastCharacters === MARK_CHARACTERS && !path.endsWith(hashOf(topic));
}

/** The upper 24 bits of FNV-1a over UTF-16 code units, mixed once more. Other gateways must get the same result. */
function hashOf(topic: string): string {
  let hash = 0x811c9dc5;
  for (let i = 0; i < topic.length; i++) hash = Math.imul(hash ^ topic.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 15), 0x5bd1e995);
  let text = '';
  for (let n = 1; n <= HASH_CHARACTERS; n++) text += BASE64URL[(hash >>> (32 - 6 * n)) & 63];
  return text;
}
