// `tidegate store`: checks a stopped gateway's database, exports and imports JSON lines. check and export are
// read-only; import uses the gateway's own journal writer. A database in use by a gateway is refused (STORE-OPEN).

import { once } from 'node:events';
import { createWriteStream, existsSync, realpathSync, statSync } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import { Readable, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { Command } from 'commander';
import { ResumedClock, systemClock } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { nullLog } from '../../../core/base/log/log.ts';
import { Metrics } from '../../../core/base/metrics.ts';
import { isPostgresUrl } from '../../../core/base/net/postgres-url.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { withNoun } from '../../../core/base/text/plural.ts';
import { Hold } from '../../../core/mqtt/message.ts';
import { PageDecoder } from '../../../core/store/format/block.ts';
import type { Noted } from '../../../core/store/journal/time.ts';
import { SqliteError } from '../../../core/store/sqlite/driver.ts';
import { type Inspected, inspectStore } from '../../../core/store/sqlite/inspect.ts';
import { readNote } from '../../../core/store/sqlite/note.ts';
import { OpenError } from '../../../core/store/sqlite/open.ts';
import { Restorer, readPacks, TABLES, type Table } from '../../../core/store/sqlite/restore.ts';
import { FORMAT_VERSION } from '../../../core/store/sqlite/schema.ts';
import { sqliteJournal } from '../../../core/store/sqlite/sqlite.ts';
import type { Journal, StoredMessage } from '../../../core/store/store.ts';
import type { PostgresPlace } from '../../../features/standby/cli/store.ts';
import type { Context } from '../command.ts';
import { cannotRead } from '../usage.ts';
import { decodeLines } from '../user-lines.ts';
import { finishImport, type ImportState, linesOf, type StoreDump, tellLine } from './lines.ts';
import { MAGIC, readMosquittoDb } from './mosquitto-db.ts';

/** Lines, or their bytes, imported before waiting for a commit. */
const IMPORT_STEP = 1000;
const IMPORT_BYTES = 16 * 1024 * 1024;
/** Bytes of a queue that are read at once. */
const PAGE_BYTES = 1024 * 1024;
/** No size limit: imported data was within limits when first stored. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER;

/** A database file, or a broker in PostgreSQL. */
type StorePlace = string | PostgresPlace;

interface PlaceOptions {
  readonly broker: string;
  readonly passwordFile?: string;
}

interface ImportOptions extends PlaceOptions {
  readonly force?: boolean;
  readonly config?: string;
  readonly bridge?: readonly string[];
}

interface MosquittoLines {
  readonly input: Readable;
  readonly expired: number;
  readonly notes: readonly string[];
}

function placeOf(file: string, { broker, passwordFile }: PlaceOptions, { io }: Context): StorePlace {
  const note = (text: string): void => void io.stderr.write(`${text}\n`);
  if (isPostgresUrl(file)) return { url: file, broker, passwordFile: passwordFile ?? null, note };
  // As the name of a file, it would show its password in errors or on the disk.
  if (/:\/\/|:\/.*@|(^|\s)(host|dbname|password)\s*=/.test(file) && !existsSync(file))
    throw new GatewayError('CLI-USAGE', 'the database must be a file, or a URL that starts with postgres://');
  return file;
}

function inspect(path: string): Inspected {
  try {
    return inspectStore(path);
  } catch (error) {
    throw new GatewayError('STORE-OPEN', errorText(error), error);
  }
}

/** Prints a store's row counts and integrity; returns false if it is damaged. */
export function checkStore(path: string, out: Writable): boolean {
  let inspected: Inspected;
  try {
    inspected = inspect(path);
  } catch (error) {
    if (!(error instanceof GatewayError && error.cause instanceof OpenError && error.cause.damaged)) throw error;
    out.write(`damaged: ${error.cause.message}\n`);
    return false;
  }
  const { db, format } = inspected;
  const problems: string[] = [];
  try {
    const number = (sql: string): number => Number(db.prepare(sql, true).get([])?.[0] ?? 0);
    const fact = (name: string, value: string | number): void => {
      out.write(`${name.padEnd(14)}${value}\n`);
    };
    const pageBytes = number('PRAGMA page_size');
    fact('format', format === FORMAT_VERSION ? format : `${format} (the next start migrates it to ${FORMAT_VERSION})`);
    fact('size', `${statSync(path).size} bytes, ${number('PRAGMA freelist_count') * pageBytes} free`);
    for (const [text] of db
      .prepare('SELECT CAST(integrity_check AS BLOB) FROM pragma_integrity_check LIMIT 20', true)
      .all([]))
      if (textOfBytes(text) !== 'ok') problems.push(textOfBytes(text).replaceAll('\n', ' '));
    const { sessions, queues } = dumpOf(inspected, problems);
    const countOf = (entries: Iterable<unknown>): number => {
      let count = 0;
      for (const _ of entries) count++;
      return count;
    };
    for (const table of TABLES) {
      const count = attempt(() => number(`SELECT count(*) FROM ${table}`), problems, table);
      fact(table, count ?? 'cannot be read');
    }
    fact(
      'queued',
      sessions.reduce((sum, { queue }) => sum + countOf(queue), 0),
    );
    fact(
      'spool',
      [...queues.values()].reduce((sum, queue) => sum + countOf(queue), 0),
    );
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    problems.push(error.message);
  } finally {
    inspected.close();
  }
  for (const problem of new Set(problems)) out.write(`damaged: ${problem}\n`);
  if (problems.length === 0) out.write('ok\n');
  return problems.length === 0;
}

function textOfBytes(value: unknown): string {
  return value instanceof Uint8Array ? Buffer.from(value).toString() : String(value);
}

function attempt<T>(read: () => T, problems: string[], what: string): T | null {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    problems.push(`${what}: ${error.message}`);
    return null;
  }
}

/** The entries of a stored queue, read page by page. What cannot be read is added to `faults`. */
function* entriesOf({ applier }: Inspected, slot: number, faults: string[]): Iterable<StoredMessage> {
  const decoder = new PageDecoder();
  for (let from = 0, last = false; !last; ) {
    const page = attempt(() => applier.queues.read(slot, from, PAGE_BYTES).page, faults, 'block');
    if (page === null) return;
    if (page.damaged > 0) faults.push(`${page.damaged} queued messages from number ${from} on fail their checksum`);
    yield* decoder.decode(page, from);
    ({ next: from, last } = page);
  }
}

/** As much of a store as can be read; the rest is added to `faults`, for queues while they are iterated. */
function dumpOf(inspected: Inspected, faults: string[]): StoreDump {
  const restorer = new Restorer();
  const read = (table: Table): void => {
    for (const pack of readPacks(inspected.db, [table])) restorer.add(pack);
  };
  for (const table of TABLES) attempt(() => read(table), faults, table);
  const skipped = restorer.skipped + inspected.skipped;
  if (skipped > 0) faults.push(`${skipped} rows are invalid`);
  const { sessions, retained, queues } = restorer.finish();
  const queueOf = (key: string): Iterable<StoredMessage> => entriesOf(inspected, restorer.slots.get(key) ?? 0, faults);
  return {
    sessions: sessions.map((one) => ({ ...one, queue: one.queue === null ? [] : queueOf(one.session.clientId) })),
    retained,
    queues: new Map([...queues.keys()].map((key) => [key, queueOf(key)])),
  };
}

/** Opens a store and passes its lines to `write`. Returns what could not be read. */
async function readStore(
  path: StorePlace,
  write: (lines: Iterable<string> | AsyncIterable<string>) => Promise<void>,
): Promise<string[]> {
  if (typeof path !== 'string')
    return (await import('../../../features/standby/cli/store.ts')).readPostgres(path, write);
  const inspected = inspect(path);
  const faults: string[] = [];
  try {
    const noted = attempt(() => readNote(inspected.db, inspected.format), faults, 'clock');
    await write(textOf(dumpOf(inspected, faults), noted));
    return faults;
  } finally {
    inspected.close();
  }
}

/** The present, on an expiry clock that follows the wall clock. */
function present(): Noted {
  const wallMs = systemClock.now();
  return { wallMs, steadyMs: wallMs, boot: systemClock.boot() };
}

function* textOf(restored: StoreDump, noted: Noted | null): Iterable<string> {
  for (const line of linesOf(restored, noted)) yield `${JSON.stringify(line)}\n`;
}

/** Writes a store as JSON lines, one record each; returns the damage it skipped. Throws STORE-OPEN. */
export function exportStore(path: StorePlace, out: Writable): Promise<readonly string[]> {
  return readStore(path, async (lines) => {
    for await (const line of lines) if (!out.write(line)) await once(out, 'drain');
  });
}

function durable(journal: Journal): Promise<void> {
  const hold = new Hold();
  journal.barrier(hold);
  return new Promise((resolve, reject) => {
    hold.whenDone((code) => {
      if (code === 0) resolve();
      else reject(new GatewayError('STORE-WRITE', 'the store is full or cannot be written'));
    });
  });
}

/**
 * Imports JSON lines into a store, creating it if needed; returns the line count. Throws CLI-FAILED with the number of
 * an invalid line (earlier lines stay stored), STORE-OPEN or STORE-WRITE.
 * @param force allow a non-empty store
 */
export async function importStore(place: StorePlace, input: Readable, force: boolean): Promise<number> {
  const options = {
    path: typeof place === 'string' ? place : maskUrl(place.url),
    sync: 'ack',
    intervalMs: 100,
    maxSize: NO_LIMIT,
    onCorrupt: 'stop',
    clock: new ResumedClock(systemClock),
    log: nullLog,
    metrics: new Metrics(),
  } as const;
  const fill = (journal: Journal, imported?: (wasEmpty: boolean) => Promise<void>): Promise<number> =>
    importInto(journal, options, input, force, imported);
  if (typeof place === 'string') return fill(sqliteJournal(options));
  return (await import('../../../features/standby/cli/store.ts')).owning(place, options, fill);
}

/** Loads and closes the journal. */
async function importInto(
  journal: Journal,
  { path, clock }: { readonly path: string; readonly clock: ResumedClock },
  input: Readable,
  force: boolean,
  imported?: (wasEmpty: boolean) => Promise<void>,
): Promise<number> {
  try {
    const now = present();
    const { sessions, retained, queues } = await journal.load();
    const wasEmpty = sessions.length + retained.length + queues.size === 0;
    if (!force && !wasEmpty) {
      throw new GatewayError(
        'CLI-FAILED',
        `${path} is not empty (--force replaces sessions and retained messages of the same name, and adds to queues)`,
      );
    }
    let count = 0;
    const known = new Set(sessions.map((s) => s.session.clientId));
    const sequences = new Map([...queues].map(([key, cursor]) => [key, cursor.nextSequence]));
    for (const { session, queue } of sessions) if (queue !== null) sequences.set(session.clientId, queue.nextSequence);
    const steadyMs = journal.steadyMs ?? now.wallMs;
    clock.resume(steadyMs);
    const state: ImportState = { known, sequences, spools: new Map(), now: { ...now, steadyMs }, aheadMs: 0 };
    let bytes = 0;
    for await (const line of decodeLines(input)) {
      count++;
      if (line.trim() === '') continue;
      try {
        tellLine(journal, line, state);
      } catch (error) {
        throw new GatewayError('CLI-FAILED', `line ${count}: ${errorText(error)}`, error);
      }
      bytes += line.length;
      if (count % IMPORT_STEP !== 0 && bytes < IMPORT_BYTES) continue;
      bytes = 0;
      await durable(journal);
    }
    const damaged = finishImport(journal, state);
    await durable(journal);
    await imported?.(wasEmpty);
    if (damaged > 0) throw new GatewayError('CLI-FAILED', `${damaged} spool entries are damaged; the rest is imported`);
    return count;
  } finally {
    await journal.close();
  }
}

async function linesFrom(file: string): Promise<Readable> {
  try {
    const handle = await open(file);
    // Opening a folder succeeds; only reading it would fail.
    if ((await handle.stat()).isDirectory()) {
      await handle.close();
      throw new Error('it is a folder');
    }
    return handle.createReadStream();
  } catch (error) {
    throw cannotRead(file, error);
  }
}

/** Converts a mosquitto database to lines; null for any other file. */
async function mosquittoLines(file: string, options: ImportOptions): Promise<MosquittoLines | null> {
  // Reading the first bytes of a pipe would consume them.
  if (!existsSync(file) || !statSync(file).isFile()) return null;
  const isOne = await open(file)
    .then(async (handle) => {
      const { buffer, bytesRead } = await handle.read(Buffer.alloc(MAGIC.length)).finally(() => handle.close());
      return bytesRead === MAGIC.length && buffer.equals(MAGIC);
    })
    .catch(() => false);
  if (!isOne) return null;
  const time = present();
  const database = readMosquittoDb(await readFile(file), time);
  const { handToBridges, bridgeChoice } = await import('./mosquitto-bridges.ts');
  const { restored, notes } = handToBridges(database, bridgeChoice(options.config, options.bridge ?? []));
  return { input: Readable.from(textOf(restored, time)), expired: database.expired, notes };
}

async function exportTo(file: StorePlace, output: string): Promise<readonly string[]> {
  const same =
    typeof file === 'string' && existsSync(output) && existsSync(file) && realpathSync(output) === realpathSync(file);
  if (same) throw new GatewayError('CLI-FAILED', `${output} is the database itself`);
  return readStore(file, (lines) =>
    // Payloads are as private as the database.
    pipeline(Readable.from(lines), createWriteStream(output, { mode: 0o600 })).catch((error: unknown) => {
      throw new GatewayError('CLI-FAILED', `cannot write ${output}: ${systemErrorText(error)}`, error);
    }),
  );
}

/** Adds `store` and its subcommands to the program. */
export function registerStore(program: Command, context: Context): void {
  const { io } = context;
  const store = program.command('store').description('check, export and import the database of a stopped gateway');
  const command = (name: string): Command =>
    store
      .command(name)
      .argument('<file>', 'the database (persistence.path or persistence.url)')
      .option('--broker <name>', 'PostgreSQL: persistence.broker', 'default')
      .option('--password-file <file>', 'PostgreSQL: persistence.password_file');
  command('check')
    .description('verify a database and count its contents; exit code 1 when it is damaged')
    .action(async (file: string, options: PlaceOptions) => {
      const place = placeOf(file, options, context);
      const isSound =
        typeof place === 'string'
          ? checkStore(place, io.stdout)
          : await (await import('../../../features/standby/cli/store.ts')).checkPostgres(place, io.stdout);
      if (!isSound) context.exit(1);
    });
  command('export')
    .option('-o, --output <file>', 'output file (default: standard output)')
    .description('export as JSON lines; if the database is damaged, export what is readable and exit with 1')
    .action(async (file: string, options: PlaceOptions & { output?: string }) => {
      const { output } = options;
      const place = placeOf(file, options, context);
      const faults = output === undefined ? await exportStore(place, io.stdout) : await exportTo(place, output);
      for (const fault of faults) io.stderr.write(`damaged: ${fault}\n`);
      if (faults.length > 0) context.exit(1);
    });
  command('import')
    .argument('[lines]', 'a file of JSON lines instead of standard input, or the database of a stopped mosquitto')
    .option('--force', 'add to a store that is not empty')
    .option('-c, --config <file>', 'mosquitto.db: the converted configuration, whose bridges get their messages')
    .option(
      '--bridge <name=id>',
      'mosquitto.db: the local_clientid of a bridge; may be repeated',
      (pair: string, others: string[] = []) => [...others, pair],
    )
    .description('read JSON lines as export writes them, or mosquitto.db; creates a missing database')
    .action(async (file: string, lines: string | undefined, options: ImportOptions) => {
      const database = lines === undefined ? null : await mosquittoLines(lines, options);
      const input = database?.input ?? (lines === undefined ? io.stdin : await linesFrom(lines));
      const count = await importStore(placeOf(file, options, context), input, options.force === true);
      io.stdout.write(`${withNoun(count, 'line')} imported\n`);
      for (const note of database?.notes ?? []) io.stdout.write(`${note}\n`);
      if (database !== null && database.expired > 0)
        io.stderr.write(`${database.expired} expired sessions and messages left out\n`);
    });
}
