// For drawn plants and changes, what the dry run lists equals what a real gateway stops delivering. Each plant takes
// several changes in a row, so later lists are made from traffic that earlier configurations have left behind.
// CUT_PLANTS=N draws more plants.
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { CutJson } from '../../../src/tools/admin/api/keeping.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { needs } from '../../harness/system.ts';
import { CHOICES, type Observed, Plant, type Settings } from './plant.ts';

const FIRST_SEED = Number(process.env.SEED ?? 1);
const PLANTS = Number(process.env.CUT_PLANTS ?? rounds(10, 200));
/** It lowers a size limit below the QoS 0 frames of a process. */
const SIZES_SEED = 136;
const CHANGES = 4;
const PARTS = Object.keys(CHOICES) as (keyof Settings)[];

let hub: TestGateway;
const kinds = new Set<string>();
beforeAll(async () => {
  hub = await testGateway();
});
afterAll(() => hub.stop());

/** The NNG sink has one name here, whichever bridge serves it. */
function plain(party: string): string {
  return /^(?:nng|peers of bridge):(?:out|renamed)$/.test(party) ? 'sink' : party;
}

function stopped(before: Observed, after: Observed): string[] {
  const out = [...before.admitted].filter((party) => !after.admitted.has(party));
  const lost = [...before.deliveries].flatMap((delivery) => {
    const [payload, receiver] = JSON.parse(delivery) as string[];
    // The lockout of a client stands for what it sends and receives.
    const clients = [receiver, `client:${/(\w+)\|/.exec(payload)?.[1]}`].filter((party) => party !== 'sink');
    if (after.deliveries.has(delivery) || clients.some((party) => out.includes(party))) return [];
    return `${before.origins.get(payload)?.join(' ')} ${receiver}`;
  });
  return [...new Set([...out, ...lost])].sort();
}

function listed(cuts: readonly CutJson[], { admitted }: Observed): string[] {
  const lines = cuts.flatMap(({ kind, sources, topics, receivers }) => {
    if (kind === 'lockout') return sources.map(plain);
    // What the rule receives shows in its results. A bridge counts as a receiver for a while after its peer has gone.
    const seen = receivers
      .map(plain)
      .filter((party) => party !== 'rule:r' && (party !== 'sink' || admitted.has(party)));
    return sources.flatMap((source) => topics.flatMap((topic) => seen.map((party) => `${source} ${topic} ${party}`)));
  });
  return [...new Set(lines)].sort();
}

test.for([...new Set([SIZES_SEED, ...Array.from({ length: PLANTS }, (_, i) => FIRST_SEED + i)])])(
  'the dry run lists what plant %i stops delivering',
  async (seed) => {
    const random = new Random(seed);
    const plant = new Plant(random, hub, [await freePort(), await freePort()]);
    onTestFinished(() => plant.remove());
    const usual = (part: keyof Settings): string =>
      random.below(5) > 0 ? CHOICES[part][0] : random.pick(CHOICES[part]);
    let settings = Object.fromEntries(PARTS.map((part) => [part, usual(part)])) as Settings;
    await plant.site.start(plant.conf(settings));
    let before = await plant.observe();
    for (let step = 0; step < CHANGES; step++) {
      const parts = Array.from({ length: 1 + random.below(3) }, () => random.pick(PARTS));
      const change = Object.fromEntries(parts.map((part) => [part, random.pick(CHOICES[part])]));
      const story = JSON.stringify({ step, settings, change, actors: plant.actors }, null, 1);
      settings = { ...settings, ...change };
      if (plant.conf(settings).includes('127.0.0.2')) await needs('127.0.0.2');
      const dry = await plant.site.reload(plant.conf(settings), { dryRun: true });
      expect([dry, await plant.site.gateway.reload({})], story).toMatchObject([{ ok: true }, { ok: true }]);
      const cuts = (dry.ok ? dry.report?.cuts : []) as CutJson[];
      const after = await plant.observe();
      // The gateway remembers no refused subscription, which may later use up a limit, and no client without traffic.
      const isKnown = (line: string): boolean => !before.idle.has(line);
      if (before.refused === 0 || !String(change.limits).includes('max_subscriptions'))
        expect(listed(cuts, before).filter(isKnown), story).toEqual(stopped(before, after).filter(isKnown));
      for (const kind of cuts.length === 0 ? ['none'] : cuts.map(({ kind }) => kind)) kinds.add(kind);
      before = after;
    }
  },
);

test('the drawn changes include harmless ones and each kind of loss', () => {
  expect([...kinds]).toEqual(expect.arrayContaining(['lockout', 'lost', 'none', 'renamed']));
});
