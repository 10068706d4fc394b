// Rules with `every`, which turn changes into regular samples. Loaded only for them. Begin with sampler.ts.
import type { KindContext, KindManager, KindParts, RuleKind } from '../kind.ts';
import { RuleStates } from '../states.ts';
import { ValueSampler } from './sampler.ts';
import { trySamples } from './trial.ts';
import { HeldValues } from './values.ts';

export function createManager(parts: KindParts, table: string): KindManager {
  return new SampleRules(parts, table);
}

class SampleRules extends RuleStates<HeldValues> implements KindManager {
  readonly create: KindManager['create'];
  readonly trial: KindManager['trial'];

  constructor(parts: KindParts, table: string) {
    super('samples', parts, table, (rows) => new HeldValues(rows, parts));
    this.create = (context: KindContext): RuleKind =>
      new ValueSampler(context, parts, this.stateFor(context.rule.options));
    this.trial = (rule, sample, properties) => trySamples(rule, sample, properties, parts.clock.now());
  }
}
