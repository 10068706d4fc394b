// The console's views of a payload: its own digits, and a bounded cost whatever it announces.
import { execFileSync } from 'node:child_process';
import { ExtData, encode } from '@msgpack/msgpack';
import { encode as encodeCbor } from 'cborg';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { unpacked } from '../../../src/tools/console/lib/binary.ts';
import { VIEW_CHARACTERS } from '../../../src/tools/console/lib/bytes.ts';
import { rounded } from '../../../src/tools/console/lib/format.ts';
import { leafText, leavesOf } from '../../../src/tools/console/lib/json-leaves.ts';

test.each([
  ['msgpack', 'cf18b3d4d3b87c0d15', BigInt('0x18b3d4d3b87c0d15').toString()],
  ['msgpack', 'd38000000000000001', '-9223372036854775807'],
  ['msgpack', '81cf000000000000000701', '{\n  "7": 1\n}'],
  ['msgpack', 'cb7ff8000000000000', 'NaN'],
  ['msgpack', 'd7ff1d6f345400000001', '"1970-01-01T00:00:01.123456789Z"'],
  ['cbor', '1bffffffffffffffff', '18446744073709551615'],
] as const)('%s %s is shown as %s', (packing, hex, text) => {
  expect(unpacked(Buffer.from(hex, 'hex'), packing)).toBe(text);
});

/** Without the blanks and line breaks of the layout. */
const inOneLine = (hex: string, packing: 'cbor' | 'msgpack') =>
  unpacked(Buffer.from(hex, 'hex'), packing)?.replace(/\n */g, '').replaceAll(': ', ':') ?? null;

// Most of the CBOR is from RFC 8949, appendices A and F.
test.each([
  ['cbor', 'a16174c11a514b67b0', '{"t":1(1363896240)}'],
  ['cbor', 'c074323031332d30332d32315432303a30343a30305a', '0("2013-03-21T20:04:00Z")'],
  ['cbor', 'c249010000000000000000', '2("0x010000000000000000")'],
  ['cbor', 'd9d9f7c48221196ab3', '55799(4([-2,27315]))'],
  ['cbor', 'dbffffffffffffffff00', '18446744073709551615(0)'],
  ['cbor', '7f657374726561646d696e67ff', '"streaming"'],
  ['cbor', '5f42010243030405ff', '"0x0102030405"'],
  ['cbor', '827fff5fff', '["","0x"]'],
  ['cbor', 'bf61610161629f0203ffff', '{"a":1,"b":[2,3]}'],
  ['cbor', '84f0f8fff7f6', '[simple(16),simple(255),undefined,null]'],
  ['cbor', '86f93e00f90001f98000f9fc00f97e00f97bff', '[1.5,5.960464477539063e-8,-0,-Infinity,NaN,65504]'],
  ['cbor', '3bffffffffffffffff', '-18446744073709551616'],
  ['cbor', 'a4010201038001c10002', '{"1":2,"1":3,[]:1,1(0):2}'],
  ['msgpack', '84c001c302920102038101a16104', '{"null":1,"true":2,[1,2]:3,{"1":"a"}:4}'],
  ['msgpack', '83a95f5f70726f746f5f5f01c401ff02c401ff03', '{"__proto__":1,"0xff":2,"0xff":3}'],
  ['msgpack', '92d40501d5ff0102', '[{"type":5,"data":"0x01"},{"type":-1,"data":"0x0102"}]'],
  ['msgpack', '94ffd080d1ff00ca3fc00000', '[-1,-128,-256,1.5]'],
] as const)('%s %s is shown as %s, and refused if it is cut or goes on', (packing, hex, text) => {
  expect(inOneLine(hex, packing)).toBe(text);
  for (let end = 0; end < hex.length; end += 2) expect(inOneLine(hex.slice(0, end), packing)).toBeNull();
  expect(inOneLine(`${hex}00`, packing)).toBeNull();
});

test('what is not well-formed is refused', () => {
  const cbor = ['ff', '1c', '1f', 'df00', 'fc', 'f818', '5f00ff', '5f5f4100ffff', '7f4100ff', '81ff', 'bf00ff', 'c1ff'];
  expect(cbor.filter((hex) => inOneLine(hex, 'cbor') !== null)).toEqual([]);
  expect(inOneLine('c1', 'msgpack')).toBeNull();
});

test('what the libraries encode is shown as its JSON, and no bytes make a view throw', () => {
  const sameAsJson = fc.property(fc.jsonValue({ maxDepth: 4 }), (drawn) => {
    const value = JSON.parse(JSON.stringify(drawn));
    const views = [unpacked(encodeCbor(value), 'cbor'), unpacked(encode(value), 'msgpack')];
    expect(views.map((view) => JSON.parse(view ?? ''))).toEqual([value, value]);
  });
  fc.assert(sameAsJson, { numRuns: 300 });
  const anyBytes = fc.property(fc.uint8Array(), fc.constantFrom('cbor', 'msgpack'), (bytes, packing) => {
    expect(unpacked(bytes, packing)).not.toBe('');
  });
  fc.assert(anyBytes, { numRuns: 2000 });
});

test('MessagePack of every format is accepted, and refused without its last byte', () => {
  const sized = [0, 1, 2, 4, 8, 16, 31, 40, 300, 66_000].flatMap((n) => [
    'x'.repeat(n),
    new Uint8Array(n),
    new ExtData(1, new Uint8Array(n)),
    new Array(n).fill(null),
    Object.fromEntries(Array.from({ length: n }, (_, i) => [i, true])),
  ]);
  const numbers = [1, 200, 300, 70_000, 2 ** 40, 0.5].flatMap((n) => [n, -n / 2, -n]);
  for (const value of [...sized, ...numbers]) {
    const bytes = encode([value, 1.5], { forceFloat32: typeof value === 'string' });
    expect(unpacked(bytes, 'msgpack')).not.toBeNull();
    expect(unpacked(bytes.subarray(0, -1), 'msgpack')).toBeNull();
  }
});

test('a value keeps its digits in the list, and an axis has plain digits as far as they are exact', () => {
  const leaves = leavesOf('{"t":1780000000123456789,"v":[21.0,{},"x"]}') ?? [];
  expect(leaves.map((leaf) => `${leaf.path}=${leafText(leaf)}`)).toEqual([
    't=1780000000123456789',
    'v.0=21.0',
    'v.2=x',
  ]);
  const values = [21.123456, 101_321, -101_321.5, 1_234_567.89, 1_780_000_000_123, 1.78e18];
  expect(values.map(rounded).join(' ')).toBe('21.123 101321 -101321.5 1234567.9 1780000000123 1.78e+18');
});

test('no view needs more than 64 MB of heap for a payload that is made to grow', () => {
  const lib = new URL('../../../src/tools/console/lib/', import.meta.url);
  const script = `
    import { unpacked } from '${lib}binary.ts';
    import { prettyJson } from '${lib}bytes.ts';
    import { leavesOf } from '${lib}json-leaves.ts';
    const hex = (text) => Buffer.from(text, 'hex');
    const views = [
      unpacked(hex('dd01ffffff'.repeat(40)), 'msgpack'),
      unpacked(hex('dcffff'.repeat(20000) + '00'.repeat(70000)), 'msgpack'),
      unpacked(hex('9a01ffffff'.repeat(40)), 'cbor'),
      unpacked(hex('91'.repeat(16000) + '00'), 'msgpack'),
      unpacked(hex('81'.repeat(1000) + '00'), 'cbor'),
      unpacked(hex('a1'.repeat(60) + '6122' + '00'.repeat(60)), 'cbor'),
      unpacked(hex('c1'.repeat(200000) + '00'), 'cbor'),
      prettyJson('['.repeat(100000) + ']'.repeat(100000)),
      prettyJson('['.repeat(15) + '0,'.repeat(400000) + '0' + ']'.repeat(15)),
      JSON.stringify(leavesOf('{"' + 'k'.repeat(500000) + '":[' + '0,'.repeat(99) + '0]}')),
    ];
    console.log(JSON.stringify(views.map((view) => view && view.length)));`;
  const flags = ['--max-old-space-size=64', '--import', 'tsx', '--input-type=module', '-e', script];
  const lengths: (number | null)[] = JSON.parse(execFileSync(process.execPath, flags, { encoding: 'utf8' }));
  expect(lengths.map((length) => length !== null)).toEqual([
    false,
    false,
    false,
    true,
    true,
    true,
    true,
    true,
    true,
    true,
  ]);
  expect(Math.max(...lengths.map(Number))).toBeLessThan(VIEW_CHARACTERS + 100);
});
