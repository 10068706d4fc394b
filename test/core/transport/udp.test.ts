// Datagram sockets with addresses that cannot be sent to.
import { expect, it, onTestFinished } from 'vitest';
import { bindUdp, connectUdp } from '../../../src/core/transport/udp.ts';

it('a reply to a sender without a port does not throw', async () => {
  const socket = await bindUdp('127.0.0.1', 0);
  onTestFinished(() => socket.close());
  expect(() => socket.send(Buffer.from('x'), 0, '127.0.0.1')).not.toThrow();
});

it('connecting rejects when the system refuses the address', async () => {
  await expect(connectUdp('255.255.255.255', 9)).rejects.toMatchObject({ code: 'TRANSPORT-DIAL' });
});
