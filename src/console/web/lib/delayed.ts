// Requests that follow what the user types: they start after a pause, and outdated responses are discarded.
import { useEffect, useState } from 'preact/hooks';
import type { PageJson } from '../../../admin/api/paging.ts';

/** Calls `load` after `delayMs`. Returns a function that cancels it, after which `current()` is false. */
export function delayed(delayMs: number, load: (current: () => boolean) => void): () => void {
  let current = true;
  const timer = setTimeout(() => load(() => current), delayMs);
  return () => {
    current = false;
    clearTimeout(timer);
  };
}

/**
 * A list that is loaded page by page and starts over when `key` changes. `rows` is null until the first page has
 * arrived; `more` appends the next page and is null after the last.
 */
export function usePages<Row, Cursor>(
  fetchPage: (cursor?: Cursor) => Promise<PageJson<Row, { readonly next: Cursor | null }>>,
  key: string,
  delayMs: number,
) {
  const [rows, setRows] = useState<readonly Row[] | null>(null);
  const [next, setNext] = useState<Cursor | null>(null);
  const [error, setError] = useState<unknown>(null);
  const load = async (current: () => boolean, cursor?: Cursor): Promise<void> => {
    try {
      const page = await fetchPage(cursor);
      if (!current()) return;
      setRows((now) => [...(cursor === undefined ? [] : (now ?? [])), ...page.data]);
      setNext(page.meta.next);
      setError(null);
    } catch (problem) {
      if (current()) setError(problem);
    }
  };
  useEffect(() => delayed(delayMs, load), [key]);
  return { rows, error, more: next === null ? null : () => void load(() => true, next) };
}
