// `silent_for` on the fake clock: single stories, and drawn ones against a model that looks at every topic each second.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Origin } from '../../../src/core/mqtt/message.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { BATCH_TOPICS } from '../../../src/features/rules/silence.ts';
import { rounds } from '../../harness/rounds.ts';
import { RuleRig } from './rig.ts';
import { RULE } from './support.ts';

const QUIET = { from: ['sensor/+/heat'], silentForMs: 10_000, to: 'alarm/{1}' };
const K1 = 'sensor/k1/heat';
const START = Date.UTC(2024, 0, 1);
const BRIDGE: Origin = { kind: 'bridge', clientId: 'up', username: null, bridge: 'mqtt:up' };

function report(name: string, silent: boolean, lastMs: number | null): string {
  const last = lastMs === null ? null : new Date(lastMs).toISOString();
  return `alarm/${name} ${JSON.stringify({ topic: `sensor/${name}/heat`, silent, last })}`;
}

test('a topic is reported once at QoS 1 when it falls silent, and once when it speaks again', () => {
  const rig = new RuleRig([QUIET]);
  rig.publish(K1);
  rig.clock.advance(9999);
  expect(rig.broker.published).toEqual([]);
  rig.clock.advance(1);
  expect(rig.broker.published).toMatchObject([{ qos: 1, retain: false }]);
  rig.clock.advance(100_000);
  expect(rig.metrics.value('tidegate_rule_silent_topics', { rule: 'r' })).toBe(1);
  rig.publish(K1);
  rig.publish(K1);
  expect(rig.results()).toEqual([report('k1', true, START), report('k1', false, START)]);
  expect(rig.status()).toMatchObject({ watched: 1, silent: 0, matched: 3, passed: 2, dropped: { heard: 3 } });
});

test('an alarm is sent even if a field of set fails', () => {
  const set = Object.entries({ gone: 'silent', at: 'millis(last)', now: 'millis(now)' });
  const rig = new RuleRig([{ ...QUIET, from: [K1], to: 'alarm', set }]);
  rig.clock.advance(10_000);
  expect(rig.results()).toEqual([`alarm {"gone":true,"at":null,"now":${START + 10_000}}`]);
  expect(rig.status()?.lastError?.text).toContain('set.at');
  rig.publish(K1);
  rig.clock.advance(10_000);
  expect(rig.results()[1]).toBe(`alarm {"gone":true,"at":${START + 10_000},"now":${START + 20_000}}`);
});

test.each(['1', '18446744073709551615', '2.5', '"on"', '"20"', JSON.stringify('long'.repeat(99))])(
  'a sensor that is stuck on %s stays silent across a restart',
  (value) => {
    const rig = new RuleRig([{ ...QUIET, changed: 'payload', by: 2 }]);
    rig.publish(K1, value);
    rig.clock.advance(10_000);
    rig.restart();
    rig.publish(K1, value.replace(/5$/, '4'));
    rig.clock.advance(20_000);
    rig.publish(K1, '7');
    expect(rig.results()).toEqual([report('k1', true, START), report('k1', false, START)]);
  },
);

test('a retained value that a bridge fetches again is no sign of life, but a live one with the same payload is', () => {
  const rig = new RuleRig([QUIET]);
  const bring = (payload: string, retain = true): unknown => rig.publish(K1, payload, retain, BRIDGE);
  for (let i = 0; i < 5; i++, rig.clock.advance(6000)) bring('on');
  expect(rig.results()).toEqual([]);
  rig.fetch++;
  bring('on');
  rig.clock.advance(4000);
  expect(rig.results()).toEqual([report('k1', true, START + 24_000)]);
  rig.restart();
  bring('on');
  expect(rig.results()).toEqual([]);
  // It has spoken while the bridge was away.
  rig.fetch++;
  bring('off');
  expect(rig.results()).toEqual([report('k1', false, START + 24_000)]);
  // Without Retain As Published, only the fetched value has the flag.
  bring('new', false);
  rig.clock.advance(10_000);
  rig.fetch++;
  bring('new');
  expect(rig.status()).toMatchObject({ silent: 1, dropped: { repeated: 3 } });
});

const FOREIGN: Origin = { ...BRIDGE, kind: 'client' };

test("a message of another broker's bridge that may be a repeat causes no alarm, and ends none", () => {
  const rig = new RuleRig([QUIET]);
  const bring = (payload: string): void => {
    rig.publish(K1, payload, true, FOREIGN);
    rig.clock.advance(7000);
  };
  bring('20');
  rig.restart();
  rig.clock.advance(6000);
  bring('21');
  bring('21');
  rig.fetch++;
  bring('21');
  expect(rig.results()).toEqual([]);
  rig.clock.advance(3000);
  expect(rig.results()).toEqual([report('k1', true, START + 20_000)]);
  rig.fetch++;
  bring('21');
  rig.restart();
  bring('21');
  expect(rig.results()).toEqual([]);
  rig.restart();
  bring('22');
  expect(rig.results()).toEqual([report('k1', false, START + 20_000)]);
});

test.each([
  ['is dead', () => {}],
  ["has its value sent again by another broker's bridge", (rig: RuleRig) => rig.publish(K1, '1', true, FOREIGN)],
  ['is stuck', (rig: RuleRig) => rig.publish(K1, '1')],
])('nightly reboots do not hide a sensor that %s', (story, atBoot) => {
  const rig = new RuleRig([{ ...QUIET, silentForMs: 25 * 3_600_000, changed: story === 'is stuck' ? 'payload' : '' }]);
  rig.publish(K1, '1', true, FOREIGN);
  for (let night = 0; night < 4; night++) {
    rig.clock.advance(24 * 3_600_000);
    rig.stopAndStart(60_000);
    rig.fetch++;
    atBoot(rig);
  }
  expect(rig.results()).toEqual([report('k1', true, START)]);
});

test('the times of many topics outlast a stop, but not a crash after it, before which they may have spoken', () => {
  const rig = new RuleRig([QUIET]);
  for (let i = 0; i < 3000; i++) rig.publish(`sensor/k${i}/heat`);
  rig.stopAndStart(5000);
  for (let i = 1; i < 3000; i++, rig.clock.advance(1)) rig.publish(`sensor/k${i}/heat`);
  rig.clock.advance(1);
  rig.stopAndStart(5000);
  rig.clock.advance(7000);
  expect(rig.results()).toEqual([report('k0', true, START)]);
  rig.restart();
  rig.clock.advance(9999);
  expect(rig.results()).toEqual([]);
});

test('a reading that falls into an orderly restart causes no alarm, however often that happens', () => {
  const rig = new RuleRig([{ ...QUIET, silentForMs: 15_000 }]);
  for (let i = 0; i < 3; i++) {
    rig.publish(K1);
    rig.clock.advance(9000);
    rig.stopAndStart(2000);
    rig.clock.advance(9000);
  }
  expect(rig.results()).toEqual([]);
});

test('a rule test shows the alarm without last too, if the rule uses that', () => {
  const sample = { topic: K1, payload: new Uint8Array(), qos: 0, retain: false, clientId: '', username: null } as const;
  const withoutLast = (source: string): string => {
    const trial = new RuleRig([]).engine.test({ ...RULE, ...QUIET, set: [['text', source]] }, sample);
    return String('outcome' in trial && trial.withoutLast && Buffer.from(trial.withoutLast));
  };
  expect(['string(last)', "last == null ? 'unknown' : string(last)", 'topic'].map(withoutLast)).toEqual([
    '{"text":null}',
    '{"text":"unknown"}',
    'undefined',
  ]);
});

test('a bridge that keeps reconnecting does not hide a dead sensor', () => {
  const rig = new RuleRig([QUIET]);
  for (let i = 0; i < 4; i++, rig.fetch++, rig.clock.advance(4000)) rig.publish(K1, 'on', true, FOREIGN);
  expect(rig.results()).toEqual([report('k1', true, START)]);
});

test.each<Partial<RuleOptions>>([
  { each: 'payload' },
  { each: 'payload', throttleMs: 60_000 },
  { set: [['at', 'now']] },
])('the results that the rule %j makes of a repeat are repeats', (options) => {
  const rig = new RuleRig([QUIET, { name: 'first', from: ['tele'], to: K1, ...options }]);
  const bring = (values: number[]): string[] => {
    rig.fetch++;
    rig.publish('tele', values, true, BRIDGE);
    rig.clock.advance(200_000);
    return rig.results().flatMap((line) => /^alarm.*"silent":(\w+)/.exec(line)?.[1] ?? []);
  };
  expect([bring([1, 2]), bring([1, 2])]).toEqual([['true'], []]);
  rig.restart();
  expect([bring([1, 2]), bring([1, 3])]).toEqual([[], ['false', 'true']]);
});

test('clearing a retained value is no sign of life, and does not make a topic watched', () => {
  const rig = new RuleRig([QUIET]);
  rig.publish(K1);
  rig.clock.advance(6000);
  rig.publish(K1, '', true);
  rig.clock.advance(4000);
  rig.publish(K1, '', true);
  expect(rig.results()).toEqual([report('k1', true, START)]);
  rig.engine.forget('r', K1);
  rig.publish(K1, '', true);
  expect([rig.results(), rig.status()?.watched, rig.isBalanced()]).toEqual([[], 0, true]);
});

test.each([
  ['alarm/{1}', [['alarm/k1 '], ['alarm/k2 ']]],
  ['alarm', [[], ['alarm ']]],
])('forgetting clears the retained alarm on %s, unless another silent topic shares it', (to, expected) => {
  const rig = new RuleRig([{ ...QUIET, to, retain: true }]);
  const topics = [K1, 'sensor/k2/heat'];
  for (const topic of topics) rig.publish(topic);
  rig.clock.advance(10_000);
  rig.restart();
  rig.results();
  const cleared = topics.map((topic) => {
    rig.engine.forget('r', topic);
    expect(rig.broker.published.filter(({ retain }) => !retain)).toEqual([]);
    return rig.results();
  });
  expect(cleared).toEqual(expected);
});

test('a long topic outlasts a restart under a short key, and a damaged row is dropped', () => {
  const rig = new RuleRig([QUIET]);
  const name = 'ü'.repeat(20_000);
  rig.publish(`sensor/${name}/heat`);
  for (const [key, row] of [
    [K1, '[]'],
    ['sensor/#', '{}'],
    ['#x', `{"topic":"${K1}"}`],
  ])
    rig.tables.put('silent:r', key, row);
  rig.restart();
  rig.clock.advance(10_000);
  expect(rig.results()).toEqual([report(name, true, null)]);
  expect([...(rig.tables.all.get('silent:r')?.keys() ?? [])].map(({ length }) => length)).toEqual([45]);
});

test('a changed rule goes on with the topics that it still matches, and with their times', () => {
  const rig = new RuleRig([QUIET]);
  for (const name of ['k1', 'k2']) rig.publish(`sensor/${name}/heat`);
  rig.clock.advance(4000);
  rig.apply([{ ...QUIET, from: ['+/k1/heat'], to: 'alarm/k1', silentForMs: 5000 }]);
  rig.clock.advance(1000);
  expect(rig.results()).toEqual([report('k1', true, START)]);
  rig.apply([{ ...QUIET, enable: false }]);
  expect(rig.metrics.value('tidegate_rule_silent_topics', { rule: 'r' })).toBeUndefined();
  rig.apply([QUIET]);
  rig.clock.advance(50_000);
  expect([rig.results(), rig.status()?.silent]).toEqual([[], 1]);
});

test('two rules that watch all topics do not report each other without end', () => {
  const rig = new RuleRig(['a', 'b'].map((name) => ({ name, from: ['#'], silentForMs: 1000, to: `${name}/{topic}` })));
  rig.publish('t');
  rig.clock.advance(100_000);
  expect(
    rig
      .results()
      .map((line) => line.split(' ')[0])
      .sort(),
  ).toEqual(['a/b/t', 'a/t', 'b/a/t', 'b/t']);
});

test('alarms wait for the earlier ones to be safe, but not for ever', () => {
  const rig = new RuleRig([QUIET]);
  for (let i = 0; i < 3 * BATCH_TOPICS; i++) rig.publish(`sensor/${i}/heat`);
  rig.broker.holds = [];
  rig.clock.advance(10_500);
  expect(rig.results()).toHaveLength(BATCH_TOPICS);
  for (const hold of rig.broker.holds.splice(0)) hold.done();
  rig.clock.advance(20);
  expect(rig.results()).toHaveLength(BATCH_TOPICS);
  rig.clock.advance(1000);
  expect(rig.results()).toHaveLength(BATCH_TOPICS);
});

test.each([
  [100_000, 1],
  [559, 59_985],
])('beyond %i topics with names of %i characters, a new one is not watched and the log says so', (count, length) => {
  const rig = new RuleRig([QUIET]);
  for (let i = 0; i <= count; i++) rig.publish(`sensor/${String(i).padStart(length, 'x')}/heat`);
  expect(rig.status()).toMatchObject({ watched: count, dropped: { unwatched: 1 } });
  expect(rig.logged).toEqual(['RULE-UNWATCHED']);
});

// ---- the model

const NAMES = ['k1', 'k2', 'k3'];
const SECONDS = 5;

interface ModelTopic {
  /** Seconds that the gateway has run since its last sign of life. */
  waited: number;
  /** The same with the downtime; null if it has had no message since the start. */
  ago: number | null;
  /** An orderly restart has begun `waited` again. */
  restarted?: boolean;
  silent: boolean;
  lastMs: number | null;
  value: number | null;
}

class Model {
  readonly topics = new Map<string, ModelTopic>();
  reports: string[] = [];
  /** Topics that were new, changed their state or were forgotten. */
  changes = 0;
  wallMs = START;
  private readonly by: number | null;

  constructor(by: number | null) {
    this.by = by;
    this.start();
  }

  start(): void {
    for (const one of this.topics.values())
      if (!one.silent) Object.assign(one, { waited: 0, ago: null, value: null, lastMs: null, restarted: false });
    this.topic('k3');
  }

  resume(downMs: number): void {
    for (const one of this.topics.values())
      if (!one.silent && one.ago !== null) Object.assign(one, { lastMs: this.wallMs - 1000 * one.ago, ago: null });
    for (const one of this.topics.values()) if (!one.restarted) Object.assign(one, { waited: 0, restarted: true });
    this.wallMs += downMs;
    this.topic('k3');
  }

  publish(name: string, value: number): void {
    if (value < 0) return;
    const before = this.topics.get(name)?.value ?? null;
    if (this.by !== null && before !== null && Math.abs(value - before) < Math.max(1, this.by)) return;
    const one = this.topic(name);
    if (one.silent) this.flip(name, one);
    Object.assign(one, { waited: 0, ago: 0, value, restarted: false });
  }

  second(): void {
    this.wallMs += 1000;
    for (const [name, one] of this.topics) {
      if (one.ago !== null) one.ago++;
      if (one.silent || ++one.waited < SECONDS) continue;
      one.lastMs = one.ago === null ? one.lastMs : this.wallMs - 1000 * one.ago;
      this.flip(name, one);
    }
  }

  topic(name: string): ModelTopic {
    const one = this.topics.get(name) ?? { waited: 0, ago: null, silent: false, lastMs: null, value: null };
    if (!this.topics.has(name)) this.changes++;
    this.topics.set(name, one);
    return one;
  }

  private flip(name: string, one: ModelTopic): void {
    one.silent = !one.silent;
    this.changes++;
    this.reports.push(report(name, one.silent, one.lastMs));
  }
}

const NAME = fc.constantFrom(...NAMES);
const STEP = fc.oneof(
  { weight: 6, arbitrary: fc.record({ do: fc.constant('publish'), name: NAME, n: fc.integer({ min: -1, max: 3 }) }) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('wait'), name: NAME, n: fc.integer({ min: 1, max: 6 }) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constantFrom('restart', 'stop', 'change', 'clock', 'forget'),
      name: NAME,
      n: fc.integer({ min: -99, max: 99 }),
    }),
  },
);

test('any story gives the reports of the model, and writes only for a new topic or a new state', () => {
  const story = fc.property(
    fc.constantFrom(null, 0, 2),
    fc.array(STEP, { maxLength: 60, size: 'max' }),
    (by, steps) => {
      const rule: Partial<RuleOptions> = {
        ...QUIET,
        from: [...QUIET.from, 'sensor/k3/heat'],
        silentForMs: SECONDS * 1000,
        where: 'payload >= 0',
        ...(by !== null && { changed: 'payload', by }),
      };
      const [rig, model] = [new RuleRig([rule]), new Model(by)];
      for (const [index, { do: action, name, n }] of steps.entries()) {
        const topic = `sensor/${name}/heat`;
        if (action === 'publish') {
          rig.publish(topic, n);
          model.publish(name, n);
        } else if (action === 'wait') {
          rig.clock.advance(n * 1000);
          for (let i = 0; i < n; i++) model.second();
        } else if (action === 'restart') {
          rig.restart(Math.abs(n) * 1000);
          model.wallMs += Math.abs(n) * 1000;
          model.start();
        } else if (action === 'stop') {
          const { writes } = rig;
          rig.stopAndStart(Math.abs(n) * 1000);
          rig.writes = writes + Number(!model.topics.has('k3'));
          model.resume(Math.abs(n) * 1000);
        } else if (action === 'change') {
          rig.apply([{ ...rule, maxValues: 1000 + index }]);
          model.topic('k3');
        } else if (action === 'clock') rig.clock.setWall((model.wallMs += n * 3_600_000));
        else {
          const wasWatched = model.topics.delete(name);
          model.changes += Number(wasWatched);
          expect(rig.engine.forget('r', topic)).toBe(wasWatched);
        }
        expect(rig.results().sort()).toEqual(model.reports.splice(0).sort());
        const silent = [...model.topics].flatMap(([key, one]) =>
          one.silent ? `sensor/${key}/heat ${one.lastMs}` : [],
        );
        expect([...(rig.engine.silent('r') ?? [])].map((one) => `${one.topic} ${one.lastMs}`).sort()).toEqual(
          silent.sort(),
        );
      }
      expect([rig.writes, rig.isBalanced()]).toEqual([model.changes, true]);
    },
  );
  fc.assert(story, { seed: Number(process.env.SEED ?? 1), numRuns: rounds(150, 5000) });
});
