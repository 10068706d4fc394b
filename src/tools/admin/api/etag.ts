// A form saves all that it shows, so it would undo what somebody else has changed since it was filled. An entry is
// therefore shown with an `etag`, and a change that gives it as `if_match` is refused if the entry has another by then.
// Both are in the document and the query, because a list has many entries. Source: RFC 9110, section 13.1.
import { createHash } from 'node:crypto';
import type { Unmet } from '../document.ts';
import { parameter, TEXT } from '../http/schema.ts';

/** In place of an etag: there must be no entry of this name yet. */
const NEW = 'new';

export const IF_MATCH = {
  if_match: parameter(
    `refuses the change unless the entry still has this etag; ${NEW} = unless the name is free`,
    TEXT,
  ),
};

/** @param shown without secrets, which could be guessed from their digest */
export function etagOf(shown: unknown): string {
  return createHash('sha256').update(JSON.stringify(shown)).digest('hex').slice(0, 16);
}

/** @param current the entry's etag at the time of the change; undefined if there is no such entry */
export function ifMatch(wanted: string | undefined, current: () => string | undefined): () => Unmet | null {
  return () => {
    const etag = wanted === undefined ? undefined : (current() ?? NEW);
    if (etag === wanted) return null;
    return { ok: false, why: wanted === NEW ? 'exists' : etag === NEW ? 'missing' : 'stale' };
  };
}
