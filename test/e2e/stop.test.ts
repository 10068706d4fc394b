// An orderly stop while a subscriber's messages have all left the gateway, but still wait in the kernel.
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { LINGER_MS } from '../../src/core/transport/stream.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { untilCount } from '../harness/wait.ts';
import { MqttPeer } from '../search/releases/peers.ts';

const COUNT = 40;

test.each([
  { first: 1, rest: 1, stored: false },
  { first: 2, rest: 2, stored: false },
  { first: 1, rest: 0, stored: true },
] as const)('a late acknowledgement does not reset the connection: %o', async ({ first, rest, stored }) => {
  const program = await gatewayProgram();
  const store = stored ? 'path = "{dir}/db"' : 'enable = false';
  const gateway = new KillGateway(program, `listeners.tcp.bind = "127.0.0.1:0", persistence.${store}`);
  onTestFinished(() => gateway.remove().then(() => program.remove()));
  await gateway.start();
  const [slow, quick] = ['slow', 'quick'].map((id) =>
    new MqttPeer(connect(gateway.port, '127.0.0.1')).connect(id, stored, 'a'),
  );
  await expect.poll(() => slow.subscribed && quick.subscribed).toBe(true);
  slow.allow(0);
  for (let i = 0; i < COUNT; i++) quick.socket.write(quick.encode('a', Buffer.alloc(5000), i === 0 ? first : rest));
  await untilCount(() => quick.numbers.length, COUNT);

  const stopped = gateway.stop();
  await sleep(1.3 * LINGER_MS);
  slow.allow(Number.POSITIVE_INFINITY);
  await stopped;
  await expect.poll(() => slow.socket.destroyed).toBe(true);
  expect(slow.numbers).toHaveLength(COUNT);
});
