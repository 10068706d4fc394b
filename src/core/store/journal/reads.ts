// Reads of stored queues that wait for the writer thread. A read is repeated until it is answered: after an error, and
// with the next thread if this one ends.
import type { Clock, Timer } from '../../base/clock.ts';
import type { BlockPage } from '../format/block.ts';
import type { ToWriter } from './protocol.ts';
import type { WriterLink } from './writer.ts';

const RETRY_MS = 1000;

interface Read {
  readonly request: ToWriter;
  readonly answer: (page: BlockPage) => void;
}

export class Reads {
  private readonly clock: Clock;
  private readonly link: () => WriterLink | null;
  private readonly open = new Map<number, Read>();
  private serial = 0;
  private timer: Timer | null = null;
  private stopped = false;

  constructor(clock: Clock, link: () => WriterLink | null) {
    this.clock = clock;
    this.link = link;
  }

  /** `slot` is null for a queue of which nothing has been written. */
  add(slot: number | null, from: number, maxBytes: number, answer: (page: BlockPage) => void): void {
    if (this.stopped) return;
    if (slot === null) {
      const page = {
        blocks: [],
        bodies: new Map(),
        damaged: 0,
        damagedBytes: 0,
        damagedSent: 0,
        next: from,
        last: true,
      };
      // Before any commit can be confirmed, which would take entries out of the open log.
      queueMicrotask(() => answer(page));
      return;
    }
    const request = { kind: 'read', serial: ++this.serial, slot, from, maxBytes } as const;
    this.open.set(request.serial, { request, answer });
    this.link()?.post(request);
  }

  answered(serial: number, page: BlockPage): void {
    const read = this.open.get(serial);
    this.open.delete(serial);
    read?.answer(page);
  }

  failed(): void {
    this.timer ??= this.clock.after(RETRY_MS, () => {
      this.timer = null;
      this.repeat();
    });
  }

  /** Sends all open reads again; the first answer to each counts. */
  repeat(): void {
    for (const { request } of this.open.values()) this.link()?.post(request);
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
    this.open.clear();
  }
}
