// Checks message properties that did not pass the decoder: those from REST, the library and hooks. The encoder must
// never meet a value that it cannot write. Source: MQTT 5.0 sections 1.5.4, 1.5.6 and 3.3.2.3.
import { isTopicName } from './topic.ts';

/** Strings and binary data have a two-byte length. */
const MAX_BYTES = 65_535;
const MAX_USER_PROPERTIES = 1000;

/** Whether an Application Message can carry this value under this key of Properties. */
export function isMessageProperty(name: string, value: unknown): boolean {
  if (name === 'payloadFormatIndicator') return value === 0 || value === 1;
  if (name === 'messageExpiryInterval')
    return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= 0xffff_ffff;
  if (name === 'contentType') return isText(value);
  if (name === 'responseTopic') return isText(value) && isTopicName(value);
  if (name === 'correlationData') return value instanceof Uint8Array && value.length <= MAX_BYTES;
  return (
    name === 'userProperties' && Array.isArray(value) && value.length <= MAX_USER_PROPERTIES && value.every(isPair)
  );
}

function isPair(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && isText(value[0]) && isText(value[1]);
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && !value.includes('\0') && Buffer.byteLength(value) <= MAX_BYTES;
}
