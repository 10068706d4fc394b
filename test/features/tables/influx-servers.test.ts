// Tables in a real InfluxDB 1 and a real VictoriaMetrics, judged by what their queries return.
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'mqtt';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Authority } from '../../harness/certificates.ts';
import { hasInflux, hasVictoria, TestInflux, TestVictoria } from '../../harness/influx.ts';
import { gatewayProgram, KillGateway } from '../../harness/kill-gateway.ts';
import { freePort } from '../../harness/port.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { until } from '../../harness/wait.ts';
import { AWKWARD, BROKEN, GONE, MEANT, READING } from '../rules/awkward.ts';
import { numbers, readings, type TableBench, tableBench, tableConf } from './bench.ts';
import { examine } from './contract.ts';
import { InfluxStandIn, TOKEN } from './influx-stand-in.ts';

const SPECIAL = ['a', ' ', ',', '=', '"', '\\', '\n', '\r', '#', '\t', '温', 'n'];
/** Every text of up to three of these, and some that try to be lines of their own. */
const TEXTS = [
  ...SPECIAL.flatMap((a) => ['', ...SPECIAL].flatMap((b) => (b === '' ? [a] : ['', ...SPECIAL].map((c) => a + b + c)))),
  'x n=1\nevil n=2',
  'x\\,evil=1',
  'x",evil="1',
];
const asField = (text: string): string => text.replaceAll('\n', '\\n').replaceAll('\r', '\\r');
const asTag = (text: string): string => asField(text).replace(/\\(?=[, =]|$)/g, '＼');
const byNumber = (a: number, b: number): number => a - b;

let bench: TableBench;
beforeAll(async () => {
  bench = await tableBench();
});
afterAll(() => bench.stop());

async function send(table: string, rows: readonly object[]): Promise<void> {
  await bench.send(
    table,
    rows.map((row) => JSON.stringify(row)),
  );
  await bench.drained(table);
}

function awkwardConf(url: string): string {
  const isText = `type(${READING}) == string`;
  const set = `d = "topic.split('/')[1]", s = "${isText} ? ${READING} : null", n = "${isText} ? null : ${READING}"`;
  return tableConf('awkward', `url = "${url}", tags = [d]`, set).replace('"awkward"', '"awkward/+"');
}

async function sendAwkward(): Promise<void> {
  await Promise.all(AWKWARD.map(([payload], i) => bench.send(`awkward/${i}`, [payload])));
  await bench.drained('awkward');
}

describe.skipIf(!hasInflux)('a table (needs influxd)', () => {
  let influx: TestInflux;
  beforeAll(async () => {
    influx = await TestInflux.start();
  });
  afterAll(() => influx?.stop());
  const useAsReader = (table: string, set: string) =>
    bench.use(tableConf(table, `url = "${influx.readerUrl}", tags = []`, set));
  const use = (table: string, set?: string, keys = 'tags = []') =>
    bench.use(tableConf(table, `url = "${influx.url}", ${keys}`, set));
  const stored = async (table: string): Promise<number[]> =>
    (await influx.query(`SELECT n FROM ${table}`)).map(({ n }) => Number(n));

  const pointsOf = async (table: string): Promise<object[]> =>
    (await influx.query(`SELECT * FROM ${table}`)).map(({ time: _, ...fields }) =>
      Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null)),
    );

  it('spreads every field of "*", and renames those whose names are taken or reserved', async () => {
    await use('spread', `id = "'d'", n = "payload.n * 2", "*" = "flatten(payload)"`, 'tags = ["id"]');
    const awkward = { Time: 'noon', time: 1, time_field: 2, id: 3, _field: 4, '': 5, 'a"\\\n': 6, 'x y,z=': 7 };
    await send('spread', [{ n: 1, E: { P: 1.5, on: true }, E_P: '8', none: null, ...awkward }]);
    expect(await pointsOf('spread')).toEqual([
      {
        ...{ id: 'd', n: 2, E_P: 1.5, E_on: true, E_P_field: '8', Time_field: 'noon', time_field2: 1, time_field: 2 },
        ...{ id_field: 3, field_field: 4, field: 5, a___: 6, 'x y,z=': 7 },
      },
    ]);
  });

  it('spreads a JSON object into the point of a rule without set', async () => {
    await bench.use(tableConf('whole', `url = "${influx.url}", tags = []`, 'n = "1"').replace(/set =? ?\{.*?\},?/, ''));
    const payloads = ['{"a":{"b":1},"payload":2,"topic":3}', '[1]', 'on'];
    await bench.send('whole', payloads);
    await bench.drained('whole');
    const [first, ...others] = payloads.map((payload) => ({ topic: expect.any(String), payload }));
    expect(await pointsOf('whole')).toEqual([{ ...first, a_b: 1, payload_field: 2, topic_field: 3 }, ...others]);
  });

  it('spreads no more than 10,000 names, and keeps the other values as JSON', async () => {
    await use('many', '"*" = "payload"');
    await send('many', [Object.fromEntries(numbers(0, 10_000).map((n) => [`f${n}`, n])), { f1: -1, more: 5 }]);
    expect(await influx.query('SELECT f1, other_fields FROM many')).toMatchObject([
      { f1: 1, other_fields: null },
      { f1: -1, other_fields: '{"more":5}' },
    ]);
    expect(bench.logged('TAB-FIELDS', 'many')).toHaveLength(1);
    await send('many', [{ f1: -2, other_fields: 'own', more: 6 }]);
    const [own] = await influx.query('SELECT /^(f1|other_fields.*)$/ FROM many WHERE f1 = -2');
    expect(own).toMatchObject({ other_fields: 'own', other_fields_field: '{"more":6}' });
  });

  it.each(['', ', time = now'])('gives each reading of a burst its own point, in order%s', async (time) => {
    const table = `burst${time.length}`;
    await use(table, `n = "payload.n"${time}`);
    for (let n = 0; n < 6000; n += 1000) await bench.send(table, readings(n, n + 1000), 0);
    await bench.drained(table);
    expect(await stored(table)).toEqual(numbers(0, 6000));
    const [{ time: first }] = await influx.query(`SELECT n FROM ${table} LIMIT 1`);
    expect(Math.abs(Date.parse(String(first)) - Date.now())).toBeLessThan(60_000);
  });

  it('keeps any text in tags, fields and names as text', async () => {
    const name = 'a b,c=d.温';
    await use(
      'texts',
      `n = "payload.n", "t ${name}" = "payload.s", "f ${name}" = "string(payload.s)"`,
      `tags = ["t ${name}"], table = "${name}"`,
    );
    const before = await influx.query('SHOW MEASUREMENTS');
    await send(
      'texts',
      TEXTS.map((s, n) => ({ n, s })),
    );
    const points = await influx.query(`SELECT * FROM "${name}"`);
    expect(await bench.reasons('texts')).toEqual([]);
    expect(points.map(({ time: _, ...point }) => point)).toEqual(
      TEXTS.map((s, n) => ({ n, [`t ${name}`]: asTag(s), [`f ${name}`]: asField(s) })),
    );
    expect(await influx.query('SHOW MEASUREMENTS')).toHaveLength(before.length + 1);
  });

  it('writes numbers as floats, leaves out what is missing, and puts another type beside the field', async () => {
    await use('typed', 'd = "payload.d", v = "payload.v", o = "payload.o"', 'tags = d');
    const values = ['unavailable', 21, 20.5, 'open', 1e21, null, -1e-7, true];
    await send('typed', [...values.map((v) => ({ d: 7, v })), { d: '', o: { a: [1] } }]);
    await bench.send('typed', ['{"v":18446744073709551615}']);
    await bench.drained('typed');
    expect(
      (await influx.query('SELECT * FROM typed')).map(({ d, v, o, v_text, v_boolean }) => [
        d,
        v ?? o ?? [v_text, v_boolean],
      ]),
    ).toEqual([
      ...[21, 20.5, ['open', null], 1e21, -1e-7, [null, true]].map((v) => ['7', v]),
      [null, '{"a":[1]}'],
      [null, 2 ** 64],
    ]);
    expect(await bench.reasons('typed')).toEqual([]);
    expect([bench.total('skipped', 'typed'), bench.logged('TAB-ROUNDED', 'typed').length]).toEqual([2, 1]);
  });

  it('writes the time of a rule exactly, and refuses one that is none', async () => {
    await use('timed', 'n = "payload.n", time = "payload.t"');
    const times = [
      '1969-12-31T23:59:59.5Z',
      0,
      1_700_000_000,
      1_700_000_000_123,
      '2024-01-01T01:00:00.123456789+01:00',
    ];
    await send(
      'timed',
      [...times, 'soon', '2300-01-01T00:00Z', null].map((t, n) => ({ n, t })),
    );
    expect((await influx.query('SELECT n FROM timed')).map(({ time }) => time)).toEqual([
      ...['1969-12-31T23:59:59.5Z', '1970-01-01T00:00:00Z', '2023-11-14T22:13:20Z', '2023-11-14T22:13:20.123Z'],
      ...['2024-01-01T00:00:00.123456789Z', expect.stringMatching(`^${new Date().getUTCFullYear()}`)],
    ]);
    expect((await bench.reasons('timed')).join()).toMatch(/^soon is no time.*not within the years/);
  });

  it('gives the result of a window exactly the time of its start', async () => {
    await bench.use(`tables.minutes { url = "${influx.url}", tags = [topic, key], commit_interval = 5ms }
      rules.minutes { from = minutes, window = 1m, value = "payload.v", time = "payload.t", to_table = minutes }`);
    const startMs = (Math.floor(Date.now() / 60_000) - 10) * 60_000;
    await send(
      'minutes',
      [1, 2, 61].map((v) => ({ v, t: startMs + 1000 * v })),
    );
    await until(async () => (await influx.query('SELECT * FROM minutes')).length > 0);
    // A query can see some of a point's fields while the server is still writing the others.
    await bench.drained('minutes');
    const [point] = await influx.query('SELECT * FROM minutes');
    expect(point).toMatchObject({
      time: new Date(startMs).toISOString().replace('.000', ''),
      topic: 'minutes',
      count: 2,
      mean: 1.5,
    });
  });

  const write = (body: string) =>
    fetch(influx.url.replace('writer:s3cret@', '').concat('&u=writer&p=s3cret'), { method: 'POST', body });
  /** The fields of each point that have a value. */
  const fieldsOf = async (table: string): Promise<object[]> =>
    (await influx.query(`SELECT * FROM ${table}`)).map(({ time: _, ...point }) =>
      Object.fromEntries(Object.entries(point).filter(([, value]) => value !== null)),
    );

  it.each<[string, unknown[], object[]]>([
    ['erring', ['error', 5, 6], [{ v: 'error' }, { v_number: 5 }, { v_number: 6 }]],
    ['versions', ['1.9.3', '1.10', '007'], [{ v: '1.9.3' }, { v: '1.10' }, { v: '007' }]],
    ['quoted', [4, 5, '5.0', 'unknown', 'off'], [{ v: 4 }, { v: 5 }, { v: 5 }, { v_text: 'off' }]],
    ['colours', ['004400', '45E100', '1.10'], [{ v: '004400' }, { v: '45E100' }, { v: '1.10' }]],
    ['stray', ['1.9', 2, '1.10'], [{ v: '1.9' }, { v_number: 2 }, { v: '1.10' }]],
    ['modes', ['none', 'boost', 'none', ''], [{ v: 'boost' }, { v: 'none' }, { v: '' }]],
  ])('writes the values of %s: %j', async (table, values, points) => {
    await use(table, 'v = "payload.v"');
    await send(
      table,
      values.map((v) => ({ v })),
    );
    expect([await fieldsOf(table), await bench.reasons(table)]).toEqual([points, []]);
  });

  it('keeps text that string() has made, and overwrites no column with a field beside another', async () => {
    await use('declared', 's = "string(payload.s)", v = "payload.v", v_text = "payload.s"');
    await send('declared', [
      { s: '1.10', v: 1 },
      { s: '1.20', v: 'x' },
    ]);
    expect(await fieldsOf('declared')).toEqual([
      { s: '1.10', v: 1, v_text: '1.10' },
      { s: '1.20', v_text: '1.20', v_text_text: 'x' },
    ]);
  });

  it('finds the same value in an awkward payload as every kind of rule', async () => {
    await bench.use(awkwardConf(influx.url));
    await sendAwkward();
    const points = await influx.query('SELECT * FROM awkward');
    const found = AWKWARD.map((_, i) => points.find(({ d }) => d === String(i))).map((one) => one?.n ?? one?.s);
    expect(found).toEqual(AWKWARD.map(([, value]) => (value === GONE || value === BROKEN ? undefined : value)));
    expect(await bench.reasons('awkward')).toHaveLength(AWKWARD.filter(([, value]) => value === BROKEN).length);
  });

  it('stores the value that the device meant', async () => {
    const rules = MEANT.map(([source], i) => `rules.r${i} { from = m${i}, to_table = meant, set.v${i} = "${source}" }`);
    await bench.use(`tables.meant { url = "${influx.url}", tags = [] }\n${rules.join('\n')}`);
    for (const [i, [, payload]] of MEANT.entries()) await bench.send(`m${i}`, [payload]);
    await bench.drained('meant');
    const fields = Object.assign({}, ...(await pointsOf('meant')));
    expect(MEANT.map((_, i) => fields[`v${i}`] ?? null)).toEqual(MEANT.map(([, , value]) => value));
  });

  it('without set, keeps a counter of four bytes, and the fields of JSON that is padded with zeros', async () => {
    await use('padded', '');
    await bench.send('padded', ['A\0\0\0', '{"a":1}\0\0']);
    await bench.drained('padded');
    expect(await pointsOf('padded')).toMatchObject([{ payload: '\\x41000000' }, { a: 1 }]);
  });

  it.each([
    ['nameless', '', 'tags = []', [{ topic: 'pump/a' }, { topic: 'pump/b' }]],
    ['own_tag', ', d = topic', 'tags = [d]', [{ d: 'pump/a' }, { d: 'pump/b' }]],
  ])('tells apart the samples of two pumps that are %s', async (table, set, tags, names) => {
    await bench.use(`tables.${table} { url = "${influx.url}", ${tags} }
      rules.r { from = "line/+/+", every = 1s, hold = 0, to = "pump/{1}", to_table = ${table}, set { "*" = payload${set} } }`);
    for (const pump of ['a', 'b']) await bench.send(`line/${pump}/bar`, ['2']);
    const distinct = async () => [...new Set((await pointsOf(table)).map((one) => JSON.stringify(one)))].sort();
    await until(async () => (await distinct()).length === 2);
    expect((await distinct()).map((one) => JSON.parse(one))).toEqual(names.map((name) => ({ bar: 2, ...name })));
  });

  it('names once each field that a number in quotes has made one of text', async () => {
    await use('quoting', 'a = "payload.v", b = "double(payload.v)", c = "string(payload.v)", d = "payload.w"');
    for (const v of ['1.5', '2']) await send('quoting', [{ v, w: 'on' }]);
    expect(bench.logged('TAB-QUOTED', 'quoting').map(({ fields }) => fields?.column)).toEqual(['a']);
  });

  it('goes on with quoted numbers in a new shard, although it remembers nothing of their field', async () => {
    await write('forgotten v=20.5 1700000000000000000');
    await useAsReader('forgotten', 'v = "payload.v", time = "payload.t"');
    await send('forgotten', [{ v: '21.50', t: 1_702_000_000 }]);
    expect(await fieldsOf('forgotten')).toEqual([{ v: 20.5 }, { v: 21.5 }]);
  });

  it('does so too if the server is away at the first reading', async () => {
    await write('late v=20.5 1700000000000000000');
    await useAsReader('late', 'v = "payload.v", time = "payload.t"');
    await influx.crash();
    await bench.send('late', [JSON.stringify({ v: '21.50', t: 1_702_000_000 })]);
    await until(() => bench.problemOf('late'));
    await influx.up();
    await bench.drained('late');
    expect(await fieldsOf('late')).toEqual([{ v: 20.5 }, { v: 21.5 }]);
  });

  it('gives the numbers of double() their field back in the next shard', async () => {
    const t = 1_700_000_000;
    await use('back', 'v = "payload.v", time = "payload.t"');
    await send('back', [{ v: 'error', t }]);
    await use('back', 'v = "double(payload.v)", time = "payload.t"');
    await send('back', [{ v: 1, t: t + 1 }]);
    await send('back', [{ v: 2, t: t + 2e6 }]);
    await send('back', [{ v: '3', t: t + 2e6 + 1 }]);
    expect(await fieldsOf(`back WHERE time < ${t + 9}s`)).toEqual([{ v: 'error' }, { v_number: 1 }]);
    expect(await fieldsOf(`back WHERE time > ${t + 9}s`)).toEqual([{ v: 2 }, { v: 3 }]);
  });

  it.each([
    ['named', 'v = "payload.v"'],
    ['starred', `"*" = "{'v': payload.v}"`],
  ])('keeps a field of text from the double() of another rule: %s', async (table, set) => {
    const t = 1_700_000_000;
    await bench.use(`${tableConf(table, `url = "${influx.url}", tags = []`, `${set}, time = "payload.t"`)}
      rules.other { from = other, to_table = ${table}, set { v = "double(payload.v)", time = "payload.t" } }`);
    await send(table, [{ v: 'ok', t }]);
    await bench.send('other', [JSON.stringify({ v: 1, t: t + 2e6 })]);
    await bench.drained(table);
    expect(await fieldsOf(table)).toEqual([{ v: 'ok' }, { v_number: 1 }]);
  });

  it.each([
    ['states', 'run', 'idle', '1.10'],
    ['steady', 'ok', 'ok', 'ok'],
    ['switches', true, true, false],
  ])('keeps the type of %s when a number begins the next shard', async (table, first, second, last) => {
    const t = 1_700_000_000;
    await use(table, 'v = "payload.v", time = "payload.t"');
    for (const [i, v] of [first, second].entries()) await send(table, [{ v, t: t + i }]);
    // Other rules make the table read its stored types again.
    await use(table, 'v = "payload.v", time = "payload.t", other = "null"');
    for (const [i, v] of [0, last].entries()) await send(table, [{ v, t: t + 2e6 + i }]);
    expect(await fieldsOf(table)).toEqual([{ v: first }, { v: second }, { v_number: 0 }, { v: last }]);
  });

  it('gives numbers their field back when the measurement is dropped', async () => {
    await useAsReader('emptied', 'v = "payload.v"');
    for (const v of ['error', 'unavailable', 'error', 1]) await send('emptied', [{ v }]);
    await influx.query('DROP MEASUREMENT emptied');
    for (const v of [2, '3']) await send('emptied', [{ v }]);
    expect(await fieldsOf('emptied')).toEqual([{ v: 2 }, { v: 3 }]);
  });

  it('keeps ids as text, and their history, for a user who may read', async () => {
    const t = 1_700_000_000;
    await useAsReader('ids', 'v = "payload.v", time = "payload.t"');
    await send('ids', [
      { v: '004400', t },
      { v: 7, t: t + 1 },
    ]);
    await send('ids', [{ v: 0, t: t + 2e6 }]);
    await send('ids', [{ v: '1.10', t: t + 2e6 + 1 }]);
    expect(await fieldsOf('ids')).toEqual([{ v: '004400' }, { v_number: 7 }, { v_number: 0 }, { v: '1.10' }]);
  });

  it('gives the numbers of double() their field back when the measurement is dropped', async () => {
    await write('dropped v="error"');
    await use('dropped', 'v = "double(payload.v)"');
    await send('dropped', [{ v: 1 }]);
    await influx.query('DROP MEASUREMENT dropped');
    await send('dropped', [{ v: 2 }]);
    expect(await fieldsOf('dropped')).toEqual([{ v: 2 }]);
  });

  it.each([
    [1, 2],
    [100, 5],
  ])('needs for %d lasting conflicts %d requests a batch', async (count, wanted) => {
    const table = `lasting${count}`;
    const requests = async (): Promise<number> => Number((await influx.query("SHOW STATS FOR 'httpd'"))[0].writeReq);
    const all = (value: unknown): object => Object.fromEntries(numbers(0, count).map((n) => [`f${n}`, value]));
    await use(table, '"*" = payload');
    await send(table, [all('error')]);
    await use(table, String(numbers(0, count).map((n) => `f${n} = "double(payload.f${n})"`)));
    await send(table, [all(0)]);
    const before = await requests();
    await send(table, [all(1)]);
    expect((await requests()) - before).toBe(wanted);
    expect(Object.keys((await fieldsOf(table))[2])).toEqual(Array(count).fill(expect.stringMatching(/_number$/)));
  });

  it('without set, keeps a long list whole, and gives a measurement at most 400 fields', async () => {
    await bench.use(`tables.unasked { url = "${influx.url}", tags = [], commit_interval = 5ms }
      rules.unasked { from = unasked, to_table = unasked }`);
    const wide = (value: unknown): object => Object.fromEntries(numbers(0, 600).map((n) => [`f${n}`, value]));
    await send('unasked', [{ wave: numbers(0, 12_000), a: numbers(0, 16), b: numbers(0, 17) }, { heat: 1 }]);
    await send('unasked', [wide(1), wide('error'), { heat: 2, late: 3 }]);
    const points = await influx.query('SELECT * FROM unasked');
    expect(points).toMatchObject([
      { wave: JSON.stringify(numbers(0, 12_000)), a_15: 15, b: JSON.stringify(numbers(0, 17)) },
      { heat: 1 },
      { f0: 1, other_fields: expect.stringMatching(/"f599":1}$/) },
      { other_fields: JSON.stringify(wide('error')) },
      { heat: 2, other_fields: '{"late":3}' },
    ]);
    expect(await influx.query('SHOW FIELD KEYS FROM unasked')).toHaveLength(400);
  });

  const TIMED = 'time = "payload.t"';
  const KEYS = ['a', 'b', 'c'];
  it.each<[string, string, string, object[]]>([
    ['same', '[]', `set { ${TIMED}, v = item }`, KEYS.map((key, v) => ({ key, v }))],
    [
      'chosen',
      '[]',
      `where = "item > 0", set { ${TIMED}, v = item }`,
      [
        { key: 'b', v: 1 },
        { key: 'c', v: 2 },
      ],
    ],
    ['mapped', '[]', `set { ${TIMED}, "*" = "{'v': item}" }`, KEYS.map((key, v) => ({ key, v }))],
    ['beside', '[]', `set { ${TIMED}, key = key }`, KEYS.map((key) => ({ key, key_tag: key }))],
    ['tagged', '[name]', `set { ${TIMED}, name = key, v = item }`, KEYS.map((name, v) => ({ name, v }))],
    ['apart', '[]', `set { ${TIMED}, "*" = "{key: item}" }`, [{ a: 0, b: 1, c: 2 }]],
    ['shared', '[]', `set { ${TIMED}, "*" = "{key: item}", q = "item >= 0" }`, [{ a: 0, b: 1, c: 2, q: true }]],
    ['equal', '[]', `set { ${TIMED}, v = "item * 0" }`, KEYS.map((key) => ({ key, v: 0 }))],
    ['picked', '[]', `set { ${TIMED}, x = "key == 'b' ? item : null", s = topic }`, [{ x: 1, s: 'picked' }]],
    ['single', '[]', `where = "key == 'b'", set { ${TIMED}, v = item }`, [{ v: 1 }]],
    ['stepped', '[]', 'set { time = "payload.t + item", v = item }', KEYS.map((_, v) => ({ v }))],
    ['arrived', '[]', 'set { time = "payload.?none.orValue(now)", v = item }', KEYS.map((_, v) => ({ v }))],
  ])('tags the items of each only if they would overwrite each other: %s', async (table, tags, keys, points) => {
    await bench.use(`tables.${table} { url = "${influx.url}", tags = ${tags}, commit_interval = 5ms }
      rules.items { from = ${table}, each = "payload.v", to_table = ${table}, ${keys} }`);
    await send(table, [{ t: 1_700_000_000, v: { a: 0, b: 1, c: 2 } }]);
    expect(await fieldsOf(table)).toEqual(points);
  });

  it('tags only the message whose items would lose a value', async () => {
    await bench.use(`${tableConf('lone', `url = "${influx.url}", tags = []`, `${TIMED}, "*" = item`)}
      rules.lone.each = "payload.v"`);
    const lists = [[{ a: 1 }], [{ a: 2 }, { a: 2 }], [{ a: 3 }, { a: 4 }], [{ a: 5 }, { b: 6 }]];
    await send(
      'lone',
      lists.map((v, i) => ({ t: 1_700_000_000 + i, v })),
    );
    // The server returns the points of one time in any order.
    expect(new Set(await fieldsOf('lone'))).toEqual(
      new Set([{ a: 1 }, { a: 2 }, { key: '0', a: 3 }, { key: '1', a: 4 }, { a: 5, b: 6 }]),
    );
  });

  it('learns that another program has begun a field as an integer', async () => {
    await write('taken n=1i');
    await use('taken');
    await send('taken', [{ n: 2 }, { n: 2.5 }, { n: '3' }]);
    expect(await fieldsOf('taken')).toEqual([{ n: 1 }, { n: 2 }, { n_number: 2.5 }, { n: 3 }]);
  });

  it('goes on with quoted numbers as text where the server has text', async () => {
    await write('cards n="04A3B2C1"');
    await use('cards');
    await send('cards', [{ n: '00123456' }, { n: '12345E12' }]);
    expect(await fieldsOf('cards')).toEqual([{ n: '04A3B2C1' }, { n: '00123456' }, { n: '12345E12' }]);
  });

  it('remembers a type into a new shard and a new writer, until the expression changes', async () => {
    const weeks = async (week: number, values: unknown[], set: string): Promise<void> => {
      await use('weekly', `${set}, time = "payload.t"`, `tags = [], queue.max_count = ${1000 + week}`);
      await send(
        'weekly',
        values.map((v, i) => ({ v, t: 1_700_000_000 + week * 14 * 86_400 + i })),
      );
    };
    await weeks(0, [1], 'v = "payload.v"');
    await weeks(1, ['error', 2], 'v = "payload.v"');
    expect(await fieldsOf('weekly')).toEqual([{ v: 1 }, { v_text: 'error' }, { v: 2 }]);
    await weeks(2, [3], 'v = "string(payload.v)"');
    expect(await fieldsOf('weekly WHERE time > 1702000000s')).toEqual([{ v: '3' }]);
  });

  it('writes a batch whose shards have different types', async () => {
    await write('split v=1 1600000000000000000\nsplit v="a" 1610000000000000000');
    await use('split', 'n = "payload.n", v = "payload.v", time = "payload.t"');
    await send(
      'split',
      numbers(0, 4).map((n) => ({ n, v: n % 2 ? n : 'x', t: 1_600_000_001 + (n >> 1) * 1e7 + n })),
    );
    expect([await stored('split'), await bench.reasons('split')]).toEqual([numbers(0, 4), []]);
  });

  it('sets expired points aside at once, and only those', async () => {
    await influx.query('CREATE RETENTION POLICY short ON plant DURATION 1d REPLICATION 1');
    const requests = async (): Promise<number> => Number((await influx.query("SHOW STATS FOR 'httpd'"))[0].writeReq);
    await influx.crash();
    await bench.use(
      tableConf('aged', `url = "${influx.url}&rp=short", tags = []`, 'n = "payload.n", time = "payload.t"'),
    );
    const isOld = (n: number): boolean => n < 500 || n % 50 === 7;
    await bench.send(
      'aged',
      numbers(0, 1000).map((n) => JSON.stringify({ n, t: isOld(n) ? n : Date.now() - n * 1000 })),
    );
    await influx.up();
    await bench.drained('aged');
    expect((await stored('short.aged')).sort(byNumber)).toEqual(numbers(0, 1000).filter((n) => !isOld(n)));
    expect(await bench.reasons('aged')).toEqual(Array(510).fill(expect.stringContaining('beyond retention')));
    expect(await requests()).toBeLessThan(30);
    expect(bench.problemOf('aged')).toBeUndefined();
  });

  it.each([
    ['plain', ''],
    ['shaped', 'set { key = key, count = count }'],
  ])('tells the windows of three plugs apart by their topic: %s', async (table, set) => {
    await bench.use(`tables.${table} { url = "${influx.url}", tags = [key], commit_interval = 5ms }
      rules.plugs { from = "${table}/+", each = "payload.v", window = 1m, time = "payload.t", to_table = ${table}, ${set} }`);
    for (const t of [1_700_000_000, 1_700_000_060])
      for (const plug of 'abc') await bench.send(`${table}/${plug}`, [JSON.stringify({ t, v: { power: 1 } })]);
    await until(() => bench.total('rows', table) === 3);
    const points = await influx.query(`SELECT topic::tag, count FROM ${table}`);
    expect(points.sort((a, b) => String(a.topic).localeCompare(String(b.topic)))).toMatchObject(
      [...'abc'].map((plug) => ({ topic: `${table}/${plug}`, count: 1 })),
    );
  });

  it("makes one point of a reading that comes three times with its device's present time", async () => {
    await use('thrice', 'n = "payload.n", time = "timestamp(payload.at)"');
    await send('thrice', Array(3).fill({ n: 1, at: new Date().toISOString() }));
    expect(await stored('thrice')).toEqual([1]);
  });

  it('lets doctor find a wrong login, a missing right and a missing database, without writing', async () => {
    await influx.query('CREATE DATABASE other');
    const verdict = async (url: string, more = '') =>
      (await examine(tableConf('seen', `url = "${url}", tags = [], ${more}`)))[0];
    expect(await verdict(influx.url.replace(':s3cret', ''), 'password = s3cret')).toMatchObject({ state: 'ok' });
    const faults = [
      influx.url.replace('s3cret', 's3cre'),
      influx.url.replace('plant', 'other'),
      influx.url.replace('plant', 'typo'),
    ];
    const found = await Promise.all(faults.map((url) => verdict(url)));
    expect(found.map(({ state, text }) => `${state} ${/status (\d+)/.exec(text)?.[1]}`)).toEqual([
      'fail 401',
      'fail 403',
      'fail 404',
    ]);
    expect(JSON.stringify(found)).not.toContain('s3cre');
    expect(await stored('seen')).toEqual([]);
  });

  it('has one point for each reading at QoS 2, through kills of both, stops and reloads', async () => {
    const [program, port, random] = [
      await gatewayProgram(),
      await freePort(),
      new Random(Number(process.env.SEED ?? 1)),
    ];
    const conf = (intervalMs: number): string => `listeners.tcp.bind = "127.0.0.1:${port}"
      persistence.path = "{dir}/t.db"
      ${tableConf('killed', `url = "${influx.url}", tags = [], commit_interval = ${intervalMs}ms`)}`;
    const gateway = new KillGateway(program, conf(20));
    await gateway.start();
    const device = connect({ port, host: '127.0.0.1', clientId: 'device', clean: false, reconnectPeriod: 20 });
    device.on('error', () => {});
    let [sent, open] = [0, 0];
    const timer = setInterval(() => {
      for (; device.connected && open < 20; open++)
        device.publish('killed', `{"n":${sent++}}`, { qos: 2 }, () => open--);
    }, 5);
    onTestFinished(async () => {
      clearInterval(timer);
      device.end(true);
      await gateway.remove();
      program.remove();
    });
    const kill = () => gateway.kill().then(() => gateway.start());
    const faults = [
      kill,
      () =>
        influx
          .crash()
          .then(kill)
          .then(() => influx.up()),
      kill,
      () => gateway.reload(conf(random.below(100))),
      () => gateway.stop().then(() => gateway.start()),
    ];
    for (let i = 0; i < rounds(6, 40); i++) {
      const before = sent;
      await until(() => sent > before + 20);
      await pause(random.below(400));
      await faults[i % faults.length]();
    }
    clearInterval(timer);
    await until(async () => open === 0 && (await stored('killed')).includes(sent - 1));
    expect((await stored('killed')).sort(byNumber)).toEqual(numbers(0, sent));
  }, 300_000);
});

describe.skipIf(!hasVictoria)('a table (needs victoria-metrics)', () => {
  it('finds the same numbers in awkward payloads, and gets numbers in a field that began with text', async () => {
    const victoria = await TestVictoria.start();
    onTestFinished(() => victoria.stop());
    const url = `${victoria.origin}/write?db=plant`;
    await bench.use(awkwardConf(url) + tableConf('typeless', `url = "${url}", tags = []`, 'v = "payload.v"'));
    await sendAwkward();
    await send('typeless', [{ v: 'error' }, { v: 5 }]);
    await send('typeless', [{ v: 6 }]);
    const series = async (name: string): Promise<string[]> =>
      (await victoria.allSeries())
        .flatMap(({ metric, values }) => (metric.__name__ === name ? values.map((v) => `${metric.d} ${v}`) : []))
        .sort();
    const wanted = AWKWARD.flatMap(([, value], i) => (typeof value === 'number' ? `${i} ${value}` : []));
    await expect.poll(() => series('awkward_n'), { timeout: 30_000 }).toEqual(wanted.sort());
    await expect.poll(() => series('typeless_v'), { timeout: 30_000 }).toEqual([0, 5, 6].map((v) => `undefined ${v}`));
  });

  it('gets every sample through an outage, under its own name and tag', async () => {
    const victoria = await TestVictoria.start();
    onTestFinished(() => victoria.stop());
    const set = 'n = "payload.n", "t ,=" = "payload.s", s = "string(payload.s)"';
    const conf = tableConf('vm', `url = "${victoria.origin}/write?db=plant", tags = ["t ,="], table = "a b,c"`, set);
    expect(await examine(conf)).toMatchObject([{ state: 'ok' }]);
    await victoria.crash();
    await bench.use(conf);
    await bench.send(
      'vm',
      TEXTS.map((s, n) => JSON.stringify({ n, s })),
    );
    await until(() => bench.problemOf('vm'));
    await victoria.up();
    await bench.drained('vm');
    const tags = new Map<number, string>();
    await until(
      async () => {
        for (const { metric, values } of await victoria.allSeries()) {
          expect([Object.keys(metric).sort(), metric.__name__]).toEqual([
            ['__name__', 'db', 't ,='],
            expect.stringMatching(/^a b,c_[ns]$/),
          ]);
          for (const n of metric.__name__.endsWith('n') ? values : []) tags.set(n, metric['t ,=']);
        }
        return tags.size === TEXTS.length;
      },
      () => `all samples are there; missing: ${JSON.stringify(TEXTS.filter((_, n) => !tags.has(n)))}`,
    );
    // Unlike InfluxDB, it reads two backslashes as one.
    expect(TEXTS.map((_, n) => tags.get(n))).toEqual(TEXTS.map((s) => asTag(s).replaceAll('\\\\', '\\')));
  });
});

it('verifies an https server before it sends the token (needs openssl)', async () => {
  const authority = new Authority();
  const server = await InfluxStandIn.start(2, authority.issue({ name: 'db', alt: ['IP:127.0.0.1'] }));
  onTestFinished(() => server.close());
  const keys = `url = "${server.url}", tags = [], password = "${TOKEN}"`;
  await bench.use(tableConf('secured', keys));
  await bench.send('secured', readings(0, 3));
  await until(() => bench.problemOf('secured'));
  expect(server.requests).toEqual([]);
  await bench.use(tableConf('secured', `${keys}, ssl.cacertfile = "${authority.ca}"`));
  await bench.drained('secured');
  expect(server.numbers).toEqual([0, 1, 2]);
});
