// Leaves out the translations of NanoMQ's database rules that the checks have refused, because nothing in these blocks
// may stop a start. A translated value is known by the `origin` of its position, and its problem becomes a warning
// about that key of the file. Pure.
import type { Problem } from '../problem.ts';
import { type BlockNode, blockAt, textAt } from '../text/node.ts';
import { change } from './tidy.ts';

type Path = readonly string[];

export interface RefusedRules {
  /** The blocks to leave out: each refused rule, and each refused table with the rules that write to it. */
  readonly paths: readonly Path[];
  readonly warnings: readonly Problem[];
}

/** Translations have plain names, with a number behind a colon at most. */
const BLOCK_OF_KEY = /^(rules|tables)\."?([\w:-]+)/;

/** Passes over the problems that are not about a translation. */
export function refusedRules(tree: BlockNode, problems: readonly Problem[]): RefusedRules {
  const blocks = new Map<string, Path>();
  const warnings: Problem[] = [];
  for (const problem of problems) {
    const [key = '', section, name] = BLOCK_OF_KEY.exec(problem.key) ?? [];
    if (problem.at.origin === undefined || key === '' || blocks.has(key)) continue;
    blocks.set(key, [section, name]);
    warnings.push(skippedRule(problem));
  }
  const writers = [...(blockAt(tree, 'rules')?.fields ?? [])].filter(
    ([, { value }]) => value.at.origin !== undefined && blocks.has(`tables.${textAt(value, 'to_table')}`),
  );
  const distinct = new Map(warnings.map((warning) => [warning.key, warning]));
  return { paths: [...blocks.values(), ...writers.map(([name]) => ['rules', name])], warnings: [...distinct.values()] };
}

export function skippedRule({ at, key, message }: Problem): Problem {
  return { at, key: at.origin ?? key, message: `${message}; so no rows are written` };
}

export function withoutBlocks(tree: BlockNode, paths: readonly Path[]): BlockNode {
  return paths.reduce((rest, path) => change(rest, path, () => null), tree);
}
