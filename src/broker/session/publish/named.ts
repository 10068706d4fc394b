// Resolves and authorizes the topic of each PUBLISH on a connection, by bytes or alias. Made by publish.ts, which calls
// it for every packet. A cached topic costs one byte comparison; verdicts are cached per client and cleared when
// permissions change. Topic rules: MQTT 5.0 sections 3.3.2.1, 3.3.2.3.4 and 4.7.
import type { Access, Identity } from '../../../auth/auth.ts';
import { ProtocolError } from '../../../base/errors.ts';
import { BUFFER_BYTES, textBytes } from '../../../base/ledger.ts';
import type { PublishScan } from '../../../mqtt/codec/publish.ts';
import { readText } from '../../../mqtt/codec/text.ts';
import { PROTOCOL_ERROR, QUOTA_EXCEEDED, TOPIC_NAME_INVALID } from '../../../mqtt/reason.ts';
import { exceedsLevels, isTopicName } from '../../../mqtt/topic.ts';
import type { Policies } from '../../policy/policy.ts';
import type { KnownTopic, Route } from '../../router/router.ts';
import type { Core } from '../session.ts';
import { type Special, Specials } from '../special.ts';
import { TopicVerdicts, UNKNOWN } from '../verdicts.ts';
import { LONG_CHARACTERS, namesLimit } from '../weight.ts';

export class NamedTopics {
  /** The current packet's topic, and whether the client may publish to it; valid after resolve() returns true. */
  topic: KnownTopic | null = null;
  allowed = false;
  /** False when the verdict is for this packet alone. */
  lasting = false;
  /**
   * Set if a policy applies to this topic; `allowed` is then false, to keep it off the normal path. Valid only while
   * `allowed` is false.
   */
  special: Special | null = null;
  /** The pending verdict, set when resolve() returns false. */
  waiting: Promise<boolean> | null = null;
  private readonly core: Core;
  private readonly identity: Identity;
  private readonly access: () => Access;
  private readonly five: boolean;
  private readonly verdicts: TopicVerdicts;
  /** Bytes in the ledger for long topics and aliases. */
  private bytes = 0;
  /** Bytes charged for the current topic, if it is long. */
  private longHeld = 0;
  /** The authorizer version of the cached verdicts. */
  private version = -1;
  private lookedTurn = -1;
  private policies: Policies | null = null;
  /** null: no topic of this client is special. */
  private specials: Specials | null = null;
  private readonly aliases: (KnownTopic | undefined)[] = [];
  /** An asynchronous verdict applies to the packet that waited for it, even if permissions have since changed. */
  private answered: { readonly name: string; readonly allowed: boolean } | null = null;

  constructor(core: Core, identity: Identity, access: () => Access, five: boolean) {
    this.core = core;
    this.identity = identity;
    this.access = access;
    this.five = five;
    this.verdicts = new TopicVerdicts(core.ledger);
  }

  /** Resolves the scanned PUBLISH's topic (`alias` 0 = none). False if a verdict is pending. Throws ProtocolError. */
  resolve(buffer: Buffer, scan: PublishScan, alias: number): boolean {
    if (this.core.turn.number !== this.lookedTurn) this.look();
    const topic = this.name(buffer, scan, alias);
    const known = this.verdicts.get(topic.serial);
    this.lasting = true;
    let goesBy = topic;
    if (known === 1) this.allowed = true;
    else {
      const found = this.judge(topic, scan, known);
      if (found === null) return false;
      goesBy = found;
    }
    this.answered = null;
    if (goesBy !== this.topic) {
      this.hold(longBytes(goesBy) - this.longHeld);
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
      route = router.route(topic.name);
      topic.route = route;
    }
    return route;
  }

  /** Call when the connection closes. */
  close(): void {
    this.verdicts.close();
    this.specials?.clear();
    this.hold(-this.bytes);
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
    this.specials?.clear();
    if (policies === this.policies) return;
    this.policies = policies;
    const policy = policies?.of(this.identity) ?? null;
    this.specials = policy === null ? null : new Specials(this.core, policy);
  }

  /**
   * Slow path for topics not cached as allowed. Sets `allowed` or `special` and returns the effective topic, or null if
   * a verdict is pending.
   */
  private judge(topic: KnownTopic, scan: PublishScan, known: number): KnownTopic | null {
    const special = this.specials?.of(topic) ?? null;
    this.special = special;
    if (special === null) {
      if (known !== UNKNOWN) this.allowed = known === 1;
      else if (!this.ask(topic, scan, null)) return null;
      return topic;
    }
    if (special.allowed !== null) special.may = special.allowed;
    // A topic that the policy refuses needs no permission check.
    else if (special.plan.refusal === 0 && !this.ask(special.topic, scan, special)) return null;
    this.allowed = false;
    // The packet is rewritten or inspected, so it must not be forwarded verbatim.
    scan.topicEnd = scan.topicStart;
    return special.topic;
  }

  private assign(alias: number, topic: KnownTopic): void {
    const before = this.aliases[alias];
    this.hold(topicBytes(topic) - (before === undefined ? 0 : topicBytes(before)));
    this.aliases[alias] = topic; // [MQTT-3.3.2-12]
  }

  /** Accounts for the connection's cached names. Throws ProtocolError if the global limit is exceeded. */
  private hold(bytes: number): void {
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
    if (most > 0 && exceedsLevels(text, most))
      throw new ProtocolError(TOPIC_NAME_INVALID, `topic of more than ${most} levels`);
    return router.known.add(text, buffer, topicStart, topicEnd);
  }

  /**
   * Calls the authorizer; returns false if the verdict is pending.
   * @param special if set, caches the verdict instead of this client's table
   */
  private ask(topic: KnownTopic, scan: PublishScan, special: Special | null): boolean {
    const { answered } = this;
    if (answered?.name === topic.name) {
      this.settle(answered.allowed, special);
      this.lasting = false;
      return true;
    }
    const { authorizer } = this.access();
    const verdict = authorizer.publish(this.identity, topic.name, scan.qos, scan.retain);
    const lasting = authorizer.everyPublish !== true;
    if (typeof verdict === 'boolean') {
      if (lasting) this.remember(topic, special, verdict);
      this.lasting = lasting;
      this.settle(verdict, special);
      return true;
    }
    const { version } = this;
    this.waiting = verdict.then((allowed) => {
      // If permissions changed meanwhile, use the verdict for the waiting packet only.
      if (lasting && this.access().authorizer.version === version) this.remember(topic, special, allowed);
      else this.answered = { name: topic.name, allowed };
      return allowed;
    });
    return false;
  }

  private remember({ serial }: KnownTopic, special: Special | null, allowed: boolean): void {
    if (special === null) this.verdicts.set(serial, allowed);
    else special.allowed = allowed;
  }

  /** Sets the verdict for the current packet. */
  private settle(allowed: boolean, special: Special | null): void {
    if (special === null) this.allowed = allowed;
    else special.may = allowed;
  }
}

function equal(topic: KnownTopic, buffer: Uint8Array, start: number, end: number): boolean {
  const { utf8 } = topic;
  const bytes = end - start;
  if (utf8.length !== bytes) return false;
  for (let i = bytes - 1; i >= 0; i--) if (utf8[i] !== buffer[start + i]) return false;
  return true;
}

function topicBytes({ name, utf8 }: KnownTopic): number {
  return textBytes(name) + utf8.length + 2 * BUFFER_BYTES;
}

/** Short topics are covered by a connection's base cost. */
function longBytes(topic: KnownTopic): number {
  return topic.name.length > LONG_CHARACTERS ? topicBytes(topic) : 0;
}
