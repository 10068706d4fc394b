// Decides when a table's old rows are deleted, and runs one pass of pruning.ts at a time. Its steps take turns with the
// batches of writer.ts, which tells it of each row.
import { type AgeLimit, DATED_MS, type RowMark } from './ageing.ts';
import { type ParsedRow, type RowBinder, timeMsOf } from './binder.ts';
import type { TableDatabase } from './database.ts';
import {
  type Deletion,
  deleteInSteps,
  markOf,
  type PrunedTable,
  type PruningPass,
  planByAge,
  planByCount,
  prunedTable,
  sparing,
} from './pruning.ts';
import { RecentTimes } from './recent.ts';
import { merged, spansOf, type TimeSpan } from './spans.ts';

/** How many rows stay, and for how long; 0 = no limit. */
export interface Retention {
  readonly keepRows: number;
  readonly keepMs: number;
}

/** What deleting needs to know of the gateway. */
export interface TrimOrder {
  /** null: it is not yet time to look for rows that are older than `keep`. */
  readonly limit: AgeLimit | null;
  /** The columns that rules fill, in lower case. */
  readonly filled: readonly string[];
}

/** What `keep` and `keep_rows` would delete now. With both, it may be more. */
export interface PruningForecast {
  readonly doomed: number;
  readonly rows: number;
}

/** What ageing.ts has to note. */
export interface AgeNews {
  /** The table's last row, if it has just been looked for. */
  readonly mark?: RowMark;
  /** Cover the times from 2020 on of the rows after it. */
  readonly written?: readonly TimeSpan[];
}

interface PrunerParts {
  readonly database: TableDatabase;
  /** @param isFresh the table is described again */
  binder(isFresh: boolean): Promise<RowBinder>;
  warn(error: unknown): void;
}

/** Finding the boundary reads a whole index, so it is done only when the table has grown by this part of keep_rows. */
const COUNTED_AFTER = 0.01;
const HELD_UP = {
  stuck: 'new rows keep coming with the times of old ones, which therefore stay',
  undated: 'the age of rows without a time, or with one before 2020, is unknown',
  renumbered: 'old rows that were restored, or written by others, stay until keep has passed; or delete them with SQL',
} as const;

export class Pruner {
  private readonly retention: Retention;
  private readonly parts: PrunerParts;
  private readonly recent: RecentTimes;
  private filled: readonly string[] = [];
  /** The latest limit, and whether it waits for a pass. */
  private limit: AgeLimit | null = null;
  private isAgeDue = false;
  /** Rows to be written until the next pass for keep_rows. */
  private untilCount = 0;
  private pass: PruningPass | null = null;
  /** The latest pass was for keep_rows. The two kinds take turns. */
  private hasCounted = false;
  /** A pass has failed. If rows fail too, the disk may be full, and deleting is due as soon as it works again. */
  private hasFailed = false;
  private mark: RowMark | undefined;
  private hasMarked = false;
  private readonly warned = new Set<keyof typeof HELD_UP>();

  constructor(retention: Retention, parts: PrunerParts) {
    this.retention = retention;
    this.parts = parts;
    this.recent = new RecentTimes(retention.keepRows);
  }

  get isRunning(): boolean {
    return this.pass !== null;
  }

  get isDue(): boolean {
    return this.isAgeDue || this.isCountDue;
  }

  /** Call before rows are written. The first mark divides them from the rows that were there before. */
  async begin(binder: RowBinder): Promise<void> {
    if (this.hasMarked || this.retention.keepMs === 0) return;
    this.hasMarked = true;
    const table = { database: this.parts.database, binder, serial: binder.layout.serial };
    // If this user may not read the table, the first pass will say so.
    this.mark = await markOf(table).catch(() => undefined);
  }

  /** @param settled how many of the rows will not come again. The others may be in the table too */
  wrote(rows: readonly (ParsedRow | null)[], settled: number): AgeNews {
    const { keepRows, keepMs } = this.retention;
    const { mark, limit } = this;
    this.mark = undefined;
    // Also the rows that were found in the table: nobody has counted them if the answer to their commit was lost.
    this.untilCount -= settled;
    if (keepRows + keepMs === 0) return { mark };
    const timesMs = rows.map((row) => (row === null ? Number.POSITIVE_INFINITY : timeMsOf(row)));
    if (keepRows > 0) this.recent.add(timesMs.slice(0, settled));
    const written = this.hasMarked ? spansOf(timesMs.filter((ms) => ms >= DATED_MS)) : [];
    if (limit !== null) this.limit = { ...limit, written: merged([...limit.written, ...written]) };
    return { mark, written };
  }

  writeHasFailed(): void {
    if (this.hasFailed) [this.untilCount, this.isAgeDue, this.hasFailed] = [0, this.limit !== null, false];
  }

  /** Never rejects. */
  async step({ limit, filled }: TrimOrder): Promise<void> {
    if (limit !== null) [this.limit, this.isAgeDue] = [limit, true];
    this.filled = filled;
    this.pass ??= this.prune();
    try {
      if (!this.parts.database.rests?.(true) && (await this.pass.next()).done) this.pass = null;
    } catch (error) {
      this.pass = null;
      this.hasFailed = true;
      this.parts.warn(error);
    }
  }

  async forecast(binder: RowBinder, { limit, filled }: TrimOrder): Promise<PruningForecast> {
    const { database } = this.parts;
    const { keepRows, keepMs } = this.retention;
    const table = await prunedTable(database, binder, filled);
    const byCount = keepRows > 0 ? await planByCount(table, keepRows) : [];
    const byAge = limit && (await planByAge(table, { ...limit, mark: limit.mark ?? (await markOf(table)) }, keepMs));
    const doomed = Math.max(
      await this.countOf(byCount, []),
      await this.countOf(byAge?.deletions ?? [], limit?.written ?? []),
    );
    return { doomed, rows: doomed && (await database.count([])) };
  }

  private get isCountDue(): boolean {
    return this.retention.keepRows > 0 && this.untilCount <= 0;
  }

  /** Does one of the passes that are due. If it fails, the other still has its turn. */
  private async *prune(): PruningPass {
    const { database, binder } = this.parts;
    const byCount = this.isCountDue && !(this.isAgeDue && this.hasCounted);
    this.hasCounted = byCount;
    if (byCount) this.untilCount = Math.ceil(this.retention.keepRows * COUNTED_AFTER);
    else this.isAgeDue = false;
    try {
      yield* this.passOver(await binder(false), byCount);
    } catch {
      // Another gateway may be deleting the same rows, or the table may have been altered.
      yield;
      yield* this.passOver(await binder(true), byCount);
    }
    while (await database.reclaim?.()) yield;
  }

  private async *passOver(binder: RowBinder, byCount: boolean): PruningPass {
    const table = await prunedTable(this.parts.database, binder, this.filled);
    yield* byCount ? this.byCount(table) : this.byAge(table);
  }

  private async *byCount(table: PrunedTable): PruningPass {
    const { database } = table;
    const { keepRows } = this.retention;
    for (const deletion of await planByCount(table, keepRows)) {
      yield* deleteInSteps(database, deletion, () => this.recent.spans);
      if (deletion.isByTime !== true) continue;
      // Up to keep_rows of the rows below the boundary may really be new.
      const surplus = await database.valueAt(deletion.order, deletion.where, 2 * keepRows);
      if (surplus !== null) this.warnHeld('stuck', table);
    }
  }

  private async *byAge(table: PrunedTable): PruningPass {
    const { limit } = this;
    if (limit === null) return;
    const written = (): readonly TimeSpan[] => (this.limit ?? limit).written;
    this.mark = await markOf(table);
    const { deletions, held = [], why } = await planByAge(table, limit, this.retention.keepMs);
    for (const deletion of deletions) yield* deleteInSteps(table.database, deletion, written);
    if (limit.isStuck && deletions.some(({ isByTime }) => isByTime)) this.warnHeld('stuck', table);
    if (why === undefined || this.warned.has(why)) return;
    if ((await this.countOf(held, written())) > 0) this.warnHeld(why, table);
  }

  private async countOf(plan: readonly Deletion[], spared: readonly TimeSpan[]): Promise<number> {
    let sum = 0;
    for (const deletion of plan) sum += await this.parts.database.count(sparing(deletion, spared));
    return sum;
  }

  private warnHeld(why: keyof typeof HELD_UP, { serial }: PrunedTable): void {
    const remedy =
      serial === null ? 'correct the times, or give the table a serial column that counts up by itself' : serial.grant;
    this.warned.add(why);
    this.parts.warn(why === 'renumbered' || remedy === undefined ? HELD_UP[why] : `${HELD_UP[why]}; ${remedy}`);
  }
}
