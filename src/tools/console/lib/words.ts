// The language of the pages. Texts are written inline in English; chinese/chinese.ts has their translations. Used by
// every page as t('Clients').

import { GAP } from '../../../core/base/text/phrases.ts';
import { CHINESE } from '../chinese/chinese.ts';
import { inChinese } from './answers.ts';
import { agreeing } from './singulars.ts';
import { createStore, remember, remembered } from './store.ts';

export type Language = 'en' | 'zh';

function first(): Language {
  const kept = remembered('language', '');
  if (kept === 'en' || kept === 'zh') return kept;
  return navigator.language.toLowerCase().startsWith('zh') ? 'zh' : 'en';
}

export const language = createStore<Language>(first());

export function setLanguage(next: Language): void {
  remember('language', next);
  document.documentElement.lang = next;
  language.set(next);
}

/** The text in the current language, with {names} filled in. */
export function t(text: string, values: Readonly<Record<string, string | number>> = {}): string {
  const found = (language.get() === 'zh' ? CHINESE[text] : undefined) ?? agreeing(text, values.n);
  return found.replace(GAP, (whole, name: string) => String(values[name] ?? whole));
}

/** A gateway message in the current language. */
export function answerText(text: string): string {
  return language.get() === 'zh' ? inChinese(text) : text;
}
