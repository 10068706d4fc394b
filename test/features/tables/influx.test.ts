// Tables in stand-ins for InfluxDB 2 and 3: what each answer of a server leads to.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { InfluxAnswer } from '../../../src/features/tables/influx-answer.ts';
import { tempFolder } from '../../harness/folders.ts';
import { until } from '../../harness/wait.ts';
import { numbers, readings, type TableBench, tableBench, tableConf } from './bench.ts';
import { examine } from './contract.ts';
import { InfluxStandIn, TOKEN } from './influx-stand-in.ts';

const SET = 'n = "payload.n", v = "payload.v", w = "payload.w", broken = "payload.broken"';
let bench: TableBench;
let tables = 0;

beforeAll(async () => {
  bench = await tableBench();
});
afterAll(() => bench.stop());

async function standIn(version: 2 | 3, login = `password = "${TOKEN}"`, set = SET) {
  const server = await InfluxStandIn.start(version);
  onTestFinished(() => server.close());
  const table = `t${++tables}`;
  const conf = tableConf(table, `url = "${server.url}", tags = [], ${login}`, set);
  await bench.use(conf);
  await until(() => server.requests.length > 0);
  const send = (rows: readonly object[]) =>
    bench.send(
      table,
      rows.map((row) => JSON.stringify(row)),
    );
  return { server, table, conf, send };
}

it.each([2, 3] as const)(
  'version %d gets every good point, and each bad one becomes a dead letter',
  async (version) => {
    const { server, table, send } = await standIn(version);
    // A run at the head of the queue, single ones, and the very last.
    const isBad = (n: number): boolean => n < 12 || n % 50 === 49;
    await send(numbers(0, 1000).map((n) => (!isBad(n) ? { n, v: 1 } : n % 4 < 2 ? { n, w: 'on' } : { n, broken: 1 })));
    await bench.drained(table);
    expect(server.numbers).toEqual(numbers(0, 1000).filter((n) => !isBad(n)));
    expect(await bench.reasons(table)).toEqual(
      Array(32).fill(expect.stringMatching(/status 4.*(partial write|parse)/)),
    );
    expect(bench.total('rows', table)).toBe(968);
  },
);

it('makes a dead letter of a bad point that comes alone', async () => {
  const { table, send } = await standIn(2);
  await send([{ n: 1, w: 'on' }]);
  await bench.drained(table);
  expect(await bench.reasons(table)).toEqual([expect.stringContaining('field type conflict')]);
});

it('halves a batch that is too large, and gives up only the row that is too large alone', async () => {
  const { server, table, send } = await standIn(3, undefined, 'n = "payload.n", s = "payload.s"');
  server.maxBytes = 2000;
  await send(numbers(0, 300).map((n) => ({ n, s: 'x'.repeat(n === 100 ? 3000 : 30) })));
  await bench.drained(table);
  expect(server.numbers).toEqual(numbers(0, 300).filter((n) => n !== 100));
  expect(await bench.reasons(table)).toEqual([expect.stringContaining('413')]);
});

it.each<[status: number, words: string, headers?: Record<string, string>]>([
  [400, 'database is required'],
  [400, 'partial write: field type conflict'],
  [422, 'table limit reached'],
  [403, 'forbidden'],
  [404, 'bucket not found'],
  [500, 'retention policy not found'],
  [200, 'please log in'],
  [302, 'moved', { location: '/login' }],
])('keeps its backlog while every answer is %d %s, and says why', async (status, words, headers = {}) => {
  const { server, table, send } = await standIn(2);
  server.fault = () => [503];
  // Rows that never reach the server prove nothing about it.
  await send(numbers(0, 220).map((n) => (n % 11 === 10 ? {} : { n })));
  server.fault = () => [status, words, headers];
  const before = server.requests.length;
  await until(
    () =>
      bench.problemOf(table)?.includes(words) &&
      server.requests.length > before + ([400, 422].includes(status) ? 40 : 1),
  );
  server.fault = null;
  await bench.drained(table);
  expect([server.numbers, await bench.reasons(table)]).toEqual([numbers(0, 220).filter((n) => n % 11 !== 10), []]);
  expect([bench.total('skipped', table), bench.logged('TAB-EMPTY', table).length]).toEqual([20, 1]);
});

const LINES = ['m v=1 30', 'm v=2 -5', 'm v=3 20'];
const listing = (...numbers: number[]): object => ({
  error: 'partial write of line protocol occurred',
  data: numbers.map((line_number) => ({ line_number, error_message: 'bad' })),
});
const EXPIRED =
  'failure writing points to database: partial write: dropped 2 points outside retention policy of duration 1h';

it.each<[object, number[] | undefined]>([
  [{ error: 'partial write: points beyond retention policy dropped=1' }, [1]],
  [{ message: `${EXPIRED} - oldest point m dropped=2 for database: d` }, [1, 2]],
  [{ message: `${EXPIRED} and 1 points outside write window dropped=3` }, undefined],
  [{ error: 'partial write: points beyond retention policy dropped=4' }, undefined],
  [{ error: "partial write: unable to parse 'm v=3 20': invalid dropped=0" }, [2]],
  [{ message: "unable to parse 'm v=3 20': invalid" }, undefined],
  [listing(1, 3), [0, 2]],
  [listing(1, 2, 3), undefined],
  [listing(4), undefined],
])('believes of the answer %j that only the lines %j are refused', (answer, lines) => {
  const refused = new InfluxAnswer(Buffer.from(JSON.stringify(answer))).refused(LINES);
  expect(refused === null ? undefined : [...refused.keys()]).toEqual(lines);
});

it('reads the type that version 3 expects', () => {
  const error_message = "invalid column type for column 'v', expected iox::column_type::field::uinteger, got another";
  const answer = new InfluxAnswer(Buffer.from(JSON.stringify({ error: 'parsing failed', data: { error_message } })));
  expect([...answer.conflicts()]).toEqual([['v', 'unsigned']]);
});

it('puts the tag beside `topic` if version 3 has that as a field', async () => {
  const { server, table, conf } = await standIn(3, undefined, 'topic = topic');
  const conflict = "invalid column type for column 'topic', expected iox::column_type::field::string, got another";
  server.fault = () => (server.requests.at(-1)?.lines[0]?.includes(',topic=') ? [400, conflict] : null);
  await bench.use(
    conf.replace(`from = "${table}"`, 'from = "plug/+", window = 1s').replace('= topic', '= topic, n = count'),
  );
  for (const topic of ['plug/a', 'plug/b']) await bench.send(topic, ['1']);
  await until(() => server.points.size === 2);
  expect([...server.points].map(([series, fields]) => `${series.split(' ')[0]} ${fields}`).sort()).toEqual(
    ['a', 'b'].map((plug) => `${table},topic_tag=plug/${plug} topic="plug/${plug}",n=1`),
  );
});

it.each([
  [2, '/api/v2/write?org=o&bucket=plant'],
  [3, '/api/v3/write_lp?db=plant&precision=nanosecond'],
] as const)('writes to version %d at %s', async (version, url) => {
  const { server, table, send } = await standIn(version, undefined, 'n = "payload.n", time = "payload.n"');
  await send([{ n: 3600 }]);
  await bench.drained(table);
  expect(server.requests.at(-1)).toMatchObject({ url, lines: [`${table} n=3600 3600000000000`] });
});

it('puts a number beside its field if a server refuses it there without naming the field', async () => {
  const { server, table, send } = await standIn(2);
  server.fault = () => (server.requests.at(-1)?.lines.some((line) => /,v=\d/.test(line)) ? [400, 'cast error'] : null);
  await send([
    { n: 1, v: 'error' },
    { n: 2, v: 5 },
  ]);
  await bench.drained(table);
  expect([[...server.points.values()], await bench.reasons(table)]).toEqual([['n=1,v="error"', 'n=2,v_number=5'], []]);
});

it('obeys Retry-After', async () => {
  const { server, table } = await standIn(2);
  server.fault = () => (server.requests.length === 2 ? [429, 'slow down', { 'retry-after': '1' }] : null);
  await bench.send(table, readings(0, 5));
  await bench.drained(table);
  expect(server.requests[2].atMs - server.requests[1].atMs).toBeGreaterThan(990);
  expect(server.numbers).toEqual(numbers(0, 5));
});

it('repeats a point with the same time after a lost answer, even if the clock is set meanwhile', async () => {
  const { server, table } = await standIn(2);
  onTestFinished(() => void (bench.clock.aheadMs = 0));
  server.fault = () => 'lost';
  await bench.send(table, readings(0, 1));
  await until(() => bench.total('failures', table) > 0);
  bench.clock.aheadMs = 3_600_000;
  await bench.send(table, readings(1, 2));
  const failures = bench.total('failures', table);
  await until(() => bench.total('failures', table) > failures + 1);
  server.fault = null;
  await bench.drained(table);
  expect(server.numbers).toEqual([0, 1]);
});

it('reads a changed token from its file, and never shows it', async () => {
  const file = join(tempFolder(), 'token');
  writeFileSync(file, 'wrong-s3cret\n');
  const { server, table, conf } = await standIn(2, `password_file = "${file}"`);
  expect(await until(() => bench.problemOf(table))).toMatch(/401: unauthorized access/);
  expect(await examine(conf)).toMatchObject([{ state: 'fail', text: expect.stringContaining('401') }]);
  await bench.send(table, readings(0, 3));
  writeFileSync(file, `${TOKEN}\n\n`);
  await bench.drained(table);
  expect(server.numbers).toEqual([0, 1, 2]);
  expect(await examine(conf)).toMatchObject([{ state: 'ok' }]);
  expect(await examine(conf.replace('=plant', '=typo'))).toMatchObject([{ state: 'fail' }]);
  expect(JSON.stringify(bench.messages)).not.toContain('s3cret');
});

it('does not take the refusal of an empty write by version 3 for a fault, nor for a proof', async () => {
  const { server, table, conf } = await standIn(3);
  expect(await examine(conf)).toMatchObject([{ state: 'warn', text: expect.stringContaining('not checked') }]);
  expect([bench.problemOf(table), server.points.size]).toEqual([undefined, 0]);
});

it.each<[string, (target: string) => string]>([
  ['as it is', (target) => target],
  ['in HTML', (target) => target.replaceAll('&', '&amp;')],
  ['decoded', decodeURIComponent],
])('shows no password of its query if an error page repeats the request %s', async (_, quote) => {
  const server = await InfluxStandIn.start(2);
  onTestFinished(() => server.close());
  server.fault = () => [502, `Cannot POST ${quote(server.requests.at(-1)?.url ?? '')}`];
  const table = `t${++tables}`;
  await bench.use(tableConf(table, `url = "${server.url}&u=writer&p=hush%21", tags = []`));
  await until(() => bench.problemOf(table));
  expect(bench.problemOf(table)).toContain('Cannot POST');
  expect(JSON.stringify([bench.problemOf(table), bench.messages])).not.toContain('hush');
});
