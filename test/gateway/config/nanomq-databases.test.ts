// NanoMQ's database blocks, drawn by seed. 1.2.0 ignored them, so it is the judge: what it started with still starts.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { checkRules } from '../../../src/features/rules/part/part.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { createGateway } from '../../../src/gateway/gateway.ts';
import { check } from '../../../src/tools/cli/check.ts';
import { convert } from '../../../src/tools/cli/convert.ts';
import { TestClient } from '../../harness/client.ts';
import { tempFolder } from '../../harness/folders.ts';
import { testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { checkOut, hasCommit } from '../../upgrade/checkout.ts';

const RELEASE = '99712203';
const LISTENER = 'listeners.tcp.bind = "127.0.0.1:0"';
const ODD_NAMES = [
  '',
  ' a',
  'a b',
  'a.b',
  'a.b.c',
  '*',
  'é'.repeat(40),
  'x'.repeat(300),
  '__proto__',
  'a\0b',
  '\ud800',
];
const ODD_VALUES = ['null', '7', 'true', '[]', '{}', '[a, b]', '{ a = b }', '""', `"\${site.name}"`];

class DrawnFile {
  private readonly random: Random;
  private readonly folder: string;

  constructor(seed: number, folder: string) {
    this.random = new Random(seed);
    this.folder = folder;
  }

  text(): string {
    const around = ['', '', `persistence.path = "${this.folder}/store.db"`, 'broker.engine = aedes'];
    const own = ['', '', 'rules.sqlite_t { from = a, to = b }', 'bridges.mqtt.off.enable = false'];
    return [LISTENER, this.random.pick(around), this.random.pick(own), ...this.some(() => this.block())].join('\n');
  }

  private block(): string {
    const kind = this.random.pick(['sqlite', 'sqlite', 'mysql', 'postgresql', 'timescaledb']);
    const name = kind === 'sqlite' || this.isRare() ? '' : `.${JSON.stringify(this.either(['db', 'two'], ODD_NAMES))}`;
    const rules = this.value(`[${this.some(() => this.rule()).join(', ')}]`);
    const place = kind === 'sqlite' ? `path = ${this.path()}` : `conn = ${this.value(this.connection())}`;
    return `rules.${kind}${name} { enable = ${this.value('true')}, ${place}, rules = ${rules} }`;
  }

  private path(): string {
    const odd = ['store.db', '.', 'a/b/c.db', 'a\0b', 'x'.repeat(300)].map((name) => `${this.folder}/${name}`);
    return this.quoted(this.either([`${this.folder}/rows.db`], [':memory:', 'file:a.db', 'sqlite://a', ...odd]), []);
  }

  /** Nothing listens on these, and none is looked up. */
  private connection(): string {
    const host = this.either(['127.0.0.1:1'], ['127.0.0.1:99999', '127.0.0.1:x', '[::1]:1', this.folder]);
    const [user, password, database] = [0, 1, 2].map(() => this.quoted(this.either(['a', 'p@ss:/'], ODD_NAMES)));
    return `{ host = ${this.quoted(host, [])}, username = ${user}, password = ${password}, database = ${database} }`;
  }

  private rule(): string {
    const table = this.quoted(this.either(['t', 'T', 'u'], ODD_NAMES));
    return this.value(`{ table = ${table}, sql = ${this.quoted(this.statement())} }`);
  }

  private statement(): string {
    const column = (): string => {
      const alias = this.isRare() ? ` AS "${this.random.pick([...ODD_NAMES, 'time', 'Topic', 'RowId', 'ctid'])}"` : '';
      return this.field() + alias;
    };
    const columns = this.isRare() ? '*' : this.some(column).join(', ');
    const filters = this.some(() => `"${this.either(['#', 'a/+'], ['', 'a/#/b', 'a+', '$share/g/a', 'nng:x', '\0'])}"`);
    const comparison = (): string => {
      const literal = this.either(['1', "'1'"], ['true', 'null', '1.5', '1e999', '9'.repeat(30), "'\ud800'", 'x']);
      return `${this.field()} ${this.random.pick(['=', '!=', '<', '>='])} ${literal}`;
    };
    const deep = `${'('.repeat(60)}qos = 1${')'.repeat(60)}`;
    const condition = this.either([this.some(comparison).join(' AND ')], [deep, `${'qos = 1 OR '.repeat(300)}qos = 2`]);
    return `SELECT ${columns} FROM ${filters.join(', ')}${this.random.below(2) === 0 ? '' : ` WHERE ${condition}`}`;
  }

  private field(): string {
    const odd = ['payload.job_id', 'payload.xmin', 'payload.TOPIC', 'payload.__proto__', 'id', 'password', 'nothing'];
    return this.either(['topic', 'qos', 'clientid', 'username', 'timestamp', 'payload', 'payload.a.b'], odd);
  }

  private quoted(text: string, others = ODD_VALUES): string {
    return this.value(JSON.stringify(text), others);
  }

  private value(usual: string, others = ODD_VALUES): string {
    return others.length > 0 && this.random.below(30) === 0 ? this.random.pick(others) : usual;
  }

  private either(usual: readonly string[], odd: readonly string[]): string {
    return this.random.pick(this.isRare() ? odd : usual);
  }

  private isRare(): boolean {
    return this.random.below(6) === 0;
  }

  private some(draw: () => string): string[] {
    return Array.from({ length: 1 + this.random.below(3) }, draw);
  }
}

async function start(load: typeof loadConfig, create: typeof createGateway, file: string): Promise<void> {
  const read = () => load({ file, env: {} });
  const gateway = create(read(), { log: () => {}, clock: systemClock, load: read, relog: () => {} });
  await gateway.start().finally(() => gateway.stop(0));
}

test.skipIf(!hasCommit(RELEASE))(
  `what ${RELEASE} started with starts, and converts (needs the history)`,
  { timeout: 1_800_000 },
  async () => {
    const { tree, remove } = await checkOut(RELEASE);
    onTestFinished(remove);
    const [old, oldGateway] = await Promise.all(
      ['config/load', 'gateway/gateway'].map((name) => import(join(tree, `src/${name}.ts`))),
    );
    const seen = { written: 0, skipped: 0 };
    const [first, count] = [Number(process.env.SEED ?? 1) * 100_000, rounds(40, 500)];
    for (let seed = first; seed < first + count; seed++) {
      const cwd = tempFolder();
      const file = join(cwd, 'nanomq.conf');
      writeFileSync(file, new DrawnFile(seed, cwd).text());
      const about = `seed ${seed}:\n${readFileSync(file, 'utf8')}`;
      const isAccepted = await start(old.loadConfig, oldGateway.createGateway, file).then(
        () => true,
        () => false,
      );
      if (!isAccepted) continue;
      await expect(start(loadConfig, createGateway, file), about).resolves.toBeUndefined();
      const [io, place] = [fakeIo(), { env: {}, cwd }];
      await expect(check({ config: file }, io, place), about).resolves.toBe(0);
      const skips = io.stderr.text().match(/(?<=^\S+): .*; so no rows are written/gm) ?? [];
      for (const line of skips) expect(line, about).toMatch(/^: rules\.(sqlite|mysql|postgresql|timescaledb)\./);
      const { rules } = await checkRules(loadConfig({ file }).config);
      expect(() => convert({ file, output: 'new.conf' }, fakeIo(), place), about).not.toThrow();
      const converted = await checkRules(loadConfig({ file: 'new.conf', cwd }).config);
      expect(
        converted.rules.map(({ name }) => name),
        about,
      ).toEqual(rules.map(({ name }) => name));
      if (rules.some(({ toTable }) => toTable !== '')) seen.written++;
      if (skips.length > 0) seen.skipped++;
    }
    expect(Math.min(seen.written, seen.skipped)).toBeGreaterThan(count / 5);
  },
);

test.for([
  ['SELECT payload.job_id FROM "a"', /rules\.sqlite\.rules\[0\]\.sql: the column job_id/],
  ['SELECT topic FROM "a" WHERE qos = \'1\'', /rules\.sqlite\.rules\[0\]\.sql: .*int == string/],
  ['SELECT topic FROM "a/#/b"', /rules\.sqlite\.rules\[0\]\.sql: .*topic filter/],
] as const)('%s is skipped with one warning, and the next rule writes its rows', async ([sql, warning]) => {
  const rules = [sql, 'SELECT topic FROM "a"'].map((one) => `{ table = t, sql = ${JSON.stringify(one)} }`);
  const text = `${LISTENER}\nrules.sqlite { enable = true, path = "${tempFolder()}/t.db", rules = [${rules}] }`;
  const made = await testGateway(text);
  onTestFinished(() => made.stop());
  const io = fakeIo();
  await check({ config: 'test.conf' }, io, { env: {}, cwd: made.folder });
  expect(io.stderr.text().match(/.*no rows.*/g)).toEqual([expect.stringMatching(warning)]);
  // The command logs the warnings of the file itself.
  const logged = [...loadConfig({ file: 'test.conf', cwd: made.folder }).warnings, ...made.messages];
  expect(JSON.stringify(logged).match(/no rows/g)).toHaveLength(1);
  const device = new TestClient(made.port);
  await device.connect('device');
  await device.publish('a', '{}');
  await device.end();
  await expect.poll(() => made.gateway.metrics.value('tidegate_table_rows_total', { table: 'sqlite_t' })).toBe(1);
});

test('a path that is no file skips its block with one warning, but a key of our own is still an error', () => {
  const rules = ['t', 'u', 'u'].map((table) => `{ table = ${table}, sql = "SELECT topic FROM \\"a\\"" }`);
  const load = (path: string, more = '') =>
    loadConfig({
      text: { text: `rules.sqlite { enable = on, path = "${path}", rules = [${rules}] }\n${more}`, dialect: 'hocon' },
    });
  const { config, warnings } = load(':memory:');
  expect(config).toMatchObject({ tables: [], rules: [] });
  expect(warnings.filter(({ key }) => key !== 'defaults')).toMatchObject([{ key: 'rules.sqlite.path' }]);
  expect(() => load('t.db', 'tables.sqlite_t.keep_rows = many')).toThrow('tables.sqlite_t.keep_rows');
  expect(() => load(':memory:', 'mqtt.max_qos = 7')).toThrow(/^[^\n]*mqtt.max_qos[^\n]*$/);
});

test("rules.option of NanoMQ's old samples is a warning, unless it is a rule", () => {
  const load = (text: string) => loadConfig({ text: { text, dialect: 'hocon' } });
  for (const value of ['ON', 'OFF'])
    expect(load(`rules.option = ${value}`).warnings).toMatchObject([{ key: 'rules.option' }]);
  expect(load('rules.option { from = a, to = b }').config.rules).toMatchObject([{ name: 'option' }]);
  const rule = (enable: boolean) => `{ enable = ${enable}, topic = ${enable}-topic, sql = "SELECT qos FROM \\"a\\"" }`;
  const sample = (enable: boolean) =>
    load(`mqtt.session.keepalive_backoff = 1250, rules.option = OFF
      rules.repub { enable = ${enable}, rules = [${rule(false)}, ${rule(true)}] }`);
  expect(sample(false).config).toMatchObject({ rules: [], mqtt: { keepaliveMultiplier: 1.25 } });
  expect(sample(true).config.rules).toMatchObject([{ to: 'true-topic' }]);
  expect(sample(true).warnings.map(({ key }) => key)).toEqual(['defaults', 'rules.option']);
});
