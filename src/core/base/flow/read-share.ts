// One socket's share of the event loop. After a full read, libuv reads the same socket again, up to 32 times: megabytes
// of tiny packets, frames or TLS records would be handled before anybody else is heard.
import { performance } from 'node:perf_hooks';

/** Time spent on such reads after which other sockets come first. */
const SHARE_MS = 4;
/** Spent in Node.js and OpenSSL before a handler is called: most of the cost of a tiny TLS record. */
const READ_MS = 0.004;
/** No buffer for a stream of packets is smaller, so a shorter read has emptied the socket. */
export const FULL_READ_BYTES = 2048;

export class ReadShare {
  /** Reading is stopped until the next round of the event loop. */
  waiting = false;
  private usedMs = 0;
  private idleMs = 0;
  private readonly stop: () => void;
  private readonly goOn: () => void;

  constructor(stop: () => void, goOn: () => void) {
    this.stop = stop;
    this.goOn = goOn;
  }

  /** A read that began at `beganMs` (performance.now) has been handled. */
  charge(beganMs: number): void {
    // If the event loop has waited since the last read, everybody has been heard.
    const { idleTime } = performance.nodeTiming;
    if (idleTime !== this.idleMs) this.usedMs = 0;
    this.idleMs = idleTime;
    this.usedMs += performance.now() - beganMs + READ_MS;
    if (this.usedMs < SHARE_MS || this.waiting) return;
    this.waiting = true;
    this.stop();
    setImmediate(() => {
      this.usedMs = 0;
      this.waiting = false;
      this.goOn();
    });
  }
}
