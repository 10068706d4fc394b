// Reports every written key that does not do what it says where it stands: its `when` does not hold (schema/when.ts),
// or its text has a placeholder that the key does not fill (schema/notation.ts). Takes values that the schema has
// accepted. Pure: findings go to the sink.
//
// Three things are not reported. A block with `enable = false` is idle on purpose. A preset's values are not the
// user's. A key at its default changes nothing anywhere, unless it promises a check, as `verify = true` does.
import { isDeepStrictEqual } from 'node:util';
import type { BlockKeys, Key } from './schema/key.ts';
import { foreignNotation, OWN_LANGUAGE } from './schema/notation.ts';
import { type Condition, conditionsOf, type KeyScope } from './schema/when.ts';
import { DEFAULTS, Sink } from './sink.ts';
import { isNull, joinPath } from './text/node.ts';

type Values = Readonly<Record<string, unknown>>;

/** A block and those around it. */
export class BlockScope implements KeyScope {
  readonly block: Values;
  readonly name: string;
  private readonly outer: BlockScope | null;

  constructor(block: Values, outer: BlockScope | null, name = outer?.name ?? '') {
    this.block = block;
    this.outer = outer;
    this.name = name;
  }

  value<T>(path: string): T | undefined {
    const steps = path.split('.');
    if (!(steps[0] in this.block)) return this.outer?.value(path);
    return steps.reduce<unknown>((value, step) => (value as Values | null)?.[step] ?? null, this.block) as T;
  }
}

/** `value` is what `key` has read: the whole configuration, or one document. */
export function checkEffects(key: Key<unknown>, value: unknown, sink: Sink): void {
  visit(key, value, null, sink);
}

function visit({ inside }: Key<unknown>, value: unknown, outer: BlockScope | null, sink: Sink, name?: string): void {
  if (inside === null || value === null || sink.full) return;
  if (inside.kind === 'fields')
    visitBlock(inside.fields, new BlockScope(value as Values, outer, name), inside.optional === true, sink);
  else if (inside.kind === 'list') for (const item of value as unknown[]) visit(inside.item, item, outer, sink);
  else {
    const { own = null, named } = value instanceof Map ? { named: value } : (value as Group);
    visit(inside.item, own, outer, sink);
    for (const [itsName, item] of named) visit(inside.item, item, outer, sink, itsName);
  }
}

interface Group {
  readonly own?: unknown;
  readonly named: ReadonlyMap<string, unknown>;
}

function visitBlock(fields: BlockKeys, scope: BlockScope, isOptional: boolean, sink: Sink): void {
  const { block } = scope;
  for (const name of isOff(block, sink) ? ['enable'] : sink.chosen(block)) {
    const key = Object.hasOwn(fields, name) ? fields[name] : undefined;
    if (key === undefined || key.doc.ignored) continue;
    const value = block[name];
    const isBlock = key.inside?.kind === 'fields';
    const own = isBlock ? new BlockScope(value as Values, scope) : scope;
    const unmet = conditionsOf(key.doc.when).find((condition) => !condition.holds(own));
    if (unmet === undefined) {
      checkNotation(key, name, scope, sink);
      visit(key, value, scope, sink);
    } else if (isMeant(key, value, unmet, () => isPrinted(fields, block, sink), sink)) {
      const isOnlyKey = isOptional && sink.chosen(block).length === 1;
      const inner = isBlock ? sink.chosen(value as Values) : [];
      // An empty TLS block promises nothing. The console leaves one when its last field is cleared.
      const weighed = ['tls', 'ssl'].includes(name) && inner.length === 0 ? { ...unmet, weight: undefined } : unmet;
      report(block, name, isOnlyKey ? keepingBlock(weighed) : weighed, inner, sink);
    }
  }
}

/** The line `tls.key_password = x` is also what switches `tls` on, so removing all of it would have an effect. */
function keepingBlock(unmet: Condition): Condition {
  return { ...unmet, advice: unmet.advice ?? 'if you remove it, keep its block as {}' };
}

function isOff(block: Values, sink: Sink): boolean {
  return block.enable === false && sink.written(block, 'enable');
}

/** Whether the writer expects something of the key. */
function isMeant(key: Key<unknown>, value: unknown, unmet: Condition, inPrinted: () => boolean, sink: Sink): boolean {
  const fallback = key.missing(DEFAULTS, '', new Sink());
  const isDefault = isDeepStrictEqual(value, fallback);
  const promises = unmet.evenAtDefault === true || (unmet.weight === 'access' && value === true);
  if (key.inside?.kind !== 'fields') return !isDefault || (promises && !inPrinted());
  return !isOff(value as Values, sink) && !(isDefault && isPrinted(key.inside.fields, value as Values, sink));
}

/** The reference file, `check --print` and the REST API spell out every key with a default that their release has. */
function isPrinted(fields: BlockKeys, block: Values, sink: Sink): boolean {
  const valued = Object.keys(fields).filter((name) => typeof (block[name] ?? {}) !== 'object');
  const isSpeltOut = (name: string): boolean => fields[name].doc.isAddition ?? sink.member(block, name) !== undefined;
  return sink.chosen(block).length > 1 && valued.every(isSpeltOut);
}

function report(block: Values, name: string, unmet: Condition, inner: readonly string[], sink: Sink): void {
  const keys = inner.length === 0 ? '' : ` (${inner.slice(0, 8).join(', ')}${inner.length > 8 ? ' ...' : ''})`;
  const message = `has no effect ${unmet.unmet}${keys}${unmet.advice === undefined ? '' : `: ${unmet.advice}`}`;
  if (unmet.weight === 'error') sink.refuseUnlessStored(block, name, message);
  else if (unmet.weight === 'needless') sink.needless(sink.at(block, name), sink.path(block, name));
  else if (unmet.weight === 'access') sink.expose(block, name, message);
  else sink.doubt(block, name, message);
}

function checkNotation({ doc, inside }: Key<unknown>, name: string, scope: BlockScope, sink: Sink): void {
  const { notation, secret } = inside?.kind === 'list' ? inside.item.doc : doc;
  const node = sink.member(scope.block, name)?.value;
  if (notation === OWN_LANGUAGE || secret || node === undefined || (inside !== null && inside.kind !== 'list')) return;
  const path = sink.path(scope.block, name);
  const members =
    node.kind === 'block'
      ? [...node.fields].map(([key, { value }]) => [joinPath(path, key), value] as const)
      : node.kind === 'list'
        ? node.items.map((item, i) => [`${path}[${i}]`, item] as const)
        : [[path, node] as const];
  for (const [place, member] of members) {
    const why = member.kind === 'scalar' && !isNull(member) ? foreignNotation(member.text, notation, scope) : null;
    if (why !== null) sink.warn(member.at, place, why);
  }
}
