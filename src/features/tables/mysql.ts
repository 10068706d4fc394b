// A table in MySQL or MariaDB. Sources: the manuals of both, "Server SQL Modes" and their lists of error codes.
import type { Clock } from '../../core/base/clock.ts';
import { JOB_ID, ROW_ID, TIME } from '../../core/base/row.ts';
import {
  type BoundRow,
  type BoundValue,
  type DatabaseColumn,
  keyColumnsIn,
  needOf,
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
import { bytesOf, MysqlConnection, type MysqlFailure } from './mysql-connection.ts';
import { assignedBy, assignment, keyOf, replaces, tuplesOf, type Upsert, type UpsertDialect } from './newest.ts';

/** Data exception, integrity constraint, check option, and a trigger's SIGNAL. */
const REFUSED_STATES = /^(22|23|44|45)/;
/** These have a general state. */
const REFUSED: readonly number[] = [
  // A row that is too large, cut data, a column without a default, a wrong value (two), a generated column (two).
  ...[1118, 1265, 1364, 1366, 1411, 1906, 3105],
  // A character that the column's character set lacks.
  ...[1300, 1977, 3854, 3988],
  // A view's check, a missing partition, MySQL's CHECK.
  ...[1369, 1526, 3819],
  // A result that is too large, a value that is too deep for the stack, and bad JSON in a function of MariaDB.
  ...[1301, 1436, 4035, 4036, 4037, 4038, 4039, 4040],
  // In a trigger: a query with several rows (two), and a signal (two).
  ...[1172, 1242, 1643, 1644],
];
/** A key has a character that the character set of its column lacks. */
const MIXED_COLLATIONS: readonly number[] = [1267, 1270, 1271];
const DUPLICATE = 1062;
const NO_TABLE = 1146;
const COLUMN_EXISTS = 1060;
const VALUE_COUNT = 1136;
/** A table or column is missing, or exists already. */
const CHANGED: readonly number[] = [NO_TABLE, 1054, 1050, COLUMN_EXISTS];
const DENIED: readonly number[] = [1142, 1143];
/** The engines that cannot roll a statement back. */
const NOT_ATOMIC = /\bENGINE=(?:MyISAM|MRG_MyISAM|Aria|MEMORY|CSV|ARCHIVE)\b/i;
const TOO_LARGE = "the row is larger than the server's max_allowed_packet";
/** In a request of several statements. Those behind a refused one are sent again. */
const REQUEST_ROWS = 100;
/** For the head of a request. */
const SPARE_BYTES = 1024;
/** MySQL has no limit for idle transactions alone, so the one for idle connections is short during a transaction. */
const BEGIN = `SET SESSION autocommit = 0, wait_timeout = ${SERVER_LIMITS.idleSeconds}`;
const END = 'SET SESSION autocommit = 1, wait_timeout = DEFAULT';

/** An index holds 3,072 bytes: this many characters, and a time. */
const KEY_CHARACTERS = 760;
/** MariaDB's and MySQL's collation in which case counts, and spaces at the end too. */
const EXACT_COLLATION = `SELECT collation_name AS name FROM information_schema.collations
  WHERE collation_name IN ('utf8mb4_nopad_bin', 'utf8mb4_0900_bin')`;
const OTHER_KEY = 'it would replace the row of another key, as when the collation of the key ignores case';

const KINDS: readonly (readonly [RegExp, Omit<DatabaseColumn, 'name'>])[] = [
  [/^(?:var)?char|^\w*text/, { kind: 'text' }],
  [/^(?:var)?binary|^\w*blob/, { kind: 'bytes' }],
  [/^json/, { kind: 'json' }],
  [/^(?:datetime|timestamp)/, { kind: 'time', scale: 0 }],
  [/^date/, { kind: 'date' }],
  [/^(?:bigint|bit|decimal\(\d+,0\))/, { kind: 'integer' }],
  [/^(?:tiny|small|medium)?int/, { kind: 'integer', isNarrow: true }],
  [/^float/, { kind: 'float', isNarrow: true }],
  [/^double/, { kind: 'float' }],
  [/^decimal/, { kind: 'decimal' }],
];

type ShownKey = Readonly<Record<'Non_unique' | 'Key_name' | 'Column_name', unknown>>;
type ShownColumn = Readonly<Record<'Field' | 'Type' | 'Null' | 'Extra', string> & { Default: unknown }>;

class MysqlTable implements TableDatabase {
  /** No type holds both every fraction and every integer of 64 bits. A value that the chosen one lacks is refused. */
  readonly types = {
    null: null,
    boolean: 'BOOLEAN',
    number: 'DOUBLE',
    long: 'DECIMAL(20)',
    text: 'LONGTEXT CHARACTER SET utf8mb4',
    bytes: 'LONGBLOB',
    json: 'JSON',
    time: 'DATETIME(6)',
  };
  private readonly connection: MysqlConnection;
  private readonly table: string;

  constructor(settings: ServerSettings, clock: Clock) {
    this.connection = new MysqlConnection(settings, clock);
    this.table = settings.table.split('.').map(ticked).join('.');
  }

  async describe(): Promise<TableLayout | null> {
    const { connection, table } = this;
    const found = await except(NO_TABLE, connection.run<ShownColumn>(`SHOW COLUMNS FROM ${table}`));
    if (found === null) return null;
    const keys = await this.run<ShownKey>(`SHOW INDEX FROM ${table}`);
    const [created] = await unlessDenied(this.run<Record<string, string>>(`SHOW CREATE TABLE ${table}`));
    const definition = created?.['Create Table'] ?? '';
    const columns = found.map((column) => ({ ...columnOf(column, definition), ...needIn(column) }));
    const unique = keys.filter((key) => Number(key.Non_unique) === 0);
    return {
      columns,
      uniqueKeys: uniqueKeysOf(unique.map((key) => [key.Key_name, key.Column_name])),
      serial: columns.find((_, i) => found[i].Extra.includes('auto_increment')) ?? null,
      isAtomic: !NOT_ATOMIC.test(definition),
    };
  }

  async create(): Promise<void> {
    await this.run(this.createText);
  }

  async createKeyed(key: readonly string[]): Promise<void> {
    const type = await this.keyType(key);
    const texts = textsOf(key).map((name) => `${ticked(name)} ${type}, `);
    await this.run(`CREATE TABLE ${this.table} (${texts.join('')}${ticked(TIME)} ${this.types.time},
      PRIMARY KEY (${key.map(ticked)})) ENGINE = InnoDB CHARACTER SET = utf8mb4`);
  }

  async keyingOf(key: readonly string[], layout: TableLayout): Promise<string> {
    const { names, missing } = keyColumnsIn(layout, key);
    const type = await this.keyType(key);
    const adding = missing.map(
      (name) => `ADD ${ticked(name)} ${name.toLowerCase() === TIME ? this.types.time : type}, `,
    );
    // A LONGTEXT cannot be a key, and the usual collations ignore case.
    const texts = layout.columns.filter(({ name, kind }) => kind === 'text' && names.includes(name));
    const changes = [...adding, ...texts.map(({ name }) => `MODIFY ${ticked(name)} ${type}, `)];
    return `ALTER TABLE ${this.table} ${changes.join('')}ADD UNIQUE (${names.map(ticked).join(', ')})`;
  }

  async addColumn(name: string, type: string): Promise<void> {
    await this.run(`ALTER TABLE ${this.table} ADD COLUMN ${ticked(name)} ${type}`, undefined, SERVER_LIMITS.upkeepMs);
  }

  insert(rows: readonly BoundRow[]): Promise<void> {
    return this.write(rows, null);
  }

  async upsert(upserts: readonly Upsert[]): Promise<void> {
    for (const upsert of upserts) await this.write(upsert.rows, upsert);
  }

  async writeEach(statements: readonly RowStatement[]): Promise<(RowError | null)[]> {
    const texts = statements.map(({ row, upsert }) => this.statementOf([row], upsert, literalOf));
    const errors: (RowError | null)[] = [];
    await this.connection.connect();
    if (!texts.every((text) => this.takes([text]))) throw new RowError('refused', TOO_LARGE);
    await this.transact([], null, async () => {
      while (errors.length < texts.length) {
        const next = texts.slice(errors.length, errors.length + REQUEST_ROWS);
        while (!this.takes(next)) next.pop();
        const { count, error } = await this.connection.runMany(next);
        errors.push(...Array<null>(count).fill(null));
        if (error === null) continue;
        // The server has undone only this statement, and the transaction goes on.
        const { row, upsert } = statements[errors.length];
        const refusal = rowErrorOf(error, [row], upsert);
        if (refusal === null) throw asChanged(error);
        errors.push(refusal);
      }
      const written = statements.flatMap(({ row }, i) => (errors[i] === null ? row : []));
      await this.checkOwnRows(written, statements[0].upsert);
    });
    return errors;
  }

  async lookUp(
    key: readonly DatabaseColumn[],
    keys: readonly (readonly BoundValue[])[],
    columns: readonly DatabaseColumn[],
  ): Promise<(string | null)[][]> {
    const values = keys.flatMap((one) => one.map((value, i) => boundOf(value, key[i])));
    const texts = columns.map(({ name }, i) => `CAST(${ticked(name)} AS CHAR) AS c${i}`);
    const sql = `SELECT ${texts} FROM ${this.table} WHERE (${key.map(({ name }) => ticked(name))})
      IN (${keys.map(() => `(${key.map(() => '?')})`)})`;
    await this.connection.connect();
    if (!this.takes(values)) return [];
    try {
      return (await this.run<Record<string, string | null>>(sql, values)).map((row) => Object.values(row));
    } catch (error) {
      if (isRefusal(error) || MIXED_COLLATIONS.includes((error as MysqlFailure).errno ?? 0)) return [];
      throw error;
    }
  }

  async find({ name }: DatabaseColumn, jobIds: readonly string[], where: readonly RowCondition[]): Promise<string[]> {
    const values: BoundValue[] = [];
    const column = ticked(name);
    const sql = `SELECT ${column} AS id ${this.from(where, values)} AND ${column} IN (${jobIds.map(() => '?')})`;
    return (await unlessDenied(this.run<{ id: unknown }>(sql, [...values, ...jobIds]))).map(({ id }) => String(id));
  }

  async valueAt({ name }: DatabaseColumn, where: readonly RowCondition[], index: number | null): Promise<BoundValue> {
    const values: BoundValue[] = [];
    const row = `SELECT ${ticked(name)} AS one ${this.from(where, values)} ${rowAt('one', index)}`;
    const sql = `SELECT CAST(one AS CHAR) AS value FROM (${row}) found`;
    return (await this.run<{ value: string }>(sql, values, rowAtMs(index)))[0]?.value ?? null;
  }

  async count(where: readonly RowCondition[]): Promise<number> {
    const values: BoundValue[] = [];
    const sql = `SELECT count(*) AS count ${this.from(where, values)}`;
    return Number((await this.run<{ count: unknown }>(sql, values, SERVER_LIMITS.stepMs))[0].count);
  }

  async delete(where: readonly RowCondition[]): Promise<void> {
    const values: BoundValue[] = [];
    await this.run(`DELETE ${this.from(where, values)}`, values, SERVER_LIMITS.stepMs);
  }

  async nowMs(): Promise<number> {
    return 1000 * Number((await this.run<{ seconds: unknown }>('SELECT unix_timestamp(now(3)) AS seconds'))[0].seconds);
  }

  async checkRight(right: TableRight): Promise<void> {
    const { connection, table } = this;
    if (right === 'create') await connection.validate(this.createText);
    // MariaDB takes no empty row for a view, but says so only to a user who may insert.
    else if (right === 'insert') await except(VALUE_COUNT, connection.validate(`INSERT INTO ${table} () VALUES ()`));
    else if (right === 'update') {
      const [{ Field: name }] = await this.run<ShownColumn>(`SHOW COLUMNS FROM ${table}`);
      await connection.validate(`UPDATE ${table} SET ${ticked(name)} = ${ticked(name)}`);
    } else if (right === 'delete') {
      await connection.validate(`SELECT * FROM ${table}`);
      await connection.validate(`DELETE FROM ${table}`);
    } else {
      // Preparing an ALTER checks no right. This one cannot succeed, and fails for its columns only if it is allowed.
      await except(COLUMN_EXISTS, connection.run(`ALTER TABLE ${table} ADD twice INT, ADD twice INT`));
    }
  }

  close(): void {
    this.connection.close();
  }

  private get createText(): string {
    return `CREATE TABLE ${this.table} (${ROW_ID} BIGINT AUTO_INCREMENT PRIMARY KEY,
      ${JOB_ID} VARCHAR(40) CHARACTER SET ascii COLLATE ascii_bin UNIQUE, ${ticked(TIME)} ${this.types.time},
      INDEX (${ticked(TIME)})) ENGINE = InnoDB CHARACTER SET = utf8mb4`;
  }

  private async write(rows: readonly BoundRow[], upsert: Upsert | null): Promise<void> {
    const values: BoundValue[] = [];
    const sql = this.statementOf(rows, upsert, binding(values));
    await this.connection.connect();
    if (!this.takes(values)) throw new RowError('refused', TOO_LARGE);
    await this.transact(rows, upsert, async () => {
      await this.run(sql, values);
      await this.checkOwnRows(rows, upsert);
    });
  }

  private statementOf(rows: readonly BoundRow[], upsert: Upsert | null, bind: UpsertDialect['bind']): string {
    const { columns, tuples } = tuplesOf(rows, upsert, this.table, { quote: ticked, bind });
    const end = upsert === null ? '' : onDuplicate(upsert, bind);
    return `INSERT INTO ${this.table} (${columns.map(({ name }) => ticked(name))}) VALUES ${tuples} ${end}`;
  }

  /** With a commit of its own, a statement that hangs is rolled back when we give it up. */
  private async transact(rows: readonly BoundRow[], upsert: Upsert | null, work: () => Promise<void>): Promise<void> {
    await this.connection.run(BEGIN);
    try {
      await work();
      await this.end('COMMIT');
    } catch (error) {
      const isOwn = error instanceof RowError && error.fault === 'refused';
      const refusal = isOwn ? error : rowErrorOf(error as MysqlFailure, rows, upsert);
      if (refusal === null) this.connection.drop();
      else await this.end('ROLLBACK');
      throw refusal ?? error;
    }
  }

  /** At a larger statement, the server would close the connection, which looks like an outage. */
  private takes(values: readonly BoundValue[]): boolean {
    return values.length <= SERVER_LIMITS.parameters && bytesOf(values) + SPARE_BYTES <= this.connection.maxPacketBytes;
  }

  /** Throws unless each key has its row. MySQL also replaces one that is equal by collation, or in another index. */
  private async checkOwnRows(rows: readonly BoundRow[], upsert: Upsert | null): Promise<void> {
    if (upsert === null || rows.length === 0) return;
    const { key } = upsert;
    const all = rows.map((row) => keyOf(row, key).map((value, i) => boundOf(value, key[i])));
    const keys = [...new Map(all.map((values) => [JSON.stringify(values.map(String)), values])).values()];
    const names = key.map(({ name }) => ticked(name));
    const sql = `SELECT ${names} FROM ${this.table} WHERE (${names}) IN (${keys.map(() => `(${key.map(() => '?')})`)})`;
    const found = await this.run<Record<string, unknown>>(sql, keys.flat());
    const spelling = (values: readonly unknown[]): string =>
      JSON.stringify(values.filter((_, i) => key[i].kind === 'text'));
    const wanted = new Set(keys.map(spelling));
    const isOwn = (row: Record<string, unknown>): boolean => wanted.has(spelling(key.map(({ name }) => row[name])));
    if (found.length !== keys.length || !found.every(isOwn)) throw new RowError('refused', OTHER_KEY);
  }

  private async keyType(key: readonly string[]): Promise<string> {
    const [exact] = await this.run<{ name: string }>(EXACT_COLLATION);
    const characters = Math.floor(KEY_CHARACTERS / Math.max(1, textsOf(key).length));
    return `VARCHAR(${characters}) COLLATE ${exact?.name ?? 'utf8mb4_bin'}`;
  }

  private async end(statement: 'COMMIT' | 'ROLLBACK'): Promise<void> {
    const { connection } = this;
    await connection.run(statement);
    await connection.run(END).catch(() => connection.drop());
  }

  /** Adds the values of the conditions to `values`. */
  private from(where: readonly RowCondition[], values: BoundValue[]): string {
    return `FROM ${this.table} WHERE ${whereOf(where, ticked, binding(values))}`;
  }

  private async run<R>(sql: string, values?: readonly BoundValue[], limitMs?: number): Promise<R[]> {
    try {
      return await this.connection.run<R>(sql, values, limitMs);
    } catch (error) {
      throw asChanged(error as MysqlFailure);
    }
  }
}

export function openMysql(settings: ServerSettings, clock: Clock): TableDatabase {
  return new MysqlTable(settings, clock);
}

/** The end of the INSERT. */
function onDuplicate(upsert: Upsert, bind: UpsertDialect['bind']): string {
  const fresh = (name: string): string => `VALUES(${ticked(name)})`;
  const dialect = { quote: ticked, stored: ticked, fresh, bind };
  const assignments = assignedBy(upsert).map((column) => {
    const old = ticked(column.name);
    return `${old} = IF(${replaces(upsert, dialect)}, ${assignment(upsert, column, dialect)}, ${old})`;
  });
  return `ON DUPLICATE KEY UPDATE ${assignments.join(', ')}`;
}

/** A function that adds a value to `values`, and returns its placeholder. */
function binding(values: BoundValue[]): (value: BoundValue, column: DatabaseColumn) => string {
  return (value, column) => {
    values.push(boundOf(value, column));
    return '?';
  };
}

/** A request of several statements cannot have placeholders. Text in hexadecimal needs no escapes. */
function literalOf(given: BoundValue, column: DatabaseColumn): string {
  const value = boundOf(given, column);
  if (value === null) return 'NULL';
  // The library binds a number as a double, and a bigint as text.
  if (typeof value === 'number') return value.toExponential();
  const hex = Buffer.from(typeof value === 'bigint' ? String(value) : value).toString('hex');
  return `${value instanceof Uint8Array ? '_binary' : '_utf8mb4'} X'${hex}'`;
}

/** null if the error is not the fault of one of these rows. */
function rowErrorOf(error: MysqlFailure, rows: readonly BoundRow[], upsert: Upsert | null): RowError | null {
  const { errno = 0, message } = error;
  // The subquery of a copied column compares the key before the INSERT has tried to store it.
  if (!isRefusal(error) && !(upsert?.copied.length && MIXED_COLLATIONS.includes(errno))) return null;
  const isRepeat = errno === DUPLICATE && rows.some(({ jobId }) => jobId !== null && message.includes(jobId));
  return new RowError(isRepeat ? 'repeat' : 'refused', message);
}

function asChanged(error: MysqlFailure): MysqlFailure {
  return CHANGED.includes(error.errno ?? 0) ? new RowError('changed', error.message) : error;
}

function isRefusal(error: unknown): boolean {
  const { errno = 0, sqlState = '' } = error as MysqlFailure;
  return REFUSED_STATES.test(sqlState) || REFUSED.includes(errno);
}

function ticked(name: string): string {
  return `\`${name.replaceAll('`', '``')}\``;
}

/** null in place of that error. */
function except<T>(errno: number, statement: Promise<T>): Promise<T | null> {
  return statement.catch((error: MysqlFailure) => (error.errno === errno ? null : Promise.reject(error)));
}

function unlessDenied<R>(rows: Promise<R[]>): Promise<R[]> {
  return rows.catch((error: MysqlFailure) => (DENIED.includes(error.errno ?? 0) ? [] : Promise.reject(error)));
}

/** @param definition of the table. Only there does MariaDB show that a text column holds JSON */
function columnOf({ Field: name, Type: type, Extra: extra }: ShownColumn, definition: string): DatabaseColumn {
  const isGenerated = /\b(?:VIRTUAL|STORED|PERSISTENT)\b/i.test(extra);
  if (definition.includes(`CHECK (json_valid(${ticked(name)}))`)) return { name, isGenerated, kind: 'json' };
  if (/^(?:enum|set)\(/.test(type))
    return { name, isGenerated, kind: 'other', members: [...type.matchAll(/'((?:[^']|'')*)'/g)].map(([, one]) => one) };
  const scale = /^(?:(?:decimal|float|double)\(\d+,|(?:datetime|timestamp)\()([1-9]\d*)\)/.exec(type)?.[1];
  const kind = KINDS.find(([form]) => form.test(type))?.[1] ?? { kind: 'other' };
  return { name, isGenerated, ...kind, ...(scale === undefined ? {} : { scale: Number(scale) }) };
}

/** The first member of an ENUM is its default, although none is shown. */
function needIn({ Type: type, Null: takesNull, Default: value, Extra: extra }: ShownColumn): ReturnType<typeof needOf> {
  return needOf(takesNull === 'NO', value !== null || type.startsWith('enum(') || extra.includes('auto_increment'));
}

/** Neither server reads the T and Z of ISO 8601 in every version. */
function boundOf(value: BoundValue, { kind }: DatabaseColumn): BoundValue {
  return kind === 'time' && typeof value === 'string' ? value.replace(/^(\S{10})T(\S+)Z$/, '$1 $2') : value;
}
