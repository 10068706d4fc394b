// Applies one client's filter to both directions and throttles the client to its rate. Made by relay.ts when `inspect`
// is on; sits between the client and the server or built-in broker. Client data after CONNECT is held until the server
// answers, so that none of our responses can precede CONNACK. Source: MQTT 5.0 sections 3.1.4 and 3.2 (nothing before
// CONNACK), 4.13 (errors).
import type { Clock, Timer } from '../../base/clock.ts';
import { ProtocolError } from '../../base/errors.ts';
import type { ByteSink } from '../../base/writer.ts';
import type { Version } from '../../mqtt/packet.ts';
import { Rate } from '../limits.ts';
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
  private readonly rate = new Rate();
  private timer: Timer | null = null;
  private state: 'new' | 'connecting' | 'open' | 'over' = 'new';
  /** Data after CONNECT, held until the server answers: one chunk, plus any read before the pause took effect. */
  private waiting: Buffer[] = [];

  constructor(parts: GuardParts) {
    this.parts = parts;
    const { filter, version, cells, toServer, toClient } = parts;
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
        if (bytes.length > connectBytes) this.keep(bytes.subarray(connectBytes));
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
    this.guarded(() => this.inspector.fromServer.push(bytes));
    if (this.state !== 'connecting') return;
    this.state = 'open';
    const { waiting } = this;
    this.waiting = [];
    if (waiting.length === 0) return;
    this.parts.hold(false);
    for (const chunk of waiting) this.take(chunk);
    if (this.onReleased !== null) this.release();
  }

  /** Whether data after CONNECT waits for the server's answer. */
  get isHolding(): boolean {
    return this.waiting.length > 0;
  }

  /** The client's input has ended: calls `then` once all of it has been passed on, or after ENDING_MS. */
  afterInput(then: () => void): void {
    this.onReleased = then;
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
    this.timer?.cancel();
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
    this.guarded(() => {
      this.unread.check();
      fromClient.push(bytes);
    });
    const waitMs = this.rate.owe(fromClient.messages - before, filter.options.messagesPerSecond, clock.mono());
    if (waitMs === 0) return;
    hold(true);
    this.timer?.cancel();
    this.timer = clock.after(waitMs, () => hold(false));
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
