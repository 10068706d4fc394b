// The conditions under which a key has an effect. Every key declares them as `when`. From that one declaration come the
// warning of `check` (config/effects.ts) and the note in the reference; `make check` refuses a key without it, and
// test/search/keys holds it against what a running gateway reads.

/** The checked values around a key. */
export interface KeyScope {
  /** The name that the user has given to the nearest named block. */
  readonly name: string;
  /**
   * The value at a dotted path, which begins in the nearest block that has its first key. Undefined if no block has it,
   * as for `persistence` in a bridge that comes over REST; null below a block that is absent.
   */
  value<T>(path: string): T | undefined;
}

export interface Condition {
  /** Completes "has no effect ...", as in "without mode = dial". */
  readonly unmet: string;
  /** What is not known counts as met, so that no warning is false. */
  holds(scope: KeyScope): boolean;
  /** The key is reported even with its default value, which is easily taken to switch something off. */
  readonly evenAtDefault?: boolean;
  /** What to write instead. */
  readonly advice?: string;
  /** access: a warning about who gets in. error: the file is refused. needless: one line names all such keys. */
  readonly weight?: 'access' | 'error' | 'needless';
}

/** All of the conditions must hold. */
export type When = Condition | readonly Condition[];

/** The key has an effect wherever its block has one. */
export const ALWAYS: When = [];

export function conditionsOf(when: When = ALWAYS): readonly Condition[] {
  return 'holds' in when ? [when] : when;
}

/** A condition on one value. */
export function where<T>(path: string, unmet: string, test: (value: T) => boolean): Condition {
  return {
    unmet,
    holds: (scope) => {
      const value = scope.value<T>(path);
      return value === undefined || test(value);
    },
  };
}

type Word = string | number | boolean;

export function is(path: string, ...words: readonly Word[]): Condition {
  return where<Word>(path, `without ${path} = ${words.join(' or ')}`, (value) => words.includes(value));
}

export function isNot(path: string, word: Word): Condition {
  return where<Word>(path, `with ${path} = ${word}`, (value) => value !== word);
}

/** Whether a value turns something on. */
export function isOn(value: unknown): boolean {
  if (value instanceof Map) return value.size > 0;
  return Array.isArray(value) ? value.length > 0 : Boolean(value);
}

/** At least one of the keys is set: not empty, 0 or false. */
export function isSet(...paths: readonly string[]): Condition {
  return anyOf(
    `without ${paths.join(' or ')}`,
    paths.map((path) => where(path, '', isOn)),
  );
}

/** The key is absent. */
export function isUnset(path: string): Condition {
  return where(path, `with ${path}`, (value) => value === null || value === '');
}

export function anyOf(unmet: string, conditions: readonly Condition[]): Condition {
  return { unmet, holds: (scope) => conditions.some((condition) => condition.holds(scope)) };
}

export function never(unmet: string): Condition {
  return { unmet, holds: () => false };
}

/** For a key about who gets in, if the file says plainly why it has no effect, or fewer get in without it. */
export function guarding(condition: Condition, advice?: string): Condition {
  return { ...condition, weight: 'access', advice };
}

/** For a key that its writer trusts to keep someone out, if they would get in. `advice` says what mends the file. */
export function demanding(condition: Condition, advice: string): Condition {
  return { ...condition, weight: 'error', advice };
}

/** For any other key whose lack of effect does harm. */
export function strictly(condition: Condition): Condition {
  return { ...condition, weight: 'error' };
}

export const NATIVE: Condition = isNot('broker.engine', 'aedes');

export const WITH_STORE: Condition = anyOf('without persistence.path or persistence.url', [
  isSet('persistence.path', 'persistence.url', 'sqlite.enable'),
]);

/** For the TLS settings of an HTTP client. */
export const HTTPS: Condition = demanding(
  where<string>('url', 'without a url that begins with https://', (url) => url.startsWith('https:')),
  'everything would be sent in clear; change the scheme of url, or remove this block',
);

/** For a key that applies if a field is missing from the payload. */
export function hasFields(path: string): Condition {
  return where<string>(path, `without {json:} in ${path}`, (topic) => topic.includes('{json:'));
}
