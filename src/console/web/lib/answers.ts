// Translates gateway messages into Chinese. Whole sentences come from the dictionary; those with names or numbers are
// matched by pattern. Called by words.ts for every REST response shown. Pure. Untranslated text is left unchanged: a
// wrong translation would be worse.

import { ANSWERS } from '../chinese/answers.ts';
import { CHINESE } from '../chinese/chinese.ts';

interface Pattern {
  readonly found: RegExp;
  readonly chinese: string;
}

/** Compiles "{a} to {b} expected" to a regex with one group per placeholder. */
function patternOf(english: string, chinese: string): Pattern {
  const gaps: string[] = [];
  const escaped = english.replace(/[.*+?^$()|[\]\\]/g, '\\$&').replace(/\{(\w+)\}/g, (_, name: string) => {
    gaps.push(name);
    // A placeholder never spans two parts of a message.
    return `(?<${name}>(?:(?!: ).){1,500}?)`;
  });
  return { found: new RegExp(`^${escaped}$`, 's'), chinese };
}

function compile(): readonly Pattern[] {
  return Object.entries(ANSWERS)
    .filter(([english]) => english.includes('{'))
    .map(([english, chinese]) => patternOf(english, chinese));
}

/** Longer text is not translated; no sentence is this long. */
const MAX_TEXT = 600;
/** Separators between a code's text and its detail. */
const PARTS = /: | \(|, /;

/** The Chinese sentence, or null if unknown. @param patterns the result of compile() */
function translate(text: string, patterns: readonly Pattern[]): string | null {
  if (Object.hasOwn(ANSWERS, text)) return ANSWERS[text];
  if (Object.hasOwn(CHINESE, text)) return CHINESE[text];
  for (const { found, chinese } of patterns) {
    const groups = found.exec(text)?.groups;
    if (groups !== undefined) return chinese.replace(/\{(\w+)\}/g, (_, name: string) => groups[name] ?? '');
  }
  return null;
}

/** Translates as much of the text as possible. */
export function inChinese(text: string): string {
  if (text.length > MAX_TEXT) return text;
  const patterns = compile();
  const whole = translate(text, patterns);
  if (whole !== null) return whole;
  // "qos: 0 to 2 expected": key, sentence.
  const colon = text.search(PARTS);
  if (!text.includes(': ') || colon < 0) return text;
  const parts = text.split(': ');
  return parts.map((part) => translate(part, patterns) ?? part).join('：');
}
