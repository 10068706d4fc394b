// Metric history and events in the archive file. Runs on the archive thread.
import type { Database, Statement } from '../../core/store/sqlite/driver.ts';
import { bytesOf, objectTextOf, textOf } from './columns.ts';
import type { FigureRow, Figures } from './protocol.ts';
import type { EventQuery, EventRow, NewEvent } from './recording.ts';

/** Rows kept per step size in seconds: an hour, a day, 30 days. */
const KEPT_FIGURES: ReadonlyMap<number, number> = new Map([
  [10, 360],
  [60, 1440],
  [600, 4320],
]);
/** Events scanned per query. */
const LOOKED_AT_EVENTS = 20_000;

export class Past {
  private readonly db: Database;
  private readonly putFigure: Statement;
  private readonly dropFigures: Statement;
  private readonly putEvent: Statement;

  constructor(db: Database) {
    this.db = db;
    this.putFigure = db.prepare('INSERT OR REPLACE INTO figure (level, time, figures) VALUES (?, ?, ?)', false);
    this.dropFigures = db.prepare('DELETE FROM figure WHERE level = ? AND time < ?', false);
    this.putEvent = db.prepare('INSERT INTO event (time, kind, level, text, fields) VALUES (?, ?, ?, ?, ?)', false);
  }

  writeFigures(rows: readonly FigureRow[]): void {
    for (const { level, time, values } of rows) {
      this.putFigure.run([level, time, JSON.stringify(values)]);
      const kept = KEPT_FIGURES.get(level) ?? 0;
      this.dropFigures.run([level, time - kept * level * 1000]);
    }
  }

  writeEvents(rows: readonly NewEvent[]): void {
    for (const { time, kind, level, text, fields } of rows) this.putEvent.run([time, kind, level, text, fields]);
  }

  /** Returns rows at the smallest step size of at least `stepMs`. */
  figures(names: readonly string[], from: number, to: number, stepMs: number): Figures {
    const level = [...KEPT_FIGURES.keys()].find((seconds) => seconds * 1000 >= stepMs) ?? 600;
    const rows = this.db
      .prepare(
        `SELECT time, ${bytesOf('figures')} FROM figure WHERE level = ? AND time BETWEEN ? AND ? ORDER BY time`,
        true,
      )
      .all([level, Math.floor(from), Math.floor(to)]);
    const values: Record<string, (number | null)[]> = Object.create(null) as Record<string, (number | null)[]>;
    for (const name of names) values[name] = [];
    const times: number[] = [];
    for (const [time, text] of rows) {
      const row = JSON.parse(objectTextOf(text)) as Record<string, unknown>;
      times.push(Number(time));
      for (const name of names) {
        const value = Object.hasOwn(row, name) ? row[name] : null;
        values[name].push(typeof value === 'number' ? value : null);
      }
    }
    return { times, values };
  }

  events({ from, to, kinds, search, limit, before }: EventQuery): { rows: EventRow[]; next: number | null } {
    const needle = search.toLowerCase();
    const texts = ['kind', 'level', 'text', 'fields'].map(bytesOf);
    const found = this.db
      .prepare(
        `SELECT id, time, ${texts} FROM event WHERE time BETWEEN ? AND ? AND id < ?
         ORDER BY id DESC LIMIT ${LOOKED_AT_EVENTS}`,
        true,
      )
      .all([Math.floor(from), Math.floor(to), before > 0 ? before : Number.MAX_SAFE_INTEGER]);
    const rows: EventRow[] = [];
    for (const row of found) {
      const [kind, level, text, fields] = row.slice(2).map(textOf);
      if (kinds.length > 0 && !kinds.includes(kind)) continue;
      if (needle !== '' && !`${text} ${fields}`.toLowerCase().includes(needle)) continue;
      if (rows.length >= limit) return { rows, next: rows[rows.length - 1].id };
      rows.push({ id: Number(row[0]), time: Number(row[1]), kind, level, text, fields: objectTextOf(row[5]) });
    }
    return { rows, next: null };
  }
}
