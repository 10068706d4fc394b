// The gateway saves a revoked console login among the kept changes, unasked. Such an entry only amends a user of
// people's files. Once they delete that user, it must neither bring the user back nor keep the server on. Pure.
import type { KeptLeaf } from './locks.ts';
import { type BlockNode, isNull, nodeAt } from './text/node.ts';

type Path = readonly string[];

/** Marks such an entry, whose password alone would define a user. It is no key of the schema. */
export const AMENDS = 'amends';

/**
 * The kept keys that do not count: the marks, and the amendments and removals of users who are gone.
 * @param filesAlone the tree without the kept changes; null if there is none
 */
export function loginLeftovers(leaves: readonly KeptLeaf[], filesAlone: () => BlockNode | null): Path[] {
  const own = leaves.filter(({ path }) => path[0] === 'http_server');
  const ofUsers = own.filter(({ path }) => path[1] === 'users' && path.length === 4);
  const ofMain = own.filter(({ path }) => path.length === 2 && ['username', 'password'].includes(path[1]));
  const removals = own.filter(({ path, node }) => path[1] === 'users' && path.length === 3 && isNull(node));
  const files = ofUsers.length + removals.length > 0 || ofMain.length === 1 ? filesAlone() : null;
  const lacks = (path: Path): boolean => files !== null && nodeAt(files, path) === undefined;
  const textOf = (user: string, key: string): string | undefined => {
    const node = ofUsers.find(({ path }) => path[2] === user && path[3] === key)?.node;
    return node?.kind === 'scalar' ? node.text : undefined;
  };
  // Whoever asks to keep a user writes `enable` too.
  const isAmendment = (user: string): boolean =>
    textOf(user, AMENDS) !== undefined && textOf(user, 'enable') !== 'true';
  return [
    ...ofUsers.filter(({ path }) => path[3] === AMENDS || (isAmendment(path[2]) && lacks(path.slice(0, 3)))),
    ...removals.filter(({ path }) => lacks(path) && !ofUsers.some((leaf) => leaf.path[2] === path[2])),
    ...(ofMain.length === 1 && lacks(['http_server', 'username']) && lacks(['http_server', 'password']) ? ofMain : []),
  ].map(({ path }) => path);
}
