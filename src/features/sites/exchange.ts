// One call at a site, as a connection to its HTTP server: supplies the request, and cuts the response into parts. A
// part is made only when the desk has asked for it, so a slow line slows an export down as a slow socket would.
import { Duplex } from 'node:stream';
import type { Clock } from '../../core/base/clock.ts';
import { LEAST_PART_BYTES, type SiteAction, type SiteReply } from './protocol.ts';

type Progress = Pick<SiteReply, 'sent' | 'last' | 'part'>;

export class SiteExchange extends Duplex {
  private partBytes: number;
  private readonly clock: Clock;
  private readonly reply: (progress: Progress) => void;
  private unsent: Buffer = Buffer.alloc(0);
  /** Lets the server write on. It is held back while a whole part is waiting. */
  private resumeServer: (() => void) | null = null;
  /** The latest part is kept in case it is lost. */
  private latest: Progress = {};
  private latestMs = 0;
  private sent = 0;
  /** The number of the part that the desk waits for. */
  private wanted = 0;
  private isScheduled = false;

  constructor(
    call: Extract<SiteAction, { kind: 'call' }>,
    partBytes: number,
    clock: Clock,
    reply: (progress: Progress) => void,
  ) {
    super();
    this.partBytes = partBytes;
    this.clock = clock;
    this.reply = reply;
    const { method, target, body = '' } = call;
    const headers = `host: localhost\r\nconnection: close\r\ncontent-length: ${Buffer.byteLength(body)}`;
    this.push(`${method} ${target} HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  }

  /** Whether the last part has been sent. */
  get isComplete(): boolean {
    return this.latest.last === true;
  }

  /**
   * Always replies, so that the desk knows that the site is there.
   * @param ticketMs when the site sent the latest reply that the desk had seen
   */
  poll(part: number, again: boolean, ticketMs: number): void {
    this.wanted = Math.max(this.wanted, part);
    if (again && part === this.sent - 1) this.repeat(ticketMs);
    else if (!this.sendPart()) this.reply({ sent: this.sent });
  }

  /** A desk of any version polls at once when it sees that it lacks a part. */
  prompt(): void {
    if (this.sent === 0) this.reply({ sent: 1 });
  }

  cancel(): void {
    this.wanted = -1;
    this.destroy();
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.unsent = Buffer.concat([this.unsent, chunk]);
    this.sendSoon();
    if (this.unsent.length < this.partBytes) done();
    else this.resumeServer = done;
  }

  override _final(done: () => void): void {
    done();
    this.destroy();
  }

  /** If the response was cut short, its HTTP framing tells the desk so. */
  override _destroy(_error: Error | null, done: () => void): void {
    this.sendSoon();
    done();
  }

  /** A part may change only if no copy of it can still arrive, which is so if a later reply has overtaken it. */
  private repeat(ticketMs: number): void {
    const { part = Buffer.alloc(0) } = this.latest;
    if (ticketMs > this.latestMs && part.length >= 2 * LEAST_PART_BYTES) {
      this.partBytes = Math.floor(part.length / 2);
      this.unsent = Buffer.concat([part.subarray(this.partBytes), this.unsent]);
      this.latest = { sent: this.sent, last: false, part: part.subarray(0, this.partBytes) };
    }
    this.sendLatest();
  }

  private sendLatest(): void {
    this.reply(this.latest);
    this.latestMs = this.clock.mono();
  }

  /** The server writes head, body and end separately; they should travel in one message. */
  private sendSoon(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    setImmediate(() => {
      this.isScheduled = false;
      this.sendPart();
    });
  }

  private sendPart(): boolean {
    if (this.wanted !== this.sent || this.isComplete || (this.unsent.length === 0 && !this.destroyed)) return false;
    // A copy, because a view would keep the whole response in memory.
    const part = Buffer.from(this.unsent.subarray(0, this.partBytes));
    this.unsent = part.length < this.unsent.length ? this.unsent.subarray(part.length) : Buffer.alloc(0);
    this.latest = { sent: ++this.sent, last: this.destroyed && this.unsent.length === 0, part };
    this.sendLatest();
    const { resumeServer } = this;
    if (resumeServer !== null && this.unsent.length < this.partBytes) {
      this.resumeServer = null;
      resumeServer();
    }
    return true;
  }
}
