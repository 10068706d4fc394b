// Numbers from bytes, and `value` as a whole result. bytes-struct.test.ts compares the numbers with Python's.
import { expect, test } from 'vitest';
import { Compiler } from '../../../src/features/rules/compiler.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { outcomeOfWhole, split } from '../../../src/features/rules/split.ts';
import { Transform } from '../../../src/features/rules/transform.ts';
import { CLIENT } from '../../harness/stub-broker.ts';
import { RULE } from './support.ts';

const compiler = new Compiler();

/** The results in Latin-1 with their content types, or the errors. */
function resultsOf(keys: Partial<RuleOptions>, buffer: Buffer): string[] {
  const rule = compiler.compile({ ...RULE, ...keys });
  if (!('sources' in rule)) return rule.map(({ text }) => `refused: ${text}`);
  const properties = { contentType: 'given' };
  const input = { topic: 't', buffer, payloadStart: 0, payloadEnd: buffer.length, retain: false, properties };
  const message = { source: rule.sources[0], input, qos: 0, origin: CLIENT } as const;
  const transform = new Transform(rule, () => 0);
  const outcomes =
    rule.each === null
      ? [outcomeOfWhole(rule, transform, message)]
      : split(rule, transform, message, { items: 0, bytes: 0 });
  return outcomes.map((one) =>
    one.outcome === 'passed'
      ? `${Buffer.from(one.payload).toString('latin1')} ${one.properties?.contentType}`
      : `${one.outcome}: ${one.error}`,
  );
}

const FRAME = Buffer.from('00f8ffe77fc00000ffffffffffffffff', 'hex');

test.each([
  ["unpack(payload, 0, 'u16be') / 100", '2.48'],
  ["unpack(payload, 2, 'i16be') / 10", '-2.5'],
  ["unpack(payload, 4, 'f32be')", 'null'],
  ["unpack(payload, 8, 'u64le')", '18446744073709551615'],
  ["unpack(payload, 8, 'u64le') - 1", '18446744073709551614'],
  ["unpack(payload, unpack(payload, 0, 'u8') + 1, 'u8')", '248'],
  ["unpack(payload, size(payload) - 1, 'i8')", '-1'],
  ["bits(unpack(payload, 8, 'u64be'), 63, 1) == 1", 'true'],
  ['[bits(0xa5, 0, 4), signedBits(0xa5, 4, 4), bits(-1, 0, 8), bits(6u, 1, 1)]', '[5,-6,255,1]'],
  ["['off', 'on'][int(bits(2, 1, 1))]", 'on'],
  ["unpack(fromBase64('-_8'), 0, 'u16be') == unpack(fromBase64('+/8='), 0, 'u16be')", 'true'],
  ['timestamp(int(639350000000000000) / 10000 - 62135596800000)', '"2027-01-08T10:13:20.000Z"'],
  ...[
    ['u32be', '01020304'],
    ['u32cdab', '03040102'],
    ['i32badc', '02010403'],
  ].map(([type, hex]) => [`unpack(fromHex('${hex}'), 0, '${type}')`, '16909060']),
  ["unpack(fromHex('0708 0506 0304 0102'), 0, 'u64cdab') == 0x0102030405060708", 'true'],
  ["unpack(fromHex('4141999a'), 0, 'f32be') > 12.1", 'false'],
  ["unpack(fromHex('4f000001'), 0, 'f32be')", '2147483904'],
  ["unpack(fromByteList([0, 248.0, 255u]), 1, 'u16be')", '63743'],
  ['[7 / 2, 7 / 2.0]', '[3,3.5]'],
  ["unpack(fromHex('0A 0b'), 0, 'u16le')", '2826'],
  ["unpack(fromHex('\ufeff0A\u00a00b'), 0, 'u16le')", '2826'],
])('%s is %s', (value, result) => {
  expect(resultsOf({ payload: 'bytes', value }, FRAME)[0].split(' ')[0]).toBe(result);
});

test.each([
  ["unpack(payload, 15, 'u16le')", 'error: value: unpack(): there is no u16le at offset 15 of 16 bytes'],
  ["unpack(payload, -1, 'u8')", 'error: value: unpack(): there is no u8 at offset -1'],
  ["unpack(payload, 0.5, 'u8')", 'error: value: the offset must be a whole number'],
  ["unpack(topic, 0, 'u8')", 'error: value: unpack() takes bytes'],
  ['unpack(payload, 0, topic)', 'error: value: unpack() has no type "t"'],
  ["unpack(fromHex(''), 0, 'u8')", 'error: value: unpack(): there is no u8'],
  ...['1.5', "'1'", 'true', 'null', 'now', 'payload'].map((n) => [`bits(${n}, 0, 1)`, 'the value must be a whole']),
  ...['60, 5', '0, 0', '-1, 2'].map((range) => [`bits(1, ${range})`, 'bits are counted from 0 to 63']),
  ...['A', 'AA=A', 'A AA', 'AA==='].map((text) => [`fromBase64('${text}')`, 'the text is not Base64']),
  ...['0', '0x01', 'zz'].map((text) => [`fromHex('${text}')`, 'not an even number of hexadecimal digits']),
  ...['u16', 'u8le', 'f16le', 'U8', 'u12be', 'u16cdab', 'u48badc'].map((type) => [
    `unpack(payload, 0, '${type}')`,
    'refused: unpack() has',
  ]),
  ...['[256]', '[-1]', '[1.5]', "['1']", '[null]', "'01'"].map((list) => [`fromByteList(${list})`, 'fromByteList()']),
  ["unpack([1], 0, 'u8')", 'use fromByteList()'],
  ["unpack(rawPayload, 0, 'u8')", 'refused: rawPayload may be text'],
])('%s gives "%s"', (value, error) => {
  expect(resultsOf({ payload: 'bytes', value }, FRAME)).toEqual([expect.stringContaining(error)]);
});

test.each<[Partial<RuleOptions>, string, string[]]>([
  [{ value: "'OFF'" }, '{"a":1}', ['OFF text/plain']],
  [{ value: 'payload.a' }, '{"a":1.5}', ['1.5 application/json']],
  [{ value: 'payload.a' }, '{"a":{"b":"c"}}', ['{"b":"c"} application/json']],
  [{ value: 'fromHex(payload.a)' }, '{"a":"ff00"}', ['\xff\0 application/octet-stream']],
  [{ value: 'payload.b' }, '{"a":1}', ['error: value: No such key: b']],
  [{ value: 'payload.a / 0' }, '{"a":1}', ['error: value: Infinity has no JSON form']],
  [{ value: 'item.v', each: 'payload' }, '[{"v":"on"},{"v":2}]', ['on text/plain', '2 application/json']],
  [{ value: "'OFF'", set: [['a', '1']] }, '', ['{"a":1} application/json']],
  [{ where: 'payload == 1' }, '1\0', ['1\0 given']],
])('the rule %j makes of %j the results %j', (keys, payload, results) => {
  expect(resultsOf(keys, Buffer.from(payload))).toEqual(results);
});

test.each<[Partial<RuleOptions>, string]>([
  [{}, 'error: the payload is not JSON since it ends too early'],
  [{ where: "rawPayload != ''" }, '{"a": text/plain'],
  [{ payload: 'text' }, '{"a": text/plain'],
  [{ lenient: true }, '{"a": text/plain'],
  [{ fallbackTopic: 'other' }, '{"a": text/plain'],
  [{ value: 'payload' }, '{"a": text/plain'],
  [{ value: '' }, '{"a": given'],
])('the rule %j makes of broken JSON: %s', (keys, result) => {
  const value = 'type(payload) == map ? payload.a : payload';
  expect(resultsOf({ value, ...keys }, Buffer.from('{"a":'))).toEqual([result]);
});

test.each(['1200', '1E05', '0012', 'ff00'])('the hexadecimal payload %s is read with payload = text', (hex) => {
  const value = "unpack(fromHex(payload), 0, 'u16be')";
  const result = `${Number.parseInt(hex, 16)} application/json`;
  expect(resultsOf({ value, payload: 'text' }, Buffer.from(hex))).toEqual([result]);
  expect(resultsOf({ value, payload: 'json' }, Buffer.from(`"${hex}"`))).toEqual([result]);
});
