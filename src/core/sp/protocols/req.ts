// req0: sends a request to the peer with the fewest open ones and receives one reply. A request is sent again if its
// peer disconnects, or after `resendMs`. request() allows concurrent requests, up to `sendBuffer` bytes; send()
// replaces the previous one, like a plain nng socket; requestFrom() leaves the peer and all retries to the caller.
// Requests are sent in order until one times out. From then on, and until none waits, those that have probably waited
// too long are passed over. They go only to a peer that has nothing else to do, the newest first.
// Named in protocol.ts. Source: sp-reqrep of the nanomsg RFCs, nng_req(7).
import { SHARE_BYTES, SharedBytes } from '../../base/bytes/shared-bytes.ts';
import type { Timer } from '../../base/clock.ts';
import type { FrameBytes, Host, Pattern, ProtocolRow, Receipt, ReplyHandler, RequestEnd, SpPeer } from '../pattern.ts';
import { AnswerTimes } from './answer-times.ts';
import { bodyStart, firstNumber, joinRequest, nextNumber, readWord, WORD_BYTES } from './backtrace.ts';
import { receiptOf } from './fanout.ts';
import { PeerLoad } from './peer-load.ts';

/** A request with a time limit ends when this many peers have disconnected over it: it may be what breaks them. */
const MOST_LOSSES = 3;
const NO_BYTES = Buffer.alloc(0);

interface Request {
  readonly number: number;
  /** The copy for sending it again; null for a request of requestFrom(). */
  readonly message: Buffer | null;
  readonly asking: ReplyHandler;
  /** The peer it was last sent to; null = waiting for one. */
  peer: SpPeer | null;
  losses: number;
  /** 0 = no limit. */
  readonly timeoutMs: number;
  /** Monotonic times after which it is not sent any more, and at which it times out. */
  startByMs: number;
  endMs: number;
  limit: Timer | null;
  resend: Timer | null;
}

class Req implements Pattern {
  readonly plain = false;
  private readonly host: Host;
  private number = firstNumber();
  private readonly open = new Map<number, Request>();
  /** The open requests that wait for a peer, in order. */
  private readonly unsent = new Set<Request>();
  /** Those that were passed over, oldest first. Some may have ended. */
  private late: Request[] = [];
  private overloaded = false;
  private readonly loads = new Map<SpPeer, PeerLoad>();
  private readonly times = new AnswerTimes();
  private heldBytes = 0;
  private sentCount = 0;
  private refill: NodeJS.Immediate | null = null;
  private readonly header = Buffer.alloc(WORD_BYTES);
  /** The pending request of send(). */
  private only: Request | null = null;
  /** The peer whose reply is being delivered. */
  private source: SpPeer | null = null;

  constructor(host: Host) {
    this.host = host;
  }

  request(body: Uint8Array, timeoutMs: number, asking: ReplyHandler, startWithinMs?: number): (() => void) | null {
    const request = this.ask(NO_BYTES, body, 0, body.length, asking, timeoutMs);
    if (request === null) return null;
    const { clock } = this.host;
    const nowMs = clock.mono();
    if (startWithinMs !== undefined) request.startByMs = nowMs + startWithinMs;
    if (timeoutMs > 0) {
      request.endMs = nowMs + timeoutMs;
      request.limit = clock.after(timeoutMs, () => this.end(request, 'timeout'));
    }
    return () => this.close(request);
  }

  requestFrom(peer: SpPeer, { head, bytes, start, end, shared }: FrameBytes, asking: ReplyHandler): () => void {
    this.number = nextNumber(this.number);
    const request = this.add(null, asking, 0);
    this.header.writeUInt32BE(request.number);
    const before = head.length === 0 ? this.header : Buffer.concat([this.header, head]);
    this.transmit(request, peer, before, bytes, start, end, shared);
    return () => this.close(request);
  }

  send(head: Uint8Array, body: Uint8Array, start: number, end: number): boolean {
    if (this.only !== null) this.close(this.only);
    this.only = this.ask(head, body, start, end, {
      reply: (bytes, from, to) => {
        if (this.source !== null) this.host.deliver(bytes, from, to, this.source);
      },
      ended: () => {},
    });
    return true;
  }

  ready(bytes: number): boolean {
    if (this.host.peers.some((peer) => peer.takes(bytes + WORD_BYTES))) return true;
    this.host.waiting = true;
    return false;
  }

  receipt(): Receipt {
    const { only } = this;
    if (only !== null && only.peer === null) return { state: () => (only.peer === null ? 'waiting' : 'taken') };
    return receiptOf(only === null || only.peer === null ? [] : [only.peer]);
  }

  received(peer: SpPeer, bytes: Uint8Array, start: number, end: number): void {
    const at = bodyStart(bytes, start, end);
    if (at !== start + WORD_BYTES) {
      peer.refuse('bad-frame');
      return;
    }
    const request = this.answered(peer, readWord(bytes, start));
    if (request === undefined) return;
    this.source = peer;
    try {
      request.asking.reply(bytes, at, end);
    } finally {
      this.source = null;
      request.asking.ended('answered');
    }
  }

  oversize(peer: SpPeer, word: number | null): void {
    // Without its number it is taken for the reply to the oldest request, as peers usually answer in order.
    const number = word ?? this.loads.get(peer)?.open.keys().next().value;
    if (number !== undefined) this.answered(peer, number)?.asking.ended('too-large');
  }

  peerReady(): void {
    for (const request of this.unsent) {
      const nowMs = this.host.clock.mono();
      if (request.startByMs < nowMs) this.end(request, 'timeout');
      else if (
        request.endMs <= nowMs ||
        (this.overloaded && !this.times.suffices(request.timeoutMs, request.endMs - nowMs))
      )
        this.passOver(request);
      else if (!this.dispatch(request)) return;
    }
    for (let request = this.late.at(-1); request !== undefined; request = this.late.at(-1)) {
      const wanted =
        this.open.has(request.number) && Math.min(request.startByMs, request.endMs) > this.host.clock.mono();
      if (wanted && !this.dispatch(request, 1)) return;
      this.late.pop();
    }
    if (this.open.size <= 1) this.overloaded = false;
  }

  peerGone(peer: SpPeer): void {
    const numbers = [...(this.loads.get(peer)?.open.keys() ?? [])];
    this.loads.get(peer)?.close();
    this.loads.delete(peer);
    for (const number of numbers) {
      const request = this.open.get(number);
      if (request === undefined) continue;
      if (number === numbers[0] && request.limit !== null) request.losses++;
      if (request.message === null || request.losses >= MOST_LOSSES) this.end(request, 'lost');
      else this.takeBack(request);
    }
    this.peerReady();
  }

  stop(): void {
    this.unsent.clear();
    this.late = [];
    for (const request of [...this.open.values()]) if (this.open.has(request.number)) this.end(request, 'stopped');
    for (const load of this.loads.values()) load.close();
  }

  private ask(
    head: Uint8Array,
    body: Uint8Array,
    start: number,
    end: number,
    asking: ReplyHandler,
    timeoutMs = 0,
  ): Request | null {
    const size = WORD_BYTES + head.length + end - start;
    if (this.heldBytes > 0 && this.heldBytes + size > this.host.sendBuffer) {
      this.host.stats.dropped++;
      return null;
    }
    this.number = nextNumber(this.number);
    const request = this.add(joinRequest(this.number, head, body, start, end), asking, timeoutMs);
    this.heldBytes += size;
    this.unsent.add(request);
    this.peerReady();
    return request;
  }

  private add(message: Buffer | null, asking: ReplyHandler, timeoutMs: number): Request {
    const request: Request = {
      number: this.number,
      message,
      asking,
      peer: null,
      losses: 0,
      timeoutMs,
      startByMs: Number.POSITIVE_INFINITY,
      endMs: Number.POSITIVE_INFINITY,
      limit: null,
      resend: null,
    };
    this.open.set(request.number, request);
    return request;
  }

  private passOver(request: Request): void {
    this.unsent.delete(request);
    if (this.late.push(request) > 2 * this.open.size)
      this.late = this.late.filter(({ number }) => this.open.has(number));
  }

  /** Sends a waiting request to the least loaded peer; returns false if none takes it now. */
  private dispatch(request: Request, window = this.host.window): boolean {
    const { host } = this;
    const message = request.message ?? NO_BYTES;
    let best: SpPeer | null = null;
    for (const peer of host.peers) {
      const load = this.loadOf(peer);
      if ((window > 0 && load.places >= window) || !peer.takes(message.length)) continue;
      if (best === null || load.precedes(this.loadOf(best))) best = peer;
    }
    if (best === null) {
      host.waiting = true;
      return false;
    }
    this.unsent.delete(request);
    // Our own copy never changes, so a large one is not copied again.
    const shared = message.length >= SHARE_BYTES ? new SharedBytes(message) : null;
    this.transmit(request, best, NO_BYTES, message, 0, message.length, shared);
    const { resendMs = host.resendMs } = request.asking;
    if (resendMs > 0)
      request.resend = host.clock.after(resendMs, () => {
        this.takeBack(request);
        this.peerReady();
      });
    return true;
  }

  private transmit(
    request: Request,
    peer: SpPeer,
    head: Uint8Array,
    body: Uint8Array,
    start: number,
    end: number,
    shared: SharedBytes | null,
  ): void {
    this.loadOf(peer).add(request.number, ++this.sentCount, request.timeoutMs);
    request.peer = peer;
    peer.send(head, body, start, end, shared);
    this.host.stats.messagesSent++;
    this.host.stats.bytesSent += head.length + end - start;
  }

  private loadOf(peer: SpPeer): PeerLoad {
    const known = this.loads.get(peer);
    if (known !== undefined) return known;
    const load = new PeerLoad(this.host.clock, () => this.soon());
    this.loads.set(peer, load);
    return load;
  }

  /** Closes and returns the request that a reply belongs to; undefined for a late or duplicate reply. */
  private answered(peer: SpPeer, number: number): Request | undefined {
    const load = this.loads.get(peer);
    const sent = load?.answered(number);
    if (load !== undefined && sent !== undefined) this.times.record(sent.timeoutMs, load.answerMs);
    const request = this.open.get(number);
    if (request !== undefined) this.close(request);
    return request;
  }

  /** Makes a request that was sent wait for a peer again. */
  private takeBack(request: Request): void {
    request.resend?.cancel();
    // It gives up its place, or it could not be sent again to an only peer that has ignored it.
    if (request.peer !== null) this.loads.get(request.peer)?.abandon(request.number, false);
    request.peer = null;
    this.unsent.add(request);
  }

  private end(request: Request, how: RequestEnd): void {
    this.overloaded ||= how === 'timeout';
    this.close(request);
    request.asking.ended(how);
  }

  private close(request: Request): void {
    if (!this.open.delete(request.number)) return;
    this.heldBytes -= request.message?.length ?? 0;
    request.limit?.cancel();
    request.resend?.cancel();
    if (request.peer !== null) this.loads.get(request.peer)?.abandon(request.number, this.host.window > 0);
    if (this.only === request) this.only = null;
    // The peer's window may have room now. Requests that run out of time together must not be sent in between.
    if (!this.unsent.delete(request) && (this.late.length > 0 || (this.unsent.size > 0 && this.host.window > 0)))
      this.soon();
  }

  private soon(): void {
    this.refill ??= setImmediate(() => {
      this.refill = null;
      this.peerReady();
    });
  }
}

export const req0: ProtocolRow = {
  number: 0x30,
  peer: 0x31,
  word: 'req',
  peerWord: 'rep',
  sends: true,
  receives: true,
  single: false,
  headerBytes: WORD_BYTES,
  hops: false,
  open: (host: Host) => new Req(host),
};
