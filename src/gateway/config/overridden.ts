// Finds the values in people's files that have no effect, because a kept change overrides them. Pure. No warning
// repeats a value, which may be a secret.

import { isDeepStrictEqual } from 'node:util';
import type { Loaded } from './config.ts';
import { FOLDER } from './drop-ins.ts';
import { parsedAt } from './guards.ts';
import { type KeptLeaf, type KeptSides, unsetCommand } from './locks.ts';
import type { Problem } from './problem.ts';
import { KEPT_NAME } from './problem.ts';
import { formatPath, isNull, nodeAt } from './text/node.ts';

export function overriddenWarnings(leaves: readonly KeptLeaf[], { files, kept }: KeptSides): Problem[] {
  return leaves.flatMap(({ path, node }) => {
    // A block is on without saying so, and to delete it in the console keeps `enable = false`.
    const own = nodeAt(files, path) ?? (path.at(-1) === 'enable' ? nodeAt(files, path.slice(0, -1)) : undefined);
    if (own === undefined || own.at.line === 0 || isDeepStrictEqual(parsedAt(files, path), parsedAt(kept, path)))
      return [];
    const message =
      `what this file says has no effect, because a kept change ${isNull(node) ? 'removes' : 'overrides'} it ` +
      `(${FOLDER}/${KEPT_NAME}:${node.at.line}); ${unsetCommand([path])} hands it back`;
    return { at: own.at, key: formatPath(path), message, kept: 'overridden' };
  });
}

/** The keys whose value in the files has changed between two loads, and which a kept change sets. */
export function editedInVain({ keptKeys: before = [] }: Loaded, { keptKeys = [] }: Loaded): string[] {
  const was = new Map(before.map(({ path, hidden }) => [formatPath(path), hidden]));
  return keptKeys.flatMap(({ path, hidden }) => {
    const key = formatPath(path);
    return was.has(key) && !isDeepStrictEqual(was.get(key), hidden) ? key : [];
  });
}

/** A deleted line leaves no trace in the files, so only a reload can tell that a kept value outlives it. */
export function outlivedWarnings({ keptKeys: before = [] }: Loaded, { keptKeys = [], file }: Loaded): Problem[] {
  const wereInFiles = new Set(before.flatMap(({ path, isInFiles }) => (isInFiles ? formatPath(path) : [])));
  return keptKeys.flatMap(({ path, isReset, isInFiles }) => {
    const key = formatPath(path);
    const message = `is gone from your files, but a kept change still sets it; ${unsetCommand([path])} removes that`;
    return !isReset && !isInFiles && wereInFiles.has(key)
      ? { at: { file: file ?? '', line: 0, column: 0 }, key, message }
      : [];
  });
}
