// The byte format of batches between threads: every event survives a round trip.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Origin } from '../../../src/core/mqtt/message.ts';
import { FrameReader, FrameWriter, ORIGIN_KINDS, unpackOrigin } from '../../../src/core/store/format/frame.ts';
import { message } from '../../harness/journal.ts';

const TEXT = fc.string({ unit: 'grapheme', maxLength: 200 });

/** The packed origin of the one message that has been written. */
function originBytes(writer: FrameWriter): Uint8Array {
  const reader = new FrameReader(writer.buffer, writer.at);
  reader.text();
  reader.u8();
  reader.f64();
  reader.blob();
  return reader.blob()!;
}

test('strings, numbers and bytes survive a round trip, however the frame grows', () => {
  const value = fc.oneof(TEXT, fc.double({ noNaN: true }), fc.uint8Array({ maxLength: 100_000 }));
  fc.assert(
    fc.property(fc.array(value, { maxLength: 12 }), (values) => {
      const writer = new FrameWriter();
      for (const v of values) {
        if (typeof v === 'string') writer.text(v);
        else if (typeof v === 'number') writer.f64(v);
        else writer.blob(v);
      }
      const reader = new FrameReader(writer.buffer, writer.at);
      for (const v of values) {
        if (typeof v === 'string') expect(reader.text()).toBe(v);
        else if (typeof v === 'number') expect(reader.f64()).toBe(v);
        else expect(Buffer.from(reader.blob() ?? []).equals(Buffer.from(v))).toBe(true);
      }
      expect(reader.more).toBe(false);
    }),
    { numRuns: 50 },
  );
});

test('null is distinct from empty', () => {
  const writer = new FrameWriter();
  for (const v of [null, '']) writer.text(v);
  for (const v of [null, new Uint8Array(0)]) writer.blob(v);
  const reader = new FrameReader(writer.buffer, writer.at);
  expect([reader.text(), reader.text()]).toEqual([null, '']);
  expect([reader.blob(), reader.blob()?.length]).toEqual([null, 0]);
});

test('an origin survives a round trip', () => {
  const name = fc.option(TEXT);
  const origin: fc.Arbitrary<Origin> = fc.record({
    kind: fc.constantFrom('client' as const, 'bridge' as const, 'api' as const, 'server' as const),
    clientId: TEXT,
    username: name,
    bridge: name,
  });
  fc.assert(
    fc.property(origin, (o) => {
      const writer = new FrameWriter();
      writer.message(message('t', '', { origin: o }));
      expect(unpackOrigin(originBytes(writer))).toEqual(o);
    }),
  );
});

test('an origin that is cut off anywhere names nobody', () => {
  const writer = new FrameWriter();
  writer.message(message('t', '', { origin: { kind: 'bridge', clientId: 'id', username: 'user', bridge: 'mqtt:up' } }));
  const whole = originBytes(writer);
  const nobody = { kind: 'client', clientId: '', username: null, bridge: null };
  expect(unpackOrigin(whole).bridge).toBe('mqtt:up');
  for (let length = 0; length < whole.length; length++) expect(unpackOrigin(whole.subarray(0, length))).toEqual(nobody);
});

test('a damaged origin is read as far as its lengths fit, and otherwise names nobody', () => {
  const nobody = { kind: 'client', clientId: '', username: null, bridge: null };
  const lengthOf = (bytes: number): Buffer => Buffer.from(Uint32Array.of(bytes).buffer);
  // Wholly random bytes would never get past the first length.
  const texts = fc.array(fc.uint8Array({ maxLength: 12 }), { minLength: 3, maxLength: 3 });
  fc.assert(
    fc.property(
      fc.nat(255),
      texts,
      fc.nat(2),
      fc.integer({ min: 50, max: 0xffff_fffe }),
      (kind, fields, at, length) => {
        const pack = (wrongAt: number): Buffer =>
          Buffer.concat([
            Buffer.of(kind),
            ...fields.flatMap((one, i) => [lengthOf(i === wrongAt ? length : one.length), one]),
          ]);
        const [clientId, username, bridge] = fields.map((one) => Buffer.from(one).toString());
        expect(unpackOrigin(pack(-1))).toEqual({ kind: ORIGIN_KINDS[kind] ?? 'client', clientId, username, bridge });
        expect(unpackOrigin(pack(at))).toEqual(nobody);
      },
    ),
  );
});
