// Finds keys of the schema that do not declare when they have an effect (src/gateway/config/schema/when.ts), or what
// the gateway does with the file that they seem to name. Pure.
import type { Key, KeyDoc } from '../../src/gateway/config/schema/key.ts';

const FILE_NAME = /(file|path|dir|folders?)$/;
const FILE_EXAMPLE = /^\.?\/\w/;

/** The paths of the keys without `when`, as the reference writes them. */
export function undeclaredKeys(root: Key<unknown>): string[] {
  return leavesOf(root, '').flatMap(([path, { doc }]) => (doc.when === undefined ? path : []));
}

/** The paths of the keys without `file` whose name or example is that of a file. */
export function undeclaredFiles(root: Key<unknown>): string[] {
  return leavesOf(root, '').flatMap(([path, { doc, inside }]) => {
    const { type, file }: KeyDoc = inside?.kind === 'list' ? inside.item.doc : doc;
    const seemsFile = FILE_NAME.test(path) || FILE_EXAMPLE.test(String(doc.example));
    return type === 'text' && seemsFile && file === undefined ? path : [];
  });
}

function leavesOf(key: Key<unknown>, path: string): [string, Key<unknown>][] {
  const { doc, inside } = key;
  if (doc.ignored) return [];
  if (inside?.kind === 'fields')
    return Object.entries(inside.fields).flatMap(([name, inner]) => leavesOf(inner, path ? `${path}.${name}` : name));
  if (inside?.kind === 'named') return leavesOf(inside.item, `${path}.<name>`);
  if (inside?.item.inside?.kind === 'fields') return leavesOf(inside.item, `${path}[]`);
  return [[path, key]];
}
