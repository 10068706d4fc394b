// The meaning of windows, over a stub broker on the fake clock. rule-windows.test.ts adds the store.
import { describe, expect, onTestFinished, test } from 'vitest';
import { timeInUtc } from '../../../src/core/mqtt/time-value.ts';
import { flatten } from '../../../src/features/rules/items.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { RuleRig } from './rig.ts';
import { RULE } from './support.ts';

const MINUTE = 60_000;
/** The time at which the fake clock begins. */
const T0 = Date.UTC(2024, 0, 1);
const SUMS: RuleOptions['set'] = [
  ['at', `(millis(start) - ${T0}) / 1000`],
  ['sum', 'sum'],
];
const WINDOW: Partial<RuleOptions> = { from: ['in/+'], to: 'out/{1}', windowMs: MINUTE, set: SUMS };
const TIMED: Partial<RuleOptions> = { value: 'payload.v', time: 'payload.t', waitMs: MINUTE };

async function rigWith(rule: Partial<RuleOptions> = {}): Promise<RuleRig> {
  const rig = await RuleRig.withWindows([{ ...WINDOW, ...rule }]);
  onTestFinished(() => expect(rig.isBalanced()).toBe(true));
  return rig;
}

/** The payloads of the results that have left after this time. */
function sentAfter(rig: RuleRig, ms: number): Record<string, unknown>[] {
  rig.clock.advance(ms);
  return rig.results().map((line) => JSON.parse(line.slice(line.indexOf(' '))));
}

function timed(rig: RuleRig, v: number, seconds: number, topic = 'in/a'): void {
  rig.publish(topic, { v, t: T0 + seconds * 1000 });
}

function useBerlin(): void {
  const { TZ } = process.env;
  process.env.TZ = 'Europe/Berlin';
  onTestFinished(() => void (TZ === undefined ? delete process.env.TZ : (process.env.TZ = TZ)));
}

function fields(...names: string[]): RuleOptions['set'] {
  return names.map((name) => [name, name]);
}

describe('the result', () => {
  test('has time, count, mean, min, max and last, at QoS 1', async () => {
    const rig = await rigWith({ set: [] });
    for (const value of [3, 1, 2]) rig.broker.publish('in/a', String(value), 0);
    rig.clock.advance(MINUTE);
    const payload = '{"time":"2024-01-01T00:00:00.000Z","count":3,"mean":2,"min":1,"max":3,"last":2}';
    expect(rig.broker.published).toEqual([{ topic: 'out/a', payload, qos: 1, retain: false, by: 'rule:r' }]);
  });

  test.each([
    [[], { topic: 'in/a', key: 'x', count: 1, mean: 4, min: 4, max: 4, last: 4 }],
    [fields('sum'), { sum: 4 }],
  ])('is a row with the start as its time, and has QoS 2 so that it waits for its commit', async (set, columns) => {
    const rows: unknown[] = [];
    const rule = { ...WINDOW, set, to: '', toTable: 't', each: 'payload' };
    const rig = await RuleRig.withWindows([rule], (row) => rows.push([JSON.parse(String(row.payload())), row.qos]));
    rig.clock.advance(20_000);
    rig.publish('in/a', { x: 4 });
    rig.clock.advance(MINUTE);
    expect(rows).toEqual([[{ time: { $time: '2024-01-01T00:00:00.000Z' }, ...columns }, 2]]);
  });

  test('has null for a field that fails or overflows, and the exact mean of equal readings', async () => {
    const rig = await rigWith({ set: [...fields('mean'), ['third', "topic.split('/')[2]"]] });
    for (const _ of [1, 2, 3]) rig.publish('in/a', 0.1);
    for (const _ of [1, 2]) rig.publish('in/b', 1e308);
    expect(sentAfter(rig, MINUTE)).toEqual([0.1, null].map((mean) => ({ mean, third: null })));
  });

  test('comes for each topic and item that has passed where, and not for a window without readings', async () => {
    const rig = await rigWith({ each: 'flatten(payload)', where: 'key != "no"', to: 'out/{1}/{key}' });
    rig.publish('in/a', { x: { y: 1, z: [2] }, no: 3 });
    rig.publish('in/b', 4);
    rig.clock.advance(10 * MINUTE);
    expect(rig.results()).toEqual(
      ['a/x_y {"at":0,"sum":1}', 'a/x_z_0 {"at":0,"sum":2}', 'b/value {"at":0,"sum":4}'].map((line) => `out/${line}`),
    );
    expect(rig.clock.waiting).toBe(0);
  });
});

describe('alignment', () => {
  test('counts from midnight UTC, and the start belongs to the window', async () => {
    const rig = await rigWith({ ...TIMED, windowMs: 45 * MINUTE });
    for (const [v, seconds] of [
      [1, -2700.001],
      [2, -2700],
      [4, -0.001],
      [8, 0],
    ])
      timed(rig, v, seconds);
    expect(sentAfter(rig, 0)).toEqual([
      { at: -5400, sum: 1 },
      { at: -2700, sum: 6 },
    ]);
  });

  test.each([
    ['2023-03-25T23:00:00.000Z', 23],
    ['2023-10-28T22:00:00.000Z', 25],
  ])('1d is the local day that begins at %s, with %i hours', async (start, hours) => {
    useBerlin();
    const rig = await rigWith({ ...TIMED, windowMs: 1440 * MINUTE, set: fields('start', 'count') });
    for (let hour = 0; hour <= hours; hour++) rig.publish('in/a', { v: 1, t: Date.parse(start) + hour * 60 * MINUTE });
    expect(sentAfter(rig, 0)).toEqual([{ start, count: hours }]);
  });
});

describe('a local time that occurs twice', () => {
  const startMs = Date.UTC(2024, 9, 27, 0, 0);
  const minutes = Array.from({ length: 130 }, (_, minute) => startMs + (minute - 5) * MINUTE);

  test.each([
    ['at once', 0, 0],
    ['five minutes later', 5 * MINUTE, 0],
    ['from a buffer, in the repeated hour', 0, startMs + 80 * MINUTE],
    ['from a buffer, hours later', 0, startMs + 300 * MINUTE],
  ])('gives exact windows if it arrives %s', async (_, delayMs, backMs) => {
    useBerlin();
    const rig = await rigWith({ ...TIMED, set: [['at', 'millis(start)']] });
    for (const ms of minutes) {
      rig.clock.setWall(Math.max(ms + delayMs, backMs));
      rig.publish('in/a', { v: 1, t: new Date(ms).toLocaleString('sv') });
    }
    const starts = sentAfter(rig, 3 * MINUTE).map(({ at }) => at);
    expect([starts, rig.status()?.dropped]).toEqual([minutes, {}]);
  });

  test('is, for a table, the instant nearer to the arrival', () => {
    useBerlin();
    const read = (ms: number): string | null => timeInUtc(new Date(ms).toLocaleString('sv'), ms + 2000);
    expect(minutes.map(read)).toEqual(minutes.map((ms) => new Date(ms).toISOString()));
    expect(timeInUtc('2024-10-27T00:30Z', Infinity)).toBe('2024-10-27T00:30:00.000Z');
  });
});

describe('readings without a usable time', () => {
  test.each([0, 3, 5])('make no reading of a buffer late, from place %i', async (place) => {
    const rig = await rigWith(TIMED);
    for (let i = 0; i < 18; i++) timed(rig, 1, i === place ? -T0 / 1000 : i * 10 - 3600);
    expect(sentAfter(rig, 3 * MINUTE)).toEqual([-3600, -3540, -3480].map((at) => ({ at, sum: 6 })));
  });

  test('go on by the clock of a meter that is an hour behind, for many windows', async () => {
    const rig = await rigWith(TIMED);
    for (let i = 0; i < 60; i++) {
      timed(rig, 1, i >= 3 && i < 40 ? -T0 / 1000 : i * 10 - 3600);
      rig.clock.advance(10_000);
    }
    const sent = sentAfter(rig, 3 * MINUTE);
    expect(sent.reduce((sum, one) => sum + Number(one.sum), 0)).toBe(60);
    expect(sent.map(({ at }) => at)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9].map((minute) => minute * 60 - 3600));
  });

  test('do not open a closed window again', async () => {
    const rig = await rigWith(TIMED);
    timed(rig, 1, 0);
    rig.clock.advance(5 * MINUTE);
    rig.publish('in/a', { v: 2 });
    timed(rig, 4, 30);
    timed(rig, 8, 70);
    expect(sentAfter(rig, 3 * MINUTE)).toEqual([
      { at: 0, sum: 1 },
      { at: 60, sum: 10 },
    ]);
  });
});

describe('closing', () => {
  test('without time, a window closes at its end, or `wait` later', async () => {
    for (const waitMs of [null, 5000]) {
      const rig = await rigWith({ waitMs });
      rig.publish('in/a', 1);
      expect(sentAfter(rig, MINUTE + (waitMs ?? 0) - 1)).toEqual([]);
      expect(sentAfter(rig, 1)).toEqual([{ at: 0, sum: 1 }]);
    }
  });

  test('with time, it closes `wait` after its end and after its last reading', async () => {
    const rig = await rigWith(TIMED);
    timed(rig, 1, 0);
    timed(rig, 1, 0, 'in/b');
    expect(sentAfter(rig, 2 * MINUTE - 1)).toEqual([]);
    timed(rig, 2, 59);
    expect(sentAfter(rig, MINUTE - 1)).toEqual([{ at: 0, sum: 1 }]);
    expect(sentAfter(rig, 1)).toEqual([{ at: 0, sum: 3 }]);
  });

  test('a buffer that is sent in order gives exact old windows, while another device is up to date', async () => {
    const rig = await rigWith(TIMED);
    timed(rig, 7, 0, 'in/b');
    for (let seconds = -3600; seconds < 0; seconds += 10) {
      timed(rig, 1, seconds);
      rig.clock.advance(100);
    }
    const old = Array.from({ length: 60 }, (_, minute) => ({ at: (minute - 60) * 60, sum: 6 }));
    expect(sentAfter(rig, 2 * MINUTE)).toEqual([...old, { at: 0, sum: 7 }]);
  });

  test('a reading for a closed window is counted and logged as late', async () => {
    const rig = await rigWith(TIMED);
    for (const [v, seconds] of [
      [1, -10],
      [2, 0],
      [4, -5],
    ])
      timed(rig, v, seconds);
    rig.clock.advance(2 * MINUTE);
    timed(rig, 8, 30);
    expect(sentAfter(rig, 5 * MINUTE)).toEqual([
      { at: -60, sum: 1 },
      { at: 0, sum: 2 },
    ]);
    expect([rig.status()?.dropped, rig.logged]).toEqual([{ late: 2 }, ['RULE-LATE', 'RULE-LATE']]);
  });
});

describe('readings', () => {
  test('one that is out of order counts, but not for last or increase', async () => {
    const rig = await rigWith({ ...TIMED, set: fields('count', 'min', 'last', 'increase') });
    for (const [v, seconds] of [
      [100, 10],
      [103, 30],
      [50, 20],
    ])
      timed(rig, v, seconds);
    expect(sentAfter(rig, 2 * MINUTE)).toEqual([{ count: 3, min: 50, last: 103, increase: 3 }]);
  });

  test.each([undefined, 'soon', '2019-12-31T23:59:59Z', 0, T0 + MINUTE + 1, null, {}])(
    'with the time %j, the time of arrival is used, counted and logged',
    async (t) => {
      const rig = await rigWith(TIMED);
      rig.publish('in/a', { v: 1, t });
      expect(sentAfter(rig, 2 * MINUTE)).toEqual([{ at: 0, sum: 1 }]);
      expect([rig.status()?.untimed, rig.logged]).toEqual([1, ['RULE-TIME']]);
    },
  );

  test.each([T0 + MINUTE, T0 / 1000 + 60, String(T0 / 1000 + 60), '2024-01-01T01:01:00+01:00'])(
    '%j is a time',
    async (t) => {
      const rig = await rigWith(TIMED);
      rig.publish('in/a', { v: 1, t });
      expect(sentAfter(rig, 3 * MINUTE)).toEqual([{ at: 60, sum: 1 }]);
    },
  );

  test('numbers, numbers in quotes and booleans count, and other values are skipped without an error', async () => {
    const rig = await rigWith({ set: fields('count', 'sum') });
    for (const payload of ['1.5', '"2"', ' 4\0', 'true', 'false', 'ON', '', 'null', '{}', '[1]', 'NaN', '1e999'])
      rig.publish('in/a', payload);
    expect(sentAfter(rig, MINUTE)).toEqual([{ count: 5, sum: 8.5 }]);
    expect(rig.status()).toMatchObject({ dropped: { 'no-number': 7 }, lastError: null });
  });

  test('a retained value that a bridge fetches again counts once', async () => {
    const rig = await rigWith();
    for (const isRepeat of [false, true]) {
      rig.isRepeat = isRepeat;
      rig.publish('in/a', 1, true, { kind: 'bridge', clientId: '', username: null, bridge: 'mqtt:up' });
    }
    expect([sentAfter(rig, MINUTE), rig.status()?.dropped]).toEqual([[{ at: 0, sum: 1 }], { refetched: 1 }]);
  });

  test('a value that fails is an error, and double() takes a boolean', async () => {
    const rig = await rigWith({ value: 'double(payload.on) * 100' });
    for (const payload of [{ on: true }, { on: false }, {}]) rig.publish('in/a', payload);
    expect(sentAfter(rig, MINUTE)).toEqual([{ at: 0, sum: 100 }]);
    expect(rig.status()?.lastError?.text).toBe('value: No such key: on');
  });

  test.each([
    [[100, 101, 0, 102, 101.9, 103, 0.5, 1.5, 2], 5],
    [[100, 90, 101], 1],
    [[100, 89], 89],
    [[5], 0],
  ])('the increase of %j is %d, in one window and across many', async (values, increase) => {
    for (const gapMs of [0, MINUTE]) {
      const rig = await rigWith({ set: fields('increase') });
      for (const value of values) {
        rig.publish('in/a', value);
        rig.clock.advance(gapMs);
      }
      expect(sentAfter(rig, MINUTE).reduce((sum, one) => sum + Number(one.increase), 0)).toBe(increase);
    }
  });
});

describe('the clock', () => {
  test('set forward, it closes open windows, and the gap gives nothing', async () => {
    const rig = await rigWith({ windowMs: 60 * MINUTE });
    rig.publish('in/a', 1);
    rig.clock.setWall(T0 + 300 * MINUTE);
    expect(sentAfter(rig, 1000)).toEqual([{ at: 0, sum: 1 }]);
    rig.publish('in/a', 2);
    expect(sentAfter(rig, 60 * MINUTE)).toEqual([{ at: 18_000, sum: 2 }]);
  });

  test('set forward, it does not cut off a device that is sending its buffer', async () => {
    const rig = await rigWith(TIMED);
    timed(rig, 1, 1);
    rig.clock.setWall(T0 + 300 * MINUTE);
    rig.clock.advance(5000);
    timed(rig, 2, 2);
    expect(sentAfter(rig, MINUTE)).toEqual([{ at: 0, sum: 3 }]);
  });

  test('set back by less than a window, readings stay in the open one, or go into the next', async () => {
    const rig = await rigWith();
    for (const topic of ['in/open', 'in/closed']) rig.publish(topic, 1);
    expect(sentAfter(rig, 70_000)).toHaveLength(2);
    rig.publish('in/open', 2);
    rig.clock.setWall(T0 + 30_000);
    for (const topic of ['in/open', 'in/closed']) rig.publish(topic, 4);
    expect(sentAfter(rig, 89_999)).toEqual([]);
    expect([sentAfter(rig, 1), rig.logged]).toEqual([
      [
        { at: 60, sum: 6 },
        { at: 60, sum: 4 },
      ],
      [],
    ]);
  });

  test.each([0, 1000])(
    'set back by more, all windows close and the log says so (next reading after %i ms)',
    async (ms) => {
      const rig = await rigWith();
      rig.publish('in/a', 1);
      rig.clock.advance(10);
      rig.clock.setWall(T0 - 10 * MINUTE);
      expect(sentAfter(rig, ms)).toHaveLength(ms / 1000);
      rig.publish('in/a', 2);
      expect(sentAfter(rig, MINUTE).at(-1)).toEqual({ at: -600, sum: 2 });
      expect([rig.status()?.passed, rig.logged]).toEqual([2, ['RULE-CLOCK']]);
    },
  );
});

describe('many series', () => {
  test.each([
    [100_000, 1],
    [557, 60_000],
  ])('beyond %i with %i characters, the longest idle one is forgotten, but no open window', async (most, length) => {
    const rig = await rigWith({ to: 'out', set: fields('increase') });
    const topic = (n: number): string => `in/${String(n).padEnd(length, 'x')}`;
    for (let n = 0; n <= most; n++) rig.broker.publish(topic(n), '1');
    expect([rig.status(), rig.logged]).toMatchObject([
      { series: most, dropped: { 'series-full': 1 } },
      ['RULE-SERIES'],
    ]);
    expect(sentAfter(rig, 2 * MINUTE - 1)).toHaveLength(most);
    for (const n of [0, most, 1, 3]) rig.publish(topic(n), 3);
    expect(sentAfter(rig, 1000).map(({ increase }) => increase)).toEqual([2, 2, 0, 0]);
  });
});

describe('flatten()', () => {
  test('joins names and indexes, and keeps every value', () => {
    const value = { a: { b: 1, c: [true, { d: null }] }, e: 'text', none: {}, m: new Map([['constructor', 2]]) };
    expect(Object.fromEntries(flatten(value))).toEqual({
      a_b: 1,
      a_c_0: true,
      a_c_1_d: null,
      e: 'text',
      m_constructor: 2,
    });
  });

  test('fails rather than lose a value, or work for long', () => {
    expect(() => flatten({ a: { b: 1 }, a_b: 2 })).toThrow('two values have the name "a_b"');
    expect(() => flatten(JSON.parse(`${'['.repeat(5000)}1${']'.repeat(5000)}`))).toThrow('more than 512 characters');
  });
});

test('a trial shows the windows of its samples, and changes nothing', async () => {
  const rig = await rigWith(TIMED);
  const [payload, ...further] = [
    [1, -20],
    [2, -10],
    ['x', -5],
    [4, 0],
    [8, -1],
  ].map(([v, seconds]) => Buffer.from(JSON.stringify({ v, t: T0 + Number(seconds) * 1000 })));
  const sample = { topic: 'in/a', payload, further, qos: 0, retain: false, clientId: '', username: null } as const;
  const trial = rig.engine.test({ ...RULE, ...WINDOW, ...TIMED }, sample);
  const items = 'outcome' in trial ? (trial.items ?? []) : [];
  expect(items.map((one) => (one.outcome === 'passed' ? Buffer.from(one.payload).toString() : one.reason))).toEqual([
    'the value is not a number',
    '{"at":-60,"sum":3}',
    'late: its window has closed',
    '{"at":0,"sum":4}',
  ]);
  expect(rig.status()).toMatchObject({ matched: 0, series: 0 });
});

test('a trial of one sample shows its result alone', async () => {
  const rig = await rigWith();
  const sample = {
    topic: 'in/a',
    payload: Buffer.from('1'),
    qos: 0,
    retain: false,
    clientId: '',
    username: null,
  } as const;
  const trial = rig.engine.test({ ...RULE, ...WINDOW }, sample);
  expect(trial).toMatchObject({ outcome: 'passed', topic: 'out/a' });
  expect(trial).not.toHaveProperty('items');
});

test('windows that open do not hold up the batches of those that are due', async () => {
  const rig = await rigWith();
  for (let i = 0; i < 2000; i++) rig.publish(`in/old${i}`, 1);
  let sent = sentAfter(rig, MINUTE).length;
  expect(sent).toBeLessThan(2000);
  for (let i = 0; i < 20; i++) {
    rig.publish(`in/new${i}`, 1);
    sent += sentAfter(rig, 5).length;
  }
  expect(sent).toBe(2000);
});

test('an item whose results would have the topic of another item is an error', async () => {
  const rule = { from: ['in'], each: 'payload', windowMs: 1000, set: [['v', 'last']] as const, to: 'out/{key}' };
  const rig = await RuleRig.withWindows([rule]);
  rig.publish('in', { 'I/O': 1, I_O: 2, 'A/B': 3 });
  rig.clock.advance(3000);
  expect([rig.results().sort(), rig.status()?.dropped]).toEqual([['out/A_B {"v":3}', 'out/I_O {"v":2}'], { error: 1 }]);
});
