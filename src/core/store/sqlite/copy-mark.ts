// Tells a backup from the store that it was taken of, so that the backup forgets its incoming QoS 2 packet ids. Clients
// go on after a backup: they release those ids and use them again. A restored gateway that still knew them would take
// new messages for repeats, and acknowledge and discard them [MQTT-4.3.3-10].
// It also forgets what rules had yet to send. The original has probably sent that, and half a window would overwrite
// the whole one. And it forgets that a bridge has never sent QoS 2.
//
// The store itself must keep its ids, even if it crashes during a backup. So it only gets a row in `clock` that says
// ORIGINAL, and that text becomes COPY in the bytes that the backup sends.
import { KNOWN_IDS_TABLE, TABLE_SESSION, UNSENT_TABLE } from '../../mqtt/client-id.ts';
import type { Database } from './driver.ts';

/** Of the same length, so that the page stays valid. */
const ORIGINAL = 'the original';
const COPY = 'a later copy';

const IS_FORGOTTEN = [UNSENT_TABLE, KNOWN_IDS_TABLE].map((prefix) => `client_id GLOB '${TABLE_SESSION}${prefix}*'`);
const UNSENT = `SELECT id FROM session WHERE ${IS_FORGOTTEN.join(' OR ')}`;

/** Changes a piece of the file that starts at `position` into that of the copy. Pieces consist of whole pages. */
export type CopyMarker = (piece: Uint8Array, position: number) => void;

/** Call before the checkpoint of a backup. Writes nothing unless a copy has to forget. Throws SqliteError. */
export function prepareCopyMark(db: Database): CopyMarker {
  const isNeeded = `EXISTS (SELECT 1 FROM inbound) OR EXISTS (${UNSENT})`;
  db.prepare(`INSERT OR IGNORE INTO clock (id, boot) SELECT 1, ? WHERE ${isNeeded}`, false).run([ORIGINAL]);
  const number = (sql: string): number => Number(db.prepare(sql, true).all([])[0][0]);
  const pageBytes = number('PRAGMA page_size');
  // Two short rows fit into the first page of the table.
  const start = (number("SELECT rootpage FROM sqlite_schema WHERE name = 'clock'") - 1) * pageBytes;
  return (piece, position) => {
    if (start < position || start >= position + piece.length) return;
    const page = Buffer.from(piece.buffer, piece.byteOffset + start - position, pageBytes);
    for (let at = page.indexOf(ORIGINAL); at >= 0; at = page.indexOf(ORIGINAL)) page.write(COPY, at);
  };
}

/** For a copy that was made without the mark, as of a stopped gateway. */
export function forgetIds(db: Database): void {
  db.exec('DELETE FROM inbound');
  db.exec(`DELETE FROM subscription WHERE session IN (${UNSENT})`);
  db.exec(`DELETE FROM session WHERE id IN (${UNSENT})`);
}

/** If the store is a backup, lets it forget and makes it an ordinary store. Call within a transaction. */
export function forgetIdsOfCopy(db: Database): void {
  const isCopy = `id = 1 AND boot = '${COPY}'`;
  if (db.prepare(`SELECT 1 FROM clock WHERE ${isCopy}`, true).all([]).length > 0) forgetIds(db);
  db.exec(`DELETE FROM clock WHERE ${isCopy}`);
}
