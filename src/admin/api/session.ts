// REST: console login and logout. Sessions and checks are in access/access.ts. The cookie is
// HttpOnly and SameSite=Strict, and Secure over TLS; writes also need the token issued here (X-CSRF-Token).

import * as v from 'valibot';
import { COOKIE } from '../access/access.ts';
import type { LoginSession } from '../access/login.ts';
import { ROLES } from '../admin.ts';
import { type Answer, done, fail, json } from '../http/answer.ts';
import { route } from '../http/route.ts';
import { annotated, component, given, requiredUnless, TEXT, type TypeOf } from '../http/schema.ts';

const ME = component(
  'Me',
  v.object({
    username: TEXT,
    role: v.picklist(ROLES),
    csrf: v.nullable(TEXT),
    via: v.optional(v.picklist(['open', 'basic', 'jwt', 'session', 'socket', 'key'])),
  }),
);
export type MeJson = TypeOf<typeof ME>;

function cookie(token: string, secure: boolean, more = ''): Record<string, string> {
  return { 'set-cookie': `${COOKIE}=${token}; Path=/; HttpOnly; SameSite=Strict${secure ? '; Secure' : ''}${more}` };
}

function opened({ token, session }: { token: string; session: LoginSession }, secure: boolean): Answer {
  const { username, role, csrf } = session;
  return json({ code: 0, data: { username, role, csrf } satisfies MeJson }, 200, cookie(token, secure));
}

/** A member of another type counts as absent. */
const CREDENTIAL = v.fallback(v.optional(TEXT), undefined);

export const SESSION_ROUTES = [
  route('POST /login', {
    text: 'opens a session: a cookie and the CSRF token required for changes',
    role: 'public',
    body: annotated(
      given(v.object({ username: CREDENTIAL, password: CREDENTIAL, token: CREDENTIAL })),
      requiredUnless(['username', 'password'], 'token'),
    ),
    reply: { data: ME },
    errors: ['anonymous', 'credentials', 'token', 'origin', 'tooMany'],
    quiet: true,
    handle: async ({ asking, body: { username, password, token } }, { access, audit }) => {
      if (token !== undefined) {
        const owner = await access.fromToken(asking, token);
        if ('status' in owner) return owner;
        audit.loggedIn(owner.username, asking.remote);
        return opened(access.sessions.open(owner.username, owner.role, owner.trust, owner.lifeMs), asking.secure);
      }
      if (username === undefined || password === undefined) return fail('missing', 'username and password');
      const user = await access.checkPassword(asking, username, password);
      if ('status' in user) return user;
      audit.loggedIn(user.username, asking.remote);
      return opened(access.sessions.open(user.username, user.role, access.credentialsOf(user)), asking.secure);
    },
  }),
  route('POST /logout', {
    text: 'ends the session',
    role: 'viewer',
    quiet: true,
    handle: ({ asking }, { access }) => {
      const token = access.tokenOf(asking);
      if (token !== null) access.sessions.close(token);
      return { ...done(), headers: cookie('', asking.secure, '; Max-Age=0') };
    },
  }),
  route('GET /me', {
    text: 'who the caller is',
    role: 'viewer',
    reply: { data: ME },
    handle: ({ caller: { username, role, via }, asking }, { access }) => ({
      data: { username, role, via, csrf: access.csrfOf(asking) },
    }),
  }),
];
