// One call at a site, as a connection to its HTTP server: supplies the request, and cuts the response into parts. A
// part is made only when the desk has asked for it, so a slow line slows an export down as a slow socket would.
import { Duplex } from 'node:stream';
import type { SiteAction, SiteReply } from './protocol.ts';

type Progress = Pick<SiteReply, 'sent' | 'last' | 'part'>;

export class SiteExchange extends Duplex {
  private readonly partBytes: number;
  private readonly reply: (progress: Progress) => void;
  private unsent: Buffer = Buffer.alloc(0);
  /** Lets the server write on. It is held back while a whole part is waiting. */
  private resumeServer: (() => void) | null = null;
  /** The latest part is kept in case it is lost. */
  private latest: Progress = {};
  private sent = 0;
  /** The number of the part that the desk waits for. */
  private wanted = 0;
  private isScheduled = false;

  constructor(call: Extract<SiteAction, { kind: 'call' }>, partBytes: number, reply: (progress: Progress) => void) {
    super();
    this.partBytes = partBytes;
    this.reply = reply;
    const { method, target, body = '' } = call;
    const headers = `host: localhost\r\nconnection: close\r\ncontent-length: ${Buffer.byteLength(body)}`;
    this.push(`${method} ${target} HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  }

  /** Whether the last part has been sent. */
  get isComplete(): boolean {
    return this.latest.last === true;
  }

  /** Always replies, so that the desk knows that the site is there. */
  poll(part: number, again: boolean): void {
    this.wanted = Math.max(this.wanted, part);
    if (again && part === this.sent - 1) this.reply(this.latest);
    else if (!this.sendPart()) this.reply({ sent: this.sent });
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
    this.reply(this.latest);
    const { resumeServer } = this;
    if (resumeServer !== null && this.unsent.length < this.partBytes) {
      this.resumeServer = null;
      resumeServer();
    }
    return true;
  }
}
