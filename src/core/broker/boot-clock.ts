// Times of messages that stay right when the wall clock is set later, as it is on a board without a battery.
//
// A time is kept as a boot and the milliseconds since it, and a table says when each boot began by the wall clock.
// Setting the clock changes that row, and so corrects all the times of the boot, also after a restart. A boot whose
// clock was never set has no row, and its times stay unknown. No row is written until a bridge asks for times.
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { type Clock, PLAUSIBLE_MS } from '../base/clock.ts';
import { type ArrivalTime, EPOCH } from '../mqtt/arrival-time.ts';
import type { MessageTimes, StateTables } from './broker.ts';

const TABLE = 'boots';
const MOST_BOOTS = 1000;
/** A boot id is random, so its start is enough to tell it from the others. */
const BOOT_CHARACTERS = 8;
/** A smaller difference between two clocks may come from reading one after the other. */
const STEP_MS = 500;
/** Linux has room for 16 hardware clocks. The one with a battery is often not the first. */
const HARDWARE_CLOCKS: readonly string[] = Array.from({ length: 16 }, (_, i) => `/sys/class/rtc/rtc${i}/since_epoch`);

/** The files that tell whether the clock is set. */
export interface ClockFiles {
  exists(path: string): boolean;
  read(path: string): string;
}

const SYSTEM_FILES: ClockFiles = { exists: existsSync, read: (path) => readFileSync(path, 'utf8') };

/**
 * Unless a hardware clock has kept the time, systemd starts from the time of the last shutdown, which looks plausible
 * and is wrong. Source: systemd-timesyncd.service(8).
 */
function awaitsTimeServer(files: ClockFiles): boolean {
  const isWaiting = files.exists('/run/systemd/timesync') && !files.exists('/run/systemd/timesync/synchronized');
  return isWaiting && !HARDWARE_CLOCKS.some((path) => hasHardwareTime(files, path));
}

/** A hardware clock without a battery starts again in 1970 or 2000, or refuses to be read. */
function hasHardwareTime(files: ClockFiles, path: string): boolean {
  try {
    return Number(files.read(path)) * 1000 >= PLAUSIBLE_MS;
  } catch {
    return false;
  }
}

export class BootClock implements MessageTimes {
  private readonly boot: string;
  private readonly clock: Clock;
  private readonly tables: StateTables;
  private readonly files: ClockFiles;
  /** When this boot began by the wall clock, whether or not that is set. */
  private beganMs = Number.NaN;
  /** The wall clock less the monotonic one, at the last look(). */
  private offsetMs = Number.NEGATIVE_INFINITY;
  private keeps = false;
  /** Messages of the same millisecond share it. */
  private latest: ArrivalTime | null = null;

  constructor(clock: Clock, tables: StateTables, files: ClockFiles = SYSTEM_FILES) {
    this.clock = clock;
    this.tables = tables;
    this.files = files;
    this.boot = (clock.boot().id ?? randomUUID()).slice(0, BOOT_CHARACTERS);
  }

  keep(): void {
    if (this.keeps) return;
    this.keeps = true;
    this.look();
  }

  /** Call now and then, and at the end: the clock may be set while no message arrives. */
  refresh(): void {
    if (this.keeps) this.look();
  }

  now(): ArrivalTime {
    const wallMs = this.clock.now();
    if (Math.abs(wallMs - this.clock.mono() - this.offsetMs) > STEP_MS) this.look();
    const sinceMs = Math.round(wallMs - this.beganMs);
    if (this.latest?.sinceMs !== sinceMs) this.latest = { boot: this.boot, sinceMs };
    return this.latest;
  }

  wallMs({ boot, sinceMs }: ArrivalTime): number | null {
    if (boot === EPOCH) return sinceMs;
    // The clock may have been set just now.
    this.now();
    const began = this.tables.all.get(TABLE)?.get(boot);
    return began === undefined ? null : Number(began) + sinceMs;
  }

  /** Compares the clocks. The uptime includes a suspension, which is therefore not taken for a step. Reads files. */
  private look(): void {
    const { clock, tables, boot } = this;
    const wallMs = clock.now();
    const beganMs = Math.round(wallMs - clock.boot().uptimeMs);
    const storedMs = Number(tables.all.get(TABLE)?.get(boot));
    this.offsetMs = wallMs - clock.mono();
    // Times that have been taken count from the earlier value, so it stays unless the clock was set.
    this.beganMs = [storedMs, this.beganMs].find((earlierMs) => Math.abs(beganMs - earlierMs) <= STEP_MS) ?? beganMs;
    if (!this.keeps || this.beganMs === storedMs || wallMs < PLAUSIBLE_MS || awaitsTimeServer(this.files)) return;
    tables.put(TABLE, boot, String(this.beganMs));
    const newestFirst = [...(tables.all.get(TABLE) ?? [])].sort((a, b) => Number(b[1]) - Number(a[1]));
    for (const [old] of newestFirst.slice(MOST_BOOTS)) tables.delete(TABLE, old);
  }
}
