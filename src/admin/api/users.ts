// REST: listing, adding, changing and removing console and API users. Called by routes.ts. Admins only. Users are keys
// of http_server.users, so the schema validates them. Passwords arrive in plain text, are stored as hashes and are
// never returned.

import { type ConsoleOptions, type Json, ROLES, type Role, type WebUser } from '../admin.ts';
import { type Answer, changed, fail, isObject, json } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import type { TypeOf } from '../openapi/shape.ts';
import { arrayOf, component, FLAG, INT, object, TEXT, words } from '../openapi/shape.ts';
import { KEEPABLE, keepOf } from './keeping.ts';

/** A name that can be a key of the configuration. */
const NAME = /^[A-Za-z0-9_-]{1,64}$/;
const LEAST_PASSWORD = 8;
const LONGEST_PASSWORD = 512;

type Values = Map<string, string | boolean>;

/** `fixed`: defined by http_server.username; editable only in the configuration. */
const WEB_USER = component('WebUser', object({ username: TEXT, role: words(...ROLES), hashed: FLAG, fixed: FLAG }));
export type WebUserJson = TypeOf<typeof WEB_USER>;

const WEB_USERS = object({ code: INT, data: arrayOf(WEB_USER), auth_type: words('basic', 'jwt', 'no_auth') });
export type WebUsersJson = TypeOf<typeof WEB_USERS>;

function list({ config, settings }: ConsoleOptions): Answer {
  const { users, authType } = settings();
  const first = config.current().httpServer?.username ?? null;
  const rows = users.map(
    ({ username, role, hashed }): WebUserJson => ({
      username,
      role,
      hashed: hashed === true,
      fixed: username === first,
    }),
  );
  return json({ code: 0, data: rows, auth_type: authType } satisfies WebUsersJson);
}

/** Whether an admin remains if `name` gets `role` (null = removed). */
function leavesAdmin({ settings }: ConsoleOptions, name: string, role: Role | null): boolean {
  return role === 'admin' || settings().users.some((user) => user.role === 'admin' && user.username !== name);
}

/** The user named by the path; only those in http_server.users can be changed here. */
function named(options: ConsoleOptions, call: Call): { name: string; user: WebUser | undefined } | Answer {
  const name = param(call, 'name');
  if (!NAME.test(name)) return fail('value', 'a name must consist of at most 64 letters, digits, _ and -');
  if (options.config.current().httpServer?.username === name)
    return fail('denied', 'the user of http_server.username is changed in the configuration');
  return { name, user: options.settings().users.find(({ username }) => username === name) };
}

async function passwordValues(options: ConsoleOptions, key: string, password: Json | undefined, values: Values) {
  if (password === undefined) return null;
  if (typeof password !== 'string' || password.length < LEAST_PASSWORD || password.length > LONGEST_PASSWORD)
    return fail('value', `password must have ${LEAST_PASSWORD} to ${LONGEST_PASSWORD} characters`, '/password');
  if (options.makeHash === undefined) return fail('unavailable', 'passwords cannot be hashed here');
  values.set(`${key}.password`, await options.makeHash(password));
  return null;
}

async function put(options: ConsoleOptions, call: Call): Promise<Answer> {
  const keep = keepOf(call);
  if (typeof keep === 'object') return keep;
  const found = named(options, call);
  if ('status' in found) return found;
  const { name, user } = found;
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const { role: asked, password, ...others } = call.body;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) return fail('value', `there is no ${unknown}`, `/${unknown}`);
  const role = asked === undefined ? (user?.role ?? 'viewer') : ROLES.find((known) => known === asked);
  if (role === undefined) return fail('value', `role must be ${ROLES.join(', ')}`, '/role');
  if (user === undefined && password === undefined) return fail('missing', 'password', '/password');
  if (!leavesAdmin(options, name, role)) return fail('value', 'there would be no admin', '/role');
  const key = `http_server.users.${name}`;
  const values: Values = new Map<string, string | boolean>([
    [`${key}.role`, role],
    [`${key}.enable`, true],
  ]);
  const refused = await passwordValues(options, key, password, values);
  return refused ?? changed(await options.config.set(values, keep), 'user', user === undefined ? 201 : 200);
}

/** An overlay file cannot delete, so the user is disabled instead. */
async function remove(options: ConsoleOptions, call: Call): Promise<Answer> {
  const keep = keepOf(call);
  if (typeof keep === 'object') return keep;
  const found = named(options, call);
  if ('status' in found) return found;
  if (found.user === undefined) return fail('user');
  if (!leavesAdmin(options, found.name, null)) return fail('value', 'there would be no admin');
  return changed(await options.config.set(new Map([[`http_server.users.${found.name}.enable`, false]]), keep), 'user');
}

export function userRoutes(options: ConsoleOptions): ApiRoute[] {
  const one = '/api/v4/users/{name}';
  return [
    route('GET', '/api/v4/users', {
      text: 'users of console and API with their roles',
      role: 'admin',
      whole: WEB_USERS,
      handle: () => list(options),
    }),
    route('PUT', one, {
      text: 'adds a user or changes role and password',
      role: 'admin',
      ...KEEPABLE,
      body: object({ 'role?': words(...ROLES), 'password?': TEXT }),
      creates: 'if-missing',
      handle: (c) => put(options, c),
    }),
    route('DELETE', one, {
      text: 'removes a user',
      role: 'admin',
      ...KEEPABLE,
      handle: (c) => remove(options, c),
    }),
  ];
}
