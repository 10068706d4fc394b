// REST: listing, adding, changing and removing console and API users. Admins only. Users are keys of http_server.users,
// so the schema validates them. Passwords arrive in plain text, are stored as hashes and are never returned.

import * as v from 'valibot';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import { type Caution, type ConsoleOptions, ROLES, type Role } from '../admin.ts';
import { changed, fail } from '../http/answer.ts';
import { type RawCall, type RouteParts, route } from '../http/route.ts';
import { arrayOf, component, FLAG, given, TEXT, type TypeOf } from '../http/schema.ts';
import { etagOf, IF_MATCH, ifMatch } from './etag.ts';
import { CHANGE, caution, KEEP, TRIAL_QUERY } from './keeping.ts';

/** A name that can be a key of the configuration. */
const NAME = /^[A-Za-z0-9_-]{1,64}$/;
const LENGTH = phrase('lengthInRange', { from: 8, to: 512 });
const PASSWORD = v.pipe(v.string(LENGTH), v.minLength(8, LENGTH), v.maxLength(512, LENGTH));

/** `fixed`: editable only in the configuration. */
const WEB_USER = component(
  'WebUser',
  v.object({ username: TEXT, role: v.picklist(ROLES), hashed: FLAG, fixed: FLAG, etag: TEXT }),
);
export type WebUserJson = TypeOf<typeof WEB_USER>;

/** A name in NanoMQ's list of users can have a dot, which the key of a change cannot. */
function isFixed({ config }: RouteParts, name: string): boolean {
  return config.current().httpServer?.username === name || !NAME.test(name);
}

/** Whether an admin remains if `name` gets `role` (null = removed). */
function leavesAdmin({ settings }: ConsoleOptions, name: string, role: Role | null): boolean {
  return role === 'admin' || settings().users.some((user) => user.role === 'admin' && user.username !== name);
}

/** A form shows only the role, and a password that is left out stays. */
function isAsSeen({ settings }: ConsoleOptions, name: string, etag: string | undefined): Caution['precondition'] {
  return ifMatch(etag, () => settings().users.flatMap((user) => (user.username === name ? etagOf(user.role) : []))[0]);
}

/** A change of the user named by the path; only those in http_server.users can be changed here. */
const ON_USER = {
  role: 'admin',
  query: { keep: KEEP, dry_run: TRIAL_QUERY.dry_run, ...IF_MATCH },
  reply: CHANGE.reply,
  errors: ['user', 'denied'],
  find: (parts: RouteParts, { params: { name } }: RawCall) => {
    const user = parts.settings().users.find(({ username }) => username === name);
    if (user === undefined && !NAME.test(name)) return fail('value', PHRASES.userName, '/name');
    if (isFixed(parts, name)) return fail('denied', 'this user can be changed only in the configuration file');
    return user;
  },
} as const;

export const USER_ROUTES = [
  route('GET /users', {
    text: 'users of console and API with their roles',
    role: 'admin',
    reply: { data: arrayOf(WEB_USER), auth_type: v.picklist(['basic', 'jwt', 'no_auth']) },
    handle: (_, parts) => {
      const { users, authType } = parts.settings();
      const data = users.map(({ username, role, hashed = false }) => ({
        username,
        role,
        hashed,
        fixed: isFixed(parts, username),
        etag: etagOf(role),
      }));
      return { data, auth_type: authType };
    },
  }),
  route('PUT /users/{name}', {
    text: 'adds a user or changes role and password',
    ...ON_USER,
    body: given(v.strictObject({ role: v.optional(v.picklist(ROLES)), password: v.optional(PASSWORD) })),
    creates: 'if-missing',
    handle: async ({ params: { name }, query, caller, body, found: user }, parts) => {
      const { role = user?.role ?? 'viewer', password } = body;
      if (user === undefined && password === undefined) return fail('missing', 'password', '/password');
      if (!leavesAdmin(parts, name, role)) return fail('value', PHRASES.noAdmin, '/role');
      const key = `http_server.users.${name}`;
      const values = new Map<string, string | boolean>([
        [`${key}.role`, role],
        [`${key}.enable`, true],
      ]);
      if (password !== undefined) {
        if (parts.makeHash === undefined) return fail('unavailable', 'passwords cannot be hashed here');
        values.set(`${key}.password`, await parts.makeHash(password));
      }
      return changed(
        await parts.config.set(values, ...caution({ query, caller }, isAsSeen(parts, name, query.if_match))),
        'user',
        user === undefined ? 201 : 200,
      );
    },
  }),
  route('DELETE /users/{name}', {
    text: 'removes a user',
    ...ON_USER,
    handle: async ({ params: { name }, query, caller, found: user }, parts) => {
      if (user === undefined) return fail('user');
      if (!leavesAdmin(parts, name, null)) return fail('value', PHRASES.noAdmin);
      // A user who was only switched off would keep the password, and one key would bring it back.
      return changed(
        await parts.config.set(
          new Map([[`http_server.users.${name}`, 'null']]),
          ...caution({ query, caller }, isAsSeen(parts, name, query.if_match)),
        ),
        'user',
      );
    },
  }),
];
