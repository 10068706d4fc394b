// Dry-runs a rule with `every` on a few messages: the samples that they give if no other message comes.
import type { Properties } from '../../../core/mqtt/property.ts';
import type { CompiledRule } from '../compiler.ts';
import type { OneTrial, RuleSample, RuleTrial } from '../rules.ts';
import { Transform } from '../transform.ts';
import { failure, inputsOf, resultIn, UNMATCHED } from '../trial.ts';
import { CLEARED, FieldFinder } from './fields.ts';
import { SAMPLE_QOS } from './sampler.ts';

export function trySamples(
  rule: CompiledRule,
  sample: RuleSample,
  properties: Properties | null,
  nowMs: number,
): RuleTrial {
  const first = inputsOf(rule, sample, properties);
  if (first === null) return UNMATCHED;
  const inputs = [...first, ...(sample.later ?? []).flatMap((one) => inputsOf(rule, one, null) ?? [])];
  const finder = new FieldFinder(rule, () => nowMs);
  const transform = new Transform(rule, () => nowMs);
  const groups = new Map<string, Map<string, { readonly topic: string; json: string }>>();
  const items: (OneTrial & { key: string })[] = [];
  for (const from of inputs) {
    const { topic, payloadEnd } = from.input;
    if (payloadEnd === 0) {
      for (const fields of groups.values())
        for (const one of fields.values()) if (one.topic === topic) one.json = CLEARED;
      continue;
    }
    for (const one of finder.find(from, { items: 0, bytes: 0 })) {
      const key = sample.later === undefined ? (one.key ?? '') : `${topic} ${one.key ?? ''}`.trimEnd();
      const place = finder.placeOf(topic, one.key);
      if (one.outcome !== 'passed') items.push({ key, ...failure(one.outcome, one.error) });
      else if (place === null) items.push({ key, ...failure('invalid-topic', '') });
      else groups.set(place.group, (groups.get(place.group) ?? new Map()).set(place.label, { topic, json: one.json }));
    }
  }
  for (const [group, fields] of groups) {
    const members = [...fields].flatMap(([label, { json }]) => (json === CLEARED ? [] : label + json));
    if (members.length === 0) continue;
    transform.runSample(group, `{${members.join(',')}}`);
    transform.topic = group;
    items.push({ key: '', ...resultIn(rule, transform, SAMPLE_QOS) });
  }
  if (items.length === 0) return { outcome: 'filtered', reason: 'the value is cleared, so no sample is sent' };
  const { key: _, ...best } = items.find(({ outcome }) => outcome === 'passed') ?? items[0];
  const timed = best.outcome === 'passed' ? { ...best, everyMs: rule.options.everyMs } : best;
  return items.length === 1 ? timed : { ...timed, items };
}
