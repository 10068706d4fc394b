// However a configuration is spread over braces, includes, drop-ins and kept changes, it means what its lines say in
// their order. The expected values follow lightbend/config, the reference implementation of HOCON.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: ${...} is HOCON here
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { loadWithSource } from '../../../src/gateway/config/load.ts';
import { type Node, nodeAt } from '../../../src/gateway/config/text/node.ts';
import { config, load, problems, warnings } from '../../harness/config-files.ts';
import { tempFolder } from '../../harness/folders.ts';
import { rounds } from '../../harness/rounds.ts';

type Value = null | number | number[] | { [name: string]: Value };

/** An assignment, and how it is written. */
interface Line {
  readonly path: readonly string[];
  readonly value: Value;
  /** What begins before it: nothing, an include, the next drop-in, or the end of the include. */
  readonly cut: 'none' | 'include' | 'drop-in' | 'back';
  /** Whether it shares the braces of its first name with the line before. */
  readonly inBraces: boolean;
}

const isBlock = (value: Value | undefined): value is Record<string, Value> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** The model: a block is merged into a block, and anything else takes the place of what was there. */
function assigned(old: Value | undefined, [name, ...rest]: readonly string[], value: Value): Value {
  const block = isBlock(old) ? old : {};
  if (name !== undefined) return { ...block, [name]: assigned(block[name], rest, value) };
  return isBlock(value)
    ? Object.entries(value).reduce<Value>((all, [key, one]) => assigned(all, [key], one), block)
    : value;
}

function plain(node: Node | undefined): unknown {
  if (node === undefined || node.kind === 'scalar') return node?.value;
  if (node.kind === 'list') return node.items.map(plain);
  return Object.fromEntries([...node.fields].map(([key, member]) => [key, plain(member.value)]));
}

function split(lines: readonly Line[]): Record<string, string> {
  const files: Record<string, string> = { 'c.conf': '' };
  const dropIns = ['10-a', '50-console', '60-b', '70-c'].map((name) => `tidegate.d/${name}.conf`);
  let open = ['c.conf'];
  for (const [i, { path, value, cut, inBraces }] of lines.entries()) {
    if (cut === 'drop-in' && dropIns.length > 0) open = dropIns.splice(0, 1);
    if (cut === 'back' && open.length > 1) open.pop();
    if (cut === 'include') {
      files[open[open.length - 1]] = `${files[open[open.length - 1]] ?? ''}include "${i}.inc"\n`;
      open.push(open[0].replace(/[^/]*$/, `${i}.inc`));
    }
    const file = open[open.length - 1];
    const [before, start] = [files[file] ?? '', `${path[0]} { `];
    const rest = `${path.slice(1).join('.')} = ${JSON.stringify(value)}`;
    if (!inBraces || path.length === 1) files[file] = `${before}${path.join('.')} = ${JSON.stringify(value)}\n`;
    else if (before.split('\n').at(-2)?.startsWith(start)) files[file] = `${before.slice(0, -3)}, ${rest} }\n`;
    else files[file] = `${before}${start}${rest} }\n`;
  }
  return files;
}

const oneOf = <T>(...values: T[]): fc.Arbitrary<T> => fc.constantFrom(...values);
const NAME = oneOf('a', 'b');
const NUMBER = fc.nat(99);
const PAIRS = fc.dictionary(NAME, NUMBER, { noNullPrototype: true });
const ASSIGNMENT: fc.Arbitrary<[string[], Value]> = fc.oneof(
  fc.tuple(oneOf(['auth'], ['auth', 'password']), oneOf(null, {})),
  fc.tuple(oneOf(['auth', 'password']), PAIRS),
  fc.tuple(
    NAME.map((name) => ['auth', 'password', name]),
    fc.option(NUMBER),
  ),
  // A block of the user's own takes every kind of value.
  {
    arbitrary: fc.tuple(
      fc.array(NAME, { minLength: 1, maxLength: 3 }).map((path) => ['personal', ...path]),
      fc.oneof(oneOf(null), NUMBER, fc.array(NUMBER, { maxLength: 2 }), PAIRS),
    ),
    weight: 3,
  },
);
const LINE: fc.Arbitrary<Line> = fc
  .tuple(ASSIGNMENT, oneOf<Line['cut']>('none', 'none', 'none', 'include', 'drop-in', 'back'), fc.boolean())
  .map(([[path, value], cut, inBraces]) => ({ path, value, cut, inBraces }));

test('a drawn configuration that is split over files gives what the joined text gives', () => {
  const meaning = (files: Record<string, string>): unknown => {
    const { source } = loadWithSource({ file: 'c.conf', env: {}, cwd: tempFolder(files) });
    return Object.fromEntries(['auth', 'personal'].map((key) => [key, plain(nodeAt(source, [key]))]));
  };
  const property = fc.property(fc.array(LINE, { maxLength: 12, size: 'max' }), (lines) => {
    const joined = meaning(split(lines.map((line) => ({ ...line, cut: 'none', inBraces: false }))));
    expect(joined).toEqual(lines.reduce<Value>((all, { path, value }) => assigned(all, path, value), {}));
    expect(meaning(split(lines))).toEqual(joined);
  });
  fc.assert(property, { numRuns: rounds(150, 5000) });
});

describe('a null before a block', () => {
  const OLD = 'auth.password { old = 1 }\n';
  const RESET = 'auth.password = null\nauth.password { new = 2 }';
  const names = (...given: Parameters<typeof config>): string[] =>
    config(...given).auth.users.map((one) => one.username);

  test.each([
    ['in a drop-in', OLD, { files: { 'tidegate.d/a.conf': RESET } }],
    ['over TOML', '[auth.password]\nold = "1"', { ext: 'toml', files: { 'tidegate.d/a.conf': RESET } }],
    [
      'in an include inside braces',
      `${OLD}auth { include "x" }`,
      { files: { x: 'password = null, password.new = 2' } },
    ],
    ['from a reference', `${OLD}personal.no = null\nauth.password = \${personal.no}\nauth.password.new = 2`, {}],
    [
      'inside a block that is referred to',
      `${OLD}personal { password = null, password.new = 2 }\nauth = \${personal}`,
      {},
    ],
    ['inside joined blocks', 'auth = { password.old = 1 } { password = null, password.new = 2 }', {}],
    ['before the environment', `${OLD}auth.password = null`, { env: { TIDEGATE__auth__password__new: '2' } }],
    ['before --set', OLD, { files: { 'tidegate.d/a.conf': 'auth = null' }, set: ['auth.password.new=2'] }],
  ])('%s removes the earlier users', (_, text, given) => {
    expect(names(text, given)).toEqual(['new']);
  });

  test('hides the earlier keys from references', () => {
    const text = `${OLD}auth = \${?none}\n${RESET}\nauth.password.copy = \${?auth.password.old}`;
    expect(names(text)).toEqual(['new']);
  });

  test.each([
    ['auth = null, auth { password.new = y, jwt.issuer = i }', 'auth.jwt', 'auth'],
    ['auth.jwt = null, auth.jwt.issuer = i', 'auth.jwt', 'auth.jwt'],
    ['listeners = null, listeners.ssl.bind = "127.0.0.1:1"', 'listeners.ssl.keyfile', 'listeners'],
    [
      'http_server.users = null, http_server.users.a.role = viewer',
      'http_server.users.a.password',
      'http_server.users',
    ],
    ['bridges.mqtt.up = null, bridges.mqtt.up.keepalive = 9', 'bridges.mqtt.up.server', 'bridges.mqtt.up'],
  ])('that is incomplete is an error, which names the null: %s', (text, key, reset) => {
    const main = `auth { password.old = x, jwt.secret = "${'s'.repeat(32)}" }
      listeners.ssl { bind = "127.0.0.1:1", keyfile = k, certfile = c }, http_server.users.a.password = long-enough-1
      bridges.mqtt.up.server = "mqtt-tcp://127.0.0.1:3"`;
    const [first] = problems(main, { files: { 'tidegate.d/a.conf': text } });
    expect(first).toContain(` ${key}: `);
    expect(first).toContain(`; ${reset} = null has discarded the earlier keys`);
  });

  const UP = 'bridges.mqtt.up.server = "mqtt-tcp://127.0.0.1:1"';
  test.each([
    ['', 'up = null, up.enable = false', null, []],
    ['', 'up = null, up.enable = false', true, []],
    [UP, 'up = null', true, []],
    [UP, 'up = null, up.enable = false', null, []],
  ])('removes users beside %j, %j and a kept switch of %s', (main, text, kept, enabled) => {
    const files = {
      'tidegate.d/10.conf': `${RESET}\nbridges.mqtt { ${text} }`,
      'tidegate.d/50-console.conf': kept === null ? '' : `bridges.mqtt.up.enable = ${kept}`,
    };
    expect(names(OLD + main, { files })).toEqual(['new']);
    expect(config(OLD + main, { files }).bridges.mqtt.map(({ enable }) => enable)).toEqual(enabled);
  });
});

describe('a null that removes more than users', () => {
  const MAIN = `auth { password.a = x, no_match = deny, acl.rules = [{ permit = allow, topics = [a] }] }
    listeners { tcp.bind = "127.0.0.1:1", ws.bind = "127.0.0.1:2" }, mqtt.max_qos = 1, persistence.path = s.db
    http_server { port = 6, username = a, password = long-enough-1, users.b.password = long-enough-2 }
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:3", keepalive = 9, forwards = [{ local_topic = a }] }`;
  const AUTH = 'auth = null\nauth.password.b = y\n';
  const BRIDGE = 'bridges.mqtt.up = null\nbridges.mqtt.up.server = "mqtts://127.0.0.1:4"\n';
  const removed = (text: string, name = 'x'): string[] =>
    warnings(MAIN, { files: { [`tidegate.d/${name}.conf`]: text } }).flatMap(
      (line) => /which removes (.*);/.exec(line)?.[1] ?? [],
    );

  test.each([
    [AUTH, ['auth.no_match, auth.acl']],
    ['listeners = null\nlisteners.tcp.bind = "127.0.0.1:5"', ['listeners.ws']],
    [BRIDGE, ['bridges.mqtt.up.forwards']],
    [`${BRIDGE}bridges.mqtt.up.forwards += { local_topic = b }`, ['bridges.mqtt.up.forwards']],
    [`${BRIDGE}bridges.mqtt.up.forwards = [{ local_topic = b }]`, []],
    [`${AUTH}auth { no_match = null, acl = null }`, []],
    ['auth.password = null\nauth.password.b = y', []],
    ['mqtt = null\nmqtt.max_inflight_window = 5', []],
    ['auth = null\nauth { no_match = null, acl = null }', ['auth.password']],
    ['auth = null\nauth { no_match = null, acl = null, password = null }', []],
    ['http_server = null\nhttp_server.port = 7', ['http_server.username, http_server.password, http_server.users']],
    ['http_server = null\nhttp_server { port = 7, users.c.password = long-enough-3 }', []],
    ['auth.password = null\nauth.password {}', ['auth.password.a']],
    ['bridges.mqtt = null\nbridges.mqtt.new.server = "mqtt-tcp://127.0.0.1:4"', ['bridges.mqtt.up']],
    ['bridges = null\nbridges.mqtt.new.server = "mqtt-tcp://127.0.0.1:4"', ['bridges.mqtt.up']],
    ['persistence = null\npersistence.enable = false', ['persistence.path']],
  ])('in %j is said to remove %j', (text, keys) => {
    expect(removed(text)).toEqual(keys);
  });

  test.each([
    [BRIDGE, ['bridges.mqtt.up.username, bridges.mqtt.up.password, bridges.mqtt.up.ssl']],
    [
      'bridges.mqtt.up.ssl = null\nbridges.mqtt.up.ssl.cacertfile = ca',
      ['bridges.mqtt.up.ssl.certfile, bridges.mqtt.up.ssl.keyfile'],
    ],
    ['webhook = null\nwebhook.url = "http://h"', ['webhook.headers']],
    [`${BRIDGE}bridges.mqtt.up { username = v, password = q, ssl = null }`, []],
    [`${BRIDGE}bridges.mqtt.up { username = null, password = null, ssl { certfile = d, keyfile = l } }`, []],
    ['webhook = null\nwebhook { url = "http://h", headers.authorization = other }', []],
  ])('in %j is said to remove the login %j', (text, keys) => {
    const main = `webhook { url = "http://h", headers { authorization = t, accept = x } }
      bridges.mqtt.up { server = "mqtts://h", username = u, password = p, ssl { certfile = c, keyfile = k } }`;
    const found = warnings(main, { files: { 'tidegate.d/x.conf': text } });
    expect(found.flatMap((line) => /which removes (.*);/.exec(line)?.[1] ?? [])).toEqual(keys);
  });

  test('gets no warning as a kept change', () => {
    expect(removed(AUTH, '50-console')).toEqual([]);
  });
});

describe('a list of rules in a later file', () => {
  const rule = (topic: string): string => `{ local_topic = "${topic}", qos = 1 }`;
  const KEY = 'bridges.mqtt.up.forwards';
  const MAIN = `bridges.mqtt.up { enable = true, server = "mqtt-tcp://127.0.0.1:1", forwards = [\n${rule('a')}\n${rule('b')}] }\n`;
  const outcome = (text: string, name = 'tidegate.d/x.conf', main = MAIN) => {
    const loaded = load(main, { files: { [name]: text } });
    const lost = loaded.warnings.filter(({ message }) => message.includes('replaces the whole list'));
    const topics = loaded.config.bridges.mqtt[0].forwards.map(({ localTopic }) => localTopic).join('');
    return [topics, ...lost.map(({ key, message }) => `${key}: ${message}`)];
  };

  test('replaces the earlier rules, which are named', () => {
    const both = expect.stringMatching(/^bridges.mqtt.up.forwards: .*2 rules at c.conf:2, c.conf:3 .*forwards \+= /);
    expect(outcome(`${KEY} = [${rule('c')}]`)).toEqual(['c', both]);
    expect(outcome(`${KEY} = [${rule('c')}]`, 'x', `${MAIN}include "x"`)).toEqual(['c', both]);
    expect(outcome(`personal.rules = [${rule('c')}]\n${KEY} = \${personal.rules}`)).toEqual(['c', both]);
    const one = expect.stringContaining('the rule at c.conf:3 has');
    expect(outcome(`${KEY} = [{ qos = 1, local_topic = a }]`)).toEqual(['a', one]);
  });

  test.each([
    [`${KEY} += ${rule('c')}`, 'abc'],
    [`${KEY} = [${rule('c')}] \${${KEY}}`, 'cab'],
    [`${KEY} = [${rule('b')}, ${rule('a')}]`, 'ba'],
    [`${KEY} = null\n${KEY} = [${rule('c')}]`, 'c'],
    [`${KEY} = []`, ''],
  ])('gets no warning as %s', (text, topics) => {
    expect(outcome(text)).toEqual([topics]);
  });

  test('replaces those of an include before it, which are named', () => {
    const named = expect.stringMatching(/2 rules at \S*x:2, \S*x:3/);
    expect(outcome(MAIN, 'x', `include "x"\n${KEY} = [${rule('c')}]`)).toEqual(['c', named]);
    expect(outcome(MAIN, 'x', `include "x"\n${KEY} += ${rule('c')}`)).toEqual(['abc']);
    expect(outcome('', 'x', `include "x"\n${MAIN}${KEY} = [${rule('c')}]`)).toEqual(['c']);
  });

  describe.each([
    ['', 'auth.acl.rules', ''],
    ['auth {\n', 'acl.rules', '\n}'],
    ['auth { acl { ', 'rules', ' } }'],
  ])('written as %j %s', (open, key, close) => {
    const NEW = '{ permit = allow, topics = [new] }';
    const OLD =
      'auth.acl.rules = [{ permit = allow, topics = [old] }], auth.no_match = deny\nrules.r { from = a, to = b }';
    const TOML =
      'auth.no_match = "deny"\n[[auth.acl.rules]]\npermit = "allow"\ntopics = ["old"]\n[rules.r]\nfrom = "a"\nto = "b"';
    test.each<[string, (text: string) => ReturnType<typeof load>]>([
      ['in a drop-in', (text) => load(OLD, { files: { 'tidegate.d/x.conf': text } })],
      ['over TOML', (text) => load(TOML, { ext: 'toml', files: { 'tidegate.d/x.conf': text } })],
      ['in an include', (text) => load(`${OLD}\ninclude "x"`, { files: { x: text } })],
      ['after an include', (text) => load(`include "x"\n${text}`, { files: { x: OLD } })],
    ])('%s, gets advice that works as it is typed', (_, read) => {
      const line = `${key} = [${NEW}]`;
      const [{ message }, ...more] = read(open + line + close).warnings;
      expect(more).toEqual([]);
      const [add, reset] = [...message.matchAll(/write (\S+ (?:\+= \{ ... \}|= null))/g)].map((found) => found[1]);
      const followed = (text: string): unknown[] => {
        const { config: built, warnings: said } = read(open + text + close);
        return [JSON.stringify(built.auth.acl).match(/\b(?:old|new)\b/g), built.rules.length, said];
      };
      expect(followed(add.replace('{ ... }', NEW))).toEqual([['old', 'new'], 1, []]);
      expect(followed(`${reset}\n${line}`)).toEqual([['new'], 1, []]);
    });
  });

  test('gets no such warning as a kept change', () => {
    expect(outcome(`${KEY} = [${rule('c')}]`, 'tidegate.d/50-console.conf')).toEqual(['c']);
  });
});
