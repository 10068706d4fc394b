// What other gateways compare, and what an earlier release reads after a roll-back, is as 1.2.0 makes it.
import { expect, test } from 'vitest';
import type { Loaded, Tree } from '../../src/config/config.ts';
import { readRule, ruleDocument } from '../../src/config/documents.ts';
import { loadConfig } from '../../src/config/load.ts';
import { digestOf as digestOfFiles, KeptFiles } from '../../src/gateway/features/changes/saved.ts';
import { digestOf, sectionsOf } from '../../src/gateway/features/cluster/comparison.ts';
import { configDigest } from '../../src/gateway/features/sites/digest.ts';
import { connectDigests } from '../../src/gateway/features/sites/refusals.ts';

const TEXT = `listeners.tcp.bind = "127.0.0.1:1883"
rules.hot { from = ["s/+"], where = "payload.t > 20", to = "alarm/{1}" }
rules.repub { rules = [{ topic = out, sql = "SELECT topic FROM \\"s/#\\"" }] }
bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1884", clientid = up }
webhook.url = "http://127.0.0.1:8080/"`;

/** Computed by the code of 1.2.0. If a new key changes one, add that key to config/later-keys.ts. */
const RELEASED = {
  cluster: '4628efac229c',
  site: 'c7f17ff0a741',
  files: '84fb0771d7bfa5f3d29b5654dbf41220c69887aabc1f019157bccb73f326a9b3',
  standIn: 'f0c72068ffe4',
  rule: '6089bcfc9162',
  credentials: '77e55d98e701',
  limits: '99045ce6b4c4',
};

function load(more = ''): Loaded {
  return loadConfig({ text: { text: `${TEXT}\n${more}`, dialect: 'hocon' }, env: {}, cwd: '/' });
}

function digestsOf(loaded: Loaded): typeof RELEASED {
  return {
    cluster: digestOf(sectionsOf(loaded)),
    site: configDigest(loaded, 'k1'),
    files: digestOfFiles(loaded),
    standIn: digestOf(new KeptFiles(null).standIn(loaded, loaded.tree, loaded).configuration),
    rule: digestOf(ruleDocument((loaded.tree.rules as Tree).hot as Tree)),
    ...connectDigests(loaded.config, loaded.config),
  };
}

test('a configuration that uses no later key has the digests of 1.2.0', () => {
  expect(digestsOf(load())).toEqual(RELEASED);
});

test.each([
  'rules.hot.each = payload',
  'rules.hot.silent_for = 1m',
  'rules.hot.lenient = true',
  'tables.t.path = "/t.db"',
])('%s counts', (line) => {
  const digests = digestsOf(load(line));
  expect((['cluster', 'site', 'files', 'standIn'] as const).filter((key) => digests[key] === RELEASED[key])).toEqual(
    [],
  );
});

test('a table without keep has the digests of 1.3.0', () => {
  expect(digestsOf(load('tables.t.path = "/t.db"'))).toMatchObject({
    cluster: '487a3ae9d93e',
    site: 'ede9543a425e',
    files: 'c5d2d2a43ce0c4ba297eafecfd12d0d760f4e58ce725e4d0ca871fe0dcbc3a93',
    standIn: 'eed748e6272b',
  });
  expect(digestsOf(load('tables.t { path = "/t.db", keep = 1d }')).files).not.toBe(
    digestsOf(load('tables.t.path = "/t.db"')).files,
  );
});

test('a rule is kept without the later keys that it does not use', () => {
  const keysOf = (document: Tree): string[] => {
    const rule = readRule('r', { from: ['a'], to: 'b', ...document });
    return rule.ok && rule.node.kind === 'block' ? [...rule.node.fields.keys()] : [];
  };
  expect(keysOf({ each: '', silent_for: '0s', to_table: '', lenient: false })).toEqual(['from', 'to']);
  expect(keysOf({ each: '', silent_for: '1s' })).toEqual(['from', 'to', 'silent_for']);
});
