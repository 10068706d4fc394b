// Rules with `for`, which report a condition that has lasted. Loaded only for them. Begin with watcher.ts.
import type { KindManager, KindParts, RuleAlarms } from '../kind.ts';
import { RuleStates } from '../states.ts';
import { Conditions } from './conditions.ts';
import { tryCondition } from './trial.ts';
import { ConditionWatcher } from './watcher.ts';

export function createManager(parts: KindParts, table: string): KindManager {
  return new ConditionRules(parts, table);
}

class ConditionRules extends RuleStates<Conditions> implements KindManager {
  readonly create: KindManager['create'];
  readonly trial: KindManager['trial'];

  constructor(parts: KindParts, table: string) {
    super('conditions', parts, table, (rows) => new Conditions(rows, parts));
    this.create = (context) => new ConditionWatcher(context, parts, this.stateFor(context.rule.options));
    this.trial = (rule, sample, properties) => tryCondition(rule, sample, properties, parts.clock.now());
  }

  keptAlarms(name: string): RuleAlarms {
    return {
      status: () => ({ active: this.stateOf(name)?.active.size ?? 0, waiting: 0 }),
      alarms: () => this.stateOf(name)?.alarms() ?? [],
    };
  }
}
