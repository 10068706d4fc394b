// A running rule: one broker receiver per filter, which stops loops and hands each message to its kind (kind.ts).

import type { DropCause } from '../../core/base/drops.ts';
import type { Broker, LocalClient, LocalReceiver, LocalSubscription } from '../../core/broker/broker.ts';
import type { Origin, Publication } from '../../core/mqtt/message.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import { type Chain, LONGEST_CHAIN } from './chain.ts';
import type { CompiledRule, RuleSource } from './compiler.ts';
import { type CountParts, RuleCounts } from './counts.ts';
import type { KindContext, RuleAlarms, RuleKind } from './kind.ts';
import { NOBODY, type OutputParts, RuleOutput } from './output.ts';
import { Changes } from './pace.ts';
import type { Provenance } from './repeats.ts';
import type { RuleOptions, RuleStatus } from './rules.ts';
import type { SplitInput } from './split.ts';

export interface RuleParts extends OutputParts, CountParts {
  readonly broker: Pick<Broker, 'attach'>;
}

/** A message that was refused for lack of room, or what rules would have made of it. */
export interface RefusedMessage extends Omit<SplitInput, 'source'> {
  /** The rules that have made it. */
  readonly passed: readonly string[];
  readonly provenance: Provenance;
}

export function contextOf(rule: CompiledRule, parts: OutputParts & CountParts): KindContext {
  const { options, changed } = rule;
  const counts = new RuleCounts(options, parts);
  const output = new RuleOutput(options, parts, counts, changed === null ? null : new Changes(options.by));
  return { rule, counts, output };
}

export class RunningRule {
  readonly options: RuleOptions;
  /** null until the rule has started. */
  kind: RuleKind | null = null;
  /** Those of `kind`, or those that the rule has kept while it is switched off. */
  alarms: RuleAlarms | undefined;
  private readonly rule: CompiledRule;
  private readonly parts: RuleParts;
  private readonly context: KindContext;
  private client: LocalClient | null = null;
  private readonly subscriptions: LocalSubscription[] = [];
  private readonly taps: (() => void)[] = [];
  private lastChain: Chain | null = null;

  constructor(rule: CompiledRule, parts: RuleParts) {
    const { options } = rule;
    this.options = options;
    this.rule = rule;
    this.parts = parts;
    this.context = contextOf(rule, parts);
  }

  /** Subscribes. A message that matches several filters is handled only by the first. */
  start(makeKind: (context: KindContext) => RuleKind): void {
    const { parts, rule, options } = this;
    const kind = makeKind(this.context);
    this.kind = kind;
    this.alarms = kind;
    kind.start();
    if (kind.needsProvenance) parts.provenances.watchers++;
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
      const live: LocalSubscription = { topicFilter: source.filter, qos: 2, receiver, retainHandling: 2 };
      const stored = { receive: this.retained.bind(this, source), done: () => {} };
      const subscription: LocalSubscription = kind.takeRetained ? { ...live, retainHandling: 0, stored } : live;
      this.subscriptions.push(subscription);
      client.subscribe(subscription);
    }
  }

  /** Sends pending messages first. */
  stop(): void {
    for (const subscription of this.subscriptions) this.client?.unsubscribe(subscription);
    for (const end of this.taps) end();
    this.kind?.stop();
    this.context.output.flush();
    if (this.client !== null && this.kind?.needsProvenance) this.parts.provenances.watchers--;
    this.client?.close();
    this.client = null;
  }

  status(): RuleStatus {
    const { name, enable, from, to } = this.options;
    return { name, enabled: enable, from, to, ...this.context.counts.status(), ...this.alarms?.status() };
  }

  /** Counts it as a sign of life. Returns the results that it would have published, and changes nothing else. */
  takeRefused({ input, qos, origin, passed, provenance }: RefusedMessage): RefusedMessage[] {
    const source = this.client === null ? undefined : this.rule.sources.find((one) => one.takes(input.topic));
    const chain = source && this.parts.chains.extend(passed, this.options.name);
    if (!chain) return [];
    const { retain } = this.options;
    const results = this.kind?.takeRefused({ source, input, qos, origin, chain, provenance }) ?? [];
    return results.map(({ topic, payload, properties }) => ({
      input: { topic, buffer: payload, payloadStart: 0, payloadEnd: payload.length, retain, properties },
      qos: this.options.qos ?? qos,
      origin,
      passed: chain.names,
      provenance,
    }));
  }

  private receive(source: RuleSource, input: Publication, qos: Qos): void {
    const { origin } = input;
    if (!this.isFirst(source, input.topic)) return;
    const chain = this.chainOf(origin, input.topic);
    if (chain === null) return;
    const provenance = this.parts.provenances.of(input, chain.names.length > 1);
    this.kind?.take({ source, input, qos, origin, chain, provenance }, input);
  }

  private retained(source: RuleSource, input: Publication, qos: Qos): void {
    const chain = this.isFirst(source, input.topic) ? this.chainOf(NOBODY, input.topic) : null;
    if (chain !== null) this.kind?.takeRetained?.({ source, input, qos, origin: NOBODY, chain, provenance: null });
  }

  private isFirst(source: RuleSource, topic: string): boolean {
    const { sources } = this.rule;
    return sources.length === 1 || sources.find((one) => one.takes(topic)) === source;
  }

  /** Why a result of the message would be refused; null if none would. Counts and changes nothing. */
  private refusal(source: RuleSource, input: Publication, qos: Qos): DropCause | null {
    const { chains } = this.parts;
    const { origin } = input;
    const chain = chains.extend(chains.passedBy(origin) ?? [], this.options.name);
    if (chain === null || !this.isFirst(source, input.topic)) return null;
    return this.kind?.refusal({ source, input, qos, origin, chain, provenance: null }) ?? null;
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
    this.kind?.take({ source, input, qos, origin: NOBODY, chain, provenance: null }, null);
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
    this.context.counts.matched.value++;
    this.context.counts.drop('loop', topic, origin);
    warn('warn', 'RULE-LOOP', { rule: name, topic, rules: [...before, name], most: LONGEST_CHAIN });
    return null;
  }
}
