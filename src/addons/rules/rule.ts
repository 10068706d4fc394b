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
import { asReading, isClearing, isRetainedAgain, type Provenance } from './repeats.ts';
import type { RuleOptions, RuleStatus } from './rules.ts';
import { samplesOf } from './samples.ts';
import type { Silences } from './silence.ts';
import { failureText, type ItemOutcome, type SplitInput, split } from './split.ts';
import { failedRow, type RuleInput, Transform } from './transform.ts';

export interface RuleParts extends OutputParts, AlarmParts {
  readonly broker: Pick<Broker, 'attach'>;
}

/** A message that was refused for lack of room, or what rules would have made of it. */
export interface RefusedMessage extends Omit<SplitInput, 'source'> {
  /** The rules that have made it. */
  readonly passed: readonly string[];
  readonly provenance: Provenance;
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
    if (this.needsProvenance) parts.provenances.watchers++;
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
    if (this.client !== null && this.needsProvenance) this.parts.provenances.watchers--;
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

  /** Counts it as a sign of life. Returns the results that it would have published, and changes nothing else. */
  takeRefused({ input, qos, origin, passed, provenance }: RefusedMessage): RefusedMessage[] {
    const source = this.client === null ? undefined : this.rule.sources.find((one) => one.takes(input.topic));
    const chain = source && this.parts.chains.extend(passed, this.options.name);
    if (!chain) return [];
    this.alarms?.take({ input, qos, origin, chain, provenance, isRefused: true }, null);
    if (this.alarms !== null || !this.output.publishes) return [];
    const { retain } = this.options;
    return this.wouldSend({ source, input, qos, origin }).map(({ topic, payload, properties }) => ({
      input: { topic, buffer: payload, payloadStart: 0, payloadEnd: payload.length, retain, properties },
      qos: this.options.qos ?? qos,
      origin,
      passed: chain.names,
      provenance,
    }));
  }

  private get needsProvenance(): boolean {
    return this.options.silentForMs > 0 || this.options.toTable !== '';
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
    const message = { source, input, qos, origin };
    return chains.within((chains.tally ?? new ItemTally()).draft(), () => {
      for (const result of this.wouldSend(message)) {
        const refusal = this.output.refusal(result, chain, this.options.qos ?? qos);
        if (refusal !== null) return refusal;
      }
      return null;
    });
  }

  /** The results that would leave at once. Call it within a draft tally. */
  private wouldSend(message: SplitInput): ResultContent[] {
    if (this.sending) this.replaceTransform();
    const { transform, rule } = this;
    const { source, qos, origin } = message;
    const isDue = (state: string, changed: ChangedValue | null): boolean =>
      this.throttle?.holds(state) !== true && this.wouldDiffer(state, changed);
    return (samplesOf(rule, message.input) ?? [message.input]).flatMap((input): ResultContent[] => {
      if (rule.each !== null)
        return this.withItems({ ...message, input }, (items) =>
          items.flatMap((item) => {
            if (item.outcome === 'passed') return isDue(item.state, item.changed) ? [item] : [];
            return item.isUnread === true ? (this.failureOf(input, item.error) ?? []) : [];
          }),
        );
      const outcome = transform.run(source, input, qos, origin.clientId, origin.username);
      if (outcome === 'error' && transform.isUnread) return [this.failureOf(input, transform.error) ?? []].flat();
      if (outcome !== 'passed') return [];
      const result = this.resultOf(source, input);
      // Copy: the next sample reuses the buffer.
      const payload = rule.set.length === 0 ? result.payload : new Uint8Array(result.payload);
      return isDue(result.state, transform.changedValue()) ? [{ ...result, payload }] : [];
    });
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
    const noReading = this.options.toTable === '' ? null : this.whyNoReading(input, origin, provenance);
    if (noReading !== null) {
      this.counts.matched.value++;
      this.counts.drop(noReading, input.topic, origin);
      return;
    }
    const results = { chain, qos: this.options.qos ?? qos, provenance };
    const samples = samplesOf(this.rule, input);
    if (samples === null || samples.length === 1)
      this.takeSample({ source, input: samples?.[0] ?? input, qos, origin }, results, publication);
    else this.takeSamples({ source, input, qos, origin }, samples, results, publication);
  }

  private whyNoReading(input: RuleInput, origin: Origin, provenance: Provenance): DropCause | null {
    if (isRetainedAgain(provenance)) return 'refetched';
    return this.rule.readsFields && isClearing(input, origin, provenance) ? 'cleared' : null;
  }

  /** Like items, the samples of a message count together against the limits of later rules. */
  private takeSamples(
    message: SplitInput,
    samples: readonly RuleInput[],
    results: ResultSource,
    publication: Publication | null,
  ): void {
    const { chains } = this.parts;
    chains.within(chains.tally ?? new ItemTally(), () => {
      for (const input of samples) this.takeSample({ ...message, input }, results, publication);
    });
  }

  private takeSample(message: SplitInput, results: ResultSource, publication: Publication | null): void {
    if (this.sending) this.replaceTransform();
    if (this.rule.each !== null) this.takeItems(message, results, publication);
    else this.takeWhole(message, results, publication);
  }

  private takeWhole(message: SplitInput, results: ResultSource, publication: Publication | null): void {
    const { source, input, qos, origin } = message;
    const { transform, counts, changes } = this;
    const from = input.topic;
    counts.matched.value++;
    let outcome = transform.run(source, input, qos, origin.clientId, origin.username);
    const value = outcome === 'passed' ? transform.changedValue() : null;
    if (outcome === 'passed' && changes !== null && value === null) outcome = 'error';
    if (outcome === 'filtered' && this.rule.observes !== null)
      changes?.observe(transform.stateFor(source, from), transform.observedValue());
    if (outcome !== 'passed') {
      if (outcome === 'error') this.fail(message, transform.error, transform.isUnread, results, publication);
      else counts.drop(outcome, from, origin);
      return;
    }
    const result = this.resultOf(source, input);
    const nulls = transform.nulls();
    // A rule that reads the payload as a whole, as in double(payload), finds no value in it either.
    if (nulls !== null && isClearing(input, origin, results.provenance)) counts.drop('cleared', from, origin);
    else if (value !== null && changes?.differs(result.state, value) === false) counts.drop('unchanged', from, origin);
    else {
      counts.noteNulls(from, nulls);
      this.sending = true;
      this.pass(result, results, origin, publication);
      this.sending = false;
    }
  }

  private takeItems(message: SplitInput, results: ResultSource, publication: Publication | null): void {
    const { counts, output } = this;
    const { origin, input } = message;
    this.withItems(message, (items) => {
      counts.matched.value += items.length;
      output.beginItems();
      for (const item of items) {
        if (item.outcome === 'error')
          this.fail(message, failureText(item), item.isUnread === true, results, publication);
        else if (item.outcome !== 'passed') {
          if (item.observed !== undefined) this.changes?.observe(item.observed.state, item.observed.value);
          counts.drop(item.outcome, input.topic, origin);
        } else if (item.changed !== null && this.changes?.differs(item.state, item.changed) === false)
          counts.drop('unchanged', input.topic, origin);
        else {
          counts.noteNulls(input.topic, item.nulls);
          this.pass(item, results, origin, publication);
        }
      }
      output.endItems();
    });
  }

  /** A message that could not be read may hold readings, so a table keeps it as a dead letter. */
  private fail(
    { input, origin }: SplitInput,
    error: string,
    isUnread: boolean,
    results: ResultSource,
    publication: Publication | null,
  ): void {
    const failure = isUnread ? this.failureOf(input, error) : null;
    if (failure === null) this.counts.fail(input.topic, origin, error);
    else {
      this.counts.noteError(input.topic, error);
      this.output.send(failure, results, publication);
    }
  }

  /** null unless the rule has a table. */
  private failureOf(input: RuleInput, error: string): ResultContent | null {
    const { topic, properties } = input;
    const { name, toTable } = this.options;
    if (toTable === '') return null;
    return { state: topic, topic, properties, payload: failedRow(input, `rules.${name}: ${error}`) };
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
    // A repeat may take the place of the reading that it repeats, and must then give that reading's row.
    const held = { ...source, provenance: asReading(source.provenance) };
    const kept = { state, topic, payload: new Uint8Array(payload), properties, source: held, tally, bytes };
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
  private resultOf(source: RuleSource, { topic: from, properties: own }: RuleInput): ResultContent {
    const state = this.transform.stateFor(source, from);
    const { topic, payload } = this.transform;
    const isSame = own === null || this.rule.set.length === 0;
    const properties = isSame ? own : { ...own, payloadFormatIndicator: 1, contentType: 'application/json' };
    return { state, topic, payload, properties };
  }
}
