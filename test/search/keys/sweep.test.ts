// A sample of `make search NAME=keys`: the first mode of every block, every sixth other one, and the values of some
// keys.
import { afterAll, expect, test } from 'vitest';
import { hasOpenssl } from '../../harness/certificates.ts';
import { sampled } from '../../harness/rounds.ts';
import { hasCommit } from '../../upgrade/checkout.ts';
import { MODES } from './modes.ts';
import { reverse } from './reverse.ts';
import { openSubject, type Subject } from './subject.ts';
import { sweep } from './sweep.ts';
import { TRIALS, tryValue } from './values.ts';
import { World } from './world.ts';

/** A run ends as soon as all is read, so only a fault waits this long. */
const PATIENCE_MS = 60_000;
const RELEASE = '459f771d';

const [subject, world] = hasOpenssl() ? [await openSubject(), await World.open()] : [];
afterAll(async () => {
  await world?.close();
  subject?.remove();
});

async function faultsOf(of: Subject | undefined, name: string, patienceMs: number): Promise<string[]> {
  const [mode] = MODES.filter((one) => one.name === name);
  const verdicts = (of && world && (await sweep(of, world, mode, patienceMs))) ?? [];
  return verdicts.flatMap(({ key, outcome }) =>
    outcome === 'lost' || outcome === 'unread' ? `${key} ${outcome}` : [],
  );
}

const sample = MODES.filter(({ blocks }, i) => i % 6 === 0 || blocks[0] !== MODES[i - 1].blocks[0]);

test.skipIf(!hasOpenssl()).each(sampled(sample, 4).map(({ name }) => name))(
  'every key is read or named in %s (needs openssl)',
  async (name) => {
    expect(await faultsOf(subject, name, PATIENCE_MS)).toEqual([]);
  },
);

test.skipIf(!hasOpenssl()).each(['listeners.ssl.x: memory', 'http_server: https', 'bridges.mqtt.x: 3.1.1'])(
  'no peer notices the keys that are said to have no effect in %s (needs openssl)',
  async (name) => {
    const [mode] = MODES.filter((one) => one.name === name);
    const result = await reverse(subject as Subject, world as World, mode, PATIENCE_MS);
    expect(result?.faults).toEqual([]);
    expect(result?.compared).toBeGreaterThan(0);
  },
);

const VALUES = /^bridges.* remote_topic|^rules to|ip_addr|dialing/;
const TRIED = TRIALS.filter(({ key }) => VALUES.test(key));

test.skipIf(!hasOpenssl()).each(sampled(TRIED, 2))(
  'every notation works or is pointed out in $key (needs openssl)',
  { timeout: 300_000 },
  async (trial) => {
    const outcomes = new Set<string>();
    for (const value of trial.values)
      outcomes.add(await tryValue(subject as Subject, world as World, trial, value, PATIENCE_MS));
    expect(outcomes).toEqual(new Set(['works', 'pointed out']));
  },
);

test.skipIf(!hasOpenssl() || !hasCommit(RELEASE))(
  'both find the faults of 0.4.0 (needs the history, and no shallow clone)',
  async () => {
    const old = await openSubject(RELEASE);
    try {
      const faults = await faultsOf(old, 'bridges.nng.pub.x: listen tls+tcp://127.0.0.1:<own>', 0);
      expect(faults).toEqual(
        expect.arrayContaining(['bridges.nng.pub.*.tls.ca lost', 'bridges.nng.pub.*.tls.verify lost']),
      );
      expect(await tryValue(old, world as World, TRIALS[0], '<name>/{1}/{2}', 1000)).toBe('fails silently');
    } finally {
      old.remove();
    }
  },
);
