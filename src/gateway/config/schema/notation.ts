// The placeholders that blocks fill into their texts. Blocks differ, because each keeps the notation of the product
// whose keys it has, so a placeholder that is copied from a neighbour stays literal text. A key declares what it fills;
// this file finds the rest and gives the form that works. Pure.
import { wildcardCount } from '../../../core/mqtt/template.ts';
import type { Condition, KeyScope } from './when.ts';

/** "+" stands for both wildcards in a target, "%c" and "${clientid}" for the user name too. */
type Form = '{1}' | '+' | '{topic}' | '{suffix}' | '{time}' | '{job_id}' | '{json:}' | '%c' | `\${clientid}`;

export interface Notation {
  readonly fills: readonly Form[];
  /** For a target topic: the key of the filter or filters whose wildcards it may use. */
  readonly filter?: string;
  /** The text is compared with the start of a frame. */
  readonly isPrefix?: true;
  /** Unless this holds, only {json:} is filled. */
  readonly when?: Condition;
}

/** For a text in a language of its own, such as CEL or a regular expression, and for a delimiter. */
export const OWN_LANGUAGE = 'own language';

const NAMES = 'client_?id|username';
const PATTERNS: readonly (readonly [Form | null, RegExp])[] = [
  ['{1}', /\{[1-9]\d{0,2}\}/],
  ['{topic}', /(?<!\$)\{topic\}/],
  ['{suffix}', /\{suffix\}/],
  ['{time}', /(?<!\$)\{time\}/],
  ['{job_id}', /(?<!\$)\{job_id\}/],
  ['{json:}', /\{json:[^{}]+\}/],
  // In a URL, %c3 is an escape.
  ['%c', /%[cu](?![0-9a-f])/],
  [`\${clientid}`, /\$\{(?:clientid|username)\}/],
  // As literal text, a misspelt id would make every job look like a repeat.
  [null, /\{(?!job_id\})(?:[Jj]ob|JOB)[-_ ]?[Ii][Dd]\}/],
  // What other brokers write.
  [null, new RegExp(`(?<!\\$)\\{(?:${NAMES}|0)\\}|\\$\\{(?:topic|client_id|\\d)\\}|(?<=^|/)\\$\\d(?=/|$)`, 'i')],
];
const WILDCARD = /(?<=^|\/)[+#](?=\/|$)/;

/** Why `text` does not do what it looks like; null if it does. */
export function foreignNotation(text: string, notation: Notation | undefined, scope: KeyScope): string | null {
  const asFilter = notation?.isPrefix ? filterAsPrefix(text) : null;
  if (asFilter !== null) return asFilter;
  const { fills: all = [], filter, when } = notation ?? {};
  const fills = when === undefined || when.holds(scope) ? all : all.filter((form) => form === '{json:}');
  const filters = [scope.value<string | readonly string[]>(filter ?? '') ?? []].flat();
  for (const [form, pattern] of filter === undefined ? PATTERNS : [...PATTERNS, ['+', WILDCARD] as const]) {
    const found = pattern.exec(text)?.[0];
    if (found === undefined || (form !== null && fills.includes(form))) continue;
    if (form !== null && all.includes(form)) return `${found} stays as it is ${when?.unmet}`;
    const working = translate(text, fills, filters[0] ?? '');
    const others = fills.length === 0 ? 'this key has no placeholders' : `this key takes ${listOf(fills)}`;
    return `${found} is not filled in here and stays as it is; ${working === null ? others : `write ${working}`}`;
  }
  const wanted = Math.max(0, ...[...text.matchAll(/\{([1-9]\d{0,2})\}/g)].map(([, index]) => Number(index)));
  const short = filters.find((one) => wildcardCount(one) < wanted);
  return short === undefined ? null : `{${wanted}} stays as it is: ${filter} has ${wildcardCount(short)} wildcards`;
}

/** The warning about a prefix that is written as a pattern, with the prefix that takes those frames; else null. */
export function filterAsPrefix(text: string): string | null {
  const found = /(?<=^|\/)[+#](?=\/|$)|\*+(?=\/|$)/.exec(text);
  if (found === null) return null;
  const prefix = text.slice(0, found.index);
  const mend = prefix === '' ? 'leave it out to take every frame' : `write ${JSON.stringify(prefix)}`;
  return `this is a prefix, not an MQTT filter, so ${found[0]} is no wildcard; ${mend}`;
}

function listOf(fills: readonly Form[]): string {
  const both: Partial<Record<Form, string>> = { '+': '+, #', '%c': '%c, %u', '{json:}': '{json:field}' };
  return fills.map((form) => both[form] ?? form.replace('clientid}', `clientid}, \${username}`)).join(', ');
}

/** The same text in the key's own notation, in quotes; null if there is none. */
function translate(text: string, fills: readonly Form[], filter: string): string | null {
  const named = (user: boolean, whole: string): string => {
    if (fills.includes('%c')) return user ? '%u' : '%c';
    return fills.includes(`\${clientid}`) ? (user ? `\${username}` : `\${clientid}`) : whole;
  };
  let own = text.replace(new RegExp(`%[cu]|\\$?\\{(?:${NAMES})\\}`, 'gi'), (whole) => named(/u/i.test(whole), whole));
  own = own.replace(/\$\{(topic|\d)\}|\$(\d)/g, (_, name, digit) => `{${name ?? digit}}`);
  const wildcards = filter.split('/').filter((level) => level === '+' || level === '#');
  if (fills.includes('{1}')) own = numbered(own, wildcards);
  else if (fills.includes('+')) own = starred(own.replace('{topic}', filter), wildcards);
  const isWorking = foreignForms(own, fills, filter !== '') === 0 && own !== text;
  return isWorking && own.length <= 200 ? JSON.stringify(own) : null;
}

function foreignForms(text: string, fills: readonly Form[], isTarget: boolean): number {
  const patterns = isTarget ? [...PATTERNS, ['+', WILDCARD] as const] : PATTERNS;
  return patterns.filter(([form, pattern]) => (form === null || !fills.includes(form)) && pattern.test(text)).length;
}

/** a/+/# -> a/{1}/{2} */
function numbered(text: string, wildcards: readonly string[]): string {
  let next = 0;
  return text.replace(new RegExp(WILDCARD, 'g'), (wildcard) => {
    const index = wildcards.indexOf(wildcard, next);
    next = index + 1;
    return index < 0 ? wildcard : `{${next}}`;
  });
}

/** a/{1}/{2} -> a/+/#. Wildcards take the captures in their order, and only as whole levels. */
function starred(text: string, wildcards: readonly string[]): string {
  let taken = 0;
  return text.replace(/(?<=^|\/)\{(\d+)\}(?=\/|$)/g, (whole, digits) => {
    const wildcard = wildcards[Number(digits) - 1];
    return wildcard === '#' || (wildcard === '+' && Number(digits) === ++taken) ? wildcard : whole;
  });
}
