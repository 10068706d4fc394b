// What `backup` and `restore` share in handling files: reading without following links, checksums, progress, and
// clearing up after an error or a signal.
import { createHash } from 'node:crypto';
import { closeSync, constants, fstatSync, lstatSync, openSync, read, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import type { Writable } from 'node:stream';
import { promisify } from 'node:util';
import { GatewayError } from '../../core/base/errors.ts';
import { sizeOrZero } from '../../core/base/system/optional-files.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import { printable, sizeText } from '../../tools/cli/ctl/table.ts';

/** For the list and the configuration, which are read whole. */
const MAX_READ_BYTES = 64 * 1024 * 1024;
/** What SQLite keeps beside a database. They belong to that very file, and would damage another of its name. */
export const COMPANIONS = ['-wal', '-shm', '-journal'] as const;

const PRIVATE_MODE = 0o600;
const LOG_HEADER_BYTES = 32;
const PIECE_BYTES = 1024 * 1024;
const PROGRESS_MS = 2000;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Throws for a link, a folder, a device or a pipe. */
export function openPlain(path: string): number {
  if (!lstatSync(path).isFile()) throw new Error('it is not a plain file');
  return openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
}

export function readPlain(path: string): Buffer {
  const fd = openPlain(path);
  try {
    if (fstatSync(fd).size > MAX_READ_BYTES) throw new Error('it is too large');
    return readFileSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** All pieces share one buffer, since a small box has no room for the garbage of a large file. */
export async function* piecesIn(fd: number): AsyncIterable<Buffer> {
  const buffer = Buffer.alloc(PIECE_BYTES);
  for (;;) {
    const { bytesRead } = await promisify(read)(fd, buffer, 0, PIECE_BYTES, null);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
  }
}

export async function* piecesOf(path: string): AsyncIterable<Buffer> {
  const fd = openPlain(path);
  try {
    yield* piecesIn(fd);
  } finally {
    closeSync(fd);
  }
}

export function writeCopy(pieces: AsyncIterable<Buffer> | Buffer[], copy: string): Promise<void> {
  return writeFile(copy, pieces, { flag: 'wx', mode: PRIVATE_MODE });
}

/**
 * It changes whenever the write-ahead log starts over. Null if there is none.
 * Source: https://www.sqlite.org/fileformat2.html, "WAL Reset".
 */
export async function logHeaderOf(database: string): Promise<string | null> {
  if (sizeOrZero(`${database}-wal`) >= LOG_HEADER_BYTES)
    for await (const piece of piecesOf(`${database}-wal`)) return piece.toString('hex', 0, LOG_HEADER_BYTES);
  return null;
}

/** @param take gets each piece on the way */
export async function sha256Of(path: string, take: (piece: Buffer) => void = () => {}): Promise<string> {
  const sum = createHash('sha256');
  for await (const piece of piecesOf(path)) {
    sum.update(piece);
    take(piece);
  }
  return sum.digest('hex');
}

/** Names come from other machines, so they are kept from steering the terminal. */
export function printLine(out: Writable, text: string): void {
  out.write(`${printable(text)}\n`);
}

export function failed(text: string, cause?: unknown): GatewayError {
  return new GatewayError('CLI-FAILED', printable(text), cause);
}

/** @param action as in "copy FILE" */
export function cannot(action: string, cause: unknown): GatewayError {
  return failed(`cannot ${action}: ${systemErrorText(cause)}`, cause);
}

/** Runs a step that may be long, and says every few seconds how far it is. Throws like cannot(). */
export async function withProgress<T>(
  out: Writable,
  action: string,
  progress: { readonly totalBytes: number; readonly doneBytes: () => number },
  step: () => Promise<T>,
): Promise<T> {
  const show = (): void =>
    printLine(out, `${action}: ${sizeText(progress.doneBytes())} of ${sizeText(progress.totalBytes)}`);
  const timer = setInterval(show, PROGRESS_MS);
  try {
    return await step();
  } catch (error) {
    throw cannot(action, error);
  } finally {
    clearInterval(timer);
  }
}

/** Calls `clear` if `work` fails, or before a signal ends the process. */
export async function clearingUp(clear: () => void, work: () => Promise<void>): Promise<void> {
  const end = (signal: NodeJS.Signals): void => {
    clear();
    process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.once(signal, end);
  try {
    await work();
  } catch (error) {
    clear();
    throw error;
  } finally {
    for (const signal of SIGNALS) process.off(signal, end);
  }
}
