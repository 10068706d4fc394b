// Resolves the topic of each PUBLISH on a connection, by bytes or alias, and caches its clearance (admission/). A
// cached topic costs one byte comparison and one bit; the cache is cleared when permissions or policies change. Topic
// rules: MQTT 5.0 sections 3.3.2.1, 3.3.2.3.4 and 4.7.
import type { Access, Identity } from '../../../auth/auth.ts';
import { hasBytes } from '../../../base/bytes/words.ts';
import { ProtocolError } from '../../../base/errors.ts';
import { BUFFER_BYTES, ENTRY_BYTES, OBJECT_BYTES, textBytes } from '../../../base/flow/ledger.ts';
import type { PublishScan } from '../../../mqtt/codec/publish.ts';
import { readText } from '../../../mqtt/codec/text.ts';
import { PROTOCOL_ERROR, QUOTA_EXCEEDED, TOPIC_NAME_INVALID } from '../../../mqtt/reason.ts';
import { exceedsLevels, isTopicName } from '../../../mqtt/topic.ts';
import type { Clearance, Submitter } from '../../admission/admission.ts';
import type { ClientPolicy, Policies } from '../../policy/policy.ts';
import type { KnownTopic, Route } from '../../router/router.ts';
import type { Core } from '../session.ts';
import { TopicVerdicts, UNKNOWN } from '../verdicts.ts';
import { LONG_CHARACTERS, namesLimit } from '../weight.ts';

/** Topics with a plan that are cached per client; that cache is cleared when full. */
const PLANNED_TOPICS = 256;
/** Above this total cache memory, each client keeps only its newest plan. */
const ALL_BYTES = 32 * 1024 * 1024;

/** A clearance with a plan, and the topic that the plan leads to. */
interface Planned {
  readonly clearance: Clearance;
  readonly topic: KnownTopic;
}

export class NamedTopics implements Submitter {
  readonly identity: Identity;
  readonly access: () => Access;
  readonly absent = false;
  policy: ClientPolicy | null = null;
  /** Decided by its first batch. */
  notified: boolean | undefined = undefined;
  /** The current packet's effective topic and its clearance; valid after resolve() returns true. */
  topic: KnownTopic | null = null;
  clearance: Clearance;
  /** False when the clearance is for this packet alone. */
  lasting = false;
  /** The pending clearance, set when resolve() returns false. */
  waiting: Promise<unknown> | null = null;
  private readonly core: Core;
  private readonly five: boolean;
  private readonly verdicts: TopicVerdicts;
  /** Bytes in the ledger for long topics and aliases. */
  private bytes = 0;
  /** Bytes charged for the current topic, if it is long. */
  private longHeld = 0;
  /** The authorizer version of the cached verdicts. */
  private version = -1;
  private lookedTurn = -1;
  /** The last turn in which a verdict was not cached. */
  private askedTurn = -1;
  private policies: Policies | null = null;
  /** Keyed by the serial of the topic as published. */
  private planned: Map<number, Planned> | null = null;
  private plannedBytes = 0;
  private readonly aliases: (KnownTopic | undefined)[] = [];
  /** An asynchronous verdict applies to the packet that waited for it, even if permissions have since changed. */
  private answered: { readonly name: string; readonly clearance: Clearance } | null = null;

  constructor(core: Core, identity: Identity, access: () => Access, five: boolean) {
    this.core = core;
    this.identity = identity;
    this.access = access;
    this.five = five;
    this.clearance = core.admission.denied;
    this.verdicts = new TopicVerdicts(core.ledger);
  }

  /** Resolves the scanned PUBLISH's topic (`alias` 0 = none). False if a verdict is pending. Throws ProtocolError. */
  resolve(buffer: Buffer, scan: PublishScan, alias: number): boolean {
    if (this.core.turn.number !== this.lookedTurn) this.look();
    const topic = this.name(buffer, scan, alias);
    if (alias > 0) this.core.router.known.keep(topic);
    const known = this.verdicts.get(topic.serial);
    this.lasting = true;
    let goesBy = topic;
    const { admission } = this.core;
    if (known !== UNKNOWN) this.clearance = known === 1 ? admission.allowed : admission.denied;
    else {
      const found = this.clear(topic, scan);
      if (found === null) return false;
      goesBy = found;
    }
    this.answered = null;
    if (goesBy !== this.topic) {
      this.bookMemory(longBytes(goesBy) - this.longHeld);
      this.longHeld = longBytes(goesBy);
      this.topic = goesBy;
    }
    if (alias > 0 && this.aliases[alias] !== topic) this.assign(alias, topic);
    return true;
  }

  /** The topic in buffer[start, end) of the packet after `before`, if it is cached and known to be allowed. */
  next(buffer: Buffer, start: number, end: number, before: KnownTopic): KnownTopic | null {
    const topic = this.core.router.known.find(buffer, start, end, before);
    if (topic === null || this.verdicts.get(topic.serial) !== 1) return null;
    const most = this.core.limits.maxTopicLevels;
    return most > 0 && topic.levels > most ? null : topic;
  }

  /** Whether the topic has a valid cached route. */
  hasRoute({ route }: KnownTopic): boolean {
    return route !== null && route.version === this.core.router.version;
  }

  /** The topic's current route. */
  route(topic: KnownTopic): Route {
    const { router } = this.core;
    let { route } = topic;
    if (route === null || route.version !== router.version) {
      route = router.route(topic.name, topic.transient);
      topic.route = route;
    }
    return route;
  }

  /**
   * Call after each packet. Returns true if it has let go of a transient topic, which would reach the old generation if
   * it were held until the client's next packet.
   */
  done(): boolean {
    if (this.topic?.transient !== true) return false;
    this.bookMemory(-this.longHeld);
    this.longHeld = 0;
    this.topic = null;
    return true;
  }

  /** Call when the connection closes. */
  close(): void {
    this.verdicts.close();
    this.forgetPlans();
    this.bookMemory(-this.bytes);
  }

  // ---- inside

  /** Rights and policies change between turns only. */
  private look(): void {
    this.lookedTurn = this.core.turn.number;
    const { version } = this.access().authorizer;
    const { policies } = this.core;
    if (version === this.version && policies === this.policies) return;
    this.verdicts.clear();
    this.version = version;
    this.forgetPlans();
    if (policies === this.policies) return;
    this.policies = policies;
    this.policy = policies?.of(this.identity) ?? null;
  }

  /** Sets `clearance` for a topic without a cached bit. Returns the effective topic, or null while it is pending. */
  private clear(topic: KnownTopic, scan: PublishScan): KnownTopic | null {
    const cached = this.planned?.get(topic.serial);
    const clearance = cached?.clearance ?? this.ask(topic, scan);
    if (clearance === null) return null;
    this.clearance = clearance;
    if (clearance.plan === null) return topic;
    // The packet is rewritten or inspected, so it must not be forwarded verbatim.
    scan.topicEnd = scan.topicStart;
    return cached?.topic ?? this.effective(topic, clearance.plan.topic);
  }

  private effective(topic: KnownTopic, name: string): KnownTopic {
    if (name === topic.name) return topic;
    const { known } = this.core.router;
    const utf8 = Buffer.from(name);
    return known.find(utf8, 0, utf8.length, null) ?? known.meet(name, utf8, 0, utf8.length);
  }

  private assign(alias: number, topic: KnownTopic): void {
    const before = this.aliases[alias];
    this.bookMemory(topicBytes(topic) - (before === undefined ? 0 : topicBytes(before)));
    this.aliases[alias] = topic; // [MQTT-3.3.2-12]
  }

  /** Accounts for the connection's cached names. Throws ProtocolError if the global limit is exceeded. */
  private bookMemory(bytes: number): void {
    if (bytes === 0) return;
    const { ledger, limits } = this.core;
    const limit = bytes > 0 ? namesLimit(limits) : 0;
    if (limit > 0 && (ledger.of('names') + bytes > limit || ledger.isFull(bytes)))
      throw new ProtocolError(QUOTA_EXCEEDED, 'no memory for one more topic alias or long topic');
    this.bytes += bytes;
    ledger.add('names', bytes);
  }

  private name(buffer: Buffer, scan: PublishScan, alias: number): KnownTopic {
    const { topicStart, topicEnd } = scan;
    if (topicEnd === topicStart) {
      const known = alias > 0 ? this.aliases[alias] : undefined;
      // An empty topic requires a known alias [MQTT-3.3.2-8]; there are no aliases before 5.0.
      if (known === undefined)
        throw new ProtocolError(this.five ? PROTOCOL_ERROR : TOPIC_NAME_INVALID, 'PUBLISH without topic');
      return known;
    }
    const { router, limits } = this.core;
    const most = limits.maxTopicLevels;
    const last = this.topic;
    // The table does not cache long topics, and may have evicted the last one.
    const known =
      router.known.find(buffer, topicStart, topicEnd, last) ??
      (last !== null && equal(last, buffer, topicStart, topicEnd) ? last : null);
    if (known !== null && (most === 0 || known.levels <= most)) return known;
    const text = readText(buffer, topicStart, topicEnd);
    if (!isTopicName(text)) throw new ProtocolError(TOPIC_NAME_INVALID, 'topic name with wildcard'); // [MQTT-3.3.2-2]
    // The two levels of a delay do not count: admission checks the topic behind them.
    if (most > 0 && exceedsLevels(text, text.startsWith('$delayed/') ? most + 2 : most))
      throw new ProtocolError(TOPIC_NAME_INVALID, `topic of more than ${most} levels`);
    return known ?? router.known.meet(text, buffer, topicStart, topicEnd);
  }

  /** Asks the pipeline; null if the verdict is pending. */
  private ask(topic: KnownTopic, scan: PublishScan): Clearance | null {
    const { answered } = this;
    if (answered?.name === topic.name) {
      this.lasting = false;
      return answered.clearance;
    }
    const lasting = this.access().authorizer.everyPublish !== true;
    const clearance = this.core.admission.clear(this, topic.name, scan.qos, scan.retain);
    if (clearance instanceof Promise) {
      // The packet is resolved again when the verdict has come, and must lead to the same serial.
      this.core.router.known.keep(topic);
      this.await(topic, clearance, lasting);
      return null;
    }
    if (lasting) this.remember(topic, clearance);
    this.lasting = lasting;
    return clearance;
  }

  private await(topic: KnownTopic, pending: Promise<Clearance>, lasting: boolean): void {
    const { version } = this;
    this.waiting = pending.then((clearance) => {
      // If permissions changed meanwhile, use the verdict for the waiting packet only.
      if (lasting && this.access().authorizer.version === version) this.remember(topic, clearance);
      else this.answered = { name: topic.name, clearance };
    });
  }

  private remember(topic: KnownTopic, clearance: Clearance): void {
    const { admission, ledger } = this.core;
    if (clearance === admission.allowed || clearance === admission.denied) {
      // Without restrictions, asking again costs less than a larger table, unless it breaks up runs.
      const grows = this.access().authorizer.unrestricted !== true || this.askedTurn === this.lookedTurn;
      this.askedTurn = this.lookedTurn;
      if (!topic.transient) this.verdicts.set(topic.serial, clearance === admission.allowed, grows);
      return;
    }
    if (topic.transient) return;
    if ((this.planned?.size ?? 0) >= PLANNED_TOPICS || ledger.of('caches') > ALL_BYTES) this.forgetPlans();
    const name = clearance.plan?.topic ?? topic.name;
    this.planned ??= new Map();
    const effective = this.effective(topic, name);
    this.core.router.known.keep(effective);
    this.planned.set(topic.serial, { clearance, topic: effective });
    const bytes = ENTRY_BYTES + 3 * OBJECT_BYTES + textBytes(name);
    this.plannedBytes += bytes;
    ledger.add('caches', bytes);
  }

  private forgetPlans(): void {
    this.planned = null;
    this.core.ledger.add('caches', -this.plannedBytes);
    this.plannedBytes = 0;
  }
}

function equal({ raw }: KnownTopic, buffer: Uint8Array, start: number, end: number): boolean {
  return raw.length === end - start && hasBytes(raw, buffer, start);
}

function topicBytes({ name, raw }: KnownTopic): number {
  const rawBytes = raw.length === name.length ? 0 : raw.length;
  return textBytes(name) + rawBytes + 2 * BUFFER_BYTES;
}

/** Short topics are covered by a connection's base cost. */
function longBytes(topic: KnownTopic): number {
  return topic.name.length > LONG_CHARACTERS ? topicBytes(topic) : 0;
}
