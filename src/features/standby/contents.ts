// Reads a broker's data from PostgreSQL: everything but queued messages at a start, and pages of queues. Changes
// nothing.
import type { BlockPage, StoredBlock } from '../../core/store/format/block.ts';
import { readVarints } from '../../core/store/format/block.ts';
import { isIntact } from '../../core/store/format/block-builder.ts';
import { MESSAGE_COLUMNS, SESSION, SUBSCRIPTION, WILL } from '../../core/store/format/records.ts';
import type { Row, Value } from '../../core/store/sqlite/driver.ts';
import { pack, Restorer, type Table } from '../../core/store/sqlite/restore.ts';
import type { Extent } from './changes.ts';
import type { PostgresConnection } from './connection.ts';
import type { BlockHead } from './head-cache.ts';
import { RECORD_KINDS, unpackRow } from './records.ts';

/** Limit for one statement that reads. */
export const READ_MS = 120_000;
/** Records read with one statement. */
const STEP = 5000;

const RECORDS = `SELECT slot, kind, key, data FROM tidegate.record
  WHERE broker = $1 AND (broker, slot, kind, key) > ($1, $2, $3, $4) ORDER BY broker, slot, kind, key LIMIT ${STEP}`;
const CURSORS = `SELECT slot, max(last) AS top, count(*) AS blocks, sum(count) AS count, sum(bytes)::bigint AS bytes,
  sum(sent) AS sent, min(queued_at) AS "oldestAt" FROM tidegate.block WHERE broker = $1 GROUP BY slot`;
const SUMMARY = `SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint AS "nowMs",
  (SELECT coalesce(max(id), 0) FROM tidegate.body WHERE broker = $1) AS "lastBody"`;
const HEAD = 'slot, last, count, bytes, sent, marks, bodies, entries';
const PAGE = `SELECT ${HEAD}, queued_at AS "queuedAt", data FROM tidegate.page($1, $2, $3, $4)`;
const BODIES = 'SELECT id, data FROM tidegate.body WHERE broker = $1 AND id = ANY ($2::bigint[])';
/** The blocks that hold a sequence of any range; the last of them may end behind its range. */
const HEADS = `SELECT DISTINCT ON (slot, last) k.* FROM unnest($2::bigint[], $3::bigint[], $4::bigint[]) r(s, f, t),
  LATERAL ((SELECT ${HEAD} FROM tidegate.block WHERE broker = $1 AND slot = s AND last >= f AND last < t) UNION ALL
    (SELECT ${HEAD} FROM tidegate.block WHERE broker = $1 AND slot = s AND last >= t ORDER BY last LIMIT 1)) k
  ORDER BY slot, last`;

const WIDTHS: Readonly<Record<number, number>> = {
  [RECORD_KINDS.session]: SESSION.columns.length,
  [RECORD_KINDS.subscription]: SUBSCRIPTION.columns.length,
  [RECORD_KINDS.inbound]: 2,
  [RECORD_KINDS.will]: WILL.columns.length,
  [RECORD_KINDS.name]: 1,
  [RECORD_KINDS.top]: 1,
  [RECORD_KINDS.retained]: MESSAGE_COLUMNS.length + 1,
  [RECORD_KINDS.file]: 2,
};
const EXPIRES_AT = MESSAGE_COLUMNS.indexOf('expires_at');

interface RecordRow {
  readonly slot: number;
  readonly kind: number;
  readonly key: Buffer;
  readonly data: Buffer;
}

type CursorRow = Extent & Readonly<Record<'slot' | 'count' | 'bytes' | 'sent' | 'oldestAt', number>>;

export interface PostgresContents {
  readonly restorer: Restorer;
  /** The database's clock, which all gateways use for expiry. */
  readonly nowMs: number;
  readonly lastBody: number;
  readonly extents: Map<number, Extent>;
  /** What was left out and can be deleted: slots of no session or named queue, and expired retained messages. */
  readonly unusedSlots: ReadonlySet<number>;
  readonly expiredTopics: readonly Value[];
}

/** Throws PostgresError. */
export async function readContents(db: PostgresConnection, broker: number): Promise<PostgresContents> {
  const [{ nowMs, lastBody }] = await db.query<{ nowMs: number; lastBody: number }>(SUMMARY, [broker], READ_MS);
  const loader = new Loader(nowMs, await db.query<CursorRow>(CURSORS, [broker], READ_MS));
  for (let after: readonly unknown[] = [-1, 0, Buffer.alloc(0)]; ; ) {
    const rows = await db.query<RecordRow>(RECORDS, [broker, ...after], READ_MS);
    loader.add(rows);
    if (rows.length < STEP) break;
    after = [rows[STEP - 1].slot, rows[STEP - 1].kind, rows[STEP - 1].key];
  }
  return { ...loader.finish(), nowMs, lastBody };
}

/** Turns records into the rows of restore.ts. */
class Loader {
  private readonly restorer = new Restorer();
  private readonly nowMs: number;
  private readonly cursors: readonly CursorRow[];
  /** The rows of each slot but 0, by kind. */
  private readonly slots = new Map<number, Map<number, Row[]>>();
  private readonly publishers = new Map<string, number>();
  private readonly expiredTopics: Value[] = [];

  constructor(nowMs: number, cursors: readonly CursorRow[]) {
    this.nowMs = nowMs;
    this.cursors = cursors;
    for (const { slot } of cursors) this.slots.set(slot, new Map());
  }

  add(records: readonly RecordRow[]): void {
    const retained: Row[] = [];
    for (const { slot, kind, data } of records) {
      const row = unpackRow(data, WIDTHS[kind] ?? 0);
      if (row === null) this.restorer.skipped++;
      else if (kind === RECORD_KINDS.retained) retained.push(row);
      else if (slot > 0) {
        const kinds = this.slots.get(slot) ?? new Map<number, Row[]>();
        const rows = kinds.get(kind) ?? [];
        rows.push(row);
        this.slots.set(slot, kinds.set(kind, rows));
      }
    }
    this.addRetained(retained);
  }

  finish(): Omit<PostgresContents, 'nowMs' | 'lastBody'> {
    const rowsOf = (slot: number, kind: number): Row[] => this.slots.get(slot)?.get(kind) ?? [];
    // Of two sessions with one client id, the later counts.
    const sessions = new Map<string, number>();
    for (const slot of [...this.slots.keys()].sort((a, b) => a - b))
      for (const row of rowsOf(slot, RECORD_KINDS.session)) sessions.set(keyOf(row[1]), slot);
    const used = new Set(sessions.values());
    for (const table of ['session', 'subscription', 'inbound', 'will'] as const) {
      const rows = [...used].flatMap((slot) => rowsOf(slot, RECORD_KINDS[table]));
      this.restore(table, rows);
    }
    const extents = new Map<number, Extent>();
    const queues: Row[] = [];
    for (const { slot, top: last, blocks, count, bytes, sent, oldestAt } of this.cursors) {
      const name = rowsOf(slot, RECORD_KINDS.name)[0]?.[0] ?? null;
      const top = Math.max(last, Number(rowsOf(slot, RECORD_KINDS.top)[0]?.[0] ?? 0));
      extents.set(slot, { top, blocks });
      if (name !== null) used.add(slot);
      if (used.has(slot)) queues.push([slot, slot, name, top, count, bytes, sent, oldestAt]);
    }
    this.restore('queue', queues);
    const { restorer, expiredTopics } = this;
    for (const slot of this.slots.keys()) restorer.highestSlot = Math.max(restorer.highestSlot, slot);
    const unusedSlots = new Set([...this.slots.keys()].filter((slot) => !used.has(slot)));
    return { restorer, extents, unusedSlots, expiredTopics };
  }

  private addRetained(rows: readonly Row[]): void {
    const [publishers, retained]: Row[][] = [[], []];
    for (const row of rows) {
      const arrival = row.pop() ?? null;
      const expiresAt = Number(row[EXPIRES_AT]);
      if (expiresAt > 0 && expiresAt <= this.nowMs) {
        this.expiredTopics.push(row[0]);
        continue;
      }
      const key = keyOf(arrival);
      if (arrival !== null && !this.publishers.has(key)) {
        this.publishers.set(key, this.publishers.size + 1);
        publishers.push([this.publishers.size, arrival]);
      }
      retained.push([0, ...row, this.publishers.get(key) ?? null]);
    }
    this.restore('publisher', publishers);
    this.restore('retained', retained);
  }

  private restore(table: Table, rows: readonly Row[]): void {
    if (rows.length > 0) this.restorer.add(pack(table, rows));
  }
}

function keyOf(value: Value): string {
  return value instanceof Uint8Array ? Buffer.from(value).toString() : '';
}

/** The files that move with the owner, by name. Throws PostgresError. */
export async function readFiles(db: PostgresConnection, broker: number, limitMs: number): Promise<Map<string, string>> {
  const select = 'SELECT data FROM tidegate.record WHERE broker = $1 AND slot = 0 AND kind = $2';
  const records = await db.query<{ data: Buffer }>(select, [broker, RECORD_KINDS.file], limitMs);
  const rows = records.map(({ data }) => unpackRow(data, WIDTHS[RECORD_KINDS.file]) ?? [null, null]);
  return new Map(rows.map(([name, text]) => [keyOf(name), keyOf(text)]));
}

export function readHeads(
  db: PostgresConnection,
  broker: number,
  ranges: readonly (readonly number[])[],
  limitMs: number,
): Promise<BlockHead[]> {
  return db.query<BlockHead>(HEADS, [broker, ...ranges], limitMs, 'heads');
}

export interface QueueRange {
  readonly slot: number;
  readonly from: number;
  readonly maxBytes: number;
  /** The queue's last sequence. */
  readonly top: number;
}

/** At least one block, if there is any; also their heads, and those left out as damaged. Throws PostgresError. */
export async function readPage(
  db: PostgresConnection,
  broker: number,
  { slot, from, maxBytes, top }: QueueRange,
  limitMs: number,
): Promise<{ page: BlockPage; heads: BlockHead[]; damaged: BlockHead[] }> {
  const values = [broker, slot, from, Math.min(Math.ceil(maxBytes), Number.MAX_SAFE_INTEGER)];
  const rows = from > top ? [] : await db.query<BlockHead & StoredBlock>(PAGE, values, limitMs, 'page');
  const sound = rows.filter((row) => isIntact(row.data, row.bodies, row.entries));
  const ids = [...new Set(sound.flatMap((row) => readVarints(row.bodies)))];
  const found = ids.length === 0 ? [] : await db.query<{ id: number; data: Buffer }>(BODIES, [broker, ids], limitMs);
  const bodies = new Map(found.filter(({ data }) => isIntact(data)).map(({ id, data }) => [id, data]));
  const whole = new Set(sound.filter((row) => readVarints(row.bodies).every((id) => bodies.has(id))));
  const damaged = rows.filter((row) => !whole.has(row));
  const lost = (name: 'count' | 'bytes' | 'sent'): number => damaged.reduce((sum, row) => sum + row[name], 0);
  const next = rows.length === 0 ? from : rows[rows.length - 1].last + 1;
  const last = rows.length === 0 || next > top;
  const losses = { damaged: lost('count'), damagedBytes: lost('bytes'), damagedSent: lost('sent') };
  const blocks = [...whole];
  return { page: { blocks, bodies, ...losses, next, last }, heads: blocks, damaged };
}
