// The cache of topics by their bytes: exact lookup, bounded size, complete eviction.
import { expect, it } from 'vitest';
import { TopicTable } from '../../../../src/core/broker/router/known.ts';

function add(table: TopicTable, name: string) {
  const bytes = Buffer.from(`--${name}--`);
  return table.add(name, bytes, 2, bytes.length - 2);
}

function find(table: TopicTable, name: string, before: ReturnType<typeof add> | null = null) {
  const bytes = Buffer.from(name);
  return table.find(bytes, 0, bytes.length, before);
}

it('a topic is found by its bytes at any offset, with its levels and a unique serial', () => {
  const table = new TopicTable();
  const made = ['a', 'a/b', 'ab', 'ü/+x'.replace('+', ''), '/'].map((name) => add(table, name));
  for (const topic of made) expect(find(table, topic.name)).toBe(topic);
  expect(made.map(({ levels }) => levels)).toEqual([1, 2, 1, 2, 2]);
  expect(new Set(made.map(({ serial }) => serial)).size).toBe(made.length);
  expect(find(table, 'a/c')).toBeNull();
});

it('a topic that follows another is found as its successor, also when the order changes', () => {
  const table = new TopicTable();
  const [a, b, c] = ['a', 'b', 'c'].map((name) => add(table, name));
  for (const order of ['abcabc', 'acbacb', 'aabbcc']) {
    let before = c;
    for (const name of order) {
      const found = find(table, name, before);
      expect(found?.name).toBe(name);
      before = found ?? before;
    }
  }
  expect([a, b, c].map(({ name }) => name)).toEqual(['a', 'b', 'c']);
});

it('the number of topics is bounded, and an evicted one is not found as a successor', () => {
  const table = new TopicTable();
  const first = add(table, 'first');
  const last = add(table, 'last');
  expect(find(table, 'first', last)).toBe(first);
  for (let n = 0; n < 200_000; n++) add(table, `t/${n}`);
  let known = 0;
  for (let n = 0; n < 200_000; n++) if (find(table, `t/${n}`) !== null) known++;
  expect(known).toBeLessThanOrEqual(16_384);
  expect(find(table, 't/199999')?.name).toBe('t/199999');
  expect(find(table, 'first', last)).toBeNull();
});

it('a long topic is returned but not cached', () => {
  const table = new TopicTable();
  const name = 'x'.repeat(1000);
  expect(add(table, name).name).toBe(name);
  expect(find(table, name)).toBeNull();
});

it('the text of checked bytes is found whether the table has them or not', () => {
  const table = new TopicTable();
  add(table, 'known');
  const bytes = Buffer.from('known/grün');
  expect([table.nameAt(bytes, 0, 5), table.nameAt(bytes, 0, bytes.length)]).toEqual(['known', 'known/grün']);
});

it('a topic of any length is not mistaken for the expected one if any single byte differs', () => {
  const buffer = Buffer.alloc(128, 'a');
  for (let length = 1; length <= 110; length++) {
    const table = new TopicTable();
    const topic = add(table, 'a'.repeat(length));
    for (let at = 3; at < 3 + length; at++) {
      expect(table.find(buffer, 3, 3 + length, topic)).toBe(topic);
      buffer[at] ^= 0x80;
      expect(table.find(buffer, 3, 3 + length, topic)).toBeNull();
      buffer[at] ^= 0x80;
    }
  }
});

it('a flood of new topics evicts few of the cached ones, and a busy newcomer still gets in', () => {
  const table = new TopicTable();
  const meet = (name: string) => table.meet(name, Buffer.from(name), 0, Buffer.byteLength(name));
  for (let n = 0; n < 200_000; n++) add(table, `t/${n}`);
  const flood = Array.from({ length: 10_000 }, (_, n) => meet(`new/${n}`));
  const transient = flood.filter((topic) => topic.transient);
  expect(transient.length).toBeGreaterThan(9000);
  expect(transient.filter(({ name }) => find(table, name) !== null)).toEqual([]);
  for (let n = 0; n < 10_000 && find(table, 'büsy') === null; n++) meet('büsy');
  expect(find(table, 'büsy')?.name).toBe('büsy');
  table.keep(transient[0]);
  expect([transient[0].transient, find(table, transient[0].name)]).toEqual([false, transient[0]]);
});
