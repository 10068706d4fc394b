// The file of history rows that are not in the archive yet: one line of JSON for each write. Appending needs no SQLite,
// and so no thread. thread.ts appends only while no thread runs; worker.ts takes the rows over when it starts.

import { readFileSync, rmSync } from 'node:fs';
import { appendFile, mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { sizeOrZero } from '../../core/base/system/optional-files.ts';
import type { Written } from './protocol.ts';

export type HistoryRows = Exclude<Written, { what: 'messages' }>;

export function pendingFile(archive: string): string {
  return `${archive}-pending`;
}

export async function appendPending(archive: string, written: HistoryRows): Promise<void> {
  await mkdir(dirname(archive), { recursive: true });
  // The leading newline ends a line that a power cut has left incomplete.
  await appendFile(pendingFile(archive), `\n${JSON.stringify(written)}`, { mode: 0o600 });
}

/** 0 if there is no file. */
export function pendingBytes(archive: string): number {
  return sizeOrZero(pendingFile(archive));
}

/** Hands the intact lines to `write`, then deletes the file. If `write` throws, the file stays. */
export function takePending(archive: string, write: (all: HistoryRows[]) => void): void {
  if (pendingBytes(archive) === 0) return;
  write(readFileSync(pendingFile(archive), 'utf8').split('\n').flatMap(parsed));
  rmSync(pendingFile(archive));
}

function parsed(line: string): HistoryRows[] {
  try {
    const written = JSON.parse(line) as HistoryRows;
    return isIntact(written) ? [written] : [];
  } catch {
    return [];
  }
}

/** libsql aborts the process on a value of a type that it cannot bind. */
function isIntact(written: HistoryRows): boolean {
  if (!written.rows.every(({ time }) => Number.isFinite(time))) return false;
  if (written.what === 'figures')
    return written.rows.every(({ level, values }) => Number.isFinite(level) && typeof values === 'object');
  return (
    written.what === 'events' && written.rows.every((row) => [row.kind, row.level, row.text, row.fields].every(isText))
  );
}

function isText(value: unknown): boolean {
  return typeof value === 'string';
}
