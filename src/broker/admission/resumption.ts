// Keeps the order of a box whose batches were refused because of the disk. Such a box probes in rounds, first with its
// oldest message and then with later ones, and whichever comes first after the recovery would overtake the rest. So a
// message that skips others is refused once more. If it comes again before the oldest, it is the oldest.
import { remember } from '../../base/lru.ts';
import type { BatchedMessage } from '../../mqtt/codec/batch.ts';
import type { SeenSerials } from './serials.ts';

const MOST_BOXES = 10_000;
/** More than a round of probes. A box that has offered this many is dropping its oldest messages as fast. */
const MOST_OFFERS = 12;

export class Resumption {
  private readonly seen: SeenSerials;
  /** For each box that has yet to resume: the messages that it has offered out of turn. */
  private readonly offers = new Map<string, string[]>();

  constructor(seen: SeenSerials) {
    this.seen = seen;
  }

  interrupt(box: string): void {
    remember(this.offers, box, [], MOST_BOXES);
  }

  /** Whether the box may go on with this message. */
  allows(box: string, { stream, serial }: BatchedMessage): boolean {
    const offers = this.offers.get(box);
    if (offers === undefined) return true;
    const skips = serial > 1 && !this.seen.has(box, stream, serial - 1);
    const waits = skips && !offers.includes(stream + serial) && offers.length < MOST_OFFERS;
    if (waits) offers.push(stream + serial);
    else this.offers.delete(box);
    return !waits;
  }
}
