// The keys of tables, the rules that write to them, and NanoMQ's blocks for databases.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { sectionsOf } from '../../../src/features/standby/part/comparison.ts';
import { KeptFiles } from '../../../src/gateway/changes/saved.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { formatProblem } from '../../../src/gateway/config/problem.ts';
import { ROOT } from '../../../src/gateway/config/schema/schema.ts';
import { withUnits } from '../../../src/gateway/config/schema/units.ts';
import { convert } from '../../../src/tools/cli/convert.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';

const load = (text: string, dialect: 'hocon' | 'toml' = 'hocon') => loadConfig({ text: { text, dialect }, env: {} });
const warningsOf = (text: string): string => load(text).warnings.map(formatProblem).join('\n');
const rule = (keys: string): string => `tables.t.path = t.db\nrules.r { from = a, to_table = t, ${keys} }`;
const influx = (keys: string, set = 'device = topic'): string =>
  `tables.t { url = "http://h/write?db=d", tags = [], ${keys} }\nrules.r { from = a, to_table = t, set { ${set} } }`;

it.each([
  ['tables.t {}', /tables.t.path: is missing/],
  ['tables.t { path = t.db, url = "postgres://h/d" }', /cannot be combined with path/],
  ['tables.t.path = "postgres://h/d"', /a server goes into url/],
  ['tables.t.path = ":memory:"', /path of a file/],
  ['tables.t.url = "t.db"', /an SQLite file goes into path/],
  ['tables.t.url = "postgres://h/d?nonsense=1"', /not a connection parameter/],
  ['tables.t { url = "postgres://h/d", table = "a.b.c" }', /schema.table/],
  ['tables."a b".path = t.db', /its name may contain/],
  ['persistence.path = data/t.db\ntables.t.path = "./data/../data/t.db"', /database of the gateway itself/],
  ['tables.readings.path = t.db\nrules.r { from = a, to_table = reading }', /no such table; did you mean "readings"/],
  [rule('set { "*" = payload }'), /a device must not change its columns/],
  [rule('set { Job_Id = topic }'), /job_id is filled by the gateway/],
  [rule('set { a = topic, A = topic }'), /is there twice/],
  [rule(`set { ${'é'.repeat(32)} = topic }`), /1 to 63 bytes/],
  [rule('to = b'), /rules.r.to: cannot be combined with to_table/],
  [`${rule('set { xmin = topic }')}\ntables.t { path = null, url = "postgres://h/d" }`, /belongs to PostgreSQL/],
  [`${rule('set { a = topic }')}\ntables.t.key = device`, /rules.r.set: lacks the column "device"/],
  ['tables.t { path = t.db, key = [a, A] }', /key: the column "A" is there twice/],
  ['tables.t { url = "http://h/write", tags = [] }', /whole write URL/],
  ['tables.t { url = "http://h/write?db=d&precision=s", tags = [] }', /remove precision/],
  ['tables.t.url = "http://h/write?db=d"', /tags: is missing/],
  [influx('keep = 1d'), /keep: does not work with InfluxDB/],
  [influx('keep_rows = 5'), /keep_rows: does not work with InfluxDB/],
  [influx('key = device'), /key: does not work with InfluxDB/],
  [influx('ssl.cacertfile = ca.pem'), /must begin with https/],
  [influx('tags = time'), /time cannot be a tag/],
  [influx('tags = Device'), /no rule sets the column "Device"/],
  [influx('table = "#a"'), /cannot begin with _ or #/],
  [influx('table = "a\\nb"'), /line break/],
  [influx('', '_field = topic'), /rules.r.set: "_field"/],
  [influx('', '"a\\"b" = topic'), /rules.r.set: .*nor contain/],
])('refuses %s', (text, message) => {
  expect(() => load(text)).toThrow(message);
});

it('keeps an empty list of tags, and shows the new keys only where they are set', () => {
  expect(load(influx('')).tree.tables).toMatchObject({ t: { tags: [] } });
  expect(JSON.stringify(load(rule('')).tree.tables)).not.toMatch(/"(tags|key)"/);
  expect(warningsOf('tables.t { path = t.db, tags = a }')).toMatch(/tags.*no effect/);
});

it('shows no password', () => {
  const { masked } = load('tables.a.url = "postgres://u:s3cret@h/d"');
  const other = load('tables.a { url = "postgres://u@h/d", password = s3cret }').masked;
  expect(JSON.stringify([masked.tables, other.tables])).not.toContain('cret');
});

it('is compared with a standby', () => {
  expect(sectionsOf(load('tables.t.path = t.db')).tables).not.toBe(sectionsOf(load('')).tables);
});

const NANOMQ = (enable: string): string => `
rules.sqlite { ${enable}, path = "rows.db", rules = [
  { table = Broker, sql = "SELECT payload.x.y as y, payload FROM \\"#\\" WHERE y > 10" }
  { table = Broker, sql = "SELECT * FROM \\"abc\\"" }
] }
rules.timescaledb.db { ${enable}, conn { host = "::1", username = "a@b", password = "s3cret", database = d }
  rules = [ { table = Broker, sql = "SELECT timestamp, topic AS Place FROM \\"abc\\"" } ] }`;

it("leaves NanoMQ's blocks a warning without enable = true", () => {
  const text = NANOMQ('x = 1');
  expect(load(text).config).toMatchObject({ tables: [], rules: [] });
  expect(warningsOf(text).match(/without enable = true/g)).toHaveLength(2);
  expect(warningsOf('rules.mysql { enable = true, name = x }')).toContain('in a block rules.mysql.NAME');
});

it("makes tables and rules of NanoMQ's blocks, and so does convert", () => {
  const text = `${NANOMQ('enable = true')}\ntables.sqlite_Broker.keep_rows = 5`;
  const { config, masked } = load(text);
  expect(config.tables).toMatchObject([
    { name: 'sqlite_Broker', table: 'Broker', path: 'rows.db', keepRows: 5 },
    { name: 'timescaledb_db_broker', table: 'broker', url: 'postgres://a%40b@[::1]/d', password: 's3cret' },
  ]);
  expect(config.rules.map(({ set }) => Object.fromEntries(set))).toEqual([
    { y: 'payload["x"]["y"]', payload: 'rawPayload' },
    {
      qos: 'qos',
      topic: 'topic',
      clientid: 'clientId',
      username: 'username',
      timestamp: 'int(now)',
      payload: 'rawPayload',
    },
    { timestamp: 'now', place: 'topic' },
  ]);
  expect(JSON.stringify(masked)).not.toContain('s3cret');
  const [cwd, io] = [tempFolder(), fakeIo()];
  writeFileSync(join(cwd, 'nanomq.conf'), text);
  expect(convert({ file: 'nanomq.conf' }, io, { env: {}, cwd })).toBe(0);
  expect(io.stdout.text()).not.toContain('SELECT');
  const converted = load(io.stdout.text(), 'toml').masked;
  expect([converted.tables, converted.rules]).toEqual([masked.tables, masked.rules]);
});

it('takes a block with to_table for a rule, whatever its name', () => {
  const text = 'tables.t.path = t.db\nrules.sqlite { from = a, to_table = t }';
  expect(load(text).config.rules).toMatchObject([{ name: 'sqlite', toTable: 't' }]);
  expect(warningsOf(text)).toBe('');
});

it("starts with what NanoMQ's old files have beside enable = true, and writes no rule that is off", () => {
  const block = (path: string, item: string): string =>
    `rules.sqlite { enable = true, ${path} rules = [{ table = t, sql = "SELECT topic FROM \\"a\\"", ${item} }] }`;
  expect(load(block('path = t.db,', 'enable = false')).config).toMatchObject({ tables: [], rules: [] });
  expect(load(block('', 'enable = true')).config).toMatchObject({ tables: [], rules: [] });
  expect(warningsOf(block('', 'enable = true'))).toContain('rules.sqlite.path: is missing, so no rows are written');
  expect(warningsOf('rules.sqlite { enable = true, path = t.db }')).toContain('rules.sqlite.rules: is missing');
  const foreign = block('path = t.db,', 'enable = true').replace('SELECT', 'SELEKT');
  expect(load(foreign).config).toMatchObject({ tables: [], rules: [] });
  expect(warningsOf(foreign)).toMatch(/rules\[0\].sql: .*this rule writes no rows/);
  const secret = block('path = t.db,', 'enable = true').replace('topic', 'password, id, topic');
  expect(Object.fromEntries(load(secret).config.rules[0].set)).toEqual({
    password: 'null',
    id: 'null',
    topic: 'topic',
  });
  expect(warningsOf(secret)).toMatch(/never leave the gateway, so it is NULL/);
});

it('keep needs a unit, since 90 seconds in place of 90 days would empty the table', () => {
  const keepMs = (value: string): number =>
    loadConfig({ text: { text: `tables.t { path = t.db, keep = ${value} }`, dialect: 'hocon' } }).config.tables[0]
      .keepMs;
  expect(['0', '90s', '90d'].map(keepMs)).toEqual([0, 90_000, 90 * 86_400_000]);
  expect(() => keepMs('90')).toThrow(/keep.*a duration such as/);
  const days = ['90 days', '2 weeks', '6 months', '6mo', '1 year', '10y'].map((text) => keepMs(text) / 86_400_000);
  expect(days).toEqual([90, 14, 186, 186, 366, 3660]);
});

it.each(['tables.t { path = t.db, keep = {} }', 'record { topics = ["#"], path = r.db, keep = {} }'])(
  '%s refuses a bare m, and is never written with one',
  (block) => {
    const read = (text: string) => loadConfig({ text: { text, dialect: 'hocon' } });
    expect(() => read(block.replace('{}', '6m'))).toThrow(/6 months.*ambiguous/);
    const written = JSON.stringify(withUnits(ROOT, read(block.replace('{}', '6 minutes')).tree, true));
    expect(written).toContain('"keep":"6min"');
    expect(() => read(block.replace('{}', '6min'))).not.toThrow();
  },
);

it('reads a bare m that 1.4.0 has kept as minutes, and still refuses one in a new change', () => {
  const folder = tempFolder();
  const [file, keptFile] = [join(folder, 'main.conf'), join(folder, 'tidegate.d/50-console.conf')];
  const kept = (keep: string): string => `tables {\n  t {\n    keep = "${keep}"\n  }\n}\n`;
  mkdirSync(join(folder, 'tidegate.d'));
  writeFileSync(file, 'tables.t.path = t.db');
  writeFileSync(keptFile, `${kept('30m')}record.keep = 5m`);
  writeFileSync(join(folder, 'tidegate.d/.previous.json'), JSON.stringify({ unproven: { inForce: kept('45m') } }));
  const loaded = loadConfig({ file });
  expect(loaded.warnings.map(formatProblem).join('\n')).toMatch(/50-console.conf:3:.*tables.t.keep.*minutes/);
  expect([loaded.config.tables[0].keepMs, loaded.config.record.keepMs]).toEqual([1_800_000, 300_000]);
  expect(loadConfig({ file, kept: kept('45m') }).config.tables[0].keepMs).toBe(2_700_000);
  expect(() => loadConfig({ file, kept: kept('6m') })).toThrow(/ambiguous/);
  const standIn = { digest: '', configuration: { tables: { t: { path: 't.db', keep: '90m' } } } };
  expect(new KeptFiles(keptFile).load(standIn, loaded).config.tables[0].keepMs).toBe(5_400_000);
});
