// `recv_max_size` limits the body alone, for each transport and in both roles.
import { expect, onTestFinished, test } from 'vitest';
import { SP_DEFAULTS, sendText, testDriver, Watch } from '../../harness/sp-sockets.ts';

const CASES = (['pair0', 'pair1'] as const).flatMap((protocol) =>
  ['tcp', 'ws'].flatMap((scheme) => ['listens', 'dials'].map((role) => [protocol, role, scheme] as const)),
);

test.each(CASES)('a %s that %s over %s takes a body at the limit, and none above', async (protocol, role, scheme) => {
  const sockets = [100, 0].map((recvMaxSize) => testDriver().open(protocol, { ...SP_DEFAULTS, recvMaxSize }));
  onTestFinished(async () => void (await Promise.all(sockets.map((socket) => socket.stop(0)))));
  const [receiver, sender] = sockets.map((socket) => ({ socket, watch: new Watch(socket) }));
  const [listener, dialer] = role === 'listens' ? [receiver, sender] : [sender, receiver];
  const url = `${scheme}://127.0.0.1:0`;
  listener.socket.listen(url);
  dialer.socket.dial(await listener.watch.state(url, 'listening'));
  await sender.watch.until(() => sender.watch.count('pipe-up') === 1);

  for (const bytes of [100, 101]) sendText(sender.socket, 'x'.repeat(bytes));
  const { watch } = receiver;
  await watch.until(() => watch.count('pipe-down') > 0 || watch.bodies.length > 1);
  expect(watch.bodies.map((body) => body.length)).toEqual([100]);
});
