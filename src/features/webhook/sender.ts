// Posts what the dispatcher hands it to the webhook's service, singly or in batches, and reports the answers. The
// events of one key (stuck.ts) are in one request at a time.
//
// People read what a named webhook sends, and an all-clear must neither overtake its alarm nor come twice. So such a
// webhook is *serial*: all its messages have one key, they keep their places through every failure except a refusal of
// the message itself, and the next one goes only when the store knows that the last one has arrived.
import { type Clock, within } from '../../core/base/clock.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Cell } from '../../core/base/metrics.ts';
import { wholeCharacters } from '../../core/base/text/cut.ts';
import type { HttpCall, HttpClient, HttpResult } from '../../core/outbound/http.ts';
import { retryAfterMs, verdictOf } from '../../core/outbound/retry.ts';
import type { Delivery, DeliveryFailure } from '../../core/queue/delivery.ts';
import type { Entry, Queue } from '../../core/queue/queue.ts';
import { BATCH_BYTES, type BatchLimits, SinkSender } from '../../core/sink/sender.ts';
import { batchBody, contentTypeOf } from './body.ts';
import { StuckEvents } from './stuck.ts';

/** Characters of the service's answer in the reason of a failure. */
const REASON_CHARACTERS = 200;
/** Too Many Requests and Service Unavailable. */
const BUSY: readonly (number | null)[] = [429, 503];
/** Bad Gateway and Gateway Timeout, with which a proxy answers while the service behind it is away. */
const AWAY: readonly (number | null)[] = [502, 504];
/** It is about the URL, which all messages share. Some proxies answer so while their service is away. */
const NOT_FOUND = 404;
/** A serial webhook waits this long after a 429 without Retry-After, since services ban senders who keep trying. */
const LIMITED_MS = 5000;

export interface SenderSettings {
  /** Absent for the block `webhook`. */
  readonly name?: string;
  readonly poolSize: number;
  readonly cancelTimeoutMs: number;
  /** A size of 1 sends a single object, as in NanoMQ; any other a JSON array. */
  readonly batch: BatchLimits;
}

export interface SenderParts {
  readonly queue: Queue;
  readonly http: HttpClient;
  readonly clock: Clock;
  readonly log: Log;
  /** The same, at a limited rate. */
  readonly warn: Log;
  readonly sent: Cell;
  readonly failures: Cell;
  /** Counts a dead letter. */
  readonly lost: (reason: 'refused' | 'failed') => void;
}

/** The events of a request. */
interface Batch {
  readonly deliveries: Set<Delivery>;
  bytes: number;
  /** The most events that it may have. */
  size: number;
}

export class WebhookSender extends SinkSender {
  /** A service that hangs for a moment is common, and one failure more keeps the order through that. */
  readonly attempts = 3;
  readonly keepsOrderWhenBusy = true;
  private readonly settings: SenderSettings;
  private readonly parts: SenderParts;
  private readonly isSerial: boolean;
  /** The store has yet to commit that the last message has left the queue. */
  private isCommitting = false;
  private batch: Batch | null = null;
  private readonly stuck = new StuckEvents();
  private readonly requests = new Map<Batch, Promise<void>>();

  constructor(settings: SenderSettings, parts: SenderParts) {
    super(parts.queue, parts.clock, settings.batch);
    this.settings = settings;
    this.parts = parts;
    this.isSerial = settings.name !== undefined;
  }

  protected async finish(deadlineMs: number): Promise<void> {
    const { clock, http, queue } = this.parts;
    await within(clock, deadlineMs, Promise.all(this.requests.values()));
    this.dispatcher.stop();
    http.close();
    await Promise.all(this.requests.values());
    queue.online = false;
  }

  readable(): void {
    this.dispatcher.pump();
  }

  // ---- from the dispatcher

  keyOf(entry: Entry): string {
    return this.isSerial ? '' : this.stuck.keyOf(entry);
  }

  accepts(entry: Entry, together: number): boolean {
    if (this.joins(entry, together)) return true;
    if (this.stuck.areKeysOutdated || this.isCommitting) return false;
    const room = this.requests.size + (this.batch === null ? 0 : 1) < this.settings.poolSize;
    return this.state !== 'finishing' && room && (together === 1 || this.isDue);
  }

  send(delivery: Delivery, together: number): boolean {
    if (!this.joins(delivery.entry, together)) this.post();
    const batch = this.batch ?? { deliveries: new Set(), bytes: 0, size: this.settings.batch.size };
    this.batch = batch;
    batch.deliveries.add(delivery);
    batch.bytes += delivery.entry.message.payloadBytes;
    batch.size = Math.min(batch.size, together);
    if (batch.deliveries.size >= batch.size) this.post();
    return true;
  }

  joins({ message }: Entry, together: number): boolean {
    const { batch } = this;
    return batch !== null && batch.deliveries.size < together && batch.bytes + message.payloadBytes <= BATCH_BYTES;
  }

  cancel(): void {
    for (const { deliveries } of this.requests.keys()) deliveries.clear();
  }

  pumped(): void {
    const { queue, stuck } = this;
    this.post();
    if (queue.depth === 0) stuck.clear();
    if (stuck.areKeysOutdated && this.requests.size === 0) {
      stuck.updateKeys();
      this.dispatcher.rekey();
    }
    if (queue.length === 0) this.isOverdue = false;
    else if (!this.isDue) this.awaitInterval();
    if (this.requests.size === 0 && (queue.length === 0 || !this.dispatcher.ready)) this.onIdle?.();
  }

  left(entry: Entry): void {
    this.stuck.left(entry);
  }

  givenUp({ history: { failure } }: Delivery): void {
    this.parts.lost(failure === 'rejected' ? 'refused' : 'failed');
  }

  deferred({ entry, history }: Delivery): void {
    this.parts.warn('warn', 'HOOK-DEFERRED', { clientid: entry.label ?? '', error: history.reason });
  }

  paused(reason: string | null): void {
    const { log, http, queue } = this.parts;
    if (reason === null) log('warn', 'HOOK-UP', { host: http.host, queued: queue.length });
    else log('warn', 'HOOK-DOWN', { host: http.host, error: reason });
  }

  // ---- requests

  private post(): void {
    const { batch, settings } = this;
    if (batch === null) return;
    this.batch = null;
    const bodies = [...batch.deliveries].map(({ entry }) => entry.message.payload);
    const body = settings.batch.size === 1 ? bodies[0] : batchBody(bodies);
    // Delivery is at least once, so a request may be repeated if the peer has closed the kept connection.
    const call = { ...callOf(body, settings), idempotent: true };
    const beganMs = this.parts.clock.mono();
    const request = this.parts.http.send(call).then((result) => {
      if (batch.deliveries.size > 0) this.answered([...batch.deliveries], result, beganMs);
      this.requests.delete(batch);
      this.dispatcher.pump();
    });
    this.requests.set(batch, request);
  }

  private answered(deliveries: readonly Delivery[], result: HttpResult, beganMs: number): void {
    const { dispatcher } = this;
    const { clock, queue, sent, failures } = this.parts;
    queue.online = result.failure !== 'unreachable';
    if (verdictOf(result) === 'accepted') {
      sent.value += deliveries.length;
      for (const delivery of deliveries) dispatcher.delivered(delivery);
      if (this.isSerial) this.awaitCommit();
      return;
    }
    failures.value++;
    if (AWAY.includes(result.status) && !this.isSerial) this.stuck.refused(deliveries[0]);
    this.isOverdue = true;
    const askedMs = retryAfterMs(result, clock.now()) || (this.isSerial && result.status === 429 ? LIMITED_MS : 0);
    // A timer may fire a moment early.
    const isLate = clock.mono() - beganMs >= 0.9 * this.settings.cancelTimeoutMs;
    const isSetAside = deliveries[0].place === 'set aside';
    const failure = failureOf(result, isLate, isSetAside);
    const keepsPlace = this.isSerial && (failure !== 'rejected' || result.status === NOT_FOUND) && !isSetAside;
    const reason = reasonOf(result, this.parts.http);
    if (failure === null || askedMs > 0) dispatcher.unavailable(deliveries, reason, askedMs);
    else dispatcher.batchFailed(deliveries, keepsPlace ? 'busy' : failure, reason);
  }

  /** If the disk fails, the wait ends anyway. */
  private awaitCommit(): void {
    const committed = (): void => {
      this.isCommitting = false;
      queueMicrotask(() => this.dispatcher.pump());
    };
    this.isCommitting = true;
    this.queue.whenStored(committed, true, false);
  }
}

export function callOf(body: Uint8Array, { name, cancelTimeoutMs }: SenderSettings): HttpCall {
  const contentType = name === undefined ? 'application/json' : contentTypeOf(body);
  return { method: 'POST', body, contentType, timeoutMs: cancelTimeoutMs };
}

/**
 * What a result other than 2xx may say of the event; null if the service has not seen it.
 * @param isSetAside the event has drawn such answers for long, while the service took others
 */
function failureOf(result: HttpResult, late: boolean, isSetAside: boolean): DeliveryFailure | null {
  if (result.status === null) return result.failure !== 'cut' ? null : late ? 'silent' : 'failed';
  if (BUSY.includes(result.status) || result.headers['retry-after'] !== undefined) return 'busy';
  if (AWAY.includes(result.status) && !isSetAside) return 'busy';
  return verdictOf(result) === 'refused' ? 'rejected' : 'failed';
}

/** The status and the start of the answer. Viewers read it. */
export function reasonOf({ why, body }: HttpResult, http: HttpClient, maxBytes = REASON_CHARACTERS): string {
  const shown = Buffer.from(http.withoutSecrets(body.toString()));
  const answer = wholeCharacters(shown.subarray(0, maxBytes)).toString().replace(/\s+/g, ' ').trim();
  return answer === '' ? why : `${why}: ${answer}`;
}
