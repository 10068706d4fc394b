// Tables in a real PostgreSQL.
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasPgBouncer, noPostgres, startPooler } from '../../harness/postgres.ts';
import { until } from '../../harness/wait.ts';
import { numbers, readings, tableConf } from './bench.ts';
import { examine, serverContract, tableContract, tableRig } from './contract.ts';
import { postgres } from './databases.ts';
import { keyContract } from './keys.ts';
import { CommitRelay } from './relay.ts';
import { retentionContract } from './retention.ts';

describe.skipIf(noPostgres() !== null)('a table (needs postgresql)', () => {
  const rig = tableRig(postgres);
  tableContract(rig);
  retentionContract(rig);
  keyContract(rig);

  it('is written once, and trimmed, if it is partitioned and in a schema', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(db.server ?? expect.unreachable());
    onTestFinished(() => relay.close());
    await db.sql(`CREATE SCHEMA plant;
      CREATE TABLE plant.parts (job_id text, time timestamptz, n int, doc jsonb, UNIQUE (job_id, time)) PARTITION BY HASH (time);
      CREATE TABLE plant.even PARTITION OF plant.parts FOR VALUES WITH (MODULUS 2, REMAINDER 0);
      CREATE TABLE plant.odd PARTITION OF plant.parts FOR VALUES WITH (MODULUS 2, REMAINDER 1)`);
    const set = 'n = "payload.n", time = "payload.n", doc = "rawPayload"';
    await bench.use(tableConf('parts', `${db.keys(relay.port)}, table = "plant.parts", keep_rows = 60`, set));
    relay.losing = 1;
    await bench.send('parts', readings(0, 100));
    await bench.drained('parts');
    const rows = async () => (await db.sql("SELECT doc->>'n' FROM plant.parts ORDER BY n")).flat().map(Number);
    await expect.poll(rows).toEqual(numbers(40, 100));
    expect([relay.lost, await bench.reasons('parts'), bench.logged('TAB-REPEATS', 'parts')]).toEqual([1, [], []]);
  });

  it('drops the NULs that close a text for jsonb, and keeps them for json', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE padded (n int, doc jsonb, sent json)');
    const set = 'n = "payload.n", doc = "payload", sent = "payload"';
    await bench.use(tableConf('padded', db.keys(), set));
    const texts = ['2020\0', '2020\0\0\0', '\0', 'a\\u0000', 'a\\\0', '"\0'];
    await bench.send(
      'padded',
      texts.map((text, n) => JSON.stringify({ n, made: [text] })),
    );
    await bench.drained('padded');
    const rows = await db.sql('SELECT doc::text, sent::text FROM padded ORDER BY n');
    expect(rows.map((row) => row.map((json) => JSON.parse(String(json)).made[0]))).toEqual(
      texts.map((text) => [text.replaceAll('\0', ''), text]),
    );
  });

  it('takes rows whose trigger satisfies a deferred key, also beside a row that is refused', async () => {
    const { bench, db } = rig;
    await db.sql(`CREATE TABLE known (n int PRIMARY KEY);
      CREATE TABLE joining (n int CHECK (n % 10 <> 0) REFERENCES known DEFERRABLE INITIALLY DEFERRED);
      CREATE FUNCTION register() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO known VALUES (NEW.n); RETURN NULL; END';
      CREATE TRIGGER register AFTER INSERT ON joining FOR EACH ROW EXECUTE FUNCTION register()`);
    await rig.use('joining');
    for (const first of [0, 10]) {
      await bench.send('joining', readings(first, first + 10));
      await bench.drained('joining');
    }
    const rows = await db.sql('SELECT n FROM joining ORDER BY n');
    expect(rows.flat().map(Number)).toEqual(numbers(0, 20).filter((n) => n % 10 !== 0));
  });

  it('is found if it was named without quotes, and fails doctor without the right to its sequence', async () => {
    const { bench, db } = rig;
    await db.sql('CREATE TABLE Mixed (idx serial, n int)');
    await rig.use('Mixed');
    await bench.send('Mixed', readings(0, 2));
    expect(await rig.written('Mixed', 'idx')).toEqual([0, 1]);
    const conf = tableConf('Mixed', `url = "${await db.server?.addUser('counter', 'pw')}", password = pw`);
    await db.sql('GRANT INSERT ON mixed TO counter');
    expect(await examine(conf)).toMatchObject([{ state: 'fail', text: expect.stringContaining('mixed_idx_seq') }]);
    await db.sql('GRANT USAGE ON mixed_idx_seq TO counter');
    expect(await examine(conf)).toMatchObject([{ state: 'ok' }, { state: 'warn' }]);
  });

  it("leaves a trigger the server's own planner, and its connection the server's keep-alive", async () => {
    const { bench, db } = rig;
    const settings = `concat_ws(' ', ${['enable_seqscan', 'enable_hashjoin', 'tcp_keepalives_idle'].map((name) => `current_setting('${name}')`)})`;
    await db.sql(`CREATE TABLE planned (n int, seen text DEFAULT ${settings})`);
    await rig.use('planned');
    await bench.send('planned', readings(0, 1));
    await bench.drained('planned');
    expect(await db.sql('SELECT seen FROM planned')).toEqual(await db.sql(`SELECT ${settings}`));
  });

  it('knows a repeat by the index of a child table that is newer than its description', async () => {
    const { bench, db } = rig;
    const relay = await CommitRelay.to(db.server ?? expect.unreachable());
    onTestFinished(() => relay.close());
    const url = (await db.server?.addUser('mole', 'pw'))?.replace(String(db.server?.port), String(relay.port));
    // As TimescaleDB does: a chunk inherits from its table, and has an index of another name.
    await db.sql(`CREATE TABLE hyper (job_id text UNIQUE, n int); CREATE TABLE chunk (job_id text UNIQUE, n int);
      ALTER TABLE chunk INHERIT hyper; GRANT INSERT ON hyper, chunk TO mole`);
    await db.server?.addTrigger('hyper', 'INSERT INTO chunk VALUES (NEW.*); RETURN NULL');
    await bench.use(tableConf('hyper', `url = "${url}", password = pw`));
    relay.losing = 1;
    await bench.send('hyper', readings(0, 20));
    expect([await rig.written('hyper', 'n'), await bench.reasons('hyper')]).toEqual([numbers(0, 20), []]);
  });

  it.each(['owner', 'clerk'])('keeps the newest rows if the sequence lags, as its %s', async (user) => {
    const { bench, db } = rig;
    const table = `copied_${user}`;
    await db.sql(`CREATE TABLE ${table} (id bigint GENERATED BY DEFAULT AS IDENTITY, time timestamptz, n int);
      INSERT INTO ${table} SELECT 5000 + n, now() - (100 - n) * interval '1h', n FROM generate_series(0, 19) n`);
    const url = await db.server?.addUser(`lagging_${user}`, 'pw');
    await db.sql(`GRANT ALL ON ${table} TO lagging_${user}`);
    const keys = user === 'owner' ? db.keys() : `url = "${url}", password = pw`;
    await bench.use(tableConf(table, keys));
    await bench.send(table, readings(20, 25));
    await bench.drained(table);
    await bench.use(tableConf(table, `${keys}, keep_rows = 10`));
    await until(async () => !(await rig.written(table, 'n')).includes(0));
    // A user who may not read the sequence keeps the last rows by either order.
    expect(await rig.written(table, 'n')).toEqual(numbers(user === 'owner' ? 15 : 10, 25));
  });

  it.each([
    ['deletes', ''],
    ['names the grant', 'ALTER TABLE X ENABLE ROW LEVEL SECURITY; CREATE POLICY open ON X USING (true)'],
  ])('%s if a clock stands still, and the user may not read the sequence', async (_, policy) => {
    const { bench, db } = rig;
    const table = policy === '' ? 'granted' : 'granted_policed';
    const url = await db.server?.addUser(table, 'pw');
    await db.sql(`CREATE TABLE ${table} (id bigint GENERATED ALWAYS AS IDENTITY, time timestamptz, n int);
      GRANT SELECT, INSERT, DELETE ON ${table} TO ${table}; ${policy.replaceAll('X', table)}`);
    await bench.use(
      tableConf(table, `url = "${url}", password = pw, keep = 3s`, 'n = "payload.n", time = "1620000000"'),
    );
    const warning = () => bench.logged('TAB-KEEP', table)[0]?.fields?.error;
    let sent = 0;
    await until(async () => {
      await bench.send(table, readings(sent, ++sent));
      await bench.drained(table);
      return warning() !== undefined || !(await rig.written(table, 'n')).includes(0);
    });
    expect(warning()).toEqual(
      policy === '' ? undefined : expect.stringContaining(`GRANT USAGE ON SEQUENCE ${table}_id_seq`),
    );
  });

  it('makes a dead letter of a row that a policy rejects', async () => {
    const { bench, db } = rig;
    const url = await db.server?.addUser('policed', 'pw');
    await db.sql(`CREATE TABLE policed (n int); GRANT INSERT ON policed TO policed;
      ALTER TABLE policed ENABLE ROW LEVEL SECURITY; CREATE POLICY odd ON policed WITH CHECK (n <> 1)`);
    await bench.use(tableConf('policed', `url = "${url}", password = pw`));
    await bench.send('policed', readings(0, 3));
    expect(await rig.written('policed', 'n')).toEqual([0, 2]);
  });

  it.skipIf(!hasPgBouncer)('sets refused rows aside through a pooler (needs pgbouncer)', async () => {
    const { bench, db } = rig;
    const pooler = await startPooler((db as Awaited<ReturnType<typeof postgres>>).instance, 'transaction');
    onTestFinished(() => pooler.stop());
    await db.sql('CREATE TABLE sifted (id serial, n int CHECK (n % 7 > 0))');
    await bench.use(tableConf('sifted', db.keys(pooler.port)));
    await bench.send('sifted', readings(0, 1000));
    expect(await rig.written('sifted', 'id')).toEqual(numbers(0, 1000).filter((n) => n % 7 > 0));
    expect(bench.total('failures', 'sifted')).toBe(0);
  });

  it.skipIf(!hasPgBouncer)('goes on if the line to a pooler dies before a COMMIT (needs pgbouncer)', async () => {
    const { bench, db } = rig;
    const pooler = await startPooler((db as Awaited<ReturnType<typeof postgres>>).instance, 'transaction');
    const relay = await CommitRelay.to(pooler);
    onTestFinished(() => {
      relay.close();
      pooler.stop();
    });
    await bench.use(tableConf('pooled', db.keys(relay.port)));
    relay.orphaning = 1;
    await bench.send('pooled', readings(0, 50));
    expect([await rig.written('pooled'), relay.orphaned]).toEqual([numbers(0, 50), 1]);
  });

  serverContract(rig);
});
