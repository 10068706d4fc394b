// Quotas shared by the clients of one scope: a client id, user, listener or address. Checked at CONNECT, SUBSCRIBE and
// PUBLISH for the clients they apply to. Scopes are created on demand and removed when idle; their number is bounded.

import type { Given, QuotaConfig } from '../../../gateway/config/config.ts';
import { TokenBucket } from '../../base/flow/token-bucket.ts';
import type { Cell, Metrics } from '../../base/metrics.ts';
import { ownerOf } from '../../base/net/networks.ts';
import { boundedKey, brief } from '../../base/text/brief.ts';
import type { QuotaAction, Quotas, QuotaView, QuotaWhat, Usage, Whose } from './policy.ts';

export type QuotaOptions = Given<QuotaConfig, 'enable'>;

/** Maximum scopes per quota. Further clients share one overflow scope. */
const MOST_SCOPES = 20_000;
/** Maximum rows in a view. */
const SHOWN = 100;
/** Characters of a client id or user name that a scope keeps for display. */
const SHOWN_CHARACTERS = 128;

export const QUOTA_COUNTER = {
  name: 'tidegate_quota_total',
  text: 'Times a quota was exceeded, by what was done: connections, publishes or requests delayed, dropped or refused',
  type: 'counter',
  unit: 'items',
} as const;

/** The usage of one scope. */
class Scope implements Usage {
  sessions = 0;
  subscriptions = 0;
  retained = 0;
  refusals = 0;
  /** Publishers waiting for quota. */
  waiting = 0;
  readonly members = new Set<() => number>();
  readonly key: string;
  readonly connects: TokenBucket | null;
  readonly publishes: TokenBucket | null;
  readonly bytes: TokenBucket | null;
  private readonly quota: Quota;

  constructor(quota: Quota, key: string, nowMs: number) {
    const { connects, publishes, bytes, burst } = quota.options;
    const bucket = (rate: number): TokenBucket | null => (rate > 0 ? new TokenBucket(rate, nowMs, rate * burst) : null);
    this.quota = quota;
    this.key = key;
    this.connects = bucket(connects);
    this.publishes = bucket(publishes);
    this.bytes = bucket(bytes);
  }

  get action(): QuotaAction {
    return this.quota.options.action;
  }

  get metered(): boolean {
    const { publishes, bytes, inflight, retained } = this.quota.options;
    return publishes > 0 || bytes > 0 || inflight > 0 || retained > 0;
  }

  count(what: QuotaWhat, outcome: 'delayed' | 'dropped' | 'refused'): void {
    this.quota.cell(what, outcome).value++;
    if (outcome === 'refused') this.refusals++;
  }

  full(what: 'sessions' | 'subscriptions' | 'retained'): boolean {
    const most = this.quota.options[what];
    return most > 0 && this[what] >= most;
  }

  connectMs(nowMs: number): number {
    if (this.connects === null) return 0;
    const waitMs = Math.ceil(this.connects.waitMs(nowMs));
    this.connects.take(1);
    return waitMs;
  }

  giveBackConnect(): void {
    this.connects?.take(-1);
  }

  publishMs(nowMs: number): number {
    const { publishes, bytes } = this;
    return Math.ceil(Math.max(publishes?.waitMs(nowMs) ?? 0, bytes?.waitMs(nowMs) ?? 0));
  }

  get limitsInflight(): boolean {
    return this.quota.options.inflight > 0;
  }

  inflightFull(): boolean {
    const { inflight } = this.quota.options;
    if (inflight === 0) return false;
    let sum = 0;
    for (const member of this.members) {
      const own = member();
      // Drop idle members so they are not polled per message. They rejoin with their next message in flight.
      if (own === 0) this.members.delete(member);
      sum += own;
    }
    return sum >= inflight;
  }

  room(nowMs: number): number {
    return this.publishes === null ? Number.POSITIVE_INFINITY : this.publishes.available(nowMs);
  }

  roomBytes(nowMs: number): number {
    return this.bytes?.available(nowMs) ?? Number.POSITIVE_INFINITY;
  }

  exceeded(nowMs: number): 'publishes' | 'bytes' {
    return this.room(nowMs) > 0 ? 'bytes' : 'publishes';
  }

  charge(messages: number, bytes: number): void {
    this.publishes?.take(messages);
    this.bytes?.take(bytes);
  }

  idle(nowMs: number): boolean {
    const empty = this.sessions + this.subscriptions + this.retained + this.waiting + this.members.size === 0;
    return empty && [this.connects, this.publishes, this.bytes].every((bucket) => bucket?.isFull(nowMs) ?? true);
  }
}

class Quota {
  readonly options: QuotaOptions;
  readonly scopes = new Map<string, Scope>();
  private readonly metrics: Metrics;
  private readonly cells = new Map<string, Cell>();

  constructor(options: QuotaOptions, metrics: Metrics) {
    this.options = options;
    this.metrics = metrics;
  }

  concerns({ listener, username }: Whose): boolean {
    const { options } = this;
    return (
      (options.listener === '' || options.listener === listener) &&
      (options.username === '' || options.username === username)
    );
  }

  scope(whose: Whose, nowMs: number): Scope {
    const owner = keyOf(this.options.per, whose);
    const key = boundedKey(owner);
    const known = this.scopes.get(key);
    if (known !== undefined) return known;
    // With too many scopes, use the overflow scope. The sweep frees room every second.
    const name = this.scopes.size >= MOST_SCOPES ? OTHERS : key;
    let made = this.scopes.get(name);
    if (made === undefined) {
      made = new Scope(this, name === OTHERS ? name : brief(owner, SHOWN_CHARACTERS), nowMs);
      this.scopes.set(name, made);
    }
    return made;
  }

  cell(what: QuotaWhat, outcome: string): Cell {
    const key = `${what} ${outcome}`;
    let cell = this.cells.get(key);
    if (cell === undefined) {
      cell = this.metrics.cell(QUOTA_COUNTER, { quota: this.options.name, what, outcome });
      this.cells.set(key, cell);
    }
    return cell;
  }

  sweep(nowMs: number): void {
    for (const [key, scope] of this.scopes) if (scope.idle(nowMs)) this.scopes.delete(key);
  }

  view(): QuotaView {
    const { name, per, action, enable: _e, listener: _l, username: _u, burst: _b, ...limits } = this.options;
    const counts = Object.fromEntries([...this.cells].map(([key, cell]) => [key, cell.value]));
    const rows = [...this.scopes.values()]
      .sort((a, b) => b.waiting - a.waiting || b.sessions - a.sessions)
      .slice(0, SHOWN)
      .map(({ key, sessions, subscriptions, retained, waiting }) => ({
        key,
        sessions,
        subscriptions,
        retained,
        waiting,
      }));
    return { name, per, action, limits, counts, scopes: this.scopes.size, rows };
  }
}

/** The control character keeps this key apart from ordinary client ids, users and addresses. */
const OTHERS = '\u0001others';

function keyOf(per: QuotaOptions['per'], whose: Whose): string {
  if (per === 'client') return whose.clientId;
  if (per === 'user') return whose.username ?? '';
  return per === 'listener' ? whose.listener : ownerOf(whose.remoteAddress);
}

export class QuotaSet implements Quotas {
  private readonly quotas: readonly Quota[];

  constructor(options: readonly QuotaOptions[], metrics: Metrics) {
    this.quotas = options.map((one) => new Quota(one, metrics));
  }

  /** Scopes that depend only on listener or address, not on the client's identity. */
  ofPlace(whose: Whose, nowMs: number): Usage[] {
    const early = this.quotas.filter(({ options }) => isEarly(options) && options.username === '');
    return early.filter((one) => one.concerns(whose)).map((one) => one.scope(whose, nowMs));
  }

  ofName(whose: Whose, nowMs: number): Usage[] {
    const late = this.quotas.filter(({ options }) => !(isEarly(options) && options.username === ''));
    return late.filter((one) => one.concerns(whose)).map((one) => one.scope(whose, nowMs));
  }

  of(whose: Whose, nowMs: number): Usage[] {
    return this.quotas.filter((one) => one.concerns(whose)).map((one) => one.scope(whose, nowMs));
  }

  view(): QuotaView[] {
    return this.quotas.map((one) => one.view());
  }

  sweep(nowMs: number): void {
    for (const one of this.quotas) one.sweep(nowMs);
  }
}

function isEarly({ per }: QuotaOptions): boolean {
  return per === 'listener' || per === 'address';
}
