// Writes an entry of an MQTT bridge's spool as store formats 2 and 4 have it; src/core/store/format/old-spool.ts reads
// them.
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import type { Message } from '../../src/core/mqtt/message.ts';

type Content = Pick<Message, 'topic' | 'payload' | 'qos' | 'retain' | 'properties' | 'expiresAt'>;

export function encodeSpooled({ topic, payload, qos, retain, properties, expiresAt }: Content): Buffer {
  const head = Buffer.alloc(11);
  head[0] = 1;
  head.writeDoubleBE(expiresAt, 1);
  return Buffer.concat([head, encodePublish(5, { topic, payload, qos, retain, properties, dup: false, packetId: 1 })]);
}
