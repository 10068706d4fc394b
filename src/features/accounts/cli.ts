// `tidegate ctl mqtt`: manages MQTT users, groups and roles at run time. Uses the terms of mosquitto's dynamic
// security. Passwords come from a prompt or standard input, never from the command line. The gateway does the
// validation.
import { type Command, Option } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { RIGHTS } from '../../core/credentials/accounts.ts';
import type { JsonObject } from '../../tools/admin/admin.ts';
import { type Column, column, facts } from '../../tools/cli/ctl/table.ts';
import {
  type Adder,
  collect,
  documentOf,
  type ListOptions,
  SEARCH_OPTION,
  say,
  show,
  showPages,
  type Work,
} from '../../tools/cli/ctl/work.ts';
import { askPassword } from '../../tools/cli/secret.ts';
import type { AclJson, AssignmentJson, MqttGroupJson, MqttRoleJson, MqttUserJson } from './routes.ts';

/** Formats assignments with their priorities: "admin (5), reader". */
function names(list: readonly AssignmentJson[] = [], key: keyof AssignmentJson): string {
  return list
    .map((use) => `${String(use[key])}${use.priority === undefined ? '' : ` (${String(use.priority)})`}`)
    .join(', ');
}

const roles: Column<MqttUserJson | MqttGroupJson> = { title: 'ROLES', value: (row) => names(row.roles, 'rolename') };
const USERS: readonly Column<MqttUserJson>[] = [
  column('USER', 'username'),
  { title: 'STATE', value: (row) => (row.disabled === true ? 'disabled' : row.has_password ? 'on' : 'no password') },
  { title: 'CLIENT ID', value: (row) => row.clientid ?? row.clientid_pattern ?? '' },
  roles,
  { title: 'GROUPS', value: (row) => names(row.groups, 'groupname') },
];
const GROUPS: readonly Column<MqttGroupJson>[] = [
  column('GROUP', 'groupname'),
  roles,
  { title: 'USERS', value: (row) => names(row.clients, 'username') },
];
const ROLES: readonly Column<MqttRoleJson>[] = [
  column('ROLE', 'rolename'),
  { title: 'ENTRIES', right: true, value: (row) => row.acls?.length ?? 0 },
  column('TEXT', 'textname'),
];
const ENTRIES: readonly Column<AclJson>[] = [
  column('TYPE', 'acltype'),
  column('TOPIC', 'topic'),
  { title: 'ANSWER', value: (row) => (row.allow === true ? 'allow' : 'deny') },
  column('PRIORITY', 'priority', true),
];

interface SetOptions {
  readonly password?: boolean;
  readonly clientid?: string;
  readonly clientidPattern?: string;
  readonly role?: readonly string[];
  readonly group?: readonly string[];
  readonly member?: readonly string[];
  readonly text?: string;
}
interface EntryOptions {
  readonly priority?: string;
}

/** Parses "name" or "name:priority"; the name itself may contain colons. */
function uses(list: readonly string[] | undefined, key: keyof AssignmentJson): AssignmentJson[] | undefined {
  return list?.map((word) => {
    const parts = /^(.+):(-?\d{1,9})$/.exec(word);
    return parts === null ? { [key]: word } : { [key]: parts[1], priority: Number(parts[2]) };
  });
}

/** Runs one dynamic security command. Throws CLI-FAILED with the reason if it is refused. */
async function command(work: Work, request: JsonObject): Promise<void> {
  const { data } = await work.call('POST /mqtt/dynamic_security/commands', { body: { commands: [request] } });
  const { error } = data[0];
  if (error !== undefined) throw new GatewayError('CLI-FAILED', String(error));
}

async function set(work: Work, name: string, options: SetOptions): Promise<void> {
  const password = options.password === false ? undefined : (await askPassword(work.io)).toString();
  const body = {
    password,
    clientid: options.clientid,
    clientid_pattern: options.clientidPattern,
    textname: options.text,
    roles: uses(options.role, 'rolename'),
    groups: uses(options.group, 'groupname'),
  };
  await work.call('PUT /mqtt/users/{name}', { name, body });
  say(work, { username: name }, 'done\n');
}

function addUser(mqtt: Command, add: Adder): void {
  const user = mqtt.command('user').description('one MQTT user');
  add(user, 'show <name>', 'a user, its roles and groups', async (work, _, [name]) => {
    const { data } = await work.call('GET /mqtt/users/{name}', { name });
    say(work, data, facts(USERS.map(({ title, value }) => [title.toLowerCase(), value(data)])));
  });
  add<SetOptions>(
    user,
    'set <name>',
    'add or update a user; the password is prompted for or read from standard input',
    (work, options, [name]) => set(work, name, options),
  )
    .option('--no-password', 'keep the current password; a new user gets none')
    .option('--clientid <id>', 'the only client id it may use; "" = any')
    .option('--clientid-pattern <pattern>', 'pattern of allowed client ids; * matches any text')
    .option('--role <name[:priority]>', 'replace its roles; may be repeated', collect)
    .option('--group <name[:priority]>', 'replace its groups; may be repeated', collect)
    .option('--text <text>', 'description');
  add(user, 'password <name>', 'change the password and disconnect the user', async (work, _, [name]) => {
    const password = (await askPassword(work.io)).toString();
    await work.call('PUT /mqtt/users/{name}/password', { name, body: { password } });
    say(work, { username: name }, 'done\n');
  });
  for (const [word, text] of [
    ['enable', 'enable a user'],
    ['disable', 'disable and disconnect a user'],
  ]) {
    add(user, `${word} <name>`, text, async (work, _, [name]) => {
      await command(work, { command: `${word}Client`, username: name });
      say(work, { username: name, disabled: word === 'disable' }, 'done\n');
    });
  }
  addRemove(user, add, 'users', 'username');
}

function addRemove(parent: Command, add: Adder, kind: 'users' | 'groups' | 'roles', key: string): void {
  add(parent, 'remove <name>', 'remove it', async (work, _, [name]) => {
    await work.call(`DELETE /mqtt/${kind}/{name}`, { name });
    say(work, { [key]: name, removed: true }, 'removed\n');
  });
}

function addGroup(mqtt: Command, add: Adder): void {
  const group = mqtt.command('group').description('one group');
  add<SetOptions>(group, 'set <name>', 'add or update a group', async (work, options, [name]) => {
    const body = {
      textname: options.text,
      roles: uses(options.role, 'rolename'),
      clients: uses(options.member, 'username'),
    };
    await work.call('PUT /mqtt/groups/{name}', { name, body });
    say(work, { groupname: name }, 'done\n');
  })
    .option('--role <name[:priority]>', 'replace its roles; may be repeated', collect)
    .option('--member <name[:priority]>', 'replace its users; may be repeated', collect)
    .option('--text <text>', 'description');
  addRemove(group, add, 'groups', 'groupname');
}

function addRole(mqtt: Command, add: Adder): void {
  const role = mqtt.command('role').description('one role');
  add(role, 'show <name>', 'the entries of a role, in evaluation order', async (work, _, [name]) => {
    const { data } = await work.call('GET /mqtt/roles/{name}', { name });
    if (work.json) say(work, data, '');
    else show(work, data.acls ?? [], ENTRIES);
  });
  add<SetOptions>(role, 'set <name>', 'add a role, or change its description', async (work, { text }, [name]) => {
    await work.call('PUT /mqtt/roles/{name}', { name, body: { textname: text } });
    say(work, { rolename: name }, 'done\n');
  }).option('--text <text>', 'description');
  addRemove(role, add, 'roles', 'rolename');
  const acl = mqtt.command('acl').description('one entry of a role');
  const about = (verb: string): string => `${verb} <role> <type> <topic>`;
  add<EntryOptions>(
    acl,
    `${about('add')} <answer>`,
    `add an entry; type: ${RIGHTS.join(', ')}; answer: allow or deny`,
    async (work, { priority }, [rolename, acltype, topic, answer]) => {
      if (answer !== 'allow' && answer !== 'deny')
        throw new GatewayError('CLI-USAGE', `${answer}: allow or deny expected`);
      const allow = answer === 'allow';
      const more: JsonObject = priority === undefined ? {} : { priority: Number(priority) };
      await command(work, { command: 'addRoleACL', rolename, acltype, topic, allow, ...more });
      say(work, { rolename, acltype, topic, allow }, 'done\n');
    },
  ).addOption(new Option('--priority <n>', 'higher priorities are evaluated first'));
  add(acl, about('remove'), 'remove an entry', async (work, _, [rolename, acltype, topic]) => {
    await command(work, { command: 'removeRoleACL', rolename, acltype, topic });
    say(work, { rolename, acltype, topic, removed: true }, 'removed\n');
  });
}

function addWhole(mqtt: Command, add: Adder): void {
  add(
    mqtt,
    'access [settings...]',
    'default access, used when no role matches; publishClientSend=deny changes it',
    access,
  );
  add(mqtt, 'export', 'everything as dynamic-security.json, including password hashes', async (work) => {
    const { data } = await work.call('GET /mqtt/dynamic_security');
    work.io.stdout.write(`${JSON.stringify(data, null, 2)}\n`);
  });
  add(
    mqtt,
    'import <file>',
    'replace all users, groups and roles with those of a dynamic-security.json',
    async (work, _, [file]) => {
      await work.call('PUT /mqtt/dynamic_security', { body: await documentOf<JsonObject>(file, work.io) });
      say(work, { imported: true }, 'imported\n');
    },
  );
}

async function access(work: Work, _: object, changes: readonly string[]): Promise<void> {
  const body: Record<string, unknown> = {};
  for (const word of changes) {
    const [, kind, answer] = /^(\w+)=(.*)$/.exec(word) ?? [];
    if (kind === undefined) throw new GatewayError('CLI-USAGE', `${word}: <type>=allow or <type>=deny expected`);
    body[kind] = kind === 'anonymous_group' ? answer : answer === 'allow' ? true : answer === 'deny' ? false : answer;
  }
  if (changes.length > 0) await work.call('PUT /mqtt/default_access', { body });
  const { data } = await work.call('GET /mqtt/default_access');
  const shown = Object.entries(data).map(([kind, value]): [string, unknown] => [
    kind,
    value === true ? 'allow' : value === false ? 'deny' : (value ?? '-'),
  ]);
  say(work, data, facts(shown));
}

/** Adds `mqtt` with its subcommands. */
export function addAccountCommands(ctl: Command, add: Adder): void {
  const mqtt = ctl.command('mqtt').description('MQTT users, groups and roles that are managed at run time');
  add<ListOptions>(mqtt, 'users', 'all users', (work, { search }) =>
    showPages(work, (page) => work.call('GET /mqtt/users', { search, ...page }), USERS),
  ).option(...SEARCH_OPTION);
  add<ListOptions>(mqtt, 'groups', 'all groups', (work, { search }) =>
    showPages(work, (page) => work.call('GET /mqtt/groups', { search, ...page }), GROUPS),
  ).option(...SEARCH_OPTION);
  add<ListOptions>(mqtt, 'roles', 'all roles', (work, { search }) =>
    showPages(work, (page) => work.call('GET /mqtt/roles', { search, ...page }), ROLES),
  ).option(...SEARCH_OPTION);
  addUser(mqtt, add);
  addGroup(mqtt, add);
  addRole(mqtt, add);
  addWhole(mqtt, add);
}
