// Slabs: pieces are copies and do not overlap, whether they are copied one by one or many at a time.
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { SpareBuffers } from '../../../src/core/base/bytes/shared-bytes.ts';
import { PIECE_BYTES, Slab } from '../../../src/core/base/bytes/slab.ts';
import { WordView } from '../../../src/core/base/bytes/words.ts';
import { Publication } from '../../../src/core/mqtt/message.ts';

const SERVER = { kind: 'server', clientId: '', username: null, bridge: null } as const;

function kept(slab: Slab, buffer: Buffer, payloadStart: number, bytes: number) {
  const publication = new Publication(SERVER, slab);
  return Object.assign(publication, { buffer, payloadStart, payloadEnd: payloadStart + bytes }).message();
}

describe('a slab', () => {
  it('returns pieces that are unaffected by changes to the chunk or to later pieces', () => {
    const piece = fc.record({ start: fc.nat(500), bytes: fc.oneof(fc.nat(40), fc.nat(1500)), fill: fc.nat(255) });
    fc.assert(
      fc.property(fc.array(piece, { maxLength: 60 }), (pieces) => {
        const slab = new Slab(new WordView(), new SpareBuffers());
        const chunk = Buffer.alloc(2048);
        const all = pieces.map(({ start, bytes, fill }) => {
          for (let i = 0; i < bytes; i++) chunk[start + i] = fill + i;
          const expected = Buffer.from(chunk.subarray(start, start + bytes));
          const message = kept(slab, chunk, start, bytes);
          chunk.fill(0);
          return { message, expected };
        });
        for (const { message, expected } of all) expect(expected.equals(message.payload)).toBe(true);
      }),
    );
  });

  it('copies the pieces of each read from that read, also when the input buffer is reused', () => {
    const gap = fc.integer({ min: -40, max: 200 });
    const piece = fc.record({ gap, bytes: fc.oneof(fc.nat(250), fc.nat(PIECE_BYTES)), elsewhere: fc.nat(9) });
    fc.assert(
      fc.property(fc.array(fc.array(piece, { minLength: 20, maxLength: 60 }), { maxLength: 4 }), (reads) => {
        const slab = new Slab(new WordView(), new SpareBuffers());
        const input = Buffer.alloc(80_000);
        const other = Buffer.alloc(input.length, 'other');
        const all = reads.flatMap((pieces, n) => {
          input.fill(Buffer.from(Array.from({ length: 251 }, (_, i) => i * (n + 1) + n)));
          let end = 40;
          const starts = pieces.map((one) => (end = Math.max(0, end + one.gap) + one.bytes) - one.bytes);
          slab.reading(input, Math.max(...starts.map((start, i) => start + pieces[i].bytes)));
          return pieces.map(({ bytes, elsewhere }, i) => {
            const from = elsewhere === 0 ? other : input;
            const expected = Buffer.from(from.subarray(starts[i], starts[i] + bytes));
            return { message: kept(slab, from, starts[i], bytes), expected };
          });
        });
        for (const { message, expected } of all) expect(expected.equals(message.payload)).toBe(true);
      }),
      { seed: 1 },
    );
  });

  it('is not used for a large piece', () => {
    const slab = new Slab(new WordView(), new SpareBuffers());
    const small = kept(slab, Buffer.alloc(10), 0, 10);
    expect(kept(slab, Buffer.alloc(5000), 0, 5000).payload.buffer).not.toBe(small.payload.buffer);
  });

  it('is let go by a message that settles', () => {
    const message = kept(new Slab(new WordView(), new SpareBuffers()), Buffer.from('a reading'), 2, 7);
    message.settle();
    expect([Buffer.from(message.payload).toString(), message.payload.buffer.byteLength]).toEqual(['reading', 7]);
  });
});
