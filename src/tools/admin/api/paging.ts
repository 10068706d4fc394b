// Pagination: `page`, `limit`, `search` and `sort`, and scans long lists without blocking the event loop. Unsorted
// lists are collected only for the requested page.

import * as v from 'valibot';
import {
  arrayOf,
  component,
  FLAG,
  INT,
  open,
  parameter,
  type Schema,
  TEXT,
  type TypeOf,
  type ValuesOf,
  whole,
} from '../http/schema.ts';

/** Default and maximum rows per page. 1,000 client rows are about 600 KB. */
const DEFAULT_LIMIT = 1000;
const MAX_LIMIT = 10_000;
/** Highest page number: 100,000 pages of 10,000 rows exceed any gateway. */
const MAX_PAGE = 100_000;
/** Items scanned before yielding to the event loop: about 1 ms. */
const STRIDE = 500;

export const PAGE_QUERY = {
  page: parameter('which page', whole(1, MAX_PAGE), 1),
  limit: parameter('rows in a page', whole(1, MAX_LIMIT), DEFAULT_LIMIT),
};
type PageRequest = ValuesOf<typeof PAGE_QUERY>;

export const PAGE_FIELDS = { page: INT, limit: INT, count: INT, hasnext: FLAG };
const META = component('Meta', open(PAGE_FIELDS));
export type MetaJson = TypeOf<typeof META>;

export interface PageJson<Row, Meta = MetaJson> {
  readonly data: readonly Row[];
  readonly meta: Meta;
}

/** The response of a list that comes in pages. */
export function paged<Row extends Schema>(row: Row) {
  return { data: arrayOf(row), meta: META };
}

/** The parameter `search`; the handler gets a test of whether one of its texts contains it. */
export function searchIn(what: string) {
  const finder = (text: string) => {
    const part = text.toLowerCase();
    return (...texts: readonly string[]): boolean =>
      part === '' || texts.some((one) => one.toLowerCase().includes(part));
  };
  return parameter(`part of ${what}, case-insensitive`, v.pipe(TEXT, v.transform(finder)), '');
}

/** The query of a paged list that can be searched by name. */
export const NAME_LIST_QUERY = { search: searchIn('the name'), ...PAGE_QUERY };

/** The value of `sort`: a key of `fields`, with - for descending order. The handler gets the comparator. */
export function sortedBy<Thing, Key extends string>(fields: Readonly<Record<Key, (thing: Thing) => string | number>>) {
  const keys = Object.keys(fields) as Key[];
  return v.pipe(
    v.picklist([...keys, ...keys.map((key) => `-${key}` as const)], `one of ${keys.join(', ')}`),
    v.transform((sort) => {
      const sign = sort.startsWith('-') ? -1 : 1;
      const by = fields[sort.replace('-', '') as Key];
      return (a: Thing, b: Thing): number => {
        const x = by(a);
        const y = by(b);
        return x === y ? 0 : x < y ? -sign : sign;
      };
    }),
  );
}

/** Calls `visit` for each item until it returns false, yielding periodically. O(n). */
export async function walk<T>(things: Iterable<T>, visit: (thing: T) => boolean): Promise<void> {
  let seen = 0;
  for (const thing of things) {
    if (!visit(thing)) return;
    if (++seen % STRIDE === 0) await new Promise<void>((resume) => setImmediate(resume));
  }
}

/** The requested page of the items that pass `keep`; only those on it become rows. O(n), memory for one page. */
export async function collect<T, Row>(
  things: Iterable<T>,
  keep: (thing: T) => boolean,
  row: (thing: T) => Row,
  { page, limit }: PageRequest,
): Promise<PageJson<Row>> {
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
  return { data: rows, meta: { page, limit, count: found, hasnext: found > first + rows.length } };
}

/** Like collect(), but sorted. O(n log n), memory for all items that pass `keep`. */
export async function collectSorted<T, Row>(
  things: Iterable<T>,
  keep: (thing: T) => boolean,
  order: (a: T, b: T) => number,
  row: (thing: T) => Row,
  request: PageRequest,
): Promise<PageJson<Row>> {
  const kept: T[] = [];
  await walk(things, (thing) => {
    if (keep(thing)) kept.push(thing);
    return true;
  });
  return collect(kept.sort(order), () => true, row, request);
}
