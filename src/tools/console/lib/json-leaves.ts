// The leaf values of a JSON document by path, for showing changes and plotting numbers. Pure.
import { jsonTokens } from '../../../core/base/text/json-layout.ts';
import { isJson } from './bytes.ts';

export interface Leaf {
  /** "a.b.0"; "" = the document itself. */
  readonly path: string;
  readonly value: string | number | boolean | null;
  /** A number as the document has it, if `value` would be written otherwise. */
  readonly digits?: string;
}

const MOST_LEAVES = 100;
const DEEPEST = 12;
/** Each leaf repeats the names above it. */
const LONGEST_PATH = 1000;

export function leafText({ value, digits }: Leaf): string {
  return digits ?? String(value);
}

/** null if the text is not JSON. */
export function leavesOf(text: string): Leaf[] | null {
  if (!isJson(text)) return null;
  const leaves: Leaf[] = [];
  /** For each open array its index, and for each open object its current name, or null before that. */
  const place: (number | string | null)[] = [];
  for (const token of jsonTokens(text)) {
    if (leaves.length === MOST_LEAVES) break;
    const last = place.length - 1;
    const step = place[last];
    if (token === '[' || token === '{') place.push(token === '[' ? 0 : null);
    else if (token === ']' || token === '}') place.pop();
    else if (token === ',') place[last] = typeof step === 'number' ? step + 1 : null;
    else if (step === null) place[last] = JSON.parse(token);
    else if (token !== ':' && place.length <= DEEPEST && lengthOf(place) <= LONGEST_PATH) {
      const value: Leaf['value'] = JSON.parse(token);
      const isChanged = typeof value === 'number' && String(value) !== token;
      leaves.push({ path: place.join('.'), value, ...(isChanged && { digits: token }) });
    }
  }
  return leaves;
}

function lengthOf(place: readonly unknown[]): number {
  return place.reduce<number>((sum, step) => sum + String(step).length, 0);
}
