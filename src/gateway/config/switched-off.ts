// A block with `enable = false` needs no other key. One that lacks a key is left out, so that no later stage meets half
// a block. It is asked only about a configuration that has problems, and a wrong value stays a problem. Pure.
import type { Problem } from './problem.ts';
import type { Inside, Key } from './schema/key.ts';
import { Sink } from './sink.ts';
import { type BlockNode, isNull, joinPath, type Member, type Node, nodeAt } from './text/node.ts';

export interface PrunedTree {
  readonly tree: BlockNode;
  /** The problems that have gone with the blocks. */
  readonly excused: ReadonlySet<Problem>;
  readonly warnings: readonly Problem[];
}

export function withoutIncomplete(root: Key<unknown>, tree: BlockNode, problems: readonly Problem[]): PrunedTree {
  const excused = new Set<Problem>();
  const warnings: Problem[] = [];

  /** Inner blocks go first, so that an incomplete rule does not take its bridge with it. */
  function prune(key: Key<unknown>, node: Node, path: string, outer: Inside): Node | null {
    const { inside } = key;
    const rest = pruneInside(key, node, path);
    const isOffIfAbsent = inside?.kind === 'fields' && (inside.optional || outer.kind !== 'fields');
    if (!isOffIfAbsent || !isSwitchedOff(inside.fields.enable, node)) return rest;
    const lacks = lacksOf(node, path, problems).filter((lack) => !excused.has(lack));
    if (lacks.length === 0) return rest;
    for (const lack of lacks) excused.add(lack);
    // The name may be misspelt, and then the block that was meant is still on.
    const message = `is switched off and has no ${lacks[0].key.slice(path.length + 1)}, so it is ignored`;
    if (outer.kind === 'named') warnings.push({ at: node.at, key: path, message });
    return null;
  }

  function pruneInside({ inside }: Key<unknown>, node: Node, path: string): Node {
    // Listeners are groups. They stay, because a group without names stands for the default listener.
    if (inside === null || node.kind === 'scalar' || (inside.kind === 'named' && inside.group)) return node;
    if (node.kind === 'list') {
      if (inside.kind !== 'list') return node;
      return {
        ...node,
        items: node.items.flatMap((item, i) => prune(inside.item, item, `${path}[${i}]`, inside) ?? []),
      };
    }
    const fields = new Map<string, Member>(node.fields);
    for (const [name, member] of node.fields) {
      if (inside.kind === 'fields' && !Object.hasOwn(inside.fields, name)) continue;
      const inner = inside.kind === 'fields' ? inside.fields[name] : inside.item;
      const value = prune(inner, member.value, joinPath(path, name), inside);
      if (value === null) fields.delete(name);
      else fields.set(name, { ...member, value });
    }
    return { ...node, fields };
  }

  return { tree: pruneInside(root, tree, '') as BlockNode, excused, warnings };
}

function isSwitchedOff(enable: Key<unknown> | undefined, block: Node): boolean {
  const written = nodeAt(block, ['enable']);
  return written !== undefined && enable?.read(written, '', new Sink()) === false;
}

/** The problems with keys of the block that are not written. */
function lacksOf(block: Node, path: string, problems: readonly Problem[]): Problem[] {
  const written = new Set(pathsIn(block, path));
  return problems.filter(({ key }) => key.startsWith(`${path}.`) && !written.has(key));
}

function* pathsIn(node: Node, path: string): Generator<string> {
  if (node.kind === 'list') for (const [i, item] of node.items.entries()) yield* pathsIn(item, `${path}[${i}]`);
  if (node.kind === 'block') for (const [name, { value }] of node.fields) yield* pathsIn(value, joinPath(path, name));
  if (!isNull(node)) yield path;
}
