// One Sparkplug message by itself, with the names and types that a birth gave its aliases: for rules and for people.
// Changes no state.
import { errorText } from '../base/errors.ts';
import { Catalog, valueFields } from './catalog.ts';
import { decodePayload } from './payload.ts';
import type { Preview } from './sparkplug.ts';
import { type MetricValue, shown, typedValue } from './value.ts';
import { DecodeBudget } from './wire.ts';

/** Elements of all arrays and data sets of one message. */
const MOST_ELEMENTS = 65_536;
const PREVIEWED_METRICS = 1000;

/**
 * The current values of a message by name; historical ones are left out. Throws where a name or type would have to be
 * guessed, and for a malformed payload. @param catalog null: no birth is known, or this is one
 */
export function readValues(bytes: Uint8Array, catalog: Catalog | null, maxBytes: number): Record<string, MetricValue> {
  const values: [string, MetricValue][] = [];
  // As many as the bits of the payload, so that a compressed one buys no more work than another.
  const budget = new DecodeBudget(Math.min(MOST_ELEMENTS, bytes.length * 8));
  (catalog ?? new Catalog()).walk(decodePayload(bytes, maxBytes).metrics, (wire, name, declared) => {
    const type = declared?.type ?? wire.type;
    if (name === null) throw new Error(`no birth has declared the alias ${wire.alias}`);
    if (type === 0 && declared === undefined) throw new Error(`no birth has declared the type of ${name}`);
    if (!wire.historical) values.push([name, typedValue(wire.raw, type, budget)]);
  });
  // Defines own properties, also one named __proto__.
  return Object.fromEntries(values);
}

/** All that can be said of a message; a string says why it is not Sparkplug B. */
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
