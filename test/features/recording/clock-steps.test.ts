// What a step of the wall clock does to recorded messages, metrics and events.
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ClockSteps } from '../../../src/features/recording/clock-steps.ts';
import { Bounds, openArchive } from '../../../src/features/recording/file.ts';
import { Past } from '../../../src/features/recording/past.ts';
import { Recordings } from '../../../src/features/recording/recordings.ts';
import { tempFolder } from '../../harness/folders.ts';

const DAY_MS = 86_400_000;
const KEEP_MS = 7 * DAY_MS;
const TODAY_MS = Date.UTC(2026, 0, 1);

function archive(wallMs: number) {
  const { db } = openArchive(path.join(tempFolder(), 'archive.db'), false);
  onTestFinished(() => db.close());
  const clock = { wallMs, uptimeMs: 0 };
  const recordings = new Recordings(db);
  const bounds = new Bounds(db, { keepMs: KEEP_MS, maxBytes: 0 });
  let steps = new ClockSteps(db, () => ({ ...clock }));
  return {
    clock,
    past: new Past(db),
    corrected: (timeMs: number) => steps.corrected(timeMs),
    restart: () => {
      steps = new ClockSteps(db, () => ({ ...clock }));
    },
    pass: (ms: number) => Object.assign(clock, { wallMs: clock.wallMs + ms, uptimeMs: clock.uptimeMs + ms }),
    record: (topic: string) => {
      steps.notice();
      const [times, flags, ends] = [Float64Array.of(clock.wallMs), Uint8Array.of(0), Uint32Array.of(0)];
      recordings.write({ times, flags, ends, topics: [topic], payloads: Buffer.alloc(0), extras: ['{}'] });
    },
    /** Prunes, then lists what is left below t/, which is found through the blocks. */
    kept: (from = 0): [string, number][] => {
      steps.notice();
      while (bounds.prune(steps.ageingMs(KEEP_MS), steps.outlasted(KEEP_MS)));
      const query = { filter: 't/+', from, to: 2 * TODAY_MS, limit: 100, newestFirst: false, after: null };
      return recordings.messages(query).rows.map(({ topic, time }) => [topic, time]);
    },
  };
}

test('what was recorded in 1970 gets its true time when the clock is set, and ages from then', () => {
  const { clock, past, pass, record, kept, corrected } = archive(5000);
  record('t/early');
  past.writeEvents([{ time: 5000, kind: 'log', level: 'info', text: 'ready', fields: '{}' }]);
  past.writeFigures([{ level: 10, time: 5000, values: { clients: 3 } }]);
  pass(60_000);
  clock.wallMs = TODAY_MS;
  const thenMs = TODAY_MS - 60_000;
  expect(kept(thenMs)).toEqual([['t/early', thenMs]]);
  expect(corrected(64_000)).toBe(TODAY_MS - 1000);
  expect(past.figures(['clients'], thenMs, TODAY_MS, 10_000).times).toEqual([thenMs]);
  expect(past.events({ from: thenMs, to: TODAY_MS, kinds: [], search: '', limit: 9, before: 0 }).rows).toHaveLength(1);
  pass(KEEP_MS);
  expect(kept()).toEqual([]);
});

test('messages of an earlier run whose clock was never set stay until they must be too old', () => {
  const { clock, pass, record, kept, restart } = archive(5000);
  record('t/undated');
  clock.wallMs = TODAY_MS;
  restart();
  record('t/dated');
  pass(KEEP_MS - 1);
  expect(kept().map(([topic]) => topic)).toEqual(['t/undated', 't/dated']);
  restart();
  pass(2);
  expect(kept()).toEqual([]);
});

test('a step forward from the time of the last shutdown does not age what was just recorded', () => {
  const { clock, pass, record, kept } = archive(TODAY_MS);
  record('t/a');
  clock.wallMs += 90 * DAY_MS;
  expect(kept()).toEqual([['t/a', TODAY_MS]]);
  pass(KEEP_MS - 1);
  expect(kept()).toHaveLength(1);
  pass(2);
  expect(kept()).toEqual([]);
});
