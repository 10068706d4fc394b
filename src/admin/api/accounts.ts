// REST: managing MQTT users, groups and roles at run time (auth.dynamic_security). List, get, put, delete, set a
// password, import and export. Called by routes.ts. Admins only. Documents use the keys of mosquitto's dynamic
// security; auth/ validates them, and each is applied atomically. Passwords arrive in plain text and are never
// returned.

import { RIGHTS } from '../../formats/accounts.ts';
import type { AccountsCaller, AccountsControl, AccountsOutcome, ConsoleOptions, Json, JsonObject } from '../admin.ts';
import { type Answer, data, done, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, param, type RouteHandler, route } from '../http/route.ts';
import {
  ANY_OBJECT,
  annotated,
  arrayOf,
  component,
  FLAG,
  INT,
  nullable,
  object,
  type Shape,
  TEXT,
  type TypeOf,
  words,
} from '../openapi/shape.ts';
import { collect, META, NAME_LIST_QUERY, readPage } from './paging.ts';

type Act<Data> = (accounts: AccountsControl, call: Call) => ReturnType<RouteHandler<Data>>;

/** A kind of entry: its names, its document and the commands that change it. */
interface Kind {
  readonly plural: string;
  readonly text: string;
  /** The key of its name, in documents and commands. */
  readonly key: 'username' | 'groupname' | 'rolename';
  readonly shape: Shape<JsonObject>;
  readonly command: 'Client' | 'Group' | 'Role';
  /** Keys of a document that a change may hold. */
  readonly keys: readonly string[];
  names(accounts: AccountsControl): Iterable<string>;
  one(accounts: AccountsControl, name: string): JsonObject | undefined;
}

const ACL = object({
  acltype: words(...RIGHTS),
  topic: TEXT,
  'priority?': INT,
  allow: FLAG,
});
export type AclJson = TypeOf<typeof ACL>;

/** An assigned role, group or member. */
export type AssignmentJson = Readonly<Partial<Record<Kind['key'], string> & { priority: number }>>;

/** Requests may also give bare names; the type is that of responses. */
function assignments(key: Kind['key']): Shape<readonly AssignmentJson[]> {
  return arrayOf({ schema: { anyOf: [TEXT.schema, object({ [key]: TEXT, 'priority?': INT }).schema] } });
}

// Requests take the name from the path; responses always contain it.
const MQTT_USER = component(
  'MqttUser',
  object(
    {
      'username?': TEXT,
      'clientid?': TEXT,
      'clientid_pattern?': TEXT,
      'textname?': TEXT,
      'textdescription?': TEXT,
      'disabled?': FLAG,
      'has_password?': FLAG,
      'roles?': assignments('rolename'),
      'groups?': assignments('groupname'),
      'password?': annotated(TEXT, { writeOnly: true }),
    },
    { example: { password: 'water', groups: ['pumps'] } },
  ),
);
export type MqttUserJson = TypeOf<typeof MQTT_USER> & { readonly username: string };

const MQTT_GROUP = component(
  'MqttGroup',
  object({
    'groupname?': TEXT,
    'textname?': TEXT,
    'textdescription?': TEXT,
    'roles?': assignments('rolename'),
    'clients?': assignments('username'),
  }),
);
export type MqttGroupJson = TypeOf<typeof MQTT_GROUP> & { readonly groupname: string };

const MQTT_ROLE = component(
  'MqttRole',
  object({
    'rolename?': TEXT,
    'textname?': TEXT,
    'textdescription?': TEXT,
    'allowwildcardsubs?': FLAG,
    'acls?': arrayOf(ACL),
  }),
);
export type MqttRoleJson = TypeOf<typeof MQTT_ROLE> & { readonly rolename: string };

const DEFAULT_ACCESS = component(
  'DefaultAccess',
  object({
    'publishClientSend?': FLAG,
    'publishClientReceive?': FLAG,
    'subscribe?': FLAG,
    'unsubscribe?': FLAG,
    'anonymous_group?': nullable(TEXT),
  }),
);
export type DefaultAccessJson = TypeOf<typeof DEFAULT_ACCESS>;

/** Per request. */
const MOST_COMMANDS = 1000;
const TEXTS = ['textname', 'textdescription'];
const KINDS: readonly Kind[] = [
  {
    plural: 'users',
    text: 'MQTT users',
    key: 'username',
    shape: MQTT_USER,
    command: 'Client',
    keys: ['password', 'clientid', 'clientid_pattern', ...TEXTS, 'disabled', 'roles', 'groups'],
    names: (accounts) => accounts.users(),
    one: (accounts, name) => accounts.user(name),
  },
  {
    plural: 'groups',
    text: 'groups of MQTT users',
    key: 'groupname',
    shape: MQTT_GROUP,
    command: 'Group',
    keys: [...TEXTS, 'roles', 'clients'],
    names: (accounts) => accounts.groups(),
    one: (accounts, name) => accounts.group(name),
  },
  {
    plural: 'roles',
    text: 'roles of MQTT users',
    key: 'rolename',
    shape: MQTT_ROLE,
    command: 'Role',
    keys: [...TEXTS, 'allowwildcardsubs', 'acls'],
    names: (accounts) => accounts.roles(),
    one: (accounts, name) => accounts.role(name),
  },
];

function callerOf({ caller, asking }: Call): AccountsCaller {
  return { user: caller.username, remote: asking.remote };
}

/** The response to an atomic group of commands. */
function outcomeOf(outcome: AccountsOutcome, missing: boolean, status = 200): Answer {
  if (!outcome.ok) return fail(outcome.why === 'invalid' ? 'value' : 'unavailable', outcome.message);
  const error = outcome.responses.find((response) => response.error !== undefined)?.error;
  if (error === undefined) return done(status);
  return missing && / not found$/.test(String(error)) ? fail('account') : fail('value', String(error));
}

async function list(kind: Kind, accounts: AccountsControl, call: Call): Promise<Answer<JsonObject[]>> {
  const page = readPage(call.query);
  if ('status' in page) return page;
  const search = call.query.get('search')?.toLowerCase();
  const names = [...kind.names(accounts)].sort();
  const { rows, meta } = await collect(
    names,
    (name) => search === undefined || name.toLowerCase().includes(search),
    (name) => kind.one(accounts, name) ?? {},
    page,
  );
  return data(rows, { meta });
}

/** Lists may hold bare names: "admin" becomes { rolename: "admin" }. */
function named(value: Json, key: string): Json {
  return Array.isArray(value) ? value.map((one: Json) => (typeof one === 'string' ? { [key]: one } : one)) : value;
}

const LISTED: ReadonlyMap<string, string> = new Map([
  ['roles', 'rolename'],
  ['groups', 'groupname'],
  ['clients', 'username'],
]);

/** Translates a document into commands; absent keys are left unchanged. */
function commandsOf(kind: Kind, name: string, document: JsonObject, isNew: boolean): JsonObject[] | Answer {
  const { disabled, ...rest } = document;
  const keys: Record<string, Json> = {};
  for (const [key, value] of Object.entries(rest)) {
    if (key === kind.key || key === 'has_password') continue;
    if (!kind.keys.includes(key)) return fail('value', `there is no ${key}`, `/${key}`);
    const list = LISTED.get(key);
    keys[key] = value === null ? '' : list === undefined ? value : named(value, list);
  }
  if (disabled !== undefined && (!kind.keys.includes('disabled') || typeof disabled !== 'boolean'))
    return fail('value', 'disabled must be true or false', '/disabled');
  const commands: JsonObject[] = [
    { ...keys, command: `${isNew ? 'create' : 'modify'}${kind.command}`, [kind.key]: name },
  ];
  if (typeof disabled === 'boolean')
    commands.push({ command: disabled ? 'disableClient' : 'enableClient', username: name });
  return commands;
}

async function put(kind: Kind, accounts: AccountsControl, call: Call): Promise<Answer> {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const name = param(call, 'name');
  const isNew = kind.one(accounts, name) === undefined;
  const commands = commandsOf(kind, name, call.body, isNew);
  if (!Array.isArray(commands)) return commands as Answer;
  return outcomeOf(await accounts.run(commands as JsonObject[], callerOf(call), true), false, isNew ? 201 : 200);
}

async function remove(kind: Kind, accounts: AccountsControl, call: Call): Promise<Answer> {
  const command = { command: `delete${kind.command}`, [kind.key]: param(call, 'name') };
  return outcomeOf(await accounts.run([command], callerOf(call), true), true);
}

async function setPassword(accounts: AccountsControl, call: Call): Promise<Answer> {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const { password, ...others } = call.body;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) return fail('value', `there is no ${unknown}`, `/${unknown}`);
  if (typeof password !== 'string' || password === '') return fail('missing', 'password', '/password');
  const command = { command: 'setClientPassword', username: param(call, 'name'), password };
  return outcomeOf(await accounts.run([command], callerOf(call), true), true);
}

async function putDefaults(accounts: AccountsControl, call: Call): Promise<Answer> {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const { anonymous_group: group, ...access } = call.body;
  const commands: JsonObject[] = [];
  const acls = Object.entries(access).map(([acltype, allow]) => ({ acltype, allow }));
  if (acls.length > 0) commands.push({ command: 'setDefaultACLAccess', acls });
  if (group !== undefined) commands.push({ command: 'setAnonymousGroup', groupname: group ?? '' });
  return outcomeOf(await accounts.run(commands, callerOf(call), true), false);
}

/** Runs commands in their MQTT format; each gets its own response. */
async function run(accounts: AccountsControl, call: Call): Promise<Answer<readonly JsonObject[]>> {
  const commands = isObject(call.body) ? call.body.commands : undefined;
  if (!Array.isArray(commands) || commands.length > MOST_COMMANDS)
    return fail('missing', `commands, a list of at most ${MOST_COMMANDS}`, '/commands');
  const outcome = await accounts.run(commands as JsonObject[], callerOf(call), false);
  return outcome.ok ? data(outcome.responses) : outcomeOf(outcome, false);
}

async function replace(accounts: AccountsControl, call: Call): Promise<Answer> {
  return outcomeOf(await accounts.replace(JSON.stringify(call.body), callerOf(call)), false);
}

function find(kind: Kind, accounts: AccountsControl, call: Call): Answer<JsonObject> {
  const found = kind.one(accounts, param(call, 'name'));
  return found === undefined ? fail('account') : data(found);
}

/** A handler that fails unless dynamic security is configured. */
function served<Data>(options: ConsoleOptions, act: Act<Data>): RouteHandler<Data> {
  return (call) => {
    const accounts = options.accounts?.() ?? null;
    return accounts === null ? fail('accounts') : act(accounts, call);
  };
}

function kindRoutes(options: ConsoleOptions, kind: Kind): ApiRoute[] {
  const all = `/api/v4/mqtt/${kind.plural}`;
  const one = `${all}/{name}`;
  return [
    route('GET', all, {
      text: kind.text,
      role: 'admin',
      query: NAME_LIST_QUERY,
      data: arrayOf(kind.shape),
      meta: META,
      handle: served(options, (accounts, call) => list(kind, accounts, call)),
    }),
    route('GET', one, {
      text: 'one entry by name',
      role: 'admin',
      data: kind.shape,
      handle: served(options, (accounts, call) => find(kind, accounts, call)),
    }),
    route('PUT', one, {
      text: 'creates it, or updates the given keys',
      role: 'admin',
      body: kind.shape,
      creates: 'if-missing',
      handle: served(options, (accounts, call) => put(kind, accounts, call)),
    }),
    route('DELETE', one, {
      text: 'removes it',
      role: 'admin',
      handle: served(options, (accounts, call) => remove(kind, accounts, call)),
    }),
  ];
}

export function accountRoutes(options: ConsoleOptions): ApiRoute[] {
  const defaults = '/api/v4/mqtt/default_access';
  const file = '/api/v4/mqtt/dynamic_security';
  return [
    ...KINDS.flatMap((kind) => kindRoutes(options, kind)),
    route('PUT', '/api/v4/mqtt/users/{name}/password', {
      text: 'sets the password and disconnects the user',
      role: 'admin',
      body: object({ password: TEXT }),
      handle: served(options, setPassword),
    }),
    route('GET', defaults, {
      text: 'default access, used when no role matches',
      role: 'admin',
      data: DEFAULT_ACCESS,
      handle: served(options, (accounts) => data(accounts.defaults())),
    }),
    route('PUT', defaults, {
      text: 'updates the given keys',
      role: 'admin',
      body: DEFAULT_ACCESS,
      handle: served(options, putDefaults),
    }),
    route('GET', file, {
      text: 'users, groups and roles as dynamic-security.json',
      role: 'admin',
      data: ANY_OBJECT,
      handle: served(options, (accounts) => data(JSON.parse(accounts.text()))),
    }),
    route('PUT', file, {
      text: 'replaces all users, groups and roles',
      role: 'admin',
      body: ANY_OBJECT,
      handle: served(options, replace),
    }),
    route('POST', `${file}/commands`, {
      text: "commands of mosquitto's dynamic security, as over MQTT",
      role: 'admin',
      body: object({ commands: arrayOf(ANY_OBJECT) }),
      data: arrayOf(ANY_OBJECT),
      handle: served(options, run),
    }),
  ];
}
