// Builds the tables from the checked tree, and checks the rules that write to them. Pure: problems go to the sink.
import { resolve } from 'node:path';
import { databaseServerOf } from '../../../core/base/net/database-url.ts';
import { isInfluxUrl } from '../../../core/base/net/influx-url.ts';
import { JOB_ID, ROW_ID, SPREAD, TIME } from '../../../core/base/row.ts';
import { effective } from '../../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type { CheckedRoot } from '../../../gateway/config/schema/schema.ts';
import type { Sink } from '../../../gateway/config/sink.ts';
import { FORBIDDEN_KEY } from '../../../gateway/config/text/node.ts';
import { nearest } from '../../../gateway/config/values.ts';
import type { TableConfig } from '../../rules/keys/config.ts';
import type { RULE } from '../../rules/keys/schema.ts';
import { TABLE } from './schema.ts';

/** The name is a part of queue names, labels of metrics and routes. */
const NAME = /^[\w-]{1,64}$/;
/** PostgreSQL would cut a longer name without a word. */
const MAX_NAME_BYTES = 63;
const POSTGRES_COLUMNS: readonly string[] = ['tableoid', 'xmin', 'cmin', 'xmax', 'cmax', 'ctid'];

/** Those that can tell the rows of a rule without `set` apart. */
const DEFAULT_COLUMNS: readonly string[] = ['topic', 'key', 'payload'];

const MERGED_ITEMS =
  'the items of a rule with each and window would overwrite each other; ' +
  'add the column "key", or one that set fills with key';
const MIXED_TIMES =
  'has no time, but another rule that fills the same column has one, whose values would count as older; ' +
  'give time to all of them or to none, or write time = "now" here if they never fill the same row';

type TableBlock = ValueOf<typeof TABLE>;
type RuleBlock = ValueOf<typeof RULE>;

/** @param ownFiles the gateway's own databases */
export function buildTables(root: CheckedRoot, ownFiles: readonly string[], sink: Sink): TableConfig[] {
  const taken = ownFiles.filter((file) => file !== '').map((file) => resolve(file));
  const tables = [...root.tables].map(([name, block]) => buildTable(name, block, taken, sink));
  for (const rule of root.rules.named.values())
    if (rule.to_table !== '' && rule.enable) checkTarget(rule, tables, sink);
  for (const [name, block] of root.tables) {
    const rules = [...root.rules.named.values()].filter((rule) => rule.to_table === name && rule.enable);
    if (isInfluxUrl(block.url)) checkInflux(block, block.table ?? name, rules, sink);
    else checkKey(block, rules, sink);
  }
  return tables;
}

function checkTarget(rule: RuleBlock, tables: readonly TableConfig[], sink: Sink): void {
  const table = tables.find(({ name }) => name === rule.to_table);
  if (table === undefined) {
    const close = nearest(
      rule.to_table,
      tables.map(({ name }) => name),
    );
    const advice = close === null ? `add the block tables.${rule.to_table}` : `did you mean "${close}"?`;
    sink.refuse(rule, 'to_table', `there is no such table; ${advice}`);
  }
  const spread = table === undefined ? null : spreadProblem(rule.set, table);
  if (spread !== null) sink.refuse(rule, 'set', spread);
  for (const [column] of table?.server === 'postgres' ? rule.set : [])
    if (POSTGRES_COLUMNS.includes(column))
      sink.refuse(rule, 'set', `the column ${column} belongs to PostgreSQL itself; choose another name`);
}

/** Why this `set` cannot fill the table; null if it can. */
export function spreadProblem(set: RuleBlock['set'], { server }: TableConfig): string | null {
  if (server === 'influx' || set.every(([name]) => name !== SPREAD)) return null;
  return (
    '"*" cannot fill an SQL table, since a device must not change its columns; ' +
    'name each column, or write each = "flatten(payload)" without set, which gives a row for each field'
  );
}

function buildTable(name: string, block: TableBlock, taken: readonly string[], sink: Sink): TableConfig {
  const { ssl, ...own } = effective(TABLE, block);
  const { path, url } = own;
  const table = own.table ?? name;
  if (!NAME.test(name)) sink.problem(sink.at(block), sink.path(block), 'its name may contain letters, digits, _ and -');
  if (path === '' && url === '') sink.refuse(block, 'path', 'is missing: a table needs an SQLite file, or a url');
  else if (path !== '' && url !== '') sink.refuse(block, 'url', 'cannot be combined with path');
  else if (/^\w+:\/\//.test(path)) sink.refuse(block, 'path', 'is a file; a server goes into url');
  else if (path === ':memory:' || path.startsWith('file:')) sink.refuse(block, 'path', 'must be the path of a file');
  else if (path !== '' && taken.includes(resolve(path)))
    sink.refuse(block, 'path', 'is a database of the gateway itself; a table needs another file');
  const parts = url === '' || isInfluxUrl(url) ? [table] : table.split('.');
  const problem = parts.length > 2 ? 'table or schema.table expected' : parts.map(nameProblem).find(Boolean);
  if (problem) sink.refuse(block, 'table', problem);
  const tls = ssl?.enable && {
    ca: ssl.cacertfile,
    cert: ssl.certfile,
    key: ssl.keyfile,
    keyPassword: ssl.keyPassword,
    verify: ssl.verifyPeer,
    serverName: null,
  };
  return { ...own, name, table, server: databaseServerOf(url), tls: tls || null, source: sink.at(block) };
}

function checkKey(block: TableBlock, rules: readonly RuleBlock[], sink: Sink): void {
  const key = block.key ?? [];
  for (const problem of columnProblems(key)) sink.refuse(block, 'key', problem);
  for (const rule of rules) {
    const filled = [TIME, ...columnsOf(rule).map((name) => name.toLowerCase())];
    for (const name of key.filter((one) => !filled.includes(one.toLowerCase())))
      sink.refuse(rule, 'set', `lacks the column "${name}", which is in the key of its table`);
  }
  if (key.length === 0) return;
  for (const rule of rules) if (mergesItems(rule, key)) sink.refuse(block, 'key', MERGED_ITEMS);
  // A device's time is nearly always older than the last arrival.
  const isTimed = (rule: RuleBlock): boolean =>
    rule.window !== 0 || rule.set.some(([name]) => name.toLowerCase() === TIME);
  const lower = (names: readonly string[]): string[] => names.map((name) => name.toLowerCase());
  const timed = lower(rules.filter(isTimed).flatMap(columnsOf)).filter((name) => !lower(key).includes(name));
  for (const rule of rules)
    if (!isTimed(rule) && lower(columnsOf(rule)).some((name) => timed.includes(name)))
      sink.refuse(rule, 'set', MIXED_TIMES);
}

/**
 * Whether the results for the items of a window are sure to be alike in these columns. They are not if `where` may
 * choose one item, or if `set` may give each item a column of its own.
 */
export function mergesItems({ window, each, where, set }: RuleBlock, columns: readonly string[]): boolean {
  if (window === 0 || each === '' || /\b(?:key|item)\b/.test(where)) return false;
  const names = columns.map((name) => name.toLowerCase());
  if (set.length === 0) return !names.includes('key');
  return !set.some(
    ([name, text]) => /\bkey\b/.test(text) && (text.trim() !== 'key' || names.includes(name.toLowerCase())),
  );
}

function checkInflux(block: TableBlock, measurement: string, rules: readonly RuleBlock[], sink: Sink): void {
  const { tags } = block;
  for (const key of ['keep', 'keep_rows'] as const)
    if (block[key] > 0) sink.refuse(block, key, 'does not work with InfluxDB; set the retention on the server');
  if (block.key?.length) sink.refuse(block, 'key', 'does not work with InfluxDB; its last() gives the newest value');
  if (block.ssl?.enable && !/^https:/i.test(block.url)) sink.refuse(block, 'url', 'must begin with https:// for ssl');
  if (tags === null)
    sink.refuse(block, 'tags', 'is missing: name the columns that tell your devices apart, as in tags = ["device"]');
  const filled = rules.flatMap(columnsOf);
  for (const problem of columnProblems(tags ?? [])) sink.refuse(block, 'tags', problem);
  for (const tag of tags ?? []) {
    if (tag.toLowerCase() === TIME) sink.refuse(block, 'tags', 'time cannot be a tag');
    else if (rules.length > 0 && !filled.includes(tag)) sink.refuse(block, 'tags', `no rule sets the column "${tag}"`);
  }
  if (tags !== null && rules.some((rule) => mergesItems(rule, tags))) sink.refuse(block, 'tags', MERGED_ITEMS);
  checkInfluxName(block, 'table', measurement, sink);
  for (const rule of rules) for (const name of columnsOf(rule)) checkInfluxName(rule, 'set', name, sink);
}

/** Some server reserves or misreads each of these. */
function checkInfluxName(block: object, key: string, name: string, sink: Sink): void {
  if (/^[_#]|["\\\p{Cc}]/u.test(name))
    sink.refuse(
      block,
      key,
      `${JSON.stringify(name)}: a name in InfluxDB cannot begin with _ or #, nor contain ", \\ or a line break`,
    );
}

function columnsOf({ set }: RuleBlock): readonly string[] {
  return set.length === 0 ? DEFAULT_COLUMNS : set.map(([name]) => name);
}

/** Refuses what a rule with `to_table` cannot do. With `every`, `to` names the groups. */
export function checkRowRule(block: RuleBlock, sink: Sink): void {
  const others = {
    to: block.to !== '' && block.every === 0,
    to_nng: block.to_nng !== '',
    to_webhook: block.to_webhook !== false,
  };
  for (const [key, isSet] of Object.entries(others))
    if (isSet) sink.refuse(block, key, 'cannot be combined with to_table; add a second rule for it');
  const columns = block.set.map(([column]) => column).filter((column) => column !== SPREAD);
  for (const problem of columnProblems(columns)) sink.refuse(block, 'set', problem);
}

function columnProblems(columns: readonly string[]): string[] {
  const seen = new Set<string>();
  return columns.flatMap((column) => {
    const problem = columnProblem(column, seen);
    seen.add(column.toLowerCase());
    return problem ?? [];
  });
}

function columnProblem(column: string, seen: ReadonlySet<string>): string | null {
  const lower = column.toLowerCase();
  if (column === SPREAD) return '"*" is not the name of a column';
  if (lower === JOB_ID || lower === ROW_ID) return `the column ${lower} is filled by the gateway; choose another name`;
  if (column === FORBIDDEN_KEY) return `${column} cannot be the name of a column`;
  if (seen.has(lower)) return `the column "${column}" is there twice, since databases ignore the case of its name`;
  const problem = nameProblem(column);
  return problem && `"${column}": ${problem}`;
}

function nameProblem(name: string): string | null {
  const isValid = name !== '' && name === name.trim() && !name.includes('\0');
  if (isValid && Buffer.byteLength(name) <= MAX_NAME_BYTES) return null;
  return `a name of 1 to ${MAX_NAME_BYTES} bytes expected, without spaces at its ends`;
}
