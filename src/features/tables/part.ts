// The part that runs the tables.

import { TABLE_KIND } from '../../core/base/receivers.ts';
import type { PartWiring } from '../../gateway/feature-parts.ts';
import type { Degradation, Part, Prepared, Transition } from '../../gateway/lifecycle.ts';
import { fillingRules } from '../rules/columns.ts';
import { Tables } from './tables.ts';

export class TablesPart implements Part {
  readonly name = 'tables';
  readonly reads = ['tables', 'rules'] as const;
  private tables: Tables | null = null;
  private readonly wiring: PartWiring;

  constructor(wiring: PartWiring) {
    this.wiring = wiring;
    wiring.offers.receivers.set(TABLE_KIND, (name) => this.tables?.find(name));
  }

  async prepare({ before, next: { config }, dryRun, effects }: Transition): Promise<Prepared> {
    if (config.tables.length === 0 && this.tables === null) return {};
    const { broker, clock, log, metrics } = this.wiring;
    this.tables ??= new Tables({ broker: broker(), clock, log, metrics });
    const wanted = config.tables.map(({ source: _, ...settings }) => settings);
    const rules = fillingRules(config.rules);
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
