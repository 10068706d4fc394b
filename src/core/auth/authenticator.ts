// Authentication for one listener: certificate, anonymous rule, then user sources in order. session/ calls it at
// CONNECT. Credentials that are sent are checked even if anonymous access is allowed. Refuses when in doubt; promises
// never reject. CONNACK 5 / 0x87 for any problem with user or password, 4 / 0x86 if the certificate yields no name.
import type { Cell, Metrics } from '../base/metrics.ts';
import type { Via } from '../mqtt/message.ts';
import { BAD_USER_NAME_OR_PASSWORD, NOT_AUTHORIZED } from '../mqtt/reason.ts';
import type { Authenticator, AuthResult, Credentials } from './auth.ts';
import { certificateName } from './certificate.ts';
import { type Hooks, refusalOf } from './hooks.ts';
import type { FailureLimits } from './limits.ts';
import { hasSource, type Realm, revoked } from './realm.ts';
import type { SourceAnswer, UserSource } from './source.ts';

const REFUSED = {
  name: 'tidegate_auth_refused_total',
  text: 'connections refused, by reason',
  type: 'counter',
  unit: 'connections',
} as const;
/** Common reasons. Their series are created at start, so the first refusal shows as an increase. */
const REASONS = [
  'account',
  'anonymous',
  'bad-password',
  'busy',
  'certificate',
  'changed',
  'client-id',
  'disabled',
  'hash-error',
  'http-refused',
  'internal',
  'ldap-group',
  'locked',
  'no-password',
  'no-source',
  'source-busy',
  'source-down',
  'token-clientid',
  'token-expired',
  'token-invalid',
  'token-no-expiry',
  'token-username',
  'unknown-user',
];

/** Counts authentication results by reason. */
export class AuthCounters {
  private readonly metrics: Metrics;
  private readonly accepted: Cell;

  constructor(metrics: Metrics) {
    this.metrics = metrics;
    this.accepted = metrics.cell({
      name: 'tidegate_auth_accepted_total',
      text: 'connections accepted',
      type: 'counter',
      unit: 'connections',
    });
    for (const why of REASONS) metrics.cell(REFUSED, { why });
  }

  count(result: AuthResult): AuthResult {
    if (result.accepted) this.accepted.value++;
    else {
      this.metrics.cell(REFUSED, { why: result.why }).value++;
    }
    return result;
  }
}

/** Whether a refusal with this code counts towards auth.limits. */
function isFailedGuess(reasonCode: number): boolean {
  return reasonCode === NOT_AUTHORIZED || reasonCode === BAD_USER_NAME_OR_PASSWORD;
}

function refuse(why: string, reasonCode = NOT_AUTHORIZED): AuthResult {
  return { accepted: false, reasonCode, why };
}

/** Accepts a client under a name authenticated by `via`, unless its account bars it. */
function accept(credentials: Credentials, realm: Realm, username: string | null, via: Via): AuthResult {
  const { clientId, remoteAddress, listener } = credentials;
  const bar = realm.accounts?.bar(username, clientId) ?? null;
  if (bar !== null) return refuse(bar);
  const login = realm.loginDetails(credentials);
  return {
    accepted: true,
    identity: {
      clientId,
      username,
      remoteAddress,
      listener,
      realm: realm.name,
      via,
      claims: null,
      internal: false,
      connection: credentials.connection,
      ...(login && { login }),
    },
  };
}

/** Like accept(), with the name, claims and expiry that a source returned. */
function acceptAs(
  credentials: Credentials,
  realm: Realm,
  answer: SourceAnswer & { readonly kind: 'accept' },
): AuthResult {
  const name = answer.username === undefined ? credentials.username : answer.username;
  const result = accept(credentials, realm, name, answer.via);
  const { claims = null, validUntil } = answer;
  if (!result.accepted || (claims === null && validUntil === undefined)) return result;
  const identity = { ...result.identity, claims };
  return { accepted: true, identity: validUntil === undefined ? identity : { ...identity, validUntil } };
}

/** Adds claims from another source to an accepted client that has none. */
async function withClaims(
  result: AuthResult,
  credentials: Credentials,
  { enrich, useUsernameAsClientId }: Realm,
): Promise<AuthResult> {
  if (enrich === null || !result.accepted || result.identity.claims !== null) return result;
  // Ask about the names that the client will have: those in CONNECT are unverified where the listener replaces them.
  const { username } = result.identity;
  const clientId = useUsernameAsClientId ? (username ?? '') : credentials.clientId;
  const claims = await enrich({ ...credentials, username, clientId });
  return { accepted: true, identity: { ...result.identity, claims } };
}

/** Queries the sources in order until one knows the user. */
function ask(sources: readonly UserSource[], credentials: Credentials, from = 0): SourceAnswer | Promise<SourceAnswer> {
  for (let i = from; i < sources.length; i++) {
    const answer = sources[i].check(credentials);
    if (answer instanceof Promise) {
      return answer.then((late) => (late.kind === 'unknown' ? ask(sources, credentials, i + 1) : late));
    }
    if (answer.kind !== 'unknown') return answer;
  }
  return { kind: 'unknown' };
}

/** The result for a client that no source knows. */
function unknownClient(credentials: Credentials, realm: Realm): AuthResult {
  if (credentials.username !== null) return refuse('unknown-user');
  return realm.allowAnonymous ? accept(credentials, realm, null, 'anonymous') : refuse('anonymous');
}

/** Whether only the hook, or a service that decides on strangers, could know this name. It may be a token. */
function mayLackPassword(realm: Realm, username: string): boolean {
  const { hook, users, token, directory, remote } = realm;
  const isForService = realm.asksAll && realm.allowAnonymous;
  const isForHook = hook !== null && token === null && remote === null;
  if (directory !== null || !(isForService || isForHook)) return false;
  return users === null || users.mark(username) === null;
}

export class ChainAuthenticator implements Authenticator {
  private readonly realm: () => Realm;
  private readonly limits: FailureLimits;
  private readonly counters: AuthCounters;

  /** @param realm returns the current realm, which changes on reload */
  constructor(realm: () => Realm, limits: FailureLimits, counters: AuthCounters) {
    this.realm = realm;
    this.limits = limits;
    this.counters = counters;
  }

  authenticate(credentials: Credentials): AuthResult | Promise<AuthResult> {
    const realm = this.realm();
    const decided = this.decide(credentials, realm);
    const { enrich, hook, asksAll } = realm;
    const last = enrich === null && hook === null && !asksAll;
    if (!(decided instanceof Promise) && (last || !decided.accepted)) return this.counters.count(decided);
    return Promise.resolve(decided)
      .then((result) => (asksAll ? this.askToo(result, credentials, realm) : result))
      .then((result) => withClaims(result, credentials, realm))
      .then((result) => (hook === null ? result : this.confirm(result, credentials, realm, hook)))
      .then(
        (result) => this.counters.count(result),
        () => this.counters.count(refuse('internal')),
      );
  }

  private decide(credentials: Credentials, realm: Realm): AuthResult | Promise<AuthResult> {
    if (realm.identity !== null) {
      const name = certificateName(credentials.tls, realm.identity);
      return name === null
        ? refuse('certificate', BAD_USER_NAME_OR_PASSWORD)
        : accept(credentials, realm, name, 'certificate');
    }
    // An empty user name or password counts as absent.
    const username = credentials.username === '' ? null : credentials.username;
    const password = credentials.password?.length === 0 ? null : credentials.password;
    if (username !== null) {
      if (!hasSource(realm) && (realm.allowAnonymous || realm.hook === null))
        return realm.allowAnonymous ? accept(credentials, realm, username, 'unchecked') : refuse('no-source');
      if (password === null && !mayLackPassword(realm, username)) return refuse('no-password');
    }
    // Refuse passwords with a NUL: a C program would truncate there and check only the first part.
    if (password?.includes(0)) return refuse('bad-password');
    const checked = { ...credentials, username, password };
    return username === null ? this.anonymous(checked, realm) : this.named(checked, username, realm);
  }

  /** No user name: tries a token in the password, then the anonymous rule, then the remote source and the hook. */
  private anonymous(credentials: Credentials, realm: Realm): AuthResult | Promise<AuthResult> {
    const token = credentials.password === null ? null : realm.token;
    const sources: UserSource[] = token === null ? [] : [token];
    if (!realm.allowAnonymous && realm.remote !== null && !realm.asksAll) sources.push(realm.remote);
    if (!realm.allowAnonymous && realm.hook !== null) sources.push(realm.hook);
    if (sources.length === 0) return unknownClient(credentials, realm);
    if (this.limits.locked(credentials.remoteAddress, null)) return refuse('locked');
    return this.conclude(sources, credentials, realm);
  }

  private named(credentials: Credentials, username: string, realm: Realm): AuthResult | Promise<AuthResult> {
    if (this.limits.locked(credentials.remoteAddress, username)) return refuse('locked');
    const { users, token, directory, hook } = realm;
    // A service that only confirms cannot admit a name that the other sources do not know, unless strangers may come.
    const isVouched = realm.asksAll && !realm.allowAnonymous && (users ?? token ?? directory) !== null;
    const remote = isVouched ? null : realm.remote;
    const { password, remoteAddress, gone, clientId } = credentials;
    const asker = { key: remoteAddress, gone };
    // Tokens go first: they are recognized by their format at once, so local users can be the last source.
    const sources: UserSource[] = token === null ? [] : [token];
    if (users !== null && password !== null) {
      const last = directory === null && remote === null && hook === null;
      sources.push({ check: () => users.check(username, password, last, asker, clientId) });
    }
    if (directory !== null) sources.push(directory);
    if (remote !== null) sources.push(remote);
    if (hook !== null) sources.push(hook);
    return this.conclude(sources, credentials, realm);
  }

  /** Lets the remote source veto an accepted client, unless it has accepted the client itself. */
  private async askToo(result: AuthResult, credentials: Credentials, realm: Realm): Promise<AuthResult> {
    if (!result.accepted || result.identity.via === 'http' || realm.remote === null) return result;
    const asked = { ...credentials, username: result.identity.username };
    if (this.limits.locked(asked.remoteAddress, asked.username)) return refuse('locked');
    const answer = await realm.remote.check(asked);
    if (answer.kind !== 'accept') return this.result(answer, asked, realm);
    const now = this.realm();
    return now !== realm && revoked(realm, now, asked.username, result.identity.via) ? refuse('changed') : result;
  }

  /** Lets the embedding program veto an accepted client, unless its hook accepted the client in the first place. */
  private async confirm(result: AuthResult, credentials: Credentials, realm: Realm, hook: Hooks): Promise<AuthResult> {
    if (!result.accepted || result.identity.via === 'hook') return result;
    const { username, remoteAddress, via } = result.identity;
    // A name accepted without a source is still unchecked, so limit password guessing against the hook too.
    if (this.limits.locked(remoteAddress, username)) return refuse('locked');
    const judged = await hook.authenticate(result.identity, credentials.password);
    if (this.limits.locked(remoteAddress, username)) return refuse('locked');
    if (judged !== 'allowed') {
      const { reasonCode, why } = refusalOf(judged);
      if (isFailedGuess(reasonCode)) this.limits.failed(remoteAddress, username);
      return refuse(why, reasonCode);
    }
    if (username !== null) this.limits.passed(remoteAddress, username);
    const now = this.realm();
    return now !== realm && revoked(realm, now, username, via) ? refuse('changed') : result;
  }

  private conclude(sources: UserSource[], credentials: Credentials, realm: Realm): AuthResult | Promise<AuthResult> {
    const answer = ask(sources, credentials);
    if (answer instanceof Promise) return answer.then((late) => this.result(late, credentials, realm));
    return this.result(answer, credentials, realm);
  }

  private result(answer: SourceAnswer, credentials: Credentials, realm: Realm): AuthResult {
    const { remoteAddress, username } = credentials;
    // Parallel guesses may have caused a lock since this one began: its outcome must not be revealed.
    if (this.limits.locked(remoteAddress, username)) return refuse('locked');
    if (answer.kind === 'accept') {
      const name = answer.username === undefined ? username : answer.username;
      // If users were reloaded during hashing or a server request, the current realm decides.
      const now = this.realm();
      if (now !== realm && revoked(realm, now, name, answer.via)) return refuse('changed');
      this.limits.passed(remoteAddress, username);
      return acceptAs(credentials, realm, answer);
    }
    const result =
      answer.kind === 'unknown' ? unknownClient(credentials, realm) : refuse(answer.why, answer.reasonCode);
    // An unavailable server or a full queue does not count against the client.
    if (!result.accepted && isFailedGuess(result.reasonCode)) this.limits.failed(remoteAddress, username);
    return result;
  }
}
