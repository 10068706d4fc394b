// The cutoff of `keep` under drawn reboots and steps of the clock, judged by the true age of rows.
import { expect, it } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { Ageing } from '../../../src/features/tables/ageing.ts';
import { FakeClock } from '../../harness/clock.ts';
import { Random } from '../../harness/random.ts';

const DAY_MS = 24 * 3_600_000;
const KEEP_MS = 90 * DAY_MS;

class Box {
  readonly state = new JournalTables(memoryJournal());
  clock = new FakeClock(Date.UTC(2027, 0, 1));
  private boots = 0;

  /** How many days the cutoff lies before the clock. */
  get keptDays(): number {
    this.ageing.advance();
    return (this.clock.now() - this.ageing.limit().cutoffMs) / DAY_MS;
  }

  get ageing(): Ageing {
    return new Ageing('t', KEEP_MS, this.clock, this.state);
  }

  run(days: number): number {
    this.clock.advance(days * DAY_MS);
    return this.keptDays;
  }

  set(byDays: number): number {
    this.clock.setWall(this.clock.now() + byDays * DAY_MS);
    return this.keptDays;
  }

  reboot(shownDays: number): number {
    this.clock = new FakeClock(this.clock.now() + shownDays * DAY_MS);
    this.clock.bootId = String(++this.boots);
    return this.keptDays;
  }
}

it('leaves a step out of all ages until keep has passed, also across reboots', () => {
  const box = new Box();
  expect([box.run(1), box.set(400), box.reboot(1), box.run(88), box.run(2)]).toEqual([90, 490, 490, 490, 90]);
});

it('takes a long gap between two boots for a step, and a short one for real', () => {
  const box = new Box();
  expect([box.run(1), box.reboot(3), box.reboot(3650), box.set(-3650)]).toEqual([90, 90, 3740, 90]);
});

it('is not put off by a board that begins each boot in 1970', () => {
  const box = new Box();
  box.run(1);
  const nowDays = box.clock.now() / DAY_MS;
  expect([box.reboot(-nowDays), box.set(nowDays + 1)]).toEqual([90, 90]);
});

it('takes the setting of a clock that is years behind for a step', () => {
  const box = new Box();
  box.clock.setWall(Date.UTC(2022, 0, 1));
  expect([box.run(1), box.set(1800)]).toEqual([90, 1890]);
});

it('keeps a bounded age and note on a board whose clock stands still every night', () => {
  const box = new Box();
  box.run(1);
  for (let day = 0; day < 1000; day++) {
    box.reboot(0);
    box.set(0.5);
    expect(box.run(0.5)).toBeLessThan(2.1 * 90);
  }
  expect(box.state.all.get('table-ages')?.get('t')?.length).toBeLessThan(1500);
});

it('never lets a step forward delete a row that is younger than most of keep', () => {
  const random = new Random(Number(process.env.SEED ?? 1));
  for (let round = 0; round < 50; round++) {
    const box = new Box();
    const rows: { shownMs: number; day: number }[] = [];
    for (let day = 0; day < 300; day++) {
      const cutoffMs = box.clock.now() - box.keptDays * DAY_MS;
      rows.push({ shownMs: box.clock.now(), day });
      expect(rows.find(({ shownMs }) => shownMs >= cutoffMs)?.day).toBeLessThanOrEqual(Math.max(0, day - 85));
      box.run(1);
      if (random.below(20) === 0) box.set(random.below(500));
      if (random.below(20) === 0) box.reboot(random.pick([0, 100, 4000]));
    }
  }
});

it('calls a mark old only when keep has passed, whatever the clock shows, and does so in the end', () => {
  const random = new Random(Number(process.env.SEED ?? 1));
  const today = (day: number): number => Date.UTC(2027, 0, 1 + day);
  for (let round = 0; round < 20; round++) {
    const box = new Box();
    // Some boards never learn the date.
    const shownMs = (day: number): number =>
      round % 5 === 0 ? 0 : random.pick([0, today(day - 20), today(day - 900), today(day)]);
    for (let day = 0; day < 300; day++) {
      const event = day === 0 ? 0 : random.below(10);
      if (event === 0) box.reboot((shownMs(day) - box.clock.now()) / DAY_MS);
      else if (event === 1) box.set((shownMs(day) - box.clock.now()) / DAY_MS);
      box.ageing.mark({ serial: String(day), row: null });
      const { mark, isMarkOld } = box.ageing.limit();
      if (isMarkOld) expect(day - Number(mark?.serial)).toBeGreaterThanOrEqual(90);
      expect(day - Number(mark?.serial)).toBeLessThan(180);
      box.run(1);
    }
  }
});
