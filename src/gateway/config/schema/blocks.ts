// Schema builders for container keys: lists, blocks, named blocks, string maps. Checked blocks have a null prototype,
// so that no name in a file can reach one.

import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import { isToml } from '../problem.ts';
import type { Sink } from '../sink.ts';
import { type BlockNode, isNull, joinPath, type Member, type Node } from '../text/node.ts';
import type { TreeValue } from '../tree.ts';
import { nearest } from '../values.ts';
import type { KeyAccess } from './access.ts';
import { type BlockKeys, type Checked, type Ignored, type Key, type KeyDoc, kindOf, required } from './key.ts';
import { literalSubstitution, unreadVariable } from './substitution.ts';
import { TEMPLATE } from './template.ts';
import { conditionsOf, type When } from './when.ts';

/** The name of a key's table in TOML, which has no indexes. */
function tableOf(path: string): string {
  return path.replace(/\[\d+\]/g, '');
}

function listExpected(node: Node, path: string): string {
  const message = phrase('expectedNotKind', { what: PHRASES.list, kind: kindOf(node) });
  if (!isToml(node.at.file) || node.kind !== 'block') return message;
  return `${message}; write [[${tableOf(path)}]], with double brackets, above each entry`;
}

function blockExpected(node: Node, path: string): string {
  if (!isToml(node.at.file)) return `a block { ... } expected, not ${kindOf(node)}`;
  const header = path.endsWith(']') ? `[[${tableOf(path)}]]` : `[${tableOf(path)}]`;
  return `a table ${header} expected, not ${kindOf(node)}${node.kind === 'list' ? '; write single brackets' : ''}`;
}

export function namedExpected(node: Node, path: string): string {
  return `named blocks expected, not ${kindOf(node)}${isToml(node.at.file) ? `; write [${path}.NAME]` : ''}`;
}

/** A list; with `single`, a lone value is accepted as a list of one. */
export function list<T>(
  item: Key<T>,
  options: {
    readonly text: string;
    readonly min?: number;
    readonly single?: boolean;
    readonly default?: readonly T[];
    readonly example?: TreeValue;
    readonly restart?: boolean;
    readonly when?: When;
    readonly access?: KeyAccess;
  },
): Key<readonly T[]> {
  const { min = 0, single = false, default: fallback = [] } = options;
  return {
    doc: {
      type: `list of ${item.doc.type}`,
      default: min > 0 ? undefined : JSON.stringify(fallback),
      text: options.text,
      example: options.example,
      restart: options.restart,
      when: options.when,
      access: options.access,
    },
    inside: { kind: 'list', item },
    read(node, path, sink) {
      if (isNull(node)) return this.missing(node.at, path, sink);
      if (single && node.kind === 'scalar') {
        const one = item.read(node, path, sink);
        return one === undefined ? undefined : [one];
      }
      if (node.kind !== 'list') return sink.problem(node.at, path, listExpected(node, path));
      if (node.items.length < min) return sink.problem(node.at, path, PHRASES.emptyList);
      return node.items.map((entry, i) => item.read(entry, `${path}[${i}]`, sink) as T);
    },
    missing: (at, path, sink) => (min > 0 ? required(at, path, sink) : fallback),
    show: (value, mask) => value.map((entry) => item.show(entry, mask) ?? null),
  };
}

/** A list that is null when it is absent, and is then not shown. */
export function optionalList<T>(...given: Parameters<typeof list<T>>): Key<readonly T[] | null> {
  const key: Key<readonly T[] | null> = list(...given);
  return {
    ...key,
    doc: { ...key.doc, default: null },
    missing: () => null,
    show: (value, mask) => (value === null ? undefined : key.show(value, mask)),
  };
}

/** Marks the keys as requiring a restart. */
export function needRestart<F extends BlockKeys>(fields: F): F {
  const marked = Object.entries(fields).map(([name, key]) => [name, { ...key, doc: { ...key.doc, restart: true } }]);
  return Object.fromEntries(marked) as F;
}

/** The key, as one that its block has got after a release. */
export function addition<K extends Key<unknown>>(key: K): K {
  return { ...key, doc: { ...key.doc, isAddition: true } };
}

/** The key, with its part in who gets in. */
export function withAccess<K extends Key<unknown>>(access: KeyAccess, key: K): K {
  return { ...key, doc: { ...key.doc, access } };
}

/** The key, with one more condition for its effect. */
export function only<K extends Key<unknown>>(when: When, key: K): K {
  const { doc, inside } = key;
  // A value that declares nothing stays without a declaration, for `make check` to find.
  if (doc.when === undefined && inside?.kind !== 'fields') return key;
  return { ...key, doc: { ...doc, when: [...conditionsOf(when), ...conditionsOf(doc.when)] } };
}

/** The keys, each with one more condition for its effect. */
export function allOnly<F extends BlockKeys>(when: When, fields: F): F {
  return Object.fromEntries(Object.entries(fields).map(([name, key]) => [name, only(when, key)])) as F;
}

interface BlockOptions {
  readonly text: string;
  readonly when?: When;
  readonly access?: KeyAccess;
  /** How to treat unknown keys. */
  readonly unknown: Unknown;
}

/**
 * Which unknown keys are errors; the others get a warning, since a file for NanoMQ may have them.
 * - error: all.
 * - guard: all, in the blocks that decide who gets in. Earlier releases have stored harmless-looking ones, which stay.
 * - foreign: all that are not blocks, resemble a known key or sound security-related.
 * - warn: only those that would guard something in their right place or spelling.
 */
type Unknown = 'error' | 'guard' | 'foreign' | 'warn';

const GUARDS = /auth|acl|access|secur|user|passw|tls|ssl|cert|anonym|no_match|verify|keyfile|cafile|crl|psk|deny/i;
const STRAY_GUARDS = /^(?:auth|acl|persistence|tls|ssl|no_match)$|acl_|anonym|password_file|certfile|verify_peer/i;

function readFields<F extends BlockKeys>(
  fields: F,
  node: BlockNode,
  path: string,
  sink: Sink,
  unknown: Unknown,
  skip?: (key: string, value: Node) => boolean,
): Checked<F> {
  const values = Object.create(null) as Record<string, unknown>;
  sink.place(values, node, path);
  for (const [key, spec] of Object.entries(fields)) {
    const member = node.fields.get(key);
    const inner = joinPath(path, key);
    values[key] = member === undefined ? spec.missing(node.at, inner, sink) : spec.read(member.value, inner, sink);
  }
  for (const [key, member] of node.fields) {
    if (Object.hasOwn(fields, key) || skip?.(key, member.value)) continue;
    reportUnknown(Object.keys(fields), key, member, path, sink, unknown);
  }
  return values as Checked<F>;
}

function reportUnknown(
  known: readonly string[],
  key: string,
  { at, value }: Member,
  path: string,
  sink: Sink,
  unknown: Unknown,
): void {
  const close = sink.full && (unknown === 'error' || unknown === 'warn') ? null : nearest(key, known);
  const isGuard = close !== null || GUARDS.test(key) || STRAY_GUARDS.test(key);
  const stops = {
    error: true,
    guard: isGuard,
    foreign: isGuard || value.kind !== 'block',
    warn: STRAY_GUARDS.test(key) || STRAY_GUARDS.test(close ?? ''),
  }[unknown];
  // The only key that belongs to no table is easily appended to the last one.
  const place = key === 'plugins' && isToml(at.file) ? ' in this table; move it above the first [table]' : '';
  const message = close === null ? PHRASES.unknownKey + place : phrase('misspelledKey', { name: close });
  if (stops) sink.problem(at, joinPath(path, key), message);
  else if (unknown !== 'guard')
    sink.warn(at, joinPath(path, key), `${message}${close === null ? '; it has no effect' : ' It has no effect'}`);
  // A block in the wrong place has one error, and not one for each of its keys.
  else if (!sink.problems.some((problem) => problem.key === path)) sink.mistake(at, joinPath(path, key), message);
}

function showFields(fields: BlockKeys, value: Readonly<Record<string, unknown>>, mask: boolean): TreeValue {
  const out = Object.create(null) as Record<string, TreeValue>;
  for (const [key, spec] of Object.entries(fields)) {
    const shown = spec.show(value[key], mask);
    if (shown !== undefined) out[key] = shown;
  }
  return out;
}

/** A block that always has a value: absent means all defaults. */
export function block<F extends BlockKeys>(fields: F, options: BlockOptions): Key<Checked<F>> {
  return {
    doc: { type: 'block', default: null, text: options.text, when: options.when, access: options.access },
    inside: { kind: 'fields', fields, optional: false },
    read(node, path, sink) {
      if (isNull(node)) return this.missing(node.at, path, sink);
      if (node.kind !== 'block') return sink.problem(node.at, path, blockExpected(node, path));
      return readFields(fields, node, path, sink, options.unknown);
    },
    missing: (at, path, sink) =>
      readFields(fields, { kind: 'block', fields: new Map(), at }, path, sink, options.unknown),
    show: (value, mask) => showFields(fields, value, mask),
  };
}

/** A block whose presence turns something on; null when it is absent. */
export function optional<F extends BlockKeys>(fields: F, options: BlockOptions): Key<Checked<F> | null> {
  const inner = block(fields, options);
  return {
    doc: inner.doc,
    inside: { kind: 'fields', fields, optional: true },
    read: (node, path, sink) => (isNull(node) ? null : inner.read(node, path, sink)),
    missing: () => null,
    show: (value, mask) => (value === null ? null : inner.show(value, mask)),
  };
}

/** Blocks with user-chosen names; `item` is the schema of each. */
export interface Named<T> extends Key<ReadonlyMap<string, T>> {
  readonly item: Key<T>;
}

/** Blocks with user-chosen names, in file order. */
export function named<T>(
  item: Key<T>,
  options: Pick<KeyDoc, 'text' | 'when' | 'access'> & { readonly example: string },
): Named<T> {
  return {
    item,
    doc: { type: 'named blocks', default: null, text: options.text, when: options.when, access: options.access },
    inside: { kind: 'named', item, example: options.example, group: false },
    read(node, path, sink) {
      if (isNull(node)) return new Map();
      if (node.kind !== 'block') return sink.problem(node.at, path, namedExpected(node, path));
      const values = new Map<string, T>();
      for (const [key, member] of node.fields) {
        const isUnnamed = item.inside?.kind === 'fields' && Object.hasOwn(item.inside.fields, key);
        if (isNull(member.value)) continue;
        if (isUnnamed && member.value.kind !== 'block' && isToml(member.at.file))
          sink.problem(member.at, joinPath(path, key), `its table needs a name; write [${path}.NAME]`);
        else values.set(key, item.read(member.value, joinPath(path, key), sink) as T);
      }
      return values;
    },
    missing: () => new Map(),
    show: (value, mask) => showMap(value, (entry) => item.show(entry, mask)),
  };
}

/** `tcp { ... }`, `tcp.second { ... }` or both: one block without a name and any number with names. */
export interface NamedBlocks<T> {
  readonly own: T | null;
  readonly named: ReadonlyMap<string, T>;
}
export function group<F extends BlockKeys>(
  fields: F,
  options: BlockOptions & { readonly example: string },
): Key<NamedBlocks<Checked<F>>> {
  const item = block(fields, options);
  // `name = null` removes a named block.
  const isName = (key: string, value: Node) => (value.kind === 'block' || isNull(value)) && !Object.hasOwn(fields, key);
  return {
    doc: { type: 'block', default: null, text: options.text, access: options.access },
    inside: { kind: 'named', item, example: options.example, group: true },
    read(node, path, sink) {
      if (isNull(node)) return this.missing(node.at, path, sink);
      if (node.kind !== 'block') return sink.problem(node.at, path, blockExpected(node, path));
      const values = new Map<string, Checked<F>>();
      for (const [key, member] of node.fields) {
        if (isName(key, member.value) && !isNull(member.value))
          values.set(key, item.read(member.value, joinPath(path, key), sink) as Checked<F>);
      }
      const hasOwn = node.fields.size === 0 || [...node.fields].some(([key, { value }]) => !isName(key, value));
      const own = hasOwn ? readFields(fields, node, path, sink, options.unknown, isName) : null;
      return { own, named: values };
    },
    missing: () => ({ own: null, named: new Map() }),
    show: (value, mask) => {
      if (value.own === null && value.named.size === 0) return undefined;
      const own = value.own === null ? {} : (item.show(value.own, mask) as Record<string, TreeValue>);
      return Object.assign(
        Object.create(null),
        own,
        showMap(value.named, (entry) => item.show(entry, mask)),
      );
    },
  };
}

/** A free-form string map: headers, user properties, users with passwords. */
export function pairs(
  options: Pick<KeyDoc, 'text' | 'when' | 'access' | 'notation'> & {
    /** Which values are secret: all, none, or those whose name matches. */
    readonly secret?: boolean | RegExp;
    readonly example?: TreeValue;
  },
): Key<readonly (readonly [string, string])[]> {
  const { secret = false } = options;
  const isTemplate = options.notation === TEMPLATE.notation;
  const isSecret = (name: string) => (typeof secret === 'boolean' ? secret : secret.test(name));
  return {
    doc: {
      type: 'map of texts',
      default: null,
      text: options.text,
      secret: secret === true,
      when: options.when,
      access: options.access,
      notation: options.notation,
      example: options.example,
    },
    inside: null,
    read(node, path, sink) {
      if (isNull(node)) return [];
      if (node.kind !== 'block')
        return sink.problem(node.at, path, phrase('expectedNotKind', { what: PHRASES.pairs, kind: kindOf(node) }));
      const values: (readonly [string, string])[] = [];
      for (const [key, { value }] of node.fields) {
        if (isNull(value)) continue;
        if (value.kind === 'scalar') {
          const at = joinPath(path, key);
          const unread = isSecret(key) && !isTemplate ? unreadVariable(value, at, sink.hasVariable) : null;
          const literal = literalSubstitution(value, at, { secret: true, variables: isTemplate || undefined });
          if (unread !== null) sink.mistake(value.at, at, unread);
          else if (literal !== null) sink.warn(value.at, at, literal);
          values.push([key, value.text]);
        } else
          sink.problem(
            value.at,
            joinPath(path, key),
            `a text expected, not ${kindOf(value)}; a name with dots needs quotes`,
          );
      }
      return values;
    },
    missing: () => [],
    show: (value, mask) => showMap(new Map(value), (entry, name) => (mask && isSecret(name) ? '***' : entry)),
  };
}

/** Like ignored(), for keys that are harmless to ignore: all are reported in a single line. */
export function needless(what: string, type = 'anything'): Key<Ignored | null> {
  const key = ignored(what, type);
  return {
    ...key,
    doc: { ...key.doc, quiet: true },
    read(node, path, sink) {
      if (!isNull(node)) sink.needless(node.at, path);
      return null;
    },
  };
}

/** A NanoMQ key or block that has no effect here; gives a warning at its position. */
export function ignored(what: string, type = 'anything'): Key<Ignored | null> {
  return {
    doc: { type, default: null, text: what, ignored: true },
    inside: null,
    read(node, path, sink) {
      if (!isNull(node)) sink.warn(node.at, path, what);
      return null;
    },
    missing: () => null,
    show: () => undefined,
  };
}

function showMap<T>(
  values: ReadonlyMap<string, T>,
  show: (value: T, name: string) => TreeValue | undefined,
): TreeValue {
  const out = Object.create(null) as Record<string, TreeValue>;
  for (const [key, value] of values) {
    const shown = show(value, key);
    if (shown !== undefined) out[key] = shown;
  }
  return out;
}
