// Ordinary slips in a configuration name their cause and their mend.
import { describe, expect, onTestFinished, test } from 'vitest';
import { problems, warnings } from '../../harness/config-files.ts';
import { Site } from '../site.ts';

describe('a value that a kept change overrides', () => {
  const PUB = 'bridges.nng.pub.p { enable = true, pub_url = "inproc://a", forwards = [{ local_topic = a }] }';
  const over = (kept: string) => ({ files: { 'tidegate.d/50-console.conf': kept } });

  test.each([
    ['mqtt.max_qos = 0', 'mqtt.max_qos = 1', 'mqtt.max_qos'],
    ['mqtt.max_qos = 0', 'mqtt.max_qos = null', 'mqtt.max_qos'],
    [PUB, 'bridges.nng.pub.p.forwards = [{ local_topic = b }]', 'bridges.nng.pub.p.forwards'],
    [PUB, 'bridges.nng.pub.p.enable = false', 'bridges.nng.pub.p.enable'],
    [PUB, 'bridges.nng.pub.p = null', 'bridges.nng.pub.p'],
    ['rules.r { from = a, to = b }', 'rules.r.to = c', 'rules.r.to'],
    ['rules.r { from = a, to = b }', 'rules.r.enable = false', 'rules.r.enable'],
    ['auth.password."a@b" = secret1', 'auth.password."a@b" = secret2', `'auth.password."a@b"'`],
  ])('is named in "%s" under "%s"', (conf, kept, key) => {
    const found = warnings(conf, over(kept));
    expect(found).toEqual([expect.stringContaining(`\`tidegate ctl unset ${key}\``)]);
    expect(found[0]).not.toContain('secret');
  });

  test.each([
    ['', 'mqtt.max_qos = 1'],
    [
      'mqtt { max_packet_size = 1KB, retain_available = off }',
      'mqtt { max_packet_size = "1024", retain_available = false }',
    ],
    [PUB, 'bridges.nng.pub.p.forwards = [{ local_topic = a, enable = true }]'],
  ])('is not named if "%s" agrees with "%s"', (conf, kept) => expect(warnings(conf, over(kept))).toEqual([]));

  test.each(['?keep=true', ''])('is named by each reload after POST /config%s, until it is unset', async (query) => {
    const site = new Site();
    onTestFinished(() => site.remove());
    const conf = (qos: number): string =>
      `listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0, mqtt.max_qos = ${qos}`;
    await site.start(conf(2));
    expect((await site.call('POST', `/config${query}`, { values: { 'mqtt.max_qos': 1 } })).data.warnings).toEqual([]);
    for (const dryRun of [true, false, false])
      expect(JSON.stringify(await site.reload(conf(0), { dryRun }))).toContain('ctl unset mqtt.max_qos');
    await site.call('POST', '/config/patch', { unset: ['mqtt.max_qos'] });
    expect(await site.reload(conf(0))).toMatchObject({ report: { warnings: [] } });
    expect((await site.call('GET', '/config')).data.mqtt.max_qos).toBe(0);
  });
});

test.each([
  ['sub', 'remote_topic = "alarm/#"', 'write "alarm/"'],
  ['sub', 'remote_topic = "alarm/*"', 'write "alarm/"'],
  ['pull', 'remote_topic = "plant/+/alarm", local_topic = a', 'write "plant/"'],
  ['pair', 'remote_topic = "#", nng_delimiter = ":"', 'leave it out'],
])('a %s bridge with %s hears that it is a prefix', (type, rule, mend) => {
  const found = warnings(
    `bridges.nng.${type}.a { enable = true, ${type}_url = "inproc://a", subscription = [{ ${rule} }] }`,
  );
  expect(found).toEqual([expect.stringMatching(`this is a prefix, not an MQTT filter.*${mend}`)]);
});

test('a password file in HOCON asks for quotes around every character that needs them', () => {
  const lines = [...'@+!?*&^`\\$'].flatMap((c) => [
    `ops${c}example.org: abcd`,
    `${c}ops: abcd`,
    `ops: ${c}a`,
    `ops: a${c}b`,
  ]);
  for (const line of [...lines, 'ops#1: abcd', 'ops.example: abcd', 'aa:bb:cc: abcd'])
    expect(problems('auth.password { include "users" }', { files: { users: `${line}\n` } }).join(), line).toContain(
      'quotes',
    );
});

test.each(['[log]\nlevel = "info"', 'plugins = []\n[[auth.acl.rules]]'])(
  '%j in a .conf is recognised as TOML',
  (text) => {
    expect(problems(text).join()).toContain('looks like TOML');
  },
);

test('a reload names a user who is deleted from the file, but has a kept password', async () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  const conf = 'listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, auth_type = no_auth }';
  await site.start(`${conf}, auth.password.ann = a`);
  await site.call('POST', '/config?keep=true', { values: { 'auth.password.ann': 'b' } });
  expect(JSON.stringify(await site.reload(conf))).toMatch(/still sets it.*ctl unset auth.password.ann/);
});
