// Keeps a box's messages in order after a full or failing disk. A box is a gateway that sends batches to this one.
//
// Most boxes learn that the disk is why their batch was refused, and retry the same batch. A box behind another gateway
// does not. It suspects the message, and probes in rounds: it sends its oldest message, then a few later ones, and
// starts over. If the disk recovers in the middle of a round, a later message would overtake the oldest.
//
// So a message whose predecessor has not arrived is refused once. If the box sends it again, and no message in order
// has come in between, the box has dropped the predecessor, and the message is accepted.
import { remember } from '../../base/collections/bounded.ts';
import type { BatchedMessage } from '../../mqtt/codec/batch.ts';
import type { SeenSerials } from './serials.ts';

const MAX_BOXES = 10_000;
/**
 * This is more than one round of probes. A box that sends this many different messages out of order drops its oldest
 * messages as fast as it probes, so it would never send one twice.
 */
const MAX_REFUSALS = 12;
/** The check ends after this many batches in order. One is too few: if its PUBACK is lost, the box keeps probing. */
const BATCHES_TO_RESUME = 3;

export class Resumption {
  private readonly seen: SeenSerials;
  /** For each box that has yet to resume: the messages refused as out of order, and the count of batches in order. */
  private readonly boxes = new Map<string, { readonly refused: string[]; inOrder: number }>();

  constructor(seen: SeenSerials) {
    this.seen = seen;
  }

  /** Call when a batch of this box is refused because of the disk. */
  interrupt(box: string): void {
    remember(this.boxes, box, { refused: [], inOrder: 0 }, MAX_BOXES);
  }

  /** Whether to accept the batch that begins with this message. Call once for each batch, since it is recorded. */
  allows(box: string, { stream, serial }: BatchedMessage): boolean {
    const resuming = this.boxes.get(box);
    if (resuming === undefined) return true;
    const { refused } = resuming;
    const leavesGap = serial > 1 && !this.seen.has(box, stream, serial - 1);
    const mustWait = leavesGap && !refused.includes(stream + serial) && refused.length < MAX_REFUSALS;
    if (mustWait) refused.push(stream + serial);
    else if (leavesGap || ++resuming.inOrder === BATCHES_TO_RESUME) this.boxes.delete(box);
    else refused.length = 0;
    return !mustWait;
  }
}
