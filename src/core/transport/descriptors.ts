// Tracks how close this process is to its file descriptor limit. acceptor.ts checks it for each connection,
// gateway/transports.ts before a proxy dials; it is also checked at start. With none left, the event loop silently
// closes new connections, so a reserve is kept: excess clients are refused and counted, and files can still be opened.
// Source: getrlimit(2), open(2): a new descriptor gets the lowest free number.
import { closeSync, openSync } from 'node:fs';
import { textOrEmpty } from '../base/system/optional-files.ts';

/** Reserve when accepting: this connection and others just accepted may each need a second one for a server. */
export const ACCEPT_RESERVE = 64;
/** Reserve when dialing a server, for logs, the store and name lookups. */
export const DIAL_RESERVE = 32;

/** Checks skipped between probes while more than half are free. A probe costs a tenth of an accept. */
const UNASKED = 8;

export class Descriptors {
  /** The descriptor limit; null if unknown. Node.js raises it to the hard limit at startup. */
  readonly limit: number | null;
  private unasked = 0;

  constructor(limit: number | null = systemLimit()) {
    this.limit = limit;
  }

  /** Approximate number of free descriptors; null if unknown. Costs two system calls. */
  get free(): number | null {
    const { limit } = this;
    try {
      const lowest = openSync('/dev/null', 'r');
      closeSync(lowest);
      return limit === null ? null : Math.max(0, limit - lowest);
    } catch (error) {
      return ranOut(error) ? 0 : null;
    }
  }

  /** Whether fewer than `reserve` are left. A probe costs two system calls. */
  short(reserve: number): boolean {
    if (this.unasked > 0) {
      this.unasked--;
      return false;
    }
    const { free, limit } = this;
    if (free !== null && limit !== null && 2 * free > limit) this.unasked = UNASKED;
    return free !== null && free <= reserve;
  }
}

function ranOut(error: unknown): boolean {
  const code = error instanceof Error ? (error as NodeJS.ErrnoException).code : undefined;
  return code === 'EMFILE' || code === 'ENFILE';
}

function systemLimit(): number | null {
  const found = /^Max open files +([0-9]+)/m.exec(textOrEmpty('/proc/self/limits'));
  return found === null ? null : Number(found[1]);
}
