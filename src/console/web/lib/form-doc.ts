// Helpers shared by both bridge forms: other keys as JSON, and problems by field.
import type { ApiProblem } from '../../../admin/admin.ts';

/** Parses the keys that have no form field, or returns the problem. */
export function otherKeys(text: string): { more: Record<string, unknown> } | { problem: ApiProblem } {
  let more: unknown = {};
  if (text.trim() !== '') {
    try {
      more = JSON.parse(text);
    } catch (error) {
      return { problem: { pointer: '/more', message: error instanceof Error ? error.message : String(error) } };
    }
    if (typeof more !== 'object' || more === null || Array.isArray(more)) {
      return { problem: { pointer: '/more', message: 'JSON object' } };
    }
  }
  return { more: more as Record<string, unknown> };
}

/** The first problem of each field, located by its pointer. */
export function firstByField(
  problems: readonly ApiProblem[],
  fieldOf: (pointer: string) => string,
): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const { pointer, message } of problems) {
    const field = fieldOf(pointer);
    if (!found.has(field)) found.set(field, message);
  }
  return found;
}

/** A copy without `keys` and without null values. */
export function without(object: Readonly<Record<string, unknown>>, keys: readonly string[]): Record<string, unknown> {
  return Object.fromEntries(Object.entries(object).filter(([key, value]) => !keys.includes(key) && value !== null));
}

/** A field that makes no number is sent as it stands: the gateway says what is wrong with it. */
export function numberOrText(text: string): number | string {
  return /^\d+$/.test(text) ? Number(text) : text;
}

/** The text of the field for other keys. */
export function otherKeysText(keys: object): string {
  return Object.keys(keys).length === 0 ? '' : JSON.stringify(keys, null, 2);
}
