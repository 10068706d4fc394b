// Clients inside the process: src/broker/local.ts.
import { expect, test, vi } from 'vitest';
import { openRoom } from './room.ts';

test.each([
  ['remembers 200 short topics', 10, 200],
  ['does not keep 200 topics of 60 KB', 60_000, 201],
])('a local client %s', async (_what, length, checks) => {
  const publish = vi.fn(() => false);
  const { broker } = await openRoom({ authorizer: { publish } });
  const client = broker.attach({ clientId: 'b', username: null, kind: 'bridge', bridge: 'nng:b', trusted: false });
  for (let i = 0; i <= 200; i++) client.publish(String(i % 200).padEnd(length, 'x'), Buffer.of(), 0, 0, 0, false);
  expect(publish.mock.calls.length).toBe(checks);
});
