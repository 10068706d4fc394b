// The packets of a bridge that expect an answer and are not queued messages: SUBSCRIBE, UNSUBSCRIBE and its state
// notification. Gives each a packet id and a deadline, and finds the one that makes a remote close the connection:
// after two such closes they go one at a time, before any message.
//
// On a new connection, messages wait for the SUBACKs. A cloud broker sets up subscriptions in the background, and the
// answer to a queued request would otherwise be published before the bridge has subscribed to it.
import { type BackoffOptions, backoffMs } from '../../../core/base/backoff.ts';
import { Fifo } from '../../../core/base/collections/fifo.ts';
import { NOTICE_PACKET_ID } from '../../../core/mqtt/codec/batch.ts';
import { QUOTA_EXCEEDED, reasonText } from '../../../core/mqtt/reason.ts';
import { PUBLISH_IDS, type RemoteConnection } from './connection.ts';

/** Ids are above PUBLISH_IDS, so they never collide with those of messages [MQTT-2.2.1-3]. */
const LAST_ID = NOTICE_PACKET_ID - 1;
/** Limit on outstanding requests; 534 packet ids are available. */
const MOST_UNDERWAY = 256;
/** Closes with unanswered requests before they are sent singly, and closes on one alone before it is suspended. */
const CLOSES = 2;
/** A suspended request is tried again after this long, doubling: each try costs the connection. */
const SUSPENSION = { firstMs: 600_000, maxMs: 32 * 600_000 } as const;
/** A subscription that exceeds a quota is repeated: the quota may be a rate. */
const OVER_QUOTA = { firstMs: 1000, maxMs: 600_000 } as const;
/** A deadline doubles each time it is missed, up to this multiple of ack_timeout. */
const MOST_TIMEOUTS = 32;
/** How long messages wait for SUBACK beyond a round trip. A remote that never answers delays each connect by this. */
const SUBACK_WAIT_MS = 2000;

/** The reason code of the answer. silent: none came in time. closes: the remote closes the connection on it. */
export type RequestOutcome = number | 'silent' | 'closes';

export function outcomeText(outcome: RequestOutcome): string {
  if (outcome === 'silent') return 'no answer';
  return outcome === 'closes' ? 'the remote broker closes the connection on it' : reasonText(outcome);
}

export interface RemoteRequest {
  /** Names it in errors, and identifies it across connections. */
  readonly what: string;
  /** A PUBLISH: it takes a place in the send window, and is not repeated. */
  readonly publishes: boolean;
  send(connection: RemoteConnection, packetId: number): void;
  /** False once it is obsolete. */
  wanted(): boolean;
  /** May be called again after `silent`, `closes` and Quota Exceeded, because the request is repeated. */
  done(outcome: RequestOutcome): void;
}

interface Attempt {
  readonly request: RemoteRequest;
  /** Deadlines that it has missed. */
  missed: number;
  /** How often it has exceeded a quota. */
  overQuota?: number;
  dueMs: number;
}

export class Requests {
  /** Unanswered PUBLISH packets. */
  publishing = 0;
  private readonly timeout: BackoffOptions;
  private readonly mono: () => number;
  private connection: RemoteConnection | null = null;
  private readonly underway = new Map<number, Attempt>();
  private readonly waiting = new Fifo<Attempt>();
  private suspended: Attempt[] = [];
  private lastId = PUBLISH_IDS;
  /** Until when messages wait for the subscriptions of a new connection; 0 = they do not wait. */
  private subscribingUntilMs = 0;
  /** Consecutive connections that were closed on unanswered requests. */
  private closes = 0;
  /** By `what`: closes on that request alone, and until when it is suspended. */
  private readonly offenders = new Map<string, { closes: number; untilMs: number }>();
  private readonly intervalMs: number;
  /** When the next SUBSCRIBE or UNSUBSCRIBE may be sent. */
  private nextMs = Number.NEGATIVE_INFINITY;

  /** @param intervalMs the least time between two such packets */
  constructor(timeoutMs: number, mono: () => number, intervalMs = 0) {
    this.intervalMs = intervalMs;
    this.timeout = { firstMs: timeoutMs, maxMs: MOST_TIMEOUTS * timeoutMs };
    this.mono = mono;
  }

  /** Whether requests have the connection to themselves, so that no message may be sent. */
  get isolating(): boolean {
    return this.singly || this.subscribingUntilMs > 0;
  }

  /** Whether requests go one at a time, so that a close can be attributed. */
  get singly(): boolean {
    return this.closes >= CLOSES;
  }

  /** Whether any request awaits its answer, other than those that the remote is known to ignore. */
  get pending(): boolean {
    return [...this.underway.values()].some(({ missed }) => missed === 0);
  }

  attach(connection: RemoteConnection): void {
    this.connection = connection;
    this.subscribingUntilMs = this.mono() + connection.roundTripMs + SUBACK_WAIT_MS;
  }

  /** Forgets all requests. Returns the one to blame if the remote has `closed` the connection on it alone. */
  detach(closed: boolean): string | null {
    const unanswered = [...this.underway.values()].filter(({ missed }) => missed === 0);
    const alone = closed && this.singly && unanswered.length === 1 ? unanswered[0].request : null;
    if (closed && unanswered.length > 0) this.closes++;
    this.connection = null;
    this.publishing = 0;
    this.underway.clear();
    this.waiting.clear();
    this.suspended = [];
    if (alone === null) return null;
    const closes = (this.offenders.get(alone.what)?.closes ?? 0) + 1;
    const pauseMs = closes < CLOSES ? 0 : backoffMs(closes - CLOSES, SUSPENSION);
    this.offenders.set(alone.what, { closes, untilMs: this.mono() + pauseMs });
    return alone.what;
  }

  /** Gives suspended requests a new chance when they are next submitted. */
  pardon(): void {
    this.offenders.clear();
  }

  /** Does nothing while offline. The request is sent by the next flush(). */
  submit(request: RemoteRequest): void {
    if (this.connection === null) return;
    const dueMs = this.offenders.get(request.what)?.untilMs ?? 0;
    if (dueMs <= this.mono()) this.waiting.push({ request, missed: 0, dueMs });
    else {
      this.suspended.push({ request, missed: 0, dueMs });
      request.done('closes');
    }
  }

  flush(): void {
    const { connection, waiting, underway } = this;
    if (connection === null) return;
    while (waiting.length > 0 && underway.size < (this.singly ? 1 : MOST_UNDERWAY)) {
      if (this.singly && !connection.fence()) return;
      if (waiting.peek()?.request.publishes === false && this.mono() < this.nextMs) return;
      const attempt = waiting.shift();
      if (attempt?.request.wanted() === true) this.send(connection, attempt);
    }
    if (waiting.length === 0 && underway.size === 0) this.closes = 0;
    if (waiting.length === 0 && underway.size === this.publishing) this.subscribingUntilMs = 0;
  }

  answered(packetId: number, reasonCode: number): void {
    const attempt = this.remove(packetId);
    if (attempt === undefined) return;
    const { request, overQuota = 0 } = attempt;
    if (reasonCode === QUOTA_EXCEEDED && !request.publishes) {
      const dueMs = this.mono() + backoffMs(overQuota, OVER_QUOTA);
      this.suspended.push({ request, missed: 0, overQuota: overQuota + 1, dueMs });
    }
    this.offenders.delete(request.what);
    request.done(reasonCode);
  }

  /** Repeats the requests that are overdue, and those whose suspension has ended. */
  tick(nowMs: number): void {
    if (nowMs >= this.subscribingUntilMs) this.subscribingUntilMs = 0;
    for (const [packetId, attempt] of this.underway) {
      if (nowMs < attempt.dueMs) continue;
      this.remove(packetId);
      this.closes = 0;
      attempt.missed++;
      attempt.request.done('silent');
      if (!attempt.request.publishes) this.waiting.push(attempt);
    }
    if (this.suspended.length === 0) return;
    for (const attempt of this.suspended) if (nowMs >= attempt.dueMs) this.waiting.push(attempt);
    this.suspended = this.suspended.filter(({ dueMs }) => nowMs < dueMs);
  }

  /** A packet id that no request is using. */
  freeId(): number {
    do this.lastId = this.lastId >= LAST_ID ? PUBLISH_IDS + 1 : this.lastId + 1;
    while (this.underway.has(this.lastId));
    return this.lastId;
  }

  private send(connection: RemoteConnection, attempt: Attempt): void {
    const packetId = this.freeId();
    attempt.dueMs = this.mono() + backoffMs(attempt.missed, this.timeout);
    this.underway.set(packetId, attempt);
    if (attempt.request.publishes) this.publishing++;
    else this.nextMs = this.mono() + this.intervalMs;
    attempt.request.send(connection, packetId);
  }

  private remove(packetId: number): Attempt | undefined {
    const attempt = this.underway.get(packetId);
    this.underway.delete(packetId);
    if (attempt?.request.publishes === true) this.publishing--;
    return attempt;
  }
}
