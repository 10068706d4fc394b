// The batch format: round trips, the decoder of its page, and bombs.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { BatchEncoder, type BatchedMessage, decodeBatch, recordRoom } from '../../../../src/core/mqtt/codec/batch.ts';
import { packProperties } from '../../../../src/core/mqtt/codec/property.ts';
import { batched, batchOf, rawBatch, STREAM } from '../../../harness/batches.ts';
import { programPath } from '../../../harness/mosquitto.ts';
import { Random } from '../../../harness/random.ts';

const MB = 1024 * 1024;

function drawn(seed: number, count: number): BatchedMessage[] {
  const random = new Random(seed);
  return Array.from({ length: count }, (_, i) =>
    batched(random.pick([i + 1, i + 1, 2 ** 40 + i]), {
      stream: random.pick([STREAM, STREAM, 'ff'.repeat(8)]),
      timeMs: random.pick([null, 1_780_000_000_000 + random.below(100_000)]),
      topic: random.pick(['a', '温度/1', 'long/'.repeat(50)]),
      payload: random.bytes(random.pick([0, 10, 300])),
      qos: random.pick([0, 1, 2] as const),
      retain: random.below(2) === 0,
      properties: random.pick([null, { contentType: 'x', correlationData: new Uint8Array([0, 1]) }]),
    }),
  );
}

test.each([1, 20, 4096])('%i messages survive a round trip', async (count) => {
  const messages = drawn(count, count);
  expect(await decodeBatch(await batchOf(messages), 16 * MB, (work) => work())).toEqual(messages);
});

test.skipIf(programPath('python3') === null)("the page's decoder reads a batch (needs python3)", async () => {
  const page = readFileSync(new URL('../../../../docs/reference/batch-format.md', import.meta.url), 'utf8');
  const program = `${/```python\n(.*?)```/s.exec(page)?.[1]}
import json, sys
print(json.dumps(list(unpack(sys.stdin.buffer.read())), default=bytes.hex))`;
  const messages = drawn(7, 300);
  const { stdout, stderr } = spawnSync('python3', ['-c', program], {
    input: await batchOf(messages),
    encoding: 'utf8',
  });
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual(
    messages.map(({ timeMs, payload, properties, ...rest }) => ({
      ...rest,
      time: timeMs,
      payload: Buffer.from(payload).toString('hex'),
      properties: packProperties(properties ?? {}).toString('hex'),
    })),
  );
});

test.each([200, 5000, 131_072, MB])('records that cannot be compressed stay within %i bytes', async (bytes) => {
  const random = new Random(bytes);
  const encoder = new BatchEncoder();
  for (let size = bytes >> 1, serial = 1; size > 0; size >>= 1)
    while (encoder.add(batched(serial, { payload: random.bytes(size) }), recordRoom(bytes))) serial++;
  expect((await encoder.finish()).length).toBeLessThanOrEqual(bytes);
});

test('no changed or missing byte yields other messages', async () => {
  const messages = drawn(3, 8);
  const batch = await batchOf(messages);
  for (let at = 0; at < batch.length; at++) {
    expect(decodeBatch(batch.subarray(0, at), MB)).toBeTypeOf('string');
    const decoded = decodeBatch(Buffer.from(batch).fill(batch[at] ^ 0x10, at, at + 1), MB);
    if (typeof decoded !== 'string') expect(decoded).toEqual(messages);
  }
});

test('a bomb is refused by its size, count or properties', async () => {
  const first = Buffer.from(`08${STREAM}010000`, 'hex');
  const pairs = Array.from({ length: 250_000 }, (): [string, string] => ['', '']);
  expect(decodeBatch(rawBatch(Buffer.alloc(2 * MB)), MB)).toMatch(/the limit is/);
  expect(decodeBatch(rawBatch(Buffer.alloc(2 * MB), 100), MB)).toMatch(/damaged/);
  expect(decodeBatch(rawBatch(Buffer.concat([first, Buffer.alloc(3 * 4096)])), MB)).toMatch(/4096 messages/);
  expect(decodeBatch(await batchOf([batched(1, { properties: { userProperties: pairs } })]), 2 * MB)).toMatch(
    /properties/,
  );
});
