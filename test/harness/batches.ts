// Batches for tests: from messages, and from raw records.
import { deflateSync } from 'node:zlib';
import { BatchEncoder, type BatchedMessage } from '../../src/core/mqtt/codec/batch.ts';
import { varintBytes, writeVarint } from '../../src/core/mqtt/varint.ts';

export const STREAM = '0123456789abcdef';

/** A message whose payload is its serial. */
export function batched(serial: number, more: Partial<BatchedMessage> = {}): BatchedMessage {
  const payload = Buffer.from(String(serial));
  return {
    stream: STREAM,
    serial,
    timeMs: null,
    topic: 'site/a',
    payload,
    qos: 1,
    retain: false,
    properties: null,
    ...more,
  };
}

export function batchOf(messages: readonly BatchedMessage[]): Buffer | Promise<Buffer> {
  const encoder = new BatchEncoder();
  for (const message of messages) encoder.add(message, Number.POSITIVE_INFINITY);
  return encoder.finish();
}

export function rawBatch(records: Buffer, declaredBytes = records.length): Buffer {
  const size = Buffer.alloc(varintBytes(declaredBytes));
  writeVarint(size, 0, declaredBytes);
  return Buffer.concat([Buffer.from('TB\x01\0'), size, deflateSync(records, { level: 1 })]);
}
