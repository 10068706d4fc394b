// Finds keys that have slipped into a map with free names, such as auth.password or headers, where any name is valid.
// In TOML that happens to every key below the map's header, and in HOCON to one before the closing brace. Pure:
// findings go to the sink.
//
// An entry is taken for a key of a block around the map if that key would accept its value and is not written there.
// Its name must also be an unlikely one for an entry: see isSuspect().
// It stays an entry, with a warning. Only a key of `auth` among the users is an error, and so is a whole section among
// named blocks.
import { decidesAccess, guardOf } from './guards.ts';
import { isToml } from './problem.ts';
import { AUTH } from './schema/auth.ts';
import type { BlockKeys, Key } from './schema/key.ts';
import { ACCESS, Sink } from './sink.ts';
import { parsePath } from './text/hocon.ts';
import { type BlockNode, isNull, joinPath, type Member, type Node } from './text/node.ts';

interface OuterBlock {
  readonly fields: BlockKeys;
  readonly node: BlockNode;
  readonly path: string;
}

/** In auth.password, such a key would guard nothing, and `allow_anonymous` would log in with the password `false`. */
function isKeyOfAuth(name: string): boolean {
  return name.includes('_') && AUTH.inside?.kind === 'fields' && Object.hasOwn(AUTH.inside.fields, name);
}

export function misplacedKeys(root: Key<unknown>, tree: BlockNode, sink: Sink): void {
  visit(root, tree, '', [], sink);
}

/** @param around the nearest block comes first */
function visit({ doc, inside }: Key<unknown>, node: Node, path: string, around: OuterBlock[], sink: Sink): void {
  if (inside?.kind === 'list' && node.kind === 'list')
    for (const [i, item] of node.items.entries()) visit(inside.item, item, `${path}[${i}]`, around, sink);
  if (node.kind !== 'block' || sink.full) return;
  const within = inside?.kind === 'fields' ? [{ fields: inside.fields, node, path }, ...around] : around;
  for (const [name, member] of node.fields) {
    if (doc.type === 'map of texts') checkEntry(name, member, path, around, sink);
    else if (inside?.kind === 'named' && isSection(name, member.value, inside.item, around.at(-1)))
      sink.problem(
        member.at,
        joinPath(path, name),
        `this section belongs ${placeIn({ path: '' }, isToml(member.at.file))}`,
      );
    else if (inside?.kind === 'named') visit(inside.item, member.value, joinPath(path, name), around, sink);
    else if (inside?.kind === 'fields' && Object.hasOwn(inside.fields, name))
      visit(inside.fields[name], member.value, joinPath(path, name), within, sink);
  }
}

/** Whether a named block, such as a listener, is really a section of the file: it has only keys of that section. */
function isSection(name: string, node: Node, item: Key<unknown>, root: OuterBlock | undefined): boolean {
  const has = (key: Key<unknown> | undefined, member: string): boolean =>
    key?.inside?.kind === 'fields' && Object.hasOwn(key.inside.fields, member);
  if (node.kind !== 'block' || node.fields.size === 0 || has(item, name) || item.inside?.kind !== 'fields')
    return false;
  return [...node.fields.keys()].every((member) => has(root?.fields[name], member) && !has(item, member));
}

function checkEntry(name: string, { at, value }: Member, path: string, around: OuterBlock[], sink: Sink): void {
  if (isNull(value)) return;
  const isNoUser = path === 'auth.password' && isKeyOfAuth(name);
  const owner = isNoUser ? around[0] : around.find((block) => lacks(block, name, value) && isSuspect(block, name));
  if (owner === undefined) return;
  const place = placeIn(owner, isToml(at.file));
  const taken = path === 'auth.password' ? 'a user' : 'an entry of this map';
  const key = joinPath(path, name);
  if (isNoUser) sink.problem(at, key, `would be taken as a user; it belongs ${place}`);
  else {
    const message = `is taken as ${taken}; the key of this name belongs ${place}`;
    sink.warn(at, key, message, path.startsWith('auth.') ? ACCESS : undefined);
  }
}

/** Plain words such as `to` or `username` are ordinary entries, so they count only if the key decides who gets in. */
function isSuspect({ path }: OuterBlock, name: string): boolean {
  if (name.includes('_')) return true;
  // These say how a service is asked, and are common names of its parameters.
  if (name === 'method' || name === 'url') return false;
  return decidesAccess(guardOf([...(parsePath(path) ?? []), name]));
}

function lacks({ fields, node }: OuterBlock, name: string, value: Node): boolean {
  if (!Object.hasOwn(fields, name) || node.fields.has(name)) return false;
  const key = fields[name];
  // An ignored key accepts every value, so only its declared type tells a user named `cache` from that block.
  if (key.doc.ignored) return !['block', 'anything'].includes(key.doc.type);
  const trial = new Sink();
  key.read(value, '', trial);
  return trial.problems.length === 0;
}

function placeIn({ path }: Pick<OuterBlock, 'path'>, inToml: boolean): string {
  if (path === '') return inToml ? 'above the first [table]' : 'outside all blocks';
  if (!inToml) return `directly in the block ${path}`;
  const table = path.replace(/\[\d+\]/g, '');
  return `directly below ${path.endsWith(']') ? `[[${table}]]` : `[${table}]`}`;
}
