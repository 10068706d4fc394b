// Tables in a real MariaDB.
import { describe, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { openMysql } from '../../../src/features/tables/mysql.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { Authority } from '../../harness/certificates.ts';
import { hasMariadb } from '../../harness/mariadb.ts';
import { until } from '../../harness/wait.ts';
import { numbers, readings, tableConf } from './bench.ts';
import { examine, serverContract, tableContract, tableRig } from './contract.ts';
import { mariadb } from './databases.ts';
import { keyContract } from './keys.ts';
import { retentionContract } from './retention.ts';

describe.skipIf(!hasMariadb)('a table (needs mariadb)', () => {
  const rig = tableRig(mariadb);
  tableContract(rig);
  retentionContract(rig);
  keyContract(rig);

  it('gets no row twice from a refused batch, even if its engine cannot roll back', async () => {
    await rig.db.sql('CREATE TABLE old (n INTEGER CHECK (n <> 7)) ENGINE = MyISAM');
    await rig.use('old');
    await rig.bench.send('old', readings(0, 100));
    expect(await rig.written('old', 'n')).toEqual(numbers(0, 100).filter((n) => n !== 7));
  });

  it('makes a dead letter of a row that is larger than the server takes', async () => {
    await rig.use('bulky', 'n = "payload.n", payload = "rawPayload"');
    await rig.bench.send('bulky', [JSON.stringify({ n: 0, text: 'x'.repeat(1_100_000) }), ...readings(1, 3)]);
    expect(await rig.written('bulky')).toEqual([1, 2]);
    expect(await rig.bench.reasons('bulky')).toEqual([expect.stringContaining('max_allowed_packet')]);
  });

  it('refuses a number that ENUM or SET would take for a position', async () => {
    await rig.db.sql("CREATE TABLE chosen (n INTEGER, e ENUM('off', 'it''s', '5'), s SET('a', 'b'))");
    await rig.use('chosen', 'n = "payload.n", e = "payload.e", s = "payload.s"');
    const bad = ['{"e":1}', '{"e":"2"}', '{"e":" 1"}', '{"s":3}', '{"e":"none"}'];
    await rig.bench.send('chosen', ['{"n":1,"e":5,"s":"a,b"}', ...bad, `{"n":2,"e":"it's"}`]);
    expect(await rig.written('chosen', 'n')).toEqual([1, 2]);
    expect(await rig.db.sql('SELECT e, s FROM chosen ORDER BY n')).toEqual([
      ['5', 'a,b'],
      ["it's", null],
    ]);
    expect(await rig.bench.reasons('chosen')).toHaveLength(bad.length);
  });

  it('may be a view, also for doctor', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE viewed (n INTEGER, m INTEGER)');
    await db.sql('CREATE VIEW front AS SELECT * FROM viewed');
    const conf = tableConf('front', `url = "${await db.server?.addUser('viewer', 'pw')}", password = pw`);
    await db.sql('GRANT SELECT ON front TO viewer');
    expect(await examine(conf)).toMatchObject([{ state: 'fail' }]);
    await db.sql('REVOKE SELECT ON front FROM viewer');
    await db.sql('GRANT INSERT ON front TO viewer');
    expect(await examine(conf)).toMatchObject([{ state: 'ok' }, { state: 'warn' }]);
    await bench.use(conf);
    await bench.send('front', readings(0, 3));
    expect(await rig.written('front', 'n')).toEqual([0, 1, 2]);
  });

  it('lets no device replace the row of another, although its own collation or index would', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE folded (d VARCHAR(20) PRIMARY KEY, n INTEGER, tag INTEGER UNIQUE)');
    await rig.use('folded', 'd = "payload.d", n = "payload.n", tag = "payload.tag"', 'key = d');
    await bench.send('folded', [
      '{"d":"a","n":1,"tag":7}',
      '{"d":"A","n":2}',
      '{"d":"b","n":3,"tag":7}',
      '{"d":"c","n":4}',
    ]);
    expect(await rig.written('folded', 'n')).toEqual([1, 4]);
    expect(await bench.reasons('folded')).toEqual(Array(2).fill(expect.stringContaining('another key')));
  });

  it('refuses a key that its column cannot hold, also where the row copies a NOT NULL column', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE latin (d VARCHAR(9) CHARACTER SET latin1 PRIMARY KEY, name TEXT NOT NULL, n INT)');
    await db.sql("INSERT INTO latin VALUES ('a', 'pump', 0)");
    await rig.use('latin', 'd = "payload.d", n = "payload.n"', 'key = d');
    await bench.send('latin', ['{"d":"泵","n":1}', '{"d":"A","n":2}', '{"d":"a","n":3}']);
    expect([await rig.written('latin', 'd'), (await bench.reasons('latin')).length]).toEqual([[3], 2]);
  });

  it('looks up keys as far as the server takes them, and takes no failure for a missing row', async () => {
    const { db } = rig;
    await db.sql('CREATE TABLE western (d VARCHAR(20) CHARACTER SET latin1 PRIMARY KEY)');
    await db.sql("INSERT INTO western VALUES ('a')");
    const text = tableConf('western', db.keys());
    const table = openMysql(loadConfig({ text: { text, dialect: 'hocon' } }).config.tables[0], systemClock);
    onTestFinished(() => table.close());
    const key = [{ name: 'd', kind: 'text' }] as const;
    const beside = (other: string) => table.lookUp(key, [['a'], [other]], key);
    // The server's limit, less the head of the request, the heads of two values, and the first value.
    const longest = 1024 * 1024 - 1024 - 2 * 32 - 1;
    expect(await beside('x'.repeat(longest))).toEqual([['a']]);
    expect(await beside('x'.repeat(longest + 1))).toEqual([]);
    expect(await beside('泵')).toEqual([]);
    await db.sql('DROP TABLE western');
    await expect(beside('b')).rejects.toMatchObject({ fault: 'changed', message: expect.stringContaining('western') });
  });

  /** Lets a table with `ssl` fail three times, and returns how many handshakes the server saw broken off. */
  async function brokenHandshakes(table: string, ssl: string, problem: RegExp): Promise<number> {
    const { bench, db } = rig;
    const broken = async () => Number((await db.sql("SHOW GLOBAL STATUS LIKE 'Aborted_connects_preauth'"))[0][1]);
    const before = await broken();
    await bench.use(tableConf(table, `${db.keys()}, ssl { ${ssl} }`));
    await until(() => bench.total('failures', table) >= 3);
    expect(bench.problemOf(table)).toMatch(problem);
    return (await broken()) - before;
  }

  it('does not get its host blocked by a server that lacks the TLS which ssl asks for', async () => {
    expect(await brokenHandshakes('demanding', 'verify_peer = false', /offers no TLS/)).toBe(0);
  });

  serverContract(rig);

  it('breaks off only its first handshake with a server that it does not trust (needs openssl)', async () => {
    const [authority, stranger] = [new Authority(), new Authority('Other')];
    const use = (by: Authority) => rig.db.server?.useTls(by.issue({ name: 'db', alt: ['IP:127.0.0.1'] }));
    await use(stranger);
    expect(await brokenHandshakes('wary', `cacertfile = "${authority.ca}"`, /not trusted/)).toBeLessThanOrEqual(1);
    await use(authority);
    await rig.bench.send('wary', readings(0, 2));
    expect(await rig.written('wary')).toEqual([0, 1]);
  });
});
