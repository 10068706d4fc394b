// REST: console login and logout. Sessions and checks are in access/access.ts. The cookie is
// HttpOnly and SameSite=Strict, and Secure over TLS; writes also need the token issued here (X-CSRF-Token).

import * as v from 'valibot';
import type { WebAccess } from '../access/access.ts';
import { COOKIE, cookieLine, cookieNameAt } from '../access/cookies.ts';
import type { LoginSession } from '../access/login.ts';
import { ROLES, type Role } from '../admin.ts';
import { type Answer, done, fail, json } from '../http/answer.ts';
import { type RequestHead, type RouteParts, route } from '../http/route.ts';
import { annotated, component, FLAG, given, requiredUnless, TEXT, type TypeOf } from '../http/schema.ts';

const ME = component(
  'Me',
  v.object({
    username: TEXT,
    role: v.picklist(ROLES),
    csrf: v.nullable(TEXT),
    /** Whether this user can keep changes at this gateway. */
    can_keep: FLAG,
    via: v.optional(v.picklist(['open', 'basic', 'jwt', 'session', 'socket', 'key'])),
  }),
);
export type MeJson = TypeOf<typeof ME>;

function canKeep(role: Role, config: RouteParts['config']): boolean {
  return role === 'admin' && (config.keptFile?.() ?? null) !== null;
}

/** Lines of Set-Cookie that delete the request's cookies for this gateway, except the one named `kept`. */
function deletions(asking: RequestHead, access: WebAccess, kept?: string): string[] {
  const others = access.cookiesOf(asking).filter(({ name }) => name !== kept);
  return others.map(({ name }) => cookieLine({ name, token: '' }, asking.secure));
}

/**
 * The console names its `page`, since a web server in between hides the port and the path. Other callers get the cookie
 * that programs know, and no other: scripts cut it out of the answer with grep.
 */
function opened(
  { token, session }: { token: string; session: LoginSession },
  page: string | undefined,
  asking: RequestHead,
  { access, config }: RouteParts,
): Answer {
  const { username, role, csrf } = session;
  const name = page === undefined ? COOKIE : cookieNameAt(page);
  // With the cookies of two sessions, a request could be taken for the earlier one.
  const lines = [cookieLine({ name, token }, asking.secure), ...deletions(asking, access, name)];
  return json({ code: 0, data: { username, role, csrf, can_keep: canKeep(role, config) } satisfies MeJson }, 200, {
    'set-cookie': lines,
  });
}

/** A member of another type counts as absent. */
const CREDENTIAL = v.fallback(v.optional(TEXT), undefined);

export const SESSION_ROUTES = [
  route('POST /login', {
    text: 'opens a session: a cookie and the CSRF token required for changes',
    role: 'public',
    body: annotated(
      given(v.object({ username: CREDENTIAL, password: CREDENTIAL, token: CREDENTIAL, page: CREDENTIAL })),
      requiredUnless(['username', 'password'], 'token'),
    ),
    reply: { data: ME },
    errors: ['anonymous', 'credentials', 'token', 'origin', 'tooMany'],
    quiet: true,
    handle: async ({ asking, body: { username, password, token, page } }, parts) => {
      const { access, audit } = parts;
      if (token !== undefined) {
        const owner = await access.fromToken(asking, token);
        if ('status' in owner) return owner;
        audit.loggedIn(owner.username, asking.remote);
        return opened(access.sessions.open(owner.username, owner.role, owner.trust, owner.lifeMs), page, asking, parts);
      }
      if (username === undefined || password === undefined) return fail('missing', 'username and password');
      const user = await access.checkPassword(asking, username, password);
      if ('status' in user) return user;
      audit.loggedIn(user.username, asking.remote);
      return opened(access.sessions.open(user.username, user.role, access.credentialsOf(user)), page, asking, parts);
    },
  }),
  route('POST /logout', {
    text: 'ends the session',
    role: 'viewer',
    quiet: true,
    handle: ({ asking }, { access }) => {
      const lines = deletions(asking, access);
      for (const { token } of access.cookiesOf(asking)) access.sessions.close(token);
      return { ...done(), headers: { 'set-cookie': lines } };
    },
  }),
  route('GET /me', {
    text: 'who the caller is',
    role: 'viewer',
    reply: { data: ME },
    handle: ({ caller: { username, role, via }, asking }, { access, config }) => ({
      data: { username, role, via, csrf: access.csrfOf(asking), can_keep: canKeep(role, config) },
    }),
  }),
];
