// Gives the retained messages of each new subscription a place in the session's line: behind the messages that waited
// when it was made, and ahead of all later ones. The places are given up if the session makes no progress, and the
// outbox gives them up before a live message is lost. The rest of the replay then follows the live messages.
import type { Clock, Timer } from '../../base/clock.ts';
import { hasExpired, type Message, type Publication } from '../../mqtt/message.ts';

/** How long live messages wait while nothing at all is sent, for want of an acknowledgement, a commit or a verdict. */
export const REPLAY_TIMEOUT_MS = 10_000;

/** The last entry of the queue, and the last postponed QoS 0 message, that go before the replay. */
export interface ReplayPlace {
  readonly sequence: number;
  readonly serial: number;
}

export class RetainedFirst {
  /** The sequences of unacknowledged values that have passed entries of the queue. */
  readonly overtakers = new Set<number>();
  /** By filter, earliest first. */
  private readonly places = new Map<string, ReplayPlace>();
  /** By topic: the first retained message among the live ones that wait. */
  private updates: Map<string, Message> | null = null;
  private timer: Timer | null = null;
  private readonly clock: Clock;
  private readonly progress: { readonly sent: number };
  private readonly gaveUp: () => void;

  constructor(clock: Clock, progress: { readonly sent: number }, gaveUp: () => void) {
    this.clock = clock;
    this.progress = progress;
    this.gaveUp = gaveUp;
  }

  /** Whether a new live message has to wait. */
  get holds(): boolean {
    return this.places.size > 0;
  }

  get place(): ReplayPlace | undefined {
    return this.holds ? this.places.values().next().value : undefined;
  }

  /** After a restart, resends go by sequence. So the entries that were passed wait until the replay is acknowledged. */
  get mayEnd(): boolean {
    if (this.overtakers.size === 0) return true;
    const [first, second] = this.places.values();
    return first?.sequence === second?.sequence;
  }

  begin(filter: string, place: ReplayPlace): void {
    this.places.set(filter, place);
    this.updates = null;
  }

  end(filter: string): void {
    if (this.places.delete(filter) && !this.holds) this.giveUp();
  }

  giveUp(): void {
    this.places.clear();
    this.overtakers.clear();
    this.updates = null;
    this.timer?.cancel();
    this.timer = null;
  }

  /** A live message has begun to wait. A shared one is no update: another member may have held it for any time. */
  noteLive(publication: Publication, isShared: boolean): void {
    if (!this.holds) return;
    const { topic, retain, payloadStart, payloadEnd } = publication;
    if (retain && !isShared && payloadEnd > payloadStart && this.updates?.has(topic) !== true)
      (this.updates ??= new Map()).set(topic, publication.message());
    if (this.timer === null) this.watch();
  }

  /** What to send for a topic's current value, so that the live messages behind it do not go back in time. */
  inPlaceOf(current: Message): Message {
    const first = this.updates?.get(current.topic);
    return first === undefined || first.qos === 2 || hasExpired(first, this.clock) ? current : first;
  }

  private watch(): void {
    const { sent } = this.progress;
    this.timer = this.clock.after(REPLAY_TIMEOUT_MS, () => {
      if (this.progress.sent > sent) return this.watch();
      this.giveUp();
      this.gaveUp();
    });
  }
}
