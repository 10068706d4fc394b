// Console and REST API users: http_server.username and http_server.users as one list, and who gets in if it is empty.
// Pure: problems go to the sink and never echo a password. Only the format of a hash is checked here; gateway/ verifies
// it.
import { looksForeign, looksHashed, parseHash } from '../../core/credentials/password-hash.ts';
import type { Config, WebUserConfig } from './config.ts';
import type { ListenerConfig } from './listeners.ts';
import type { HTTP_SERVER } from './schema/http-server.ts';
import type { ValueOf } from './schema/key.ts';
import type { Sink } from './sink.ts';

type HttpKeys = NonNullable<ValueOf<typeof HTTP_SERVER>>;

/** Maximum characters in a name or password accepted by Basic credentials and the login page. */
const LONGEST = 512;

const FOREIGN = 'looks like a hash of another program, but this text itself is the password';

/** Rejects names that Basic credentials cannot carry (RFC 7617 section 2) or that cannot be typed. */
function wrongName(name: string): string | null {
  if (name === '' || name.length > LONGEST) return `a user name must have 1 to ${LONGEST} characters`;
  if (name.includes(':')) return 'a user name must not contain a colon';
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  return /[\u0000-\u001f\u007f]/.test(name) ? 'a user name must not contain control characters' : null;
}

/** A malformed hash is never treated as a plain password. */
function wrongPassword(password: string): string | null {
  if (password === '') return 'an empty password is not allowed';
  if (password.length > LONGEST) return `longer than ${LONGEST} characters`;
  const hash = looksHashed(password) ? parseHash(password) : null;
  return typeof hash === 'string' ? `this is not a complete hash: ${hash}` : null;
}

/** The users that may log in, http_server.username first. */
export function buildWebUsers(http: HttpKeys, sink: Sink): WebUserConfig[] {
  const users: WebUserConfig[] = [];
  const { username, password } = http;
  if (username !== null && password !== null) {
    const wrong = password === '' ? null : wrongPassword(password);
    if (wrong !== null) sink.refuse(http, 'password', wrong);
    if (looksForeign(password)) sink.expose(http, 'password', FOREIGN);
    users.push({ username, password, role: 'admin', source: sink.at(http, 'password') });
  }
  for (const [name, user] of http.users) {
    const badName = name === username ? 'http_server.username already defines this user' : wrongName(name);
    if (badName !== null) sink.refuse(user, 'role', badName);
    const badPassword = wrongPassword(user.password);
    if (badPassword !== null) sink.refuse(user, 'password', badPassword);
    if (looksForeign(user.password)) sink.expose(user, 'password', FOREIGN);
    const source = sink.at(user, 'password');
    if (user.enable) users.push({ username: name, password: user.password, role: user.role, source });
  }
  return users;
}

/**
 * Whether a console without users must admit nobody. A viewer sees every topic and reads every retained value, so the
 * console is open to all local processes only while MQTT gives them as much.
 */
export function needsLogin({ httpServer, listeners, auth }: Config): boolean {
  const hasRights = (auth.acl ?? auth.aclFile ?? auth.dynamicSecurity ?? auth.httpAuth?.aclReq ?? null) !== null;
  if (httpServer?.namesUsers || hasRights || auth.httpAuth?.ask === 'all') return true;
  return !listeners.some(isOpenToAll);
}

function isOpenToAll(listener: ListenerConfig): boolean {
  const { kind, mode, tls, identity, proxyCertificate, aclFile, mountPoint, useUsernameAsClientId } = listener;
  const needsProof =
    identity !== null || proxyCertificate || tls?.failIfNoPeerCert || tls?.psk || useUsernameAsClientId;
  // A socket file takes write permission to connect.
  const isReachable = kind !== 'unix' || /[2367]$/.test(mode ?? '');
  return listener.allowAnonymous && isReachable && !needsProof && aclFile === null && mountPoint === '';
}

/** Whether the console would ask for a password, but has no user. */
export function hasNoWebUser({ httpServer }: Config): boolean {
  return httpServer?.authType === 'basic' && httpServer.users.length === 0;
}

/** Whether nobody can log in to the console. */
export function lacksFirstUser(config: Config): boolean {
  return hasNoWebUser(config) && needsLogin(config);
}
