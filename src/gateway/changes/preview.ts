// The keys that a dry run would change, each with its old and its new value as a file would have them. Secrets are
// masked, and a block shows only the keys that differ from their defaults. Pure.

import { isPemText } from '../../core/base/net/pem.ts';
import { formatDuration, formatSize } from '../../core/base/text/units.ts';
import type { DifferenceJson } from '../../tools/admin/api/keeping.ts';
import type { Loaded, TreeValue } from '../config/config.ts';
import { same, valueAt } from '../config/keep.ts';
import { editedInVain } from '../config/overridden.ts';
import { formatProblem, problemText } from '../config/problem.ts';
import { changedKeys, memberKey } from '../config/reload.ts';
import type { Key } from '../config/schema/key.ts';
import { formatPath } from '../config/text/node.ts';
import { isList, isTree } from '../config/tree.ts';
import { shownDefault } from '../edits/keys.ts';

export function differencesOf(before: Loaded, after: Loaded): DifferenceJson[] {
  return changedKeys(before.tree, after.tree).map(({ path, key }) => {
    const [was, is] = [before, after].map(({ masked }) => valueAt(masked, path));
    const shown = (value: TreeValue | undefined): string | null => (value === undefined ? null : written(value, key));
    return { key: formatPath(path), before: shown(was), after: shown(is) };
  });
}

/** The doubts about a change, and those of its warnings that the running configuration lacks, without their places. */
export function newWarningsOf(
  before: Loaded,
  after: Loaded,
  lines: readonly string[],
  doubts: readonly string[],
): string[] {
  // Each further edit of a key that a kept change overrides gets its warning again.
  const inVain = editedInVain(before, after);
  const known = before.warnings.filter(({ key }) => !inVain.includes(key)).map(problemText);
  const texts = new Map(after.warnings.map((one) => [formatProblem(one), problemText(one)]));
  const fresh = lines.map((line) => texts.get(line) ?? line).filter((line) => !known.includes(line));
  return [...new Set([...doubts, ...fresh])];
}

function written(value: TreeValue, key: Key<unknown> | undefined): string {
  if (typeof value === 'number' && key?.doc.counts === 'Ms') return formatDuration(value);
  if (typeof value === 'number' && key?.doc.unit === 'bytes') return formatSize(value);
  if (typeof value === 'string' && isPemText(value)) return '(PEM text)';
  if (isList(value)) {
    const item = key?.inside?.kind === 'list' ? key.inside.item : undefined;
    return `[${value.map((one) => written(one, item)).join(', ')}]`;
  }
  if (!isTree(value)) return JSON.stringify(value);
  const members = Object.entries(value).flatMap(([name, member]) => {
    const inner = key && memberKey(key, name);
    const isDefault = inner !== undefined && same(member, shownDefault(inner));
    return isDefault ? [] : `${formatPath([name])} = ${written(member, inner)}`;
  });
  return members.length === 0 ? '{}' : `{ ${members.join(', ')} }`;
}
