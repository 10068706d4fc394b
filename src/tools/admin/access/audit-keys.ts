// What the audit trail says of a request's body: the names of its keys, and no value but that of a switch. Pure.
import { cutText } from '../../../core/base/text/cut.ts';
import type { Json } from '../admin.ts';
import { isObject } from '../http/answer.ts';

const CHARACTERS = 300;
const LEVELS = 6;

function namesIn(value: Json | undefined, levels: number): string[] {
  if (levels === 0 || !isObject(value)) return [];
  return Object.entries(value).flatMap(([name, inner]) => {
    const below = namesIn(inner, levels - 1);
    if (levels === 1 && typeof inner === 'boolean') return `${name}=${inner}`;
    return below.length === 0 ? name : below.map((key) => `${name}.${key}`);
  });
}

/** The members `values`, `patch` and `unset` hold keys of the configuration. Any other body is itself a block. */
export function keysOfBody(body: Json): string {
  if (!isObject(body)) return '';
  const unset = Array.isArray(body.unset) ? body.unset.filter((key) => typeof key === 'string') : [];
  const named = [...namesIn(body.values ?? body.patch, LEVELS), ...unset];
  return cutText((named.length > 0 ? named : namesIn(body, 1)).join(' '), CHARACTERS);
}
