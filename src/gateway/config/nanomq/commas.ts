// Decides whether a space may stand for a comma: it may in a file for NanoMQ, whose parser reads `a = 1 b = 2` and
// `["a" "b"]` as two members each. Such a file is often recognised only by its keys, so it is first read that way.
import { ConfigError, type Problem } from '../problem.ts';
import type { Commas } from '../text/hocon.ts';
import type { BlockNode } from '../text/node.ts';
import { isNanomqName, looksLikeNanomq } from './nanomq.ts';

/** What one reading of a file and its includes collects. */
export interface Pass {
  readonly files: string[];
  readonly warnings: Problem[];
  readonly commas: Commas;
}

/**
 * The tree that `read` makes of `file`. The files and warnings of the reading that counts are added to `into`.
 * @param forNanomq the user has said that the file is NanoMQ's
 */
export function withOrWithoutCommas(
  file: string,
  forNanomq: boolean,
  into: Omit<Pass, 'commas'>,
  read: (pass: Pass) => BlockNode,
): BlockNode {
  const pass: Pass = { files: [], warnings: [], commas: { optional: true, leftOut: false } };
  const counts = (tree?: BlockNode): boolean => {
    const isNanomq = forNanomq || isNanomqName(file) || (tree !== undefined && looksLikeNanomq(tree));
    if (pass.commas.leftOut && !isNanomq) return false;
    for (const name of pass.files) into.files.push(name);
    for (const warning of pass.warnings) into.warnings.push(warning);
    return true;
  };
  try {
    const tree = read(pass);
    if (counts(tree)) return tree;
  } catch (error) {
    if (counts() || !(error instanceof ConfigError)) throw error;
  }
  return read({ ...into, commas: { optional: false, leftOut: false } });
}
