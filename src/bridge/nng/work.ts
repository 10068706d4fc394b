// Acknowledged work: queues the messages of a req bridge's `work` rules as jobs, and publishes the replies to them.
//
//   rules (forward.ts) -> queue -> dispatcher -> workers.ts -> reply -> result (results.ts)
//
// A job is delivered when its result is accepted, which is committed together with its removal. A reply that cannot be
// published is kept, and the next attempt publishes it without asking a worker again.

import type { Flushable } from '../../base/flow/turn.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import type { LocalClient } from '../../broker/broker.ts';
import { type Publication, UNHURRIED } from '../../mqtt/message.ts';
import { failureText, type PublishOutcome, UNHEARD } from '../../mqtt/outcome.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Delivery, DispatchTarget } from '../../queue/delivery.ts';
import { Dispatcher } from '../../queue/dispatcher.ts';
import {
  type Entry,
  type Envelope,
  limitsOf,
  type Queue,
  type QueueDrop,
  type QueueLimits,
  type QueueUser,
  type Shedding,
} from '../../queue/queue.ts';
import type { DriverSocket, PipeView } from '../../sp/sp.ts';
import type { ReqBridgeOptions, RuleView, Waiting } from '../bridge.ts';
import { serialIn } from '../mqtt/stamps.ts';
import { type Forwarding, type ForwardRule, ForwardRules } from './forward.ts';
import { type BridgeParts, type PeerWatcher, queueName, type SpLink } from './link.ts';
import { QueuedFrames } from './outgoing.ts';
import { type ResultRule, ResultTopics } from './results.ts';
import { joinFrame } from './rules.ts';
import { WorkerPool } from './workers.ts';

const WINDOW = 16;
const ATTEMPTS = 3;
const TIMEOUT_MS = 60_000;
/** Published results whose commit or receivers are awaited, from which no more work is handed out. */
const MOST_HELD = 4096;
/** In a full store, results may together exceed the room that their jobs free by this much. */
const OVERDRAFT_BYTES = 1024 * 1024;
/** With `order = topic` no later job may be a witness. These rejections of a result outlast an edit of the rights. */
const ORDERED_REJECTIONS = 8;
const WARN_EVERY_MS = 1000;
/** No other job waits in the backlog. */
const CONFLATED_ONLY: Shedding = { maxBytes: 0, dropsNewest: false, reason: 'overflow' };

export class NngWork implements Forwarding, QueueUser, PeerWatcher, DispatchTarget, Flushable {
  options: ReqBridgeOptions;
  dirty = false;
  private readonly parts: BridgeParts;
  readonly link: SpLink;
  private readonly warn: Log;
  readonly queue: Queue;
  private readonly dispatcher: Dispatcher;
  private readonly workers: WorkerPool;
  private readonly rules: ForwardRules;
  private readonly frames: QueuedFrames;
  private readonly replies = new WeakMap<Entry, Buffer>();
  private resultTopics = new ResultTopics([]);
  private client: LocalClient | null = null;
  /** null before attach() and after quiet(). */
  private socket: DriverSocket | null = null;
  private heldCount = 0;
  /** By priority, the last job that need not wait for its commit any more; null while a commit is awaited. */
  private committed: readonly number[] | null = [];
  /** Since the last commit that was asked for. */
  private gotJobWithoutId = false;
  /** Since the store is full: the size of the results, less that of their jobs. */
  private overdraftBytes = 0;
  private readonly released = (): void => {
    if (this.heldCount-- === MOST_HELD) this.readable();
  };

  constructor(options: ReqBridgeOptions, parts: BridgeParts, link: SpLink) {
    this.options = options;
    this.parts = parts;
    this.link = link;
    this.frames = new QueuedFrames(parts);
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    this.queue = parts.queues.open(queueName(options), queueLimits(options));
    this.dispatcher = new Dispatcher(this.queue, this, parts.clock);
    this.workers = new WorkerPool(this.queue.name, this.dispatcher, parts, {
      replied: (delivery, reply) => this.replied(delivery, reply),
      room: () => this.readable(),
    });
    this.rules = new ForwardRules(this, parts);
  }

  start(client: LocalClient): void {
    const { work = [] } = this.options;
    const topics = new ResultTopics(work);
    this.client = client;
    this.queue.user ??= this;
    this.resultTopics = topics;
    this.rules.subscribe(
      client,
      work.map((rule) => ({ ...rule, qos: 2, retain: 'any', note: topics.noteOf(rule) })),
    );
  }

  /** Takes the queue over from the bridge's previous instance, which has stopped. */
  adopt(): void {
    this.queue.user = this;
  }

  attach(socket: DriverSocket): void {
    this.socket = socket;
    socket.onRoom(() => this.readable());
    this.configureWorkers();
    this.dispatcher.start();
  }

  change(options: ReqBridgeOptions): void {
    this.options = options;
    this.queue.limits = queueLimits(options);
    if (this.client !== null) this.start(this.client);
    if (this.socket !== null) this.configureWorkers();
    this.dispatcher.retryNow(true);
    this.readable();
  }

  /** Takes no more messages. */
  leave(): void {
    this.rules.unsubscribe();
  }

  /** Starts no more jobs. */
  quiet(): void {
    this.socket = null;
  }

  get busy(): boolean {
    return this.workers.busy || (!this.stores && this.socket !== null && this.queue.depth > 0);
  }

  /** Unfinished jobs go back to the queue. */
  stop(): void {
    this.dispatcher.stop();
    this.workers.stop();
    this.socket = null;
    this.client = null;
    this.queue.online = false;
    if (this.queue.user === this) this.queue.user = null;
  }

  views(): RuleView[] {
    return this.rules.views();
  }

  waiting(): Waiting {
    const { length, depth, bytes } = this.queue;
    return { frames: length, bytes, spooled: depth };
  }

  describe(): string[] {
    const rules = (this.options.work ?? []).filter((rule) => rule.enable);
    return rules.map(({ localTopic, resultTopic }) => `${localTopic} -> work -> ${resultTopic || '(no result)'}`);
  }

  peerUp(pipe: PipeView | null): void {
    if (pipe === null || this.socket === null) return;
    this.workers.add(pipe);
    this.queue.online = true;
    this.readable();
  }

  peerDown(pipe: PipeView): void {
    this.workers.remove(pipe);
    if (this.link.present.length === 0) this.queue.online = false;
    this.readable();
  }

  silenceChanged(): void {
    this.workers.dissolveLines();
    this.queue.online = this.link.present.length > 0;
    this.readable();
  }

  private configureWorkers(): void {
    const { window, workTimeoutMs } = this.options;
    // A job that waits inside a worker can no longer be replaced.
    this.workers.configure(window || WINDOW, window || 1, workTimeoutMs ?? TIMEOUT_MS);
    this.workers.useAffinity(this.options.affinity === 'topic');
  }

  // ---- into the queue

  get stores(): boolean {
    return this.queue.durable;
  }

  get accepting(): boolean {
    return this.queue.accepting;
  }

  forward(rule: ForwardRule, from: Publication, qos: Qos): void {
    const { queue } = this;
    const { envelope, conflate } = rule;
    if (conflate) {
      if (!queue.appendToBacklog(from.message(), envelope, true, CONFLATED_ONLY)) return;
    } else if ((qos > 0 ? queue.offer(from, envelope) : queue.append(from.message(), envelope)) !== 'queued') return;
    from.trail?.note('queued for a worker');
    this.gotJobWithoutId ||= !rule.outgoing.hasJobId;
    if (this.gotJobWithoutId && this.committed === null) this.commit();
    if (queue.online) this.readable();
  }

  dropped(reason: QueueDrop, count: number, envelope: Envelope | null): void {
    this.rules.dropped(reason, count, envelope, this.queue.bytes);
  }

  /** Jobs are handed out at the end of the turn, for all that has happened in it. */
  readable(): void {
    this.parts.turn.touch(this);
  }

  flush(): void {
    this.dispatcher.pump();
    if (this.socket !== null) this.workers.serveLines();
  }

  // ---- from the dispatcher

  get attempts(): number {
    return (this.options.maxAttempts ?? ATTEMPTS) || Number.POSITIVE_INFINITY;
  }

  get strictOrder(): boolean {
    return this.options.order === 'topic' || this.options.affinity === 'topic';
  }

  keyOf({ message }: Entry): string | null {
    return this.strictOrder ? message.topic : null;
  }

  accepts(entry: Entry, together: number): boolean {
    if (this.socket === null || this.heldCount >= MOST_HELD || this.awaitsCommit(entry)) return false;
    return this.workers.hasRoomFor(entry, together) || this.replies.has(entry);
  }

  /**
   * A QoS 2 job with an id is stored before it leaves: after a crash its publisher would repeat it, and it would get
   * another id. A disk that fails ends the wait, or it would hold up all other jobs.
   */
  private awaitsCommit(entry: Entry): boolean {
    if (entry.message.qos < 2 || this.queue.isCommitted(entry) || serialIn(entry.label) === null) return false;
    if (this.committed === null) return true;
    if (entry.sequence <= (this.committed[entry.priority] ?? 0)) return false;
    this.commit();
    return this.committed === null;
  }

  private commit(): void {
    const sequences = this.queue.lastSequences();
    const stored = (): void => {
      this.committed = sequences;
      this.readable();
    };
    // A shared commit spares the flash, but a job of another rule that waits behind must not pay for that.
    const isShared = !this.gotJobWithoutId;
    this.gotJobWithoutId = false;
    this.committed = null;
    this.queue.whenStored(stored, true, isShared);
  }

  send(delivery: Delivery, together: number): boolean {
    const { entry } = delivery;
    const reply = this.replies.get(entry);
    if (reply !== undefined) {
      this.complete(delivery, reply);
      return true;
    }
    return this.socket !== null && this.workers.send(this.socket, delivery, together, () => this.requestOf(entry));
  }

  private requestOf(entry: Entry): Uint8Array {
    const { head, bytes, start, end } = this.frames.of(entry, this.rules.list[0]?.outgoing ?? null);
    return head.length === 0 && end - start === bytes.length ? bytes : joinFrame(head, bytes, start, end);
  }

  cancel(): void {
    this.workers.cancel();
  }

  // ---- results

  private replied(delivery: Delivery, reply: Uint8Array | null): void {
    const { entry, state } = delivery;
    if (state === 'sent' && reply === null)
      this.dispatcher.failed(delivery, 'rejected', 'the reply is larger than recv_max_size', { certain: true });
    else if (state === 'sent' && reply !== null) this.complete(delivery, reply);
    else if (reply !== null && !this.replies.has(entry)) {
      // It has timed out, and waits for its next attempt.
      this.replies.set(entry, Buffer.from(reply));
      this.dispatcher.retryNow(false);
    }
  }

  /** Publishes the result, if there is one, and reports the outcome. */
  private complete(delivery: Delivery, reply: Uint8Array): void {
    const { entry } = delivery;
    const result = reply.length === 0 ? undefined : this.resultTopics.of(entry);
    if (result === null) {
      this.queue.deadLetter(entry, 'its rule has been removed, so its result has no topic');
      return;
    }
    const topic = result?.of(entry.message.topic) ?? '';
    let outcome = UNHEARD as PublishOutcome;
    this.parts.turn.enter();
    if (result === undefined || topic === '') this.dispatcher.delivered(delivery);
    else
      this.dispatcher.deliveredWith(delivery, () => {
        outcome = this.publish(entry, topic, result.rule, reply);
        return outcome.kind === 'accepted';
      });
    if (outcome.kind === 'accepted') {
      this.rules.forwarded(entry);
      if (outcome.hold?.open === true) {
        this.heldCount++;
        outcome.hold.whenDone(this.released);
      }
    } else {
      if (!this.replies.has(entry)) this.replies.set(entry, Buffer.from(reply));
      if (outcome.kind === 'rejected') this.parts.metrics.drops.markKept(outcome.reason);
      if (outcome.kind === 'rejected' || outcome.ready === null)
        this.warn('warn', 'NNG-RESULT', {
          bridge: this.options.name,
          topic: entry.message.topic,
          reason: outcome.reason,
        });
      const certain =
        outcome.kind === 'rejected' && this.strictOrder && delivery.history.failures >= ORDERED_REJECTIONS;
      const failure = outcome.kind === 'rejected' ? 'rejected' : 'busy';
      this.dispatcher.failed(delivery, failure, `its result was rejected: ${failureText(outcome)}`, { certain });
    }
    this.parts.turn.leave();
  }

  private publish({ message }: Entry, topic: string, rule: ResultRule, reply: Uint8Array): PublishOutcome {
    const { client } = this;
    if (client === null) return UNHEARD;
    const { resultQos, resultRetain } = rule;
    const correlationData = message.properties?.correlationData;
    const properties = correlationData === undefined ? null : { correlationData };
    const delayMs = this.heldCount < MOST_HELD / 2 ? UNHURRIED : 0;
    const outcome = client.publish(topic, reply, 0, reply.length, resultQos, resultRetain, properties, delayMs);
    if (outcome.kind !== 'later' || outcome.reason !== 'store-full') {
      this.overdraftBytes = 0;
      return outcome;
    }
    // Only results make room for more, so one may use the room that its job frees.
    const freedBytes = this.parts.journal?.writing === false ? 0 : message.topic.length + message.payloadBytes;
    const overdraftBytes = this.overdraftBytes + topic.length + reply.length - freedBytes;
    if (overdraftBytes > OVERDRAFT_BYTES) return outcome;
    this.overdraftBytes = overdraftBytes;
    return client.publish(topic, reply, 0, reply.length, resultQos, resultRetain, properties, 0, true);
  }
}

/** Work is never dropped to make room, unless the `queue` block says so. */
function queueLimits({ queue }: ReqBridgeOptions): QueueLimits {
  return limitsOf(queue, { withTaken: true, overflow: 'block', atShare: 'refuse' });
}
