// REST: managing MQTT users, groups and roles at run time (auth.dynamic_security). List, get, put, delete, set a
// password, import and export. Admins only. Documents use the keys of mosquitto's dynamic security; auth/ validates
// them, and each is applied atomically. Passwords arrive in plain text and are never returned.

import * as v from 'valibot';
import { PHRASES, phrase } from '../../core/base/text/phrases.ts';
import { RIGHTS } from '../../core/credentials/accounts.ts';
import type {
  AccountsCaller,
  AccountsControl,
  AccountsOutcome,
  ApiProblem,
  Json,
  JsonObject,
} from '../../tools/admin/admin.ts';
import { etagOf, IF_MATCH, ifMatch } from '../../tools/admin/api/etag.ts';
import { CHANGE, TRIAL_QUERY } from '../../tools/admin/api/keeping.ts';
import { collect, NAME_LIST_QUERY, paged } from '../../tools/admin/api/paging.ts';
import { type Answer, changed, fail, refuse } from '../../tools/admin/http/answer.ts';
import { type Call, type RouteParts, route } from '../../tools/admin/http/route.ts';
import {
  ANY_OBJECT,
  annotated,
  arrayOf,
  checkedElsewhere,
  component,
  describedAs,
  FILLED,
  FLAG,
  given,
  INT,
  pointerTo,
  type Schema,
  TEXT,
  type TypeOf,
} from '../../tools/admin/http/schema.ts';

/** A kind of entry: its names, its document and the commands that change it. */
interface Kind<Row = unknown> {
  readonly text: string;
  /** The key of its name, in documents and commands. */
  readonly key: 'username' | 'groupname' | 'rolename';
  readonly shape: Schema & { readonly entries: object };
  readonly command: 'Client' | 'Group' | 'Role';
  names(accounts: AccountsControl): Iterable<string>;
  one(accounts: AccountsControl, name: string): Row | undefined;
}

const ACL = v.object({
  acltype: v.picklist(RIGHTS),
  topic: TEXT,
  priority: v.optional(INT),
  allow: FLAG,
});
export type AclJson = TypeOf<typeof ACL>;

/** An assigned role, group or member. */
export type AssignmentJson = Readonly<Partial<Record<Kind['key'], string> & { priority: number }>>;

/** Requests may also give bare names; the type is that of responses. */
function assignments(key: Kind['key']): Schema<readonly AssignmentJson[]> {
  const assignment = v.union([TEXT, v.object({ [key]: TEXT, priority: v.optional(INT) })]);
  return arrayOf(
    v.pipe(
      v.custom<AssignmentJson>(() => true),
      describedAs(assignment),
    ),
  );
}

// Requests take the name from the path; responses always contain it.
const MQTT_USER = component(
  'MqttUser',
  annotated(
    v.object({
      username: v.optional(TEXT),
      clientid: v.optional(TEXT),
      clientid_pattern: v.optional(TEXT),
      textname: v.optional(TEXT),
      textdescription: v.optional(TEXT),
      disabled: v.optional(FLAG),
      has_password: v.optional(FLAG),
      etag: v.optional(TEXT),
      roles: v.optional(assignments('rolename')),
      groups: v.optional(assignments('groupname')),
      password: v.optional(annotated(TEXT, { writeOnly: true })),
    }),
    { example: { password: 'water', groups: ['pumps'] } },
  ),
);
export type MqttUserJson = TypeOf<typeof MQTT_USER> & { readonly username: string };

const MQTT_GROUP = component(
  'MqttGroup',
  v.object({
    groupname: v.optional(TEXT),
    textname: v.optional(TEXT),
    textdescription: v.optional(TEXT),
    roles: v.optional(assignments('rolename')),
    clients: v.optional(assignments('username')),
    etag: v.optional(TEXT),
  }),
);
export type MqttGroupJson = TypeOf<typeof MQTT_GROUP> & { readonly groupname: string };

const MQTT_ROLE = component(
  'MqttRole',
  v.object({
    rolename: v.optional(TEXT),
    textname: v.optional(TEXT),
    textdescription: v.optional(TEXT),
    allowwildcardsubs: v.optional(FLAG),
    acls: v.optional(arrayOf(ACL)),
    etag: v.optional(TEXT),
  }),
);
export type MqttRoleJson = TypeOf<typeof MQTT_ROLE> & { readonly rolename: string };

const DEFAULT_ACCESS = component(
  'DefaultAccess',
  v.object({
    publishClientSend: v.optional(FLAG),
    publishClientReceive: v.optional(FLAG),
    subscribe: v.optional(FLAG),
    unsubscribe: v.optional(FLAG),
    anonymous_group: v.optional(v.nullable(TEXT)),
  }),
);

/** Per request. */
const MOST_COMMANDS = 1000;

const USERS: Kind<MqttUserJson> = {
  text: 'MQTT users',
  key: 'username',
  shape: MQTT_USER,
  command: 'Client',
  names: (accounts) => accounts.users(),
  one: (accounts, name) => accounts.user(name) as MqttUserJson | undefined,
};
const GROUPS: Kind<MqttGroupJson> = {
  text: 'groups of MQTT users',
  key: 'groupname',
  shape: MQTT_GROUP,
  command: 'Group',
  names: (accounts) => accounts.groups(),
  one: (accounts, name) => accounts.group(name) as MqttGroupJson | undefined,
};
const ROLES: Kind<MqttRoleJson> = {
  text: 'roles of MQTT users',
  key: 'rolename',
  shape: MQTT_ROLE,
  command: 'Role',
  names: (accounts) => accounts.roles(),
  one: (accounts, name) => accounts.role(name) as MqttRoleJson | undefined,
};

function callerOf({ caller, asking }: Pick<Call, 'caller' | 'asking'>): AccountsCaller {
  return { user: caller.username, remote: asking.remote };
}

/** The response to an atomic group of commands. */
function outcomeOf(outcome: AccountsOutcome, missing: boolean, status = 200): Answer<'account'> {
  if (!outcome.ok && !('message' in outcome)) return changed(outcome, 'account');
  if (!outcome.ok) return fail(outcome.why === 'invalid' ? 'value' : 'unavailable', outcome.message);
  const error = outcome.responses.find((response) => response.error !== undefined)?.error;
  if (error === undefined) return changed(outcome, 'account', status);
  return missing && / not found$/.test(String(error)) ? fail('account') : fail('value', String(error));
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

/** mosquitto's commands take an empty filter, which matches nothing, and do not say which right is wrong. */
function flawsOfRight(right: Json, index: number): ApiProblem[] {
  const { topic, priority = 0 } = Object(right);
  const flaws = [
    ['topic', topic === '' && PHRASES.filterRequired],
    ['priority', !Number.isSafeInteger(priority) && 'a whole number expected'],
  ] as const;
  return flaws.flatMap(([key, flaw]) => (flaw ? { pointer: `/acls/${index}/${key}`, message: `${key}: ${flaw}` } : []));
}

/** Translates a document into commands; absent keys are left unchanged. */
function commandsOf(kind: Kind, name: string, document: JsonObject, isNew: boolean): JsonObject[] | Answer {
  const { disabled, ...rest } = document;
  const keys: Record<string, Json> = {};
  for (const [key, value] of Object.entries(rest)) {
    if (key === kind.key || key === 'has_password' || key === 'etag') continue;
    if (!Object.hasOwn(kind.shape.entries, key))
      return fail('value', phrase('unknownKeyNamed', { name: key }), pointerTo(key));
    const list = LISTED.get(key);
    keys[key] = value === null ? '' : list === undefined ? value : named(value, list);
  }
  if (disabled !== undefined && (kind !== USERS || typeof disabled !== 'boolean'))
    return fail('value', 'disabled must be true or false', '/disabled');
  const wrong = (Array.isArray(rest.acls) ? rest.acls : []).flatMap(flawsOfRight);
  if (wrong.length > 0) return refuse(wrong);
  const commands: JsonObject[] = [
    { ...keys, command: `${isNew ? 'create' : 'modify'}${kind.command}`, [kind.key]: name },
  ];
  if (typeof disabled === 'boolean')
    commands.push({ command: disabled ? 'disableClient' : 'enableClient', username: name });
  return commands;
}

const OF_ACCOUNTS = {
  role: 'admin',
  errors: ['accounts', 'account'],
  find: ({ accounts }: RouteParts) => accounts?.() ?? fail('accounts'),
} as const;

/** The query and response of a change that can be tried. */
const TRIED = { query: { dry_run: TRIAL_QUERY.dry_run }, reply: CHANGE.reply };

function kindRoutes<Plural extends 'users' | 'groups' | 'roles', Row>(plural: Plural, kind: Kind<Row>) {
  const shape = kind.shape as Schema as Schema<unknown, Row>;
  // The compiler cannot take the parameters out of a path that is generic.
  const nameOf = ({ params }: { params: object }): string => (params as { name: string }).name;
  const shown = (accounts: AccountsControl | null | undefined, name: string): (Row & { etag: string }) | undefined => {
    const row = accounts ? kind.one(accounts, name) : undefined;
    return row === undefined ? undefined : { ...row, etag: etagOf(row) };
  };
  return [
    route(`GET /mqtt/${plural}`, {
      text: kind.text,
      ...OF_ACCOUNTS,
      query: NAME_LIST_QUERY,
      reply: paged(shape),
      handle: ({ query, found: accounts }) =>
        collect([...kind.names(accounts)].sort(), query.search, (name) => shown(accounts, name) as Row, query),
    }),
    route(`GET /mqtt/${plural}/{name}`, {
      text: 'one entry by name',
      ...OF_ACCOUNTS,
      reply: { data: shape },
      handle: (call) => {
        const data = shown(call.found, nameOf(call));
        return data === undefined ? fail('account') : { data };
      },
    }),
    route(`PUT /mqtt/${plural}/{name}`, {
      text: 'creates it, or updates the given keys',
      ...OF_ACCOUNTS,
      body: checkedElsewhere(shape) as Schema<Partial<Row>, JsonObject>,
      ...TRIED,
      query: { ...TRIED.query, ...IF_MATCH },
      creates: 'if-missing',
      handle: async (call, parts) => {
        const isNew = kind.one(call.found, nameOf(call)) === undefined;
        const commands = commandsOf(kind, nameOf(call), call.body, isNew);
        if ('status' in commands) return commands;
        const precondition = ifMatch(call.query.if_match, () => shown(parts.accounts?.(), nameOf(call))?.etag);
        const care = { dryRun: call.query.dry_run, precondition };
        return outcomeOf(await call.found.run(commands, callerOf(call), true, care), false, isNew ? 201 : 200);
      },
    }),
    route(`DELETE /mqtt/${plural}/{name}`, {
      text: 'removes it',
      ...OF_ACCOUNTS,
      ...TRIED,
      handle: async (call) => {
        const command = { command: `delete${kind.command}`, [kind.key]: nameOf(call) };
        return outcomeOf(await call.found.run([command], callerOf(call), true, { dryRun: call.query.dry_run }), true);
      },
    }),
  ];
}

export const ACCOUNT_ROUTES = [
  ...kindRoutes('users', USERS),
  ...kindRoutes('groups', GROUPS),
  ...kindRoutes('roles', ROLES),
  route('PUT /mqtt/users/{name}/password', {
    text: 'sets the password and disconnects the user',
    ...OF_ACCOUNTS,
    body: given(v.strictObject({ password: FILLED })),
    handle: async (call) => {
      const command = { command: 'setClientPassword', username: call.params.name, password: call.body.password };
      return outcomeOf(await call.found.run([command], callerOf(call), true), true);
    },
  }),
  route('GET /mqtt/default_access', {
    text: 'default access, used when no role matches',
    ...OF_ACCOUNTS,
    reply: { data: DEFAULT_ACCESS },
    handle: ({ found: accounts }) => ({ data: accounts.defaults() }),
  }),
  route('PUT /mqtt/default_access', {
    text: 'updates the given keys',
    ...OF_ACCOUNTS,
    ...TRIED,
    body: checkedElsewhere(DEFAULT_ACCESS),
    handle: async (call) => {
      const { anonymous_group: group, ...access } = call.body;
      const commands: JsonObject[] = [];
      const acls = Object.entries(access).map(([acltype, allow]) => ({ acltype, allow }));
      if (acls.length > 0) commands.push({ command: 'setDefaultACLAccess', acls });
      if (group !== undefined) commands.push({ command: 'setAnonymousGroup', groupname: group ?? '' });
      return outcomeOf(await call.found.run(commands, callerOf(call), true, { dryRun: call.query.dry_run }), false);
    },
  }),
  route('GET /mqtt/dynamic_security', {
    text: 'users, groups and roles as dynamic-security.json',
    ...OF_ACCOUNTS,
    reply: { data: ANY_OBJECT },
    handle: ({ found: accounts }) => ({ data: JSON.parse(accounts.text()) }),
  }),
  route('PUT /mqtt/dynamic_security', {
    text: 'replaces all users, groups and roles',
    ...OF_ACCOUNTS,
    body: ANY_OBJECT,
    handle: async (call) => outcomeOf(await call.found.replace(JSON.stringify(call.body), callerOf(call)), false),
  }),
  route('POST /mqtt/dynamic_security/commands', {
    text: "commands of mosquitto's dynamic security, as over MQTT",
    ...OF_ACCOUNTS,
    // Each command gets its own response, even one that is not an object.
    body: v.object({
      commands: v.pipe(
        v.array(
          annotated(
            v.custom<JsonObject>(() => true),
            { type: 'object' },
          ),
        ),
        v.maxLength(MOST_COMMANDS, `a list of at most ${MOST_COMMANDS}`),
      ),
    }),
    pointer: () => '/commands',
    reply: { data: arrayOf(ANY_OBJECT) },
    handle: async (call) => {
      const outcome = await call.found.run(call.body.commands, callerOf(call), false);
      return outcome.ok ? { data: outcome.responses } : outcomeOf(outcome, false);
    },
  }),
];
