// The kind of rule with `window`: folds readings into their series, and closes windows.
//
// An acknowledged reading is in exactly one window, and each window gives one result:
//   1. A reading of QoS 1 or 2 is acknowledged with the commit that has the row of its series. A packet id of QoS 2
//      joins that commit. A reading of QoS 0 causes no write.
//   2. Closing a window puts its result into the outbox, in one commit with the row that says so.
//   3. The outbox sends the result after that commit (outbox.ts).

import type { DropCause } from '../../../base/drops.ts';
import type { Cell } from '../../../base/metrics.ts';
import { brief } from '../../../base/text/brief.ts';
import type { Publication } from '../../../mqtt/message.ts';
import type { Qos } from '../../../mqtt/packet.ts';
import { type CompiledRule, sourceFor } from '../compiler.ts';
import { type ItemCount, keyIn, topicIn } from '../items.ts';
import type { KindContext, RuleKind, RuleMessage } from '../kind.ts';
import { RULE_METRICS } from '../metrics.ts';
import { BATCH_RESULTS, type ResultOutbox, type ResultOutboxParts } from '../outbox.ts';
import { NOBODY, type ResultContent } from '../output.ts';
import { isRetainedAgain } from '../repeats.ts';
import type { RuleOptions, RuleStatus } from '../rules.ts';
import { samplesOf } from '../samples.ts';
import { failureText } from '../split.ts';
import { Transform, type TransformOutcome } from '../transform.ts';
import { ReadingFinder, type SeriesReading } from './readings.ts';
import type { SeriesTable } from './series.ts';
import { type TimeoutUser, WindowTimeouts } from './timeouts.ts';
import {
  AHEAD_MS,
  close,
  earliestMs,
  fold,
  isFixed,
  isOver,
  rewind,
  summaryOf,
  timeOf,
  type WindowState,
} from './window.ts';

/** Characters of a topic that the log shows. */
const SHOWN = 256;

export interface WindowParts extends ResultOutboxParts {
  readonly outbox: ResultOutbox;
}

/** The QoS of a result. A row of QoS 2 waits for its commit, so that no crash gives it a second job id. */
export function resultQos({ qos, toTable }: RuleOptions): Qos {
  return qos ?? (toTable === '' ? 1 : 2);
}

/** Leaves the result of a window in `transform`. */
export function makeResult(
  rule: CompiledRule,
  transform: Transform,
  series: string,
  state: WindowState,
): TransformOutcome {
  const topic = topicIn(series);
  const source = sourceFor(rule, topic);
  return source === undefined ? 'invalid-topic' : transform.runWindow(source, topic, keyIn(series), summaryOf(state));
}

export class WindowRunner implements RuleKind, TimeoutUser {
  readonly needsProvenance = true;
  readonly series: SeriesTable;
  readonly lengthMs: number;
  readonly waitMs: number;
  readonly options: RuleOptions;
  private readonly context: KindContext;
  private readonly parts: WindowParts;
  private readonly finder: ReadingFinder;
  private readonly transform: Transform;
  private readonly timeouts: WindowTimeouts;
  private readonly cells: Readonly<Record<'readings' | 'untimed' | 'windows', Cell>>;
  private isRunning = false;
  /** The monotonic time of the gateway's start; null until then, and from when it begins to stop. */
  private startedMs: number | null = null;
  /** The chain of the last message, and its names without this rule. */
  private lastNames: readonly string[] = [];
  private lastPassed: readonly string[] = [];

  constructor(context: KindContext, parts: WindowParts, series: SeriesTable) {
    const { options } = context.rule;
    const now = (): number => parts.clock.now();
    const cell = (name: keyof typeof RULE_METRICS): Cell =>
      parts.metrics.cell(RULE_METRICS[name], { rule: options.name });
    this.series = series;
    this.lengthMs = options.windowMs;
    this.waitMs = options.waitMs ?? (options.time === '' ? 0 : options.windowMs);
    this.options = options;
    this.context = context;
    this.parts = parts;
    this.finder = new ReadingFinder(context.rule, now);
    this.transform = new Transform(context.rule, now);
    this.timeouts = new WindowTimeouts(parts.clock, this);
    this.cells = { readings: cell('readings'), untimed: cell('untimed'), windows: cell('windows') };
  }

  get bytes(): number {
    return this.series.bytes;
  }

  get isBusy(): boolean {
    return this.parts.outbox.length > BATCH_RESULTS;
  }

  start(): void {
    const { series, parts } = this;
    // The clock may have been set back while the rule did not run.
    const latestMs = parts.clock.now() + this.lengthMs + (this.options.time === '' ? 0 : AHEAD_MS);
    if ([...series.all()].some((id) => series.stateOf(id).startMs > latestMs)) this.setBack();
    parts.metrics.read(RULE_METRICS.series, () => series.size, { rule: this.options.name });
    this.isRunning = true;
    this.setStarted(this.startedMs);
  }

  stop(): void {
    this.isRunning = false;
    this.timeouts.stop();
    this.parts.metrics.remove(RULE_METRICS.series, { rule: this.options.name });
  }

  /** @param startedMs the monotonic time of the gateway's start; null = no window may time out */
  setStarted(startedMs: number | null): void {
    this.startedMs = startedMs;
    if (startedMs !== null && this.isRunning) this.timeouts.start(startedMs);
    else this.timeouts.stop();
  }

  status(): Partial<RuleStatus> {
    return { series: this.series.size, untimed: this.cells.untimed.value };
  }

  take(message: RuleMessage, publication: Publication | null): void {
    const { counts, rule } = this.context;
    const { input, origin, provenance } = message;
    if (provenance === 'lifeless' || isRetainedAgain(provenance)) {
      counts.matched.value++;
      if (provenance === 'lifeless') counts.count('lifeless');
      else counts.drop('refetched', input.topic, origin);
      return;
    }
    const { clock, chains } = this.parts;
    const nowMs = clock.now();
    const monoMs = clock.mono();
    this.timeouts.watchClock(nowMs, monoMs);
    const count = chains.tally?.of(this.options.name) ?? { items: 0, bytes: 0 };
    const samples = samplesOf(rule, input);
    if (samples === null) this.takeSample(message, publication, count, nowMs, monoMs);
    else
      for (const sample of samples) this.takeSample({ ...message, input: sample }, publication, count, nowMs, monoMs);
  }

  /** A reading is refused while it cannot be stored, or if it opens a window whose result a receiver would refuse. */
  refusal(message: RuleMessage): DropCause | null {
    const { rule, output } = this.context;
    const nowMs = this.parts.clock.now();
    const count = { items: 0, bytes: 0 };
    for (const input of message.qos === 0 ? [] : (samplesOf(rule, message.input) ?? [message.input]))
      for (const one of this.finder.find({ ...message, input }, nowMs, count)) {
        if (one.outcome !== 'passed' || one.value === null) continue;
        if (!this.parts.store.journal.writing) return 'store-full';
        const state = this.series.peek(one.series);
        if (state.count > 0 && state.isAcknowledged && !isOver(state, timeOf(state, one, nowMs))) continue;
        const result = this.resultOf(one.series, fold(close(state), one.value, one, nowMs, this.lengthMs, true));
        const refusal =
          typeof result === 'string' ? null : output.refusal(result, message.chain, resultQos(this.options));
        if (refusal !== null) return refusal;
      }
    return null;
  }

  takeRefused(): ResultContent[] {
    return [];
  }

  timedOut(id: number): void {
    const state = this.series.stateOf(id);
    this.post(id, state);
    this.series.noteClosed(id, close(state));
  }

  setBack(): void {
    const { series } = this;
    if (series.size > 0) this.parts.warn('warn', 'RULE-CLOCK', { rule: this.options.name });
    for (const id of series.all()) {
      const state = series.stateOf(id);
      if (state.count > 0) this.post(id, state);
      series.noteClosed(id, rewind(state));
    }
  }

  /** Sends the open windows of these series as they are, and forgets the series. */
  retire(isGone: (topic: string) => boolean): void {
    const { series } = this;
    for (const id of series.all()) {
      if (!isGone(topicIn(series.nameOf(id)))) continue;
      if (series.isOpen(id)) this.post(id, series.stateOf(id));
      series.forget(id);
    }
  }

  private takeSample(
    message: RuleMessage,
    publication: Publication | null,
    count: ItemCount,
    nowMs: number,
    monoMs: number,
  ): void {
    const { counts } = this.context;
    const { input, origin } = message;
    for (const one of this.finder.find(message, nowMs, count)) {
      counts.matched.value++;
      const left = one.outcome === 'passed' ? this.add(one, message, publication, nowMs, monoMs) : one.outcome;
      if (one.outcome === 'error') counts.fail(input.topic, origin, failureText(one));
      else if (left !== null) counts.drop(left, input.topic, origin);
    }
  }

  /** Returns why the reading is in no window, or null. */
  private add(
    reading: SeriesReading,
    message: RuleMessage,
    publication: Publication | null,
    nowMs: number,
    monoMs: number,
  ): DropCause | null {
    const { series, cells } = this;
    if (reading.value === null) return 'no-number';
    const id = series.find(reading.series);
    if (id === null) {
      this.warn('RULE-SERIES', reading);
      return 'series-full';
    }
    const before = series.stateOf(id);
    const timeMs = timeOf(before, reading, nowMs);
    if (timeMs < earliestMs(before)) {
      this.warn('RULE-LATE', reading);
      return 'late';
    }
    if (reading.timeMs === null && this.options.time !== '') {
      cells.untimed.value++;
      this.warn('RULE-TIME', reading);
    }
    const closes = isOver(before, timeMs);
    if (closes) this.post(id, before);
    const state = fold(closes ? close(before) : before, reading.value, reading, nowMs, this.lengthMs, message.qos > 0);
    // Readings without a time cannot close such a window, so they must not keep it open either.
    const arrivedMs = reading.timeMs === null && isFixed(state) ? series.arrivedMs(id) : monoMs;
    series.noteReading(id, state, this.passedBefore(message), arrivedMs);
    cells.readings.value++;
    if (state.endMs !== before.endMs || state.count === 1) this.timeouts.opened(id, nowMs, monoMs);
    if (!this.parts.store.journal.durable || (message.qos === 0 && !closes)) return null;
    const isAwaited = message.qos > 0 && publication !== null;
    series.save(id, state, isAwaited);
    if (isAwaited) publication.stored = true;
    return null;
  }

  private passedBefore({ chain: { names } }: RuleMessage): readonly string[] {
    if (names !== this.lastNames) [this.lastNames, this.lastPassed] = [names, names.slice(0, -1)];
    return this.lastPassed;
  }

  /** Puts the result of an open window into the outbox. The caller must store its closing next. */
  private post(id: number, state: WindowState): void {
    const { series, options } = this;
    const { counts, output } = this.context;
    const name = series.nameOf(id);
    const content = this.resultOf(name, state);
    this.cells.windows.value++;
    if (typeof content === 'string') {
      counts.drop(content, topicIn(name), NOBODY);
      return;
    }
    counts.noteNulls(topicIn(name), this.transform.nulls());
    const passed = [...series.passedBy(id), options.name];
    this.parts.outbox.post({ output, content, passed, qos: resultQos(options), isOwed: state.isAcknowledged });
  }

  private resultOf(name: string, state: WindowState): ResultContent | DropCause {
    const { transform } = this;
    const outcome = makeResult(this.context.rule, transform, name, state);
    if (outcome !== 'passed') return outcome;
    // Copy: the next result reuses the buffer.
    return { state: name, topic: transform.topic, payload: Buffer.from(transform.payload), properties: null };
  }

  private warn(id: 'RULE-SERIES' | 'RULE-LATE' | 'RULE-TIME', { series }: SeriesReading): void {
    this.parts.warn('warn', id, { rule: this.options.name, topic: brief(topicIn(series), SHOWN) });
  }
}
