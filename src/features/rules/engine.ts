// The rule engine: each rule subscribes to its filters and sends its output to its target. Topics without rules never
// reach it. Loaded and made by gateway/ when the first rule is configured. transform.ts processes each message;
// chain.ts stops loops.

import type { Clock } from '../../core/base/clock.ts';
import { GatewayError } from '../../core/base/errors.ts';
import type { Ledger } from '../../core/base/flow/ledger.ts';
import type { Turn } from '../../core/base/flow/turn.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import type { Broker, MessageTimes } from '../../core/broker/broker.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import { Chains, LONGEST_CHAIN } from './chain.ts';
import { Compiler, type RuleProblem, sourceFor } from './compiler.ts';
import { ItemTally } from './items.ts';
import { kindOfRule, type RuleKindName } from './keys/schema.ts';
import type { KindManager, KindParts, RuleAlarms } from './kind.ts';
import { basicKinds, LOADED_KINDS } from './kinds.ts';
import { ResultOutbox } from './outbox.ts';
import { type Fetches, Provenances } from './repeats.ts';
import { type RefusedMessage, type RuleParts, RunningRule } from './rule.ts';
import type {
  PayloadDecoder,
  RuleOptions,
  RuleSample,
  RuleStatus,
  RuleStore,
  RuleTargets,
  RuleTrial,
  SilentTopic,
  TopicAlarm,
} from './rules.ts';
import { succeeds } from './succession.ts';
import { watchRule } from './trial.ts';

const WARN_EVERY_MS = 1000;

export interface RulesParts {
  readonly broker: Pick<Broker, 'attach'>;
  readonly clock: Clock;
  readonly turn: Turn;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly ledger?: Ledger;
  readonly targets: RuleTargets;
  readonly store: RuleStore;
  readonly fetches: Fetches;
  readonly times: MessageTimes;
  readonly decoder?: PayloadDecoder | null;
}

/** A problem with the name of its rule. */
export interface NamedProblem extends RuleProblem {
  readonly rule: string;
}

/** Validates rules without running them. */
export class RuleChecker {
  protected readonly compiler: Compiler;

  constructor(decoder: PayloadDecoder | null = null) {
    this.compiler = new Compiler(decoder);
  }

  check(rules: readonly RuleOptions[]): NamedProblem[] {
    return rules.flatMap((options) => {
      const compiled = this.compiler.compile(options);
      return 'sources' in compiled ? [] : compiled.map((problem) => ({ rule: options.name, ...problem }));
    });
  }
}

export class Rules extends RuleChecker {
  private readonly parts: RuleParts & KindParts;
  private readonly chains: Chains;
  private readonly kinds: Map<RuleKindName, KindManager>;
  private readonly running = new Map<string, RunningRule>();

  constructor(parts: RulesParts) {
    super(parts.decoder);
    this.chains = new Chains(parts.broker);
    const warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    const shared = { ...parts, chains: this.chains, provenances: new Provenances(parts.fetches), warn };
    this.parts = { ...shared, outbox: new ResultOutbox(shared) };
    this.kinds = basicKinds(this.parts);
    parts.ledger?.watch('rules', () =>
      [...this.running.values()].reduce((sum, rule) => sum + (rule.kind?.bytes ?? 0), 0),
    );
  }

  /** Loads the kinds of these rules, and those that have state in the store. Call it before apply() or a trial. */
  async load(rules: readonly Partial<RuleOptions>[]): Promise<void> {
    const tables = [...this.parts.store.tables.all.keys()];
    for (const [name, { table, load }] of LOADED_KINDS) {
      if (!rules.some((rule) => kindOfRule(rule) === name) && !tables.some((one) => one.startsWith(table))) continue;
      const { createManager } = await load();
      if (!this.kinds.has(name)) this.kinds.set(name, createManager(this.parts, table, this.compiler));
    }
  }

  /** Lets timers run and stored results leave. Call it once their receivers are there. */
  resume(): void {
    this.parts.outbox.resume();
    for (const kind of this.kinds.values()) kind.resume?.();
  }

  /** Replaces the rule set. Unchanged rules keep their state; invalid ones are skipped (see check()). */
  apply(rules: readonly RuleOptions[]): void {
    const wanted = new Map(rules.map((options) => [options.name, options]));
    const before = new Map(this.running);
    for (const [name, rule] of before) {
      if (JSON.stringify(wanted.get(name)) !== JSON.stringify(rule.options)) this.remove(name);
    }
    for (const kind of this.kinds.values()) kind.passOn?.(rules);
    for (const options of rules) if (!this.running.has(options.name)) this.put(options, before.get(options.name));
    for (const kind of this.kinds.values()) kind.keepOnly?.(rules);
  }

  /**
   * Adds or replaces a rule. If it is invalid, returns its problems and changes nothing.
   * @param earlier the rule whose state it takes over
   */
  put(options: RuleOptions, earlier = this.running.get(options.name)): readonly RuleProblem[] {
    const compiled = this.compiler.compile(options);
    if (!('sources' in compiled)) return compiled;
    this.remove(options.name);
    const rule = new RunningRule(compiled, this.parts);
    this.running.set(options.name, rule);
    if (options.enable) rule.start((context) => this.kindOf(options).create(context, earlier?.kind ?? null));
    else rule.alarms = this.kinds.get(kindOfRule(options))?.keptAlarms?.(options.name);
    return [];
  }

  /** Warnings of what apply() would do to open windows. */
  forecast(rules: readonly RuleOptions[]): string[] {
    return [...this.kinds.values()].flatMap((kind) => kind.forecast?.(rules) ?? []);
  }

  /** False when there is no such rule. */
  remove(name: string): boolean {
    const rule = this.running.get(name);
    if (rule === undefined) return false;
    this.running.delete(name);
    rule.stop();
    this.chains.forget(name);
    return true;
  }

  list(): RuleStatus[] {
    return [...this.running.values()].map((rule) => rule.status());
  }

  /** null if there is no such rule. */
  silent(name: string): Iterable<SilentTopic> | null {
    const rule = this.running.get(name);
    return rule === undefined ? null : (rule.alarms?.silent?.() ?? []);
  }

  /** null if there is no such rule. */
  alarms(name: string): Iterable<TopicAlarm> | null {
    const rule = this.running.get(name);
    return rule === undefined ? null : (rule.alarms?.alarms?.() ?? []);
  }

  /** A warning for each rule with raised alarms that none of these rules would continue, or whose topics they lack. */
  abandonedAlarms(rules: readonly RuleOptions[]): string[] {
    return [...this.running].flatMap(([name, running]) => {
      const { options } = running;
      const continues = (rule: RuleOptions): boolean =>
        kindOfRule(rule) === kindOfRule(options) &&
        (rule.name === name || (!this.running.has(rule.name) && succeeds(rule, options)));
      const { active = 0, silent = 0 } = running.status();
      const heirs = active + silent === 0 ? null : rules.filter(continues);
      if (heirs === null || heirs.some(({ from }) => options.from.every((filter) => from.includes(filter)))) return [];
      const n = this.countUntaken(running.alarms, heirs);
      return n === 0 ? [] : phrase('alarmsAbandoned', { name, n });
    });
  }

  /** How many raised alarms are about topics that none of these rules takes. */
  private countUntaken(alarms: RuleAlarms | undefined, rules: readonly RuleOptions[]): number {
    const compiled = rules.map((rule) => this.compiler.compile(rule));
    const raised = [...(alarms?.silent?.() ?? []), ...[...(alarms?.alarms?.() ?? [])].filter((one) => one.isRaised)];
    return raised.filter(({ topic }) => !compiled.some((rule) => 'sources' in rule && sourceFor(rule, topic))).length;
  }

  /** False if the rule keeps nothing for the topic. */
  forget(name: string, topic: string): boolean {
    return this.running.get(name)?.kind?.forget?.(topic) === true;
  }

  /** Lets these rules read the topics that they have inherited (succession.ts). */
  inherit(names: readonly string[]): void {
    for (const name of names) this.running.get(name)?.kind?.inherit?.();
  }

  /** A sensor whose message we have no room for is alive, also if the watched topic is the result of other rules. */
  noRoomFor(publication: Publication): void {
    const rules = [...this.running.values()];
    if (!rules.some((rule) => rule.kind?.hearsRefused)) return;
    const { qos, origin } = publication;
    const passed = this.chains.passedBy(origin) ?? [];
    const provenance = this.parts.provenances.of(publication, passed.length > 0);
    const offer = (message: RefusedMessage): void => {
      for (const rule of rules) for (const result of rule.takeRefused(message)) offer(result);
    };
    this.chains.within(new ItemTally().draft(), () => offer({ input: publication, qos, origin, passed, provenance }));
  }

  /** Nothing falls silent and no window times out just because the gateway no longer listens. */
  suspend(): void {
    for (const kind of this.kinds.values()) kind.suspend?.();
    for (const rule of this.running.values()) rule.kind?.suspend?.();
  }

  /** Dry-runs a rule on a sample with the real code; nothing is published. */
  test(options: RuleOptions, sample: RuleSample): RuleTrial | readonly RuleProblem[] {
    const compiled = this.compiler.compile(options);
    return 'sources' in compiled ? this.kindOf(options).trial(compiled, sample, null) : compiled;
  }

  private kindOf(options: RuleOptions): KindManager {
    const kind = this.kinds.get(kindOfRule(options));
    if (kind === undefined) throw new GatewayError('GW-STATE', `the code for ${kindOfRule(options)} is not loaded`);
    return kind;
  }

  /** The options of an existing rule. */
  options(name: string): RuleOptions | undefined {
    return this.running.get(name)?.options;
  }

  /** Dry-runs a rule on up to `most` live messages within `ms`; nothing is published. */
  watch(options: RuleOptions, ms: number, most: number): Promise<{ sample: RuleSample; result: RuleTrial }[]> {
    const compiled = this.compiler.compile(options);
    if (!('sources' in compiled)) return Promise.resolve([]);
    return watchRule(compiled, this.parts, ms, most, (...message) => this.kindOf(options).trial(compiled, ...message));
  }

  /** Sends what the throttles hold. One rule's output may be held again by each later rule of its chain. */
  releaseThrottled(): void {
    for (let i = 0; i < LONGEST_CHAIN; i++) for (const { kind } of this.running.values()) kind?.release?.();
  }

  /** Call before the receivers stop. What is stored and has not left by then waits for the next start. */
  pause(): void {
    this.parts.outbox.pause();
    this.releaseThrottled();
  }

  stop(): void {
    this.parts.outbox.pause();
    const before = new Map(this.running);
    for (const name of before.keys()) this.remove(name);
    for (const rule of before.values()) rule.kind?.save?.();
    for (const kind of this.kinds.values()) kind.save?.();
  }
}
