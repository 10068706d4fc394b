// Dry-runs a rule with `for`: the alarm that follows if the last of a few messages stays the last one of its topic.
import type { Properties } from '../../../core/mqtt/property.ts';
import type { CompiledRule } from '../compiler.ts';
import { resultQos } from '../output.ts';
import type { RuleSample, RuleTrial } from '../rules.ts';
import { Transform } from '../transform.ts';
import { failure, inputsOf, resultIn, UNMATCHED } from '../trial.ts';

export function tryCondition(
  rule: CompiledRule,
  sample: RuleSample,
  properties: Properties | null,
  nowMs: number,
): RuleTrial {
  const { topic, qos, clientId, username } = sample;
  const last = inputsOf(rule, sample, properties)?.at(-1);
  if (last === undefined) return UNMATCHED;
  const { source, input } = last;
  const transform = new Transform(rule, () => nowMs);
  const selected = transform.select(input, qos, clientId, username);
  const outcome = selected === 'passed' ? transform.runCondition(source, topic, true, nowMs) : selected;
  if (outcome !== 'passed') return failure(outcome, transform.error);
  return { ...resultIn(rule, transform, resultQos(rule.options)), forMs: rule.options.forMs };
}
