// Translates gateway messages that have no id of their own into Chinese. A system error is known by its code; other
// sentences come from the dictionary, with gaps for names and numbers. Pure. Untranslated text is left unchanged: a
// wrong translation would be worse.

import { ANSWERS } from '../chinese/answers.ts';
import { CHINESE } from '../chinese/chinese.ts';
import { SYSTEM_ERRORS } from '../chinese/errors.ts';

const GAP = /\{(\w+)\}/g;
/** Longer text is not translated; no sentence is this long. */
const MAX_TEXT = 600;

/** Compiles "{a} to {b} expected" to a regex with one group per placeholder. */
function patternOf(english: string): RegExp {
  // A placeholder never spans two parts of a message.
  const source = english.replace(/[.*+?^$()|[\]\\]/g, '\\$&').replace(GAP, '(?<$1>(?:(?!: ).){1,500}?)');
  return new RegExp(`^${source}$`, 's');
}

const PATTERNS = Object.entries(ANSWERS).map(([english, chinese]) => [patternOf(english), chinese] as const);

/** The Chinese sentence, or null if unknown. */
function translate(text: string): string | null {
  const code = /^[a-z ]+ \((E[A-Z_]+)\)$/.exec(text)?.[1] ?? '';
  if (code in SYSTEM_ERRORS) return `${SYSTEM_ERRORS[code]}（${code}）`;
  if (Object.hasOwn(ANSWERS, text)) return ANSWERS[text];
  if (Object.hasOwn(CHINESE, text)) return CHINESE[text];
  for (const [pattern, chinese] of PATTERNS) {
    const groups = pattern.exec(text)?.groups;
    if (groups !== undefined) return chinese.replace(GAP, (_, name: string) => groups[name]);
  }
  return null;
}

/** Translates as much of the text as possible. */
export function inChinese(text: string): string {
  if (text.length > MAX_TEXT) return text;
  // "qos: 0 to 2 expected": key, sentence.
  const parts = text.split(': ').map((part) => translate(part) ?? part);
  return translate(text) ?? parts.join('：');
}
