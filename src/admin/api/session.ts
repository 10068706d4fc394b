// REST: console login and logout. Called by routes.ts; sessions and checks are in access/access.ts. The cookie is
// HttpOnly and SameSite=Strict, and Secure over TLS; writes also need the token issued here (X-CSRF-Token).
import { COOKIE, type WebAccess } from '../access/access.ts';
import type { Audit } from '../access/audit.ts';
import type { LoginSession } from '../access/login.ts';
import { ROLES } from '../admin.ts';
import { type Answer, data, done, fail, isObject, json } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import { component, nullable, object, TEXT, type TypeOf, words } from '../openapi/shape.ts';

const ME = component(
  'Me',
  object({
    username: TEXT,
    role: words(...ROLES),
    csrf: nullable(TEXT),
    'via?': words('open', 'basic', 'jwt', 'session', 'socket'),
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

async function login(access: WebAccess, audit: Audit, call: Call): Promise<Answer> {
  const { asking, body } = call;
  if (!isObject(body)) return fail('value', 'the body must be an object');
  const { username, password, token } = body;
  if (typeof token === 'string') {
    const owner = await access.fromToken(asking, token);
    if ('status' in owner) return owner;
    audit.loggedIn(owner.username, asking.remote);
    return opened(access.sessions.open(owner.username, owner.role, owner.trust, owner.lifeMs), asking.secure);
  }
  if (typeof username !== 'string' || typeof password !== 'string') return fail('missing', 'username and password');
  const user = await access.checkPassword(asking, username, password);
  if ('status' in user) return user;
  audit.loggedIn(user.username, asking.remote);
  return opened(access.sessions.open(user.username, user.role, access.credentialsOf(user)), asking.secure);
}

export function sessionRoutes(access: WebAccess, audit: Audit): ApiRoute[] {
  return [
    route('POST', '/api/v4/login', {
      text: 'opens a session: a cookie and the CSRF token required for changes',
      role: 'public',
      body: object({ 'username?': TEXT, 'password?': TEXT, 'token?': TEXT }),
      data: ME,
      quiet: true,
      handle: (call) => login(access, audit, call),
    }),
    route('POST', '/api/v4/logout', {
      text: 'ends the session',
      role: 'viewer',
      quiet: true,
      handle: ({ asking }) => {
        const token = access.tokenOf(asking);
        if (token !== null) access.sessions.close(token);
        return { ...done(), headers: cookie('', asking.secure, '; Max-Age=0') };
      },
    }),
    route('GET', '/api/v4/me', {
      text: 'who the caller is',
      role: 'viewer',
      data: ME,
      handle: ({ caller, asking }) => {
        const { username, role, via } = caller;
        return data({ username, role, via, csrf: access.csrfOf(asking) });
      },
    }),
  ];
}
