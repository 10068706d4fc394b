// The rule engine over a stub broker, on the fake clock. Its tables outlast restart(), as a store's do.

import { Turn } from '../../../src/core/base/flow/turn.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { type ArrivalTime, EPOCH } from '../../../src/core/mqtt/arrival-time.ts';
import type { Hold, Origin } from '../../../src/core/mqtt/message.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { Rules } from '../../../src/features/rules/engine.ts';
import type { RuleOptions, RuleStatus, RuleTarget, RuleTargets } from '../../../src/features/rules/rules.ts';
import { FakeClock } from '../../harness/clock.ts';
import { CLIENT, StubBroker } from '../../harness/stub-broker.ts';
import { RULE, targetsFor } from './support.ts';

export class RuleRig {
  readonly clock = new FakeClock();
  readonly broker = new StubBroker();
  readonly metrics = new Metrics();
  readonly logged: string[] = [];
  /** Rows that were written or deleted. */
  writes = 0;
  /** The fetch of every message that a bridge brings. */
  fetch = 1;
  /** Whether such a message equals the value that was retained already. */
  isRepeat = false;
  readonly tables = new JournalTables({
    ...memoryJournal(),
    sessionPut: () => {},
    sessionDelete: () => this.writes++,
    rowPut: () => this.writes++,
  });
  engine: Rules;
  private readonly turn = new Turn();
  readonly targets: RuleTargets;
  private rules: RuleOptions[] = [];

  constructor(rules: readonly Partial<RuleOptions>[], take: RuleTarget['take'] = () => {}) {
    this.targets = targetsFor(take);
    this.engine = this.newEngine();
    this.apply(rules);
  }

  /** A rig whose rules may have windows. */
  static async withWindows(rules: readonly Partial<RuleOptions>[], take?: RuleTarget['take']): Promise<RuleRig> {
    const rig = new RuleRig([], take);
    await rig.engine.load([{ windowMs: 1 }]);
    rig.engine.resume();
    rig.apply(rules);
    return rig;
  }

  /** Throws if a rule is invalid. */
  apply(rules: readonly Partial<RuleOptions>[]): void {
    this.rules = rules.map((rule) => ({ ...RULE, ...rule }));
    const problems = this.engine.check(this.rules);
    if (problems.length > 0) throw new Error(JSON.stringify(problems));
    this.engine.apply(this.rules);
  }

  /** Starts again as after a crash: what the stop would write is lost. */
  restart(downMs = 0): void {
    const { put } = this.tables;
    this.tables.put = () => {};
    this.engine.stop();
    this.tables.put = put;
    this.startAfter(downMs);
  }

  stopAndStart(downMs = 0): void {
    this.engine.stop();
    this.startAfter(downMs);
  }

  private startAfter(downMs: number): void {
    this.clock.advance(downMs);
    this.engine = this.newEngine();
    this.engine.apply(this.rules);
  }

  /** Publishes at QoS 1 and returns what the acknowledgement waits for. */
  publish(topic: string, payload: unknown = '', retain = false, origin: Origin = CLIENT): Hold | null {
    const text = typeof payload === 'string' ? payload : JSON.stringify(payload);
    this.turn.enter();
    const hold = this.broker.publish(topic, Buffer.from(text).toString('latin1'), 1, retain, origin);
    this.turn.leave();
    return hold;
  }

  /** Topic and payload of the results since the last call. */
  results(): string[] {
    return this.broker.published.splice(0).map(({ topic, payload }) => `${topic} ${Buffer.from(payload, 'latin1')}`);
  }

  status(name = RULE.name): RuleStatus | undefined {
    return this.engine.list().find((rule) => rule.name === name);
  }

  /** Whether every rule's counters add up: matched + alarms + windows = readings + passed + held + dropped. */
  isBalanced(): boolean {
    return this.engine.list().every(({ name: rule, matched, passed }) => {
      const dropped = this.metrics.all().find(({ spec }) => spec.name === 'tidegate_rule_dropped_total');
      const own = [...(dropped?.series.values() ?? [])].filter(({ labels }) => labels.rule === rule);
      const [held, alarms, windows, readings] = [
        'held_messages',
        'alarms_total',
        'windows_total',
        'readings_total',
      ].map((name) => this.metrics.value(`tidegate_rule_${name}`, { rule }) ?? 0);
      return matched + alarms + windows === own.reduce((sum, one) => sum + one.read(), readings + passed + held);
    });
  }

  private newEngine(): Rules {
    const { broker, clock, turn, metrics, targets, tables } = this;
    const store = { tables, journal: memoryJournal() };
    const fetches = { of: ({ bridge }: Origin) => (bridge === null ? 0 : this.fetch), repeats: () => this.isRepeat };
    const times = {
      now: () => ({ boot: 'b', sinceMs: clock.mono() }),
      keep: () => {},
      wallMs: ({ boot, sinceMs }: ArrivalTime) => (boot === EPOCH ? sinceMs : null),
    };
    const log = (_: unknown, id: string): void => void this.logged.push(id);
    return new Rules({ broker, clock, turn, metrics, targets, store, fetches, times, log });
  }
}
