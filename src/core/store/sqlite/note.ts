// The row that records when the gateway was last known to be running. See journal/time.ts for its purpose.

import type { Noted } from '../journal/time.ts';
import { type Database, safely } from './driver.ts';

/** Formats before this one have no such table. */
const FIRST_FORMAT = 4;

/** Returns null if there is none. Throws SqliteError. */
export function readNote(db: Database, format: number): Noted | null {
  if (format < FIRST_FORMAT) return null;
  const columns = safely(['steady', 'wall', 'uptime', 'boot']);
  const [row] = db.prepare(`SELECT ${columns} FROM clock WHERE id = 0`, true).all([]);
  if (row === undefined) return null;
  const [steadyMs, wallMs, uptimeMs, id] = row;
  if (typeof steadyMs !== 'number' || typeof wallMs !== 'number' || typeof uptimeMs !== 'number') return null;
  return { steadyMs, wallMs, boot: { id: id instanceof Uint8Array ? Buffer.from(id).toString() : null, uptimeMs } };
}

/** Throws SqliteError. */
export function writeNote(db: Database, { steadyMs, wallMs, boot }: Noted): void {
  const values = [Math.round(steadyMs), Math.round(wallMs), Math.round(boot.uptimeMs), boot.id];
  db.prepare('INSERT OR REPLACE INTO clock VALUES (0, ?, ?, ?, ?)', false).run(values);
}
