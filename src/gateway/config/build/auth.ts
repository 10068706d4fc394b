// Builds AuthConfig from the checked tree: users, rights, tokens, limits, anonymous access. Pure: problems go to the
// sink. Refuses a file that admits more than it seems to, and warns where it plainly admits everyone or no one.

import { isLoopback } from '../../../core/base/net/networks.ts';
import { hostOf } from '../../../core/base/net/url.ts';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import { looksForeign, looksHashed } from '../../../core/credentials/password-hash.ts';
import { HTTP_AUTH } from '../../../features/logins/http/keys.ts';
import { JWT, REMOTE_KEYS } from '../../../features/logins/jwt/keys.ts';
import type { AclRule, AclWho, AuthConfig, HttpAuthConfig, JwtConfig, RemoteKeysConfig } from '../auth.ts';
import { type ACL_RULE, AUTH } from '../schema/auth.ts';
import { effective, effectiveFields } from '../schema/effective.ts';
import type { ValueOf } from '../schema/key.ts';
import type { CheckedRoot } from '../schema/schema.ts';
import { ACCESS, type Sink } from '../sink.ts';
import { checkTopicFilter } from '../values.ts';
import type { OpenListener } from './listeners.ts';
import { checkHttpUrl } from './values.ts';

type JwtKeys = NonNullable<CheckedRoot['auth']['jwt']>;

/** `reachable`: whether anything that leads to the broker can be reached from another machine. */
export function buildAuth(
  root: CheckedRoot,
  listeners: readonly OpenListener[],
  reachable: boolean,
  sink: Sink,
): AuthConfig {
  const { auth } = root;
  const httpAuth = buildHttpAuth(root, sink);
  const jwt = buildJwt(root, sink);
  checkLdap(root, sink);
  checkGroupRules(root, sink);
  warnOfHashes(auth, sink);
  // SCRAM sends no password.
  const hasPasswords =
    auth.password_file !== null ||
    auth.password.length > 0 ||
    jwt !== null ||
    auth.ldap?.enable === true ||
    httpAuth?.authReq != null ||
    auth.dynamic_security?.enable === true;
  const hasUsers = hasPasswords || auth.scram_file !== null || listeners.some((l) => l.passwordFile !== null);
  const allowAnonymous = auth.allow_anonymous ?? (!reachable && !hasUsers);
  if (allowAnonymous && auth.allow_anonymous !== null && reachable) {
    sink.expose(auth, 'allow_anonymous', PHRASES.anybodyReachable);
  }
  for (const listener of listeners) warnOfExposure(listener, hasPasswords || listener.passwordFile !== null, sink);
  const isOpen = listeners.some((l) => l.passwordFile === null && (l.anonymous ?? allowAnonymous));
  if (auth.http_auth !== null && httpAuth?.authReq != null && httpAuth.ask === null) warnOfUnasked(auth, isOpen, sink);
  const identity = listeners.some((l) => l.identity !== null || l.anonymous === true);
  if (!allowAnonymous && !hasUsers && !identity && listeners.length > 0) {
    const why =
      auth.allow_anonymous === null ? 'is not given and a listener can be reached from other machines' : 'is false';
    sink.doubt(auth, 'allow_anonymous', `${why}, and there is no source of users: nobody can connect`);
  }
  const acl = auth.acl?.enable ? auth.acl.rules.map((rule) => aclRule(rule, sink)) : null;
  checkNoMatch(root, acl, listeners, sink);
  const { password: _, ...own } = effective(AUTH, auth);
  return {
    ...own,
    allowAnonymous,
    users: auth.password.map(([username, password]) => ({ username, password })),
    acl,
    jwt,
    httpAuth,
    ldap: own.ldap?.enable ? own.ldap : null,
    dynamicSecurity: own.dynamicSecurity?.enable ? own.dynamicSecurity : null,
  };
}

/** Whoever has seen such a hash could log in with it, and the user's real password is refused. */
function warnOfHashes(auth: CheckedRoot['auth'], sink: Sink): void {
  const names = auth.password.flatMap(([name, text]) => (looksHashed(text) || looksForeign(text) ? name : []));
  if (names.length === 0) return;
  const mend = 'hashes belong in auth.password_file';
  sink.expose(auth, 'password', `what looks like a hash is itself the password of ${names.join(', ')}; ${mend}`);
}

/** The default of no_match is NanoMQ's, and allows. A file that reads as if it denied must say which it means. */
function checkNoMatch(
  { auth, plugins }: CheckedRoot,
  rules: readonly AclRule[] | null,
  listeners: readonly OpenListener[],
  sink: Sink,
): void {
  if (rules !== null && !sink.written(auth, 'no_match') && onlyGrantsAtEnd(rules)) {
    const mend = 'write auth.no_match = deny, or allow if that is meant';
    const message = `is missing, so all that no rule denies is allowed; ${mend}`;
    sink.mistake(sink.at(auth, 'acl'), 'auth.no_match', message, sink.at(auth.acl ?? auth, 'rules'));
  }
  const others = [auth.acl, auth.acl_file, auth.dynamic_security, auth.jwt, auth.http_auth?.acl_req, plugins[0]];
  if (auth.no_match === 'deny' && ![...others, ...listeners.map(({ aclFile }) => aclFile)].some(Boolean))
    sink.refuseUnlessStored(auth, 'no_match', 'denies nothing without auth.acl; add the rules, or remove this key');
}

/** After the last denial, a grant changes nothing while no_match allows. One for everybody shows that this is meant. */
function onlyGrantsAtEnd(rules: readonly AclRule[]): boolean {
  const last = rules.at(-1);
  if (last === undefined || rules.every(({ permit }) => permit === 'allow')) return true;
  const { permit, action, topics, username, clientId, group, ipaddrs, and, or } = last;
  const limits = [username, clientId, group, ...ipaddrs, ...topics, ...and, ...or];
  return permit === 'allow' && (action !== 'pubsub' || limits.some((limit) => limit !== null && limit !== '#'));
}

/** NanoMQ asks auth_req about every client. A file that does not choose may mean that. */
function warnOfUnasked(auth: CheckedRoot['auth'], admitsAnonymous: boolean, sink: Sink): void {
  const unasked = [
    ...(admitsAnonymous ? ['clients without a user name'] : []),
    ...(auth.password.length > 0 ? ['the users of auth.password'] : []),
  ];
  if (unasked.length === 0) return;
  const choice = 'Set auth.http_auth.ask = all to ask about them too, or ask = unknown if this is meant';
  sink.expose(auth.http_auth ?? auth, 'auth_req', `is not asked about ${unasked.join(' and ')}, who get in. ${choice}`);
}

/** Warns of a listener that other machines reach without credentials, or with credentials in clear. */
function warnOfExposure(listener: OpenListener, hasPasswords: boolean, sink: Sink): void {
  const { name, kind, host, tls, source, anonymous } = listener;
  if (kind === 'unix' || isLoopback(host)) return;
  if (anonymous === true && listener.identity === null)
    sink.warn(source, `listeners.${name}.allow_anonymous`, PHRASES.anybodyHere, ACCESS);
  if (hasPasswords && tls === null && !listener.trustedNetwork) {
    const safer = kind === 'ws' ? 'listeners.wss' : 'listeners.ssl';
    sink.warn(source, `listeners.${name}`, phrase('mqttInClear', { name: safer }), ACCESS);
  }
}

function buildJwt(root: CheckedRoot, sink: Sink): JwtConfig | null {
  const { jwt } = root.auth;
  if (jwt === null || !jwt.enable) return null;
  const sources = [jwt.secret !== null, jwt.keyfile !== null, jwt.jwks_url !== null, jwt.issuer_discovery];
  if (sources.filter((given) => given).length !== 1) {
    sink.problem(sink.at(jwt), sink.path(jwt), 'one of secret, keyfile, jwks_url and issuer_discovery is required');
  }
  if (jwt.audience === null && (jwt.jwks_url !== null || jwt.issuer_discovery)) {
    const mend = 'write the claim aud of the tokens for this gateway, as in audience = "tidegate"';
    const message = `is missing, and these keys may sign the tokens of other services too; ${mend}`;
    sink.refuseUnlessStored(jwt, 'audience', message, jwt.jwks_url === null ? 'issuer_discovery' : 'jwks_url');
  } else warnOfNoAudience(jwt, sink);
  return { ...effectiveFields(JWT, jwt), remote: buildRemoteKeys(jwt, sink) };
}

/** Only the tokens show whether they name an audience. A written null says that they do not. */
export function warnOfNoAudience(jwt: object, sink: Sink): void {
  if (sink.member(jwt, 'audience') !== undefined) return;
  const choice = 'set it to that claim, or to null if your tokens have none';
  sink.doubt(jwt, 'audience', `is not set, so tokens with the claim aud are refused; ${choice}`);
}

function buildRemoteKeys(jwt: JwtKeys, sink: Sink): RemoteKeysConfig | null {
  const { jwks_url: url, issuer } = jwt;
  if (url === null && !jwt.issuer_discovery) return null;
  const key = url === null ? 'issuer' : 'jwks_url';
  const address = url ?? issuer ?? '';
  if (!/^https?:\/\/[^\s/]+/.test(address) || !URL.canParse(address)) {
    sink.refuse(jwt, key, PHRASES.httpUrl);
  } else if (address.startsWith('http:') && !isLoopback(hostOf(new URL(address)))) {
    sink.expose(jwt, key, PHRASES.keysOverHttp);
  }
  if ((jwt.jwks_certfile === null) !== (jwt.jwks_certkeyfile === null)) {
    sink.problem(sink.at(jwt), sink.path(jwt), 'jwks_certfile and jwks_certkeyfile must be set together');
  }
  return { ...effectiveFields(REMOTE_KEYS, jwt), issuer };
}

function checkLdap({ auth: { ldap } }: CheckedRoot, sink: Sink): void {
  if (ldap === null || !ldap.enable) return;
  const problem = (text: string): unknown => sink.problem(sink.at(ldap), sink.path(ldap), text);
  // With an empty password, a server may treat the bind as anonymous.
  if (!ldap.bind_dn !== !ldap.bind_password) problem('bind_dn and bind_password must be set together');
  if ((ldap.certfile === null) !== (ldap.keyfile === null)) problem('certfile and keyfile must be set together');
  if (ldap.require_groups.length > 0 && ldap.group_base_dn === null) problem('require_groups needs group_base_dn');
  const exposed = (url: string): boolean => url.startsWith('ldap:') && !isLoopback(hostOf(new URL(url)));
  if (!ldap.start_tls && ldap.url.some(exposed)) sink.expose(ldap, 'start_tls', PHRASES.ldapInClear);
}

/** Without a source of groups, a rule that denies a group would never apply. */
function checkGroupRules({ auth: { acl, ldap } }: CheckedRoot, sink: Sink): void {
  if (acl === null || !acl.enable || (ldap?.enable && ldap.group_base_dn !== null)) return;
  for (const who of acl.rules.flatMap((rule) => [rule, ...rule.and, ...rule.or]))
    if (who.group !== null) sink.refuse(who, 'group', 'groups come from LDAP: auth.ldap.group_base_dn is required');
}

type AclKeys = ValueOf<typeof ACL_RULE>;

function aclWho(block: Pick<AclKeys, 'username' | 'clientid' | 'group' | 'ipaddr' | 'ipaddrs'>): AclWho {
  const ipaddrs = block.ipaddr === null ? block.ipaddrs : [block.ipaddr, ...block.ipaddrs];
  return { username: block.username, clientId: block.clientid, group: block.group, ipaddrs };
}

function aclRule(block: AclKeys, sink: Sink): AclRule {
  const { permit, action, topics } = block;
  for (const topic of topics) {
    const wrong = topic.length > 1 && topic.startsWith('@') ? null : checkTopicFilter(topic.replace(/^@/, ''));
    if (wrong !== null) sink.refuse(block, 'topics', wrong);
  }
  const [and, or] = [block.and.map(aclWho), block.or.map(aclWho)];
  for (const who of [...block.and, ...block.or]) {
    const { username, clientId, group, ipaddrs } = aclWho(who);
    if (username === null && clientId === null && group === null && ipaddrs.length === 0) {
      sink.problem(sink.at(who), sink.path(who), 'a condition needs username, clientid, group, ipaddr or ipaddrs');
    }
  }
  return { permit, action, topics, ...aclWho(block), and, or, source: sink.at(block) };
}

function buildHttpAuth(root: CheckedRoot, sink: Sink): HttpAuthConfig | null {
  const http = root.auth.http_auth;
  if (http === null || !http.enable) return null;
  const requests = [http.auth_req, http.super_req, http.acl_req].filter((request) => request !== null);
  if (requests.length === 0) sink.problem(sink.at(http), sink.path(http), 'auth_req, acl_req or super_req is required');
  for (const request of requests) checkHttpUrl(request, request.url, sink);
  return effective(HTTP_AUTH, http);
}
