// Parses the URL of a MySQL or MariaDB database. Pure. Errors never quote it, since it may hold a password.
import { unescape as decode } from 'node:querystring';
import { hostOf } from './url.ts';

export interface MysqlAddress {
  /** A name, an address, or the path of a Unix socket. */
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly password: string | null;
  readonly database: string;
}

const PORT = 3306;
const EXPECTED =
  'mysql://user[:password]@host[:port]/database expected, without a query; in a password or the path of a socket, ' +
  'write / as %2F';

export function isMysqlUrl(text: string): boolean {
  return /^(?:mysql|mariadb):\/\//i.test(text);
}

/** The address, or what is wrong with the URL. */
export function parseMysqlUrl(text: string): MysqlAddress | string {
  const url = URL.canParse(text) && !/[?#]/.test(text) ? new URL(text) : null;
  if (url === null || url.username === '' || url.hostname === '' || !/^\/[^/]+$/.test(url.pathname)) return EXPECTED;
  return {
    host: decode(hostOf(url)),
    port: Number(url.port || PORT),
    user: decode(url.username),
    password: decode(url.password) || null,
    database: decode(url.pathname.slice(1)),
  };
}
