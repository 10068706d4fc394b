// Keeps the order of a box whose batches were refused because of the disk, and which gets no notice of that: one of
// release 0.6.0 or earlier, or one behind another gateway. Such a box probes in rounds, first with its oldest message
// and then with later ones, and whichever comes first after the recovery would overtake the rest. So a message that
// skips others is refused once more. If it comes again before the oldest, it is the oldest.
import { remember } from '../../base/collections/bounded.ts';
import type { BatchedMessage } from '../../mqtt/codec/batch.ts';
import type { SeenSerials } from './serials.ts';

const MOST_BOXES = 10_000;
/** More than a round of probes. A box that has offered this many is dropping its oldest messages as fast. */
const MOST_OFFERS = 12;
/** A box that misses the answer to its first batch goes on probing, so one batch in turn is not enough. */
const BATCHES_TO_RESUME = 3;

export class Resumption {
  private readonly seen: SeenSerials;
  /** For each box that has yet to resume: the messages that it has offered out of turn, and its batches in turn. */
  private readonly boxes = new Map<string, { readonly offers: string[]; inTurn: number }>();

  constructor(seen: SeenSerials) {
    this.seen = seen;
  }

  interrupt(box: string): void {
    remember(this.boxes, box, { offers: [], inTurn: 0 }, MOST_BOXES);
  }

  /** Whether the box may go on with this message. */
  allows(box: string, { stream, serial }: BatchedMessage): boolean {
    const resuming = this.boxes.get(box);
    if (resuming === undefined) return true;
    const { offers } = resuming;
    const skips = serial > 1 && !this.seen.has(box, stream, serial - 1);
    const waits = skips && !offers.includes(stream + serial) && offers.length < MOST_OFFERS;
    if (waits) offers.push(stream + serial);
    else if (skips || ++resuming.inTurn === BATCHES_TO_RESUME) this.boxes.delete(box);
    else offers.length = 0;
    return !waits;
  }
}
