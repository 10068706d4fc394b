// `tidegate doctor`, files: writable folders, readable files, permissions, disk speed. Writes one small temporary file
// next to the store.
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  openSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { isInMemory, roomIn } from '../../../core/base/system/disk-room.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import type { Config, Loaded } from '../../../gateway/config/config.ts';
import { isRead, namedFiles } from '../../../gateway/config/named-files.ts';
import { type Finding, Findings, sizeWords } from './finding.ts';
import { flashUnder } from './flash.ts';
import { existingFolder } from './sandbox.ts';
import type { DeniedFile, ServiceView } from './service-files.ts';

/** Write count, write size and time limit of the speed test. */
const WRITES = 30;
const WRITE_BYTES = 4096;
const SPEED_MS = 3000;
/** Commit latency at which QoS 1 publishers slow down noticeably. */
const SLOW_MS = 25;

export const OWN_FOLDER = "choose a path in a folder that is only for the gateway's data, and belongs to its user";

/** Why this user lacks that access; null if it does not. */
export function may(path: string, mode: number): string | null {
  try {
    accessSync(path, mode);
    return null;
  } catch (error) {
    return systemErrorText(error);
  }
}

export function isDenied(denied: readonly DeniedFile[], key: string): boolean {
  return denied.some((one) => one.key === key);
}

/** The service may be denied what this user can use. */
export function checkFiles({ config, tree }: Loaded, { cwd, denied, isSandboxKnown }: ServiceView): Finding[] {
  const found = new Findings('files');
  if (!isSandboxKnown) found.skip("not checked: the paths that the service's unit allows; only root can ask systemd");
  for (const { key, problem, advice } of denied) found.fail(`${key}: ${problem}`, advice);
  const { persistence, log } = config;
  const writable = (key: string, folder: string): void => {
    if (isDenied(denied, key)) return;
    const place = existingFolder(folder);
    const error = may(place, constants.W_OK | constants.X_OK);
    if (error === null) found.ok(`${key}: ${folder} can be written`);
    else found.fail(`${key}: ${place}: ${error}`, OWN_FOLDER);
  };
  if (persistence.enable) writable('persistence.path', resolve(cwd, dirname(persistence.path)));
  if (log.to.includes('file')) writable('log.dir', resolve(cwd, log.dir));
  for (const { key, path, use } of namedFiles(tree).filter((file) => file.isUsed && isRead(file))) {
    if (isDenied(denied, key)) continue;
    const file = resolve(cwd, path);
    const error = may(file, constants.R_OK);
    if (error !== null) found.fail(`${key}: ${file}: ${error}`, 'correct the path, or let the gateway read the file');
    else if (use !== 'read' && (statSync(file).mode & 0o007) !== 0)
      found.warn(`${key}: ${file} can be read by every user of this machine`, `chmod o= ${file}`);
    else found.ok(`${key}: ${file} can be read`);
  }
  return found.list;
}

export function checkDisk({ persistence, broker }: Config, cwd: string): Finding[] {
  const found = new Findings('disk');
  if (!persistence.enable) {
    // That engine refuses `persistence`.
    const key = broker.engine === 'aedes' ? 'broker.redis' : 'persistence.path';
    if (broker.redis !== null) found.ok('sessions are kept in Redis');
    else found.warn('persistence is off: nothing survives a restart', `set ${key}, unless this is intended`);
    return found.list;
  }
  const folder = existingFolder(resolve(cwd, dirname(persistence.path)));
  const free = roomIn(folder).freeBytes;
  if (isInMemory(folder))
    found.warn(`${folder} is in memory: a reboot or a power cut loses the store`, 'set persistence.path to a disk');
  if (persistence.url === '') wear(folder, persistence, found);
  const limit = persistence.maxSize;
  if (free < 64 * 1024 * 1024)
    found.fail(`${sizeWords(free)} are free at ${folder}`, 'free some space, or use another disk');
  else if (limit > free)
    found.warn(
      `${sizeWords(free)} are free at ${folder}, persistence.max_size is ${sizeWords(limit)}`,
      'lower persistence.max_size, so that the disk stays usable for others when the store is full',
    );
  else if (Number.isFinite(free)) found.ok(`${sizeWords(free)} are free at ${folder}`);
  speed(folder, persistence.sync, found);
  return found.list;
}

function wear(folder: string, { sync, ackDelayMs }: Config['persistence'], found: Findings): void {
  const flash = flashUnder(folder);
  if (flash === null) return;
  const text = `${folder} is on ${flash.kind} (${flash.name}), which writing wears out`;
  if (sync === 'ack' && ackDelayMs === 0) found.warn(text, 'set persistence.ack_delay, so that messages share commits');
  else found.ok(`${text}; \`tidegate ctl store\` shows the bytes a day`);
}

function speed(folder: string, sync: string, found: Findings): void {
  const file = join(folder, `.tidegate-doctor-${process.pid}`);
  try {
    const times = timeWrites(file);
    const median = times[Math.floor(times.length / 2)];
    const worst = times[times.length - 1];
    const spread = `median of ${times.length}, at most ${worst.toFixed(1)} ms`;
    const text = `a write reaches the disk in ${median.toFixed(1)} ms (${spread})`;
    if (median < SLOW_MS || sync !== 'ack') found.ok(text);
    else {
      const advice =
        'each QoS 1 acknowledgement waits for it: a faster disk, or persistence.sync = "interval", ' +
        'which may lose the last interval in a power cut';
      found.warn(text, advice);
    }
  } catch (error) {
    found.fail(`${folder}: ${systemErrorText(error)}`, 'the store cannot be written there');
  } finally {
    if (existsSync(file)) rmSync(file);
  }
}

/** Milliseconds of each write, ascending. */
function timeWrites(file: string): number[] {
  const bytes = Buffer.alloc(WRITE_BYTES, 0x5a);
  const fd = openSync(file, 'wx', 0o600);
  const times: number[] = [];
  try {
    const endMs = performance.now() + SPEED_MS;
    for (let i = 0; i < WRITES && (i === 0 || performance.now() < endMs); i++) {
      const startedMs = performance.now();
      writeSync(fd, bytes);
      fdatasyncSync(fd);
      times.push(performance.now() - startedMs);
    }
  } finally {
    closeSync(fd);
  }
  return times.sort((a, b) => a - b);
}
