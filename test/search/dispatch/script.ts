// The contract of the way out of a queue, as seeded scripts for every kind of receiver. A script publishes, makes the
// receiver misbehave, reloads, kills, fills the store and operates the queue. Each breach names its invariant:
//   lost        an acknowledged message is neither delivered, in the queue, a dead letter, nor counted under a limit
//   depth       the queue's depth is not the number of messages that it shows
//   innocent    a message that the receiver has never singled out is a dead letter
//   stuck       the queue does not drain within a time that depends only on the number of bad messages
//   blocked     a publisher waits for a receiver that is disabled
//   misplaced   a result is not on the topic of its job's rule
//   twice       a result, or a QoS 2 message in a kept session, has arrived twice
import { Random } from '../../harness/random.ts';
import { type Behaviour, type Fault, WELL } from './receivers.ts';
import { KINDS, TIMEOUT_MS, World, type WorldSettings } from './world.ts';

const FAULTS: readonly Fault[] = ['away', 'slow', 'ignores', 'mute', 'closes', 'refuses', 'refuses'];
const MQTT_CODES = [0x80, 0x83, 0x87, 0x90, 0x91, 0x95, 0x97, 0x99];
const STATUSES = [302, 400, 401, 403, 404, 408, 413, 422, 429, 500, 502, 503];
const OPERATIONS = ['kill', 'kill', 'store', 'store', 'disable', 'disable', 'purge', 'retry', 'move'];
/** With these the receiver asks for a later attempt, so the message stays in the queue. */
const BUSY = [0x97, 429, 503];
/** An event that draws one of these answers holds up its client for this long (docs/features/webhooks.md). */
const HELD = { codes: [429, 502, 503, 504], ms: 600_000 };
const LIMITS: readonly WorldSettings['queue'][] = [
  ...[{}, {}, {}, {}],
  { maxCount: 12, overflow: 'block' },
  { maxCount: 2, overflow: 'block' },
  { maxCount: 12, overflow: 'drop_oldest' },
  { maxAgeMs: 20_000 },
];
/** The time for the pause and the timeouts that an outage leaves behind, and for each bad message. */
const RECOVERY_MS = 90_000;
const EACH_MS = { quick: 5000, timeout: 15 * TIMEOUT_MS };
/**
 * With batches, the timeout keeps doubling until a batch passes, up to 32 times cancel_timeout for a ping and 8 times
 * ack_timeout for a batch. A bad message right behind another may take three attempts of that length [exception 9].
 */
const EACH_IN_A_ROW_MS: Partial<Record<Fault, number>> = { mute: 3 * 32 * TIMEOUT_MS, ignores: 3 * 8 * TIMEOUT_MS };

class Script {
  readonly steps: string[] = [];
  private readonly world: World;
  private readonly random: Random;
  private readonly bytes: number;
  private readonly exactlyOnce = new Set<number>();
  /** Whether a job has failed with no other that could be tried, so that max_attempts alone decides. */
  private hadNoWitness = false;
  private wasMistyped = false;
  private wasFull = false;
  private wasPutOff = false;

  constructor(world: World, random: Random, bytes: number) {
    this.bytes = bytes;
    this.world = world;
    this.random = random;
  }

  async play(): Promise<void> {
    const { random, world } = this;
    for (let left = 4 + random.below(10); left > 0; left--) {
      await this.step();
      this.wasMistyped ||= world.settings.mistyped;
      this.wasFull ||= !world.store.accepting;
      await this.wait(random.pick([0, 1, 50, 700, 4000, 12_000]));
      await this.checkAccounts();
    }
    // What is left of the faults is for good, and only on marked messages.
    const last = random.below(3) === 0 ? WELL : this.behaviour('marked');
    // Work must drain in a full store too.
    world.store.accepting ||= world.kind !== 'work';
    this.note('finally', last);
    await world.behave(last);
    await world.reload({ mistyped: false, secondRule: true });
    await this.drain(last);
    await this.checkAccounts();
  }

  private note(what: string, detail: unknown = ''): void {
    this.steps.push(`${this.world.clock.mono()} ms: ${what} ${JSON.stringify(detail)}`);
  }

  private async wait(ms: number): Promise<void> {
    const { world } = this;
    await world.run(ms, () => {
      const { queue, kind, settings } = world;
      this.hadNoWitness ||= kind === 'work' && (settings.ordered || queue.length + queue.taken === 1);
      return false;
    });
  }

  private behaviour(on: Behaviour['on']): Behaviour {
    const { random, world } = this;
    const fault = random.pick(on === 'all' ? FAULTS : FAULTS.slice(1));
    return { fault, on, code: random.pick(world.kind === 'webhook' ? STATUSES : MQTT_CODES) };
  }

  private async step(): Promise<void> {
    const { random, world } = this;
    const draw = random.below(20);
    if (draw < 8) this.publish();
    else if (draw < 13) {
      const behaviour = draw === 8 ? WELL : this.behaviour(random.pick(['all', 'all', 'marked']));
      this.note('behave', behaviour);
      this.wasPutOff ||=
        behaviour.on === 'marked' && behaviour.fault === 'refuses' && BUSY.includes(behaviour.code ?? 0);
      await world.behave(behaviour);
    } else if (draw < 15) {
      const { generation, mistyped, secondRule } = world.settings;
      const changes = random.pick([{ generation: generation + 1 }, { mistyped: !mistyped, secondRule: !secondRule }]);
      this.note('reload', changes);
      await world.reload(changes);
    } else await this.operate(random.pick(OPERATIONS));
  }

  private publish(): void {
    const { random, world } = this;
    const count = random.pick([1, 1, 3, 10, 30]);
    const bad = random.pick(['none', 'none', 'some', 'run', 'topic']);
    const topics = random.pick([1, 3, 30]);
    this.note('publish', { first: world.topics.length, count, bad, topics });
    for (let i = 0; i < count; i++) {
      const rule = world.settings.secondRule || world.kind !== 'work' ? random.pick(['a', 'b']) : 'a';
      const marked = bad === 'run' ? i < 10 : bad !== 'none' && random.below(6) === 0;
      const qos = random.pick([1, 1, 2] as const);
      const number = world.publish(
        `job/${rule}/${marked && bad === 'topic' ? 'bad' : i % topics}`,
        marked,
        qos,
        this.bytes,
      );
      if (world.kind === 'work' || (world.kind === 'mqtt' && world.settings.session && qos === 2))
        this.exactlyOnce.add(number);
    }
  }

  private async operate(what: string): Promise<void> {
    const { world } = this;
    const { queue } = world;
    this.note(what);
    if (what === 'kill') await world.kill();
    else if (what === 'store') world.store.accepting = !world.store.accepting;
    else if (what === 'purge') await world.finish(queue.purgeUnsent());
    else if (what === 'retry') await world.finish(queue.deadLetters?.moveTo(queue) ?? Promise.resolve(0));
    else if (what === 'move' && world.store.accepting) {
      // Messages in flight are sent again as new ones [exception 10].
      if (world.kind === 'mqtt') this.exactlyOnce.clear();
      await world.moveAwayAndBack();
    } else if (what === 'disable') {
      await world.reload({ enable: false });
      if (world.waiting.size > 0) throw new Error(`blocked: ${[...world.waiting]}`);
      await world.reload({ enable: true });
    }
  }

  /** Good messages arrive unaided. The bad ones before them become dead letters once another good one has passed. */
  private async drain({ fault, code = 0 }: Behaviour): Promise<void> {
    const { world } = this;
    const attemptsOf = (number: number): number => world.far.attempts.get(number)?.length ?? 0;
    const earlierAttempts = world.topics.map((_, number) => attemptsOf(number));
    const areBad = (await world.exported()).map((number) => world.marked.has(number));
    const bad = areBad.filter((isBad) => isBad).length;
    const inARow = areBad.filter((isBad, i) => isBad && areBad[i - 1]).length;
    const harmless = fault === 'none' || fault === 'slow';
    const timesOut = fault === 'mute' || fault === 'ignores';
    const eachMs = (timesOut ? EACH_MS.timeout : EACH_MS.quick) * (world.settings.ordered ? bad : 1);
    const inARowMs = (world.settings.batchDelayMs === undefined ? undefined : EACH_IN_A_ROW_MS[fault]) ?? eachMs;
    const heldMs = world.kind === 'webhook' && fault === 'refuses' && HELD.codes.includes(code) ? HELD.ms : 0;
    const boundMs = RECOVERY_MS + (bad - inARow) * eachMs + inARow * inARowMs + bad * heldMs;
    const check = (what: string, left: readonly number[]): void => {
      if (left.length > 0) throw new Error(`stuck: ${what} ${left} after ${boundMs} ms, with ${bad} bad`);
    };
    check('good', await this.leftAfter(boundMs, (number) => harmless || !world.marked.has(number)));
    // Bad messages alone may fill a small queue, which then takes no witness.
    if (world.queue.fullBy !== null) return;
    world.store.accepting = true;
    // A message that was only put off must meet the fault before the witness passes, or an outage could explain it.
    if (this.wasPutOff) await this.wait(6000);
    const stays = fault === 'refuses' && BUSY.includes(code) && (world.kind === 'webhook' || world.kind === 'mqtt');
    const witness = (): Promise<number[]> => {
      const last = world.publish('job/a/last');
      return this.leftAfter(boundMs, (number) => !stays || number === last);
    };
    // A witness says nothing about a message whose first failure is still to come, so that message gets a second one.
    // A failure comes late after a timeout, and with batches, whose first breaks are put down to the line.
    const failsLate = timesOut || world.settings.batchDelayMs !== undefined;
    const undecided = [...world.marked].filter((number) => attemptsOf(number) - earlierAttempts[number] < 2);
    // A 502 counts against an event only once that is set aside, which takes a witness after its ten minutes.
    if (heldMs > 0) await witness();
    const left = await witness();
    const needsAnother = left.some((number) => heldMs > 0 || (failsLate && undecided.includes(number)));
    check('left', needsAnother ? await witness() : left);
  }

  /** Waits until the queue holds none of the chosen messages, or for `ms`. Returns those that it still holds. */
  private async leftAfter(ms: number, isChosen: (number: number) => boolean): Promise<number[]> {
    const { world } = this;
    for (const endMs = world.clock.mono() + ms; ; await this.wait(1000)) {
      const left = (await world.exported()).filter(isChosen);
      if (left.length === 0 || world.clock.mono() >= endMs) return left;
    }
  }

  private async checkAccounts(): Promise<void> {
    const { world } = this;
    await world.run(0);
    const { queue, far } = world;
    const [queued, dead] = [await world.exported(), await world.exported(true)];
    const known = new Set([...far.taken, ...queued, ...dead]);
    const missing = [...world.acknowledged].filter((number) => !known.has(number));
    const limited = world.dropped('evicted') + world.dropped('queue-full') + world.dropped('max-age');
    if (missing.length > limited + world.dropped('purged')) throw new Error(`lost: ${missing}`);
    if (queued.length !== queue.depth) throw new Error(`depth: ${queue.depth}, but it shows ${queued.length}`);
    // A mended rule retries its dead letters only as far as the queue and the store have room.
    const mayStay = world.settings.mistyped || (this.wasMistyped && (queue.limits.maxCount > 0 || this.wasFull));
    const mistyped = (number: number): boolean => mayStay && world.topics[number].startsWith('job/b');
    // A message that fails in two outages, between which a later one passes, cannot be told from a bad one.
    const unlucky = (number: number): boolean => {
      const met = [...new Set(far.attempts.get(number))];
      return met.length > 1 && far.taken.some((other) => other > number);
    };
    const innocent = dead.filter((number) => !world.marked.has(number) && !mistyped(number) && !unlucky(number));
    if (innocent.length > 0 && !this.hadNoWitness) throw new Error(`innocent: ${innocent}`);
    for (const [number, topic] of world.resultTopics)
      if (topic !== `result/${world.topics[number][4]}`) throw new Error(`misplaced: ${number} on ${topic}`);
    const twice = far.taken.filter((number, i) => this.exactlyOnce.has(number) && far.taken.indexOf(number) < i);
    if (twice.length > 0) throw new Error(`twice: ${twice}`);
  }
}

/** Plays the script of a seed. Returns the invariant that it breaks, with its steps, or null. */
export function playScript(seed: number): Promise<string | null> {
  const random = new Random(seed);
  const kind = KINDS[seed % KINDS.length];
  const flip = (): boolean => random.below(2) === 0;
  const own: Record<typeof kind, Partial<WorldSettings>> = {
    mqtt: { version: flip() ? 4 : 5, session: flip(), batchDelayMs: seed % 3 === 0 ? 100 * (seed % 5) : undefined },
    webhook: { batch: random.pick([1, 1, 8]) },
    spool: {},
    work: { ordered: random.below(3) === 0, workers: random.pick([1, 3]) },
  };
  const settings = { ...own[kind], queue: random.pick(LIMITS) };
  return World.with(kind, settings, async (world) => {
    // Large messages leave memory when they have failed.
    const script = new Script(world, random, seed % 7 === 0 ? 100_000 : 8);
    try {
      await script.play();
      return null;
    } catch (error) {
      const text = error instanceof TypeError ? error.stack : (error as Error).message;
      return [`${text}`, `seed ${seed}, ${kind} ${JSON.stringify(settings)}`, ...script.steps].join('\n  ');
    }
  });
}
