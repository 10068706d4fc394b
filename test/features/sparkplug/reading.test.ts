// Decoding of payloads encoded by Eclipse Tahu, and of malicious payloads.
import { deflateSync, gzipSync } from 'node:zlib';
import fc from 'fast-check';
import type { UMetric } from 'sparkplug-payload/lib/sparkplugbpayload.js';
import { describe, expect, it } from 'vitest';
import { Catalog } from '../../../src/features/sparkplug/catalog.ts';
import { decodePayload } from '../../../src/features/sparkplug/payload.ts';
import { preview, readSamples } from '../../../src/features/sparkplug/reading.ts';
import { gauge, payloadOf, rawPayload } from '../../harness/sparkplug.ts';

const MOST = 1 << 20;

function read(payload: Buffer, birth: UMetric[] = []) {
  return readSamples(payload, Catalog.of(decodePayload(payloadOf(0, birth), MOST)), MOST, 1)[0];
}

function back(type: UMetric['type'], value: UMetric['value']): unknown {
  return read(payloadOf(0, [{ name: 'm', type, value }])).m;
}

function array(datatype: number, hex: string): Buffer {
  return rawPayload(0, [{ name: 'm', datatype, bytesValue: Buffer.from(hex, 'hex') }]);
}

function template(name: string, metrics: UMetric[], isDefinition = false): UMetric {
  return { name, alias: isDefinition ? undefined : 50, type: 'Template', value: { metrics, isDefinition } };
}

function compressed(body: Buffer): Buffer {
  return payloadOf(0, [], { uuid: 'SPBV1.0_COMPRESSED', body });
}

describe('values', () => {
  it.each([8, 16, 32, 64] as const)('of %i bits keep sign and digits', (bits) => {
    fc.assert(
      fc.property(fc.bigInt(0n, 2n ** BigInt(bits) - 1n), (unsigned) => {
        const signed = BigInt.asIntN(bits, unsigned);
        const given = bits === 64 ? String : Number;
        expect(String(back(`UInt${bits}`, given(unsigned)))).toBe(String(unsigned));
        expect(String(back(`Int${bits}`, given(signed)))).toBe(String(signed));
      }),
    );
  });

  it('of floating point and text come back the same', () => {
    fc.assert(
      fc.property(fc.float(), fc.double(), fc.string({ unit: 'grapheme' }), (float, double, text) => {
        expect([Math.fround(Number(back('Float', float))), back('Double', double), back('Text', text)]).toEqual([
          float,
          double,
          text,
        ]);
      }),
    );
  });

  it.each([
    ['Float', 21.3],
    ['Boolean', false],
    ['DateTime', 1_700_000_000_123],
    ['Int32', null],
    ['Bytes', Uint8Array.of(0, 255)],
  ] as const)('of %s: %s', (type, value) => {
    expect(back(type, value)).toEqual(value);
  });

  it('of a data set have columns and typed rows', () => {
    const table = {
      columns: ['step', 'delta'],
      rows: [
        ['heat', -4],
        ['cool', 7],
      ],
    };
    expect(back('DataSet', { numOfColumns: 2, types: ['String', 'Int8'], ...table })).toEqual(table);
  });

  it.each([
    [22, 'fe07', [-2, 7]],
    [23, 'feff0001', [-2, 256]],
    [24, 'feffffff', [-2]],
    [25, 'feffffffffffffff', [-2]],
    [26, 'fe', [254]],
    [27, 'feff', [65_534]],
    [28, 'feffffff', [2 ** 32 - 2]],
    [29, 'feffffffffffffff', [2n ** 64n - 2n]],
    [30, 'cdcccc3d', [0.1]],
    [31, '000000000000f83f', [1.5]],
    [32, '03000000df', [true, true, false]],
    [33, '610000c3a900', ['a', '', 'é']],
    [34, 'e803000000000000', [1000]],
  ])('of the array type %i', (type, hex, values) => {
    expect(read(array(type, hex)).m).toEqual(values);
  });

  it('take name and type from the birth, also inside a template', () => {
    const members: UMetric[] = [{ name: 'rpm', type: 'Int8', value: 0 }];
    const birth = [template('Motor', members, true), template('left', members)];
    expect(read(payloadOf(0, birth))).toEqual({ 'left/rpm': 0 });
    const data = rawPayload(1, [{ alias: 50, templateValue: { metrics: [{ name: 'rpm', intValue: 255 }] } }]);
    expect(read(data, birth)).toEqual({ 'left/rpm': -1 });
  });

  it('are not given to one of two metrics with the same alias', () => {
    const data = rawPayload(1, [{ alias: 0, floatValue: 1 }]);
    expect(read(data, [gauge('a', 0, 0)])).toEqual({ a: 1 });
    expect(() => read(data, [gauge('a', 0, 0), gauge('b', 0, 0)])).toThrow('alias 0');
  });

  it.each([gzipSync, deflateSync])('are read from a compressed payload, case %#', (pack) => {
    expect(read(compressed(pack(payloadOf(0, [gauge('a', 1, 2)]))))).toEqual({ a: 2 });
  });

  it('are read however well they compress', () => {
    const metrics = Array.from({ length: 2000 }, (_, i) => gauge(`plant/line/${'station/'.repeat(30)}${i}`, 1, 0));
    const birth = payloadOf(0, metrics);
    const packed = compressed(gzipSync(birth));
    expect(birth.length / packed.length).toBeGreaterThan(42);
    expect(Object.keys(read(packed))).toHaveLength(2000);
    expect(read(compressed(gzipSync(array(22, '00'.repeat(60_000))))).m).toHaveLength(60_000);
  });

  it('that JSON lacks are shown as text', () => {
    const payload = payloadOf(0, [gauge('a', 1, Number.NaN), { name: 'b', type: 'UInt64', value: '9007199254740993' }]);
    expect(preview(payload, null, MOST)).toMatchObject({ metrics: [{ value: 'NaN' }, { value: '9007199254740993' }] });
  });
});

describe('a hostile payload', () => {
  const nested = (depth: number, name: string): UMetric => template(name, depth === 0 ? [] : [nested(depth - 1, name)]);
  it.each([
    ['its size', Buffer.alloc(MOST + 1), 'max_payload'],
    ['its inflated size', compressed(gzipSync(Buffer.alloc(MOST + 1))), 'larger than'],
    ['its number of fields', Buffer.alloc(MOST, '12021001', 'hex'), 'too many fields'],
    ['its depth', payloadOf(0, [nested(9, 't')]), 'too deeply'],
    ['names that add up', payloadOf(0, [nested(2, 't'.repeat(200))]), '512 characters'],
    ['a length beyond its end', Buffer.from('12ffffffff0f', 'hex'), 'longer than its message'],
    ['a name beyond its metric', Buffer.from('12020a021801', 'hex'), 'out of range'],
    ['four billion booleans', array(32, 'ffffffff'), 'too many fields'],
    ['half an element', array(24, '0102'), 'ends early'],
  ])('is refused for %s', (_, payload, reason) => {
    expect(() => read(payload)).toThrow(reason);
  });

  it('sets no prototype', () => {
    const values = read(payloadOf(0, [{ name: '__proto__', type: 'Bytes', value: Uint8Array.of(1) }]));
    expect(Object.getPrototypeOf(values)).toBe(Object.prototype);
    expect(Object.keys(values)).toEqual(['__proto__']);
  });
});
