// Tables in a real MariaDB.
import { describe, expect, it } from 'vitest';
import { hasMariadb } from '../../harness/mariadb.ts';
import { numbers, readings, tableConf } from './bench.ts';
import { examine, serverContract, tableContract, tableRig } from './contract.ts';
import { mariadb } from './databases.ts';
import { retentionContract } from './retention.ts';

describe.skipIf(!hasMariadb)('a table (needs mariadb)', () => {
  const rig = tableRig(mariadb);
  tableContract(rig);
  retentionContract(rig);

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

  serverContract(rig);
});
