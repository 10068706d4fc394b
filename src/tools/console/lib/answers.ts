// Translates the details of a gateway's messages into Chinese: a system error by its code, and a phrase by the
// template that made it (base/text/phrases.ts). Pure. Other text is left unchanged: a wrong translation would be worse.

import { GAP, PHRASES, type PhraseId } from '../../../core/base/text/phrases.ts';
import { CHINESE } from '../chinese/chinese.ts';
import { SYSTEM_ERRORS } from '../chinese/errors.ts';
import { CHINESE_PHRASES } from '../chinese/phrases.ts';
import { REFUSAL_WORDS } from '../chinese/refusals.ts';

/** Longer text is not translated; no sentence is this long. */
const MAX_TEXT = 600;
const FIGURES = ['from', 'to', 'n'];
const NESTED = ['what', 'kind'];

/** Compiles a template to a regex with one group per gap. A gap never spans two parts of a message. */
function patternOf(template: string): RegExp {
  const group = (_: string, name: string): string =>
    `(?<${name}>${FIGURES.includes(name) ? '-?\\d\\S*' : '(?:(?!: ).){1,500}?'})`;
  return new RegExp(`^${template.replace(/[.*+?^$()|[\]\\]/g, '\\$&').replace(GAP, group)}$`, 's');
}

const literalLength = (template: string): number => template.replace(GAP, '').length;
/** Each with its key in a table of translations, the most specific first. */
const PATTERNS = [...Object.entries(PHRASES), ...Object.keys(REFUSAL_WORDS).map((text) => [text, text])]
  .sort(([, a], [, b]) => literalLength(b) - literalLength(a))
  .map(([key, template]) => [key, patternOf(template)] as const);

function translatePhrase(text: string): string | null {
  for (const [key, pattern] of PATTERNS) {
    const found = pattern.exec(text);
    if (found === null) continue;
    const values: Record<string, string | null> = { ...found.groups };
    for (const name of NESTED) if (name in values) values[name] = translatePhrase(values[name] ?? '');
    if (typeof values.reason === 'string') values.reason = translate(values.reason) ?? values.reason;
    const chinese = CHINESE_PHRASES[key as PhraseId] ?? REFUSAL_WORDS[key];
    if (!Object.values(values).includes(null))
      return chinese?.replace(GAP, (_, name: string) => values[name] ?? '') ?? null;
  }
  return null;
}

/** The Chinese sentence, or null if unknown. */
function translate(text: string): string | null {
  const code = /^[a-z ]+ \((E[A-Z_]+)\)$/.exec(text)?.[1] ?? '';
  if (code in SYSTEM_ERRORS) return `${SYSTEM_ERRORS[code]}（${code}）`;
  return translatePhrase(text)?.trim() ?? (Object.hasOwn(CHINESE, text) ? CHINESE[text] : null);
}

/** Translates as much of the text as possible. */
export function inChinese(text: string): string {
  if (text.length > MAX_TEXT) return text;
  // "qos: 0 to 2 expected": key, sentence.
  const [first, ...rest] = text.split(': ');
  return translate(text) ?? (rest.length === 0 ? text : `${translate(first) ?? first}：${inChinese(rest.join(': '))}`);
}
