// The relay of a shared broker, over a stub of Redis.
import { expect, test, vi } from 'vitest';
import { MessageRelay, type RelayEntry, type RelayParts } from '../../../src/features/aedes/relay.ts';
import { message } from '../../harness/mqtt-remote.ts';

test('a client that connects while a message is on its way to Redis is woken for it', async () => {
  const wake = vi.fn();
  const sessions = new Map<string, object>();
  const publish = async (): Promise<string[]> => {
    sessions.set('moved', { front: { outbox: { wake } } });
    return [];
  };
  const relay = new MessageRelay({
    aedes: { persistence: { subscriptionsByTopic: async () => [{ clientId: 'moved', topic: '#', qos: 1 }] } },
    store: { heardAll: async () => {}, queues: { publish } },
    session: (clientId: string) => sessions.get(clientId),
    stats: { queuedBytes: 0 },
    limits: () => ({ queueLength: 0 }),
    inStep: () => true,
    log: () => {},
    mono: () => 0,
  } as unknown as RelayParts);
  const routed = { packet: { topic: 'a', qos: 1 }, message: message('a', 'x'), later: [], state: 'working' };
  relay.push(routed as unknown as RelayEntry);
  await new Promise(setImmediate);
  expect(wake).toHaveBeenCalledOnce();
});
