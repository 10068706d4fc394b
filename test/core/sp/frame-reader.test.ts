// Frames that are skipped or refused: the result must not depend on where the stream is cut into chunks.
import { expect, test } from 'vitest';
import { SHARE_BYTES, SpareBuffers } from '../../../src/core/base/bytes/shared-bytes.ts';
import { type FrameReading, SpFrameReader } from '../../../src/core/sp/wire.ts';
import { frameHex } from '../../harness/raw-sp.ts';

const frames = (...texts: string[]): string => texts.map((text) => frameHex(text, true)).join('');

/** The bodies, the first words of skipped bodies, and the fault. The body "stop" ends the reading. */
function read(hex: string, chunkBytes: number, more: FrameReading = {}): unknown[] {
  const stream = Buffer.from(hex, 'hex');
  const seen: unknown[] = [];
  const onFrame = (bytes: Uint8Array, start: number, end: number): boolean => {
    seen.push(Buffer.from(bytes.subarray(start, end)).toString());
    return !seen.includes('stop');
  };
  const reader = new SpFrameReader(true, 5, onFrame, { onSkipped: (word) => seen.push(word), ...more });
  for (let at = 0; at < stream.length && !seen.includes('stop'); at += chunkBytes) {
    const chunk = stream.subarray(at, at + chunkBytes);
    const fault = reader.push(Buffer.concat([Buffer.of(9), chunk, Buffer.of(9)]), 1, 1 + chunk.length);
    if (fault !== null) return [...seen, fault];
  }
  return reader.midFrame ? [...seen, 'unfinished'] : seen;
}

test.each([
  [
    'oversized bodies are skipped',
    frames('a', '\x80\0\0\x01long', '\0\0\0\x02..', '12345', ''),
    ['a', 0x8000_0001, 2, '12345', ''],
  ],
  ['a body of 4 GB is skipped', '01000000010000000000000007', [7, 'unfinished']],
  ['a longer one is a fault', '010000000100000001', ['too-large']],
  ['an unknown type is a fault', `${frames('a')}02${frameHex('b')}`, ['a', 'bad-frame']],
  ['the handler can end the reading', frames('', 'stop', '', 'b'), ['', 'stop']],
])('in chunks of any size, %s', (_, hex, expected) => {
  for (let bytes = 1; bytes <= hex.length / 2; bytes++) expect(read(hex, bytes), `${bytes} bytes`).toEqual(expected);
});

test('only a body that spans chunks needs memory', () => {
  const results = [1, 6, 10, 7, 14].flatMap((bytes) => read(frames('12345'), bytes, { claim: () => false }));
  expect(results).toEqual(['no-memory', 'no-memory', 'no-memory', '12345', '12345']);
});

test('the buffer of a large body is lent to its handler, and can be reused afterwards', () => {
  const spare = new SpareBuffers();
  const lent: Uint8Array[] = [];
  const onFrame = (bytes: Uint8Array): boolean => {
    if (spare.lent(bytes) !== null) lent.push(bytes);
    return true;
  };
  const reader = new SpFrameReader(true, 0, onFrame, { spare });
  const stream = Buffer.from(frames('x'.repeat(SHARE_BYTES)), 'hex');
  reader.push(stream, 0, 100);
  reader.push(stream, 100);
  expect([lent.length, spare.lent(lent[0]), spare.bytes]).toEqual([1, null, SHARE_BYTES]);
});
