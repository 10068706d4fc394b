// Which messages need MQTT 5, and so never travel in a fast drain (line/terms.ts): those with properties of their own,
// and those on a topic that the remote has denied. Over 3.1.1, the first would lose them and the second would be lost.
import type { Clock } from '../../../base/clock.ts';
import type { RemoteMessage } from '../line/connection.ts';
import type { RemoteNotes } from '../line/notes.ts';
import { hasOwnProperties } from '../loops/trail.ts';

/** A fast drain begins only if no such message has come for this long, since the next one would end it. */
const RECENT_MS = 3000;

export class MessageNeeds {
  private readonly denied: RemoteNotes;
  private readonly clock: Clock;
  private latestMs = Number.NEGATIVE_INFINITY;

  constructor(denied: RemoteNotes, clock: Clock) {
    this.denied = denied;
    this.clock = clock;
  }

  /** Whether a message has lately needed MQTT 5, or still waits for it. */
  get areRecent(): boolean {
    return this.clock.mono() - this.latestMs < RECENT_MS;
  }

  /** Call for each message that is about to be sent. Returns whether it needs MQTT 5. */
  see({ properties, expiresAt, qos, topic }: RemoteMessage): boolean {
    const needs = expiresAt > 0 || hasOwnProperties(properties) || (qos > 0 && this.denied.get(topic) !== undefined);
    if (needs) this.latestMs = this.clock.mono();
    return needs;
  }

  refused(topic: string): void {
    this.latestMs = this.clock.mono();
    this.denied.set(topic, '1');
  }

  /** The remote has said that it takes the topic. */
  accepted(topic: string): void {
    this.denied.delete(topic);
  }
}
