// Faults of a reload, or of one feature beside another, each with the value that is right.
import { beforeAll, expect, test } from 'vitest';
import { freePort } from '../../harness/port.ts';
import { type Play, play, type Settings } from './compare.ts';
import type { Probe } from './probes.ts';

const ports: number[] = [];
beforeAll(async () => {
  while (ports.length < 3) ports.push(await freePort());
});

interface Case extends Partial<Pick<Play, 'from' | 'by' | 'to'>>, Partial<Pick<Probe, 'base' | 'before'>> {
  readonly after: Probe['after'];
}

/** The lines that match, of all that the peers see after the change. */
async function seen(
  lines: RegExp,
  { base = {}, from = {}, to = {}, by = 'reload', ...steps }: Case,
): Promise<string[]> {
  const all = await play({ base, before: async () => {}, ...steps }, { from, by, to }, ports);
  return (all ?? []).flatMap((line) => lines.exec(line)?.[1] ?? []);
}

const MESSAGES = /: got (\S+ \S+)/;
const FILTERS = /remote: has \{"topic":"([^"]+)/;
const STAYS = { kept: true, stays: true } as const;

function bridge(more: object): Settings {
  const server = 'mqtt-tcp://127.0.0.1:{remote}';
  return { 'bridges.mqtt.*': { server, clientid: 'up', proto_ver: 5, keepalive: 3600, backoff_max: '1s', ...more } };
}

test.each([4, 5])('an inbound bridge of version %i takes the packets that a raised limit allows', async (proto_ver) => {
  const got = await seen(MESSAGES, {
    base: bridge({ proto_ver, subscription: [{ remote_topic: 'd' }] }),
    from: { 'mqtt.max_packet_size': 300 },
    to: { 'mqtt.max_packet_size': 3000 },
    before: (stage) => stage.watch('d'),
    after: (stage) => stage.remote.publish('d', 'x'.repeat(1000)),
  });
  expect(got).toEqual(['d 1000']);
});

test('a client of MQTT 5 keeps the limits of its CONNACK', async () => {
  const got = await seen(/old: (puback.*|pubrec.*|disconnect|closed)/, {
    to: { mqtt: { max_packet_size: 300, max_qos: 0, retain_available: false, max_awaiting_rel: 1 } },
    async before(stage) {
      await stage.client('old');
      await stage.watch('d');
    },
    async after(stage) {
      const old = await stage.client('old');
      await old.publish('d', 'x'.repeat(1000), { qos: 2, times: 2 });
      await old.publish('d', 'kept', { retain: true });
    },
  });
  expect(got).toEqual(['pubrec {"reasonCode":0}', 'pubrec {"reasonCode":0}', 'puback {"reasonCode":0}']);
});

test.each(['reload', 'restart'] as const)('a quota counts retained $ topics, also after a %s', async (by) => {
  const got = await seen(MESSAGES, {
    by,
    base: { 'quotas.*': { per: 'client', retained: 2 } },
    before: async (stage) => (await stage.client('old', STAYS)).publish('$app/0', 'x', { retain: true }),
    async after(stage) {
      for (let i = 1; i < 6; i++) {
        await (await stage.client('old')).publish(`$app/${i}`, 'x', { retain: true });
        await stage.wait(100);
      }
      await (await stage.client('new')).subscribe('$app/#');
    },
  });
  expect(got.sort()).toEqual(['$app/0 x', '$app/1 x']);
});

test.each([
  ['restart', {}],
  ['reload', { 'rules.*.qos': 1 }],
] as const)('rules leave their own delayed output alone after a %s', async (by, to) => {
  const got = await seen(MESSAGES, {
    by,
    to,
    base: {
      'topics.delayed.enable': true,
      'rules.*': { from: 'd/#', to: '$delayed/20/d/later' },
      'rules.there': { from: 'e/1', to: 'e/2' },
      'rules.back': { from: 'e/2', to: '$delayed/30/e/1' },
    },
    async before(stage) {
      await stage.watch('d/#', 'e/#');
      for (const topic of ['d/1', 'e/1']) await (await stage.client('old')).publish(topic, 'x');
    },
    after: (stage) => stage.wait(120_000),
  });
  expect(got).toEqual(['d/later x', 'e/1 x']);
});

test('the levels of $delayed/ do not count against max_topic_levels', async () => {
  const got = await seen(MESSAGES, {
    base: { 'topics.delayed.enable': true, 'mqtt.max_topic_levels': 2 },
    before: (stage) => stage.watch('d/#'),
    async after(stage) {
      for (const topic of ['d/1', 'd/1/2', 'd/1'])
        await (await stage.client('new')).publish(`$delayed/1/${topic}`, 'x');
      await stage.wait(2000);
    },
  });
  expect(got).toEqual(['d/1 x', 'd/1 x']);
});

test('a transparent bridge asks for the filter behind $exclusive/, and for none of this gateway', async () => {
  const got = await seen(FILTERS, {
    base: bridge({ transparent: true }),
    to: {
      'topics.exclusive_subscriptions': true,
      'preset.session.p': { clientid: 'p', topic: [{ remote_topic: 'p' }] },
    },
    before: (stage) => stage.watch('$exclusive/d', '$exclusive/$SYS/#', '$CONTROL/#', '$share/g/e'),
    after: async (stage) => stage.remote.show(),
  });
  expect(got).toEqual(['d', 'p']);
});

test.each(['reload', 'restart'] as const)('one session keeps a filter that a %s makes exclusive', async (by) => {
  const got = await seen(MESSAGES, {
    by,
    to: { 'topics.exclusive_subscriptions': true },
    async before(stage) {
      for (const name of ['one', 'two']) await (await stage.client(name, STAYS)).subscribe('$exclusive/d');
    },
    after: async (stage) => (await stage.client('new')).publish('d', 'x'),
  });
  expect(got).toEqual(['d x']);
});

test.each([
  ['own/state', { 'auth.acl_file': '{dir}/root.acl' }],
  [undefined, { 'auth.acl_file': '{dir}/root.acl' }],
  [undefined, { 'auth.acl.rules': [{ permit: 'deny', action: 'publish' }] }],
  [undefined, { mqtt: { max_topic_levels: 4, retain_available: false } }],
])('the state of a bridge is published to %s with %j', async (topic, limits) => {
  const got = await seen(MESSAGES, {
    by: 'restart',
    base: { ...bridge({ notifications: { topic } }), ...limits },
    after: async (stage) => (await stage.client('new')).subscribe('own/#', '$SYS/broker/connection/#'),
  });
  expect(got).toEqual([`${topic ?? '$SYS/broker/connection/up/state'} 1`]);
});

test.each(['reload', 'restart'] as const)('only its last state is left of a bridge that a %s removes', async (by) => {
  const got = await seen(MESSAGES, {
    by,
    base: { 'mqtt.sys_interval': '1s' },
    from: bridge({ notifications: {} }),
    after: async (stage) => (await stage.client('new')).subscribe('$SYS/bridges/#', '$SYS/broker/connection/#'),
  });
  expect(got).toEqual(['$SYS/broker/connection/up/state 0']);
});
