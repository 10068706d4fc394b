// Windows with devices that send wrong values and have bad clocks. test/search/windows/meters.ts draws more of them.
import { describe, expect, onTestFinished, test } from 'vitest';
import { WINDOW_TABLE } from '../../../src/core/mqtt/client-id.ts';
import { withTime } from '../../../src/core/mqtt/time-property.ts';
import { timeInUtc } from '../../../src/core/mqtt/time-value.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { ZoneWatch } from '../../../src/features/rules/windows/zones.ts';
import { upTo } from '../../harness/plant.ts';
import { CLIENT } from '../../harness/stub-broker.ts';
import { RuleRig } from './rig.ts';
import { RULE } from './support.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const T0 = Date.UTC(2024, 0, 1);
const WINDOW: Partial<RuleOptions> = {
  from: ['in/#'],
  to: 'out/{1}',
  windowMs: MINUTE,
  set: [
    ['at', `(millis(start) - ${T0}) / ${MINUTE}`],
    ['count', 'count'],
    ['increase', 'increase'],
  ],
};
const TIMED: Partial<RuleOptions> = { value: 'payload.v', time: 'payload.t' };

type Summary = Record<'at' | 'count' | 'increase', number>;

async function rigWith(rule: Partial<RuleOptions> = {}): Promise<RuleRig> {
  const rig = await RuleRig.withWindows([{ ...WINDOW, ...rule }]);
  onTestFinished(() => expect(rig.isBalanced()).toBe(true));
  return rig;
}

function sentAfter(rig: RuleRig, ms: number, topic = 'out/a'): Summary[] {
  rig.clock.advance(ms);
  return rig.results().flatMap((line) => (line.startsWith(`${topic} `) ? JSON.parse(line.slice(topic.length)) : []));
}

function countsAfter(rig: RuleRig, ms: number): string {
  return sentAfter(rig, ms)
    .map(({ at, count }) => `${at}:${count}`)
    .join(' ');
}

/** A reading every ten seconds, whose time is made of the gateway's. */
function send(rig: RuleRig, count: number, shown = (nowMs: number): unknown => nowMs): void {
  for (const _ of upTo(count)) {
    rig.publish('in/a', { v: 1, t: shown(rig.clock.now()) });
    rig.clock.advance(10_000);
  }
}

describe('a counter', () => {
  test.each([
    [[5000, 5001, 12, 5002, 5003], 3, 1],
    [[5000, 5001, 65_535, 5002, 5003], 3, 1],
    [[4999, 5000, 5250, 5002, 5003], 4, 1],
    [[5000, 5001, 65_535, 65_535, 5002], 2, 1],
    [[5000, 5001, 12, 65_535, 5002], 2, 2],
    [[5000, 5001, 12, 0, 0, 5002], 2, 1],
    [[5000, 5000, 65_535, 5000, 5001], 1, 1],
    [[5000, 12, 5001], 1, 1],
    [[5000, 5001, 2, 3], 1, 0],
    [[5000, 5001, 2, 3, 4], 5, 1],
    [[5000, 5001, 9000, 9001, 9002, 12, 9003], 4003, 2],
    [[5000, 5001, 9000, 65_535, 9002], 4002, 1],
    [[5000, 5001, 6000, 7000, 8000, 9000], 4000, 1],
    [[500, 510, 520, 530, 12, 550, 560, 570], 70, 1],
    [[500, 510, 520, 530, 300, 530, 540], 40, 1],
    [[500, 510, 520, 530, 12], 30, 0],
    [[500, 510, 520, 530, 12, 22], 52, 0],
    [[500, 510, 520, 530, 12, 600], 630, 0],
    [[8, 12, 5, 14, 6, 15], 33, 0],
  ])('%j has used %d, with %d warnings, also across windows', async (values, used, warnings) => {
    for (const gapMs of [1000, MINUTE]) {
      const rig = await rigWith();
      for (const value of values) {
        rig.publish('in/a', value);
        rig.clock.advance(gapMs);
      }
      expect(sentAfter(rig, MINUTE).reduce((sum, { increase }) => sum + increase, 0)).toBe(used);
      expect(rig.logged).toEqual(Array(warnings).fill('RULE-JUMP'));
    }
  });

  test('causes no warning in a rule that does not read increase', async () => {
    const rig = await rigWith({ set: [] });
    for (const value of [1, 2, 3000, 2]) rig.publish('in/a', value);
    expect([sentAfter(rig, MINUTE), rig.logged]).toMatchObject([[{ max: 3000 }], []]);
  });

  test('goes on in a window that 2.0.0 has stored', async () => {
    const rig = await RuleRig.withWindows([]);
    rig.tables.put(`${WINDOW_TABLE}r`, 'rule', JSON.stringify({ ...RULE, ...WINDOW }));
    rig.tables.put(`${WINDOW_TABLE}r`, '0', `["in/a",[],${T0},60000,2,10001,5000,5001,5001,0,1,5001,1,0,${T0}]`);
    rig.apply([WINDOW]);
    for (const value of [12, 5003]) rig.publish('in/a', value);
    expect(sentAfter(rig, MINUTE)).toEqual([{ at: 0, count: 4, increase: 3 }]);
  });
});

describe('the clock of a device', () => {
  test('the minute in which an outage begins waits an hour for the buffer', async () => {
    const rig = await rigWith(TIMED);
    send(rig, 2);
    expect(countsAfter(rig, 3 * MINUTE)).toBe('');
    for (const n of upTo(16)) rig.publish('in/a', { v: 1, t: T0 + (n + 2) * 10_000 });
    expect([countsAfter(rig, HOUR - 1), countsAfter(rig, 1)]).toEqual(['0:6 1:6', '2:6']);
  });

  test.each([
    ['goes back', (nowMs: number) => nowMs - HOUR, '0:6 2:6 3:6 4:6 5:6'],
    ['stands still', () => T0 + 50_000, '0:12 2:6 3:6 4:6 5:6'],
    ['shows 1970', () => 8, '0:12 2:6 3:6 4:6 5:6'],
    ['is ahead', (nowMs: number) => nowMs + HOUR, '0:12 2:6 3:6 4:6 5:6'],
  ])('if it %s, the arrival counts after one window, and until it is right again', async (_, shown, counts) => {
    const rig = await rigWith(TIMED);
    send(rig, 6);
    send(rig, 18, shown);
    send(rig, 13);
    expect(countsAfter(rig, 0)).toBe(counts);
  });

  test('readings with one time are no clock that stands still, even with an outage among them', async () => {
    const rig = await rigWith(TIMED);
    send(rig, 2, () => T0);
    rig.clock.advance(5 * MINUTE);
    for (const t of [T0, T0 + 30_000, T0 + MINUTE]) rig.publish('in/a', { v: 1, t });
    expect(countsAfter(rig, 0)).toBe('0:4');
  });

  test.each([
    [-7 * HOUR, 1],
    [5.5 * HOUR + 20_000, 1],
    [-20 * MINUTE, 0],
    [0, 0],
  ])('if it is steadily off by %d ms, there are %d warnings of its zone', async (aheadMs, warnings) => {
    const rig = await rigWith(TIMED);
    send(rig, 30, (nowMs) => nowMs + aheadMs);
    expect(rig.logged.filter((id) => id === 'RULE-ZONE')).toHaveLength(warnings);
  });

  test('that warning names both zones, and a buffer causes none', () => {
    const { TZ } = process.env;
    process.env.TZ = 'Asia/Shanghai';
    onTestFinished(() => void (TZ === undefined ? delete process.env.TZ : (process.env.TZ = TZ)));
    const watch = new ZoneWatch(1000);
    expect(upTo(800).filter((n) => watch.note('b', n * 10_000 - 2 * HOUR, n * 500))).toEqual([]);
    expect([0, 1000].map((monoMs) => watch.note('a', -7 * HOUR, monoMs))).toEqual([
      null,
      { hours: -7, deviceZone: 'UTC+01:00', gatewayZone: 'Asia/Shanghai (UTC+08:00)' },
    ]);
  });

  test.each([
    [1_700_000_000_123_456, '123456'],
    ['1700000000123456', '123456'],
    [1_700_000_000_123_456_789n, '123456789'],
    ['1700000000123456789', '123456789'],
  ])('the size of %s tells its unit', (time, fraction) => {
    expect(timeInUtc(time, 0)).toBe(`2023-11-14T22:13:20.${fraction}Z`);
  });
});

describe('a message that brings its time along', () => {
  const bring = (rig: RuleRig, timeMs: number): unknown =>
    rig.broker.publish('in/a', '1', 0, false, CLIENT, withTime(null, timeMs));

  test('counts at that time, and its window waits one window', async () => {
    const rig = await rigWith();
    for (const n of upTo(12)) bring(rig, T0 - 10 * MINUTE + n * 30_000);
    expect([countsAfter(rig, MINUTE - 1), countsAfter(rig, 1)]).toEqual(['-10:2 -9:2 -8:2 -7:2 -6:2', '-5:2']);
  });

  test('joins the open window if it is late, or opens the next', async () => {
    const rig = await rigWith();
    rig.publish('in/a', 1);
    bring(rig, T0 - HOUR);
    expect(countsAfter(rig, 10 * MINUTE)).toBe('0:2');
    for (const seconds of [50, 70, 130]) bring(rig, T0 + seconds * 1000);
    expect(countsAfter(rig, MINUTE)).toBe('1:2 2:1');
  });

  test.each([0, T0 + 1000])('counts by its arrival if that time is %d', async (timeMs) => {
    const rig = await rigWith();
    bring(rig, timeMs);
    expect(countsAfter(rig, MINUTE)).toBe('0:1');
  });

  test('keeps no window open if its time stays behind', async () => {
    const rig = await rigWith();
    rig.publish('in/a', 1);
    for (const _ of upTo(19)) {
      bring(rig, rig.clock.now() - HOUR);
      rig.clock.advance(10_000);
    }
    expect(countsAfter(rig, 0)).toBe('0:7 1:6 2:6');
  });
});

describe('a payload', () => {
  const FLAT: Partial<RuleOptions> = { each: 'flatten(payload)', to: 'out/{key}' };

  test('may have NaN and Infinity, which are null', async () => {
    const rig = await rigWith(FLAT);
    rig.publish('in/a', '{"x": NaN, "y": [Infinity, -Infinity], "s": "NaN", "a": 1}');
    expect([countsAfter(rig, MINUTE), rig.status()?.dropped]).toEqual(['0:1', { 'no-number': 4 }]);
  });

  test.each([FLAT, { ...FLAT, where: 'key == "a"' }, {}])('of broken JSON is an error in %j', async (rule) => {
    const rig = await rigWith(rule);
    for (const payload of ['{"a":1,"x":nah}', '[1,2', '{"a":NaN,}']) rig.publish('in/a', payload);
    expect(rig.status()).toMatchObject({ lastError: { text: 'the payload is not JSON at character 10' } });
    expect(rig.status()?.dropped).toEqual({ error: 3 });
  });

  test('puts no character into a topic on which a broker hangs up', async () => {
    const rig = await rigWith({ ...FLAT, set: [['n', 'count']] });
    rig.publish('in/a', { 'a\tb\r\n\u0085\uffff温😀': 1 });
    rig.clock.advance(MINUTE);
    expect(rig.broker.published.map(({ topic }) => topic)).toEqual(['out/a_b____温😀']);
  });
});

test.each([[[]], [[{ name: 'first', from: ['raw/#'], to: 'in/{1}' }]]])(
  'a device that floods new topics costs another neither its counter nor its room, behind the rules %j',
  async (before) => {
    const rig = await RuleRig.withWindows([...before, WINDOW]);
    const level = before.length > 0 ? 'raw' : 'in';
    const flooder = { ...CLIENT, clientId: 'flooder' };
    const flood = (first: number): void => {
      for (const n of upTo(700)) rig.publish(`${level}/${String(first + n).padEnd(60_000, 'x')}`, 1, false, flooder);
    };
    rig.publish(`${level}/a`, 100);
    expect(countsAfter(rig, MINUTE)).toBe('0:1');
    flood(0);
    rig.clock.advance(MINUTE);
    flood(1000);
    const newcomer = 'n'.repeat(61_000);
    rig.publish(`${level}/a`, 105);
    rig.publish(`${level}/${newcomer}`, 1);
    rig.clock.advance(2 * MINUTE);
    expect(rig.results().filter((line) => /^out\/[an]/.test(line))).toEqual([
      'out/a {"at":2,"count":1,"increase":5}',
      `out/${newcomer} {"at":2,"count":1,"increase":0}`,
    ]);
  },
);

test('nested loops in the result of a window do not count against the items of a message', async () => {
  const rig = await rigWith({
    each: 'payload',
    value: 'size(item)',
    set: [['n', '[1].map(a, [2].map(b, max))[0][0]']],
  });
  rig.publish('in/a', [upTo(5000)]);
  expect(sentAfter(rig, MINUTE)).toEqual([{ n: 5000 }]);
});
