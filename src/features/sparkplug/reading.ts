// Decodes a single Sparkplug message for rules and previews. Resolves aliases to the names and types declared in the
// birth. Changes no state.
import { errorText } from '../../core/base/errors.ts';
import { Catalog, valueFields } from './catalog.ts';
import { decodePayload } from './payload.ts';
import type { Preview } from './sparkplug.ts';
import { type MetricValue, shown, typedValue } from './value.ts';
import { DecodeBudget } from './wire.ts';

/** Limit on array and data set elements per message. */
const MOST_ELEMENTS = 65_536;
const PREVIEWED_METRICS = 1000;

/**
 * A message's values by name, excluding historical ones. Throws on an unknown name or type, or a malformed payload.
 * There are as many sets as one metric has samples. The last set has the last sample of every metric, the set before it
 * has the samples before those, and so on.
 * @param catalog null if no birth is known, or this message is a birth
 */
export function readSamples(
  bytes: Uint8Array,
  catalog: Catalog | null,
  maxBytes: number,
  maxSets: number,
): Record<string, MetricValue>[] {
  const byName = new Map<string, MetricValue[]>();
  const budget = new DecodeBudget(MOST_ELEMENTS);
  let count = 1;
  (catalog ?? new Catalog()).walk(decodePayload(bytes, maxBytes).metrics, (wire, name, declared) => {
    const type = declared?.type ?? wire.type;
    if (name === null) throw new Error(`no birth has declared the alias ${wire.alias}`);
    if (type === 0 && declared === undefined) throw new Error(`no birth has declared the type of ${name}`);
    if (wire.historical) return;
    const samples = byName.get(name) ?? [];
    byName.set(name, samples);
    count = Math.max(count, samples.push(typedValue(wire.raw, type, budget)));
    if (count > maxSets) throw new Error(`more than ${maxSets} samples of ${name}`);
  });
  const sets = Array.from({ length: count }, (): [string, MetricValue][] => []);
  for (const [name, samples] of byName)
    for (const [i, value] of samples.entries()) sets[count - samples.length + i].push([name, value]);
  // Defines own properties, even one named __proto__.
  return sets.map((values) => Object.fromEntries(values));
}

/** Decodes as much as possible; returns an error string if the message is not Sparkplug B. */
export function preview(bytes: Uint8Array, catalog: Catalog | null, maxBytes: number): Preview | string {
  const metrics: Preview['metrics'][number][] = [];
  const budget = new DecodeBudget(MOST_ELEMENTS);
  let count = 0;
  try {
    const payload = decodePayload(bytes, maxBytes);
    (catalog ?? new Catalog()).walk(payload.metrics, (wire, name, declared) => {
      if (++count > PREVIEWED_METRICS) return;
      const { quality, timestamp, historical } = wire;
      const value = valueFields(wire.raw, declared?.type ?? wire.type, budget);
      const unit = wire.unit ?? declared?.unit ?? null;
      metrics.push({ name, alias: shown(wire.alias), ...value, unit, quality, timestamp, historical });
    });
    return { timestamp: payload.timestamp, seq: payload.seq, metrics, more: count - metrics.length };
  } catch (error) {
    return errorText(error);
  }
}
