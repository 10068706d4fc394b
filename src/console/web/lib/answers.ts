// Translates the details of a gateway's messages into Chinese: a system error by its code, and a phrase by the
// template that made it (base/text/phrases.ts). Pure. Other text is left unchanged: a wrong translation would be worse.

import { GAP, PHRASES, type PhraseId } from '../../../base/text/phrases.ts';
import { CHINESE } from '../chinese/chinese.ts';
import { SYSTEM_ERRORS } from '../chinese/errors.ts';
import { CHINESE_PHRASES } from '../chinese/phrases.ts';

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

const literalLength = (id: PhraseId): number => PHRASES[id].replace(GAP, '').length;
/** The most specific first. */
const PATTERNS = (Object.keys(PHRASES) as PhraseId[])
  .sort((a, b) => literalLength(b) - literalLength(a))
  .map((id) => [id, patternOf(PHRASES[id])] as const);

function translatePhrase(text: string): string | null {
  for (const [id, pattern] of PATTERNS) {
    const found = pattern.exec(text);
    if (found === null) continue;
    const values: Record<string, string | null> = { ...found.groups };
    for (const name of NESTED) if (name in values) values[name] = translatePhrase(values[name] ?? '');
    if (!Object.values(values).includes(null))
      return CHINESE_PHRASES[id]?.replace(GAP, (_, name: string) => values[name] ?? '') ?? null;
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
  const parts = text.split(': ').map((part) => translate(part) ?? part);
  return translate(text) ?? parts.join('：');
}
