// A log file that is rotated by size, or by another program followed by reopen(). Only open() throws: later failures
// are reported, and writing goes on in the file that is open.
import { existsSync, fstatSync, mkdirSync, openSync, renameSync } from 'node:fs';
import path from 'node:path';
import { errorText } from '../errors.ts';
import type { Cell } from '../metrics.ts';
import { isDamageError, isDiskError } from '../system/system-error.ts';
import { LineWriter, MAX_WAITING_CHARS } from './line-writer.ts';

/** Group-readable but not world-readable: logs contain addresses and client ids. */
const FILE_MODE = 0o640;

export interface LogRotation {
  /** Bytes at which the file becomes <file>.1, then <file>.2 and so on; 0 = never. */
  readonly size: number;
  /** Old files kept; at least one is. */
  readonly count: number;
}

export class LogFile {
  rotation: LogRotation;
  private readonly file: string;
  private readonly report: (text: string) => void;
  private readonly lost: Cell | undefined;
  private writer: LineWriter | null = null;
  private sizeBytes = 0;
  /** Why its disk has not let the file be opened so far. Each line tries again. */
  private diskFault: string | null = null;

  /** @param lost counts the lines that were not written */
  constructor(file: string, rotation: LogRotation, onError: (text: string) => void, lost?: Cell) {
    this.file = path.resolve(file);
    this.rotation = rotation;
    this.report = (text) => onError(`${this.file}: ${text}`);
    this.lost = lost;
  }

  /** Why lines are being lost; null if they are not. */
  get problem(): string | null {
    return this.writer?.problem ?? this.diskFault;
  }

  /** Throws the system's error, so that a wrong path or permission fails the start. A failed disk does not. */
  open(): void {
    try {
      this.openFile();
    } catch (error) {
      if (!isDiskError(error) || (!isDamageError(error) && !existsSync(path.dirname(this.file)))) throw error;
      this.diskFault = `cannot open: ${errorText(error)}`;
      this.report(this.diskFault);
    }
  }

  private openFile(): void {
    mkdirSync(path.dirname(this.file), { recursive: true });
    const fd = openSync(this.file, 'a', FILE_MODE);
    this.close();
    this.sizeBytes = fstatSync(fd).size;
    this.writer = new LineWriter(fd, MAX_WAITING_CHARS, this.report, this.lost);
  }

  reopen(): void {
    try {
      this.openFile();
    } catch (error) {
      if (this.diskFault === null) this.report(`cannot open: ${errorText(error)}`);
    }
  }

  write(line: string): void {
    if (this.diskFault !== null) this.reopen();
    if (this.diskFault !== null && this.lost !== undefined) this.lost.value++;
    if (this.writer === null) return;
    const bytes = Buffer.byteLength(line);
    if (this.rotation.size > 0 && this.sizeBytes > 0 && this.sizeBytes + bytes > this.rotation.size) this.rotate();
    this.sizeBytes += bytes;
    this.writer.write(line);
  }

  /** Resolves when no write is under way; flush() and close() could overtake one. */
  async idle(): Promise<void> {
    await this.writer?.idle();
  }

  flush(): void {
    this.writer?.flush();
  }

  close(): void {
    this.writer?.end();
    this.writer = null;
    this.diskFault = null;
  }

  private rotate(): void {
    // After a failure, retry when another file's worth has been written, not on every line.
    this.sizeBytes = 0;
    try {
      // A deleted file leaves nothing to rotate, and takes up disk space until it is closed.
      if (existsSync(this.file)) {
        for (let n = this.rotation.count - 1; n >= 1; n--)
          if (existsSync(`${this.file}.${n}`)) renameSync(`${this.file}.${n}`, `${this.file}.${n + 1}`);
        renameSync(this.file, `${this.file}.1`);
      }
    } catch (error) {
      this.report(`cannot rotate: ${errorText(error)}`);
      return;
    }
    this.reopen();
  }
}
