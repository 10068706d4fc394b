// Finds the rules that vanish because a later file assigns their list again. Rules are the blocks in a list; a list of
// plain values is one setting, which a later file overrides like any other. Pure.
import type { Problem } from '../problem.ts';
import type { Assembly } from './assembly.ts';
import { formatPath } from './node.ts';
import type { Raw, RawBlock, RawField } from './raw.ts';

const MAX_NAMED = 10;

/**
 * Call before `later` is laid over `earlier`.
 * @param above the key path of both blocks
 */
export function lostRules(
  earlier: RawBlock,
  later: RawBlock,
  assembly: Assembly,
  above: readonly string[] = [],
): Problem[] {
  return [...later.fields].flatMap(([name, { entries, at }]) => {
    const before = earlier.fields.get(name)?.entries;
    // To write null first says that the earlier rules are meant to go.
    if (before === undefined || entries[0].kind === 'scalar') return [];
    const path = [...above, name];
    const [olds, news] = [before.flatMap(partsOf), entries.flatMap(partsOf)];
    const [oldBlocks, newBlocks] = [olds, news].map((parts) => parts.filter((part) => part.kind === 'block'));
    if (newBlocks.length > 0) {
      const last = oldBlocks.at(-1);
      return last === undefined ? [] : newBlocks.flatMap((block) => lostRules(last, block, assembly, path));
    }
    const key = formatPath(path);
    const references = news.filter((part) => part.kind === 'reference');
    if (references.some((one) => [one.path, [...one.prefix, ...one.path]].map(formatPath).includes(key))) return [];
    const [oldItems, newItems] = [olds, news].map((parts) => parts.flatMap(itemsOf));
    const isSet = newItems.length > 0 || references.some((one) => !one.optional);
    if (!isSet || ![...oldItems, ...newItems].some((item) => item.kind === 'block')) return [];
    const repeated = new Set(newItems.map(formOf));
    const lost = oldItems.filter((item) => item.at.file !== at.file && !repeated.has(formOf(item)));
    if (lost.length === 0) return [];
    const places = [...new Set(lost.map((item) => `${item.at.file}:${item.at.line}`))];
    const written = formatPath(assembly.writtenKeys.get(entries[0]) ?? path);
    const message =
      `replaces the whole list, so ${lost.length === 1 ? 'the rule' : `the ${lost.length} rules`} at ` +
      `${places.slice(0, MAX_NAMED).join(', ')}${places.length > MAX_NAMED ? ' ...' : ''} ` +
      `${lost.length === 1 ? 'has' : 'have'} no effect; to add a rule, write ${written} += { ... } in its place; ` +
      `to replace the list on purpose, write ${written} = null directly before it, inside the same braces if any`;
    return [{ at, key, message }];
  });
}

/** As lostRules(), for one assignment. Call before it is put into `earlier`. */
export function lostByAssignment(
  earlier: RawBlock,
  [name, ...rest]: readonly string[],
  field: RawField,
  assembly: Assembly,
  above: readonly string[],
): Problem[] {
  if (rest.length === 0)
    return lostRules(earlier, { kind: 'block', fields: new Map([[name, field]]), at: field.at }, assembly, above);
  const inner = earlier.fields.get(name)?.entries.at(-1);
  return inner?.kind === 'block' ? lostByAssignment(inner, rest, field, assembly, [...above, name]) : [];
}

function partsOf(value: Raw): Raw[] {
  return value.kind === 'concat' ? value.parts : [value];
}

function itemsOf(value: Raw): Raw[] {
  return value.kind === 'list' ? value.items : [];
}

/** The same text for two values that differ only in layout and in the order of their keys. */
function formOf(value: Raw): string {
  if (value.kind === 'scalar') return JSON.stringify(value.text);
  if (value.kind === 'reference') return `$${value.name}`;
  if (value.kind !== 'block') return `[${(value.kind === 'list' ? value.items : value.parts).map(formOf)}]`;
  return `{${[...value.fields].map(([name, { entries }]) => JSON.stringify(name) + entries.map(formOf)).sort()}}`;
}
