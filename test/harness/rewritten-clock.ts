// Steps the wall clock of one process by preloading libfaketime; the monotonic clock is unaffected. Used by chaos.ts.
// Null if the library is not installed.
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { tempFolder } from './folders.ts';

const PLACES = ['x86_64-linux-gnu', 'aarch64-linux-gnu', 'arm-linux-gnueabihf'].map(
  (triplet) => `/usr/lib/${triplet}/faketime/libfaketimeMT.so.1`,
);

export interface Rewritten {
  readonly env: NodeJS.ProcessEnv;
  /** Sets the clock's offset. */
  set(offsetMs: number): void;
  remove(): void;
}

export function rewrittenClock(): Rewritten | null {
  const library = PLACES.find((place) => existsSync(place));
  if (library === undefined) return null;
  const folder = tempFolder();
  const file = path.join(folder, 'offset');
  const set = (offsetMs: number): void =>
    writeFileSync(file, `${offsetMs < 0 ? '' : '+'}${Math.round(offsetMs / 1000)}s\n`);
  set(0);
  return {
    env: {
      LD_PRELOAD: library,
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_NO_CACHE: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
      DONT_FAKE_MONOTONIC: '1',
      FAKETIME_DONT_RESET: '1',
    },
    set,
    remove: () => rmSync(folder, { recursive: true, force: true }),
  };
}

/** The environment of a process whose clocks and timers all run `speed` times as fast. Throws without libfaketime. */
export function fastClock(speed: number): NodeJS.ProcessEnv {
  const library = PLACES.find((place) => existsSync(place));
  if (library === undefined) throw new Error('libfaketime is missing: apt-get install faketime');
  return { LD_PRELOAD: library, FAKETIME: `+0 x${speed}`, FAKETIME_DONT_FAKE_MONOTONIC: '0' };
}
