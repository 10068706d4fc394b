// A table in PostgreSQL. Values are bound as text, which the server reads in the type of their column, and refuses if
// it is too long. Sources: PostgreSQL manual, "System Catalogs" and "PostgreSQL Error Codes".
import type { Clock } from '../../core/base/clock.ts';
import { JOB_ID, ROW_ID, TIME } from '../../core/base/row.ts';
import { PostgresConnection, PostgresError } from '../standby/connection.ts';
import {
  type BoundRow,
  type BoundValue,
  type DatabaseColumn,
  keyColumnsIn,
  needOf,
  quoted,
  type RowCondition,
  RowError,
  type RowStatement,
  rowAt,
  rowAtMs,
  SERVER_LIMITS,
  type ServerSettings,
  type TableDatabase,
  type TableLayout,
  type TableRight,
  textsOf,
  uniqueKeysOf,
  whereOf,
} from './database.ts';
import { onConflict, tuplesOf, type Upsert } from './newest.ts';

/**
 * Data exception, integrity constraint, check option, a value that is too large or too deep, and the errors of a
 * trigger: a subquery with several rows, a routine's exception, and RAISE, also with a class of its own.
 */
const REFUSED = /^(22|23|44|5400[01]|09|2[17F]|3[89]|45|5[01]|(?!72|XX)[6-9I-Z])/;
/** A table or column is missing, or exists already. */
const CHANGED = /^(42P01|42703|42P07|42701)$/;
const UNIQUE_VIOLATION = '23505';
const NO_PRIVILEGE = '42501';
/** Row-level security objects to a row with the code of a missing right. */
const ROW_POLICY = 'ExecWithCheckOptions';
/** TimescaleDB would refuse to change a compressed chunk of real size. Other servers ignore this. */
const SETTINGS = `('timescaledb.max_tuples_decompressed_per_dml_transaction', '0')`;

const COLUMNS = `SELECT attname AS name, coalesce(nullif(typbasetype, 0), atttypid)::regtype::text AS type,
    greatest(atttypmod, typtypmod) AS modifier, attgenerated <> '' AS "isGenerated",
    attnotnull OR typnotnull AS "isNotNull", atthasdef OR typdefault IS NOT NULL OR attidentity <> '' AS "hasDefault",
    pg_get_serial_sequence(attrelid::regclass::text, attname) IS NOT NULL AS "isSerial"
  FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
  WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum`;
/** Those of its partitions and chunks too, one of which a violation names. */
const UNIQUE_INDEXES = `WITH RECURSIVE parts(part) AS (
    SELECT to_regclass($1)::oid UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = part)
  SELECT indexrelid AS id, relname AS index, attname AS name FROM parts JOIN pg_index ON indrelid = part
    JOIN pg_class c ON c.oid = indexrelid JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
  WHERE indisunique AND indpred IS NULL`;
const MAY_CREATE = `SELECT coalesce(has_schema_privilege(coalesce($1, current_schema()), 'CREATE'), false) AS may`;
const MAY_UPDATE = `SELECT has_any_column_privilege($1, 'SELECT') AND has_any_column_privilege($1, 'UPDATE') AS may`;
const MAY_ALTER = `SELECT pg_has_role(relowner, 'USAGE') AS may FROM pg_class WHERE oid = to_regclass($1)`;
/** The default of a serial column needs a right of its own, unlike an identity. */
const DENIED_SEQUENCES = `SELECT name FROM pg_attribute, pg_get_serial_sequence(attrelid::regclass::text, attname) name
  WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped AND attidentity = ''
    AND NOT has_sequence_privilege(name, 'USAGE, UPDATE')`;
const SEQUENCE = `SELECT seqincrement > 0 AND NOT seqcycle AS "isPlain", may AS "mayRead",
    CASE WHEN may THEN pg_sequence_last_value(seqrelid)::text END AS last,
    format('GRANT USAGE ON SEQUENCE %s TO %I', seqrelid::regclass, current_user) AS "grant",
    (SELECT NOT relhasrules AND NOT relrowsecurity FROM pg_class WHERE oid = to_regclass($1)) AS "mayReturn"
  FROM pg_sequence, has_sequence_privilege(seqrelid, 'SELECT, USAGE') may
  WHERE seqrelid = pg_get_serial_sequence($1, $2)::regclass`;

const KINDS: Readonly<Record<string, Omit<DatabaseColumn, 'name'>>> = {
  text: { kind: 'text' },
  character: { kind: 'text' },
  'character varying': { kind: 'text' },
  bytea: { kind: 'bytes' },
  json: { kind: 'json' },
  jsonb: { kind: 'json', refusesNul: true },
  'timestamp with time zone': { kind: 'time' },
  'timestamp without time zone': { kind: 'time' },
  date: { kind: 'date' },
  boolean: { kind: 'other', isBoolean: true },
  smallint: { kind: 'integer', isNarrow: true },
  integer: { kind: 'integer', isNarrow: true },
  bigint: { kind: 'integer' },
  real: { kind: 'float', isNarrow: true },
  'double precision': { kind: 'float' },
  numeric: { kind: 'decimal' },
};

type ServerError = Partial<Record<'code' | 'constraint' | 'message' | 'routine', string>>;

interface ReturnedRow {
  readonly serial: string | null;
}

interface CatalogColumn {
  readonly name: string;
  readonly type: string;
  readonly modifier: number;
  readonly isGenerated: boolean;
  readonly isSerial: boolean;
  readonly isNotNull: boolean;
  readonly hasDefault: boolean;
}

interface SequenceState {
  readonly isPlain: boolean;
  readonly mayRead: boolean;
  /** null until it has given a number. */
  readonly last: string | null;
  readonly grant: string;
  /** No rule or policy of the table could make RETURNING fail. */
  readonly mayReturn: boolean;
}

class PostgresTable implements TableDatabase {
  /** Only numeric holds both 21.5 and every integer of 64 bits. */
  readonly types = {
    null: null,
    boolean: 'boolean',
    number: 'numeric',
    long: 'numeric',
    text: 'text',
    bytes: 'bytea',
    json: 'jsonb',
    time: 'timestamptz',
  };
  private readonly connection: PostgresConnection;
  /** As it is written, and in lower case, which is what PostgreSQL makes of a name that was created without quotes. */
  private readonly spellings: ReadonlySet<string>;
  private table: string;
  private readonly schema: string | null;
  /** By the name of an index: whether it is a unique one of job_id. */
  private readonly jobIndexes = new Map<string, boolean>();
  /** A serial whose sequence we may not read. Our inserts return its values, which tells as much. */
  private watched: { readonly name: string; last: string | null } | null = null;

  constructor({ url, table, password, passwordFile, tls }: ServerSettings, clock: Clock) {
    const env = password === null ? process.env : { ...process.env, PGPASSWORD: password };
    const { connectMs } = SERVER_LIMITS;
    const names = table.split('.');
    const options = { url, passwordFile, env, tls, clock, connectMs };
    this.connection = new PostgresConnection({ ...options, settings: SETTINGS, pipeline: true });
    this.table = names.map(quoted).join('.');
    this.spellings = new Set([this.table, this.table.toLowerCase()]);
    this.schema = names.length > 1 ? names[0] : null;
  }

  async describe(): Promise<TableLayout | null> {
    const found = await this.findColumns();
    if (found.length === 0) return null;
    const indexes = await this.query<{ id: number; name: string }>(UNIQUE_INDEXES, [this.table]);
    this.jobIndexes.clear();
    const columns = found.map(columnOf);
    const serial = columns.find((_, i) => found[i].isSerial) ?? null;
    return { columns, uniqueKeys: uniqueKeysOf(indexes.map(({ id, name }) => [id, name])), serial, isAtomic: true };
  }

  async risingSerial(serial: DatabaseColumn): Promise<DatabaseColumn | null> {
    // The sequence is read second, since rows that come meanwhile move it on.
    const highest = await this.valueAt(serial, [[serial, 'IS NOT NULL']], -1);
    const [state] = await this.query<SequenceState>(SEQUENCE, [this.table, serial.name]);
    const { isPlain, mayRead, mayReturn, grant } = state;
    if (!isPlain) return null;
    this.watched = mayRead || !mayReturn ? null : (this.watched ?? { name: serial.name, last: null });
    const last = mayRead ? state.last : (this.watched?.last ?? null);
    if (highest === null || (last !== null && BigInt(String(highest)) <= BigInt(last))) return serial;
    return mayRead ? null : { ...serial, mayLag: true, grant: `run as the table's owner: ${grant}` };
  }

  async create(): Promise<void> {
    await this.query(`CREATE TABLE ${this.table} (${ROW_ID} bigint GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY,
      ${JOB_ID} text COLLATE "C" UNIQUE, "${TIME}" timestamptz); CREATE INDEX ON ${this.table} ("${TIME}")`);
  }

  async createKeyed(key: readonly string[]): Promise<void> {
    const texts = textsOf(key).map((name) => `${quoted(name)} text, `);
    const names = key.map((name) => quoted(name.toLowerCase() === TIME ? TIME : name));
    await this.query(`CREATE TABLE ${this.table} (${texts.join('')}"${TIME}" timestamptz, PRIMARY KEY (${names}))`);
  }

  async keyingOf(key: readonly string[], layout: TableLayout): Promise<string> {
    const { names, missing } = keyColumnsIn(layout, key);
    const adding = missing.map(
      (name) => `ADD ${quoted(name)} ${name.toLowerCase() === TIME ? this.types.time : 'text'}, `,
    );
    return `ALTER TABLE ${this.table} ${adding.join('')}ADD UNIQUE (${names.map(quoted).join(', ')})`;
  }

  async addColumn(name: string, type: string): Promise<void> {
    await this.query(`ALTER TABLE ${this.table} ADD COLUMN ${quoted(name)} ${type}`);
  }

  insert(rows: readonly BoundRow[]): Promise<void> {
    return this.write(rows, null);
  }

  async upsert(upserts: readonly Upsert[]): Promise<void> {
    for (const upsert of upserts) await this.write(upsert.rows, upsert);
  }

  async writeEach(statements: readonly RowStatement[]): Promise<(RowError | null)[]> {
    const { answerMs, idleSeconds } = SERVER_LIMITS;
    const queries = statements.map(({ row, upsert }) => this.queryOf([row], upsert));
    const results = await this.writing(
      this.connection.transactEach<ReturnedRow>(queries, isRefusal, answerMs, idleSeconds),
    );
    const errors: (RowError | null)[] = [];
    for (const result of results) {
      if (Array.isArray(result) && this.watched !== null) this.watched.last = result[0]?.serial ?? null;
      errors.push(Array.isArray(result) ? null : await this.rowErrorOf(result));
    }
    return errors;
  }

  async lookUp(
    key: readonly DatabaseColumn[],
    keys: readonly (readonly BoundValue[])[],
    columns: readonly DatabaseColumn[],
  ): Promise<(string | null)[][]> {
    const names = key.map(({ name }) => quoted(name));
    const values: BoundValue[] = [];
    // The first row gives the parameters the types of their columns, and matches nothing.
    const typed = names.map((name) => `(SELECT ${name} FROM ${this.table} LIMIT 0)`);
    const wanted = keys.map((one) => `(${one.map((value) => `$${values.push(value)}`)})`);
    const texts = columns.map(({ name }, i) => `to_json(${quoted(name)}) #>> '{}' AS c${i}`);
    const sql = `SELECT ${texts} FROM ${this.table} WHERE (${names}) IN (VALUES (${typed}), ${wanted})`;
    try {
      return (await this.query<Record<string, string | null>>(sql, values)).map((row) => Object.values(row));
    } catch (error) {
      if (REFUSED.test(causeOf(error).code ?? '')) return [];
      throw error;
    }
  }

  async find({ name }: DatabaseColumn, jobIds: readonly string[], where: readonly RowCondition[]): Promise<string[]> {
    const values: unknown[] = [jobIds];
    const sql = `SELECT ${quoted(name)} AS id ${this.from(where, values)} AND ${quoted(name)} = ANY ($1)`;
    try {
      return (await this.query<{ id: unknown }>(sql, values)).map(({ id }) => String(id).trimEnd());
    } catch (error) {
      if (causeOf(error).code === NO_PRIVILEGE) return [];
      throw error;
    }
  }

  async valueAt({ name }: DatabaseColumn, where: readonly RowCondition[], index: number | null): Promise<BoundValue> {
    const values: unknown[] = [];
    const row = `SELECT ${quoted(name)} AS one ${this.from(where, values)} ${rowAt('one', index)}`;
    // JSON has every digit of a time, whatever DateStyle is.
    const sql = `SELECT to_json(one) #>> '{}' AS value FROM (${row}) found`;
    return (await this.query<{ value: string }>(sql, values, rowAtMs(index)))[0]?.value ?? null;
  }

  async count(where: readonly RowCondition[]): Promise<number> {
    const values: unknown[] = [];
    const sql = `SELECT count(*) AS count ${this.from(where, values)}`;
    return Number((await this.query<{ count: unknown }>(sql, values, SERVER_LIMITS.stepMs))[0].count);
  }

  async delete(where: readonly RowCondition[]): Promise<void> {
    const values: unknown[] = [];
    await this.query(`DELETE ${this.from(where, values)}`, values, SERVER_LIMITS.stepMs);
  }

  async nowMs(): Promise<number> {
    return (await this.query<{ ms: number }>('SELECT (extract(epoch FROM now()) * 1000)::bigint AS ms'))[0].ms;
  }

  async checkRight(right: TableRight): Promise<void> {
    const { table } = this;
    const insist = async (sql: string, value: string | null, lack: string): Promise<void> => {
      if (!(await this.query<{ may: boolean }>(sql, [value]))[0].may) throw new Error(lack);
    };
    if (right === 'create') await insist(MAY_CREATE, this.schema, 'permission denied for its schema');
    else if (right === 'alter') await insist(MAY_ALTER, table, 'this user does not own the table');
    else if (right === 'update') await insist(MAY_UPDATE, table, 'permission denied to select and update');
    else if (right === 'delete') await this.query(`EXPLAIN DELETE FROM ${table} t WHERE t IS NULL`);
    else {
      await this.query(`EXPLAIN INSERT INTO ${table} DEFAULT VALUES`);
      const [denied] = await this.query<{ name: string }>(DENIED_SEQUENCES, [table]);
      if (denied !== undefined) throw new Error(`permission denied for sequence ${denied.name}`);
    }
  }

  close(): void {
    this.connection.close();
  }

  private async write(rows: readonly BoundRow[], upsert: Upsert | null): Promise<void> {
    const { text, values } = this.queryOf(rows, upsert);
    const { answerMs, idleSeconds } = SERVER_LIMITS;
    const given = await this.writing(this.connection.transact<ReturnedRow>(text, values, answerMs, idleSeconds));
    if (this.watched !== null) this.watched.last = given.at(-1)?.serial ?? null;
  }

  private queryOf(rows: readonly BoundRow[], upsert: Upsert | null): { text: string; values: BoundValue[] } {
    const values: BoundValue[] = [];
    const dialect = {
      quote: quoted,
      stored: (name: string) => `stored.${quoted(name)}`,
      fresh: (name: string) => `excluded.${quoted(name)}`,
      bind: (value: BoundValue) => `$${values.push(value)}`,
    };
    const { columns, tuples } = tuplesOf(rows, upsert, this.table, dialect);
    const names = columns.length === 0 ? '' : `(${columns.map(({ name }) => quoted(name)).join(', ')})`;
    const lists = columns.length === 0 ? rows.map(() => '(DEFAULT)') : tuples;
    const end = upsert === null ? '' : onConflict(upsert, dialect);
    if (values.length > SERVER_LIMITS.parameters) throw new RowError('refused', 'too many values');
    const { watched } = this;
    const returning = watched === null ? '' : `RETURNING ${quoted(watched.name)}::text AS serial`;
    const overriding = columns.some(({ isKept }) => isKept) ? 'OVERRIDING SYSTEM VALUE' : '';
    const text = `INSERT INTO ${this.table} AS stored ${names} ${overriding} VALUES ${lists} ${end} ${returning}`;
    return { text, values };
  }

  /** Throws RowError if the server objects to a row. */
  private async writing<T>(transaction: Promise<T>): Promise<T> {
    try {
      return await changing(transaction);
    } catch (error) {
      // The column, or our right to read it, may be gone.
      this.watched = null;
      throw isRefusal(causeOf(error)) ? await this.rowErrorOf(causeOf(error)) : error;
    }
  }

  private async rowErrorOf({ code, constraint = '', message = '' }: ServerError): Promise<RowError> {
    const isRepeat = code === UNIQUE_VIOLATION && (await this.isJobIndex(constraint));
    return new RowError(isRepeat ? 'repeat' : 'refused', message);
  }

  /** Adds the values of the conditions to `values`. */
  private from(where: readonly RowCondition[], values: unknown[]): string {
    // A boundary may lie beyond the range of a narrow column.
    const bind = (value: BoundValue, { kind, isNarrow }: DatabaseColumn): string =>
      `$${values.push(value)}${kind === 'integer' && isNarrow === true ? '::bigint' : ''}`;
    return `FROM ${this.table} WHERE ${whereOf(where, quoted, bind)}`;
  }

  /** It asks the server, since a chunk may be newer than the description of its table. */
  private async isJobIndex(index: string): Promise<boolean> {
    const sql = `${UNIQUE_INDEXES} AND relname = $2 AND lower(attname) = '${JOB_ID}'`;
    const isOne = this.jobIndexes.get(index) ?? (await this.query(sql, [this.table, index])).length > 0;
    this.jobIndexes.set(index, isOne);
    return isOne;
  }

  /** Also settles the spelling of the table. */
  private async findColumns(): Promise<CatalogColumn[]> {
    for (const spelling of this.spellings) {
      const found = await this.query<CatalogColumn>(COLUMNS, [spelling]);
      if (found.length === 0) continue;
      this.table = spelling;
      return found;
    }
    return [];
  }

  private query<R>(
    sql: string,
    values: readonly unknown[] = [],
    limitMs: number = SERVER_LIMITS.answerMs,
  ): Promise<R[]> {
    return changing(this.connection.query<R>(sql, values, limitMs));
  }
}

export function openPostgres(settings: ServerSettings, clock: Clock): TableDatabase {
  return new PostgresTable(settings, clock);
}

function changing<T>(statement: Promise<T>): Promise<T> {
  return statement.catch((error: unknown) => {
    const { code = '', message = '' } = causeOf(error);
    throw CHANGED.test(code) ? new RowError('changed', message) : error;
  });
}

function isRefusal({ code = '', routine }: ServerError): boolean {
  return REFUSED.test(code) || routine === ROW_POLICY;
}

/** The server's own error, if it has certainly rolled the statement back. */
function causeOf(error: unknown): ServerError {
  return error instanceof PostgresError && error.fault !== 'doubt' && error.cause instanceof Error ? error.cause : {};
}

function columnOf({ name, type, modifier, isGenerated, isNotNull, hasDefault }: CatalogColumn): DatabaseColumn {
  const kind = Object.hasOwn(KINDS, type) ? KINDS[type] : { kind: 'other' as const };
  const column = { name, isGenerated, ...needOf(isNotNull, hasDefault), ...kind };
  if (column.kind === 'time') return { ...column, scale: modifier < 0 ? 6 : modifier };
  if (type !== 'numeric' || modifier < 0) return column;
  // The low 11 bits hold the scale, with a sign, after an offset of 4.
  const scale = ((modifier - 4) << 21) >> 21;
  return scale === 0 ? { ...column, kind: 'integer' } : { ...column, scale };
}
