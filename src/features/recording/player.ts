// Publishes the messages of a replay, each when it is due, whether they come from the recording or from a file. Like a
// client, it waits for acknowledgements now and then, so that a fast replay does not outrun its receivers.
import { type Clock, type Timer, within } from '../../core/base/clock.ts';
import type { ArrivalTime } from '../../core/mqtt/arrival-time.ts';
import type { Hold, Origin } from '../../core/mqtt/message.ts';
import type { ReadMessage } from '../../core/mqtt/message-json.ts';
import type { PublishOutcome } from '../../core/mqtt/outcome.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import { isTopicName } from '../../core/mqtt/topic.ts';

export const REPLAY_CLIENT_ID = 'tidegate-replay';
/** Messages published before it waits for their acknowledgements and yields to the event loop. */
const BURST = 100;
/** A receiver that holds an acknowledgement for this long is away, and the replay goes on without waiting. */
const HOLD_MS = 4000;

/** The part of a local client that a replay needs. */
interface ReplayClient {
  publish(
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    qos: Qos,
    retain: boolean,
    properties: Properties | null,
    delayMs: number,
    promised: boolean,
    arrived: ArrivalTime | null,
  ): PublishOutcome;
}

export function isReplayed({ kind, clientId }: Origin): boolean {
  return kind === 'api' && clientId === REPLAY_CLIENT_ID;
}

export class Player {
  published = 0;
  /** The topic was invalid, or the broker refused the message. */
  refused = 0;
  private readonly client: ReplayClient;
  private readonly clock: Clock;
  private startedMs: number | null = null;
  private stopped = false;
  private timer: Timer | null = null;
  private wake: (() => void) | null = null;
  /** Of the current burst; null once a wait for them has timed out. */
  private holds: Hold[] | null = [];

  constructor(client: ReplayClient, clock: Clock) {
    this.client = client;
    this.clock = clock;
  }

  /** @param dueMs the time since the first call */
  async play(message: Omit<ReadMessage, 'ignored'>, dueMs: number): Promise<void> {
    this.startedMs ??= this.clock.mono();
    const waitMs = dueMs - (this.clock.mono() - this.startedMs);
    if (waitMs >= 1 && !this.stopped) await this.sleep(waitMs);
    if (this.stopped) return;
    this.publish(message);
    if ((this.published + this.refused) % BURST === 0) await this.settle();
  }

  /** Waits for the acknowledgements of what has been published. */
  async settle(): Promise<void> {
    const open = this.holds?.splice(0).filter((hold) => hold.open) ?? [];
    const all = Promise.all(open.map((hold) => new Promise((resolve) => hold.whenDone(resolve))));
    await within(this.clock, HOLD_MS, all);
    if (open.some((hold) => hold.open)) this.holds = null;
    await new Promise((resume) => setImmediate(resume));
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
    this.wake?.();
  }

  private publish({ topic, payload, qos, retain, properties, time }: Omit<ReadMessage, 'ignored'>): void {
    const outcome =
      topic !== null && isTopicName(topic)
        ? this.client.publish(topic, payload, 0, payload.length, qos ?? 0, retain ?? false, properties, 0, false, time)
        : null;
    if (outcome?.kind !== 'accepted') {
      this.refused++;
      return;
    }
    this.published++;
    if (outcome.hold !== null) this.holds?.push(outcome.hold);
  }

  private sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
      this.timer = this.clock.after(delayMs, resolve);
    });
  }
}
