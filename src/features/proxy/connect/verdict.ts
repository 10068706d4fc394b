// Decides on a CONNECT: refuse it, or forward it to an upstream, rewritten if configured. Runs once per client.
// Cheapest checks first: the packet itself, allow and deny lists, limits, route, rewriting, filter. Counts accepted
// clients. Must not show a password. Source: MQTT 5.0 sections 3.1 and 3.2.2.2 (reason codes), 3.1.1 the same;
// docs/features/proxy.md.
import { ProtocolError } from '../../../core/base/errors.ts';
import { TextTooLong } from '../../../core/base/text/linear-pattern.ts';
import { newFrame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnect, encodeConnect } from '../../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import {
  BAD_USER_NAME_OR_PASSWORD,
  CLIENT_IDENTIFIER_NOT_VALID,
  CONNECTION_RATE_EXCEEDED,
  NOT_AUTHORIZED,
  QUOTA_EXCEEDED,
  SERVER_UNAVAILABLE,
} from '../../../core/mqtt/reason.ts';
import type { Status } from '../access-log.ts';
import { ClientFilter } from '../inspect/filter.ts';
import type { ConnectionCount, KeyedRate } from '../limits.ts';
import type { ProxyRules } from '../rules.ts';
import type { Facts } from './facts.ts';
import type { ConnectLayout } from './layout.ts';
import { type Replacements, type RewriteFailure, rewriteConnect } from './rewrite.ts';
import { chooseUpstream, isAllowed } from './route.ts';

export interface ProxyRefusal {
  readonly refused: true;
  readonly status: Status;
  readonly reason: string;
  /** CONNACK reason code; 0 = close without CONNACK. */
  readonly code: number;
}

export interface Passage {
  readonly refused: false;
  readonly upstream: string;
  /** The packet as the server gets it. */
  readonly connect: Buffer;
  /** Whether it differs from what the client sent. */
  readonly rewritten: boolean;
  /** null = the client's own. */
  readonly clientId: string | null;
  readonly filter: ClientFilter | null;
}

/** The limits of a proxy, shared by all of its clients. */
export interface Limits {
  /** Has one key, for all clients. */
  readonly connects: KeyedRate;
  readonly ratesOfIds: KeyedRate;
  readonly byClientId: ConnectionCount;
  readonly byUsername: ConnectionCount;
}

/** The connection counts held by one client. */
export class Counted {
  private readonly limits: Limits;
  private clientId: string | null = null;
  private username: string | null = null;

  constructor(limits: Limits) {
    this.limits = limits;
  }

  /** An empty id is not counted. */
  takeClientId(clientId: string, most: number): boolean {
    if (clientId === '') return true;
    if (!this.limits.byClientId.enter(clientId, most)) return false;
    this.clientId = clientId;
    return true;
  }

  takeUsername(username: string | null, most: number): boolean {
    if (username === null || username === '') return true;
    if (!this.limits.byUsername.enter(username, most)) return false;
    this.username = username;
    return true;
  }

  /** Releases the counts. Idempotent. */
  release(): void {
    if (this.clientId !== null) this.limits.byClientId.leave(this.clientId);
    if (this.username !== null) this.limits.byUsername.leave(this.username);
    this.clientId = null;
    this.username = null;
  }
}

function refuse(status: Status, reason: string, code: number): ProxyRefusal {
  return { refused: true, status, reason, code };
}

const REWRITE_REFUSALS: Readonly<Record<RewriteFailure, ProxyRefusal>> = {
  'bad-value': refuse(500, 'a value from set is not valid in CONNECT', CLIENT_IDENTIFIER_NOT_VALID),
  'empty-clientid': refuse(400, 'set leaves no client id', CLIENT_IDENTIFIER_NOT_VALID),
  'password-without-username': refuse(
    403,
    'set gives a password to a client without username',
    BAD_USER_NAME_OR_PASSWORD,
  ),
};

const NOT_ALLOWED = refuse(403, 'client is not allowed', NOT_AUTHORIZED);
const TOO_LONG = refuse(400, 'a client field is too long for a pattern', CLIENT_IDENTIFIER_NOT_VALID);

/** Runs `decide`; returns a refusal if a client value is too long for a pattern. */
function decided<T>(decide: () => T): T | ProxyRefusal {
  try {
    return decide();
  } catch (error) {
    if (error instanceof TextTooLong) return TOO_LONG;
    throw error;
  }
}

/** `facts` must include the CONNECT fields. With useIdentityAsUsername, the certificate name replaces its username. */
export function judge(
  layout: ConnectLayout,
  rules: ProxyRules,
  facts: Facts,
  counted: Counted,
  limits: Limits,
  nowMs: number,
): ProxyRefusal | Passage {
  return decided(() => admit(layout, rules, facts, counted, limits, nowMs) ?? pass(layout, rules, facts));
}

/** Routes a non-MQTT client by its connection facts alone. `upstream` is null if nothing matches. */
export function judgeForeign(rules: ProxyRules, facts: Facts): ProxyRefusal | { readonly upstream: string | null } {
  return decided(() => (isAllowed(rules, facts) ? { upstream: chooseUpstream(rules, facts) } : NOT_ALLOWED));
}

/** Whether a pool or the built-in broker could take a client with this user name. */
export type UpstreamTest = (upstream: string, username: string | null) => boolean;

/** Whether these rules are certain to refuse a client that has connected under others. Counts nothing. */
export function wouldRefuse(rules: ProxyRules, known: Facts, couldTake: UpstreamTest): boolean {
  const facts = { ...known };
  if (rules.options.useIdentityAsUsername) facts.username = facts.certCn ?? facts.username;
  const verdict = judgeForeign(rules, facts);
  if ('refused' in verdict || verdict.upstream === null) return true;
  if (rules.filter !== null && !new ClientFilter(rules.filter, facts).sound) return true;
  const template = rules.set?.username;
  return !couldTake(verdict.upstream, template === undefined ? facts.username : (template?.fill(facts) ?? null));
}

function admit(
  layout: ConnectLayout,
  rules: ProxyRules,
  facts: Facts,
  counted: Counted,
  limits: Limits,
  nowMs: number,
): ProxyRefusal | null {
  const { packet } = layout;
  const { useIdentityAsUsername, limitRate, limitConn } = rules.options;
  // [MQTT-3.1.3-8 of 3.1.1]; 3.1 requires at least one character.
  if (packet.clientId === '' && (packet.version === 3 || (packet.version === 4 && !packet.cleanStart)))
    return refuse(400, 'empty client id', CLIENT_IDENTIFIER_NOT_VALID);
  if (useIdentityAsUsername) {
    if (facts.certCn === null) return refuse(403, 'no client certificate with a name', NOT_AUTHORIZED);
    facts.username = facts.certCn;
  }
  if (!isAllowed(rules, facts)) return NOT_ALLOWED;
  if (!limits.connects.take('', { perSecond: limitRate.connectsPerSecond, burst: 1, banMs: 0 }, nowMs))
    return refuse(503, 'too many connects per second', CONNECTION_RATE_EXCEEDED);
  const perId = { perSecond: limitRate.perClientIdPerSecond, burst: limitRate.burst, banMs: limitRate.banMs };
  if (facts.clientId !== '' && !limits.ratesOfIds.take(facts.clientId, perId, nowMs))
    return refuse(503, 'too many connects from this client id', CONNECTION_RATE_EXCEEDED);
  if (!counted.takeClientId(facts.clientId, limitConn.perClientId))
    return refuse(503, 'too many connections from this client id', QUOTA_EXCEEDED);
  if (!counted.takeUsername(facts.username, limitConn.perUsername))
    return refuse(503, 'too many connections from this username', QUOTA_EXCEEDED);
  return null;
}

function pass(layout: ConnectLayout, rules: ProxyRules, facts: Facts): ProxyRefusal | Passage {
  const upstream = chooseUpstream(rules, facts);
  if (upstream === null) return refuse(403, 'no route matches', NOT_AUTHORIZED);
  const original = layout.bytes.subarray(0, layout.end);
  let connect = original;
  let clientId: string | null = null;
  const missing = missingOf(rules.set, facts) ?? rules.topics?.missing(facts) ?? null;
  if (missing !== null) return refuse(403, `no ${missing} in a client certificate`, NOT_AUTHORIZED);
  if (rules.topics?.hasValidIds(facts) === false)
    return refuse(400, 'the client id for an upstream is not valid', CLIENT_IDENTIFIER_NOT_VALID);
  if (rules.set !== null) {
    const identity = rules.options.useIdentityAsUsername ? facts.certCn : null;
    const made = rewriteConnect(layout, rules.set, facts, identity);
    if (typeof made === 'string') return REWRITE_REFUSALS[made];
    connect = made.bytes;
    if (made.clientId !== facts.clientId) clientId = made.clientId;
  }
  const filter = rules.filter === null ? null : new ClientFilter(rules.filter, facts);
  if (filter !== null) {
    if (!filter.sound) return refuse(403, 'client has no prefix of its own', NOT_AUTHORIZED);
    if (layout.packet.will !== null) {
      const made = withFilteredWill(connect, layout, filter);
      if (!Buffer.isBuffer(made)) return made;
      connect = made;
    }
  }
  return { refused: false, upstream, connect, rewritten: connect !== original, clientId, filter };
}

/** Certificate values used by `set` are required; otherwise all clients without them would share one identity. */
function missingOf(set: Replacements | null, facts: Facts): string | null {
  if (set === null) return null;
  const { clientId, username, password } = set;
  return clientId?.missing(facts) ?? username?.missing(facts) ?? password?.missing(facts) ?? null;
}

/** Re-encodes the CONNECT with its will checked and prefixed by the filter. */
function withFilteredWill(connect: Buffer, layout: ConnectLayout, filter: ClientFilter): Buffer | ProxyRefusal {
  // Only 3.1 allows a user name that is not valid UTF-8, and re-encoding would corrupt it.
  if (layout.usernameStart >= 0 && layout.username === null)
    return refuse(400, 'username is not well-formed UTF-8', SERVER_UNAVAILABLE);
  try {
    const frame = newFrame();
    readFrame(connect, 0, connect.length, frame, connect.length);
    const packet = decodeConnect(connect, frame);
    const will = packet.will === null ? null : filter.will(packet.will);
    if (will === null) return refuse(403, 'will topic is not allowed', NOT_AUTHORIZED);
    return encodeConnect({ ...packet, will });
  } catch (error) {
    if (error instanceof ProtocolError) return refuse(400, error.message, error.reasonCode);
    throw error;
  }
}
