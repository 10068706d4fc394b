// Fuzz target: the decoder of batches. Each input is tried as a batch and, since few mutations would get past the
// checksum, as the records of one. Invariants: it never throws, and what it decodes survives a round trip.
import assert from 'node:assert/strict';
import { inflateSync } from 'node:zlib';
import { decodeBatch } from '../../../src/core/mqtt/codec/batch.ts';
import { withTime } from '../../../src/core/mqtt/time-property.ts';
import { batched, batchOf, rawBatch } from '../../harness/batches.ts';
import type { ByteTarget } from '../../harness/fuzz.ts';

/** Batches of this size are encoded at once. */
const MOST_BYTES = 8192;

export const batch: ByteTarget = {
  seeds() {
    const sample = batchOf([
      batched(1, { timeMs: 1_780_000_000_000 }),
      batched(2, { timeMs: 1_779_999_999_000, retain: true, properties: { userProperties: [['a', 'b']] } }),
      batched(300, { qos: 2, properties: { contentType: 'c', messageExpiryInterval: 9 } }),
    ]) as Buffer;
    return [sample, inflateSync(sample.subarray(5))];
  },
  read(bytes) {
    for (const input of [bytes, rawBatch(bytes)]) {
      const messages = decodeBatch(input, MOST_BYTES);
      if (typeof messages === 'string') continue;
      for (const { properties, timeMs } of messages) withTime(properties, timeMs);
      assert.deepEqual(decodeBatch(batchOf(messages) as Buffer, MOST_BYTES), messages);
    }
  },
};
