// The part that runs the tables. Their code is loaded when one is configured, at a start or by a later change.

import { TABLE_KIND } from '../../core/base/receivers.ts';
import type { Engine } from '../../core/broker/broker.ts';
import type { Common, Degradation, Part, Prepared, Transition } from '../../gateway/lifecycle.ts';
import type { RuleTarget } from '../rules/rules.ts';
import type { Tables } from './tables.ts';

export class TablesPart implements Part {
  readonly name = 'tables';
  readonly reads = ['tables', 'rules'] as const;
  readonly kind = TABLE_KIND;
  private tables: Tables | null = null;
  private readonly common: Common;
  private readonly broker: () => Engine;

  constructor(common: Common, broker: () => Engine) {
    this.common = common;
    this.broker = broker;
  }

  find(name: string): RuleTarget | undefined {
    return this.tables?.find(name);
  }

  async prepare({ before, next: { config }, dryRun, effects }: Transition): Promise<Prepared> {
    if (config.tables.length === 0 && this.tables === null) return {};
    const { Tables } = await import('./tables.ts');
    const { clock, log, metrics } = this.common;
    this.tables ??= new Tables({ broker: this.broker(), clock, log, metrics });
    const wanted = config.tables.map(({ source: _, ...settings }) => settings);
    const rules = (await import('../rules/columns.ts')).fillingRules(config.rules);
    const { restarts, commit } = await this.tables.prepare(wanted, rules);
    if (dryRun && before !== null) effects.warnings.push(...(await this.tables.forecast(wanted, rules)));
    effects.restarts.push(...restarts.map((name) => `tables.${name}`));
    return { commit };
  }

  faults(): Degradation[] {
    return (this.tables?.warnings() ?? []).map(({ name, warning }) => ({ part: `tables.${name}`, problem: warning }));
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.tables?.stop(deadlineMs);
    this.tables = null;
  }
}
