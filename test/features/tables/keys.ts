// What a table with a `key` promises in every kind of database.
import { expect, it } from 'vitest';
import { Random } from '../../harness/random.ts';
import { until } from '../../harness/wait.ts';
import { AWKWARD, BROKEN, earlierOf, LAST_VALUES, READING } from '../rules/awkward.ts';
import { numbers, tableConf } from './bench.ts';
import { examine, type TableRig } from './contract.ts';
import { textsOf } from './databases.ts';

const SET = 'd = "payload.d", a = "payload.a", b = "payload.b", time = "payload.t"';
const PAST_MS = Date.UTC(2024, 0, 1);
const FUTURE_MS = Date.UTC(2090, 0, 1);

interface Reading {
  readonly d?: string | number;
  readonly a?: unknown;
  readonly b?: number;
  readonly t?: number;
}

export function keyContract(rig: TableRig, isServer = true): void {
  async function send(table: string, readings: readonly Reading[]): Promise<void> {
    await rig.bench.send(
      table,
      readings.map((one) => JSON.stringify(one)),
    );
    await rig.bench.drained(table);
  }
  const rowsOf = async (table: string, columns = 'd, a, b') =>
    (await rig.db.sql(`SELECT ${columns} FROM ${table}`)).sort();

  it('keeps the newest row of each key, and tells keys apart exactly', async () => {
    const keys = ['a', 'A', 'a ', 'ä', '', 'unknown', "it's \\", 7];
    await rig.use('newest', 'd = "payload.d", a = "payload.a"', 'key = [d]');
    await send(
      'newest',
      numbers(0, 300).flatMap((a) => keys.map((d) => ({ d, a }))),
    );
    expect(await rowsOf('newest', 'd, a')).toEqual(keys.map((d) => [String(d), '299']).sort());
    expect(rig.bench.messages.filter(({ level, fields }) => level === 'warn' && fields?.table === 'newest')).toEqual(
      [],
    );
    await expect(rig.db.sql('SELECT job_id FROM newest')).rejects.toThrow();
  });

  it('gives the same rows however the readings fall into batches, with old and future times and NULLs', async () => {
    const random = new Random(Number(process.env.SEED ?? 1));
    const wanted = new Map<string, Reading>();
    await rig.use('raced', SET, 'key = [d]');
    await send('raced', [{ d: 'first', a: 0, b: 0 }]);
    for (let n = 0, round = 0; round < 25; round++) {
      const readings = numbers(0, 1 + random.below(60)).map(() => ({
        d: `d${(round >> 1) + random.below(5)}`,
        ...random.pick([{ a: n++ }, { b: n++ }, { a: n++, b: n++ }, {}]),
        t: (random.below(8) === 0 ? FUTURE_MS : PAST_MS) + 1000 * random.below(6),
      }));
      for (const one of readings) {
        const { t = 0, ...stored } = wanted.get(one.d) ?? {};
        if (t <= one.t || t >= FUTURE_MS) wanted.set(one.d, { ...stored, ...one });
      }
      await send('raced', readings);
      const texts = [...wanted.values()].map(({ d, a, b }) => [d, a, b].map((one) => one?.toString() ?? null));
      expect(await rowsOf('raced')).toEqual([...texts, ['first', '0', '0']].sort());
    }
  });

  it('lets two rules fill one row of a key of two columns, and leaves the defaults of others alone', async () => {
    const { bench, db } = rig;
    await db.sql(
      `CREATE TABLE joined (Site VARCHAR(9), d INTEGER,
      a INTEGER DEFAULT 5, b INTEGER DEFAULT 6, UNIQUE (d, Site))`,
    );
    const own = `site = "'x'", d = "payload.d"`;
    await bench.use(`${tableConf('joined', `${db.keys()}, key = [site, d]`, `${own}, a = "payload.a"`)}
      rules.other { from = other, to_table = joined, set { ${own}, b = "payload.b" } }`);
    await bench.send('joined', ['{"d":1,"a":1}', '{"d":2,"a":2}']);
    await bench.send('other', ['{"d":1,"b":3}']);
    await send('joined', [{ d: 1, a: 'unavailable' }]);
    expect(await rowsOf('joined')).toEqual([
      ['1', null, '3'],
      ['2', '2', '6'],
    ]);
  });

  it('clears a column on a word for a missing value, also through a conversion, but not on null', async () => {
    const set = `d = "payload.d", a = "payload.a", b = "double(payload.a)", c = "payload.a * 2"
      e = "double(payload.a == null ? dyn('unknown') : payload.a)"`;
    const values = ['unavailable', '', 'nan', null, undefined, 4];
    await rig.use('cleared', set, 'key = d');
    const first = values.map((_, d) => ({ d, a: 3 }));
    const second = values.map((a, d) => ({ d, a }));
    await send('cleared', first);
    await send('cleared', second);
    const wanted = [
      ...['0', '1', '2'].map((d) => [d, null, null, null, null]),
      ['3', '3', '3', '6', null],
      ['4', '3', '3', '6', '3'],
      ['5', '4', '4', '8', '4'],
    ];
    expect(await rowsOf('cleared', 'd, a, b, c, e')).toEqual(wanted);
    await send('cleared', [...second, ...first, ...second]);
    expect(await rowsOf('cleared', 'd, a, b, c, e')).toEqual(wanted);
  });

  it('finds the same value in an awkward payload as every kind of rule', async () => {
    const { bench } = rig;
    const d = `d = "topic.split('/')[1]"`;
    await bench.use(`tables.awkward { ${rig.db.keys()}, key = d, commit_interval = 5ms }
      rules.s { from = "string/+", to_table = awkward, set { ${d}, s = "${READING}" } }
      rules.n { from = "other/+", to_table = awkward, set { ${d}, n = "${READING}", twice = "double(${READING}) * 2" } }`);
    await Promise.all(
      AWKWARD.map(([payload, value], i) =>
        bench.send(`${typeof value === 'string' ? 'string' : 'other'}/${i}`, [earlierOf(value), payload]),
      ),
    );
    await bench.drained('awkward');
    const wanted = LAST_VALUES.map((value, i) =>
      typeof value === 'number' ? [i, null, value, 2 * value] : [i, value, null, null],
    );
    expect(await rowsOf('awkward', 'd, s, n, twice')).toEqual(textsOf(wanted).sort());
    expect(await bench.reasons('awkward')).toEqual(
      AWKWARD.flatMap(([, value]) => (value === BROKEN ? expect.stringContaining('is not JSON') : [])),
    );
  });

  it('clears a column on NaN in an item and in bytes too, but not on a null beside it', async () => {
    const { bench } = rig;
    const table = tableConf('floats', `${rig.db.keys()}, key = d`, 'd = key, a = "item.a", b = "round(item.b, 1)"');
    await bench.use(`${table} rules.floats.each = payload
      rules.frames { from = frames, payload = bytes, to_table = floats, set { d = "'f'", a = "unpack(payload, 0, 'f32be')" } }`);
    await bench.send('floats', ['{"x":{"a":1,"b":2},"y":{"a":3,"b":4}}', '{"x":{"a":NaN,"b":null},"y":{"b":inf}}']);
    await bench.send('frames', [Buffer.from('3fc00000', 'hex'), Buffer.from('00', 'hex')]);
    await bench.drained('floats');
    expect((await rowsOf('floats')).join(' ')).toBe('f,1.5, x,,2 y,3,');
    await bench.send('frames', [Buffer.from('7fc00000', 'hex')]);
    await bench.drained('floats');
    expect((await rowsOf('floats'))[0]).toEqual(['f', null, null]);
  });

  it('updates the rows of a table whose NOT NULL columns no rule fills, and refuses only a new key', async () => {
    const { bench, db } = rig;
    const devices = numbers(0, 300);
    await db.sql(`CREATE TABLE named (id ${db.dialect.serial} NOT NULL PRIMARY KEY, d VARCHAR(9) NOT NULL UNIQUE,
      name VARCHAR(9) NOT NULL, photo ${db.dialect.bytes} NOT NULL, site INTEGER NOT NULL DEFAULT 5,
      a INTEGER, b INTEGER NOT NULL DEFAULT 6, "time" ${db.dialect.time})`);
    await db.sql(`INSERT INTO named (d, name, photo, site) VALUES ${devices.map((d) => `('d${d}', 'n${d}', 'x', 9)`)}`);
    await rig.use('named', SET, 'key = d');
    const t = PAST_MS;
    await send('named', [
      ...devices.map((d) => ({ d: `d${d}`, a: d, ...(d % 2 === 0 && { b: d }), t })),
      { d: 'new', a: 1, b: 1, t },
      { d: 'd1', a: -1, t: t + 1000 },
    ]);
    await send('named', [{ d: 'd2', a: -2, t: t - 1000 }]);
    const wanted = devices.map((d) => [`d${d}`, `n${d}`, 9, d === 1 ? -1 : d, d % 2 === 0 ? d : 6]);
    expect(await rowsOf('named', 'd, name, site, a, b')).toEqual(textsOf(wanted).sort());
    expect(await bench.reasons('named')).toEqual([expect.stringMatching(/null/i)]);
  });

  it('takes ticks for a clock that is not set, and without a key for no time', async () => {
    const ticks = ['{"d":1,"a":2,"t":639350000000000000}', '{"d":2,"a":3,"t":134440000000000000}'];
    await rig.use('ticked', SET, 'key = d');
    await rig.bench.send('ticked', [`{"d":1,"a":1,"t":${PAST_MS}}`, ...ticks]);
    await rig.bench.drained('ticked');
    const rows = await rowsOf('ticked', `a, ${rig.db.dialect.utc('"time"')}`);
    expect(rows.map(([a, time]) => [a, Date.now() - Date.parse(String(time)) < 600_000]).join()).toBe('2,true,3,true');
    await rig.use('ticks', SET);
    await rig.bench.send('ticks', [...ticks, `{"a":4,"t":${PAST_MS}000}`, `{"a":5,"t":${PAST_MS}000000}`]);
    await rig.bench.drained('ticks');
    expect([await rowsOf('ticks', 'a'), (await rig.bench.reasons('ticks')).length]).toEqual([[['4'], ['5']], 2]);
  });

  it.each(['time', 'seconds'])(
    'takes the rows of a meter that reboots into 1970, and counts older ones: %s',
    async (type) => {
      const table = `rebooted_${type}`;
      if (type === 'seconds')
        await rig.db.sql(`CREATE TABLE ${table} (d INTEGER PRIMARY KEY, a INTEGER, "time" BIGINT)`);
      await rig.use(table, 'd = "payload.d", a = "payload.a", time = "payload.t"', 'key = d');
      const now = (): number => Math.floor(Date.now() / 1000);
      for (const [a, time] of [() => now() - 1, () => 30, () => 8, now].entries()) {
        await send(table, [{ d: 1, a, t: time() }]);
        expect(await rowsOf(table, 'a')).toEqual([[String(a)]]);
      }
      expect(rig.bench.total('skipped', table)).toBe(0);
      await send(
        table,
        [-90, -60, 0, -30].map((seconds, i) => ({ d: 1, a: 10 + i, t: now() + seconds })),
      );
      expect(await rowsOf(table, 'a')).toEqual([['12']]);
      expect([rig.bench.total('skipped', table), rig.bench.logged('TAB-OLDER', table).length]).toEqual([3, 1]);
    },
  );

  it.each(['alone', 'shared'])('follows a clock that is hours behind, after a time from 1970: %s', async (kind) => {
    const table = `behind_${kind}`;
    const other = `rules.heat { from = heat, to_table = ${table}, set { d = "1", b = "payload", time = now } }`;
    await rig.bench.use(
      `${tableConf(table, `${rig.db.keys()}, key = d`, 'd = "payload.d", a = "payload.a", time = "payload.t"')}
      ${kind === 'shared' ? other : ''}`,
    );
    const t = Math.floor(Date.now() / 1000) - 7 * 3600;
    const sendAt = (...times: number[]): Promise<unknown> =>
      send(
        table,
        times.map((one) => ({ d: 1, a: one, t: one })),
      );
    for (const time of [t, 9, t + 20, t + 30]) {
      await sendAt(time);
      expect(await rowsOf(table, 'a')).toEqual([[String(time)]]);
    }
    await sendAt(t + 25);
    expect(await rowsOf(table, 'a')).toEqual([[String(t + 30)]]);
    await sendAt(t + 40, 8, t + 60, t + 50);
    expect(await rowsOf(table, 'a')).toEqual([[String(t + 60)]]);
  });

  it('lets a rule that lags fill its own columns, whatever another has written, also after a reload', async () => {
    const { bench, db } = rig;
    const conf = (keys: string): string =>
      `${tableConf('lagged', `${db.keys()}, key = d, ${keys}`, 'd = "payload.d", a = "payload.a", s = "payload.a", time = "payload.t"')}
      rules.heat { from = heat, to_table = lagged, set { d = "'x'", b = "payload", s = "payload", time = now } }`;
    await bench.use(conf(''));
    const t = Math.floor(Date.now() / 1000) - 60;
    for (const a of [1, 2]) {
      await bench.send('heat', [`${10 * a}`]);
      await send('lagged', [{ d: 'x', a, t: t + a }]);
      expect(await rowsOf('lagged', 'a, b, s')).toEqual([[a, 10 * a, 10 * a].map(String)]);
    }
    await bench.use(conf('queue.max_count = 999'));
    await send('lagged', [{ d: 'x', a: 0, t }]);
    expect([await rowsOf('lagged', 'a'), bench.total('skipped', 'lagged')]).toEqual([[['2']], 1]);
    const [[time]] = await db.sql(`SELECT ${db.dialect.utc('"time"')} FROM lagged`);
    expect(Date.parse(String(time))).toBeGreaterThan((t + 59) * 1000);
  });

  it('lets no refused row outdate the good ones behind it', async () => {
    await rig.bench.use(`${tableConf('spurned', `${rig.db.keys()}, key = d`, SET)}
      rules.heat { from = heat, to_table = spurned, set { d = "'x'", c = "payload", time = now } }`);
    await send('spurned', [{ d: 'x', a: 1, b: 1, t: PAST_MS }]);
    await send('spurned', [{ d: 'x', a: 'open', t: PAST_MS + 20_000 }]);
    await send('spurned', [{ d: 'x', a: 2, b: 2, t: PAST_MS + 10_000 }]);
    expect([await rowsOf('spurned'), (await rig.bench.reasons('spurned')).length]).toEqual([[['x', '2', '2']], 1]);
  });

  it("lets a row that lags fill the columns that one rule's later rows have left NULL", async () => {
    const { bench, db } = rig;
    const conf = (keys: string): string =>
      tableConf('partial', `${db.keys()}, key = d, ${keys}`, 'd = "payload.d", a = "payload.a", b = "payload.b"');
    const firstMs = Date.now() - 60_000;
    const sendAt = async (second: number, values: Reading): Promise<void> => {
      const userProperties = { 'tidegate-time': new Date(firstMs + 1000 * second).toISOString() };
      const payload = JSON.stringify({ d: 'x', ...values });
      await bench.device.publishAsync('partial', payload, { qos: 1, properties: { userProperties } });
      await bench.drained('partial');
    };
    await bench.use(conf(''));
    for (const n of [1, 2]) await sendAt(n, { a: n });
    // The store is spared until a row lags.
    expect(bench.gateway.broker.tables.all.get('table-times:partial')?.size ?? 0).toBe(0);
    await sendAt(1, { a: 0, b: 1 });
    expect(await rowsOf('partial', 'a, b')).toEqual([['2', '1']]);
    await sendAt(3, { a: 3 });
    await bench.use(conf('queue.max_count = 999'));
    for (const n of [2, 1]) await sendAt(n, { b: n });
    expect([await rowsOf('partial', 'a, b'), bench.total('skipped', 'partial')]).toEqual([[['3', '2']], 1]);
  });

  it('goes by the time of a row that was there before its columns had times of their own', async () => {
    const own = tableConf(
      'earlier',
      `${rig.db.keys()}, key = d`,
      'd = "payload.d", a = "payload.a", time = "payload.t"',
    );
    const t = Math.floor(Date.now() / 1000) - 60;
    const sendAt = (...times: number[]): Promise<unknown> =>
      send(
        'earlier',
        times.map((one) => ({ d: 'x', a: one, t: one })),
      );
    await rig.bench.use(own);
    await sendAt(t);
    await rig.bench.use(`${own}
      rules.heat { from = heat, to_table = earlier, set { d = "'x'", b = "payload", time = now } }`);
    await rig.bench.send('heat', ['20']);
    await sendAt(t - 20, t - 10);
    expect(await rowsOf('earlier', 'a, b')).toEqual([[String(t), '20']]);
    await sendAt(t + 10);
    expect(await rowsOf('earlier', 'a')).toEqual([[String(t + 10)]]);
  });

  it("uses up no value of the table's own id for an update", async () => {
    const id = `${rig.db.dialect.serial.replace('serial', 'integer GENERATED ALWAYS AS IDENTITY')} PRIMARY KEY${isServer ? '' : ' AUTOINCREMENT'}`;
    await rig.db.sql(`CREATE TABLE numbered (id ${id}, d VARCHAR(9) UNIQUE, a INTEGER)`);
    await rig.use('numbered', 'd = "payload.d", a = "payload.a"', 'key = d');
    for (const a of numbers(0, 5))
      await send(
        'numbered',
        ['x', 'y', 'x'].map((d) => ({ d, a })),
      );
    await send('numbered', [
      { d: 'x', a: 9 },
      { d: 'z', a: 9 },
    ]);
    expect(await rowsOf('numbered', 'id, d, a')).toEqual([
      ['1', 'x', '9'],
      ['2', 'y', '4'],
      ['3', 'z', '9'],
    ]);
  });

  it('makes dead letters of a NULL in the key and of a bad value, which cost no other row', async () => {
    await rig.use('keyless', SET, 'key = d');
    await send('keyless', [
      { d: 'x', a: 1, b: 1 },
      { a: 2 },
      { d: 'x', a: 3 },
      { d: 'x', a: 'open', b: 4 },
      { d: 'y', b: 5 },
    ]);
    expect(await rowsOf('keyless')).toEqual([
      ['x', '3', '1'],
      ['y', null, '5'],
    ]);
    expect((await rig.bench.reasons('keyless')).join()).toMatch(/"d" of the key is NULL,.*takes numbers$/);
  });

  it('knows a future time in a column of seconds too, and takes an integer as its key', async () => {
    await rig.db.sql('CREATE TABLE counted (d INTEGER PRIMARY KEY, a INTEGER, b INTEGER, "time" BIGINT)');
    await rig.use('counted', SET, 'key = d');
    for (const [a, ms] of [FUTURE_MS, PAST_MS, PAST_MS - 1000].entries())
      await send('counted', [{ d: 1, a, t: ms / 1000 }]);
    expect(await rowsOf('counted', 'a')).toEqual([['1']]);
  });

  it('pauses for a table without the index, and goes on after the SQL that it shows', async () => {
    const { bench, db } = rig;
    await rig.use('unkeyed', SET);
    await send('unkeyed', [{ d: 'x', a: 1, b: 1 }]);
    await rig.use('unkeyed', SET, 'key = d');
    await bench.send('unkeyed', ['{"d":"x","a":2}', '{"d":"X","a":3}']);
    const [, sql] = await until(() => /and run: (.*)/.exec(bench.problemOf('unkeyed') ?? ''));
    if (isServer)
      expect(await examine(tableConf('unkeyed', `${db.keys()}, key = d`, SET))).toMatchObject([
        { state: 'fail', text: expect.stringContaining(sql) },
      ]);
    await db.sql(sql);
    await bench.drained('unkeyed');
    expect(await rowsOf('unkeyed')).toEqual([
      ['X', '3', null],
      ['x', '2', '1'],
    ]);
  });

  it('removes a device that has gone, and not the first one, which still speaks', async () => {
    await rig.use('gone', SET, 'key = d, keep = 1500ms');
    await send('gone', [
      { d: 'alive', a: 0, b: 0 },
      { d: 'gone', a: 0 },
    ]);
    await until(async () => {
      await send('gone', [{ d: 'alive', a: 1 }]);
      return (await rowsOf('gone')).length === 1;
    });
    expect(await rowsOf('gone')).toEqual([['alive', '1', '0']]);
  });

  if (isServer)
    it('fails doctor for a user who may not update', async () => {
      const { db } = rig;
      const url = await db.server?.addUser('appender', 'pw');
      const conf = tableConf('appended', `url = "${url}", password = pw, key = n`);
      await db.sql('CREATE TABLE appended (n INTEGER PRIMARY KEY)');
      await db.sql('GRANT INSERT, SELECT ON appended TO appender');
      expect(await examine(conf)).toMatchObject([{ state: 'fail', text: expect.stringContaining('replaced') }]);
      await db.sql('GRANT UPDATE ON appended TO appender');
      expect(await examine(conf)).toMatchObject([{ state: 'ok' }]);
    });
}
