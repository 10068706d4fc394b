// Rules with `window`. Loaded only for them. Begin with window.ts, which has the arithmetic, and then runner.ts.
//
// This file keeps the windows of a rule while the rule itself is replaced. They go on, unless the new rule counts
// something else or no longer reads their topic. Then the old rule sends them as they are, and so does a rule that is
// removed, unless it has only been renamed. The store has the options of the old rule, so the same happens if the file
// changed during a stop.

import { isRecord, parseJson } from '../../../core/base/text/json.ts';
import { WINDOW_TABLE } from '../../../core/mqtt/client-id.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import { type CompiledRule, type Compiler, sourceFor } from '../compiler.ts';
import { topicIn } from '../items.ts';
import type { KindContext, KindManager, KindParts } from '../kind.ts';
import { contextOf } from '../rule.ts';
import type { RuleOptions, RuleSample, RuleTrial } from '../rules.ts';
import { haveSame, succeeds } from '../succession.ts';
import { WindowClock } from './clock.ts';
import { WindowRunner } from './runner.ts';
import { SeriesTable } from './series.ts';
import { tryWindows } from './trial.ts';

/** Whether two rules agree in the keys that decide what a window contains. */
function countsAlike(a: RuleOptions, b: RuleOptions): boolean {
  const isSameWindow = a.windowMs === b.windowMs && JSON.stringify(a.shifts) === JSON.stringify(b.shifts);
  return isSameWindow && haveSame(['value', 'each', 'time'], a, b);
}

/** Whether the windows that `earlier` has for a topic go on under this rule. */
function continues(rule: CompiledRule, earlier: RuleOptions): (topic: string) => boolean {
  const isAlike = countsAlike(rule.options, earlier);
  return (topic) => isAlike && sourceFor(rule, topic) !== undefined;
}

export function createManager(parts: KindParts, _table: string, compiler: Compiler): KindManager {
  return new RuleWindows(parts, compiler);
}

class RuleWindows implements KindManager {
  private readonly parts: KindParts;
  private readonly clock: WindowClock;
  private readonly compiler: Compiler;
  /** By the name of the rule. Those of rules that are switched off stay, and do not run. */
  private readonly runners = new Map<string, WindowRunner>();
  private startedMs: number | null = null;

  constructor(parts: KindParts, compiler: Compiler) {
    this.parts = parts;
    this.clock = new WindowClock(parts.clock);
    this.compiler = compiler;
  }

  create(context: KindContext): WindowRunner {
    const { rule } = context;
    const { options } = rule;
    const earlier = this.find(options.name);
    if (earlier !== null) {
      const goesOn = continues(rule, earlier.options);
      earlier.retire((topic) => !goesOn(topic));
    }
    const series = earlier?.series ?? new SeriesTable(this.parts.store.tables, options.name);
    series.define(JSON.stringify(options));
    const runner = new WindowRunner(context, this.parts, this.clock, series);
    runner.setStarted(this.startedMs);
    this.runners.set(options.name, runner);
    return runner;
  }

  passOn(rules: readonly RuleOptions[]): void {
    for (const name of this.names()) {
      const runner = rules.some((rule) => rule.name === name) ? null : this.find(name);
      if (runner === null) continue;
      const heir = this.heirOf(runner.options, rules, this.names())?.name ?? name;
      if (heir !== name) runner.series.rename(this.parts.store.tables, heir);
      this.runners.delete(name);
      this.runners.set(heir, runner);
    }
  }

  /** A warning for each rule whose open windows a change to these rules would send early. */
  forecast(rules: readonly RuleOptions[]): string[] {
    const taken = this.names();
    return [...this.runners].flatMap(([name, { options, series }]) => {
      const next = rules.find((rule) => rule.name === name) ?? this.heirOf(options, rules, taken);
      if (next !== undefined) taken.push(next.name);
      const rule = next === undefined ? [] : this.compiler.compile(next);
      const goesOn = 'sources' in rule ? continues(rule, options) : (): boolean => false;
      const { length } = [...series.all()].filter((id) => series.isOpen(id) && !goesOn(topicIn(series.nameOf(id))));
      const windows = length === 1 ? '1 open window' : `${length} open windows`;
      return length === 0
        ? []
        : `rules.${name}: ${windows} would be sent early; the next result can have the same start`;
    });
  }

  /** Sends and forgets the windows of all other rules. */
  keepOnly(rules: readonly RuleOptions[]): void {
    for (const name of this.names()) {
      if (rules.some((rule) => rule.name === name && rule.windowMs > 0)) continue;
      const runner = this.find(name);
      runner?.retire(() => true);
      runner?.series.drop();
      this.runners.delete(name);
    }
  }

  resume(): void {
    if (this.startedMs === null) this.setStarted(this.parts.clock.mono());
  }

  suspend(): void {
    this.setStarted(null);
  }

  /** Stores the readings of QoS 0, for an orderly stop. */
  save(): void {
    for (const { series } of this.runners.values()) series.saveAll();
  }

  trial(rule: CompiledRule, sample: RuleSample, properties: Properties | null): RuleTrial {
    return tryWindows(rule, sample, properties, this.parts.clock.now());
  }

  private setStarted(startedMs: number | null): void {
    this.startedMs = startedMs;
    for (const runner of this.runners.values()) runner.setStarted(startedMs);
  }

  /** The rules that have windows, in memory or in the store. */
  private names(): string[] {
    const stored = [...this.parts.store.tables.all.keys()].filter((table) => table.startsWith(WINDOW_TABLE));
    return [...this.runners.keys(), ...stored.map((table) => table.slice(WINDOW_TABLE.length))];
  }

  /** @param taken the rules that have windows already */
  private heirOf(gone: RuleOptions, rules: readonly RuleOptions[], taken: readonly string[]): RuleOptions | undefined {
    return rules.find((rule) => !taken.includes(rule.name) && countsAlike(rule, gone) && succeeds(rule, gone));
  }

  /** The last runner of a rule. After a start, it is made from the store. */
  private find(name: string): WindowRunner | null {
    const { store, warn } = this.parts;
    if (!store.tables.all.has(WINDOW_TABLE + name)) return this.runners.get(name) ?? null;
    const series = new SeriesTable(store.tables, name);
    const rule = this.compiled(series.definition);
    const lost = series.damaged + (rule === null ? series.size : 0);
    if (lost > 0) warn('error', 'RULE-STATE', { rule: name, series: lost });
    if (rule !== null) return new WindowRunner(contextOf(rule, this.parts), this.parts, this.clock, series);
    series.drop();
    return null;
  }

  /** null if the stored options are damaged. */
  private compiled(definition: string): CompiledRule | null {
    const options = parseJson(definition);
    try {
      const rule = isRecord(options) ? this.compiler.compile(options as RuleOptions) : [];
      return 'sources' in rule ? rule : null;
    } catch {
      return null;
    }
  }
}
