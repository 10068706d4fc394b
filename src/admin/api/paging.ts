// Pagination: parses `page` and `limit`, and scans long lists without blocking the event loop. Called by the route
// files. Unsorted lists are collected only for the requested page.

import type { Answer } from '../http/answer.ts';
import { fail } from '../http/answer.ts';
import type { QueryParameter } from '../http/route.ts';
import { component, FLAG, INT, OPEN, object, type TypeOf } from '../openapi/shape.ts';

/** Default and maximum rows per page. 1,000 client rows are about 600 KB. */
const DEFAULT_LIMIT = 1000;
const MAX_LIMIT = 10_000;
/** Highest page number: 100,000 pages of 10,000 rows exceed any gateway. */
const MAX_PAGE = 100_000;
/** Items scanned before yielding to the event loop: about 1 ms. */
const STRIDE = 2000;

export const PAGE_QUERY: readonly QueryParameter[] = [
  { name: 'page', text: 'which page, from 1', type: 'integer' },
  { name: 'limit', text: `rows in a page, ${DEFAULT_LIMIT} by default, at most ${MAX_LIMIT}`, type: 'integer' },
];

export interface PageRequest {
  readonly page: number;
  readonly limit: number;
}

export const PAGE_FIELDS = { page: INT, limit: INT, count: INT, hasnext: FLAG };
export const META = component('Meta', object(PAGE_FIELDS, OPEN));
export type MetaJson = TypeOf<typeof META>;

/** The response of a paged list. */
export interface PageJson<Row, Meta = MetaJson> {
  readonly data: readonly Row[];
  readonly meta: Meta;
}

function whole(text: string | undefined, fallback: number, max: number): number | null {
  if (text === undefined) return fallback;
  if (!/^\d{1,6}$/.test(text)) return null;
  const value = Number(text);
  return value >= 1 && value <= max ? value : null;
}

/** Parses `page` and `limit`; returns an error response if they are invalid. */
export function readPage(query: ReadonlyMap<string, string>): PageRequest | Answer {
  const page = whole(query.get('page'), 1, MAX_PAGE);
  if (page === null) return fail('query', `page must be a number from 1 to ${MAX_PAGE}`);
  const limit = whole(query.get('limit'), DEFAULT_LIMIT, MAX_LIMIT);
  if (limit === null) return fail('query', `limit must be a number from 1 to ${MAX_LIMIT}`);
  return { page, limit };
}

/** Calls `visit` for each item until it returns false, yielding periodically. O(n). */
export async function walk<T>(things: Iterable<T>, visit: (thing: T) => boolean): Promise<void> {
  let seen = 0;
  for (const thing of things) {
    if (!visit(thing)) return;
    if (++seen % STRIDE === 0) await new Promise<void>((resume) => setImmediate(resume));
  }
}

export interface PageOf<Row> {
  readonly rows: Row[];
  readonly meta: MetaJson;
}

/** The requested page of the items that pass `keep`; only those on it become rows. O(n), memory for one page. */
export async function collect<T, Row>(
  things: Iterable<T>,
  keep: (thing: T) => boolean,
  row: (thing: T) => Row,
  { page, limit }: PageRequest,
): Promise<PageOf<Row>> {
  const rows: Row[] = [];
  const first = (page - 1) * limit;
  let found = 0;
  await walk(things, (thing) => {
    if (keep(thing)) {
      if (found >= first && rows.length < limit) rows.push(row(thing));
      found++;
    }
    return true;
  });
  return { rows, meta: { page, limit, count: found, hasnext: found > first + rows.length } };
}

/** Like collect(), but sorted. O(n log n), memory for all items that pass `keep`. */
export async function collectSorted<T, Row>(
  things: Iterable<T>,
  keep: (thing: T) => boolean,
  order: (a: T, b: T) => number,
  row: (thing: T) => Row,
  { page, limit }: PageRequest,
): Promise<PageOf<Row>> {
  const kept: T[] = [];
  await walk(things, (thing) => {
    if (keep(thing)) kept.push(thing);
    return true;
  });
  kept.sort(order);
  const first = (page - 1) * limit;
  const rows = kept.slice(first, first + limit).map(row);
  return { rows, meta: { page, limit, count: kept.length, hasnext: kept.length > first + rows.length } };
}

/** The query parameters of a paged list that can be searched by name. */
export const NAME_LIST_QUERY: readonly QueryParameter[] = [
  { name: 'search', text: 'part of the name, case-insensitive', type: 'string' },
  ...PAGE_QUERY,
];
