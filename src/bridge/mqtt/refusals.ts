// Messages that a remote broker has refused with Quota exceeded, and when to retry them. Made by outbox.ts, which
// sends nothing else meanwhile. The code does not say whether the lack is brief (mosquitto: too much in flight) or
// lasting (no room for one more retained topic), so the time for which it may hold up the queue is bounded.
import type { Clock, Timer } from '../../base/clock.ts';
import type { Flights } from './flights.ts';
import type { OutMessage } from './out-message.ts';

/** Pauses double: 32 seconds in all. */
const FIRST_PAUSE_MS = 250;
const MOST_PAUSES = 7;
/** After retrying in vain, refusals are final for this long: a lasting one stops the queue a tenth of the time. */
const FINAL_MS = 300_000;

export class RemoteRefusals {
  private readonly clock: Clock;
  private readonly flights: Flights;
  private readonly resume: () => void;
  private readonly messages = new Set<OutMessage>();
  /** Pauses since a refused message was last settled. */
  private pauses = 0;
  private timer: Timer | null = null;
  private finalUntilMs = Number.NEGATIVE_INFINITY;

  /** @param resume called after a pause, to send what `flights` owes */
  constructor(clock: Clock, flights: Flights, resume: () => void) {
    this.clock = clock;
    this.flights = flights;
    this.resume = resume;
  }

  get pausing(): boolean {
    return this.timer !== null;
  }

  /** Whether a refused message has been neither accepted nor dropped yet. */
  get pending(): boolean {
    return this.messages.size > 0;
  }

  /** Schedules a retry. Returns false if the refusal is final. */
  add(message: OutMessage): boolean {
    const nowMs = this.clock.mono();
    if (!this.pausing && this.pauses === MOST_PAUSES) this.finalUntilMs = nowMs + FINAL_MS;
    if (nowMs < this.finalUntilMs) return false;
    message.state = 'refused';
    this.messages.add(message);
    this.flights.owed.add(message);
    this.timer ??= this.clock.after(FIRST_PAUSE_MS << this.pauses++, () => {
      this.timer = null;
      this.lineUp();
      this.resume();
    });
    return true;
  }

  /** The message was accepted or dropped. */
  remove(message: OutMessage): void {
    if (this.pending && this.messages.delete(message)) this.pauses = 0;
  }

  /** Called on disconnect; the next connection sends the messages at once. */
  end(): void {
    if (this.pending) this.lineUp();
    this.timer?.cancel();
    this.timer = null;
    this.messages.clear();
    this.pauses = 0;
  }

  /** Restores the order of what is owed, and keeps it from replacing retained messages that have overtaken it. */
  private lineUp(): void {
    const { order, owed } = this.flights;
    const newest = new Map<string, number>();
    for (const message of order) {
      if (owed.delete(message)) owed.add(message);
      else if (message.retain) newest.set(message.topic, message.sequence);
    }
    for (const message of this.messages)
      if (message.sequence < (newest.get(message.topic) ?? 0)) message.retain = false;
  }
}
