// Database maintenance in the writer thread. Measures the files, checkpoints while idle, releases free pages slowly (to
// limit flash wear), and reports when the store is full. Sources: https://www.sqlite.org/wal.html,
// /pragma.html#pragma_incremental_vacuum, proc(5) for /proc/.../io.
import { readFileSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { setTimeout as after } from 'node:timers';
import { roomIn } from '../../base/system/disk-room.ts';
import { REOPEN_PART, type Space, type WriterOptions } from '../journal/protocol.ts';
import type { Statement } from './driver.ts';
import type { OpenDatabase } from './open.ts';

/**
 * After this long without a write, the write-ahead log is checkpointed if it is at least a quarter full, so that the
 * next burst does not wait for that. It is longer than ack_delay, so the pause between two batches does not count.
 */
const IDLE_MS = 2000;
/**
 * Free pages are returned to the file system once they make up VACUUM_BYTES and a quarter of the file, and their total
 * has changed by no more than VACUUM_BYTES for VACUUM_AFTER_MS.
 */
const VACUUM_BYTES = 1024 * 1024;
const VACUUM_AFTER_MS = 5000;
/** A vacuum runs in small steps, because it blocks commits. */
const VACUUM_STEP_BYTES = 1024 * 1024;
const VACUUM_PAUSE_MS = 50;
/** How often a full store checks for free space. */
const FULL_POLL_MS = 500;
/** Disk space reserved for acknowledgements and deletions: a tenth of the file system, at most 16 MB. */
const RESERVE_BYTES = 16 * 1024 * 1024;

/** What the maintenance needs from the writer (worker.ts). */
export interface UpkeepUser {
  reportSpace(space: Space): void;
  /** False until the startup writes, such as a migration, are committed. The store counts as full until then. */
  isPrepared(): boolean;
  /** Retries the startup writes. Throws SqliteError. */
  commitStartupWrites(): void;
}

export class Upkeep {
  private readonly path: string;
  private readonly options: WriterOptions;
  private readonly opened: OpenDatabase;
  private readonly user: UpkeepUser;
  private readonly pages: Statement;
  private readonly freePages: Statement;
  private readonly checkpoint: Statement;
  private timer: NodeJS.Timeout | null = null;
  private full = false;
  private roomBytes = 0;
  /** The size of the write-ahead log, and what the disk has left for it. */
  private logRoomBytes = Number.POSITIVE_INFINITY;
  private ioFile: string | null = '/proc/thread-self/io';
  private countedBytes = 0;
  private checkpoints = 0;
  private writtenAtCheckpoint = 0;
  private lastWorkMs = 0;
  /** The size of the free pages that a vacuum would release, and since when it has been steady. */
  private reclaimable: { readonly bytes: number; readonly sinceMs: number } | null = null;
  private vacuumTimer: NodeJS.Timeout | null = null;
  /** While checkpoints are suspended: the value of wal_autocheckpoint to go back to. */
  private suspended: number | null = null;

  constructor(opened: OpenDatabase, options: WriterOptions, user: UpkeepUser) {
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
    const { logRoomBytes } = this;
    // Checkpoints make the log begin again. On a tight disk, it must not grow into the room that queues count on.
    const isTight = logRoomBytes < 2 * this.options.checkpointBytes;
    if (isTight && this.written() - this.writtenAtCheckpoint >= logRoomBytes / 2) this.tryCheckpoint();
  }

  /** Call after a failed batch. */
  failed(): void {
    // A checkpointed log is reused from its start, so the batch may then fit even on a full disk.
    this.tryCheckpoint();
    this.pollSoon();
  }

  space(): Space {
    const databaseBytes = this.read(this.pages) * this.opened.pageBytes;
    const freeBytes = this.read(this.freePages) * this.opened.pageBytes;
    const walBytes = this.sizeOf(`${this.path}-wal`);
    const disk = this.updateFullness(databaseBytes - freeBytes, freeBytes, walBytes);
    return {
      databaseBytes,
      freeBytes,
      roomBytes: this.roomBytes,
      walBytes,
      writtenBytes: this.written(),
      checkpoints: this.checkpoints,
      full: this.full,
      ...disk,
    };
  }

  /**
   * Call periodically. Reports the available space if it has changed by a tenth, since other programs use the disk too.
   * Starts a vacuum if one is due.
   */
  checkSpace(): void {
    const before = this.roomBytes;
    const space = this.space();
    if (Math.abs(space.roomBytes - before) > before / 10) this.user.reportSpace(space);
    else this.roomBytes = before;
    const { freeBytes, databaseBytes } = space;
    const nowMs = performance.now();
    if (freeBytes < VACUUM_BYTES || freeBytes * 4 < databaseBytes) this.reclaimable = null;
    // Wait while the free space changes. A vacuum would copy pages that a shrinking queue is about to free, or release
    // pages that a growing queue is about to need.
    else if (this.reclaimable === null || Math.abs(freeBytes - this.reclaimable.bytes) > VACUUM_BYTES)
      this.reclaimable = { bytes: freeBytes, sinceMs: nowMs };
    else if (nowMs - this.reclaimable.sinceMs >= VACUUM_AFTER_MS && this.vacuumTimer === null) this.vacuum();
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
    this.pollSoon();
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

  private sizeOf(path: string): number {
    return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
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

  /**
   * The store is full when it reaches max_size, or when the disk has only the reserve left. To avoid flapping, it stays
   * full until it is below 95 % of max_size and the disk has 1.25 times the reserve free.
   */
  private updateFullness(
    usedBytes: number,
    freeBytes: number,
    walBytes: number,
  ): Pick<Space, 'diskFull' | 'diskLimits'> {
    const limit = this.options.maxSize * (this.full ? REOPEN_PART : 1);
    const disk = roomIn(dirname(this.path));
    const reserve = Math.min(RESERVE_BYTES, disk.totalBytes / 10) * (this.full ? 1.25 : 1);
    const spareBytes = disk.freeBytes - reserve;
    // Free pages inside the file are used first, but the write-ahead log needs the reserve.
    const diskFull = spareBytes < 0 && (freeBytes < reserve || spareBytes < -reserve / 2);
    this.full = usedBytes >= limit || diskFull || !this.user.isPrepared();
    // New pages are only in the log at first. The next checkpoint needs room for them in the file too.
    const leftBytes = spareBytes - Math.max(0, usedBytes + freeBytes - this.sizeOf(this.path));
    this.roomBytes = Math.max(0, Math.min(this.options.maxSize - usedBytes, leftBytes + freeBytes));
    this.logRoomBytes = walBytes + Math.max(0, leftBytes);
    if (this.full) this.pollSoon();
    return { diskFull, diskLimits: leftBytes + freeBytes < this.options.maxSize - usedBytes };
  }

  /** Polls again soon, since nothing else would notice freed space. */
  private pollSoon(): void {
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
      // The disk is probably full. The log remains valid without a checkpoint.
    }
  }

  private retryStartupWrites(): void {
    try {
      this.user.commitStartupWrites();
    } catch {
      // The disk is still full, so the next poll tries again.
    }
  }

  private idle(): void {
    this.timer = null;
    const idleMs = performance.now() - this.lastWorkMs;
    if (this.full) {
      this.tryCheckpoint();
      this.retryStartupWrites();
      this.user.reportSpace(this.space());
      return;
    }
    if (idleMs < IDLE_MS) {
      this.timer = after(() => this.idle(), IDLE_MS);
      return;
    }
    if (this.written() - this.writtenAtCheckpoint >= this.options.checkpointBytes / 4) {
      this.tryCheckpoint();
      this.user.reportSpace(this.space());
    }
  }

  /** Releases the free pages in steps. The files shrink only at the checkpoint that follows the last step. */
  private vacuum(): void {
    const { db, pageBytes } = this.opened;
    this.vacuumTimer = null;
    if (this.suspended !== null || !this.user.isPrepared()) return;
    try {
      const before = this.read(this.freePages);
      db.exec(`PRAGMA incremental_vacuum(${VACUUM_STEP_BYTES / pageBytes})`);
      const left = this.read(this.freePages);
      if (left > 0 && left < before) this.vacuumTimer = after(() => this.vacuum(), VACUUM_PAUSE_MS);
      else {
        db.prepare('PRAGMA wal_checkpoint(TRUNCATE)', true).all([]);
        this.user.reportSpace(this.space());
      }
    } catch {
      // The next call of checkSpace() tries again.
    }
  }
}
