// Requests that follow what the user types: they start after a pause, and outdated responses are discarded.
import { useEffect, useRef, useState } from 'preact/hooks';
import type { PageJson } from '../../admin/api/paging.ts';

const TYPING_MS = 250;

/** The value as it was when it last stayed unchanged for a moment. */
export function useSettled<T>(value: T): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), TYPING_MS);
    return () => clearTimeout(timer);
  }, [JSON.stringify(value)]);
  return settled;
}

/**
 * A list that is loaded page by page and starts over when `key` changes. `rows` is null until the first page has
 * arrived; `more` appends the next page and is null after the last.
 */
export function usePages<Row, Cursor>(
  fetchPage: (cursor?: Cursor) => Promise<PageJson<Row, { readonly next: Cursor | null }>>,
  key: string,
) {
  const [rows, setRows] = useState<readonly Row[] | null>(null);
  const [next, setNext] = useState<Cursor | null>(null);
  const [error, setError] = useState<unknown>(null);
  const latest = useRef(0);
  const load = async (cursor?: Cursor): Promise<void> => {
    const turn = ++latest.current;
    try {
      const page = await fetchPage(cursor);
      if (turn !== latest.current) return;
      setRows((now) => [...(cursor === undefined ? [] : (now ?? [])), ...page.data]);
      setNext(page.meta.next);
      setError(null);
    } catch (problem) {
      if (turn !== latest.current) return;
      // The rows so far belong to another key.
      if (cursor === undefined) setRows(null);
      setError(problem);
    }
  };
  useEffect(() => {
    setNext(null);
    void load();
  }, [key]);
  return { rows, error, more: next === null ? null : () => void load(next) };
}
