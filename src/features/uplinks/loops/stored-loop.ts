// Finds a loop whose messages LoopTrial (loops.ts) may not hold in memory, such as the output of a rule. The test is
// the same: a loop falls silent while its topic is held back and answers each release, and a device does neither. But
// here the messages wait in the bridge's queue, where a crash cannot lose them. A loop is only reported, never cut.
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { brief } from '../../../core/base/text/brief.ts';
import { phrase } from '../../../core/base/text/phrases.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import type { Queue } from '../../../core/queue/queue.ts';

/** How long a loop may take to fall silent, or to answer. */
const ROUND_TRIP_MS = 500;
/** The silence lasts one to two times this long, at random, so that no device keeps step with it. */
const SILENCE_MS = 500;
const MIN_SILENCE_MS = 150;
/** The device that has started a loop may go on sending the same value, but far more slowly than the loop does. */
const MAX_STRAY_COPIES = 5;
const ANSWERING_COPIES = 15;
const ROUNDS = 3;
/** A test also delays the messages behind those that it holds back, so it is rare. */
const RETEST_MS = 60_000;
const MAX_WAITING_COUNT = 1000;
const MAX_WAITING_BYTES = 1 << 20;
/** A loop is over once its topic has fewer messages than this in a period. */
const LOOP_MESSAGES = 250;
const PERIOD_MS = 5000;
/** A busy device may keep that rate up, so the loop is also over if the tested message stays away for this long. */
const ABSENCE_MS = 30_000;
const SHOWN_CHARACTERS = 128;

export interface StoredLoopUser {
  readonly queue: Pick<Queue, 'depth' | 'depthBytes' | 'limits' | 'fullBy' | 'whenStored'>;
  /** The topic may be sent again. */
  released(): void;
}

export class StoredLoopTest {
  /** settling: copies that were under way may still arrive. silent: hardly any may. released: many must. */
  private state: 'idle' | 'settling' | 'silent' | 'released' | 'proven' = 'idle';
  private readonly clock: Clock;
  private readonly user: StoredLoopUser;
  private topic = '';
  private payload = Buffer.alloc(0);
  private rounds = 0;
  private releaseMs = 0;
  /** The copies in this state, or once proven, the messages of this period. */
  private count = 0;
  private nextTestMs = 0;
  /** Once proven: for how long the tested message has not come round. */
  private absentMs = 0;
  private timer: Timer | null = null;

  constructor(clock: Clock, user: StoredLoopUser) {
    this.clock = clock;
    this.user = user;
  }

  get problem(): string | null {
    return this.state === 'proven' ? phrase('mqttLoop', { topic: brief(this.topic, SHOWN_CHARACTERS) }) : null;
  }

  /** Whether a message on this local topic must stay in the queue for now. */
  withholds(topic: string): boolean {
    return (this.state === 'settling' || this.state === 'silent') && topic === this.topic;
  }

  /** Tests a message that repeats suspiciously often. */
  start(publication: Publication): void {
    if (this.state !== 'idle' || this.clock.mono() < this.nextTestMs || !this.isHarmless(publication)) return;
    this.topic = publication.topic;
    this.payload = Buffer.from(publication.payload());
    this.rounds = 0;
    this.absentMs = 0;
    this.nextTestMs = this.clock.mono() + RETEST_MS;
    this.holdBack();
  }

  /** Call for each message before it is queued. */
  see(publication: Publication): void {
    if (this.state === 'idle') return;
    const isTested = publication.topic === this.topic;
    const isCopy = isTested && this.payload.equals(publication.payload());
    if (this.state === 'proven') {
      this.count += Number(isTested);
      if (isCopy) this.absentMs = 0;
    } else if (!this.isHarmless(publication)) this.end();
    else if (isCopy) this.copyArrived();
  }

  end(): void {
    const wasWithheld = this.withholds(this.topic);
    this.timer?.cancel();
    this.state = 'idle';
    if (wasWithheld) this.user.released();
  }

  /** Call when the bridge begins to stop. QoS 0 messages that are still held back at its deadline would be lost. */
  stop(): void {
    this.nextTestMs = Number.POSITIVE_INFINITY;
    this.end();
  }

  private copyArrived(): void {
    this.count++;
    if (this.state === 'silent') {
      if (this.count > MAX_STRAY_COPIES) this.end();
      // This copy is not in the queue yet.
      else this.wait(0, () => this.awaitSilence());
    } else if (this.state === 'released' && this.count >= ANSWERING_COPIES) {
      if (++this.rounds < ROUNDS) this.holdBack();
      else this.follow();
    }
  }

  private holdBack(): void {
    this.state = 'settling';
    this.wait(ROUND_TRIP_MS, () => {
      this.state = 'silent';
      this.count = 0;
      this.releaseMs = this.clock.mono() + SILENCE_MS * (1 + Math.random());
      this.awaitSilence();
    });
  }

  /** A device that waits for its acknowledgement is silent too, so silence counts only once its message is stored. */
  private awaitSilence(): void {
    const deadline = this.wait(ROUND_TRIP_MS, () => this.end());
    this.user.queue.whenStored(() => {
      if (this.state !== 'silent' || this.timer !== deadline) return;
      this.wait(Math.max(this.releaseMs - this.clock.mono(), MIN_SILENCE_MS), () => this.release());
    });
  }

  private release(): void {
    this.state = 'released';
    this.count = 0;
    this.wait(ROUND_TRIP_MS, () => this.end());
    this.user.released();
  }

  private follow(): void {
    this.state = 'proven';
    this.count = 0;
    this.nextTestMs = 0;
    this.wait(PERIOD_MS, () => {
      // In a long queue, the message may still be waiting for its turn.
      if (this.user.queue.depth < MAX_WAITING_COUNT) this.absentMs += PERIOD_MS;
      if (this.count < LOOP_MESSAGES || this.absentMs > ABSENCE_MS) this.end();
      else this.follow();
    });
  }

  /** Whether waiting can cost no message: the queue is far from full, and nothing in it is about to expire. */
  private isHarmless({ expiresAt, payloadStart, payloadEnd }: Publication): boolean {
    const { depth, depthBytes, fullBy, limits } = this.user.queue;
    const half = (limit: number): number => limit / 2 || Number.POSITIVE_INFINITY;
    return (
      fullBy === null &&
      depth + 1 < Math.min(MAX_WAITING_COUNT, half(limits.maxCount)) &&
      depthBytes + payloadEnd - payloadStart < Math.min(MAX_WAITING_BYTES, half(limits.maxBytes)) &&
      half(limits.maxAgeMs) > PERIOD_MS &&
      (expiresAt === 0 || expiresAt - this.clock.steady() > PERIOD_MS)
    );
  }

  private wait(ms: number, then: () => void): Timer {
    this.timer?.cancel();
    this.timer = this.clock.after(ms, then);
    return this.timer;
  }
}
