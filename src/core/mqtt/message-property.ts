// Validates message properties from REST, the library and hooks. The encoder must
// never meet a value that it cannot write. Source: MQTT 5.0 sections 1.5.4, 1.5.6 and 3.3.2.3.

import { PUBLISH } from './packet-type.ts';
import { LARGEST_VALUE, PROPERTIES, type PropertyRow, WILL } from './property.ts';
import { isTopicName } from './topic.ts';

/** Strings and binary data have a two-byte length. */
const MAX_BYTES = 65_535;
const MAX_USER_PROPERTIES = 1000;
const TEXT = `text of at most ${MAX_BYTES} bytes without U+0000`;

/** The properties that travel with a message: those that both a PUBLISH and a will may have. */
export const MESSAGE_PROPERTIES = PROPERTIES.filter(
  ({ packets }) => packets.includes(PUBLISH) && packets.includes(WILL),
);

/** Whether an Application Message can carry this value under this key of Properties. */
export function isMessageProperty(name: string, value: unknown): boolean {
  const row = MESSAGE_PROPERTIES.find(({ key }) => key === name);
  return row !== undefined && unmetRequirement(row, value) === null;
}

/** What the value must be and is not, such as "a topic"; null if it is valid. */
export function unmetRequirement({ key, type, nonZero }: PropertyRow, value: unknown): string | null {
  if (key === 'responseTopic') return isText(value) && isTopicName(value) ? null : 'a topic';
  if (type === 'string') return isText(value) ? null : TEXT;
  if (type === 'flag') return typeof value === 'boolean' ? null : 'true or false';
  if (type === 'binary')
    return value instanceof Uint8Array && value.length <= MAX_BYTES ? null : `a string of at most ${MAX_BYTES} bytes`;
  if (type === 'pair') {
    const valid = Array.isArray(value) && value.length <= MAX_USER_PROPERTIES && value.every(isPair);
    return valid ? null : `at most ${MAX_USER_PROPERTIES} names with values, each ${TEXT}`;
  }
  const [least, most] = [nonZero ? 1 : 0, LARGEST_VALUE[type]];
  const valid = typeof value === 'number' && Number.isInteger(value) && value >= least && value <= most;
  return valid ? null : `an integer from ${least} to ${most}`;
}

function isPair(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && isText(value[0]) && isText(value[1]);
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && !value.includes('\0') && Buffer.byteLength(value) <= MAX_BYTES;
}
