// The writer thread's side of a backup: serves the database file, piece by piece, between batches. After a checkpoint
// the file holds every commit, and it stays unchanged for as long as checkpoints are suspended; new commits go to the
// write-ahead log. Sources: https://www.sqlite.org/wal.html, /howtocorrupt.html (section 2.2).
import { fstatSync, openSync, readSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { MessagePort } from 'node:worker_threads';
import { errorText } from '../../base/errors.ts';
import { roomIn } from '../../base/system/disk-room.ts';
import type { BackupReply } from '../journal/protocol.ts';
import { type CopyMarker, prepareCopyMark } from './copy-mark.ts';
import type { Database } from './driver.ts';
import type { Upkeep } from './upkeep.ts';

/** A batch waits for at most one such read. */
const PIECE_BYTES = 256 * 1024;
const LOOK_MS = 250;
const STALL_MS = 30_000;
const DEADLINE_MS = 3_600_000;
/** The log may grow by this much, or by half the free disk space. It has to be checkpointed afterwards. */
const LOG_BYTES = 1024 ** 3;

export class BackupSource {
  private readonly path: string;
  private readonly upkeep: Upkeep;
  /** Stays open until the thread ends: closing any descriptor of the file would release SQLite's lock on it. */
  private fd: number | null = null;
  private running: { readonly port: MessagePort; readonly timer: NodeJS.Timeout } | null = null;

  constructor(path: string, upkeep: Upkeep) {
    this.path = path;
    this.upkeep = upkeep;
  }

  /** Answers with the size, then each message on `port` with the next piece, until the port is closed. */
  serve(port: MessagePort, db: Database): void {
    if (this.running !== null) {
      refuseBackup(port, 'another backup is running');
      return;
    }
    try {
      this.fd ??= openSync(this.path, 'r');
      const mark = prepareCopyMark(db);
      this.upkeep.suspendCheckpoints();
      this.begin(port, this.fd, mark);
    } catch (error) {
      this.upkeep.resumeCheckpoints();
      refuseBackup(port, errorText(error));
    }
  }

  /** Ends the running backup, if there is one. `problem` is null if it is complete or its reader has left. */
  end(problem: string | null): void {
    const { running } = this;
    if (running === null) return;
    this.running = null;
    clearInterval(running.timer);
    this.upkeep.resumeCheckpoints();
    if (problem === null) running.port.close();
    else refuseBackup(running.port, problem);
  }

  private begin(port: MessagePort, fd: number, mark: CopyMarker): void {
    const { size, mtimeMs } = fstatSync(fd);
    const logBytes = Math.min(LOG_BYTES, roomIn(dirname(this.path)).freeBytes / 2);
    const startMs = performance.now();
    let [askedMs, position] = [startMs, 0];
    const guarded = (step: () => void) => (): void => {
      try {
        if (this.running?.port === port) step();
      } catch (error) {
        this.end(errorText(error));
      }
    };
    const look = (): void => {
      if (statSync(`${this.path}-wal`).size > logBytes) this.end('too much was written while it ran');
      else if (performance.now() - askedMs > STALL_MS) this.end('its reader has stalled');
      else if (performance.now() - startMs > DEADLINE_MS) this.end('it took more than an hour');
    };
    const next = (): void => {
      askedMs = performance.now();
      const piece = new Uint8Array(Math.min(PIECE_BYTES, size - position));
      if (readSync(fd, piece, 0, piece.length, position) < piece.length || fstatSync(fd).mtimeMs !== mtimeMs) {
        this.end('the database file has changed');
        return;
      }
      mark(piece, position);
      position += piece.length;
      port.postMessage({ kind: 'piece', piece } satisfies BackupReply, [piece.buffer]);
      if (position === size) this.end(null);
    };
    this.running = { port, timer: setInterval(guarded(look), LOOK_MS) };
    port.on('message', guarded(next));
    port.on(
      'close',
      guarded(() => this.end(null)),
    );
    port.postMessage({ kind: 'begun', bytes: size } satisfies BackupReply);
  }
}

export function refuseBackup(port: MessagePort, text: string): void {
  port.postMessage({ kind: 'failed', text } satisfies BackupReply);
  port.close();
}
