// Turns a batch into the packets that its messages would have been, for `tidegate sub --unpack`.
import type { IPublishPacket } from 'mqtt';
import { type BatchedMessage, decodeBatch, isBatch } from '../../../core/mqtt/codec/batch.ts';
import { withTime } from '../../../core/mqtt/time-property.ts';

const MOST_BYTES = 64 * 1024 * 1024;

/** A packet that is not a batch is returned as it is; so is one that cannot be read, after a call of `warn`. */
export function unpacked(packet: IPublishPacket, warn: (text: string) => void): IPublishPacket[] {
  const { payload, topic } = packet;
  if (typeof payload === 'string' || !isBatch(payload)) return [packet];
  const decoded = decodeBatch(payload, MOST_BYTES);
  if (typeof decoded !== 'string') return decoded.map((message) => packetOf(message, packet));
  warn(`a message on ${JSON.stringify(topic)} cannot be unpacked: ${decoded}`);
  return [packet];
}

function packetOf(message: BatchedMessage, batch: IPublishPacket): IPublishPacket {
  const { topic, qos, retain } = message;
  const packet = { ...batch, topic, qos, retain, payload: Buffer.from(message.payload), properties: undefined };
  const properties = withTime(message.properties, message.timeMs);
  if (properties === null) return packet;
  const { payloadFormatIndicator: format, correlationData } = properties;
  const userProperties: Record<string, string | string[]> = Object.create(null);
  for (const [name, value] of properties.userProperties ?? []) {
    const earlier = userProperties[name];
    if (Array.isArray(earlier)) earlier.push(value);
    else userProperties[name] = earlier === undefined ? value : [earlier, value];
  }
  return {
    ...packet,
    properties: {
      ...properties,
      payloadFormatIndicator: format === undefined ? undefined : format === 1,
      correlationData: correlationData && Buffer.from(correlationData),
      userProperties,
    },
  };
}
