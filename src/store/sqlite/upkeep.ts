// Database maintenance in the writer thread. Measures the files, checkpoints while idle, releases free pages slowly (to
// limit flash wear), and reports when the store is full. Sources: https://www.sqlite.org/wal.html,
// /pragma.html#pragma_incremental_vacuum, proc(5) for /proc/.../io.
import { readFileSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { setTimeout as after } from 'node:timers';
import { roomIn } from '../../base/system/disk-room.ts';
import type { Space, WriterOptions } from '../journal/protocol.ts';
import type { Statement } from './driver.ts';
import type { OpenDatabase } from './open.ts';

/** After this idle time, a log at least a quarter full is checkpointed for the next burst. Longer than ack_delay. */
const IDLE_MS = 2000;
/** Free room of this size and a quarter of the file is given back, once it has not changed by as much for a while. */
const VACUUM_BYTES = 1024 * 1024;
const VACUUM_AFTER_MS = 5000;
/** A step is short, since commits wait for it. */
const VACUUM_STEP_BYTES = 1024 * 1024;
const VACUUM_PAUSE_MS = 50;
/** How often a full store checks for free space. */
const FULL_POLL_MS = 500;
/** Disk space reserved for acknowledgements and deletions: a tenth of the file system, at most 16 MB. */
const RESERVE_BYTES = 16 * 1024 * 1024;

/** The keeper's callbacks to the writer. */
export interface KeeperUser {
  tell(space: Space): void;
  /** False while the startup writes are outstanding; the store then counts as full. */
  mayTake(): boolean;
  /** Retries the startup writes. Throws SqliteError. */
  makeUp(): void;
}

export class Upkeep {
  private readonly path: string;
  private readonly options: WriterOptions;
  private readonly opened: OpenDatabase;
  private readonly user: KeeperUser;
  private readonly pages: Statement;
  private readonly freePages: Statement;
  private readonly checkpoint: Statement;
  private timer: NodeJS.Timeout | null = null;
  private full = false;
  private roomBytes = 0;
  private ioFile: string | null = '/proc/thread-self/io';
  private countedBytes = 0;
  private checkpoints = 0;
  private writtenAtCheckpoint = 0;
  private lastWorkMs = 0;
  /** The free room that has been waiting to be given back, and since when. */
  private spare: { readonly bytes: number; readonly sinceMs: number } | null = null;
  private vacuumTimer: NodeJS.Timeout | null = null;
  /** While checkpoints are suspended: the value of wal_autocheckpoint to go back to. */
  private suspended: number | null = null;

  constructor(opened: OpenDatabase, options: WriterOptions, user: KeeperUser) {
    this.path = resolve(options.path);
    this.options = options;
    this.opened = opened;
    this.user = user;
    this.pages = opened.db.prepare('PRAGMA page_count', true);
    this.freePages = opened.db.prepare('PRAGMA freelist_count', true);
    this.checkpoint = opened.db.prepare('PRAGMA wal_checkpoint(PASSIVE)', true);
    this.writtenAtCheckpoint = this.written();
  }

  /** Call after writing a batch of `bytes`. */
  worked(bytes: number): void {
    this.countedBytes += bytes;
    this.lastWorkMs = performance.now();
    if (this.timer === null) this.timer = after(() => this.idle(), IDLE_MS);
  }

  /** Call after a failed batch. */
  failed(): void {
    // A checkpointed log is reused from its start, which may be enough on a full disk.
    this.tryCheckpoint();
    this.watch();
  }

  space(): Space {
    const databaseBytes = this.read(this.pages) * this.opened.pageBytes;
    const freeBytes = this.read(this.freePages) * this.opened.pageBytes;
    const disk = this.judge(databaseBytes - freeBytes, freeBytes);
    return {
      databaseBytes,
      freeBytes,
      roomBytes: this.roomBytes,
      walBytes: this.walBytes(),
      writtenBytes: this.written(),
      checkpoints: this.checkpoints,
      full: this.full,
      ...disk,
    };
  }

  /** Reports if other programs have taken or freed a tenth of the room, and gives back what a drain has freed. */
  lookAround(): void {
    const before = this.roomBytes;
    const space = this.space();
    if (Math.abs(space.roomBytes - before) > before / 10) this.user.tell(space);
    else this.roomBytes = before;
    const { freeBytes, databaseBytes } = space;
    const nowMs = performance.now();
    if (freeBytes < VACUUM_BYTES || freeBytes * 4 < databaseBytes) this.spare = null;
    // A vacuum moves the pages in use, which a drain that goes on would free anyway and a new queue would need.
    else if (this.spare === null || Math.abs(freeBytes - this.spare.bytes) > VACUUM_BYTES)
      this.spare = { bytes: freeBytes, sinceMs: nowMs };
    else if (nowMs - this.spare.sinceMs >= VACUUM_AFTER_MS && this.vacuumTimer === null) this.vacuum();
  }

  /** Moves the whole log into the database file, which then stays unchanged. Throws if it cannot. */
  suspendCheckpoints(): void {
    const { db } = this.opened;
    if (Number(db.prepare('PRAGMA wal_checkpoint(TRUNCATE)', true).all([])[0][0]) !== 0)
      throw new Error('the write-ahead log cannot be checkpointed');
    this.suspended = Number(db.prepare('PRAGMA wal_autocheckpoint', true).all([])[0][0]);
    db.prepare('PRAGMA wal_autocheckpoint = 0', true).all([]);
  }

  resumeCheckpoints(): void {
    if (this.suspended === null) return;
    this.opened.db.prepare(`PRAGMA wal_autocheckpoint = ${this.suspended}`, true).all([]);
    this.suspended = null;
    this.watch();
  }

  /** Final checkpoint before closing, so that the database file holds everything. */
  finish(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    if (this.vacuumTimer !== null) clearTimeout(this.vacuumTimer);
    this.timer = null;
    this.opened.db.prepare('PRAGMA wal_checkpoint(TRUNCATE)', true).all([]);
  }

  private read(statement: Statement): number {
    try {
      return Number(statement.get([])?.[0] ?? 0);
    } catch {
      return 0;
    }
  }

  private walBytes(): number {
    return statSync(`${this.path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  }

  /** Bytes written by this thread; estimated as twice the batch bytes if the system does not count them. */
  private written(): number {
    if (this.ioFile !== null) {
      try {
        // write_bytes counts whole pages of the cache, as they reach the disk; some file systems do not count it.
        const counts = readFileSync(this.ioFile, 'utf8').matchAll(/^(?:wchar|write_bytes): (\d+)/gm);
        return Math.max(0, ...Array.from(counts, ([, bytes]) => Number(bytes)));
      } catch {
        this.ioFile = null;
      }
    }
    return this.countedBytes * 2;
  }

  /** With hysteresis: full at the limit, until usage drops to 95 % (disk: until 1.25 times the reserve is free). */
  private judge(usedBytes: number, freeBytes: number): Pick<Space, 'diskFull' | 'diskLimits'> {
    const limit = this.options.maxSize * (this.full ? 0.95 : 1);
    const disk = roomIn(dirname(this.path));
    const reserve = Math.min(RESERVE_BYTES, disk.totalBytes / 10) * (this.full ? 1.25 : 1);
    const spareBytes = disk.freeBytes - reserve;
    // Free pages inside the file are used first, but the write-ahead log needs the reserve.
    const diskFull = spareBytes < 0 && (freeBytes < reserve || spareBytes < -reserve / 2);
    this.full = usedBytes >= limit || diskFull || !this.user.mayTake();
    this.roomBytes = Math.max(0, Math.min(this.options.maxSize - usedBytes, spareBytes + freeBytes));
    if (this.full) this.watch();
    return { diskFull, diskLimits: spareBytes + freeBytes < this.options.maxSize - usedBytes };
  }

  /** Polls again soon, since nothing else would notice freed space. */
  private watch(): void {
    if (this.timer !== null) clearTimeout(this.timer);
    this.timer = after(() => this.idle(), FULL_POLL_MS);
  }

  private tryCheckpoint(): void {
    if (this.suspended !== null) return;
    try {
      this.checkpoint.all([]);
      this.checkpoints++;
      this.writtenAtCheckpoint = this.written();
    } catch {
      // A full disk: the log stays as it is, and is valid.
    }
  }

  private tryMakeUp(): void {
    try {
      this.user.makeUp();
    } catch {
      // Still no room.
    }
  }

  private idle(): void {
    this.timer = null;
    const restMs = performance.now() - this.lastWorkMs;
    if (this.full) {
      this.tryCheckpoint();
      this.tryMakeUp();
      this.user.tell(this.space());
      return;
    }
    if (restMs < IDLE_MS) {
      this.timer = after(() => this.idle(), IDLE_MS);
      return;
    }
    if (this.written() - this.writtenAtCheckpoint >= this.options.checkpointBytes / 4) {
      this.tryCheckpoint();
      this.user.tell(this.space());
    }
  }

  /** Gives the free pages back in steps; the files shrink with the checkpoint after the last. */
  private vacuum(): void {
    const { db, pageBytes } = this.opened;
    this.vacuumTimer = null;
    if (this.suspended !== null || !this.user.mayTake()) return;
    try {
      const before = this.read(this.freePages);
      db.exec(`PRAGMA incremental_vacuum(${VACUUM_STEP_BYTES / pageBytes})`);
      const left = this.read(this.freePages);
      if (left > 0 && left < before) this.vacuumTimer = after(() => this.vacuum(), VACUUM_PAUSE_MS);
      else {
        db.prepare('PRAGMA wal_checkpoint(TRUNCATE)', true).all([]);
        this.user.tell(this.space());
      }
    } catch {
      // The next look tries again.
    }
  }
}
