// Answers the requests that reach a site through its broker (protocol.ts). A call is handed to the HTTP server only if
// an operator has signed it, for this site, with a valid ticket, and for the first time. The server then treats it like
// any request of that operator's role. Nothing here needs the disk or the wall clock.
import type { Duplex } from 'node:stream';
import * as v from 'valibot';
import type { Clock } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { TokenBucket } from '../../core/base/flow/token-bucket.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import { Mutex } from '../../core/base/mutex.ts';
import type { ChannelLink } from '../../core/bridge/bridge.ts';
import type { SiteTopics } from '../../core/mqtt/site-topics.ts';
import { type Audit, UPLINK } from '../../tools/admin/access/audit.ts';
import type { Caller } from '../../tools/admin/http/route.ts';
import { SiteExchange } from './exchange.ts';
import { type SiteOperator, verifyRequest } from './operators.ts';
import {
  encodeReply,
  LEAST_PART_BYTES,
  MAX_REQUEST_BYTES,
  PART_BYTES,
  RANDOM_ID,
  REFUSALS,
  type SiteRefusal,
  type SiteReply,
  type SiteRequest,
  TICKET_MS,
} from './protocol.ts';
import { issueTime, Tickets } from './tickets.ts';

/** Messages that are examined, where each 4 KB count as one more. This bounds the work that a stranger can cause. */
const MESSAGES = { perSecond: 200, burst: 1000, unitBytes: 4096 };
/** Replies to messages that prove nothing. This bounds the bytes that a stranger can make the site send. */
const UNPROVEN = { perSecond: 5, burst: 100 };
const CALLS = { perSecond: 10, burst: 100 };
const MOST_RUNNING = 16;
/** Room in a packet for the topic and the head of a reply. */
const HEAD_BYTES = 1024;

/** The gateway's HTTP server. */
export interface SignedApi {
  readonly audit: Audit;
  serve(connection: Duplex, caller: Caller): void;
}

export interface ResponderParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly topics: SiteTopics;
  readonly link: () => ChannelLink | null;
  readonly operators: () => readonly SiteOperator[];
  readonly api: SignedApi;
  /** Called before the end of the response to a call that may have changed something. */
  readonly changed: () => void;
}

interface OpenExchange {
  readonly exchange: SiteExchange;
  readonly operator: SiteOperator;
  polledMs: number;
}

export class SiteResponder {
  private readonly parts: ResponderParts;
  private readonly warn: Log;
  private readonly tickets: Tickets;
  private readonly messages: TokenBucket;
  private readonly unproven: TokenBucket;
  private readonly calls: TokenBucket;
  /** Signatures are verified asynchronously, and a poll must not overtake its call. */
  private readonly inOrder = new Mutex();
  private readonly exchanges = new Map<string, OpenExchange>();
  /** For each operator, the role and the newest ticket of its requests. */
  private readonly answers = new Map<string, { readonly role: string; readonly ticketMs: number }>();
  private isStopped = false;

  constructor(parts: ResponderParts) {
    const { clock, log } = parts;
    this.parts = parts;
    this.warn = limitLog(log, () => clock.mono(), 10_000);
    this.tickets = new Tickets(clock);
    this.messages = new TokenBucket(MESSAGES.perSecond, clock.mono(), MESSAGES.burst);
    this.unproven = new TokenBucket(UNPROVEN.perSecond, clock.mono(), UNPROVEN.burst);
    this.calls = new TokenBucket(CALLS.perSecond, clock.mono(), CALLS.burst);
  }

  /** Copies what it needs of the payload at once. Never rejects. */
  async receive(payload: Uint8Array): Promise<void> {
    const { clock, log } = this.parts;
    if (!this.messages.tryTake(clock.mono())) return this.warn('warn', 'SITE-REFUSED', { reason: 'busy' });
    if (payload.length > MAX_REQUEST_BYTES) return this.refuse('too-large', null);
    this.messages.take(Math.floor(payload.length / MESSAGES.unitBytes));
    const text = new TextDecoder().decode(payload);
    if (v.is(RANDOM_ID, text)) return this.replyUnproven({ exchange: text });
    try {
      await this.inOrder.run(() => this.examine(text));
    } catch (error) {
      log('error', 'GW-INTERNAL', { part: 'site', error: errorText(error) });
    }
  }

  /** Whether a request of this operator has come with a ticket from this time or later: both ways work. */
  hasAnswered(name: string, role: string, sinceMs: number): boolean {
    const answer = this.answers.get(name);
    return answer?.role === role && answer.ticketMs >= Math.floor(sinceMs);
  }

  /** Makes each desk that waits for a response send a request. */
  prompt(): void {
    for (const { exchange } of this.exchanges.values()) exchange.prompt();
  }

  /** Ends the exchanges that their desk has left. Called periodically. */
  sweep(): void {
    const nowMs = this.parts.clock.mono();
    for (const [id, { polledMs }] of this.exchanges) if (nowMs - polledMs > TICKET_MS) this.end(id);
  }

  stop(): void {
    this.isStopped = true;
    for (const id of this.exchanges.keys()) this.end(id);
  }

  private async examine(jws: string): Promise<void> {
    const claimed = await verifyRequest(jws, this.parts.operators());
    if (this.isStopped) return;
    if (claimed === null) return this.refuse('malformed', null);
    const { request, signer } = claimed;
    if (typeof signer === 'string') return this.refuse(signer, request);
    const isOurs = request.aud === this.parts.topics.root;
    const refusal = isOurs
      ? (this.tickets.redeem(request.ticket, request.jti) ?? this.obey(request, signer))
      : 'redirected';
    if (refusal !== null) this.refuse(refusal, request, signer.name);
  }

  private obey({ exchange: id, action, ticket }: SiteRequest, operator: SiteOperator): SiteRefusal | null {
    const { clock, api, changed } = this.parts;
    const open = this.exchanges.get(id);
    const ticketMs = issueTime(ticket);
    this.answers.set(operator.name, { role: operator.role, ticketMs });
    if (action.kind !== 'call') {
      // A stream ends when its operator's role changes, as it does over HTTP.
      if (open?.operator.kid !== operator.kid || open.operator.role !== operator.role) return 'lost';
      open.polledMs = clock.mono();
      if (action.kind === 'poll') open.exchange.poll(action.part, action.again, ticketMs);
      else this.end(id);
      return null;
    }
    if (open !== undefined) return 'repeated';
    const running = [...this.exchanges.values()].filter(({ exchange }) => !exchange.isComplete);
    if (running.length >= MOST_RUNNING || !this.calls.tryTake(clock.mono())) return 'busy';
    const exchange = new SiteExchange(action, this.partBytes(), clock, (progress) => {
      if (progress.last === true && action.method !== 'GET') changed();
      this.reply({ exchange: id, ...progress });
    });
    this.exchanges.set(id, { exchange, operator, polledMs: clock.mono() });
    api.serve(exchange, { username: operator.name, role: operator.role, via: 'key' });
    return null;
  }

  private partBytes(): number {
    const room = (this.parts.link()?.maxPacketBytes ?? PART_BYTES) - HEAD_BYTES;
    return Math.max(LEAST_PART_BYTES, Math.min(PART_BYTES, room));
  }

  private end(id: string): void {
    this.exchanges.get(id)?.exchange.cancel();
    this.exchanges.delete(id);
  }

  private refuse(reason: SiteRefusal, request: SiteRequest | null, user = ''): void {
    const call = request?.action.kind === 'call' ? request.action : { method: 'MQTT', target: '' };
    const [path] = call.target.split('?', 1);
    this.parts.api.audit.keep('refused', user, UPLINK, call.method, `(${reason}) ${path}`, REFUSALS[reason].status);
    this.warn('warn', 'SITE-REFUSED', { reason, user });
    // The desk must not take the refusal of a copy for that of the original.
    if (request === null || reason === 'repeated') return;
    const goesOn = reason === 'late' && this.exchanges.has(request.exchange);
    this.replyUnproven({ exchange: request.exchange, refused: goesOn ? undefined : reason });
  }

  private replyUnproven(reply: Omit<SiteReply, 'ticket'>): void {
    if (this.unproven.tryTake(this.parts.clock.mono())) this.reply(reply);
  }

  private reply(reply: Omit<SiteReply, 'ticket'>): void {
    const { link, topics } = this.parts;
    link()?.send(topics.reply, encodeReply({ ...reply, ticket: this.tickets.issue() }), false);
  }
}
