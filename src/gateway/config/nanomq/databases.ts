// Rewrites NanoMQ's rules that write to a database as tables and rules with `to_table`. NanoMQ's own sample has these
// blocks with placeholders, so a block acts only with `enable = true`. Old files can have that key already, so what
// cannot be translated is a warning, and so is what the checks refuse later (refused-rules.ts). Pure.
// Source: NanoMQ 0.25.6, its documentation of the rule engine.
import { createHash } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { readSql, type SqlRule } from '../../../features/rules/keys/rule-sql.ts';
import type { Position } from '../problem.ts';
import { FALSE, TRUE } from '../schema/keys.ts';
import type { Sink } from '../sink.ts';
import { listOf, put } from '../text/grow.ts';
import {
  type BlockNode,
  blockAt,
  blockNode,
  isNull,
  joinPath,
  type Node,
  nodeAt,
  textAt,
  textNode,
  withNode,
} from '../text/node.ts';
import { change } from './tidy.ts';

interface NanomqDatabase {
  /** Of its URL; null = it is a file. */
  readonly scheme: string | null;
  /** NanoMQ does not quote names, so this database has made them lower case. */
  readonly foldsNames: boolean;
  /** The expression for the field `timestamp`, as NanoMQ stores it. */
  readonly timestamp: string;
}

const DATABASES: Readonly<Record<string, NanomqDatabase>> = {
  sqlite: { scheme: null, foldsNames: false, timestamp: 'int(now)' },
  mysql: { scheme: 'mysql', foldsNames: false, timestamp: 'int(now)' },
  postgresql: { scheme: 'postgres', foldsNames: true, timestamp: 'int(now)' },
  timescaledb: { scheme: 'postgres', foldsNames: true, timestamp: 'now' },
};

/** Leaves room for a digest and a number within the 64 characters of a name. */
const MAX_NAME_CHARACTERS = 48;

/** The kinds of which the tree has a block. With `from` or `to_table`, it is a rule that merely has that name. */
export function databaseBlocksOf(tree: BlockNode): string[] {
  const has = (...path: string[]): boolean => nodeAt(tree, ['rules', ...path]) !== undefined;
  return Object.keys(DATABASES).filter((kind) => has(kind) && !has(kind, 'from') && !has(kind, 'to_table'));
}

export function withDatabases(given: BlockNode, sink: Sink): BlockNode {
  let tree = given;
  for (const kind of databaseBlocksOf(given)) {
    tree = change(tree, ['rules', kind], () => null);
    for (const [keys, block] of enabledBlocks(given, kind, sink)) {
      const place = placeOf(block, DATABASES[kind], keys.join('.'), sink);
      if (place !== null) tree = withRules(tree, { keys, block, place, database: DATABASES[kind] }, sink);
    }
  }
  return tree;
}

function enabledBlocks(tree: BlockNode, kind: string, sink: Sink): (readonly [string[], BlockNode])[] {
  const names = kind === 'sqlite' ? [] : [...(blockAt(tree, 'rules', kind)?.fields.keys() ?? [])];
  const areNamed = names.length > 0 && names.every((name) => nodeAt(tree, ['rules', kind, name])?.kind === 'block');
  const paths = areNamed ? names.map((name) => ['rules', kind, name]) : [['rules', kind]];
  return paths.flatMap((keys) => {
    const node = nodeAt(tree, keys);
    if (node === undefined || isNull(node)) return [];
    const enable = textAt(node, 'enable').toLowerCase();
    const isInPlace = areNamed || kind === 'sqlite';
    if (node.kind === 'block' && isInPlace && TRUE.has(enable)) return [[keys, node] as const];
    const where = isInPlace ? 'this block' : `a block rules.${kind}.NAME`;
    const at = blockAt(tree, ...keys.slice(0, -1))?.fields.get(keys[keys.length - 1])?.at ?? node.at;
    if (!FALSE.has(enable)) sink.warn(at, keys.join('.'), `no rows are written without enable = true in ${where}`);
    return [];
  });
}

/** The keys of a table that say where it is; null if they are incomplete. */
function placeOf(block: BlockNode, { scheme }: NanomqDatabase, path: string, sink: Sink): BlockNode | null {
  const needed = scheme === null ? ['path'] : ['conn.host', 'conn.username', 'conn.database'];
  const values = needed.map((key) => textAt(block, ...key.split('.')));
  for (const [i, key] of needed.entries())
    if (values[i] === '') sink.warn(block.at, `${path}.${key}`, 'is missing, so no rows are written');
  warnOfUnknown(block, ['enable', 'rules', scheme === null ? 'path' : 'conn'], path, sink);
  if (values.includes('')) return null;
  const place = blockNode(origin(block, path));
  const conn = blockAt(block, 'conn');
  if (scheme === null || conn === null) {
    put(place, 'path', values[0], origin(nodeAt(block, ['path']) ?? block, `${path}.path`));
    return place;
  }
  warnOfUnknown(conn, ['host', 'username', 'password', 'database'], `${path}.conn`, sink);
  const [host, user, database] = values;
  const address = isIPv6(host) ? `[${host}]` : host.replaceAll('/', '%2F');
  const at = origin(conn, `${path}.conn`);
  put(place, 'url', `${scheme}://${inUrl(user)}@${address}/${inUrl(database)}`, at);
  if (textAt(conn, 'password') !== '') put(place, 'password', textAt(conn, 'password'), at);
  return place;
}

/** encodeURIComponent() throws for half a surrogate pair, which UTF-8 replaces. */
function inUrl(text: string): string {
  return encodeURIComponent(Buffer.from(text).toString());
}

/** The position for a value that is made from `node`, which the file has under `key`. */
function origin({ at }: Node, key: string): Position {
  return { ...at, origin: key };
}

function warnOfUnknown(block: BlockNode, known: readonly string[], path: string, sink: Sink): void {
  for (const [key, { at }] of block.fields)
    if (!known.includes(key)) sink.warn(at, joinPath(path, key), 'unknown key; it has no effect');
}

interface EnabledBlock {
  readonly keys: readonly string[];
  readonly block: BlockNode;
  readonly place: BlockNode;
  readonly database: NanomqDatabase;
}

/** Blocks that the file has under the same names hold: a rule as a whole, a table key by key. */
function withRules(given: BlockNode, { keys, block, place, database }: EnabledBlock, sink: Sink): BlockNode {
  const list = nodeAt(block, ['rules']);
  const path = `${keys.join('.')}.rules`;
  if (list === undefined) {
    sink.warn(block.at, path, 'is missing, so no rows are written');
    return given;
  }
  if (list.kind !== 'list') {
    sink.warn(list.at, path, 'a list of blocks with table and sql expected, so no rows are written');
    return given;
  }
  let tree = given;
  const counts = new Map<string, number>();
  for (const [i, item] of list.items.entries()) {
    if (FALSE.has(textAt(item, 'enable').toLowerCase())) continue;
    const written = textAt(item, 'table');
    if (written === '') sink.warn(item.at, `${path}[${i}].table`, 'is missing, so this rule writes no rows');
    const table = database.foldsNames ? written.toLowerCase() : written;
    const name = nameFor([...keys.slice(1), table]);
    const sql = statementOf(item, `${path}[${i}].sql`, sink);
    if (sql === null || written === '') continue;
    const own = blockAt(tree, 'tables', name)?.fields ?? [];
    const at = origin(nodeAt(item, ['table']) ?? item, `${path}[${i}].table`);
    const fields = new Map([...place.fields, ['table', { at, value: textNode(table, at) }], ...own]);
    tree = withNode(tree, ['tables', name], { ...place, fields });
    const count = (counts.get(name) ?? 0) + 1;
    counts.set(name, count);
    const rulePath = ['rules', count === 1 ? name : `${name}:${count}`];
    const rule = ruleOf(origin(nodeAt(item, ['sql']) ?? item, `${path}[${i}].sql`), sql, name, database);
    if (nodeAt(tree, rulePath) === undefined) tree = withNode(tree, rulePath, rule);
  }
  return tree;
}

/** The name of a table's block is that of its queue, so it must not depend on the order of the rules. */
function nameFor(parts: readonly string[]): string {
  const whole = parts.join('_');
  const plain = whole.replace(/[^\w-]/g, '_').slice(0, MAX_NAME_CHARACTERS);
  return plain === whole ? whole : `${plain}_${createHash('sha256').update(whole).digest('hex').slice(0, 8)}`;
}

/** null if it cannot be translated. */
function statementOf(item: Node, path: string, sink: Sink): SqlRule | null {
  const statement = nodeAt(item, ['sql']);
  const fields = { timestamp: 'int(now)' };
  const sql = statement === undefined ? 'is missing' : readSql(textAt(statement), fields);
  if (typeof sql !== 'string') return sql;
  const { at } = statement ?? item;
  const withNulls = readSql(textAt(item, 'sql'), { ...fields, id: 'null', password: 'null' });
  if (typeof withNulls === 'string') sink.warn(at, path, `${sql}; this rule writes no rows`);
  else sink.warn(at, path, `${sql}, so it is NULL`);
  return typeof withNulls === 'string' ? null : withNulls;
}

function ruleOf(at: Position, sql: SqlRule, table: string, { foldsNames, timestamp }: NanomqDatabase): BlockNode {
  const stored = new Map([
    ['payload', 'rawPayload'],
    ['int(now)', timestamp],
  ]);
  const [rule, set] = [blockNode(at), blockNode(at)];
  for (const [column, source] of sql.set)
    set.fields.set(foldsNames ? column.toLowerCase() : column, {
      at,
      value: textNode(stored.get(source) ?? source, at),
    });
  put(rule, 'from', listOf(sql.from, at), at);
  if (sql.where !== '') put(rule, 'where', sql.where, at);
  put(rule, 'set', set, at);
  put(rule, 'lenient', true, at);
  put(rule, 'to_table', table, at);
  return rule;
}
