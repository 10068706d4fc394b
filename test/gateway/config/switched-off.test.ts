// A block with `enable = false` needs no other key, until it is switched on.
import { expect, test } from 'vitest';
import type { Key } from '../../../src/gateway/config/schema/key.ts';
import { ROOT } from '../../../src/gateway/config/schema/schema.ts';
import { config, problems, warnings } from '../../harness/config-files.ts';

function switchesIn({ inside }: Key<unknown>, path: readonly string[]): string[] {
  if (inside === null || inside.kind === 'list') return path.at(-1) === 'enable' ? [path.join('.')] : [];
  if (inside.kind === 'named') return switchesIn(inside.item, [...path, 'x']);
  return Object.entries(inside.fields).flatMap(([name, key]) => switchesIn(key, [...path, name]));
}

// The bridge around `ssl` is on, and needs its keys.
test.each(switchesIn(ROOT, []).filter((key) => !key.includes('.x.ssl.')))('%s = false is enough', (key) => {
  for (const ext of ['conf', 'toml']) expect(() => config(`${key} = false`, { ext })).not.toThrow();
});

test.each([
  ['webhook', ''],
  ['webhook', 'url = "http://a", events = [{}]'],
  ['auth.http_auth', 'auth_req {}'],
  ['listeners.tcp.x', ''],
  ['rules.x', 'from = a'],
  ['proxy.x', 'bind = "127.0.0.1:1"'],
  ['proxy.x', 'bind = "127.0.0.1:1", default = local, protocol = wss'],
  ['quotas.x', 'per = listener'],
  ['bridges.mqtt.x', 'server = "mqtts://a", preset = azure-iot-hub'],
])('%s { %s } lacks a key only once it is on', (path, keys) => {
  const text = `${path} { enable = off, ${keys} }`;
  expect(() => config(text)).not.toThrow();
  expect(problems(text, { set: [`${path}.enable=true`] }).join()).toContain(path);
});

test('a whole block that is off stays, and so do the rules beside an incomplete one', () => {
  const rules = 'forwards = [{ enable = false }, { local_topic = a }]';
  const { bridges } = config(`bridges.nng.pub { on { enable = true, pub_url = "inproc://a", ${rules} }
    off { enable = false, pub_url = "inproc://b", ${rules} }, half.enable = false }`);
  expect(bridges.nng.pub.map(({ name, forwards }) => `${name} ${forwards.length}`)).toEqual(['on 1', 'off 1']);
});

test('no door opens in the place of such a block', () => {
  for (const path of ['listeners.tcp.x', 'proxy.x']) expect(config(`${path}.enable = false`).listeners).toEqual([]);
  expect(problems('auth { enable = false, ldap {} }').join()).toContain('auth.ldap.url');
});

test('a wrong value is still a problem, and a name that may be misspelt gets one warning', () => {
  expect(problems('tracing { enable = false, ratio = x }')).toEqual([expect.stringContaining('tracing.ratio')]);
  expect(warnings('webhook.enable = false, bridges.mqtt.upp.enable = false, blf {}')).toEqual([
    expect.stringContaining('bridges.mqtt.upp: is switched off and has no server'),
    expect.stringContaining('blf'),
  ]);
});
