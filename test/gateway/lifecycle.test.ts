// The order of prepare, commit, abort and stop, with parts that only record their calls.
import { expect, test } from 'vitest';
import { ResumedClock } from '../../src/core/base/clock.ts';
import { nullLog } from '../../src/core/base/log/log.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { CommitError, Lifecycle, type Part } from '../../src/gateway/lifecycle.ts';
import { FakeClock } from '../harness/clock.ts';

const loaded = () => loadConfig({ text: { text: '', dialect: 'hocon' } });
const REREAD = { reread: true };

function bench() {
  const calls: string[] = [];
  const state = { fails: '', hangs: '' };
  const call = async (what: string): Promise<void> => {
    calls.push(what);
    if (what === state.fails) throw new Error(what);
    if (what === state.hangs) await new Promise(() => {});
  };
  const part = (name: string): Part => ({
    name,
    reads: name === 'b' ? ['rules'] : undefined,
    prepare: async () => {
      await call(`prepare ${name}`);
      return { commit: () => call(`commit ${name}`), abort: () => call(`abort ${name}`) };
    },
    stop: () => call(`stop ${name}`),
  });
  const clock = new FakeClock();
  const lifecycle = new Lifecycle(['a', 'b', 'c'].map(part), { clock: new ResumedClock(clock), log: nullLog });
  return { lifecycle, clock, state, calls, taken: () => calls.splice(0).join(', ') };
}

test('a start that fails commits nothing and stops what it has made', async () => {
  const { lifecycle, state, taken } = bench();
  state.fails = 'prepare b';
  await expect(lifecycle.change(loaded(), REREAD)).rejects.toThrow('prepare b');
  await lifecycle.stop(0);
  expect(taken()).toBe('prepare a, prepare b, stop b, abort a, stop a');
});

test('a later change that fails, and a dry run, abort in reverse and stop nothing', async () => {
  const { lifecycle, state, taken } = bench();
  await lifecycle.change(loaded(), REREAD);
  expect(taken()).toBe('prepare a, prepare b, prepare c, commit a, commit b, commit c');
  await lifecycle.change(loaded(), { ...REREAD, dryRun: true });
  expect(taken()).toBe('prepare a, prepare b, prepare c, abort c, abort b, abort a');
  state.fails = 'prepare c';
  await expect(lifecycle.change(loaded(), REREAD)).rejects.toThrow('prepare c');
  expect(taken()).toBe('prepare a, prepare b, prepare c, abort b, abort a');
});

test('a change that rereads nothing passes by a part whose sections are the same', async () => {
  const { lifecycle, taken } = bench();
  const same = loaded();
  await lifecycle.change(same, REREAD);
  taken();
  await lifecycle.change(same, { reread: false });
  expect(taken()).toBe('prepare a, prepare c, commit a, commit c');
});

test('a commit that fails leaves no part prepared, and says so', async () => {
  const { lifecycle, state, taken } = bench();
  state.fails = 'commit a';
  await expect(lifecycle.change(loaded(), REREAD)).rejects.toBeInstanceOf(CommitError);
  expect(taken()).toMatch(/commit a, commit b, commit c$/);
});

test('a stop goes on past a part that hangs', async () => {
  const { lifecycle, clock, state, calls, taken } = bench();
  await lifecycle.change(loaded(), REREAD);
  taken();
  state.hangs = 'stop b';
  const stopped = lifecycle.stop(5000);
  await expect.poll(() => calls).toContain('stop b');
  clock.advance(10_000);
  await stopped;
  expect(taken()).toBe('stop c, stop b, stop a');
});
