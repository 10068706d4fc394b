// Decides who may connect (authenticators) and what they may do (authorizers). Begin with gateway/logins/chain.ts,
// which builds both for each listener, and then read authenticator.ts and authorizer.ts.
//  - The two are independent: a denial applies however the client has logged in.
//  - Everything fails closed. An error in a source refuses the client, and a failed reload keeps the last good state.
//  - A result comes directly or as a promise. The promise of a verdict rejects (ProtocolError 0x89) only if no source
//    could decide, which is not a denial. Other promises never reject.
import type { Arrival } from '../mqtt/message.ts';
import type { TlsInfo } from '../transport/transport.ts';

export interface Credentials {
  readonly clientId: string;
  readonly username: string | null;
  readonly password: Uint8Array | null;
  /** Without port; "" for unix sockets. */
  readonly remoteAddress: string;
  /** Name of the listener, e.g. "tcp" or "tcp.second". */
  readonly listener: string;
  readonly tls: TlsInfo | null;
  readonly version: 3 | 4 | 5;
  /** Whether the connection has closed, so the result is no longer needed. */
  readonly gone?: () => boolean;
  readonly connection?: ConnectionKey;
}

/** Identifies a connection by object identity without keeping it alive. */
export interface ConnectionKey {
  /** With the port, as in the list of clients. */
  readonly remote: string;
}

/** An authenticated client. Authorizers see only this. */
export interface Identity extends Arrival {
  readonly clientId: string;
  /** null for anonymous clients; taken from the certificate if the listener is configured that way. */
  readonly username: string | null;
  /** True for internal clients (bridges, REST), which are not authenticated. */
  readonly internal: boolean;
  /** When the credential (a token) expires, in wall-clock milliseconds; absent: never. */
  readonly validUntil?: number;
  /** Only client id and user name are known (an older store, an import), not listener, realm, address or claims. */
  readonly partial?: boolean;
  /** Absent for a client that is known from the store only. */
  readonly connection?: ConnectionKey;
}

export type AuthResult =
  | { readonly accepted: true; readonly identity: Identity }
  /**
   * `why` is for the log and metrics, a stable word: unknown-user, bad-password, anonymous, locked, source-down ...;
   * clients never see it.
   */
  | { readonly accepted: false; readonly reasonCode: number; readonly why: string };

export interface Authenticator {
  authenticate(credentials: Credentials): AuthResult | Promise<AuthResult>;
}

/** One step of an enhanced authentication (MQTT 5.0 section 4.12). */
export type EnhancedStep =
  | { readonly kind: 'continue'; readonly data: Uint8Array | null }
  | { readonly kind: 'accept'; readonly data: Uint8Array | null; readonly username: string }
  | { readonly kind: 'refuse'; readonly reasonCode: number; readonly why: string };
export interface EnhancedExchange {
  /** `data` is the Authentication Data of CONNECT (first) or AUTH. */
  step(data: Uint8Array | null): EnhancedStep | Promise<EnhancedStep>;
}
export interface EnhancedMethod {
  /** The Authentication Method, e.g. "SCRAM-SHA-256". */
  readonly name: string;
  begin(credentials: Credentials): EnhancedExchange;
}

/** true = allowed; a rejected promise = no source could decide. */
export type Verdict = boolean | Promise<boolean>;

export interface Authorizer {
  /** Increases whenever verdicts may have changed. Compare it to invalidate cached verdicts. */
  readonly version: number;
  /** PUBLISH verdicts must not be cached: each packet is checked. */
  readonly everyPublish?: boolean;
  /** No source of rights is configured, so a verdict costs less than caching it. */
  readonly unrestricted?: boolean;
  publish(identity: Identity, topicName: string, qos: number, retain: boolean): Verdict;
  /** Whether the SUBSCRIBE is granted; with mosquitto rules this is mostly true and deliver() filters. */
  subscribe(identity: Identity, topicFilter: string, qos: number): Verdict;
  /** For a granted subscription: the rule by which no message may ever reach it; null if one may. */
  whyFutile?(identity: Identity, topicFilter: string): string | null;
  /** Whether the client may unsubscribe; absent: always. */
  unsubscribe?(identity: Identity, topicFilter: string): boolean;
  /** Whether a message on this topic may reach the client. Never a promise: delivery does not wait. */
  deliver(identity: Identity, topicName: string): boolean;
  /** Which rule decided: file and line or configuration key, for `ctl explain`. */
  explain(
    identity: Identity,
    action: 'publish' | 'subscribe' | 'deliver',
    topic: string,
  ): { allowed: boolean; rule: string };
}

/** What happens after a PUBLISH or SUBSCRIBE is denied, besides the response. */
export type DenyAction = 'ignore' | 'disconnect';

/** Everything session/ needs for one listener. Replaced atomically on reload. */
export interface Access {
  /** The set of users of the listener, as in Identity. */
  readonly realm: string;
  /** Whether this client's login would still be valid. Checked for what a client left behind, mainly its will. */
  vouches(identity: Identity): boolean;
  /**
   * Call when a login begins. The result tells whether its user has been revoked since: a client that still waits for a
   * quota, a hook or a server has no session that a revocation could close.
   */
  watchLogin(username: string | null): (identity: Identity) => boolean;
  readonly authenticator: Authenticator;
  readonly authorizer: Authorizer;
  readonly enhanced: readonly EnhancedMethod[];
  readonly denyAction: DenyAction;
}

/** Authorizes offline clients: restored sessions, their wills, publishers of stored messages. */
export interface Absentees {
  /** The Access of the client's listener. If that listener is gone, allows only what every listener would. */
  access(identity: Identity): Access;
  /** The identity with the present names of its listener and realm; the same object if they have not changed. */
  current(identity: Identity): Identity;
  /** Whether a client that has just logged in is the user who left something as `owner`. */
  isSameUser(owner: Identity, client: Identity): boolean;
}

/** Authentication and authorization sources of one listener. No passwords or hashes. */
export interface RealmView {
  /** "" = the defaults for listeners without their own settings. */
  readonly listener: string;
  readonly anonymous: boolean;
  /** null = no local user list (none configured, or an external source). */
  readonly users: readonly string[] | null;
  /** Other sources of users: "token", "http", "certificate". */
  readonly sources: readonly string[];
  readonly aclFile: string | null;
  /** Whether acl.rules apply. */
  readonly rules: boolean;
}
