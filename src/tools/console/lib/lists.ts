// Lists of texts as users type them. Pure.
import { PHRASES } from '../../../core/base/text/phrases.ts';

/** The items in a field, separated by newlines or commas. An item that is `known` may have commas and outer spaces. */
export function readItems(text: string, known: readonly string[] = []): string[] {
  const items = text
    .split('\n')
    .flatMap((line) => (known.includes(line) ? line : line.split(',').map((item) => item.trim())));
  return [...new Set(items)].filter((item) => item !== '');
}

/** The value for a key that holds a list: JSON, as which it may also be typed. Throws if that is malformed. */
export function listValue(text: string, known: readonly string[] = []): string {
  if (!/^\s*\[\s*["\]]/.test(text)) return JSON.stringify(readItems(text, known));
  try {
    return JSON.stringify(JSON.parse(text));
  } catch {
    throw new Error(PHRASES.brokenList);
  }
}
