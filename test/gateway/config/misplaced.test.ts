// A key that has slipped below a table with free names is not taken in silence, unless its name is an ordinary one.
import { describe, expect, test } from 'vitest';
import { toNode } from '../../../src/gateway/config/documents.ts';
import { decidesAccess } from '../../../src/gateway/config/guards.ts';
import { checkTree, treeOf } from '../../../src/gateway/config/load.ts';
import { adaptNanomq } from '../../../src/gateway/config/nanomq/nanomq.ts';
import { ConfigError, type Problem } from '../../../src/gateway/config/problem.ts';
import type { BlockKeys, Key } from '../../../src/gateway/config/schema/key.ts';
import { SECTIONS } from '../../../src/gateway/config/schema/schema.ts';
import { DEFAULTS, Sink } from '../../../src/gateway/config/sink.ts';
import type { BlockNode } from '../../../src/gateway/config/text/node.ts';
import { writeHocon, writeToml } from '../../../src/gateway/config/text/write.ts';
import type { Tree, TreeValue } from '../../../src/gateway/config/tree.ts';
import { load, problems, warnings } from '../../harness/config-files.ts';

/** A table with free names. 0 in its path is the first entry of a list. */
interface Table {
  readonly path: readonly (string | 0)[];
  readonly around: readonly BlockKeys[];
  readonly isMap?: true;
}

function tablesIn({ doc, inside }: Pick<Key<unknown>, 'inside'> & Partial<Key<unknown>>, here: Table): Table[] {
  const below = (key: Key<unknown>, name: string | 0, around = here.around): Table[] =>
    key.doc.ignored ? [] : tablesIn(key, { path: [...here.path, name], around });
  if (inside === null) return doc?.type === 'map of texts' ? [{ ...here, isMap: true }] : [];
  if (inside.kind === 'list') return below(inside.item, 0);
  if (inside.kind === 'named') return [here, ...below(inside.item, 'x')];
  return Object.entries(inside.fields).flatMap(([name, key]) => below(key, name, [inside.fields, ...here.around]));
}

/** A valid value of a key that is not a block. */
function sampleOf(key: Key<unknown>): TreeValue | undefined {
  if (key.doc.ignored || key.doc.type === 'map of texts' || (key.inside !== null && key.inside.kind !== 'list')) return;
  const sink = new Sink();
  const fallback = key.missing(DEFAULTS, '', sink);
  return key.doc.example ?? (sink.problems.length === 0 ? (key.show(fallback, false) ?? undefined) : undefined);
}

function nested([name, ...rest]: Table['path'], value: TreeValue): TreeValue {
  if (name === undefined) return value;
  return name === 0 ? [nested(rest, value)] : { [name]: nested(rest, value) };
}

function messagesOf(tree: TreeValue, dialect: 'hocon' | 'toml'): readonly Problem[] {
  const text = (dialect === 'toml' ? writeToml : writeHocon)(toNode(tree as Tree, '', 0, new Sink()) as BlockNode);
  const sink = new Sink();
  try {
    checkTree(
      adaptNanomq(
        treeOf({ text, dialect }, '', () => undefined, [], []),
        sink,
      ),
      {},
      sink,
    );
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
  }
  return [...sink.problems, ...sink.warnings];
}

const TABLES = tablesIn({ inside: { kind: 'fields', fields: SECTIONS, optional: false } }, { path: [], around: [] });

describe.each(['toml', 'hocon'] as const)('in %s', (dialect) => {
  test.each(TABLES.map((table) => ({ ...table, name: table.path.join('.') })))(
    'each unlikely name from the blocks around $name gets a message below it',
    ({ path, around, isMap }) => {
      const moves = around.flatMap((fields) =>
        Object.entries(fields).flatMap(([name, key]) => {
          const value = sampleOf(key);
          const isGuard = key.doc.access !== undefined && decidesAccess(key.doc.access);
          const isOrdinary = isMap && !name.includes('_') && !isGuard;
          return value === undefined || isOrdinary ? [] : [{ name, value }];
        }),
      );
      const table = path.join('.').replaceAll('.0', '[0]');
      const silent = moves.filter(({ name, value }) => {
        const said = messagesOf(nested([...path, name], value), dialect);
        return !said.some(({ key }) => key.startsWith(`${table}.${name}`));
      });
      expect(silent).toEqual([]);
    },
  );
});

describe('below auth.password', () => {
  const TEXT = '[auth.password]\nann = "pw"\nallow_anonymous = false\nacl_file = "acl"\n';

  test('a key of auth is an error that names its line and table', () => {
    expect(problems(TEXT, { ext: 'toml' })).toEqual([
      expect.stringMatching(/^3:\d+ auth\.password\.allow_anonymous: .*it belongs directly below \[auth\]$/),
      expect.stringMatching(/^4:\d+ auth\.password\.acl_file: /),
    ]);
  });

  test('it is one in the environment too', () => {
    const env = { TIDEGATE__auth__password__allow_anonymous: 'false' };
    expect(problems('', { env })).toEqual([expect.stringContaining('would be taken as a user')]);
  });

  test('other names stay users without a warning', () => {
    const names = ['ldap', 'cache', 'password', 'system', 'log', 'pump_7'];
    const { config: read, warnings: said } = load(`auth.password { ${names.map((name) => `${name} = pw`)} }`);
    expect([read.auth.users.map(({ username }) => username), said]).toEqual([names, []]);
  });
});

test('an entry of another map stays, and is quiet if it cannot be the key of its name', () => {
  const rule = (set: string): string => `rules.r { from = a, to = b, set { ${set} } }`;
  expect(warnings(rule('from = clientId, to = "payload.to", qos = qos, payload = payload'))).toEqual([]);
  expect(warnings(rule('to_webhook = true'))).toEqual([
    expect.stringMatching(/rules.r.set.to_webhook: .* directly in the block rules.r$/),
  ]);
  expect(load(rule('to_webhook = true')).tree).toMatchObject({ rules: { r: { set: { to_webhook: 'true' } } } });
});

test.each([
  ['rules.r { from = a, to_webhook = true, set { changed = now, where = "payload.room", to = "payload.to" } }', []],
  ['bridges.mqtt.b { server = "mqtt-tcp://h:1", conn_properties.user_property { clientid = a, username = b } }', []],
  ['auth.http_auth.auth_req { url = "http://h/", params { method = get, timeout = 5s } }', []],
  ['auth.http_auth.auth_req { url = "http://h/", params { enable = false } }', ['enable']],
])('in %s, the names %j are taken for misplaced keys', (text, names) => {
  const found = load(`webhook.url = "http://h/"\n${text}`).warnings.filter(({ message }) =>
    message.includes('belongs'),
  );
  expect(found.map(({ key }) => key.split('.').at(-1))).toEqual(names);
});
