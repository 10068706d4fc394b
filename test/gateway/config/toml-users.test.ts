// TOML is served as HOCON is: the drafts of `init`, the manual's examples, the editors' schema and type, and advice.
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, renameSync } from 'node:fs';
import path from 'node:path';
import { parse } from '@iarna/toml';
import { Ajv } from 'ajv';
import { describe, expect, test } from 'vitest';
import { configDeclaration, configSchema } from '../../../scripts/docs/editors.ts';
import { exampleInToml, inItsBlock } from '../../../scripts/site/dialects.ts';
import { loadConfig, treeOf } from '../../../src/gateway/config/load.ts';
import { formatProblem } from '../../../src/gateway/config/problem.ts';
import { ROOT_FIELDS } from '../../../src/gateway/config/schema/schema.ts';
import { writeToml } from '../../../src/gateway/config/text/write.ts';
import { convert } from '../../../src/tools/cli/convert.ts';
import { DRAFTS, KINDS } from '../../../src/tools/cli/init/drafts.ts';
import { init } from '../../../src/tools/cli/init/init.ts';
import { config, load, problems } from '../../harness/config-files.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';

const ROOT = path.join(import.meta.dirname, '../../..');
const TOML = { ext: 'toml' };
const PUB = '[bridges.nng.pub.o]\nenable = true\npub_url = "inproc://a"\n';
const validate = new Ajv({ allowUnionTypes: true, code: { optimize: false } }).compile(configSchema());
const marksOf = (toml: string) => (validate(parse(toml)) ? [] : validate.errors);
const plainOf = (toml: string): unknown => JSON.parse(JSON.stringify(parse(toml)));
const converted = (text: string): string =>
  writeToml(treeOf({ text, dialect: 'hocon' }, '', (name) => `\${${name}}`, [], []));

function filesIn(name: string, ending: RegExp): string[] {
  const names = readdirSync(path.join(ROOT, name), { recursive: true, encoding: 'utf8' });
  return names.filter((one) => ending.test(one)).map((one) => path.join(ROOT, name, one));
}

function draftOf(kind: string): string {
  const cwd = tempFolder();
  init({ kind, output: 'a.toml' }, fakeIo(), cwd);
  return readFileSync(path.join(cwd, 'a.toml'), 'utf8');
}

describe('a draft in TOML', () => {
  test.each(KINDS)('%s means what it does in HOCON, with its comments', (kind) => {
    const [toml, hocon] = [draftOf(kind), DRAFTS[kind].text];
    const { tree, warnings: warned } = load(toml, TOML);
    const others = warned.filter(({ key }) => key !== 'http_server.users');
    expect([tree, others, marksOf(toml)]).toEqual([load(hocon).tree, [], []]);
    expect(toml).toMatch(/^#:schema file:.*\/tidegate\.schema\.json\n/);
    for (const [comment] of hocon.matchAll(/# [A-Z].{20}/g)) expect(toml).toContain(comment);
    const switchedOn = toml.replace(/^# (?=\[|[a-z_.]+ = )/gm, '');
    expect(load(switchedOn, TOML).tree).toEqual(load(hocon.replace(/# (?=[a-z_.]+ +[={][^$\n]*$)/gm, '')).tree);
  });

  test('names variables that work', () => {
    const toml = draftOf('central');
    const env = Object.fromEntries([...toml.matchAll(/TIDEGATE__\w+/g)].map(([name]) => [name, 'x']));
    expect(config(toml, { ...TOML, env }).bridges.mqtt[0]).toMatchObject({ username: 'x', password: 'x' });
  });

  test('is not written under a name that is read as HOCON', () => {
    expect(() => init({ kind: 'local', to: 'toml', output: 'a.conf' }, fakeIo(), tempFolder())).toThrow('*.toml');
  });
});

test('each example of the manual is the same in TOML, and fits the schema', () => {
  const pages = [path.join(ROOT, 'README.md'), ...filesIn('docs', /\.md$/)].map((file) => readFileSync(file, 'utf8'));
  const blocks = [...pages.join('\n').matchAll(/^```hocon\n([\s\S]*?)^```$/gm)];
  expect(blocks.length).toBeGreaterThan(50);
  for (const [, hocon] of blocks) {
    const toml = exampleInToml(hocon);
    if (!toml.includes('TIDEGATE__')) expect(plainOf(toml), hocon).toEqual(plainOf(converted(inItsBlock(hocon))));
    expect(marksOf(toml), toml).toEqual([]);
  }
});

describe('editors', () => {
  const MISTAKES = [
    'mqtt.max_packet_sise = 1',
    'listeners.tcp.bnd = "a:1"',
    'listeners.tcp.second.bind = 1883',
    'http_server.port = "eighty"',
    'log.level = "loud"',
    'rules.a.form = "a"',
    'auth.acl.rules = [{ username = "a" }]',
    'bridges.nng.pub.o.forwards.local_topic = "a"',
  ];

  test('accept every shipped file', () => {
    for (const file of [
      ...filesIn('etc/examples', /\.(?:conf|toml)$/),
      ...filesIn('etc', /^(?:\w+\/)?tidegate\.(?:reference\.)?(?:conf|toml)$/),
    ])
      expect(marksOf(writeToml(treeOf(file, '', () => 'x', [], []))), file).toEqual([]);
  });

  test.each(MISTAKES)('mark %s', (line) => expect(marksOf(line)).not.toEqual([]));

  test.each([
    ['ipc_mode = 0o660', true],
    ['ipc_mode = 0o1660', false],
    ['ipc_group = 100', true],
    ['send_buffer = "1.5MB"', true],
    ['forwards = [{ local_topic = "a", qos = 3 }]', false],
    ['forwards = [{ enable = false }]', true],
    ['forwards = [{ enable = true }]', false],
  ])('agree with check on %s', (line, isValid) => {
    expect(validate(parse(PUB + line))).toBe(isValid);
    if (isValid) expect(() => load(PUB + line, TOML)).not.toThrow();
    else expect(problems(PUB + line, TOML)).toHaveLength(1);
  });

  test('get descriptions and defaults', () => {
    const { properties = {} } = configSchema();
    expect(Object.keys(properties)).toEqual(Object.keys(ROOT_FIELDS));
    expect(properties.http_server.properties?.port).toMatchObject({
      default: 8081,
      description: expect.stringContaining('Port'),
    });
  });

  test('get a type that takes the drafts and none of the mistakes', () => {
    const use = (toml: string): string => `use(${JSON.stringify(parse(toml))} satisfies GatewayConfig);`;
    const program = [
      "import type { GatewayConfig } from './config.js';",
      'declare function use(tree: Readonly<Record<string, unknown>>): void;',
      ...[...KINDS.map(draftOf), 'listeners.tcp = { bind = "a:1", second.bind = "a:2" }'].map(use),
      ...MISTAKES.map((line) => `// @ts-expect-error\n${use(line)}`),
    ];
    const cwd = tempFolder({ 'config.d.ts': configDeclaration(), 'a.ts': program.join('\n') });
    const words = ['--strict', '--noEmit', '--lib', 'es5', 'a.ts'];
    const { stdout, status } = spawnSync(path.join(ROOT, 'node_modules/.bin/tsc'), words, { cwd, encoding: 'utf8' });
    expect([stdout, status]).toEqual(['', 0]);
  });
});

describe('advice in TOML', () => {
  test.each([
    ['[mqtt]\nmax_packet_size = 1MB', 'write max_packet_size = "1MB"'],
    ['a = { b = 1, c = 1.5 s } # why', 'write c = "1.5 s"'],
    ['level = info', 'write level = "..."'],
    ['bind = 127.0.0.1:1883', 'needs quotes'],
    ['pub_url = ipc:///tmp/a', 'needs quotes'],
    ['local_topic = sensor/#', 'needs quotes'],
    ['ipc_mode = 0660', 'needs quotes'],
    ['password = hunter2', 'write password = "..."'],
    ['password = 1234s', 'write password = "..."'],
    ['[auth.password]\nann = 1234s', 'write ann = "..."'],
    ['locked = [plugins]', 'in a list needs quotes'],
    ['enable = on', 'true or false'],
    ['enable = True', 'true or false'],
    ['a = null', 'leave the key out'],
    [`password = \${PASSWORD}`, 'TIDEGATE__'],
    ['listeners.tcp { bind = "a:1" }', '[section]'],
    ['a = {\nb = 1\n}', 'must end on its line'],
    ['a = [\n{ b = 1 }\n{ b = 2 }\n]', 'commas'],
    ['a = 1, b = 2', 'a line of its own'],
    ['port: 1', 'key = value'],
    ['// note', 'begins with #'],
    ['include "a.toml"', 'tidegate.d'],
    ['ops@example.org = "a"', 'needs quotes'],
    ['[http_server.users.ops@example]', 'needs quotes'],
    ['path = "C:\\data"', 'single quotes'],
    ['[log]\n[log]\n', 'may appear once'],
    [`${PUB}[bridges.nng.pub.o.forwards]\nlocal_topic = "a"`, 'write [[bridges.nng.pub.o.forwards]]'],
    ['[[listeners.tcp]]', 'single brackets'],
    ['[[rules]]', '[rules.NAME]'],
    ['[bridges.nng.pub]\nenable = true', '[bridges.nng.pub.NAME]'],
    [`${PUB}plugins = "a.mjs"`, 'above the first'],
  ])('%j: %s', (text, advice) => expect(problems(text, TOML).join()).toContain(advice));

  test('names the variable for a secret, or a drop-in where no variable reaches', () => {
    const [plain, dotted] = problems(`[auth.password]\nann = "\${A}"\n"b.c" = "\${B}"`, TOML);
    expect(plain).toContain('TIDEGATE__auth__password__ann_FILE');
    expect(dotted).toContain('tidegate.d/NAME.conf');
  });

  test('quotes the words of a setting, also for the text of a program', () => {
    const text = `${PUB}forwards = [{ local_topic = "a", metadata = true }]`;
    expect(
      loadConfig({ text: { text, dialect: 'toml' } })
        .warnings.map(formatProblem)
        .join(),
    ).toContain('payload = "json"');
  });

  test('an octal number is the permissions that it looks like', () => {
    expect(config('[listeners.unix]\npath = "/a"\nmode = 0o660', TOML).listeners[0].mode).toBe('0660');
  });

  test('a drop-in is not read, and its warning has a command that works on a part of a block', () => {
    const main = `${PUB}forwards = [{ local_topic = "a" }]`;
    const cwd = tempFolder({ 'tidegate.toml': main, 'tidegate.d/10-x.toml': 'bridges.nng.pub.o.enable = false' });
    const before = loadConfig({ cwd });
    const [, file = '', output] = /tidegate convert (\S+) -o (\S+)/.exec(before.warnings[0].message) ?? [];
    convert({ file, output }, fakeIo(), { cwd, env: {} });
    renameSync(file, `${file}.old`);
    const after = loadConfig({ cwd });
    expect([before, after].map((one) => one.config.bridges.nng.pub[0].enable)).toEqual([true, false]);
    expect(after.warnings).toEqual([]);
  });

  test('a drop-in whose ending is in capitals is named', () => {
    const cwd = tempFolder({ 'tidegate.toml': '', 'tidegate.d/a.CONF': '', 'tidegate.d/b.conf': '' });
    expect(loadConfig({ cwd }).warnings).toMatchObject([{ message: expect.stringContaining('rename it to a.conf') }]);
  });

  test('a tidegate.toml beside the tidegate.conf in force is named', () => {
    const cwd = tempFolder({ 'tidegate.toml': '', 'tidegate.conf': '' });
    expect(loadConfig({ cwd }).warnings.map(formatProblem).join()).toContain('tidegate.toml: not read');
  });
});
