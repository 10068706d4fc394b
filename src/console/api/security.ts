// REST: the authentication and authorization sources of each listener. Called by routes.ts. Names only, never a secret.

import type { ConsoleOptions, Json } from '../console.ts';
import { data } from '../http/answer.ts';
import { type ApiRoute, get } from '../http/route.ts';

/** Maximum user names shown per listener. */
const MAX_USERS = 5000;

export function securityRoutes(options: ConsoleOptions): ApiRoute[] {
  const rows = (): Json =>
    (options.security?.() ?? []).map((view) => ({
      listener: view.listener,
      anonymous: view.anonymous,
      users: view.users?.slice(0, MAX_USERS) ?? null,
      users_count: view.users?.length ?? null,
      sources: view.sources,
      acl_file: view.aclFile,
      rules: view.rules,
    }));
  return [get('/api/v4/access', 'listeners and their authentication', () => data(rows()), 'admin')];
}
