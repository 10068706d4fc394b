// NanoMQ's auth.http_auth: authentication and authorization by a web server. It decides who may connect (auth_req), who
// is a superuser (super_req) and who may publish or subscribe (acl_req). Status 200 allows and 4xx refuses; 408, 429
// and anything else mean the server is down, and logins are refused. Requests are bounded in number and time, and never
// throw.

import { hash } from 'node:crypto';
import type { Explanation } from '../../../core/auth/acl/file.ts';
import type { Action } from '../../../core/auth/acl/rules.ts';
import type { Credentials, Identity, Verdict } from '../../../core/auth/auth.ts';
import { type Asker, Gate } from '../../../core/auth/gate.ts';
import type { Rights, SourceAnswer, UserSource } from '../../../core/auth/source.ts';
import { backoffMs } from '../../../core/base/backoff.ts';
import { type Clock, sleep } from '../../../core/base/clock.ts';
import { GatewayError, ProtocolError } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import type { LoginDetails } from '../../../core/mqtt/message.ts';
import { NOT_AUTHORIZED, SERVER_BUSY, SERVER_UNAVAILABLE } from '../../../core/mqtt/reason.ts';
import type { HttpAuthConfig } from '../../../gateway/config/config.ts';
import { SourceHealth } from '../source-health.ts';
import { type HttpOutcome, type HttpRequestOptions, type Placeholders, RequestTemplate } from './request.ts';
import { TimedCache } from './timed-cache.ts';

export type HttpAuthOptions = Omit<HttpAuthConfig, 'enable' | 'proxyUrl' | 'ask'> & {
  readonly ask?: HttpAuthConfig['ask'];
  readonly proxyUrl?: string | null;
  /** The TCP port of a listener, for %p; 0 = unknown. */
  readonly portOf?: (listener: string) => number;
};

/** Queued requests allowed per running request. */
const WAITING_PER_SLOT = 64;
/** First retry delay for an unresponsive source. It doubles with each retry, until the request timeout. */
const FIRST_RETRY_MS = 100;
const CACHED = 10_000;
const SHORTEST_RIGHTS_MS = 1000;
/** NanoMQ's "0s means never" would leak connections, so timeouts are capped at one minute. */
const LONGEST_TIMEOUT_MS = 60_000;
const SUPERUSER = 'superuser';

/** Access numbers of %A. */
const SUBSCRIBE = '1';
const PUBLISH = '2';

function fieldsOf(credentials: Credentials, port: number): Placeholders {
  const { username, clientId, remoteAddress, password, tls } = credentials;
  return {
    u: username ?? '',
    c: clientId,
    a: remoteAddress,
    P: password ?? new Uint8Array(0),
    p: port === 0 ? '' : String(port),
    C: tls?.peer?.commonName ?? '',
    d: tls?.peer?.subject ?? '',
    r: 'mqtt',
    t: '',
    m: '',
    A: '',
  };
}

/** Logins are queued per address. */
function askerOf({ remoteAddress, gone }: Credentials): Asker {
  return { key: remoteAddress, gone };
}

/** The web server as a source of users and of rights. */
export class HttpAuth implements UserSource, Rights {
  private readonly options: HttpAuthOptions;
  private readonly auth: RequestTemplate | null;
  private readonly superuser: RequestTemplate | null;
  private readonly acl: RequestTemplate | null;
  private readonly gate: Gate;
  private readonly clock: Clock;
  private readonly health: SourceHealth;
  private readonly superusers: TimedCache<HttpOutcome>;
  private readonly verdicts: TimedCache<boolean>;
  private readonly asking = new Map<string, Promise<boolean>>();
  /** Interval at which verdicts may change. Half their lifetime: they spend the other half cached in `verdicts`. */
  readonly periodMs: number;

  /** Throws AUTH-SOURCE on an invalid URL, header or parameter. */
  constructor(options: HttpAuthOptions, clock: Clock, log: Log) {
    this.options = options;
    this.clock = clock;
    this.health = new SourceHealth(log, clock);
    const slots = Math.max(1, options.poolSize);
    this.gate = new Gate(slots, slots * WAITING_PER_SLOT, clock);
    this.periodMs = Math.max(options.cacheTtlMs, SHORTEST_RIGHTS_MS) / 2;
    this.superusers = new TimedCache(CACHED, options.cacheTtlMs, clock);
    this.verdicts = new TimedCache(CACHED, this.periodMs, clock);
    const way = { connections: slots, proxyUrl: options.proxyUrl };
    const template = (request: HttpRequestOptions | null, name: string): RequestTemplate | null =>
      request === null ? null : new RequestTemplate(request, `auth.http_auth.${name}`, way, clock);
    this.auth = template(options.authReq, 'auth_req');
    this.superuser = template(options.superReq, 'super_req');
    this.acl = template(options.aclReq, 'acl_req');
    if (this.auth === null && this.acl === null && this.superuser === null) {
      throw new GatewayError('AUTH-SOURCE', 'auth.http_auth: none of auth_req, super_req and acl_req');
    }
  }

  /** Whether it decides who may connect. */
  get authenticates(): boolean {
    return this.auth !== null;
  }

  /** Whether it decides what a client may do. */
  get authorizes(): boolean {
    return this.acl !== null;
  }

  async check(credentials: Credentials): Promise<SourceAnswer> {
    if (this.auth === null) return { kind: 'unknown' };
    const fields = fieldsOf(credentials, this.options.portOf?.(credentials.listener) ?? 0);
    // Never from a cache: a login that the service has withdrawn must fail at once.
    const outcome = await this.ask(this.auth, fields, null, askerOf(credentials));
    if (outcome === 'refused') return { kind: 'refuse', reasonCode: NOT_AUTHORIZED, why: 'http-refused' };
    if (outcome !== 'allowed') return { kind: 'refuse', reasonCode: SERVER_UNAVAILABLE, why: outcome };
    return { kind: 'accept', via: 'http' };
  }

  /** Checks whether the client is a superuser, exempt from acl_req. Called at login, while the password is known. */
  async claims(credentials: Credentials): Promise<ReadonlyMap<string, unknown>> {
    if (this.superuser === null) return new Map();
    const fields = fieldsOf(credentials, this.options.portOf?.(credentials.listener) ?? 0);
    const outcome = await this.ask(this.superuser, fields, this.superusers, askerOf(credentials));
    return outcome === 'allowed' ? new Map([[SUPERUSER, true]]) : new Map();
  }

  /** What acl_req will need of this login; undefined if it has none of %P, %C and %d. */
  detailsOf({ password: given, tls }: Credentials): LoginDetails | undefined {
    const { acl } = this;
    if (acl === null || !(acl.uses('P') || acl.uses('C') || acl.uses('d'))) return undefined;
    // Copied, because the packet's buffer is reused.
    const password = Uint8Array.from((acl.uses('P') && given) || []);
    const [commonName, subject] = [tls?.peer?.commonName ?? '', tls?.peer?.subject ?? ''];
    const digest = hash('sha256', Buffer.concat([Buffer.from(JSON.stringify([commonName, subject])), password]));
    const bytes = password.length + commonName.length + subject.length;
    return { password: () => password, commonName, subject, digest, bytes };
  }

  governs(identity: Identity, action: Action): boolean {
    return this.acl !== null && action !== 'deliver' && !identity.internal;
  }

  publish(identity: Identity, topicName: string): Verdict {
    return this.may(identity, topicName, PUBLISH);
  }

  subscribe(identity: Identity, topicFilter: string): Verdict {
    return this.may(identity, topicFilter, SUBSCRIBE);
  }

  /** The server was asked at SUBSCRIBE; delivery does not wait for it. */
  deliver(): boolean {
    return true;
  }

  explain(identity: Identity, action: Action, topic: string): Explanation | null {
    if (this.acl === null || action === 'deliver' || this.exempt(identity)) return null;
    const known = this.verdicts.get(this.key(identity, topic, action === 'publish' ? PUBLISH : SUBSCRIBE));
    return known === undefined ? null : { allowed: known, rule: 'auth.http_auth.acl_req' };
  }

  /** Closes the connections once pending requests have had time to finish. */
  retire(): void {
    this.clock.after(LONGEST_TIMEOUT_MS, () => this.close());
  }

  close(): void {
    for (const template of [this.auth, this.superuser, this.acl]) template?.close();
  }

  /** Superusers are exempt, and so are internal clients, which the server never authenticated. */
  private exempt(identity: Identity): boolean {
    return identity.internal || identity.claims?.get(SUPERUSER) === true;
  }

  private key(identity: Identity, topic: string, access: string): string {
    const { clientId, username, remoteAddress, listener, login } = identity;
    return JSON.stringify([access, clientId, username, remoteAddress, listener, login?.digest, topic]);
  }

  private may(identity: Identity, topic: string, access: string): Verdict {
    if (this.acl === null || this.exempt(identity)) return true;
    const key = this.key(identity, topic, access);
    const known = this.verdicts.get(key);
    if (known !== undefined) return known;
    let asked = this.asking.get(key);
    if (asked === undefined) {
      asked = this.askRights(this.acl, identity, topic, access)
        .then((allowed) => {
          this.verdicts.set(key, allowed);
          return allowed;
        })
        .finally(() => this.asking.delete(key));
      this.asking.set(key, asked);
    }
    return asked;
  }

  private async askRights(acl: RequestTemplate, identity: Identity, topic: string, access: string): Promise<boolean> {
    const { clientId, username, remoteAddress, listener, login } = identity;
    const credentials = { clientId, username, remoteAddress, listener, password: null, tls: null, version: 5 } as const;
    const shown = login && { P: login.password(), C: login.commonName, d: login.subject };
    const fields = { ...fieldsOf(credentials, this.options.portOf?.(listener) ?? 0), ...shown, t: topic, A: access };
    // No answer is not a denial: the client waits, and is disconnected at the timeout.
    const endsAt = this.clock.mono() + this.timeoutMs;
    for (let failures = 0; ; failures++) {
      const outcome = await this.ask(acl, fields, null, { key: clientId });
      if (outcome === 'allowed' || outcome === 'refused') return outcome === 'allowed';
      const delayMs = backoffMs(failures, { firstMs: FIRST_RETRY_MS, maxMs: this.timeoutMs });
      if (this.clock.mono() + delayMs >= endsAt) break;
      await sleep(this.clock, delayMs);
    }
    throw new ProtocolError(SERVER_BUSY, 'the source of rights does not answer');
  }

  private get timeoutMs(): number {
    const { timeoutMs } = this.options;
    return timeoutMs > 0 ? Math.min(timeoutMs, LONGEST_TIMEOUT_MS) : LONGEST_TIMEOUT_MS;
  }

  private async ask(
    template: RequestTemplate,
    fields: Placeholders,
    cache: TimedCache<HttpOutcome> | null,
    asker: Asker,
  ): Promise<HttpOutcome> {
    const request = template.fill(fields);
    if (request === null) return 'refused';
    const key = cache === null ? '' : `${template.where} ${request.path} ${request.body}`;
    const known = cache?.get(key);
    if (known !== undefined) return known;
    const { timeoutMs } = this;
    const endsAt = this.clock.mono() + timeoutMs;
    const connectTimeoutMs = this.options.connectTimeoutMs > 0 ? this.options.connectTimeoutMs : timeoutMs;
    const job = this.gate.run(async (): Promise<HttpOutcome> => {
      // Queue time counts toward the timeout: an expired request is not sent.
      const leftMs = endsAt - this.clock.mono();
      if (leftMs <= 0) return 'source-busy';
      return template.send(request, leftMs, Math.min(connectTimeoutMs, leftMs));
    }, asker);
    const outcome = job === null ? 'source-busy' : ((await job) ?? 'dropped');
    // The request was abandoned or evicted, which says nothing about the server's health.
    if (outcome === 'dropped') return 'source-busy';
    if (outcome === 'allowed' || outcome === 'refused') {
      this.health.answered(template.where);
      cache?.set(key, outcome);
    } else this.health.failed(template.where, template.lastError ?? outcome);
    return outcome;
  }
}
