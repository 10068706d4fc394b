// Pass-through: what becomes of acknowledgements while the store cannot write. See docs/reference/store-details.md.
//  1. A queue whose receiver is connected goes on taking messages (queue/), and they stay in the open log.
//  2. A publisher's hold waits on its message as always, so elision releases it once every receiver is done.
//  3. The hold fails when the receiver leaves, or has got no nearer to the message for PATIENCE_MS. The message stays,
//     and is delivered or written later.
//  4. A hold that needs any other change on disk fails at once (commit.ts).
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import type { StoredMessage } from '../store.ts';
import { type Event, type Slot, WAITING } from './event.ts';

/** Messages pass through only while the open log holds fewer bytes than this. */
export const PASS_THROUGH_BYTES = 32 * 1024 * 1024;
/** Acknowledgements leave in order, so one that waits holds up all later ones of its publisher. */
const PATIENCE_MS = 30_000;

export class PassThrough {
  /** For each queue, the lowest sequence that has left it since the last review. */
  private readonly progress = new Map<Slot | null, number>();

  done(slot: Slot, sequence: number): void {
    this.progress.set(slot, Math.min(sequence, this.progress.get(slot) ?? sequence));
  }

  /** Fails the holds of step 3. Call it every few seconds with the events that have one. */
  review(events: readonly Event[], nowMs: number): void {
    for (const event of events) {
      const nearer = (this.progress.get(event.slot) ?? event.sequence) < event.sequence;
      if (nearer || event.bornMs < 0) event.bornMs = nowMs;
    }
    this.progress.clear();
    refuse(events.filter((event) => !event.online || awaitsCommit(event) || nowMs - event.bornMs >= PATIENCE_MS));
    // A refusal need not wait for the message's other receivers.
    refuse(events.filter(({ hold }) => hold !== null && hold.outcome >= 0x80));
  }
}

/** Fails the holds of these messages. */
export function refuse(events: readonly Event[]): void {
  for (const event of events) {
    const { hold } = event;
    event.hold = null;
    hold?.unstored(QUOTA_EXCEEDED);
  }
}

/** An exchange of QoS 2 that records its steps cannot go on. */
function awaitsCommit({ state, body }: Event): boolean {
  return state !== WAITING && (body as StoredMessage).qos === 2;
}
