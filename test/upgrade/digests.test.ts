// What other gateways compare, and what an earlier release reads after a roll-back, is as 2.0.0 makes it.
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

/** Computed by the code of 2.0.0. If a new key changes one, add that key to config/later-keys.ts. */
const RELEASED = {
  cluster: 'af2392184c45',
  site: '937367ef1192',
  files: 'b8c3b9605ac79b42946a6de2d11819dd7d281c001b52bd11987d847d92bea1f1',
  standIn: 'c142a90c2654',
  rule: '6089bcfc9162',
  credentials: '77e55d98e701',
  limits: 'f782bae06f1c',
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

test('a configuration that uses no later key has the digests of 2.0.0', () => {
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

test('a table without keep has the digests of 2.0.0', () => {
  expect(digestsOf(load('tables.t.path = "/t.db"'))).toMatchObject({
    cluster: 'ddccc2571f59',
    site: '6ec1b93d4982',
    files: '76cd9fd3e4a1c5c5d150862a5241f0ff1d50d59ef2d762096053a4fd2ee1339e',
    standIn: '5260f84bd07c',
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
