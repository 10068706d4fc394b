// `each` on the fake clock: the shapes of real devices, the limits, and drawn messages against a model.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { rounds } from '../../harness/rounds.ts';
import { RuleRig } from './rig.ts';
import { RULE } from './support.ts';

const SPLIT = { from: ['in/+'], each: 'payload', to: 'out/{key}' };
const zeros = (length: number): number[] => Array.from({ length }, () => 0);

function resultsOf(options: Partial<RuleOptions>, ...payloads: unknown[]): string[] {
  const rig = new RuleRig([{ ...SPLIT, ...options }]);
  for (const payload of payloads) rig.publish('in/a', payload);
  const error = rig.status()?.lastError?.text;
  return [...rig.results(), ...(error === undefined ? [] : [error])];
}

test.each<[string, Partial<RuleOptions>, string, string[]]>([
  [
    'the fields of a map',
    { each: 'payload.ENERGY', to: 'value/{1}/{key}' },
    '{"ENERGY":{"Power":42,"State":"ON"}}',
    ['value/a/Power 42', 'value/a/State ON'],
  ],
  [
    'any value',
    {},
    '[18446744073709551615,null,true,"","ü \\"",[1,"a"],{"constructor":1}]',
    [
      'out/0 18446744073709551615',
      'out/1 null',
      'out/2 true',
      'out/3 ',
      'out/4 ü "',
      'out/5 [1,"a"]',
      'out/6 {"constructor":1}',
    ],
  ],
  [
    'any name',
    { to: '{key}/x', fallbackTopic: 'nameless' },
    '{"a/+#":1,"$SYS":2,"":3,"constructor":4,"__proto__":5,"{1}":6}',
    ['a___/x 1', '_SYS/x 2', 'nameless 3', 'constructor/x 4', '__proto__/x 5', '{1}/x 6'],
  ],
  [
    'a list that names its items',
    {
      each: 'payload.tags',
      to: '{json:node}/{item:name}',
      set: Object.entries({ v: 'item.value', n: 'key + 1', at: 'payload.at' }),
    },
    '{"node":"m","at":5,"tags":[{"name":"t/1","value":1},{"name":"t2","error":2014},{"name":"t3","value":3}]}',
    ['m/t_1 {"v":1,"n":1,"at":5}', 'm/t3 {"v":3,"n":3,"at":5}', 'item "1": set.v: No such key: value'],
  ],
  ['a computed list', { each: 'payload.split(",")' }, 'a,b', ['out/0 a', 'out/1 b']],
  [
    'a literal map',
    { each: '{"f": payload * 2, "x": payload / 0.0}' },
    '2',
    ['out/f 4', 'item "x": Infinity has no JSON form'],
  ],
  ['a loop whose variable is named item', { where: 'item.exists(item, item > 1)' }, '[[1],[2]]', ['out/1 [2]']],
  ['an empty list', {}, '[]', []],
  ['a text', {}, 'abc', ['each: the value must be a map or a list, not a string']],
  ['bytes', { payload: 'bytes' }, 'abc', ['each: the value must be a map or a list, not bytes']],
])('each splits %s', (_, options, payload, expected) => {
  expect(resultsOf(options, payload)).toEqual(expected);
});

test('a rule without each has no item, keeps {key} as text, and may still name a loop variable item', () => {
  expect(resultsOf({ each: '', where: 'payload.exists(item, item > 1)' }, [2])).toEqual(['out/{key} [2]']);
  const problems = new RuleRig([]).engine.check([
    { ...RULE, where: 'item > 1' },
    { ...RULE, each: 'key' },
  ]);
  expect(problems.map(({ key, text }) => `${key}: ${text}`)).toEqual([
    'where: Unknown variable: item; where, set and changed have it in a rule with each',
    'each: Unknown variable: key; where, set and changed have it in a rule with each',
  ]);
});

test('changed follows the name of an item if to has it, wherever it stands in its list', () => {
  const [a, b] = ['a', 'b'].map((id) => ({ id, v: 1 }));
  const options = { to: '{item:id}', changed: 'item.v', set: [['v', 'item.v'] as const] };
  expect(resultsOf(options, [a], [b], [b, a])).toEqual(['a {"v":1}', 'b {"v":1}']);
});

test('keyBy lets changed follow the names in a list, with a target that has no topic', () => {
  const rows: unknown[] = [];
  const table = (): boolean => rows.push(null) > 0;
  const options = { to: '', toTable: 't', each: 'keyBy(payload.tags, "name")', changed: 'item.value' };
  const rig = new RuleRig([{ ...SPLIT, ...options }], table);
  const counts = ['pump 1', 'valve 1', 'door 1', 'pump 0', 'valve 1'].map((tag) => {
    const [name, value] = tag.split(' ');
    rig.publish('in/a', { tags: [{ name, value }] });
    return rows.length;
  });
  expect(counts).toEqual([1, 2, 3, 4, 4]);
});

test.each([
  [
    '[{"n":"b"},{"n":7},{"n":"constructor"}]',
    ['out/b {"n":"b"}', 'out/7 {"n":7}', 'out/constructor {"n":"constructor"}'],
  ],
  ['[{"n":"a","constructor":1}]', ['out/a {"n":"a","constructor":1}']],
  ['[]', []],
  ['[{"n":1},{"n":"1"}]', ['each: keyBy(): item 1 has the name of an earlier item']],
  ['[{"n":1},2]', ['each: keyBy(): item 1 has no text or number in that field']],
  ['{"n":1}', ['each: keyBy() takes a list']],
])('keyBy of %s keeps the order, and leaves no item out in silence', (payload, expected) => {
  expect(resultsOf({ each: 'keyBy(payload, "n")' }, payload)).toEqual(expected);
});

test('the acknowledgement waits for every result, and only a refused item passes changed again', () => {
  const rig = new RuleRig([{ ...SPLIT, changed: 'item' }]);
  rig.broker.holds = [];
  const hold = rig.publish('in/a', [5, 6, 7]);
  const [first, second, third] = rig.broker.holds;
  first.done();
  third.done();
  expect(hold?.open).toBe(true);
  second.unstored(QUOTA_EXCEEDED);
  expect([hold?.open, hold?.outcome]).toEqual([false, QUOTA_EXCEEDED]);
  rig.publish('in/a', [5, 6, 7]);
  expect(rig.results()).toEqual(['out/0 5', 'out/1 6', 'out/2 7', 'out/1 6']);
});

test('10,000 items pass, and one more is an error without any result', () => {
  const rig = new RuleRig([SPLIT]);
  rig.publish('in/a', zeros(10_001));
  expect([rig.results(), rig.status()?.lastError?.text]).toEqual([[], 'each: more than 10000 items']);
  rig.publish('in/a', zeros(10_000));
  expect(rig.results()).toHaveLength(10_000);
});

test.each<[string, Partial<RuleOptions>]>([
  ['directly', {}],
  ['through a throttle', { throttleMs: 1000 }],
])('a chain makes at most 10,000 items of one message, also with a plain rule between: %s', (_, between) => {
  let count = 0;
  const rig = new RuleRig(
    [
      { ...SPLIT, to: 'a/{key}' },
      { name: 'between', from: ['a/+'], to: 'b/{1}', ...between },
      { name: 'last', from: ['b/+'], each: `[${zeros(100)}]`, toNng: 'n' },
    ],
    () => ++count,
  );
  rig.publish('in/a', zeros(120));
  rig.publish('in/a', zeros(120));
  rig.clock.advance(1000);
  expect([count, rig.status('last')?.dropped, rig.isBalanced()]).toEqual([20_000, { error: 40 }, true]);
});

test('what every item would repeat of a large message is bounded', () => {
  const message = { list: zeros(5000), text: 'x'.repeat(100_000), short: 'x'.repeat(3000) };
  const each = 'payload.list';
  for (const options of [{ set: [['all', 'payload.text'] as const] }, { where: 'item in payload.list' }])
    expect(resultsOf({ each, ...options }, message)).toEqual([
      expect.stringContaining('each: the message is too large'),
    ]);
  const to = 'out/{json:short}/{json:short}/{json:short}';
  expect(resultsOf({ each, to }, message)).toEqual(['each: the results have more than 32 MB']);
  // What is small, or picked by the key, stays allowed.
  const where = 'payload.list[key] == 0 && topic.split("/")[1] in ["a"] && string(key).matches("^[0-9]+$")';
  expect(resultsOf({ each, where }, message)).toHaveLength(5000);
});

// ---- the model

const VALUE = fc.oneof({ weight: 5, arbitrary: fc.integer({ min: -1, max: 3 }) }, fc.constant('text'));
const MESSAGE = fc.record({
  topic: fc.constantFrom('a', 'b'),
  payload: fc.oneof(fc.array(VALUE, { maxLength: 3 }), fc.dictionary(fc.constantFrom('x', 'y', 'z'), VALUE)),
  /** Seconds until the next message. */
  gap: fc.integer({ min: 0, max: 3 }),
});
const THROTTLE_SECONDS = 2;

test('any messages give the results of a model that treats each item as a message of its own', () => {
  const keys = fc.record({ where: fc.boolean(), changed: fc.boolean(), throttle: fc.boolean() });
  const story = fc.property(keys, fc.array(MESSAGE, { maxLength: 25, size: 'max' }), (has, messages) => {
    const rig = new RuleRig([
      {
        ...SPLIT,
        to: 'out/{1}/{key}',
        where: has.where ? 'item >= 0' : '',
        changed: has.changed ? 'item' : '',
        throttleMs: has.throttle ? THROTTLE_SECONDS * 1000 : 0,
      },
    ]);
    const last = new Map<string, unknown>();
    const waits = new Map<string, { left: number; kept: string | null }>();
    let errors = 0;
    for (const { topic, payload, gap } of messages) {
      const expected: string[] = [];
      for (const [key, item] of Object.entries(payload)) {
        const name = `out/${topic}/${key}`;
        if (has.where && typeof item === 'string') errors++;
        if (has.where && !(typeof item === 'number' && item >= 0)) continue;
        if (has.changed && last.get(name) === item) continue;
        last.set(name, item);
        const wait = waits.get(name);
        if (wait !== undefined) wait.kept = `${name} ${item}`;
        else expected.push(`${name} ${item}`);
        if (has.throttle && wait === undefined) waits.set(name, { left: THROTTLE_SECONDS, kept: null });
      }
      rig.publish(`in/${topic}`, payload);
      expect(rig.results()).toEqual(expected);
      for (let second = 0; second < gap; second++) {
        const due = [...waits].filter(([, wait]) => --wait.left === 0);
        for (const [name, { kept }] of due) {
          waits.delete(name);
          if (kept !== null) waits.set(name, { left: THROTTLE_SECONDS, kept: null });
        }
        rig.clock.advance(1000);
        expect(rig.results()).toEqual(due.flatMap(([, { kept }]) => kept ?? []));
      }
    }
    expect([rig.status()?.dropped.error ?? 0, rig.isBalanced()]).toEqual([errors, true]);
  });
  fc.assert(story, { seed: Number(process.env.SEED ?? 1), numRuns: rounds(150, 5000) });
});
