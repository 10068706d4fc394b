// The effective configuration as a tree of plain values, shown by `check --print` and REST.

/** A tree with the key names of the file, defaults included, sizes in bytes and durations in milliseconds. */
export type Tree = { readonly [key: string]: TreeValue };
export type TreeValue = string | number | boolean | null | readonly TreeValue[] | Tree;

export function isList(value: TreeValue | undefined): value is readonly TreeValue[] {
  return Array.isArray(value);
}

export function isTree(value: TreeValue | undefined): value is Tree {
  return typeof value === 'object' && value !== null && !isList(value);
}
