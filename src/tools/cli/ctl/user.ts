// `tidegate ctl users` and `ctl user`: console and REST API users and their roles. Passwords come from a prompt or
// standard input, never from the command line, where others could see them.
import { type Command, Option } from 'commander';
import type { WebUserJson } from '../../admin/api/users.ts';
import { askPassword } from '../secret.ts';
import { type Column, column } from './table.ts';
import { type Adder, KEEP_OPTION, type KeepOptions, sayChanged, showList } from './work.ts';

const COLUMNS: readonly Column<WebUserJson>[] = [
  column('USER', 'username'),
  column('ROLE', 'role'),
  { title: 'PASSWORD', value: (row) => (row.hashed === true ? 'hashed' : 'plain') },
];

interface UserOptions extends KeepOptions {
  readonly role?: WebUserJson['role'];
  readonly password?: boolean;
}

/** Adds `users` and the subcommands of `user`. */
export function addUserCommands(ctl: Command, add: Adder): void {
  add(ctl, 'users', 'users of console and REST API', (work) => showList(work, work.call('GET /users'), COLUMNS));
  const user = ctl.command('user').description('change who may use console and REST API');
  add<UserOptions>(
    user,
    'set <name>',
    'add a user, or change a password or role; the password is prompted for or read from standard input',
    async (work, options, [name]) => {
      const password = options.password === false ? undefined : (await askPassword(work.io)).toString();
      const reply = await work.call('PUT /users/{name}', {
        name,
        keep: options.keep,
        body: { role: options.role, password },
      });
      sayChanged(work, { username: name }, 'done', reply);
    },
  )
    .addOption(
      new Option('--role <role>', 'role (default for a new user: viewer)').choices(['viewer', 'operator', 'admin']),
    )
    .option('--no-password', 'keep the current password')
    .option(...KEEP_OPTION);
  add<KeepOptions>(user, 'remove <name>', 'remove a user, also after a restart', async (work, options, [name]) => {
    const reply = await work.call('DELETE /users/{name}', { name, keep: options.keep });
    sayChanged(work, { username: name, removed: true }, 'removed', reply);
  }).option(...KEEP_OPTION);
}
