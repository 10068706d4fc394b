// Connections of a proxy that are still in their handshake, over real sockets.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connectAsync } from 'mqtt';
import { expect, it, onTestFinished } from 'vitest';
import { testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';

it('pending handshakes count towards per_ip until they end', async () => {
  const port = await freePort();
  const { gateway, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false
    proxy.p { bind = "127.0.0.1:${port}", protocol = ws, default = local, limit_conn.per_ip = 2, preread_timeout = 60s }`);
  onTestFinished(stop);
  const silent = async (): Promise<Socket> => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    await once(socket, 'connect');
    return socket.resume();
  };
  const pending = [await silent(), await silent()];
  await once(await silent(), 'close');
  expect(gateway.metrics.value('tidegate_proxy_refused_total', { proxy: 'p', status: '503' })).toBe(1);
  for (const socket of pending) await once(socket.end(), 'close');
  const dial = () => connectAsync(`ws://127.0.0.1:${port}/mqtt`, { reconnectPeriod: 0 });
  const clients = [await dial(), await dial()];
  expect(clients.map(({ connected }) => connected)).toEqual([true, true]);
  await Promise.all(clients.map((client) => client.endAsync(true)));
});
