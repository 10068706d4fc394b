// Where several rules fill different columns of a keyed row, the row's one time cannot say whether a value is old: a
// worker may lag behind another rule, and a device's clock behind the gateway's. So this writer remembers the time of
// each column, and tells the one behind it which values of a row are outdated. It does the same for a key whose
// row has been given its arrival in place of a time from 1970, since the device's next times may lie before that.
//
//   table  TIMES_TABLE and the name of the table
//   key    the values of the row's key, as JSON or as its digest
//   value  a JSON list of pairs: a column in lower case, and the time of the last row that has had it. The
//          column EARLIER has the time that the row had before any of this was remembered
import { createHash } from 'node:crypto';
import { parseJson } from '../../base/text/json.ts';
import type { StateTables } from '../../broker/broker.ts';
import { TIME } from '../../formats/row.ts';
import type { FillingRule } from '../rules/rules.ts';
import { keyedTimeOf, type ParsedRow } from './binder.ts';
import { textOf } from './fit.ts';
import { isOlder } from './newest.ts';
import type { TrimOrder } from './pruner.ts';
import { parseBatch, type RowBatch, type RowWriter, type WriteOutcome } from './writer.ts';

export const TIMES_TABLE = 'table-times:';
/** Beyond this, the first key is forgotten. Its next row then counts as new. */
const MAX_KEYS = 100_000;
const LONG_CHARACTERS = 128;
const EARLIER = '';

type TimesByColumn = ReadonlyMap<string, number>;

interface Judgement {
  readonly outdated: readonly ParsedRow['outdated'][];
  /** The keys whose times differ from the store after these rows. */
  readonly latest: ReadonlyMap<string, TimesByColumn>;
}

export interface ColumnTimesParts {
  readonly writer: RowWriter;
  readonly state: StateTables;
  rules(): readonly FillingRule[];
}

export class ColumnTimes implements RowWriter {
  private readonly table: string;
  private readonly key: readonly string[];
  private readonly parts: ColumnTimesParts;

  constructor(table: string, key: readonly string[], parts: ColumnTimesParts) {
    this.table = TIMES_TABLE + table;
    this.key = key.map((name) => name.toLowerCase());
    this.parts = parts;
  }

  async write(batch: RowBatch): Promise<WriteOutcome> {
    const { writer, state } = this.parts;
    const { isShared } = this;
    if (!isShared && !this.hasOwnTimes) {
      state.clear(this.table);
      return writer.write(batch);
    }
    const { rows } = parseBatch(batch);
    const failure = isShared ? await this.learnEarlier(batch, rows) : null;
    if (failure !== null) return failure;
    const judgeAll = (counts: (index: number) => boolean): Judgement => {
      const latest = new Map<string, TimesByColumn>();
      const outdated = rows.map((row, i) => this.judge(counts(i) ? row : null, latest, batch.nowMs, isShared));
      return { latest, outdated };
    };
    const { outdated, latest } = judgeAll(() => true);
    const outcome = await writer.write({ ...batch, outdated });
    const { settled, refused } = outcome;
    // Only what is in the table may outdate other rows.
    const isWhole = settled === batch.rows.length && refused.size === 0;
    const written = isWhole ? latest : judgeAll((i) => i < settled && !refused.has(i)).latest;
    for (const [key, times] of written) state.put(this.table, key, JSON.stringify([...times]));
    const stored = state.all.get(this.table) ?? new Map<string, string>();
    for (const key of stored.keys()) {
      if (stored.size <= MAX_KEYS) break;
      state.delete(this.table, key);
    }
    return outcome;
  }

  trim(order: TrimOrder): Promise<WriteOutcome> {
    return this.parts.writer.trim(order);
  }

  forecast(order: TrimOrder): Promise<WriteOutcome> {
    return this.parts.writer.forecast(order);
  }

  close(): Promise<void> {
    return this.parts.writer.close();
  }

  private get hasOwnTimes(): boolean {
    const hasTime = ({ columns }: FillingRule): boolean => columns.some(({ name }) => name.toLowerCase() === TIME);
    return !this.key.includes(TIME) && this.parts.rules().some(hasTime);
  }

  /** Whether the rules fill different columns. */
  private get isShared(): boolean {
    const shapes = this.parts.rules().map(({ columns }) => this.valueColumns(columns.map(({ name }) => name)));
    return !this.key.includes(TIME) && new Set(shapes.map((names) => names.sort().join('\0'))).size > 1;
  }

  private valueColumns(names: readonly string[]): string[] {
    return names.map((name) => name.toLowerCase()).filter((name) => name !== TIME && !this.key.includes(name));
  }

  /**
   * The table may have a row whose columns have no times here: it is older than the store, or there is no store. Its
   * own time then stands for them. Returns the outcome if the database has not answered.
   */
  private async learnEarlier(batch: RowBatch, rows: readonly (ParsedRow | null)[]): Promise<WriteOutcome | null> {
    const { writer, state } = this.parts;
    const known = state.all.get(this.table);
    const keys = rows.map((row) => row && this.keyOf(row));
    if (keys.every((key) => key === null || known?.has(key))) return null;
    const outcome = await writer.write({ ...batch, isLookUp: true });
    if (outcome.storedMs === undefined) return outcome;
    for (const [i, ms] of outcome.storedMs.entries()) {
      const key = keys[i];
      if (key !== null && known?.has(key) !== true && ms <= batch.nowMs)
        state.put(this.table, key, JSON.stringify([[EARLIER, ms]]));
    }
    return null;
  }

  /** Adds the row to `latest`. Returns ParsedRow.outdated. */
  private judge(
    row: ParsedRow | null,
    latest: Map<string, TimesByColumn>,
    nowMs: number,
    isShared: boolean,
  ): string[] | null {
    const time = row && keyedTimeOf(row);
    if (row === null || time === null || !Number.isFinite(time.timeMs)) return null;
    const key = this.keyOf(row);
    const times = new Map(latest.get(key) ?? this.stored(key));
    // The time in the table says it all.
    if (!isShared && !time.isUnset && times.size === 0) return null;
    const columns = this.valueColumns(row.names);
    const timeOf = (name: string): number | undefined => times.get(name) ?? times.get(EARLIER);
    const outdated = time.isUnset ? [] : columns.filter((name) => isOlder(time.timeMs, timeOf(name), nowMs));
    for (const name of columns)
      if (!outdated.includes(name)) times.set(name, time.isUnset ? (timeOf(name) ?? 0) : time.timeMs);
    latest.set(key, times);
    return outdated.length === columns.length ? null : outdated;
  }

  private keyOf({ names, values }: ParsedRow): string {
    const lower = names.map((name) => name.toLowerCase());
    const text = JSON.stringify(this.key.map((name) => textOf(values[lower.indexOf(name)] ?? '')));
    return text.length <= LONG_CHARACTERS ? text : createHash('sha256').update(text).digest('base64url');
  }

  private stored(key: string): [string, number][] {
    const pairs = parseJson(this.parts.state.all.get(this.table)?.get(key) ?? '[]');
    return Array.isArray(pairs) && pairs.every(Array.isArray) ? (pairs as [string, number][]) : [];
  }
}
