// Mount points, delays, checks, quotas and streams with hostile clients or awkward configurations.
import { duplexPair } from 'node:stream';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Metrics } from '../../../../src/core/base/metrics.ts';
import { QuotaSet } from '../../../../src/core/broker/policy/quota.ts';
import { DuplexConnection } from '../../../../src/core/transport/duplex.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { buildPolicies } from '../../../../src/gateway/policies.ts';
import { Folder, identity } from '../../auth/support.ts';
import { openRoom, settled } from '../room.ts';

function configOf(text: string) {
  const folder = new Folder();
  onTestFinished(() => folder.done());
  return loadConfig({ file: folder.put('a.conf', `listeners.tcp.bind = "127.0.0.1:0"\n${text}`), env: {} }).config;
}

async function roomOf(text: string) {
  const config = configOf(text);
  const room = await openRoom({ quotas: (metrics) => new QuotaSet(config.quotas, metrics) });
  room.broker.setPolicies(await buildPolicies(config, room.metrics));
  onTestFinished(() => room.stop());
  return room;
}

describe('a mount point', () => {
  test.each(['tenants/%u', 't/%c-', '%u-%c/'])(
    'by which one client could reach another is refused, case %#',
    (mount) => {
      expect(() => configOf(`listeners.tcp.mount_point = "${mount}"`)).toThrow('another client');
    },
  );

  test('added by a reload denies all topics to a connected client whose name is invalid in it', async () => {
    const policies = await buildPolicies(configOf('listeners.tcp.mount_point = "t/%u/"'), new Metrics());
    const policy = policies?.of(identity('a/b'));
    expect([policy?.plan('t/victim/x')?.refusal, policy?.filter('#')]).toEqual([0x87, 0x87]);
  });
});

describe('delayed messages', () => {
  test('of one user leave room for others, whatever client ids it takes', async () => {
    const room = await roomOf('topics.delayed { enable = true, max_messages = 4 }');
    const delay = async (id: string, username: string) =>
      (await room.client(id, { username })).published('$delayed/9/t', 'x', 1);
    for (const id of 'abcd') await delay(id, 'greedy');
    expect([await delay('e', 'greedy'), await delay('f', 'modest')]).toEqual([0x97, 0]);
    await room.advance(9000);
    expect(await delay('g', 'greedy')).toBe(0);
  });

  test('count with their properties', async () => {
    const client = await (await roomOf('topics.delayed { enable = true, max_bytes = 4KB }')).client('a');
    const properties = { correlationData: Buffer.alloc(60_000) };
    expect(await client.published('$delayed/9/t', '', 1, { properties })).toBe(0x97);
  });
});

test('an empty retained message passes a check only where it clears something', async () => {
  const client = await (await roomOf('validation.v { topics = "#", content = json }')).client('a');
  const refused = async (payload: string) => (await client.published('t', payload, 1, { retain: true })) === 0x99;
  expect([await refused(''), await refused('1'), await refused('')]).toEqual([true, false, false]);
});

describe('a quota', () => {
  const quotasOf = (keys: string) => new QuotaSet(configOf(`quotas.q { ${keys} }`).quotas, new Metrics());

  test('distinguishes long names without storing them', () => {
    const quotas = quotasOf('per = client, connects = 1');
    for (const last of 'aba') quotas.of(identity(null, { clientId: 'c'.repeat(60_000) + last }), 0);
    expect(quotas.view()[0].scopes).toBe(2);
    expect(JSON.stringify(quotas.view()).length).toBeLessThan(2000);
  });

  test('with a full table does not search it for each newcomer', () => {
    const quotas = quotasOf('per = client, sessions = 1');
    const enter = (i: number) => quotas.of(identity(null, { clientId: `c${i}` }), 0)[0];
    for (let i = 0; i < 20_000; i++) enter(i).sessions++;
    const looked = vi.fn(() => 1);
    Object.defineProperty(enter(0), 'sessions', { get: looked });
    for (let i = 1; i <= 10; i++) enter(-i);
    expect(looked).not.toHaveBeenCalled();
  });

  test('for messages in flight does not ask idle clients again for each message', () => {
    const [scope] = quotasOf('per = listener, inflight = 5').of(identity(null), 0);
    const idle = vi.fn(() => 0);
    scope.members.add(idle);
    for (let i = 0; i < 10; i++) scope.inflightFull();
    expect(idle).toHaveBeenCalledTimes(1);
  });

  test('recognises an IPv6 network however its zeros are written', () => {
    const quotas = quotasOf('per = address, sessions = 1');
    const scope = (remoteAddress: string) => quotas.of(identity(null, { remoteAddress }), 0)[0];
    expect(scope('fd00::1') === scope('fd00:0:0:0:1::')).toBe(true);
    expect(scope('fd00::1') === scope('fd00::5:1:2:3:4')).toBe(false);
  });

  async function flooded(keys: string, count: number) {
    const room = await roomOf(`quotas.q { per = client, action = drop, ${keys} }`);
    const client = await room.client('a');
    client.raw(Buffer.concat(Array(count).fill(client.publishBytes('t', 'x'.repeat(94), 0))));
    await settled();
    const dropped = (what: string) => room.metric('quota_total', { quota: 'q', what, outcome: 'dropped' });
    return { room, dropped };
  }

  test('of bytes applies within one read, and is counted under its name', async () => {
    const { room, dropped } = await flooded('bytes = 1000', 100);
    expect([room.broker.client('a')?.messagesIn, dropped('bytes')]).toEqual([10, 90]);
  });

  test('that drops does not read a flood at full speed', async () => {
    const { room, dropped } = await flooded('publishes = 1', 900);
    expect(dropped('publishes')).toBe(500);
    await room.advance(20);
    expect(dropped('publishes')).toBe(899);
  });
});

test.each(['end', 'destroy', 'program'] as const)('a stream that emits no close is closed by %s', async (how) => {
  const [stream, peer] = duplexPair({ emitClose: false });
  peer.resume();
  const connection = new DuplexConnection(stream, 'x', '');
  const closed = vi.fn();
  connection.onClose(closed);
  if (how === 'program') stream.destroy();
  else connection[how]();
  await expect.poll(() => closed.mock.calls.length).toBe(1);
});
