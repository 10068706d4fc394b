// What a running rule counts and logs. Every message, item and alarm is passed, held or dropped.

import type { Clock } from '../../core/base/clock.ts';
import { type DropCause, type DropExplanation, DROP_REASONS as REASON_ROWS } from '../../core/base/drops.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Cell, Metrics } from '../../core/base/metrics.ts';
import { targetsOf } from '../../core/base/receivers.ts';
import type { Origin } from '../../core/mqtt/message.ts';
import { kindOfRule } from './keys/schema.ts';
import { RULE_METRICS } from './metrics.ts';
import type { RuleOptions, RuleOutlet, RuleStatus } from './rules.ts';
import type { NullFields } from './transform.ts';

/** Drop reasons common to all rules; their series are created up front. */
const DROP_REASONS = [
  ...['filtered', 'error', 'not-json', 'missing-field', 'invalid-topic', 'loop', 'unchanged', 'throttled'],
  'refused',
];

/** The text of a failure begins with its key, after the item that it is about (split.ts). */
const FAILED_KEY = /^(?:item "(?:[^"\\]|\\.)*": )?(\w+)[.:]/;
const FAILURES: ReadonlyMap<string | undefined, DropExplanation> = new Map(
  ['where', 'value', 'each', 'changed', 'time', 'set', 'to', 'payload'].map((key) => [
    key,
    { text: REASON_ROWS.error.text, key: `.${key}` },
  ]),
);

export interface CountParts {
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly warn: Log;
}

export class RuleCounts {
  readonly matched: Cell;
  readonly passed: Cell;
  readonly held: Cell;
  private readonly name: string;
  /** Its name in drop reports. */
  private readonly party: string;
  private readonly parts: CountParts;
  /** null unless the rule makes rows, or results of its own. */
  private readonly nulls: Cell | null;
  /** A field that some devices lack is nothing unusual, so each column that fails is logged only once. */
  private readonly loggedColumns = new Set<string>();
  private readonly reasons = new Map<string, Cell>();
  private lastError: RuleStatus['lastError'] = null;

  constructor(options: RuleOutlet & Partial<RuleOptions>, parts: CountParts) {
    const { name: rule, toTable } = options;
    const { metrics } = parts;
    this.name = rule;
    this.party = `rule:${rule}`;
    this.parts = parts;
    this.matched = metrics.cell(RULE_METRICS.matched, { rule });
    this.passed = metrics.cell(RULE_METRICS.passed, { rule });
    this.held = metrics.cell(RULE_METRICS.held, { rule });
    this.nulls =
      toTable === '' && kindOfRule(options) === 'messages' ? null : metrics.cell(RULE_METRICS.nulls, { rule });
    const elsewhere = targetsOf(options).map(({ kind }) => kind.missing);
    for (const reason of [...DROP_REASONS, ...elsewhere]) metrics.cell(RULE_METRICS.dropped, { rule, reason });
  }

  status(): Pick<RuleStatus, 'matched' | 'passed' | 'dropped' | 'failedColumns' | 'lastError'> {
    return {
      matched: this.matched.value,
      passed: this.passed.value,
      dropped: Object.fromEntries([...this.reasons].map(([reason, cell]) => [reason, cell.value])),
      ...(this.nulls === null ? {} : { failedColumns: this.nulls.value }),
      lastError: this.lastError,
    };
  }

  /** Counts a drop, and reports it to the gateway's list. */
  drop(reason: DropCause, topic: string, origin: Origin, detail?: DropExplanation): void {
    this.parts.metrics.drops.report(reason, topic, origin, this.party, 1, detail);
    this.count(reason);
  }

  /** Counts a message that is not passed on, and that needs no report from this rule. */
  count(reason: string): void {
    let cell = this.reasons.get(reason);
    if (cell === undefined) {
      cell = this.parts.metrics.cell(RULE_METRICS.dropped, { rule: this.name, reason });
      this.reasons.set(reason, cell);
    }
    cell.value++;
  }

  /** Drops a message for which an expression has failed. */
  fail(topic: string, origin: Origin, text: string): void {
    this.drop('error', topic, origin, FAILURES.get(FAILED_KEY.exec(text)?.[1]));
    this.noteError(topic, text);
  }

  noteError(topic: string, text: string): void {
    this.parts.metrics.drops.explainer?.(text);
    this.lastError = { atMs: this.parts.clock.now(), topic, text };
    this.parts.warn('warn', 'RULE-ERROR', { rule: this.name, topic, error: text });
  }

  noteNulls(topic: string, nulls: NullFields | null): void {
    if (nulls === null || this.nulls === null) return;
    const { count, last, error } = nulls;
    this.nulls.value += count;
    this.lastError = { atMs: this.parts.clock.now(), topic, text: error };
    if (!this.loggedColumns.has(last)) this.parts.warn('warn', 'RULE-NULL', { rule: this.name, topic, error });
    this.loggedColumns.add(last);
  }
}
