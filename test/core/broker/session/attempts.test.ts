// Connections of one client whose logins end in another order than they began.
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Authenticator, Identity } from '../../../../src/core/auth/auth.ts';
import { ConnectAttempts } from '../../../../src/core/broker/session/connect/attempts.ts';
import type { Qos } from '../../../../src/core/mqtt/packet.ts';
import { memoryPair } from '../../../../src/core/transport/memory.ts';
import { openAedesRoom } from '../../../features/aedes/room.ts';
import { openRoom, type RoomClient, settled } from '../room.ts';

const WILL = { topicName: 'door', payload: Buffer.from('gone'), qos: 0, retain: true, properties: null } as const;

async function slowLogins(open = openRoom) {
  const logins: (() => void)[] = [];
  const authenticate: Authenticator['authenticate'] = async ({ clientId, username, remoteAddress, listener }) => {
    await new Promise<void>((go) => logins.push(go));
    return { accepted: true, identity: { clientId, username, remoteAddress, listener, claims: null, internal: false } };
  };
  const room = await open({ authenticator: { authenticate } });
  onTestFinished(() => room.stop());
  const heard: string[] = [];
  room.broker.attach({ clientId: 'b', username: null, kind: 'bridge', bridge: 'nng:b', trusted: false }).subscribe({
    ...{ topicFilter: 'door', qos: 2, retainHandling: 2 },
    receiver: { receive: (publication) => void heard.push(Buffer.from(publication.payload()).toString()) },
  });
  const attempt = async (clientId: string, text: string, qos: Qos = 1, hasWill = false): Promise<RoomClient> => {
    const client = room.open(4, `listener${logins.length}`);
    client.connect(clientId, { will: hasWill ? { ...WILL, delayInterval: 0 } : null });
    client.publish('door', text, qos, { retain: true });
    await settled();
    return client;
  };
  const finish = async (...order: number[]): Promise<void> => {
    for (const n of order) {
      logins[n]();
      await settled(30);
    }
  };
  return { room, heard, attempt, finish };
}

describe.each([
  ['native', openRoom],
  ['aedes', openAedesRoom],
])('%s', (_, open) => {
  test.each([
    ['has hung up', 'door', 1, true],
    ['has hung up at QoS 2', 'door', 2, true],
    ['has no client id', '', 1, true],
    ['still seems connected', 'door', 1, false],
  ] as const)('an overtaken attempt that %s has no effect', async (_, clientId, qos, hangsUp) => {
    const { room, heard, attempt, finish } = await slowLogins(open);
    const first = await attempt(clientId, 'open', qos, true);
    await room.advance(2000);
    if (hangsUp) first.connection.shutdown();
    const second = await attempt(clientId, 'closed', qos);
    await finish(1, 0);
    expect([heard, first.closed, second.closed]).toEqual([['closed'], true, false]);
  });

  test('an overtaken attempt has no effect after the later one has left', async () => {
    const { heard, attempt, finish } = await slowLogins(open);
    await attempt('door', 'open');
    const second = await attempt('door', 'closed');
    await finish(1);
    second.connection.destroy();
    await settled();
    await finish(0);
    expect(heard).toEqual(['closed']);
  });

  test('clients without an id do not displace each other', async () => {
    const { heard, attempt, finish } = await slowLogins(open);
    for (const text of ['a', 'b']) await attempt('', text);
    await finish(1, 0);
    expect(heard).toEqual(['b', 'a']);
  });

  test('a client that publishes and leaves at once is heard each time, in order', async () => {
    const { heard, attempt, finish } = await slowLogins(open);
    for (const text of ['a', 'b', 'c']) (await attempt('door', text, 0)).connection.shutdown();
    await finish(2, 1, 0);
    expect(heard).toEqual(['a', 'b', 'c']);
  });
});

test.each([20_000, 40_000])('an overtaken attempt is still refused after %i other clients', (count) => {
  const attempts = new ConnectAttempts();
  const [early, other] = memoryPair();
  const admit = (connection: typeof early, clientId: string): unknown =>
    attempts.admit({ connection, departure: null, isClosed: () => false }, { clientId } as Identity, true);
  attempts.arrivals.set(early, performance.now() - 1);
  const refusals = Array.from({ length: count }, (_, n) => admit(other, `c${n}`));
  expect(new Set(refusals)).toEqual(new Set([null]));
  expect(admit(early, 'c0')).not.toBeNull();
});
