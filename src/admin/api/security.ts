// REST: the authentication and authorization sources of each listener. Called by routes.ts. Names only, never a secret.

import type { ConsoleOptions } from '../admin.ts';
import { data } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import { arrayOf, component, FLAG, INT, nullable, object, TEXT, type TypeOf } from '../openapi/shape.ts';

/** Maximum user names shown per listener. */
const MAX_USERS = 5000;

const LISTENER = component(
  'Listener',
  object({
    listener: TEXT,
    anonymous: FLAG,
    users: nullable(arrayOf(TEXT)),
    users_count: nullable(INT),
    sources: arrayOf(TEXT),
    acl_file: nullable(TEXT),
    rules: FLAG,
  }),
);
export type ListenerJson = TypeOf<typeof LISTENER>;

export function securityRoutes(options: ConsoleOptions): ApiRoute[] {
  const rows = (): ListenerJson[] =>
    (options.security?.() ?? []).map((view) => ({
      listener: view.listener,
      anonymous: view.anonymous,
      users: view.users?.slice(0, MAX_USERS) ?? null,
      users_count: view.users?.length ?? null,
      sources: view.sources,
      acl_file: view.aclFile,
      rules: view.rules,
    }));
  return [
    route('GET', '/api/v4/access', {
      text: 'listeners and their authentication',
      role: 'admin',
      data: arrayOf(LISTENER),
      handle: () => data(rows()),
    }),
  ];
}
