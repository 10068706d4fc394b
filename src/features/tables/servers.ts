// The driver for each kind of SQL server. Each is loaded when a table needs it.
import type { Clock } from '../../core/base/clock.ts';
import type { DatabaseServer } from '../../core/base/net/database-url.ts';
import type { ServerSettings, TableDatabase } from './database.ts';

type SqlServer = Exclude<DatabaseServer, 'influx'>;

/** Connects only with the first call of its result. */
export type ServerOpener = (settings: ServerSettings, clock: Clock) => TableDatabase;

const DRIVERS: Readonly<Record<SqlServer, () => Promise<ServerOpener>>> = {
  postgres: async () => (await import('./postgres.ts')).openPostgres,
  mysql: async () => (await import('./mysql.ts')).openMysql,
};

export function serverOpener(server: SqlServer): Promise<ServerOpener> {
  return DRIVERS[server]();
}
