// The part that runs the rules, wired to the broker and to their other targets. The engine is loaded with the
// first rule. REST and console list, edit and test rules through it.

import type { Taps } from '../../../core/bridge/nng/taps.ts';
import type { Engine } from '../../../core/broker/broker.ts';
import { UNSENT_TABLE } from '../../../core/mqtt/client-id.ts';
import type { Config, Loaded } from '../../../gateway/config/config.ts';
import { type DocumentProblem, readRule, ruleDocument } from '../../../gateway/config/documents.ts';
import { valueAt } from '../../../gateway/config/keep.ts';
import { skippedRule } from '../../../gateway/config/nanomq/refused-rules.ts';
import { ConfigError, formatProblem, type Problem } from '../../../gateway/config/problem.ts';
import { isTree, type Tree } from '../../../gateway/config/tree.ts';
import { type Edit, type EditedBlock, type Editor, withNamed } from '../../../gateway/edits/edits.ts';
import { planRemoval, planRule } from '../../../gateway/edits/kept-block.ts';
import type { Common, Degradation, Part, Prepared, Transition } from '../../../gateway/lifecycle.ts';
import type {
  Caution,
  ChangeResult,
  JsonObject,
  RuleControl,
  RuleSampleTrial,
  RunningRuleView,
} from '../../../tools/admin/admin.ts';
import { spreadProblem } from '../../tables/keys/build.ts';
import type { RuleProblem } from '../compiler.ts';
import type { Rules } from '../engine.ts';
import { looseEnds } from '../keys/build.ts';
import type { RuleConfig } from '../keys/config.ts';
import type { PayloadDecoder, RuleOptions, RuleTargets, SilentTopic, TopicAlarm } from '../rules.ts';
import { dropPages } from '../silence-rows.ts';
import { passOnTopics } from '../succession.ts';
import { RetainedFetches } from './retained-fetches.ts';
import { hasLocalWindows, ownZone, ZoneProblemCache } from './time-zone.ts';

export interface RuleWiringParts extends Common {
  readonly broker: () => Engine;
  readonly findReceiver: RuleTargets['find'];
  readonly taps: Taps;
  readonly decoder: () => PayloadDecoder | null;
  readonly editor: Editor;
}

/** Well short of the figures in queue/capacity.ts. */
const SCARCE = { times: 3, reserveBytes: 512 * 1024 } as const;

/** A rule without its source positions. */
function optionsOf({ places: _places, source: _source, ...rule }: RuleConfig): RuleOptions {
  return rule;
}

/** Expression errors with their source positions. `engine` may be a running one. */
export function problemsOf(engine: Pick<Rules, 'check'>, rules: readonly RuleConfig[]): Problem[] {
  return engine.check(rules.map(optionsOf)).map(({ rule, key, text }) => {
    const found = rules.find((one) => one.name === rule);
    const at = found?.places[key.split('.', 1)[0]] ?? found?.source ?? { file: 'rules', line: 0, column: 0 };
    return { at, key: `rules.${rule}.${key}`, message: text };
  });
}

export interface CheckedExpressions {
  readonly rules: readonly RuleConfig[];
  /** One for each rule that is left out. */
  readonly warnings: readonly Problem[];
}

/**
 * Throws ConfigError listing all expression errors in a configuration, except that a rule translated from one of
 * NanoMQ's database blocks is left out instead. For `check`, and before anything runs.
 */
export async function checkRules({ rules }: Pick<Config, 'rules'>): Promise<CheckedExpressions> {
  if (rules.length === 0) return { rules, warnings: [] };
  const checker = new (await import('../engine.ts')).RuleChecker();
  const checked = rules.map((rule) => ({ rule, problems: problemsOf(checker, [rule]) }));
  const errors = checked.flatMap(({ rule, problems }) => (rule.source.origin === undefined ? problems : []));
  if (errors.length > 0) throw new ConfigError(errors);
  return {
    rules: checked.flatMap(({ rule, problems }) => (problems.length === 0 ? rule : [])),
    warnings: checked.flatMap(({ problems }) => problems.slice(0, 1).map(skippedRule)),
  };
}

export class RulesControl implements RuleControl, Part {
  readonly name = 'rules';
  readonly reads = ['rules'] as const;
  readonly fetches: RetainedFetches;
  private readonly parts: RuleWiringParts;
  private engine: Rules | null = null;
  /** null while no rule has shifts or days. */
  private zone: ZoneProblemCache | null = null;

  constructor(parts: RuleWiringParts) {
    this.parts = parts;
    this.fetches = new RetainedFetches(parts.broker);
  }

  async prepare({ before, next: { config }, dryRun, effects }: Transition): Promise<Prepared> {
    const { rules, warnings } = await checkRules(config);
    effects.warnings.push(...warnings.map(formatProblem));
    // Rules that were removed while the gateway was stopped may have left something to send.
    const unsent = [...this.parts.broker().tables.all].filter(
      ([name, rows]) => name.startsWith(UNSENT_TABLE) && rows.size > 0,
    );
    const engine = config.rules.length === 0 && unsent.length === 0 ? this.engine : await this.load();
    await engine?.load(rules);
    if (dryRun) effects.warnings.push(...(engine?.forecast(rules.map(optionsOf)) ?? []));
    effects.warnings.push(...(engine?.abandonedAlarms(rules) ?? []));
    // A rule that is only switched off keeps its topics, so that switching it on repeats no alarm.
    const watching = config.rules.filter(({ silentForMs }) => silentForMs > 0);
    return {
      commit: () => {
        // A reload reports the warnings of its effects, but a start does not.
        if (before === null)
          for (const one of warnings) this.parts.log('warn', 'CFG-WARNING', { at: formatProblem(one) });
        this.watchZone(rules.some(hasLocalWindows));
        const broker = this.parts.broker();
        const heirs = passOnTopics(broker.tables, watching);
        engine?.apply(rules.map(optionsOf));
        engine?.inherit(heirs);
        if (before !== null) engine?.resume();
        dropPages(broker.tables);
        broker.onNoRoom(watching.length === 0 ? null : (publication) => this.engine?.noRoomFor(publication));
      },
    };
  }

  faults(): Degradation[] {
    const problem = this.zone?.get() ?? null;
    return problem === null ? [] : [{ part: 'rules', problem }];
  }

  /** Call at a start, once the bridges take messages. */
  resume(): void {
    this.engine?.resume();
  }

  /** Call when a stop begins: a topic is not silent just because the gateway no longer listens. */
  suspend(): void {
    this.engine?.suspend();
  }

  /** As releaseThrottled(), for the last time. */
  pause(): void {
    this.engine?.pause();
  }

  /** Call before the bridges stop, so that they still forward these messages. */
  releaseThrottled(): void {
    this.engine?.releaseThrottled();
  }

  stop(): void {
    this.engine?.stop();
    this.engine = null;
  }

  list(): RunningRuleView[] {
    return (this.engine?.list() ?? []).map((status) => {
      const document = valueAt(this.parts.editor.loaded.tree, ['rules', status.name]);
      return { ...status, config: isTree(document) ? (ruleDocument(document) as JsonObject) : {} };
    });
  }

  silent(name: string): Iterable<SilentTopic> | null {
    return this.engine?.silent(name) ?? null;
  }

  alarms(name: string): Iterable<TopicAlarm> | null {
    return this.engine?.alarms(name) ?? null;
  }

  forget(name: string, topic: string): boolean {
    return this.engine?.forget(name, topic) === true;
  }

  async put(name: string, document: JsonObject, keep = false, caution: Caution = {}): Promise<ChangeResult> {
    const read = readRule(name, document as Tree);
    if (!read.ok) return { ok: false, why: 'invalid', problems: read.problems };
    const problems: RuleProblem[] = (await this.load()).check([optionsOf(read.value)]);
    const { enable, toTable, toWebhook, set } = read.value;
    if (enable && toTable !== '') {
      const table = this.parts.editor.loaded.config.tables.find((one) => one.name === toTable);
      const spread = table === undefined ? null : spreadProblem(set, table);
      if (table === undefined) problems.push({ key: 'to_table', text: 'there is no such table' });
      if (spread !== null) problems.push({ key: 'set', text: spread });
    }
    // As in a file, a rule may name a webhook that is switched off.
    const written = this.parts.editor.loaded.tree.webhooks;
    const webhooks = Object.keys(isTree(written) ? written : {}).map((one) => ({ name: one }));
    if (enable && typeof toWebhook === 'string' && !webhooks.some((one) => one.name === toWebhook))
      problems.push({ key: 'to_webhook', text: 'there is no such webhook' });
    if (problems.length > 0) return { ...wrong(problems), why: 'invalid' };
    return this.parts.editor.edit(`rule ${name} changed`, keep, caution, ({ config }) => {
      const ends = looseEnds(read.value, (type, own) => config.bridges.nng[type].some((one) => one.name === own), {
        webhook: config.webhook,
        webhooks,
      });
      return {
        edit: editOf(name, { ...read, node: null }),
        plan: (kept, load) => planRule(['rules', name], read, kept, load),
        warnings: [
          ...read.warnings,
          ...[...ends].map((end) => end.join(': ')),
          ...(this.engine?.abandonedAlarms(withNamed(config.rules, name, read.value)) ?? []),
        ],
      };
    });
  }

  remove(name: string, keep = false, caution: Caution = {}): Promise<ChangeResult> {
    const path = ['rules', name];
    return this.parts.editor.edit(`rule ${name} removed`, keep, caution, ({ config }) => {
      if (!config.rules.some((rule) => rule.name === name)) return { ok: false, why: 'missing' };
      const remaining = ({ config: { rules }, tree, masked }: Loaded): Edit => {
        const value = rules.find((rule) => rule.name === name) as RuleConfig;
        const [own, shown] = [tree, masked].map((whole) => valueAt(whole, path) as Tree);
        return editOf(name, { value, tree: own, masked: shown, node: null });
      };
      return {
        edit: editOf(name, null),
        plan: (kept, load) => planRemoval('rule', path, kept, load, remaining),
        warnings: this.engine?.abandonedAlarms(withNamed(config.rules, name, null)),
      };
    });
  }

  /** Dry-runs a rule on a message with the real engine; nothing is published. */
  async test({ rule, sample }: RuleSampleTrial): ReturnType<RuleControl['test']> {
    const read = this.readTrial(rule);
    if (!read.ok) return read;
    const result = (await this.loadFor(read.options)).test(read.options, sample);
    return 'outcome' in result ? { ok: true, result } : wrong(result);
  }

  async watch(rule: string | JsonObject, ms: number, most: number): ReturnType<RuleControl['watch']> {
    const read = this.readTrial(rule);
    if (!read.ok) return read;
    const engine = await this.loadFor(read.options);
    const problems = engine.check([read.options]);
    if (problems.length > 0) return wrong(problems);
    return { ok: true, results: await engine.watch(read.options, ms, most) };
  }

  private watchZone(isNeeded: boolean): void {
    const { log } = this.parts;
    if (!isNeeded) this.zone = null;
    else if (this.zone === null) {
      log('info', 'RULE-LOCAL', { zone: ownZone() });
      this.zone = new ZoneProblemCache((problem) => log('warn', 'RULE-TZ', { problem }));
      this.zone.get();
    }
  }

  private readTrial(
    rule: string | JsonObject,
  ):
    | { readonly ok: true; readonly options: RuleOptions }
    | { readonly ok: false; readonly problems: DocumentProblem[] } {
    const running = typeof rule === 'string' ? this.engine?.options(rule) : undefined;
    if (running !== undefined) return { ok: true, options: running };
    if (typeof rule === 'string') return { ok: false, problems: [{ pointer: '', message: 'there is no such rule' }] };
    const read = readRule('trial', rule as Tree);
    return read.ok ? { ok: true, options: optionsOf(read.value) } : { ok: false, problems: [...read.problems] };
  }

  private async loadFor(options: RuleOptions): Promise<Rules> {
    const engine = await this.load();
    await engine.load([options]);
    return engine;
  }

  private async load(): Promise<Rules> {
    if (this.engine !== null) return this.engine;
    const { Rules: RuleEngine } = await import('../engine.ts');
    const { clock, turn, log, metrics, ledger, taps, findReceiver } = this.parts;
    const [broker, decoder] = [this.parts.broker(), this.parts.decoder()];
    const targets: RuleTargets = {
      find: findReceiver,
      mayRefuse: () => isScarce(broker.journal),
      barrier: (hold) => broker.journal.barrier(hold),
      tap: (name, taker) => taps.add(name, taker),
    };
    this.engine ??= new RuleEngine({
      broker,
      clock,
      turn,
      log,
      metrics,
      ledger,
      targets,
      decoder,
      store: broker,
      fetches: this.fetches,
      times: broker.times,
    });
    return this.engine;
  }
}

/** Errs towards true. A queue has used its share only once it is seven times the free room, less a reserve. */
function isScarce({ durable, accepting, freeBytes, usedBytes = 0 }: Engine['journal']): boolean {
  return durable && (!accepting || usedBytes > SCARCE.times * (freeBytes - SCARCE.reserveBytes));
}

/** Adds or replaces a rule; null removes it. */
function editOf(name: string, block: EditedBlock<RuleConfig> | null): Edit {
  return {
    path: ['rules', name],
    block,
    config: (config) => ({ ...config, rules: withNamed(config.rules, name, block?.value ?? null) }),
  };
}

function wrong(found: readonly RuleProblem[]): { readonly ok: false; readonly problems: DocumentProblem[] } {
  return {
    ok: false,
    problems: found.map(({ key, text }) => ({ pointer: pointerOf(key), message: `${key}: ${text}` })),
  };
}

/** set.temp -> /set/temp */
function pointerOf(key: string): string {
  const [first, ...rest] = key.split('.');
  return rest.length === 0 ? `/${first}` : `/${first}/${rest.join('.').replace(/~/g, '~0').replace(/\//g, '~1')}`;
}
