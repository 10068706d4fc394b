// A running rule: one broker receiver per filter, which takes each message through `where`, `changed` and `throttle` to
// output.ts. While a receiver may refuse messages, the rule works out its results before the input goes to anybody, so
// that an input which has to come again is refused undelivered.

import type { DropCause } from '../../base/drops.ts';
import type { Broker, LocalClient, LocalReceiver, LocalSubscription } from '../../broker/broker.ts';
import type { Origin, Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { propertiesMemory } from '../../mqtt/property.ts';
import { type AlarmParts, Alarms } from './alarms.ts';
import { type Chain, LONGEST_CHAIN } from './chain.ts';
import type { CompiledRule, RuleSource } from './compiler.ts';
import { RuleCounts } from './counts.ts';
import { ItemTally, topicIn } from './items.ts';
import { NOBODY, type OutputParts, type ResultContent, type ResultSource, RuleOutput } from './output.ts';
import { type ChangedValue, Changes, TopicThrottle } from './pace.ts';
import type { RuleOptions, RuleStatus } from './rules.ts';
import type { Silences } from './silence.ts';
import { failureText, type ItemOutcome, type SplitInput, split } from './split.ts';
import { type RuleInput, Transform } from './transform.ts';

export interface RuleParts extends OutputParts, AlarmParts {
  readonly broker: Pick<Broker, 'attach'>;
}

interface Throttled extends ResultContent {
  readonly source: ResultSource;
  readonly tally: ItemTally | null;
  readonly bytes: number;
}

export class RunningRule {
  readonly options: RuleOptions;
  /** Set once a rule with `silent_for` has started. */
  alarms: Alarms | null = null;
  private readonly rule: CompiledRule;
  private readonly parts: RuleParts;
  private transform: Transform;
  /** True while the result in `transform` is being sent: a receiver may feed this rule again meanwhile. */
  private sending = false;
  private readonly counts: RuleCounts;
  private readonly changes: Changes | null;
  private readonly throttle: TopicThrottle<Throttled> | null;
  private readonly output: RuleOutput;
  private client: LocalClient | null = null;
  private readonly subscriptions: LocalSubscription[] = [];
  private readonly taps: (() => void)[] = [];
  private lastChain: Chain | null = null;

  constructor(rule: CompiledRule, parts: RuleParts) {
    const { options } = rule;
    this.options = options;
    this.rule = rule;
    this.parts = parts;
    this.transform = new Transform(rule, () => parts.clock.now());
    this.counts = new RuleCounts(options, parts);
    this.changes = rule.changed === null ? null : new Changes(options.by);
    this.throttle =
      options.throttleMs > 0
        ? new TopicThrottle(options.throttleMs, parts.clock, (kept) => this.sendLater(kept))
        : null;
    this.output = new RuleOutput(options, parts, this.counts, this.changes);
  }

  /**
   * Subscribes. A message that matches several filters is handled only by the first.
   * @param earlier the watched topics of the rule that this one replaces
   */
  start(earlier: Silences | null = null): void {
    const { parts, rule, options } = this;
    if (options.silentForMs > 0) this.alarms = new Alarms(rule, parts, this.counts, this.output, earlier);
    this.alarms?.start();
    const clientId = `rule-in:${options.name}`;
    const client = parts.broker.attach({ clientId, username: null, kind: 'api', bridge: null, trusted: true });
    this.client = client;
    for (const source of rule.sources) {
      if (source.bridge !== null) {
        this.taps.push(parts.targets.tap(source.bridge, (...message) => this.tapped(source, ...message)));
        continue;
      }
      const receiver: LocalReceiver = {
        costly: true,
        refusal: (publication, qos) => (parts.targets.mayRefuse() ? this.refusal(source, publication, qos) : null),
        receive: (publication, qos) => this.receive(source, publication, qos),
      };
      const subscription: LocalSubscription = { topicFilter: source.filter, qos: 2, receiver, retainHandling: 2 };
      this.subscriptions.push(subscription);
      client.subscribe(subscription);
    }
  }

  /** Sends pending messages first. */
  stop(): void {
    for (const subscription of this.subscriptions) this.client?.unsubscribe(subscription);
    for (const end of this.taps) end();
    this.releaseThrottled();
    this.alarms?.stop();
    this.output.flush();
    this.client?.close();
    this.client = null;
  }

  releaseThrottled(): void {
    this.throttle?.stop();
  }

  /** Memory of what `changed`, `throttle` and `silent_for` keep. */
  get bytes(): number {
    return (this.changes?.bytes ?? 0) + (this.throttle?.bytes ?? 0) + (this.alarms?.silences.bytes ?? 0);
  }

  status(): RuleStatus {
    const { name, enable, from, to } = this.options;
    const silences = this.alarms?.silences;
    const topics = silences && { watched: silences.size, silent: silences.silentCount };
    return { name, enabled: enable, from, to, ...this.counts.status(), ...topics };
  }

  private receive(source: RuleSource, publication: Publication, qos: Qos): void {
    const { origin } = publication;
    if (!this.isFirst(source, publication.topic)) return;
    const chain = this.chainOf(origin, publication.topic);
    if (chain === null) return;
    this.take(source, publication, qos, origin, chain, publication);
  }

  private isFirst(source: RuleSource, topic: string): boolean {
    const { sources } = this.rule;
    return sources.length === 1 || sources.find((one) => one.takes(topic)) === source;
  }

  /** Why a result of the message would be refused; null if none would. Counts and changes nothing. */
  private refusal(source: RuleSource, input: Publication, qos: Qos): DropCause | null {
    if (this.alarms !== null) return null;
    const { chains } = this.parts;
    const { origin } = input;
    const chain = chains.extend(chains.passedBy(origin) ?? [], this.options.name);
    if (chain === null || !this.isFirst(source, input.topic)) return null;
    if (this.sending) this.replaceTransform();
    const { transform, output } = this;
    const outQos = this.options.qos ?? qos;
    if (this.rule.each !== null) return this.itemRefusal({ source, input, qos, origin }, chain, outQos);
    if (this.throttle?.holds(input.topic)) return null;
    if (transform.run(source, input, qos, origin.clientId, origin.username) !== 'passed') return null;
    if (!this.wouldDiffer(input.topic, transform.changedValue())) return null;
    return output.refusal(this.resultOf(input), chain, outQos);
  }

  private itemRefusal(message: SplitInput, chain: Chain, qos: Qos): DropCause | null {
    const { chains } = this.parts;
    const firstRefusal = (items: readonly ItemOutcome[]): DropCause | null => {
      for (const item of items) {
        if (item.outcome !== 'passed' || this.throttle?.holds(item.state)) continue;
        const refusal = this.wouldDiffer(item.state, item.changed) ? this.output.refusal(item, chain, qos) : null;
        if (refusal !== null) return refusal;
      }
      return null;
    };
    return chains.within((chains.tally ?? new ItemTally()).draft(), () => this.withItems(message, firstRefusal));
  }

  private wouldDiffer(from: string, value: ChangedValue | null): boolean {
    return this.changes === null || (value !== null && this.changes.differs(from, value, false));
  }

  private tapped(
    source: RuleSource,
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    qos: Qos,
    retain: boolean,
  ): void {
    const chain = this.chainOf(NOBODY, topic);
    if (chain === null) return;
    const input = { topic, buffer: bytes, payloadStart: start, payloadEnd: end, retain, properties: null };
    this.take(source, input, qos, NOBODY, chain, null);
  }

  /** The chain for the output; null if the message has already passed this rule, or too many rules. */
  private chainOf(origin: Origin, topic: string): Chain | null {
    const { chains, warn } = this.parts;
    const before = chains.passedBy(origin);
    if (before === null) {
      this.lastChain ??= chains.extend([], this.options.name);
      return this.lastChain;
    }
    const { name } = this.options;
    // A rule ignores its own output; this is normal and not reported as a loop.
    if (before.at(-1) === name) return null;
    const chain = chains.extend(before, name);
    if (chain !== null) return chain;
    this.counts.matched.value++;
    this.counts.drop('loop', topic, origin);
    warn('warn', 'RULE-LOOP', { rule: name, topic, rules: [...before, name], most: LONGEST_CHAIN });
    return null;
  }

  private take(
    source: RuleSource,
    input: RuleInput,
    qos: Qos,
    origin: Origin,
    chain: Chain,
    publication: Publication | null,
  ): void {
    const provenance = publication && this.parts.provenances.of(publication, chain.names.length > 1);
    if (this.alarms !== null) {
      this.alarms.take({ input, qos, origin, chain, provenance }, publication?.trail ?? null);
      return;
    }
    const results = { chain, qos: this.options.qos ?? qos, provenance };
    if (this.sending) this.replaceTransform();
    if (this.rule.each !== null) this.takeItems({ source, input, qos, origin }, results, publication);
    else this.takeWhole({ source, input, qos, origin }, results, publication);
  }

  private takeWhole(
    { source, input, qos, origin }: SplitInput,
    results: ResultSource,
    publication: Publication | null,
  ): void {
    const { transform, counts } = this;
    const from = input.topic;
    counts.matched.value++;
    const outcome = transform.run(source, input, qos, origin.clientId, origin.username);
    if (outcome !== 'passed') {
      if (outcome === 'error') counts.fail(from, origin, transform.error);
      else counts.drop(outcome, from, origin);
      return;
    }
    if (this.changes !== null) {
      const value = transform.changedValue();
      if (value === null) {
        counts.fail(from, origin, transform.error);
        return;
      }
      if (!this.changes.differs(from, value)) {
        counts.drop('unchanged', from, origin);
        return;
      }
    }
    counts.noteNulls(from, transform.nulls());
    this.sending = true;
    this.pass(this.resultOf(input), results, origin, publication);
    this.sending = false;
  }

  private takeItems(message: SplitInput, results: ResultSource, publication: Publication | null): void {
    const { counts, output } = this;
    const { origin, input } = message;
    this.withItems(message, (items) => {
      counts.matched.value += items.length;
      output.beginItems();
      for (const item of items) {
        if (item.outcome === 'error') counts.fail(input.topic, origin, failureText(item));
        else if (item.outcome !== 'passed') counts.drop(item.outcome, input.topic, origin);
        else if (item.changed !== null && this.changes?.differs(item.state, item.changed) === false)
          counts.drop('unchanged', input.topic, origin);
        else {
          counts.noteNulls(input.topic, item.nulls);
          this.pass(item, results, origin, publication);
        }
      }
      output.endItems();
    });
  }

  /** Splits a message. What later rules make of the results of `use` counts as made of the same original message. */
  private withItems<T>(message: SplitInput, use: (items: readonly ItemOutcome[]) => T): T {
    const { chains } = this.parts;
    const tally = chains.tally ?? new ItemTally();
    const items = split(this.rule, this.transform, message, tally.of(this.options.name));
    return chains.within(tally, () => use(items));
  }

  private replaceTransform(): void {
    this.transform = new Transform(this.rule, () => this.parts.clock.now());
    this.sending = false;
  }

  /** Sends a result, or gives the throttle a copy if its interval is running. */
  private pass(result: ResultContent, source: ResultSource, origin: Origin, publication: Publication | null): void {
    const { state, topic, payload, properties } = result;
    if (this.throttle === null || this.throttle.allows(state)) {
      this.output.send(result, source, publication);
      return;
    }
    const { tally } = this.parts.chains;
    const bytes = state.length + topic.length + payload.length + propertiesMemory(properties);
    const kept = { state, topic, payload: new Uint8Array(payload), properties, source, tally, bytes };
    if (this.throttle.keep(state, kept)) this.counts.drop('throttled', topicIn(state), origin);
    else {
      this.counts.held.value++;
      publication?.trail?.note('kept until its interval has passed');
    }
  }

  private sendLater(kept: Throttled): void {
    const { turn, chains } = this.parts;
    this.counts.held.value--;
    turn.enter();
    chains.within(kept.tally, () => this.output.send(kept, kept.source, null));
    turn.leave();
  }

  /** What `transform` has made of the input. If `set` replaces the payload, the properties describe it as JSON. */
  private resultOf({ topic: state, properties: own }: RuleInput): ResultContent {
    const { topic, payload } = this.transform;
    const isSame = own === null || this.rule.set.length === 0;
    const properties = isSame ? own : { ...own, payloadFormatIndicator: 1, contentType: 'application/json' };
    return { state, topic, payload, properties };
  }
}
