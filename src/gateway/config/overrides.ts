// Overrides from the environment and the command line. Applies the environment (TIDEGATE__a__b=value,
// TIDEGATE__a__b_FILE=path) and `--set a.b=value` to a tree; see typed-value.ts for the values. Trees may share
// nodes, so the path to a changed value is copied.

import { resolve } from 'node:path';
import { readBounded } from '../../core/base/system/regular-file.ts';
import { decodeSecret } from '../../core/base/text/user-text.ts';
import { fileError, type Position, type Problem } from './problem.ts';
import { OVERRIDE_PREFIX } from './schema/substitution.ts';
import { DiskSnapshot } from './snapshot.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, FORBIDDEN_KEY, formatPath, withNode } from './text/node.ts';
import { typedNode } from './typed-value.ts';

/** Secrets are short; a larger file means the path is wrong. */
const MAX_SECRET_BYTES = 1024 * 1024;

interface Override {
  readonly path: readonly string[];
  readonly value: string;
  readonly at: Position;
}

/** Applies the environment, then `--set`. Errors go to `problems`. */
export function applyOverrides(
  tree: BlockNode,
  env: Readonly<Record<string, string | undefined>>,
  set: readonly string[],
  cwd: string,
  problems: Problem[],
  snapshot = new DiskSnapshot(),
): BlockNode {
  const overrides = [...fromEnvironment(env, cwd, problems, snapshot), ...fromSet(set, problems)];
  for (const { path, value, at } of overrides) tree = withNode(tree, path, typedNode(path, value, at));
  return tree;
}

function fromEnvironment(
  env: Readonly<Record<string, string | undefined>>,
  cwd: string,
  problems: Problem[],
  snapshot: DiskSnapshot,
): Override[] {
  const found: Override[] = [];
  for (const name of Object.keys(env).sort()) {
    const text = env[name];
    if (!name.startsWith(OVERRIDE_PREFIX) || text === undefined) continue;
    const at = { file: `environment ${name}`, line: 0, column: 0 };
    const isFile = name.endsWith('_FILE');
    const path = name.slice(OVERRIDE_PREFIX.length, isFile ? -'_FILE'.length : undefined).split('__');
    if (path.some((part) => part === '' || part === FORBIDDEN_KEY)) {
      problems.push({ at, key: 'syntax', message: `${OVERRIDE_PREFIX}section__key expected` });
      continue;
    }
    const value = isFile ? snapshot.once(name, () => readSecret(resolve(cwd, text))) : { text };
    if ('text' in value) found.push({ path, value: value.text, at });
    else problems.push({ at, key: formatPath(path), message: value.error });
  }
  return found;
}

function fromSet(set: readonly string[], problems: Problem[]): Override[] {
  const found: Override[] = [];
  for (const entry of set) {
    const name = /^(?:"(?:[^"\\]|\\.)*"|[^"=])*(?==)/.exec(entry)?.[0];
    const at = { file: `--set ${name ?? entry}`, line: 0, column: 0 };
    const path = name === undefined ? null : parsePath(name.trim());
    if (name === undefined || path === null)
      problems.push({ at, key: 'syntax', message: '--set section.key=value expected' });
    else found.push({ path, value: entry.slice(name.length + 1), at });
  }
  return found;
}

/** The file's text without its trailing newline. */
function readSecret(path: string): { text: string } | { error: string } {
  try {
    const bytes = readBounded(path, MAX_SECRET_BYTES);
    return bytes === null ? { error: 'the file is larger than 1 MB' } : { text: decodeSecret(bytes) };
  } catch (error) {
    return { error: fileError(error) };
  }
}
