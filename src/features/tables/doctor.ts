// `tidegate doctor` for tables: whether each database can be reached, and its table written. Changes nothing, so an
// SQLite file is not opened as a database: that would leave its -wal and -shm files.
import { closeSync, constants, existsSync, openSync, readSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { systemClock } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { isInMemory } from '../../core/base/system/disk-room.ts';
import type { Config } from '../../gateway/config/config.ts';
import { may, OWN_FOLDER } from '../../tools/cli/doctor/files.ts';
import { type Finding, Findings } from '../../tools/cli/doctor/finding.ts';
import { existingFolder } from '../../tools/cli/doctor/sandbox.ts';
import { keysOf } from '../rules/compiler.ts';
import type { TableConfig } from '../rules/keys/config.ts';
import type { TableDatabase, TableRight } from './database.ts';
import { serverOpener } from './servers.ts';
import { binderOf } from './writer.ts';

const SQLITE_HEADER = 'SQLite format 3\0';

/** @param dials false if no server may be contacted */
export async function checkTables(
  { tables, rules }: Pick<Config, 'tables' | 'rules'>,
  cwd: string,
  dials: boolean,
): Promise<Finding[]> {
  const lists = tables.map(async (table) => {
    const found = new Findings('tables');
    const key = `tables.${table.name}`;
    const passwordFile = table.passwordFile && resolve(cwd, table.passwordFile);
    if (table.server === null) checkFile(key, resolve(cwd, table.path), found);
    else if (table.server === 'influx') {
      if (dials) await checkInflux({ ...table, passwordFile }, found);
    } else if (dials) {
      const writing = rules.filter(({ enable, toTable }) => enable && toTable === table.name);
      const columns = new Set(writing.flatMap((rule) => keysOf(rule).map(([name]) => name)));
      const database = (await serverOpener(table.server))({ ...table, passwordFile }, systemClock);
      await checkServer(table, [...columns], database, found);
    }
    return found.list;
  });
  return (await Promise.all(lists)).flat();
}

function checkFile(key: string, file: string, found: Findings): void {
  const folder = existingFolder(dirname(file));
  const exists = existsSync(file);
  const { R_OK, W_OK, X_OK } = constants;
  const problem = may(folder, W_OK | X_OK) ?? (exists ? (may(file, R_OK | W_OK) ?? headerProblem(file)) : null);
  if (problem !== null) found.fail(`${key}: ${file}: ${problem}`, OWN_FOLDER);
  else if (isInMemory(folder))
    found.warn(`${key}: ${folder} is in memory: a reboot loses the rows`, 'set path to a disk');
  else found.ok(`${key}: ${file} can be ${exists ? 'written' : 'created'}`);
}

function headerProblem(file: string): string | null {
  const header = Buffer.alloc(SQLITE_HEADER.length);
  const descriptor = openSync(file, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const isEmpty = readSync(descriptor, header) === 0;
    return isEmpty || header.toString('latin1') === SQLITE_HEADER ? null : 'it is not an SQLite database';
  } catch (error) {
    return errorText(error);
  } finally {
    closeSync(descriptor);
  }
}

async function checkInflux(table: TableConfig, found: Findings): Promise<void> {
  const key = `tables.${table.name}`;
  const writer = new (await import('./influx.ts')).InfluxWriter(table, systemClock);
  try {
    const doubt = await writer.examine();
    if (doubt === null) found.ok(`${key}: the server answers, and accepts the login and the database`);
    else
      found.warn(
        `${key}: the database is not checked, since the server refuses an empty write: ${doubt}`,
        'InfluxDB 2 and 3 may do that; if the answer names another cause, correct the url',
      );
  } catch (error) {
    found.fail(`${key}: ${errorText(error)}`, 'check its url and password, and that the database or bucket exists');
  } finally {
    await writer.close();
  }
}

async function checkServer(
  table: TableConfig,
  columns: readonly string[],
  database: TableDatabase,
  found: Findings,
): Promise<void> {
  const key = `tables.${table.name}`;
  const need = async (right: TableRight, purpose: string): Promise<void> =>
    database.checkRight?.(right).catch((error: unknown) => {
      throw new Error(`${purpose}: ${errorText(error)}`);
    });
  try {
    const layout = await database.describe();
    const binder = layout && (await binderOf(database, layout, table.key ?? []));
    const missing = binder?.missingOf({ names: columns }) ?? [];
    await (binder === null ? need('create', 'the table cannot be created') : need('insert', 'no row can be written'));
    if (binder?.key.length) await need('update', 'no row can be replaced');
    if (missing.length > 0) await need('alter', `the columns ${missing.join(', ')} cannot be added`);
    if (binder !== null && table.keepRows + table.keepMs > 0)
      await need('delete', `${table.keepRows > 0 ? 'keep_rows' : 'keep'} cannot delete`);
    found.ok(`${key}: the server answers, and the table can be ${layout === null ? 'created' : 'written'}`);
    if (binder?.stopsRepeats === false)
      found.warn(`${key}: a crash can repeat rows`, 'give the table a text column job_id with a unique index');
  } catch (error) {
    found.fail(`${key}: ${errorText(error)}`, "check its url and password, and that user's rights in the database");
  } finally {
    database.close();
  }
}
