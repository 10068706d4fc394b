// `tidegate ctl users` and `ctl user`: console and REST API users and their roles. Called by ctl.ts. Passwords come
// from a prompt or standard input, never from the command line, where others could see them.
import { type Command, Option } from 'commander';
import type { WebUserJson } from '../../admin/api/users.ts';
import { askPassword } from '../secret.ts';
import { type Column, column } from './table.ts';
import { type Adder, KEEP_OPTION, type KeepOptions, keepQuery, sayChanged, showList } from './work.ts';

const COLUMNS: readonly Column<WebUserJson>[] = [
  column('USER', 'username'),
  column('ROLE', 'role'),
  { title: 'PASSWORD', value: (row) => (row.hashed === true ? 'hashed' : 'plain') },
];

interface UserOptions extends KeepOptions {
  readonly role?: string;
  readonly password?: boolean;
}

function path(name: string, options: KeepOptions): string {
  return `/users/${encodeURIComponent(name)}${keepQuery(options)}`;
}

/** Adds `users` and the subcommands of `user`. */
export function addUserCommands(ctl: Command, add: Adder): void {
  add(ctl, 'users', 'users of console and REST API', (work) => showList(work, '/users', COLUMNS));
  const user = ctl.command('user').description('change who may use console and REST API');
  add<UserOptions>(
    user,
    'set <name>',
    'add a user, or change a password or role; the password is prompted for or read from standard input',
    async (work, options, [name]) => {
      const password = options.password === false ? undefined : (await askPassword(work.io)).toString();
      const { data } = await work.client.call('PUT', path(name, options), { role: options.role, password });
      sayChanged(work, { username: name }, 'done', data);
    },
  )
    .addOption(
      new Option('--role <role>', 'role (default for a new user: viewer)').choices(['viewer', 'operator', 'admin']),
    )
    .option('--no-password', 'keep the current password')
    .option(...KEEP_OPTION);
  add<KeepOptions>(user, 'remove <name>', 'remove a user', async (work, options, [name]) => {
    const { data } = await work.client.call('DELETE', path(name, options));
    sayChanged(work, { username: name, removed: true }, 'removed', data);
  }).option(...KEEP_OPTION);
}
