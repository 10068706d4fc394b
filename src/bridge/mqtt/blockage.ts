// Finds the message on which a remote broker keeps closing the connection, its only way to refuse one before 5.0.
// Made by outbox.ts. It names the message and must never drop it: a link that breaks under a large message looks
// exactly the same. The operator decides, with `drop_topics` or `max_packet_size`.
import { isOpen, type OutMessage } from './out-message.ts';

/** Disconnects on the same message before messages are sent singly, and then before it is named. */
const CUTS = 3;
/** Limit on messages sent singly, a round trip each: more than the default window before 5.0. */
const MOST_ISOLATED = 32;
const TOPIC_CHARACTERS = 200;

export class Blockage {
  /** The oldest unanswered message at the last disconnect. */
  private suspect: OutMessage | null = null;
  /** Consecutive disconnects on the suspect, and those among them with nothing else unanswered. */
  private cuts = 0;
  private cutsAlone = 0;
  private lastIsolated: OutMessage | null = null;

  /** Whether to send one message at a time. A reset can discard the acknowledgements of those before the culprit. */
  get isolating(): boolean {
    return this.lastIsolated !== null && isOpen(this.lastIsolated);
  }

  /** The remote or the network has closed the connection. */
  cut(unanswered: readonly OutMessage[]): void {
    const oldest = unanswered.at(0) ?? null;
    if (oldest !== this.suspect) {
      this.suspect = oldest;
      this.cuts = 0;
      this.cutsAlone = 0;
    }
    if (unanswered.length === 1) this.cutsAlone++;
    if (++this.cuts >= CUTS && !this.isolating) this.lastIsolated = unanswered.slice(0, MOST_ISOLATED).at(-1) ?? null;
  }

  /** Adds the blocking message, if there is one, to the reason for a disconnect. */
  explain(reason: string): string {
    const { suspect } = this;
    if (suspect === null || this.cutsAlone < CUTS) return reason;
    const topic = JSON.stringify(suspect.topic.slice(0, TOPIC_CHARACTERS));
    return (
      `${reason}; the queue is blocked by a message to ${topic} (${suspect.payload.length} bytes): ` +
      'if the remote broker does not accept it, set drop_topics or max_packet_size'
    );
  }
}
