// The JSON Schema of one value, with the range and all the spellings that `tidegate check` accepts. A schema cannot
// compute, so the range of a text such as "8MB" becomes a pattern, which judges a fraction only by its whole part.
import type { Key } from '../../src/gateway/config/schema/key.ts';
import { FALSE, TRUE } from '../../src/gateway/config/schema/keys.ts';
import { DEFAULTS, Sink } from '../../src/gateway/config/sink.ts';
import { DURATION_UNITS, RETENTION_UNITS } from '../../src/gateway/config/values.ts';
import type { ConfigSchema } from './editors.ts';

const SIZES = { '[bB]?': 1, '[kK]([iI]?[bB])?': 2 ** 10, '[mM]([iI]?[bB])?': 2 ** 20, '[gG]([iI]?[bB])?': 2 ** 30 };
/** An editor sees 0o660 as 432. The number 660 is read as its digits. */
const MODE: readonly ConfigSchema[] = [
  { type: 'string', pattern: '^0?[0-7]{3}$' },
  { type: 'integer', minimum: 0, maximum: 0o777 },
  { enum: Array.from({ length: 0o1000 - 0o512 }, (_, i) => Number((0o512 + i).toString(8))) },
];

function accepts(key: Key<unknown>, value: string | number | boolean): boolean {
  const sink = new Sink();
  key.read({ kind: 'scalar', value, text: String(value), quoted: typeof value === 'string', at: DEFAULTS }, '', sink);
  return sink.problems.length === 0;
}

function textOf(...patterns: string[]): ConfigSchema {
  return { type: 'string', pattern: `^(${patterns.join('|')})$` };
}

function inAnyCase(word: string): string {
  return word.replace(/[.+*]/g, '\\$&').replace(/[a-z]/g, (letter) => `[${letter}${letter.toUpperCase()}]`);
}

/** A pattern for the whole numbers of a range. It has no lookahead, which the editors for TOML do not know. */
function digits(from: number, to: number): string {
  if (from > to) return '[^\\s\\S]';
  const isEndless = to === Number.POSITIVE_INFINITY;
  if (isEndless && from === 0) return '\\d+';
  const last = isEndless ? 10 ** String(from).length - 1 : to;
  const parts = isEndless ? [`[1-9]\\d{${String(from).length},}`] : [];
  for (let next = from; next <= last; ) {
    // The longest run from `next` on whose last digits are free.
    let free = 0;
    while (next % 10 ** (free + 1) === 0 && next + 10 ** (free + 1) - 1 <= last) free++;
    const head = next / 10 ** free;
    const isFromZero = next === 0 && free > 0;
    const count = isFromZero ? 1 : Math.min(10 - (head % 10), Math.floor((last - next + 1) / 10 ** free));
    const run = `${String(head).slice(0, -1)}[${head % 10}-${(head % 10) + count - 1}]${free > 0 ? `\\d{${free}}` : ''}`;
    parts.push(isFromZero ? `\\d{1,${free}}` : run);
    next += count * 10 ** free;
  }
  return `0*(${parts.join('|')})`;
}

function decimals(from: number, to: number): string {
  const fractions = digits(Math.floor(from), Math.ceil(to) - 1);
  return `(${digits(Math.ceil(from), Math.floor(to))}(\\.0+)?|${fractions}\\.0*[1-9]\\d*)`;
}

function numberOf(type: 'integer' | 'number', minimum: number, maximum: number): ConfigSchema {
  return { type, minimum, ...(Number.isFinite(maximum) && { maximum }) };
}

/** @param units what each unit is worth, by its pattern. @param bare what a number without a unit is worth */
function quantity(units: Record<string, number>, bare: number, min: number, max: number): ConfigSchema[] {
  const texts = Object.entries(units).map(([unit, worth]) => {
    // Only whole milliseconds are valid, and their range is not worth a pattern in smaller units.
    if (worth < 1) return `\\s*\\d*0{${-Math.round(Math.log10(worth))}}\\s*(${unit})\\s*`;
    const amount = worth === 1 ? `${digits(min, max)}(\\.0+)?` : decimals(min / worth, max / worth);
    return `\\s*${amount}\\s*(${unit})${worth === bare ? '?' : ''}\\s*`;
  });
  return [numberOf(bare === 1 ? 'integer' : 'number', min / bare, max / bare), textOf(...texts)];
}

/** Some sizes are either 0 or above a limit that only their check knows, which bisection finds. */
function sizeOf(key: Key<unknown>, min: number, max: number): ConfigSchema[] {
  if (min > 0 || accepts(key, 1)) return quantity(SIZES, 1, min, max);
  let [refused, least] = [1, Math.min(max, 2 ** 30)];
  while (least - refused > 1) {
    const middle = Math.floor((refused + least) / 2);
    if (accepts(key, middle)) least = middle;
    else refused = middle;
  }
  return [...quantity(SIZES, 1, least, max), ...quantity(SIZES, 1, 0, 0)];
}

/** A number or a flag is read as its text, but is never an address. */
function anyText(key: Key<unknown>): ConfigSchema {
  const isAddress = /:(?:\d|\/\/)/.test(String(key.doc.example ?? key.doc.default));
  const others = isAddress ? [] : [1, true].filter((value) => accepts(key, value));
  return { type: ['string', ...others.map((value) => typeof value)] };
}

function choicesOf(key: Key<unknown>, plain: ConfigSchema): readonly ConfigSchema[] {
  const { type, unit, min = 0, max = Number.POSITIVE_INFINITY } = key.doc;
  if (plain.anyOf) return plain.anyOf.flatMap((one) => choicesOf(key, one));
  if (plain.enum) {
    const words = plain.enum.filter((word) => typeof word === 'string');
    const caseless = words.filter((word) => accepts(key, word.toUpperCase())).map(inAnyCase);
    const unquoted = words
      .filter((word) => /^(?:true|false|\d+(?:\.\d+)?)$/.test(word))
      .map((word) => JSON.parse(word));
    return [{ enum: [...plain.enum, ...unquoted] }, ...(caseless.length > 0 ? [textOf(...caseless)] : [])];
  }
  if (plain.type === 'boolean')
    return [plain, numberOf('integer', 0, 1), textOf(...[...TRUE, ...FALSE].map(inAnyCase))];
  if (plain.type === 'integer') return [numberOf('integer', min, max), textOf(`\\+?${digits(min, max)}`)];
  if (plain.type === 'number') return [numberOf('number', min, max), textOf(decimals(min, max))];
  if (plain.type === 'string') return accepts(key, '0660') && !accepts(key, '0680') ? MODE : [anyText(key)];
  if (plain.type === 'array') return [plain];
  if (type === 'size') return sizeOf(key, min, max);
  const units = key.doc.isRetention ? RETENTION_UNITS : DURATION_UNITS;
  if (type === 'duration' && unit === undefined)
    return [...quantity(units, Infinity, min, max), ...quantity(units, 1000, 0, 0)];
  if (type.endsWith('duration')) return quantity(units, unit === 'ms' ? 1 : 1000, min, max);
  if (type.startsWith('number/s')) return [numberOf('integer', 0, 999_999_999), textOf('\\s*\\d{1,9}(/[smh])?\\s*')];
  if (type === 'percent | *') return [numberOf('number', 0.01, 100), textOf(`\\s*(\\*|${decimals(0.01, 100)})%?\\s*`)];
  if (type === 'map of texts') return [{ ...plain, additionalProperties: { type: ['string', 'number', 'boolean'] } }];
  return [plain];
}

/** What config/nanomq/ rewrites before a key reads it, by the key's path. */
const FROM_NANOMQ: Readonly<Record<string, readonly ConfigSchema[]>> = {
  '.mqtt.max_awaiting_rel': [textOf('\\s*\\d+\\s*(ms|[smhd])\\s*')],
  '.mqtt.max_packet_size': quantity(SIZES, 1, 2 ** 28, Number.POSITIVE_INFINITY),
  '.bridges.mqtt.forwards.retain': [{ enum: [2, '2'] }],
  '.bridges.mqtt.subscription.retain': [{ enum: [2, '2'] }],
};

/** @param plain the usual spelling, without limits. @param path without the names that users choose */
export function allSpellings(key: Key<unknown>, plain: ConfigSchema, path: string): ConfigSchema {
  const choices = [...choicesOf(key, plain), ...(FROM_NANOMQ[path] ?? [])];
  return choices.length === 1 ? choices[0] : { anyOf: choices };
}

/** A block with `enable = false`. */
export const SWITCHED_OFF: ConfigSchema = {
  properties: { enable: { anyOf: [{ enum: [false, 0] }, textOf(...[...FALSE].map(inAnyCase))] } },
  required: ['enable'],
};
