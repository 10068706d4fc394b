// The time at which a message arrived is right or unknown, whatever happens to the clock.
import { expect, test } from 'vitest';
import { BootClock, type ClockFiles } from '../../../src/core/broker/boot-clock.ts';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { FakeClock } from '../../harness/clock.ts';
import { Random } from '../../harness/random.ts';

/** What reading a hardware clock without a battery gives: 1970, 2000, or an error as if there were none. */
const STOPPED_CLOCKS: ClockFiles['read'][] = [
  () => '14\n',
  () => '946684814\n',
  () => {
    throw new Error('EINVAL');
  },
];

function kept(...parts: ConstructorParameters<typeof BootClock>): BootClock {
  const times = new BootClock(...parts);
  times.keep();
  return times;
}

test.each(['rtc0', 'rtc1', 'rtc2'])('a hardware clock that has kept the time needs no time server: %s', (name) => {
  const nowMs = Date.UTC(2026, 0, 1);
  const read = (path: string): string =>
    path.includes(`/${name}/`) ? `${nowMs / 1000}\n` : STOPPED_CLOCKS[path.includes('rtc0') ? 1 : 2](path);
  const files = { exists: (path: string) => !path.endsWith('synchronized'), read };
  const times = kept(new FakeClock(nowMs), new JournalTables(memoryJournal()), files);
  expect(times.wallMs(times.now())).toBe(nowMs);
});

test('a time is right if its boot ever had a set clock, and otherwise unknown', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const random = new Random(seed);
    const tables = new JournalTables(memoryJournal());
    const taken: { boot: string; sinceMs: number; trueMs: number }[] = [];
    const set = new Set<string>();
    let trueMs = Date.UTC(2026, 0, 1);
    for (const boot of ['a', 'b', 'c', 'd']) {
      // Either a board that starts in 1970, or one on which systemd restores the time of the shutdown.
      const restores = random.below(2) === 0;
      const clock = new FakeClock(restores ? trueMs : 0);
      const exists = (path: string): boolean => restores && (!path.endsWith('synchronized') || set.has(boot));
      const files = { exists, read: random.pick(STOPPED_CLOCKS) };
      clock.bootId = boot;
      trueMs += 86_400_000;
      let times = kept(clock, tables, files);
      for (let step = 0; step < 8; step++) {
        const event = random.pick(['wait', 'wait', 'suspend', 'restart', 'set']);
        const passedMs = 1000 + random.below(1_000_000);
        trueMs += passedMs;
        if (event === 'suspend') {
          clock.bootedMs += passedMs;
          clock.setWall(clock.now() + passedMs);
        } else clock.advance(passedMs);
        if (event === 'restart') times = kept(clock, tables, files);
        if (event === 'set') {
          clock.setWall(trueMs);
          set.add(boot);
        }
        const expected = taken.map((one) => (set.has(one.boot) ? one.trueMs : null));
        expect(taken.map((one) => times.wallMs(one))).toEqual(expected);
        taken.push({ ...times.now(), trueMs });
      }
    }
  }
});

test('nothing is stored until a bridge asks for times, and earlier times of this boot are then known', () => {
  const nowMs = Date.UTC(2026, 0, 1);
  const [clock, tables] = [new FakeClock(nowMs), new JournalTables(memoryJournal())];
  const times = new BootClock(clock, tables, { exists: () => false, read: () => '' });
  const early = times.now();
  clock.advance(60_000);
  times.refresh();
  expect(tables.all.size).toBe(0);
  times.keep();
  expect(times.wallMs(early)).toBe(nowMs);
});
