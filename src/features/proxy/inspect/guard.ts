// Applies one client's filter to both directions and throttles the client to its rate. With `inspect`, it sits between
// the client and the server or built-in broker. Client data after CONNECT is held until the server answers, so that
// none of our responses can precede CONNACK. Source: MQTT 5.0 sections 3.1.4 and 3.2 (nothing before CONNACK), 4.13
// (errors). During a pause the client's own PINGREQ is stuck behind its messages. The guard pings in its place, and the
// server's PINGRESP reaches the client, so neither side times out. Pauses begin between packets, where a PINGREQ can be
// sent.

import type { ByteSink } from '../../../core/base/bytes/writer.ts';
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { ProtocolError } from '../../../core/base/errors.ts';
import { TokenBucket } from '../../../core/base/flow/token-bucket.ts';
import { encodePing } from '../../../core/mqtt/codec/session.ts';
import type { Version } from '../../../core/mqtt/packet.ts';
import { PINGREQ } from '../../../core/mqtt/packet-type.ts';
import { ConnackWatch } from '../connect/connack.ts';
import { UnreadAnswers } from '../unread-answers.ts';
import type { ClientFilter } from './filter.ts';
import { type InspectCells, Inspector } from './inspect.ts';
import type { Out } from './packet-stream.ts';

/** How long the data of a client that has left may wait for the server's answer. */
const ENDING_MS = 30_000;

export interface GuardParts {
  /** Only for empty writes, which show how far it has read. */
  readonly client: Pick<ByteSink, 'write'>;
  readonly filter: ClientFilter;
  readonly version: Version;
  /** From CONNECT, in seconds. */
  readonly keepAlive: number;
  /** Size of the CONNECT as sent to the server; it is the first input to fromClient(). */
  readonly connectBytes: number;
  readonly cells: InspectCells;
  readonly clock: Clock;
  readonly toServer: Out;
  readonly toClient: Out;
  /** Pauses or resumes reading from the client. */
  readonly hold: (on: boolean) => void;
  /** The session must end; nothing more is forwarded. */
  readonly onBroken: (error: ProtocolError) => void;
}

export class FilterGuard {
  private readonly parts: GuardParts;
  private readonly inspector: Inspector;
  private readonly unread: UnreadAnswers;
  private onReleased: (() => void) | null = null;
  private bucket: TokenBucket | null = null;
  private timer: Timer | null = null;
  private pause: Timer | null = null;
  private pinger: Timer | null = null;
  private keepAliveMs: number;
  /** Looks for a Server Keep Alive; null once CONNACK has passed, or without a rate. */
  private connack: ConnackWatch | null;
  private state: 'new' | 'connecting' | 'open' | 'over' = 'new';
  /** Data held until the server answers or a pause ends: one chunk, plus any read before reading stopped. */
  private waiting: Buffer[] = [];

  constructor(parts: GuardParts) {
    this.parts = parts;
    const { filter, version, cells, toServer, toClient } = parts;
    this.keepAliveMs = parts.keepAlive * 1000;
    this.connack = filter.options.messagesPerSecond > 0 ? new ConnackWatch(version, null) : null;
    this.unread = new UnreadAnswers(parts.client);
    this.inspector = new Inspector(filter, version, cells, toServer, toClient);
    this.inspector.onAnswer = (answer) => this.unread.add(answer);
  }

  /** Consumes client bytes, which must not be modified afterwards. The first call must contain the whole CONNECT. */
  fromClient(bytes: Buffer): void {
    switch (this.state) {
      case 'new': {
        const { connectBytes } = this.parts;
        this.state = 'connecting';
        this.guarded(() => this.inspector.fromClient.push(bytes.subarray(0, connectBytes)));
        // The built-in broker may have answered already.
        if (bytes.length > connectBytes) this.fromClient(bytes.subarray(connectBytes));
        return;
      }
      case 'connecting':
        this.keep(bytes);
        return;
      case 'open':
        this.take(bytes);
    }
  }

  fromServer(bytes: Buffer): void {
    if (this.state === 'over') return;
    if (this.connack !== null) this.learnKeepAlive(this.connack, bytes);
    this.guarded(() => this.inspector.fromServer.push(bytes));
    if (this.state !== 'connecting') return;
    this.state = 'open';
    if (this.waiting.length === 0) return;
    this.resume();
    if (this.onReleased === null) return;
    this.skipPause();
    this.release();
  }

  /** Whether data of the client has been read and not yet passed on. */
  get isHolding(): boolean {
    return this.waiting.length > 0;
  }

  get isPausing(): boolean {
    return this.pause !== null;
  }

  /** Passes on what a pause holds back. For a client whose input has ended. */
  skipPause(): void {
    while (this.pause !== null) this.resume();
  }

  /** The client's input has ended: calls `then` once all of it has been passed on, or after ENDING_MS. */
  afterInput(then: () => void): void {
    this.onReleased = then;
    this.skipPause();
    if (this.isHolding) this.timer = this.parts.clock.after(ENDING_MS, () => this.release());
    else this.release();
  }

  /** Whether a packet to the client is only partly sent, so nothing else may be written to it. */
  get withinPacket(): boolean {
    return this.inspector.fromServer.withinPacket;
  }

  /** The session is over. */
  stop(): void {
    this.state = 'over';
    for (const timer of [this.timer, this.pause, this.pinger]) timer?.cancel();
    this.pause = null;
    this.waiting = [];
  }

  private release(): void {
    const then = this.onReleased;
    this.onReleased = null;
    then?.();
  }

  private keep(bytes: Buffer): void {
    this.waiting.push(bytes);
    this.parts.hold(true);
  }

  private take(bytes: Buffer): void {
    if (this.state === 'over') return;
    const { filter, clock, hold } = this.parts;
    const { fromClient } = this.inspector;
    const before = fromClient.messages;
    const now = this.pause === null ? bytes : bytes.subarray(0, fromClient.missingBytes);
    if (now.length < bytes.length) this.waiting.push(bytes.subarray(now.length));
    this.guarded(() => {
      this.unread.check();
      fromClient.push(now);
    });
    const waitMs = this.owe(fromClient.messages - before, filter.options.messagesPerSecond, clock.mono());
    if (waitMs > 0 && this.state === 'open') this.beginPause(waitMs);
    if (this.pause !== null && !fromClient.withinPacket) hold(true);
  }

  /** Counts messages against the rate, if there is one. Returns the milliseconds until any debt is repaid. */
  private owe(count: number, perSecond: number, nowMs: number): number {
    if (perSecond === 0 || count === 0) return 0;
    this.bucket ??= new TokenBucket(perSecond, nowMs);
    this.bucket.available(nowMs);
    this.bucket.take(count);
    return Math.ceil(this.bucket.waitMs(nowMs, 0));
  }

  private beginPause(waitMs: number): void {
    const { clock } = this.parts;
    this.pause = clock.after(waitMs, () => this.resume());
    if (this.keepAliveMs > 0) this.pinger ??= clock.every(this.keepAliveMs / 2, () => this.ping());
  }

  private resume(): void {
    this.pause?.cancel();
    this.pause = null;
    this.parts.hold(false);
    for (const chunk of this.waiting.splice(0)) this.take(chunk);
  }

  /** Goes on across pauses that follow each other. */
  private ping(): void {
    if (this.pause !== null) this.guarded(() => this.inspector.fromClient.insert(encodePing(PINGREQ)));
    else {
      this.pinger?.cancel();
      this.pinger = null;
    }
  }

  private learnKeepAlive(watch: ConnackWatch, bytes: Buffer): void {
    const seen = watch.push(bytes);
    if (seen === null || seen.pending) return;
    this.connack = null;
    if (seen.serverKeepAlive !== null) this.keepAliveMs = seen.serverKeepAlive * 1000; // [MQTT-3.2.2-21]
  }

  private guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.stop();
      this.parts.onBroken(error);
    }
  }
}
