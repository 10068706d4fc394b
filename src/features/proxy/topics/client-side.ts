// The client side of a split session: splits input into packets and keeps output in order. Applies the client's filter,
// if any. Reading pauses while waiting for a server, the filter or CONNACK. Sources: MQTT 5.0 sections 2.1, 3.1.2.10.
import { ProtocolError } from '../../../core/base/errors.ts';
import { PUBLISH } from '../../../core/mqtt/packet-type.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { FilterGuard } from '../inspect/guard.ts';
import type { Out } from '../inspect/packet-stream.ts';
import { UnreadAnswers } from '../unread-answers.ts';
import { Cutter, type TakePacket } from './cutter.ts';
import type { ClientMemory } from './held.ts';
import type { Loan } from './loan.ts';
import { Outlet } from './outlet.ts';
import { PacketRun } from './run.ts';
import { Silence } from './silence.ts';

export interface ClientSideParts {
  readonly client: Connection;
  readonly held: ClientMemory;
  readonly loan: Loan;
  readonly maxPacketBytes: number;
  readonly keepAliveMs: number;
  /** 0 = no idle timeout. */
  readonly idleTimeoutMs: number;
  readonly nowMs: number;
  /** Creates this client's filter, if it has one. */
  readonly guarding: (toServer: Out, toClient: Out, hold: (on: boolean) => void) => FilterGuard | null;
  /** Handles one packet; false defers it until go(). */
  readonly take: TakePacket;
  /** Called after the last packet of each chunk. */
  readonly onDone: () => void;
  /** Called when back-pressure from the client starts or ends. */
  readonly onFull: (full: boolean) => void;
  /** Called on a protocol error by the client. */
  readonly onBroken: (error: ProtocolError) => void;
  /** Called when the client's input ends and when its connection closes. */
  readonly onGone: (reason: string) => void;
}

export class ClientSide {
  readonly silence: Silence;
  bytesIn = 0;
  private readonly parts: ClientSideParts;
  private readonly outlet: Outlet;
  private readonly cutter: Cutter;
  private readonly run = new PacketRun<Outlet>((_, bytes) => this.out(bytes));
  private readonly unread: UnreadAnswers;
  /** Input is being handled, so packets other than PUBLISH are the proxy's own answers. */
  private answering = false;
  /** Its input ended while some of it waited for CONNACK. */
  private ended = false;
  private guard: FilterGuard | null = null;
  private fullServers = 0;
  private guardHolds = false;
  private paused = false;
  private over = false;
  private isConnected = true;
  private onClosed: (() => void) | null = null;

  constructor(parts: ClientSideParts) {
    this.parts = parts;
    this.silence = new Silence(parts.keepAliveMs, parts.idleTimeoutMs, parts.nowMs);
    this.outlet = new Outlet(parts.client, parts.loan, parts.onFull);
    this.unread = new UnreadAnswers(parts.client);
    this.cutter = new Cutter(parts.maxPacketBytes, parts.held, parts.take, parts.onDone);
  }

  get bytesOut(): number {
    return this.outlet.sentBytes;
  }

  /** Whether output to the client is backed up. */
  get isFull(): boolean {
    return this.outlet.isFull;
  }

  /** Attaches the handlers and the filter; does not read yet. */
  attach(): void {
    const { client, guarding, loan, onGone } = this.parts;
    client.onEnd(() => {
      this.guard?.skipPause();
      this.ended = this.cutter.isBlocked || this.guard?.isHolding === true;
      if (!this.ended) onGone('closed by client');
    });
    client.onClose(({ by }) => {
      this.isConnected = false;
      this.onClosed?.();
      onGone(by === 'error' ? 'client connection lost' : 'closed by client');
    });
    this.guard = guarding(
      (out) => this.push(out),
      (out) => this.outlet.write(out),
      (on) => {
        this.guardHolds = on;
        this.regulate();
      },
    );
    if (this.guard !== null) loan.refuse();
  }

  /** Consumes the preread bytes, then starts reading. */
  begin(bytes: Buffer): void {
    const { client, loan } = this.parts;
    this.read(bytes);
    const take = (chunk: Buffer): void => {
      this.bytesIn += chunk.length;
      this.silence.heard();
      this.read(chunk);
    };
    loan.read(client, take);
    this.regulate();
  }

  /** Sets the packet size limit and resumes with the deferred packets. */
  go(maxPacketBytes: number): void {
    this.cutter.limit(maxPacketBytes);
    this.guarded(() => this.cutter.go());
    this.regulate();
    if (this.ended) this.parts.onGone('closed by client');
  }

  /** Called periodically. Returns the timeout that has expired, if any. */
  sweep(nowMs: number): 'keep alive' | 'idle' | null {
    if (this.guard?.isPausing) this.silence.excuse(nowMs);
    return this.silence.verdict(nowMs, this.bytesIn + this.bytesOut, !this.paused);
  }

  /** Back-pressure from a server has started or ended. */
  serverFull(full: boolean): void {
    this.fullServers += full ? 1 : -1;
    this.regulate();
  }

  // ---- to the client

  /** Sends whole packets. */
  send(bytes: Buffer): void {
    this.run.flush();
    this.out(bytes);
    if (this.answering && bytes[0] >> 4 !== PUBLISH) this.unread.add(bytes);
  }

  /** Sends a range of a buffer, which must not change. Adjacent ranges are merged. */
  pass(bytes: Buffer, start: number, end: number): void {
    this.run.add(this.outlet, bytes, start, end);
  }

  /** Flushes the ranges collected by pass(). */
  flush(): void {
    this.run.flush();
  }

  /** Sends a refusal, bypassing the filter. */
  answer(bytes: Buffer): void {
    this.outlet.write(bytes);
  }

  /** Flushes pending output and stops handling input. */
  leave(): void {
    this.run.flush();
    this.over = true;
    this.cutter.stop();
  }

  /** Ends the connection after pending writes; resolves when it has closed. */
  end(): Promise<void> {
    this.parts.client.end();
    return this.isConnected
      ? new Promise((resolve) => {
          this.onClosed = resolve;
        })
      : Promise.resolve();
  }

  destroy(): void {
    this.parts.client.destroy();
  }

  // ---- inside

  private read(chunk: Buffer): void {
    if (this.guard === null) this.push(chunk);
    else this.guard.fromClient(chunk);
  }

  private push(bytes: Buffer): void {
    if (this.over) return;
    this.answering = true;
    this.guarded(() => {
      this.unread.check();
      this.cutter.push(bytes);
    });
    this.answering = false;
    if (!this.cutter.isBlocked) return;
    this.parts.loan.kept = true;
    this.regulate();
  }

  private guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.parts.onBroken(error);
    }
  }

  private out(bytes: Buffer): void {
    if (this.guard === null || this.over) this.outlet.write(bytes);
    else this.guard.fromServer(bytes);
  }

  private regulate(): void {
    if (this.over) return;
    const { client } = this.parts;
    this.paused = this.fullServers > 0 || this.guardHolds || this.cutter.isBlocked;
    if (this.paused) client.pause();
    else client.resume();
  }
}
