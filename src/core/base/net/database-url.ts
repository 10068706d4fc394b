// The kinds of database server that a table can be in, told apart by their URLs. Pure. Errors never quote a URL, which
// may hold a password.
import { isInfluxUrl, parseInfluxUrl } from './influx-url.ts';
import { isMysqlUrl, parseMysqlUrl } from './mysql-url.ts';
import { isPostgresUrl, parsePostgresUrl } from './postgres-url.ts';

export type DatabaseServer = 'postgres' | 'mysql' | 'influx';

const SERVERS = {
  postgres: { has: isPostgresUrl, parse: parsePostgresUrl },
  mysql: { has: isMysqlUrl, parse: parseMysqlUrl },
  influx: { has: isInfluxUrl, parse: parseInfluxUrl },
} as const satisfies Record<DatabaseServer, { has(url: string): boolean; parse(url: string): object | string }>;

const NAMES = Object.keys(SERVERS) as DatabaseServer[];

/** null for any other text. */
export function databaseServerOf(url: string): DatabaseServer | null {
  return NAMES.find((name) => SERVERS[name].has(url)) ?? null;
}

/** null if the URL is valid. */
export function databaseUrlProblem(url: string): string | null {
  const server = databaseServerOf(url);
  if (server === null) return 'postgres://, mysql://, http:// or https:// expected; an SQLite file goes into path';
  const parsed = SERVERS[server].parse(url);
  return typeof parsed === 'string' ? parsed : null;
}
