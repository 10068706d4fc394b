// The databases that tables are tested with, each a real file or a private server, behind one interface.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import type { KeyPair } from '../../harness/certificates.ts';
import { tempFolder } from '../../harness/folders.ts';
import { TestMariadb } from '../../harness/mariadb.ts';
import { PG_PASSWORD, TestPostgres } from '../../harness/postgres.ts';

export type Release = () => Promise<void>;

export interface TestDatabase {
  /** The keys of a table in it; for a server, through another port if one is given. */
  keys(port?: number): string;
  /** Standard SQL. Each value comes back as its text. */
  sql(text: string): Promise<(string | null)[][]>;
  /** Takes it away: a server crashes, and a file is locked. */
  away(): Promise<Release>;
  stop(): Promise<void>;
  /** The SQL in which they differ. */
  readonly dialect: {
    readonly bytes: string;
    readonly time: string;
    readonly json: string;
    readonly serial: string;
    readonly dropsIndexOn?: boolean;
    /** Makes a foreign key wait for the commit. */
    readonly deferred?: string;
    hex(column: string): string;
    utc(column: string): string;
  };
  readonly server?: {
    readonly port: number;
    /** Adds a user without any rights, and returns a URL without its password. */
    addUser(name: string, password: string): Promise<string>;
    lock(table: string): Promise<Release>;
    /** Runs these statements before each row is inserted. */
    addTrigger(table: string, body: string): Promise<unknown>;
    /** Parts of such statements. `noted` is true if `note` has run in the same INSERT. */
    readonly inTrigger: Readonly<Record<'raise' | 'note' | 'noted', string>> & { sleep(seconds: number): string };
    useTls(pair: KeyPair): Promise<void>;
    /** Whether the user, who is connected, has come over TLS. */
    usesTls(user: string): Promise<boolean>;
  };
}

export function textsOf(rows: readonly (readonly unknown[])[]): (string | null)[][] {
  return rows.map((row) => row.map((value) => (value === null ? null : String(value))));
}

export async function sqlite(): Promise<TestDatabase & { readonly file: string }> {
  const file = join(tempFolder(), 'rows.db');
  const db = openDatabase(file);
  db.exec('PRAGMA busy_timeout = 60000');
  return {
    file,
    keys: () => `path = "${file}"`,
    async sql(text) {
      if (/^SELECT/.test(text)) return textsOf(db.prepare(text, true).all([]));
      db.exec(text);
      return [];
    },
    async away() {
      db.exec('BEGIN IMMEDIATE');
      return async () => db.exec('ROLLBACK');
    },
    stop: async () => db.close(),
    dialect: {
      bytes: 'BLOB',
      time: 'TEXT',
      json: 'TEXT',
      serial: 'INTEGER',
      hex: (column) => `lower(hex(${column}))`,
      utc: (column) => column,
    },
  };
}

export async function postgres(): Promise<TestDatabase & { readonly instance: TestPostgres }> {
  const server = await TestPostgres.start();
  const types = { getTypeParser: () => String };
  let client: pg.Client | null = null;
  const connect = async (): Promise<pg.Client> => {
    const made = new pg.Client({ connectionString: server.url, types }).on('error', () => {});
    await made.connect();
    return made;
  };
  const url = (user: string, port: number): string => `postgres://${user}@127.0.0.1:${port}/postgres`;
  const sql: TestDatabase['sql'] = async (text) => {
    client ??= await connect();
    return textsOf((await client.query({ text, rowMode: 'array' })).rows ?? []);
  };
  return {
    instance: server,
    keys: (port = server.port) => `url = "${url('tidegate', port)}", password = "${PG_PASSWORD}"`,
    sql,
    async away() {
      client = null;
      await server.crash();
      return () => server.up();
    },
    stop: () => server.stop(),
    dialect: {
      bytes: 'bytea',
      time: 'timestamptz',
      json: 'jsonb',
      serial: 'serial',
      deferred: 'DEFERRABLE INITIALLY DEFERRED',
      hex: (column) => `encode(${column}, 'hex')`,
      utc: (column) => `to_char(${column} AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`,
    },
    server: {
      port: server.port,
      addTrigger: (table, body) =>
        sql(`CREATE FUNCTION on_${table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${body}; RETURN NEW; END $$;
          CREATE TRIGGER on_${table} BEFORE INSERT ON ${table} FOR EACH ROW EXECUTE FUNCTION on_${table}()`),
      inTrigger: {
        raise: "RAISE 'not this one' USING ERRCODE = 'U0001'",
        note: "PERFORM set_config('test.note', 'yes', true)",
        noted: "current_setting('test.note', true) = 'yes'",
        sleep: (seconds) => `PERFORM pg_sleep(${seconds})`,
      },
      async addUser(name, password) {
        await sql(`CREATE ROLE ${name} LOGIN PASSWORD '${password}'`);
        return url(name, server.port);
      },
      async lock(table) {
        const holder = await connect();
        await holder.query(`BEGIN; LOCK TABLE ${table}`);
        return () => holder.end();
      },
      async useTls({ key, cert }) {
        await server.set('ssl_key_file', server.write('tls.key', readFileSync(key)));
        await server.set('ssl_cert_file', server.write('tls.pem', readFileSync(cert)));
        await server.set('ssl', 'on');
      },
      async usesTls(user) {
        const rows = await sql(
          `SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE usename = '${user}'`,
        );
        return rows.join() === 't';
      },
    },
  };
}

export async function mariadb(): Promise<TestDatabase> {
  const server = await TestMariadb.start();
  const connect = async () => {
    const made = await server.connect();
    await made.query('CREATE DATABASE IF NOT EXISTS plant');
    await made.query('USE plant');
    return made;
  };
  let client: Awaited<ReturnType<typeof connect>> | null = null;
  const url = (user: string, port: number): string => `mysql://${user}@127.0.0.1:${port}/plant`;
  const sql: TestDatabase['sql'] = async (text) => {
    client ??= await connect();
    const [rows] = await client.query({ sql: text, typeCast: (field) => field.string('utf8') });
    return Array.isArray(rows) ? textsOf(rows as unknown as unknown[][]) : [];
  };
  const crash = (): Promise<void> => {
    client = null;
    return server.crash();
  };
  await sql("GRANT ALL ON plant.* TO tidegate IDENTIFIED BY 'p@ss/word'");
  return {
    keys: (port = server.port) => `url = "${url('tidegate:p%40ss%2Fword', port)}"`,
    sql,
    away: () => crash().then(() => () => server.up()),
    stop: () => server.stop(),
    dialect: {
      bytes: 'BLOB',
      time: 'DATETIME(3)',
      json: 'JSON',
      serial: 'INTEGER AUTO_INCREMENT',
      dropsIndexOn: true,
      hex: (column) => `lower(hex(${column}))`,
      utc: (column) => `left(date_format(${column}, '%Y-%m-%dT%T.%f'), 23) || 'Z'`,
    },
    server: {
      port: server.port,
      addTrigger: (table, body) =>
        sql(`CREATE TRIGGER on_${table} BEFORE INSERT ON ${table} FOR EACH ROW BEGIN ${body}; END`),
      inTrigger: {
        raise: "SIGNAL SQLSTATE 'U0001'",
        note: 'SET @note = now(6)',
        noted: '@note = now(6)',
        sleep: (seconds) => `DO sleep(${seconds})`,
      },
      async addUser(name, password) {
        await sql(`CREATE USER ${name} IDENTIFIED BY '${password}'`);
        return url(name, server.port);
      },
      async lock(table) {
        const holder = await connect();
        await holder.query(`LOCK TABLES ${table} WRITE`);
        return () => holder.end();
      },
      async useTls({ key, cert }) {
        const files = [server.write('tls.key', readFileSync(key)), server.write('tls.pem', readFileSync(cert))];
        await crash();
        await server.up(`--ssl-key=${files[0]}`, `--ssl-cert=${files[1]}`, '--userstat');
      },
      async usesTls(user) {
        const counts = 'total_ssl_connections > 0 AND total_ssl_connections = total_connections';
        return (
          (await sql(`SELECT ${counts} FROM information_schema.user_statistics WHERE user = '${user}'`)).join() === '1'
        );
      },
    },
  };
}

export const DATABASES = { sqlite, postgres, mariadb };
