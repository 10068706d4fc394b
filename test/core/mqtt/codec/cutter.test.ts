// Cutting chunks into packets: for any split, each packet is emitted once, whole and in order.
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { PacketCutter } from '../../../../src/core/mqtt/codec/cutter.ts';
import { encodePublish } from '../../../../src/core/mqtt/codec/publish.ts';
import { pattern } from '../../../contract/transport.ts';

function packet(bytes: number, seed: number): Buffer {
  const payload = pattern(bytes, seed);
  return encodePublish(4, { topic: 't', payload, qos: 0, retain: false, dup: false, packetId: 0, properties: null });
}

/** The packets that a cutter emits for `stream`, split into pieces that cycle through the sizes in `cuts`. */
function shown(cutter: PacketCutter, stream: Buffer, cuts: readonly number[]): Buffer[] {
  const found: Buffer[] = [];
  for (let at = 0, turn = 0; at < stream.length; turn++) {
    const end = at + cuts[turn % cuts.length];
    // The reader owns a chunk and overwrites it with the next one.
    const chunk = Buffer.from(stream.subarray(at, end));
    cutter.feed(chunk, (buffer) => {
      found.push(Buffer.from(buffer.subarray(cutter.frame.packetStart, cutter.frame.end)));
      return true;
    });
    chunk.fill(0xee);
    at = end;
  }
  return found;
}

it('emits each packet once, whole and in order, for any split', () => {
  const sizes = fc.array(fc.oneof(fc.nat(300), fc.nat(20_000)), { minLength: 1, maxLength: 8 });
  const cuts = fc.array(fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: 30_000 })), {
    minLength: 1,
  });
  fc.assert(
    fc.property(sizes, cuts, (bytes, list) => {
      const packets = bytes.map((size, n) => packet(size, n + 1));
      const found = shown(new PacketCutter(Number.POSITIVE_INFINITY), Buffer.concat(packets), list);
      expect(found.length).toBe(packets.length);
      for (const [n, one] of found.entries()) if (!one.equals(packets[n])) throw new Error(`packet ${n} differs`);
    }),
    { numRuns: 60 },
  );
});

it('refuses a packet above the limit by its header, before its bytes have come', () => {
  const cutter = new PacketCutter(100);
  const header = packet(200, 1).subarray(0, 4);
  expect(() => cutter.feed(header, () => true)).toThrow('the limit is 100');
});

it('emits nothing more once a packet has ended the connection', () => {
  const cutter = new PacketCutter(1000);
  let count = 0;
  cutter.feed(Buffer.concat([packet(10, 1), packet(10, 2), packet(10, 3)]), () => ++count < 2);
  expect(count).toBe(2);
});
