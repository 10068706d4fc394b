// The kind of rule with `silent_for`: counts messages as signs of life, and reports each change of a topic's state.
//
// A report is accepted like a will, even by a full store. Its topic's row is journaled after it, and both are committed
// together at once. So a crash cannot keep the new state and lose the report. It can only repeat a report that has left
// in the moment before its commit.

import type { Flushable, Turn } from '../../core/base/flow/turn.ts';
import type { Cell } from '../../core/base/metrics.ts';
import { brief } from '../../core/base/text/brief.ts';
import { Hold, Publication, type Trail } from '../../core/mqtt/message.ts';
import type { Chains } from './chain.ts';
import { type CompiledRule, sourceFor } from './compiler.ts';
import type { CountParts, RuleCounts } from './counts.ts';
import type { KindContext, RuleKind, RuleMessage } from './kind.ts';
import { RULE_METRICS } from './metrics.ts';
import { NOBODY, type ResultContent, type RuleOutput } from './output.ts';
import { isFar, shortValue } from './pace.ts';
import { Repeats } from './repeats.ts';
import type { RuleStatus, RuleStore, SilentTopic } from './rules.ts';
import { type SilenceListener, Silences, type WatchedTopic } from './silence.ts';
import { SilenceRows } from './silence-rows.ts';
import { Transform, type TransformOutcome } from './transform.ts';

/** The QoS of a report, unless the rule has one. */
export const ALARM_QOS = 1;
/** Between two batches. It leaves time for other traffic, and for a subscriber to keep up. */
const PAUSE_MS = 20;
/** The longest that further alarms wait for the earlier ones to be safe: one slow receiver must not stop them. */
const PATIENCE_MS = 1000;
/** Characters of a topic that the log shows. */
const SHOWN = 256;

export interface AlarmParts extends CountParts {
  readonly turn: Turn;
  readonly chains: Chains;
  readonly store: RuleStore;
}

/** What has become of a message. Only `heard` is a sign of life. */
type WatchOutcome = Exclude<TransformOutcome, 'passed'> | 'heard' | 'unchanged' | 'repeated' | 'lifeless' | 'unwatched';

/** Only one fetch in a row puts a silence off. Otherwise a bridge that keeps reconnecting would hide a dead sensor. */
function mayPutOff(watched: WatchedTopic | undefined, fetch: number): boolean {
  return watched?.silent === false && (watched.doubtedFetch === 0 || watched.doubtedFetch === fetch);
}

export class Alarms implements RuleKind, SilenceListener, Flushable {
  dirty = false;
  readonly needsProvenance = true;
  readonly hearsRefused = true;
  readonly silences: Silences;
  private readonly rule: CompiledRule;
  private readonly parts: AlarmParts;
  private readonly counts: RuleCounts;
  private readonly reports: Cell;
  private readonly output: RuleOutput;
  private readonly transform: Transform;
  private readonly rows: SilenceRows;
  private readonly repeats: Repeats;
  /** Topics whose report is made and whose row is not yet written, and what waits for those reports. */
  private changes: WatchedTopic[] = [];
  private hold = new Hold();

  /** @param earlier the topics of the rule that this one replaces; null = read them from the store */
  constructor({ rule, counts, output }: KindContext, parts: AlarmParts, earlier: Silences | null) {
    this.rule = rule;
    this.parts = parts;
    this.counts = counts;
    this.reports = parts.metrics.cell(RULE_METRICS.alarms, { rule: rule.options.name });
    this.output = output;
    this.transform = new Transform(rule, () => parts.clock.now());
    this.silences = earlier ?? new Silences(parts.clock);
    this.repeats = new Repeats(parts.clock, rule.options.silentForMs);
    this.rows = new SilenceRows(parts.store.tables, rule.options.name);
  }

  get bytes(): number {
    return this.silences.bytes;
  }

  status(): Partial<RuleStatus> {
    return { watched: this.silences.size, silent: this.silences.silentCount };
  }

  start(): void {
    const { silences, rule } = this;
    if (silences.size === 0) this.inherit();
    else this.dropUnmatched();
    for (const { filter, bridge, captures } of rule.sources)
      if (bridge === null && captures === 0 && silences.get(filter) === undefined) this.add(filter);
    silences.start(rule.options.silentForMs, this);
    this.parts.metrics.read(RULE_METRICS.silent, () => silences.silentCount, { rule: rule.options.name });
  }

  stop(): void {
    this.silences.suspend();
    this.flush();
    this.parts.metrics.remove(RULE_METRICS.silent, { rule: this.rule.options.name });
  }

  suspend(): void {
    this.silences.suspend();
  }

  silent(): Iterable<SilentTopic> {
    return this.silences.silent();
  }

  /** The time that each live topic has run then counts after the start. */
  save(): void {
    this.rows.pause(this.silences.paused());
  }

  take(message: RuleMessage, publication: Publication | null): void {
    this.count(message, this.judge(message, false), publication?.trail ?? null);
  }

  refusal(): null {
    return null;
  }

  takeRefused(message: RuleMessage): ResultContent[] {
    this.count(message, this.judge(message, true), null);
    return [];
  }

  private count({ input, origin }: RuleMessage, outcome: WatchOutcome, trail: Trail | null): void {
    const { counts } = this;
    counts.matched.value++;
    if (outcome === 'error') counts.fail(input.topic, origin, this.transform.error);
    else if (outcome === 'heard' || outcome === 'repeated' || outcome === 'lifeless' || outcome === 'unwatched') {
      counts.count(outcome);
      trail?.note(outcome);
    } else counts.drop(outcome, input.topic, origin);
  }

  /** Stops watching a topic until its next message; false if it is not watched. */
  forget(topic: string): boolean {
    const watched = this.silences.get(topic);
    if (watched === undefined) return false;
    const { turn, store } = this.parts;
    turn.enter();
    if (this.output.retains) this.clearReport(watched);
    this.remove(watched);
    store.journal.barrierAll(new Hold());
    turn.leave();
    return true;
  }

  spoke(watched: WatchedTopic): void {
    this.report(watched);
  }

  fellSilent(batch: readonly WatchedTopic[], next: () => void): void {
    const { clock, turn } = this.parts;
    const { hold } = this;
    turn.enter();
    for (const watched of batch) this.report(watched);
    this.flush();
    turn.leave();
    const patience = clock.after(PATIENCE_MS, next);
    hold.whenDone(() => {
      patience.cancel();
      clock.after(PAUSE_MS, next);
    });
  }

  /** Sends the reports, and then writes the rows. */
  flush(): void {
    const { changes, hold } = this;
    if (changes.length === 0) return;
    this.changes = [];
    this.hold = new Hold();
    this.output.flush();
    for (const watched of changes) if (this.silences.get(watched.topic) === watched) this.rows.put(watched);
    this.parts.store.journal.barrierAll(hold);
  }

  /** @param isRefused there was no room for it, so it may come again */
  private judge({ input, qos, origin, chain, provenance }: RuleMessage, isRefused: boolean): WatchOutcome {
    if (provenance === 'lifeless') return 'lifeless';
    const { transform, repeats } = this;
    const isResult = chain.names.length > 1;
    const known = this.silences.get(input.topic);
    const isPlain = known === undefined || provenance === null;
    const verdict = isPlain
      ? 'live'
      : isRefused
        ? repeats.peek(known, provenance)
        : repeats.take(known, provenance, isResult);
    const fetch = provenance?.fetch ?? 0;
    if (verdict === 'repeated' || (verdict === 'doubtful' && !mayPutOff(known, fetch))) return 'repeated';
    const outcome = transform.select(input, qos, origin.clientId, origin.username);
    if (outcome !== 'passed') return outcome;
    const changed = transform.changedValue();
    if (changed === null && this.rule.changed !== null) return 'error';
    const value = changed && shortValue(changed);
    if (value !== null && known?.value && !isFar(known.value, value, this.rule.options.by)) return 'unchanged';
    const watched = known ?? this.add(input.topic);
    if (watched === null) return 'unwatched';
    // A new topic is watched even if this is an old value, but the next fetch must know its payload.
    if (known === undefined && provenance !== null && !isRefused) repeats.take(watched, provenance, isResult);
    watched.value = value;
    watched.chain = chain;
    if (verdict === 'doubtful') {
      watched.doubtedFetch = fetch;
      this.silences.putOff(watched);
      return 'repeated';
    }
    this.silences.heard(watched);
    return 'heard';
  }

  private report(watched: WatchedTopic): void {
    const { counts, transform } = this;
    const { options } = this.rule;
    const from = watched.topic;
    this.changes.push(watched);
    this.parts.turn.touch(this);
    this.reports.value++;
    const source = sourceFor(this.rule, from);
    const chain = watched.chain ?? this.parts.chains.extend([], options.name);
    const outcome = source && transform.runAlarm(source, from, watched.silent, watched.lastMs);
    if (outcome !== 'passed' || chain === null) {
      counts.drop(outcome === 'passed' ? 'loop' : (outcome ?? 'invalid-topic'), from, NOBODY);
      return;
    }
    counts.noteNulls(from, transform.nulls());
    // Stands for the message that the report would have been made of.
    const cause = new Publication(NOBODY);
    cause.qos = ALARM_QOS;
    cause.promised = true;
    const result = { state: from, topic: transform.topic, payload: transform.payload, properties: null };
    this.output.send(result, { chain, qos: options.qos ?? ALARM_QOS, provenance: null }, cause);
    if (cause.held !== null) this.hold.follow(cause.held);
  }

  /** Removes the retained report, unless the alarm of another silent topic goes to the same topic. */
  private clearReport(watched: WatchedTopic): void {
    const { options } = this.rule;
    const topic = this.reportTopicOf(watched);
    const chain = watched.chain ?? this.parts.chains.extend([], options.name);
    if (topic === null || chain === null) return;
    if (!options.to.includes('{topic}'))
      for (const other of this.silences.silent()) if (other !== watched && this.reportTopicOf(other) === topic) return;
    this.output.clearRetained(chain, topic, options.qos ?? ALARM_QOS);
  }

  private reportTopicOf({ topic }: WatchedTopic): string | null {
    const source = sourceFor(this.rule, topic);
    return source === undefined ? null : this.transform.alarmTopic(source, topic);
  }

  /** Watches the stored topics that it does not know yet. */
  inherit(): void {
    const paused = this.rows.paused().filter(({ topic }) => this.silences.get(topic) === undefined);
    for (const { topic, silent, lastMs, value, digest } of this.rows.read()) {
      const watched = this.silences.get(topic) === undefined ? this.silences.add(topic, silent) : null;
      if (watched === null) continue;
      watched.lastMs = lastMs;
      watched.value = value;
      watched.digest = digest;
    }
    this.silences.resume(paused);
    this.dropUnmatched();
  }

  private dropUnmatched(): void {
    for (const watched of this.silences.all())
      if (sourceFor(this.rule, watched.topic) === undefined) this.remove(watched);
  }

  private add(topic: string): WatchedTopic | null {
    const watched = this.silences.add(topic);
    if (watched !== null) this.rows.put(watched);
    else this.parts.warn('warn', 'RULE-UNWATCHED', { rule: this.rule.options.name, topic: brief(topic, SHOWN) });
    return watched;
  }

  private remove(watched: WatchedTopic): void {
    this.silences.remove(watched);
    this.rows.delete(watched.topic);
  }
}
