// Rewrites NanoMQ's list in http_server.users as named blocks. It works on the main file before the drop-ins are laid
// over it: a block that adds or removes one user would otherwise replace the whole list. Source: NanoMQ's documentation
// of its HTTP server.
import { ConfigError, type Problem } from '../problem.ts';
import { FORBIDDEN_KEY, textNode } from '../text/node.ts';
import type { Raw, RawBlock, RawField } from '../text/raw.ts';

const KEY = 'http_server.users';

function lastOf(block: Raw | undefined, key: string): Raw | undefined {
  return block?.kind === 'block' ? block.fields.get(key)?.entries.at(-1) : undefined;
}

function textOf(value: Raw | undefined): string | null {
  return value?.kind === 'scalar' ? value.text : null;
}

/** Changes `root`, and returns it. NanoMQ has no roles, so its users are admins. Throws ConfigError. */
export function withNamedUsers(root: RawBlock, warnings: Problem[]): RawBlock {
  const server = lastOf(root, 'http_server');
  const list = lastOf(server, 'users');
  if (server?.kind !== 'block' || list?.kind !== 'list') return root;
  const [mainUser, fields] = [lastOf(server, 'username'), new Map<string, RawField>()];
  for (const [i, item] of list.items.entries()) {
    const name = textOf(lastOf(item, 'username')) ?? '';
    const why = whySkipped(item, name, fields.has(name) || name === textOf(mainUser));
    if (why !== null) warnings.push({ at: item.at, key: `${KEY}[${i}]`, message: `is skipped: ${why}` });
    else if (item.kind === 'block') fields.set(name, { at: item.at, entries: [asAdmin(item)] });
  }
  // NanoMQ then refuses every request, whereas a console without users is open to this machine.
  if (fields.size === 0 && mainUser === undefined)
    throw new ConfigError([{ at: list.at, key: KEY, message: 'has no user; add one, or remove this key' }]);
  server.fields.set('users', { at: list.at, entries: [{ kind: 'block', fields, at: list.at }] });
  return root;
}

function whySkipped(item: Raw, name: string, isKnown: boolean): string | null {
  const password = lastOf(item, 'password');
  if (name === '') return 'it needs a username that is written out';
  if (password === undefined || textOf(password) === '') return 'it has no password';
  if (name.includes(':') || name === FORBIDDEN_KEY) return 'this name cannot be used to log in';
  return isKnown ? 'this user is defined already' : null;
}

function asAdmin({ fields, at }: RawBlock): RawBlock {
  const role: RawField = { at, entries: [textNode('admin', at)] };
  return { kind: 'block', at, fields: new Map([['role', role], ...[...fields].filter(([key]) => key !== 'username')]) };
}
