// The URL to which a table posts InfluxDB's line protocol. Pure. Errors never quote it, since it may hold a password.

/** As the versions of InfluxDB spell it. */
const NANOSECONDS: readonly string[] = ['n', 'ns', 'nanosecond'];

export function isInfluxUrl(url: string): boolean {
  return /^https?:\/\//i.test(url);
}

/** The URL, or what is wrong with it. */
export function parseInfluxUrl(text: string): URL | string {
  if (!URL.canParse(text)) return 'is not a valid URL; special characters in a password need %-escapes';
  const url = new URL(text);
  const { searchParams } = url;
  if (!searchParams.get('db') && !searchParams.get('bucket'))
    return 'the whole write URL expected, which ends in /write?db=NAME or /api/v2/write?org=NAME&bucket=NAME';
  if (searchParams.getAll('precision').some((unit) => !NANOSECONDS.includes(unit)))
    return 'the gateway sends nanoseconds; remove precision';
  return url;
}

/** Version 3's own endpoint would guess the unit of a time by its size. All others read nanoseconds by default. */
export function withPrecision(text: string): string {
  const url = new URL(text);
  if (!/\/write_lp\/?$/.test(url.pathname)) return text;
  url.searchParams.set('precision', 'nanosecond');
  return url.href;
}

/** The path of an InfluxQL query to the database of a write URL. Versions 2 and 3 keep this endpoint of version 1. */
export function queryPath(text: string, query: string): string {
  const { pathname, searchParams } = new URL(text);
  searchParams.set('db', searchParams.get('db') || (searchParams.get('bucket') ?? ''));
  searchParams.set('q', query);
  return `${pathname.replace(/(?:\/api\/v\d)?\/[^/]+\/?$/, '')}/query?${searchParams}`;
}
