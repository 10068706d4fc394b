// REST: the authentication and authorization sources of each listener. Names only, never a secret.

import * as v from 'valibot';
import { route } from '../http/route.ts';
import { arrayOf, component, FLAG, INT, TEXT, type TypeOf } from '../http/schema.ts';

/** Maximum user names shown per listener. */
const MAX_USERS = 5000;

const LISTENER = component(
  'Listener',
  v.object({
    listener: TEXT,
    anonymous: FLAG,
    users: v.nullable(arrayOf(TEXT)),
    users_count: v.nullable(INT),
    sources: arrayOf(TEXT),
    acl_file: v.nullable(TEXT),
    rules: FLAG,
  }),
);
export type ListenerJson = TypeOf<typeof LISTENER>;

export const SECURITY_ROUTES = [
  route('GET /access', {
    text: 'listeners and their authentication',
    role: 'admin',
    reply: { data: arrayOf(LISTENER) },
    handle: (_, { security }) => ({
      data: (security?.() ?? []).map((view) => ({
        listener: view.listener,
        anonymous: view.anonymous,
        users: view.users?.slice(0, MAX_USERS) ?? null,
        users_count: view.users?.length ?? null,
        sources: view.sources,
        acl_file: view.aclFile,
        rules: view.rules,
      })),
    }),
  }),
];
