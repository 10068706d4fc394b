// Schema builders for scalar keys: flags, numbers, sizes, durations, strings, keywords. A Key parses a node into a
// checked value, provides a default and shows a value with secrets masked. Problems are collected, never thrown, and
// never echo a value that may be a secret.

import { holdsPrivateKey } from '../../../core/base/net/pem.ts';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import { formatDuration, formatSize } from '../../../core/base/text/units.ts';
import { oddCharacterInValue } from '../../../core/base/text/user-text.ts';
import { isNull, type ScalarNode } from '../text/node.ts';
import type { TreeValue } from '../tree.ts';
import { parseDuration, parseSize, RETENTION_UNITS } from '../values.ts';
import { type Key, type KeyDoc, kindOf, type Quantity, required } from './key.ts';
import { literalSubstitution, type TextUse, unreadVariable } from './substitution.ts';

interface Common<T> extends TextUse, Pick<KeyDoc, 'when' | 'access' | 'notation' | 'file' | 'fileOf'> {
  readonly text: string;
  readonly restart?: boolean;
  readonly trim?: boolean;
  readonly example?: TreeValue;
  /** Validates a parsed value: an error message, or null. */
  readonly check?: (value: T) => string | null;
  /** Like `check`, but gives a warning: for a value that cannot work, in a file that starts all the same. */
  readonly doubt?: (value: T) => string | null;
}

/** A scalar key; `parse` returns undefined if the text is not of type `what`. */
function scalar<T, D>(
  what: string,
  parse: (node: ScalarNode) => T | undefined,
  options: Common<T> & { readonly fallback?: T | D; readonly written?: KeyDoc['default'] } & Pick<
      KeyDoc,
      'unit' | 'min' | 'max'
    >,
): Key<T | D> {
  const { fallback, check, text, restart, secret, trim, example, unit, written, when, notation, file, fileOf } =
    options;
  const shown = written !== undefined ? written : (fallback as KeyDoc['default']);
  return {
    doc: {
      type: what
        .replace(/^an? /, '')
        .replace(/ such as .*$| in quotes$/, '')
        .replace(' or ', ' | '),
      default: shown,
      text,
      restart,
      secret,
      trim,
      example,
      unit,
      min: options.min,
      max: options.max,
      when,
      access: options.access,
      notation,
      ...(file === undefined ? {} : { file, fileOf }),
    },
    inside: null,
    read(node, path, sink) {
      if (isNull(node)) return this.missing(node.at, path, sink);
      if (node.kind !== 'scalar')
        return sink.problem(node.at, path, phrase('expectedNotKind', { what, kind: kindOf(node) }));
      const unread = secret && !options.variables ? unreadVariable(node, path, sink.hasVariable) : null;
      if (unread !== null) sink.mistake(node.at, path, unread);
      const value = parse(node);
      const doubts = [oddText(node.text), unread === null ? literalSubstitution(node, path, options) : null].filter(
        (doubt) => doubt !== null,
      );
      const refuse = (why: string): undefined => sink.problem(node.at, path, [why, ...doubts].join(': '));
      if (value === undefined) return refuse(expectedInstead(what, node, secret));
      const wrong = check?.(value) ?? null;
      if (wrong !== null) return refuse(wrong);
      for (const doubt of [...doubts, options.doubt?.(value) ?? null])
        if (doubt !== null) sink.warn(node.at, path, doubt);
      return value;
    },
    missing: (at, path, sink) => (fallback === undefined ? required(at, path, sink) : fallback),
    show: (value, mask) => {
      const hidden = secret ? value !== null && value !== '' : typeof value === 'string' && holdsPrivateKey(value);
      return mask && hidden ? '***' : (value as TreeValue);
    },
  };
}

function oddText(text: string): string | null {
  const odd = oddCharacterInValue(text);
  return odd === null ? null : `the text includes ${odd}, which editors show as a space or not at all`;
}

/** Echoes the input if it is short and safe to show. */
function expectedInstead(what: string, { text, quoted }: ScalarNode, secret: boolean | undefined): string {
  if (secret || text.length > 40 || !/^[\x20-\x7e]*$/.test(text)) return phrase('expected', { what });
  return phrase('expectedNotValue', { what, value: quoted ? JSON.stringify(text) : text });
}

/** @param to null = no upper bound */
function rangeExpected(from: string | number, to: string | number | null): string {
  return phrase('expected', { what: to === null ? phrase('atLeast', { n: from }) : phrase('range', { from, to }) });
}

export const TRUE: ReadonlySet<string> = new Set(['true', 'yes', 'on', '1']);
export const FALSE: ReadonlySet<string> = new Set(['false', 'no', 'off', '0']);

export function flag(options: Common<boolean> & { readonly default: boolean }): Key<boolean>;
export function flag(options: Common<boolean> & { readonly default: null }): Key<boolean | null>;
export function flag(options: Common<boolean> & { readonly default: boolean | null }): Key<boolean | null> {
  return scalar<boolean, null>(PHRASES.flag, (node) => parseFlag(node.text), { ...options, fallback: options.default });
}

export function parseFlag(text: string): boolean | undefined {
  const word = text.toLowerCase();
  return TRUE.has(word) ? true : FALSE.has(word) ? false : undefined;
}

/** A flag that is off by default, or the name of a block. */
export function flagOrName(options: Common<boolean | string>): Key<boolean | string> {
  const parse = ({ text }: ScalarNode) => parseFlag(text) ?? (text || false);
  const key = scalar<boolean | string, never>('a name, true, false', parse, { ...options, fallback: false });
  return { ...key, doc: { ...key.doc, type: 'true | false | block name' } };
}

interface Range {
  readonly min?: number;
  readonly max?: number;
}

function inRange(value: number, { min = 0, max = Number.MAX_SAFE_INTEGER }: Range): string | null {
  if (value >= min && value <= max) return null;
  return rangeExpected(min, max === Number.MAX_SAFE_INTEGER ? null : max);
}

interface IntOptions extends Common<number>, Range {
  readonly unit?: string;
}
export function int(options: IntOptions & { readonly default: null }): Key<number | null>;
export function int(options: IntOptions & { readonly default?: number }): Key<number>;
export function int(options: IntOptions & { readonly default?: number | null }): Key<number | null> {
  const parse = (node: ScalarNode) => (/^[+-]?\d{1,16}$/.test(node.text) ? Number(node.text) : undefined);
  return scalar<number, null>(PHRASES.wholeNumber, parse, {
    ...options,
    fallback: options.default,
    check: (value) => inRange(value, options) ?? options.check?.(value) ?? null,
  });
}

/** One of a few consecutive integers, listed lowest first: a QoS, a protocol version. */
export function digit<const N extends number>(
  numbers: readonly [N, ...N[]],
  options: Common<number> & { readonly default: null },
): Key<N | null>;
export function digit<const N extends number>(
  numbers: readonly [N, ...N[]],
  options: Common<number> & { readonly default: NoInfer<N> },
): Key<N>;
export function digit<const N extends number>(
  numbers: readonly [N, ...N[]],
  options: Common<number> & { readonly default: NoInfer<N> | null },
): Key<N | null> {
  const parse = (node: ScalarNode) => (/^[+-]?\d{1,16}$/.test(node.text) ? Number(node.text) : undefined);
  const range = { min: numbers[0], max: numbers[numbers.length - 1] };
  const { default: fallback } = options;
  const key = scalar<number, null>(PHRASES.wholeNumber, parse, {
    ...options,
    ...range,
    fallback,
    check: (value) => inRange(value, range) ?? options.check?.(value) ?? null,
  });
  // The range check admits no other value.
  return key as Key<N | null>;
}

/** Whole seconds, in MQTT's form: a bare number that is shown as it is written. */
export function seconds(options: Common<number> & Range & { readonly default: null }): Key<Quantity<'Seconds'> | null>;
export function seconds(options: Common<number> & Range & { readonly default: number }): Key<Quantity<'Seconds'>>;
export function seconds(
  options: Common<number> & Range & { readonly default: number | null },
): Key<Quantity<'Seconds'> | null> {
  return counted(int({ ...options, unit: 's' } as IntOptions), 'Seconds');
}

/** Tags `key` with the unit suffix of its code name. */
function counted<U extends 'Ms' | 'Seconds'>(key: Key<number | null>, counts: U): Key<Quantity<U>> {
  return { ...key, doc: { ...key.doc, counts } } as Key<Quantity<U>>;
}

export function real(options: Common<number> & Range & { readonly default: number }): Key<number> {
  const parse = (node: ScalarNode) => (/^\d{1,9}(?:\.\d{1,9})?$/.test(node.text) ? Number(node.text) : undefined);
  const check = (value: number) => inRange(value, options);
  return scalar<number, never>(PHRASES.number, parse, { ...options, fallback: options.default, check });
}

/** Bytes. */
export function size(options: Common<number> & Range & { readonly default: null }): Key<number | null>;
export function size(options: Common<number> & Range & { readonly default: string }): Key<number>;
export function size(options: Common<number> & Range & { readonly default: string | null }): Key<number | null> {
  const fallback = options.default === null ? null : (parseSize(options.default) ?? 0);
  return scalar<number, null>(PHRASES.size, (node) => parseSize(node.text) ?? undefined, {
    ...options,
    fallback,
    written: options.default,
    unit: 'bytes',
    check: (value) => {
      const { min = 0, max = Number.MAX_SAFE_INTEGER } = options;
      if (value < min || value > max) return rangeExpected(formatSize(min), formatSize(max));
      return options.check?.(value) ?? null;
    },
  });
}

/** Node.js timers are limited to 31 bits of milliseconds. */
const MAX_TIMER_MS = 2 ** 31 - 1;

type DurationOptions = Common<number> &
  Range & { readonly unit?: 's' | 'ms'; readonly needsUnit?: true; readonly isRetention?: true };

/** Milliseconds; `unit` applies to a bare number and defaults to seconds. With `needsUnit`, only 0 may be bare. */
export function duration(options: DurationOptions & { readonly default: null }): Key<Quantity<'Ms'> | null>;
export function duration(options: DurationOptions & { readonly default: string }): Key<Quantity<'Ms'>>;
export function duration(options: DurationOptions & { readonly default: string | null }): Key<Quantity<'Ms'> | null> {
  const { unit = 's', min = 0, max = MAX_TIMER_MS, isRetention } = options;
  const units = isRetention && RETENTION_UNITS;
  const parse = ({ text }: ScalarNode): number | undefined =>
    options.needsUnit && Number(text) > 0 ? undefined : (parseDuration(text, unit, units) ?? undefined);
  const key = scalar<number, null>(isRetention ? PHRASES.retention : PHRASES.duration, parse, {
    ...options,
    fallback: options.default === null ? null : (parseDuration(options.default, unit) ?? 0),
    written: options.default,
    unit: options.needsUnit ? undefined : unit,
    max,
    check: (value) => (value >= min && value <= max ? null : rangeExpected(formatDuration(min), formatDuration(max))),
  });
  return counted(isRetention ? { ...key, doc: { ...key.doc, isRetention } } : key, 'Ms');
}

/** A number that may have a fraction. */
export function decimal(options: Common<number> & { readonly default: number; readonly min: number }): Key<number> {
  const parse = (node: ScalarNode) =>
    /^[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d{1,3})?$/.test(node.text) ? Number(node.text) : undefined;
  const { default: fallback, min } = options;
  const check = (value: number) =>
    Number.isFinite(value) && value >= min ? (options.check?.(value) ?? null) : rangeExpected(min, null);
  return scalar<number, never>(PHRASES.number, parse, { ...options, fallback, check });
}

/** Unless `strict`, a number is accepted as its source text. */
interface TextOptions extends Common<string> {
  readonly strict?: boolean;
  /** Allows U+0000: only for text that goes into a frame, never for a path or header. */
  readonly nul?: boolean;
}
export function text(options: TextOptions & { readonly default: null }): Key<string | null>;
export function text(options: TextOptions & { readonly default?: string }): Key<string>;
export function text(options: TextOptions & { readonly default?: string | null }): Key<string | null> {
  const parse = (node: ScalarNode) => (options.strict && typeof node.value !== 'string' ? undefined : node.text);
  return scalar<string, null>(options.strict ? PHRASES.quotedText : PHRASES.text, parse, {
    ...options,
    fallback: options.default,
    check: (value) => (value.includes('\0') && options.nul !== true ? PHRASES.nul : (options.check?.(value) ?? null)),
  });
}

/** One of the given words, case-insensitive. */
export function word<const W extends string>(
  words: readonly W[],
  options: Common<NoInfer<W>> & { readonly default: null },
): Key<W | null>;
export function word<const W extends string>(
  words: readonly W[],
  options: Common<NoInfer<W>> & { readonly default?: NoInfer<W> },
): Key<W>;
export function word<const W extends string>(
  words: readonly W[],
  options: Common<NoInfer<W>> & { readonly default?: NoInfer<W> | null },
): Key<W | null> {
  const parse = (node: ScalarNode) => words.find((w) => w === node.text.toLowerCase());
  const what = words
    .map((w) => (/^\d/.test(w) ? `"${w}"` : w))
    .reduce((first, others) => phrase('either', { first, others }));
  return scalar<W, null>(what, parse, { ...options, fallback: options.default });
}

/** Wraps `key` so that `mask` hides the secret part of its value, such as a password in a URL. */
export function masked<T extends string | null>(mask: (value: string) => string, key: Key<T>): Key<T> {
  return { ...key, show: (value, hide) => (hide && typeof value === 'string' ? mask(value) : value) };
}

/** Either `one` or a special value recognised by `parse`; both are scalars. */
export function special<T, S>(
  what: string,
  one: Key<T>,
  parse: (node: ScalarNode) => S | undefined,
  fallback: T | S,
  show: (value: S) => TreeValue,
): Key<T | S> {
  return {
    doc: { ...one.doc, type: `${what} | ${one.doc.type}`, default: what },
    inside: null,
    read(node, path, sink) {
      const other = node.kind === 'scalar' ? parse(node) : undefined;
      return other !== undefined ? other : one.read(node, path, sink);
    },
    missing: () => fallback,
    show: (value, mask) => (typeof value === 'number' ? one.show(value as T, mask) : show(value as S)),
  };
}
