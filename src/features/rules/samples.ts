// A message in a special format, such as Sparkplug B, may hold several samples of one value. A rule takes each set of
// samples as if it were a message of its own. Pure.
import type { CompiledRule } from './compiler.ts';
import { MOST_ITEMS } from './items.ts';
import type { RuleInput } from './transform.ts';

/** The message once for each set of samples, the oldest first. null if it has none, or cannot be decoded. */
export function samplesOf({ decoder, names, options }: CompiledRule, input: RuleInput): RuleInput[] | null {
  if (decoder === null || !(names.has('payload') || options.payload === 'json')) return null;
  const { topic, buffer, payloadStart, payloadEnd, retain, properties } = input;
  try {
    const samples = decoder.samples(topic, buffer.subarray(payloadStart, payloadEnd), MOST_ITEMS);
    return (
      samples?.map((decoded) => ({ topic, buffer, payloadStart, payloadEnd, retain, properties, decoded })) ?? null
    );
  } catch {
    return null;
  }
}
