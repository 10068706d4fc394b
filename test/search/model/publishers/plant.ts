// Publishers of every habit against a broker with the real journal, on the fake clock. A commit takes no time here, so
// whatever a publisher loses is lost to ack_delay.
import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { sleep, type Timer } from '../../../../src/core/base/clock.ts';
import { PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL } from '../../../../src/core/mqtt/packet-type.ts';
import { Room, type RoomClient, type RoomOptions } from '../../../core/broker/room.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { testJournal } from '../../../harness/journal.ts';
import { Disk } from '../disk.ts';

/** A stored session that acknowledges after `answerMs`; null = it is away. A serial one takes that long for each. */
export interface PlantReceiver {
  readonly answerMs: number | null;
  readonly serial?: boolean;
}

export interface Traffic {
  readonly count: number;
  /** The most that it leaves unacknowledged. */
  readonly window: number;
  /** The time from message `n` being due to the next, on a schedule that lateness does not move. */
  readonly everyMs?: (n: number) => number;
  /** The time that it takes to make a message once the window has room. */
  readonly thinkMs?: number;
}

export class Plant {
  readonly clock = new FakeClock();
  readonly room: Room;
  private readonly publishers: Publisher[] = [];
  private readonly store: ReturnType<typeof testJournal>;

  /** Runs the clock until `play` has ended. */
  static async with<T>(
    options: PlantReceiver & Pick<RoomOptions, 'rules'> & { readonly ackDelayMs: number },
    play: (plant: Plant) => Promise<T>,
  ): Promise<T> {
    const plant = new Plant(options.ackDelayMs, options.rules);
    const disk = new Disk();
    await disk.mount(() => plant.room.broker.start());
    let playing = true;
    const played = plant.receive(options).then(() => play(plant));
    void Promise.allSettled([played.finally(() => plant.room.stop())]).then(() => (playing = false));
    while (playing) {
      await turn();
      if (!process.getActiveResourcesInfo().includes('Immediate')) plant.clock.advanceToTimer(1000);
    }
    disk.close();
    return played;
  }

  private constructor(ackDelayMs: number, rules: RoomOptions['rules']) {
    const { clock } = this;
    this.store = testJournal('in-memory.db', { clock, ackDelayMs });
    const limits = { maxAwaitingRel: 10_000, outbox: { queueLength: 0 } };
    this.room = new Room({ clock, rules, limits, journal: this.store.journal });
  }

  /**
   * The commits a second from `fromMs` to `toMs` after now. Throws unless the publishers get nine tenths of
   * `messagesASecond` acknowledged meanwhile, since one that stalls causes few commits too.
   */
  async commitRate(fromMs: number, toMs: number, messagesASecond: number): Promise<number> {
    const commits = (): number => this.store.metrics.value('tidegate_store_batches_total') ?? 0;
    const messages = (): number => this.publishers.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
    await sleep(this.clock, fromMs);
    const before = { commits: commits(), messages: messages() };
    await sleep(this.clock, toMs - fromMs);
    const seconds = (toMs - fromMs) / 1000;
    const rate = (messages() - before.messages) / seconds;
    assert(rate >= 0.9 * messagesASecond, `${rate} messages a second were acknowledged, not ${messagesASecond}`);
    return (commits() - before.commits) / seconds;
  }

  async connect(clientId: string, roundTripMs: number, stored = false, qos: 1 | 2 = 1): Promise<Publisher> {
    const client = await this.room.client(clientId, stored ? { expiry: 3600 } : {});
    await sleep(this.clock, roundTripMs);
    const publisher = new Publisher(client, this.clock, roundTripMs, qos);
    this.publishers.push(publisher);
    return publisher;
  }

  private async receive({ answerMs, serial }: PlantReceiver): Promise<void> {
    const { clock } = this;
    const client = await this.room.client('receiver', { expiry: 86_400, properties: { receiveMaximum: 1000 } });
    await client.subscribe('t', 1);
    if (answerMs === null) return client.drop();
    void (async () => {
      let dueMs = 0;
      for (let came = await client.next(); came?.type === PUBLISH; came = await client.next()) {
        const { packetId } = came;
        dueMs = Math.max(clock.mono(), serial === true ? dueMs : 0) + answerMs;
        clock.after(dueMs - clock.mono(), () => client.ack(PUBACK, packetId));
      }
    })();
  }
}

/** Its whole round trip lies on the way back, which makes no difference to the broker. */
export class Publisher {
  readonly client: RoomClient;
  /** After a segment it holds its messages back until an answer comes, or TCP's delayed ACK after 40 ms. */
  nagle = false;
  acknowledged = 0;
  private readonly clock: FakeClock;
  private readonly qos: 1 | 2;
  private inFlight = 0;
  private unsent = 0;
  private delayedAck: Timer | null = null;
  private wake = (): void => {};

  constructor(client: RoomClient, clock: FakeClock, roundTripMs: number, qos: 1 | 2) {
    this.client = client;
    this.clock = clock;
    this.qos = qos;
    void this.listen(roundTripMs);
  }

  /** Resolves to the time until the last acknowledgement. */
  async send({ count, window, everyMs, thinkMs = 0 }: Traffic): Promise<number> {
    const { clock } = this;
    const startMs = clock.mono();
    for (let n = 0, dueMs = startMs; n < count; dueMs += everyMs?.(n) ?? 0, n++) {
      if (dueMs > clock.mono()) await sleep(clock, dueMs - clock.mono());
      await this.below(window);
      if (thinkMs > 0) await sleep(clock, thinkMs);
      this.inFlight++;
      this.unsent++;
      if (this.delayedAck === null) this.flush();
    }
    await this.below(1);
    return clock.mono() - startMs;
  }

  private flush(): void {
    this.delayedAck?.cancel();
    this.delayedAck = this.nagle && this.unsent > 0 ? this.clock.after(40, () => this.flush()) : null;
    for (; this.unsent > 0; this.unsent--) this.client.publish('t', 'reading', this.qos);
  }

  private async below(count: number): Promise<void> {
    while (this.inFlight >= count) await new Promise<void>((resolve) => (this.wake = resolve));
  }

  private async listen(roundTripMs: number): Promise<void> {
    const { client, clock } = this;
    for (let came = await client.next(); came !== null; came = await client.next()) {
      if (came.type !== PUBACK && came.type !== PUBREC && came.type !== PUBCOMP) continue;
      const { type, packetId } = came;
      const { delayedAck } = this;
      if (type !== PUBREC && came.reasonCode === 0) this.acknowledged++;
      clock.after(roundTripMs, () => {
        if (delayedAck === this.delayedAck) this.flush();
        if (type === PUBREC) client.ack(PUBREL, packetId);
        else this.inFlight--;
        this.wake();
      });
    }
  }
}
