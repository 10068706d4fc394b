// Every key that a reload can change has the effect that it has after a restart, whatever other features are in use.
// More: ALL_ROUNDS=1 ALL_KEYS=1 MIXES=500 npx vitest run test/gateway/keys. FIRST_MIX is the first seed.
import { beforeAll, describe, expect, test } from 'vitest';
import { configKeys } from '../../../src/gateway/edits/keys.ts';
import { freePort } from '../../harness/port.ts';
import { Random } from '../../harness/random.ts';
import { rounds, sampled } from '../../harness/rounds.ts';
import { type Play, play, type Settings } from './compare.ts';
import { PROBES, type Probe, UNPROBED } from './probes.ts';
import type { Spelling } from './stage.ts';

interface Feature {
  /** Settings of both runs. */
  readonly both?: Settings;
  /** Settings and spelling of the run that uses the feature. */
  readonly settings?: Settings;
  readonly spelling?: Spelling;
  readonly pauseMs?: number;
  /** The lines that are compared; default: all. */
  readonly lines?: RegExp;
}

const FEATURES: Record<Probe['beside'][number], Feature> = {
  '$ topics': { spelling: { root: '$d' } },
  'an ACL': { settings: { 'auth.acl_file': '{dir}/root.acl' } },
  $exclusive: { both: { 'topics.exclusive_subscriptions': true }, spelling: { filterPrefix: '$exclusive/' } },
  $share: { spelling: { filterPrefix: '$share/g/' } },
  // The publisher's answers are about the delay, not about the delivery.
  $delayed: {
    both: { 'topics.delayed.enable': true },
    spelling: { topicPrefix: '$delayed/1/' },
    pauseMs: 2000,
    lines: /: got /,
  },
};

const TYPES = new Map(configKeys().flatMap(({ key, type, restart }) => (restart ? [] : [[key, type]])));
const ports: number[] = [];
beforeAll(async () => {
  while (ports.length < 3) ports.push(await freePort());
});

function valuesOf(probe: Probe, key: string): readonly unknown[] {
  if (probe.keys[key].length > 0) return probe.keys[key];
  return (TYPES.get(key) ?? '').split(' | ').map((word) => (/^(true|false)$/.test(word) ? word === 'true' : word));
}

/** What a restart without the feature shows, and a reload with it; null if a configuration is not valid. */
async function bothWays(probe: Probe, from: Settings, to: Settings, feature: Feature) {
  const { both, settings, spelling, pauseMs, lines = /./ } = feature;
  const run = async (by: Play['by'], more?: Settings, spelt?: Spelling) => {
    const how = {
      by,
      pauseMs,
      mayBeInvalid: true,
      ...spelt,
      from: { ...both, ...more, ...from },
      to: { ...both, ...more, ...to },
    };
    return (await play(probe, how, ports))?.filter((line) => lines.test(line)) ?? null;
  };
  return { wanted: await run('restart'), got: await run('reload', settings, spelling) };
}

test('every key that a reload can change has a probe, or a reason why not', () => {
  const probed = new Set(PROBES.flatMap(({ keys }) => Object.keys(keys)));
  const others = [...TYPES.keys()].filter((key) => !probed.has(key));
  expect([...probed].filter((key) => !TYPES.has(key))).toEqual([]);
  expect(others.filter((key) => !UNPROBED.some(([pattern]) => pattern.test(key)))).toEqual([]);
  expect(UNPROBED.filter(([pattern]) => !others.some((key) => pattern.test(key)))).toEqual([]);
});

/** Of a probe that repeats an earlier one for another kind of listener or bridge, every fourth key. */
function keysToTry(probe: Probe, index: number): string[] {
  const isRepeat = /^(listeners\.(ws|unix)|(bridges\.nng\.)?(push|pull|pair) )/.test(probe.name);
  return Object.keys(probe.keys).filter(
    (_, i) => !isRepeat || process.env.ALL_KEYS !== undefined || (i + index) % 4 === 0,
  );
}

describe.each(PROBES)('$name', (probe) => {
  const index = PROBES.indexOf(probe);

  test.each(sampled(keysToTry(probe, index), 4, index))(
    'a reload of %s has an effect, and the one of a restart',
    async (key) => {
      const settings = valuesOf(probe, key).map((value) => ({ ...probe.needs?.[key], [key]: value }));
      let hasEffect = false;
      for (const [i, from] of settings.entries()) {
        const to = settings[(i + 1) % settings.length];
        const got = await play(probe, { from, by: 'reload', to }, ports);
        expect(got, `from ${JSON.stringify(from)}`).toEqual(await play(probe, { from, by: 'restart', to }, ports));
        hasEffect ||= String(got) !== String(await play(probe, { from, by: 'reload', to: from }, ports));
      }
      expect(hasEffect).toBe(true);
    },
  );

  test.each(sampled(probe.beside, 3, index))('is the same with %s', async (name) => {
    const { got, wanted } = await bothWays(probe, {}, {}, FEATURES[name]);
    expect(wanted?.length).toBeGreaterThan(0);
    expect(got).toEqual(wanted);
  });
});

const { MIXES = rounds(3, 10), FIRST_MIX = '1' } = process.env;

test.each(Array.from({ length: Number(MIXES) }, (_, i) => Number(FIRST_MIX) + i))('mix %i', async (seed) => {
  const random = new Random(seed);
  for (;;) {
    const probe = random.pick(PROBES);
    const keys = [0, 1, 2].map(() => random.pick(Object.keys(probe.keys)));
    const [from, to] = [0, 1].map(() =>
      Object.fromEntries(keys.map((key) => [key, random.pick(valuesOf(probe, key))])),
    );
    const name = probe.beside.at(random.below(probe.beside.length + 1));
    const { got, wanted } = await bothWays(probe, from, to, name === undefined ? {} : FEATURES[name]);
    if (wanted !== null) return expect(got, JSON.stringify({ probe: probe.name, name, from, to })).toEqual(wanted);
  }
});
