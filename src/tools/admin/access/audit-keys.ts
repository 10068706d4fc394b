// What the audit trail says of a request's body: the names of its keys, and no value but a switch, a role or the null
// that resets a key. Pure.
import { cutText } from '../../../core/base/text/cut.ts';
import type { Json } from '../admin.ts';
import { isObject } from '../http/answer.ts';

const CHARACTERS = 300;
const LEVELS = 6;
/** A whole path, since the key auth.password.role would hold the password of a user of that name. */
const ROLE_KEY = /^(?:(?:http_server\.users|site\.operators)\.[^.]+\.)?role$/;

function namesIn(value: Json | undefined, levels: number, above = ''): string[] {
  if (levels === 0 || !isObject(value)) return [];
  return Object.entries(value).flatMap(([name, inner]) => {
    const key = above + name;
    const below = namesIn(inner, levels - 1, `${key}.`);
    if (below.length > 0) return below;
    if (key === 'roles' && Array.isArray(inner))
      return `roles=${inner.flatMap((one) => (isObject(one) ? String(one.rolename) : [])).join(',')}`;
    const isRole = typeof inner === 'string' && ROLE_KEY.test(key);
    const isShown = isRole || inner === null || inner === 'null' || (levels === 1 && typeof inner === 'boolean');
    return isShown ? `${key}=${inner}` : key;
  });
}

/** The members `values`, `patch` and `unset` hold keys of the configuration. Any other body is itself a block. */
export function keysOfBody(body: Json): string {
  if (!isObject(body)) return '';
  const unset = Array.isArray(body.unset) ? body.unset.filter((key) => typeof key === 'string') : [];
  const named = [...namesIn(body.values ?? body.patch, LEVELS), ...unset.map((key) => `unset:${key}`)];
  return cutText((named.length > 0 ? named : namesIn(body, 1)).join(' '), CHARACTERS);
}
