// Each URL and environment leads where it leads psql: to the same user, database and application name, with or without
// TLS, or nowhere. The few differences are listed as such.
import { execFile, execFileSync } from 'node:child_process';
import { createHash, createHmac, createPrivateKey, pbkdf2Sync } from 'node:crypto';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { PostgresConnection } from '../../../src/features/standby/connection.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { tempFolder } from '../../harness/folders.ts';
import { freePort } from '../../harness/port.ts';
import { noPostgres, program, TestPostgres } from '../../harness/postgres.ts';

const ASK = `SELECT concat_ws(' ', current_user, current_database(), CASE WHEN ssl THEN 'tls' ELSE 'clear' END,
  nullif(nullif(current_setting('application_name'), 'psql'), 'tidegate'), nullif(current_setting('work_mem'), '4MB')
  ) AS answer FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;
const HBA = `local all all scram-sha-256
hostssl all secure 127.0.0.1/32 scram-sha-256
hostnossl all plain 127.0.0.1/32 scram-sha-256
hostssl all device 127.0.0.1/32 cert
host all trusted 127.0.0.1/32 trust
host all simple 127.0.0.1/32 password
host all tidegate,u,odd,hardened 127.0.0.1/32 scram-sha-256
`;
const U = 'postgres://u:pw@127.0.0.1:{port}/postgres';
const NAMED = 'postgres://u:pw@localhost:{port}/postgres';
const BARE = 'postgres://u@127.0.0.1:{port}/postgres';
const as = (user: string): string => `postgres://${user}@127.0.0.1:{port}/postgres`;
const [TLS, CLEAR, REFUSED] = ['u postgres tls', 'u postgres clear', 'refused'];

/** URL, outcome, and variables or, with "~/", files of the home folder: a text, or "<" and a file to copy. */
type Row = readonly [string, string, Record<string, string>?];

const ALIKE: readonly Row[] = [
  [U, TLS],
  ['postgres://u:pw@127.0.0.1:{port}', 'u u tls'],
  ['postgres:///postgres?host=127.0.0.1&port={port}&user=u&password=pw', TLS],
  ['postgres://x:y@127.0.0.1:{closed}/z?port={port}&user=u&password=pw&dbname=postgres', TLS],
  ['postgres://u:pw@/postgres?host={socket}&port={port}&sslmode=verify-full', CLEAR],
  ['postgres://u:pw@127.0.0.1:{closed},127.0.0.1:{port}/postgres?target_session_attrs=read-write', TLS],
  ['postgres://u:pw@/postgres?host=127.0.0.1,127.0.0.1&port={closed},{port}', TLS],
  ['postgres://u:pw@/postgres?host=127.0.0.1&port={closed},{port}', REFUSED],
  [`${U}?connect_timeout=30&application_name=edge%201+a&keepalives=1&keepalives_idle=9`, `${TLS} edge 1+a`],
  [`${U}?client_encoding=UTF8&gssencmode=disable&`, TLS],
  [`${U}?options=-c%20work_mem%3D5MB`, `${TLS} 5MB`],
  [`${U}?target_session_attrs=standby`, REFUSED],
  [`${U}?gssencmode=require`, REFUSED],
  [`${U}?colour=red`, REFUSED],
  [as('odd:a%3Ab%5Cc+d#e?'), 'odd postgres tls'],
  [
    'postgres://',
    TLS,
    { PGHOST: '127.0.0.1', PGPORT: '{port}', PGUSER: 'u', PGPASSWORD: 'pw', PGDATABASE: 'postgres' },
  ],
  [
    U,
    `${TLS} e 6MB`,
    { PGPORT: '{closed}', PGUSER: 'x', PGPASSWORD: 'x', PGAPPNAME: 'e', PGOPTIONS: '-c work_mem=6MB' },
  ],
  [U, REFUSED, { PGHOSTADDR: '127.0.0.1,127.0.0.1' }],

  [BARE, REFUSED],
  [as('hardened:pw'), 'hardened postgres tls'],
  [`${BARE}?host=::1&hostaddr=127.0.0.1`, TLS, { '~/.pgpass': '::2:*:*:*:no\n::1:{port}:*:u:pw' }],
  [`${BARE}?host=::1&hostaddr=127.0.0.1`, TLS, { '~/.pgpass': '\\:\\:1:*:*:*:pw' }],
  [BARE, TLS, { '~/.pgpass': '*:*:*:*:pw' }],
  [BARE, TLS, { '~/.pgpass': '# note\r\n*:1:*:*:no\r\n127.0.0.1:{port}:postgres:u:pw:note\r\n*:*:*:*:second\r\n' }],
  [BARE, REFUSED, { '~/.pgpass': 'localhost:*:*:*:pw' }],
  [BARE, REFUSED, { '~/.pgpass': '*:*:*:*:pw', PGPASSWORD: 'wrong' }],
  [BARE, REFUSED, { PGPASSFILE: '{public}' }],
  [BARE, TLS, { '~/other': '*:*:*:u:pw', PGPASSFILE: '{home}/other' }],
  [`${BARE}?passfile={home}/other`, TLS, { '~/other': '*:*:*:u:pw', '~/.pgpass': '*:*:*:*:no' }],
  [as('odd'), 'odd postgres tls', { '~/.pgpass': '*:*:*:odd:a\\:b\\\\c+d#e?' }],
  [
    'postgres://?service=b',
    CLEAR,
    {
      '~/.pg_service.conf':
        '[a]\nuser=x\n[b]\n# note\nhost=127.0.0.1\nport={port}\nuser=u\npassword=pw\ndbname=postgres\nsslmode=disable\n',
      PGSSLMODE: 'require',
    },
  ],
  [U, REFUSED, { '~/s': '[a]\nsslmode=verify-full\n', PGSERVICEFILE: '{home}/s', PGSERVICE: 'a' }],
  [`${U}?service=none`, REFUSED],

  [`${U}?sslmode=disable`, CLEAR],
  [`${U}?sslmode=allow`, CLEAR],
  [`${U}?sslmode=require`, TLS, { PGSSLMODE: 'disable' }],
  [U, CLEAR, { PGSSLMODE: 'disable' }],
  [U, REFUSED, { PGSSLMODE: 'verify-full' }],
  [U, REFUSED, { PGSSLMODE: 'no-verify' }],
  [`${as('secure:pw')}?sslmode=allow`, 'secure postgres tls'],
  [as('plain:pw'), 'plain postgres clear'],
  [`${as('plain:pw')}?ssl=true`, REFUSED],
  [as('plain:pw'), REFUSED, { PGREQUIRESSL: '1' }],
  [`${U}?sslmode=verify-ca`, REFUSED],
  [`${U}?sslmode=verify-ca&sslrootcert={ca}`, TLS],
  [`${U}?sslmode=verify-ca&sslrootcert={stranger}`, REFUSED],
  [`${U}?sslmode=verify-full&sslrootcert={ca}`, REFUSED],
  [`${NAMED}?sslmode=verify-full&sslrootcert={ca}&sslsni=0`, TLS],
  [NAMED, TLS, { PGSSLMODE: 'verify-full', PGSSLROOTCERT: '{ca}' }],
  [`${NAMED}?sslmode=verify-full`, TLS, { '~/.postgresql/root.crt': '<{ca}' }],
  [`${U}?sslmode=require`, REFUSED, { '~/.postgresql/root.crt': '<{stranger}' }],
  [U, CLEAR, { '~/.postgresql/root.crt': '<{stranger}' }],
  [`${U}?host=a.db.test&hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert={ca}`, TLS],
  [`${U}?host=a.b.db.test&hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert={ca}`, REFUSED],
  [`${U}?host=127.0.0.2&hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert={ca}`, TLS],
  [`${U}?sslmode=verify-ca&sslrootcert={ca}&sslcrl={sound}`, TLS],
  [`${U}?sslmode=verify-ca&sslrootcert={ca}&sslcrl={revoked}`, REFUSED],
  [`${U}?sslmode=verify-ca&sslrootcert={ca}`, REFUSED, { PGSSLCRLDIR: '{lists}' }],
  [`${U}?sslmode=verify-ca&sslrootcert={ca}`, REFUSED, { '~/.postgresql/root.crl': '<{revoked}' }],
  [`${U}?sslmode=require&ssl_min_protocol_version=TLSv1.3`, REFUSED],
  [`${U}?sslmode=require&ssl_max_protocol_version=TLSv1.2`, TLS],
  [as('device'), REFUSED],
  [`${as('device')}?sslcert={cert}&sslkey={pkcs8}`, 'device postgres tls'],
  [`${as('device')}?sslcert={cert}&sslkey={traditional}`, 'device postgres tls'],
  [`${as('device')}?sslcert={cert}&sslkey={key}&sslpassword=phrase`, 'device postgres tls'],
  [
    `${as('device')}?sslpassword=phrase`,
    'device postgres tls',
    { '~/.postgresql/postgresql.crt': '<{cert}', PGSSLKEY: '{key}' },
  ],
  [U, TLS, { PGSSLCERT: '{home}/none' }],
  [`${U}?channel_binding=require`, TLS],
  [`${U}?channel_binding=require&sslmode=disable`, REFUSED],
  [`${as('trusted')}?channel_binding=require`, REFUSED],
  [as('simple:pw'), REFUSED, { PGCHANNELBINDING: 'require' }],
];

/** psql connects. */
const STRICTER: readonly Row[] = [
  [`${U}?sslrootcert={ca}`, 'not for "127.0.0.1"'],
  [`${U}?sslmode=require&sslrootcert={home}/typo`, 'cannot read'],
  [`${U}?sslmode=verify-ca&sslrootcert={ca}&sslcrl={home}/typo`, 'cannot read'],
];

/** A password as PostgreSQL stores it (RFC 5803). */
function scramSecret(password: string, rounds: number): string {
  const salted = pbkdf2Sync(password, 'salt', rounds, 32, 'sha256');
  const [client, server] = ['Client Key', 'Server Key'].map((text) =>
    createHmac('sha256', salted).update(text).digest(),
  );
  const stored = createHash('sha256').update(client).digest('base64');
  return `SCRAM-SHA-256$${rounds}:${btoa('salt')}$${stored}:${server.toString('base64')}`;
}

describe.skipIf(noPostgres() !== null || !hasOpenssl())('connecting as libpq does (postgresql, openssl)', () => {
  let server: TestPostgres;
  let authorities: Authority[];
  let values: Record<string, string | number>;
  const folder = tempFolder();

  beforeAll(async () => {
    server = await TestPostgres.start();
    const [own, stranger] = [new Authority(), new Authority('Stranger')];
    authorities = [own, stranger];
    const pair = own.issue({ name: '127.0.0.2', alt: ['DNS:localhost', 'DNS:*.db.test'] });
    const device = own.issue({ name: 'device', passphrase: 'phrase' });
    const [sound, revoked] = [own.revoke(), own.revoke(pair)];
    const lists = path.join(folder, 'lists');
    mkdirSync(lists);
    copyFileSync(revoked, path.join(lists, 'list.pem'));
    execFileSync('openssl', ['rehash', lists]);
    writeFileSync(path.join(folder, 'public'), '*:*:*:*:pw', { mode: 0o644 });
    const places = { port: server.port, closed: await freePort(), socket: server.folder, public: `${folder}/public` };
    values = { ...places, ...device, ca: own.ca, stranger: stranger.ca, sound, revoked, lists };
    const key = createPrivateKey({ key: readFileSync(device.key), passphrase: 'phrase' });
    const types = { pkcs8: 'pkcs8', traditional: key.asymmetricKeyType === 'ec' ? 'sec1' : 'pkcs1' } as const;
    for (const [name, type] of Object.entries(types)) {
      values[name] = path.join(folder, name);
      writeFileSync(values[name], key.export({ format: 'der', type }), { mode: 0o600 });
    }
    await server.sql(`CREATE USER hardened PASSWORD '${scramSecret('pw', 200_000)}'`);
    for (const user of ['u', 'secure', 'plain', 'device', 'trusted', 'simple'])
      await server.sql(`CREATE USER ${user} PASSWORD 'pw'`);
    await server.sql("CREATE USER odd PASSWORD 'a:b\\c+d#e?'");
    await server.sql('CREATE DATABASE u');
    writeFileSync(path.join(server.folder, 'data/pg_hba.conf'), HBA);
    for (const [name, file] of Object.entries({ key: pair.key, cert: pair.cert, ca: own.ca }))
      await server.sql(`ALTER SYSTEM SET ssl_${name}_file = '${server.write(name, readFileSync(file))}'`);
    await server.sql("ALTER SYSTEM SET ssl_max_protocol_version = 'TLSv1.2'");
    await server.set('ssl', 'on');
  });
  afterAll(async () => {
    await server?.stop();
    for (const authority of authorities ?? []) authority.remove();
  });

  async function outcomes([template, , given = {}]: Row): Promise<{ psql: string; ours: string; error: string }> {
    const home = tempFolder();
    const fill = (text: string): string => text.replace(/\{(\w+)\}/g, (_, name) => String(values[name] ?? home));
    const env: Record<string, string> = { HOME: home };
    mkdirSync(path.join(home, '.postgresql'));
    for (const [name, text] of Object.entries(given)) {
      const value = text.startsWith('<') ? readFileSync(fill(text.slice(1)), 'utf8') : fill(text);
      if (name.startsWith('~/')) writeFileSync(path.join(home, name.slice(2)), value, { mode: 0o600 });
      else env[name] = value;
    }
    const url = fill(template);
    const psql = await new Promise<string>((resolve) =>
      execFile(program('psql') ?? '', ['-wXAtc', ASK, url], { env }, (error, out) =>
        resolve(error ? REFUSED : out.trim()),
      ),
    );
    const db = new PostgresConnection({ url, passwordFile: null, clock: systemClock, connectMs: 60_000, env });
    try {
      return { psql, ours: (await db.query<{ answer: string }>(ASK, [], 60_000))[0].answer, error: '' };
    } catch (error) {
      expect(error).toMatchObject({ fault: 'unusable' });
      return { psql, ours: REFUSED, error: (error as Error).message };
    } finally {
      db.close();
    }
  }

  test.for(ALIKE)('%s: %s %j', async (row) => {
    const { error, ...both } = await outcomes(row);
    expect(both, error).toEqual({ psql: row[1], ours: row[1] });
  });

  test.for(STRICTER)('unlike psql, %s is refused: %s', async (row) => {
    expect(await outcomes(row)).toEqual({ psql: TLS, ours: REFUSED, error: expect.stringContaining(row[1]) });
  });

  test("the system's authorities count only with the name, and if the URL or sslrootcert asks", async () => {
    vi.stubEnv('SSL_CERT_FILE', String(values.ca));
    const rows: Row[] = [
      [`${NAMED}?sslmode=verify-ca`, REFUSED],
      [NAMED, REFUSED, { PGSSLMODE: 'verify-full' }],
      [`${U}?sslmode=verify-full`, REFUSED],
      [`${U}?sslmode=verify-ca&sslrootcert=system`, REFUSED],
      [`${NAMED}?sslmode=verify-full`, TLS],
      [NAMED, TLS, { PGSSLROOTCERT: 'system' }],
    ];
    for (const row of rows) expect((await outcomes(row)).ours, row[0]).toBe(row[1]);
    vi.unstubAllEnvs();
  });
});
