// Payload parsing in the pages: JSON values by path, CBOR and MessagePack, User Properties of a form.

import { expect, test } from 'vitest';
import { usesOf } from '../../../src/features/accounts/console/assignments.ts';
import { unpacked } from '../../../src/tools/console/lib/binary.ts';
import { leavesOf } from '../../../src/tools/console/lib/json-leaves.ts';
import { readUserProperties } from '../../../src/tools/console/lib/user-properties.ts';

test('values of JSON are found by their paths, bounded in number and depth', () => {
  expect(leavesOf('{"a":{"b":[1,true]},"c":"x","d":null}')).toEqual([
    { path: 'a.b.0', value: 1 },
    { path: 'a.b.1', value: true },
    { path: 'c', value: 'x' },
    { path: 'd', value: null },
  ]);
  expect(leavesOf('21.5')).toEqual([{ path: '', value: 21.5 }]);
  expect(leavesOf('not json')).toBeNull();
  expect(leavesOf(JSON.stringify(Array.from({ length: 1000 }, (_, i) => i)))).toHaveLength(100);
  expect(leavesOf(`${'['.repeat(200)}1${']'.repeat(200)}`)).toEqual([]);
});

test('CBOR and MessagePack are shown as JSON, bytes and big numbers as text; other input is reported', () => {
  const cbor = Uint8Array.from(Buffer.from('a2616101616281f5', 'hex'));
  expect(JSON.parse(unpacked(cbor, 'cbor') ?? '')).toEqual({ a: 1, b: [true] });
  const packed = Uint8Array.from(Buffer.from('82a16101a162c40201ff', 'hex'));
  expect(JSON.parse(unpacked(packed, 'msgpack') ?? '')).toEqual({ a: 1, b: '0x01ff' });
  expect(unpacked(Uint8Array.from([0xff, 0xff]), 'cbor')).toBeNull();
  expect(unpacked(Uint8Array.from([0xc1]), 'msgpack')).toBeNull();
  expect(unpacked(Uint8Array.from([0x01, 0x01]), 'cbor')).toBeNull();
});

test('User Properties are one per line; a missing colon and a repeated name are refused', () => {
  expect(readUserProperties('unit: C\n\nwhere:hall 1:2 ')).toEqual({ unit: 'C', where: 'hall 1:2' });
  expect(readUserProperties('unit')).toBeNull();
  expect(readUserProperties('a: 1\na: 2')).toBeNull();
  expect(Object.keys(readUserProperties('__proto__: x') ?? {})).toEqual(['__proto__']);
});

test('a role whose name has a comma stays assigned when its user is saved', () => {
  const before = [{ rolename: 'read, write', priority: 3 }];
  expect(usesOf('read, write\na, b', 'rolename', before)).toEqual([...before, { rolename: 'a' }, { rolename: 'b' }]);
});
