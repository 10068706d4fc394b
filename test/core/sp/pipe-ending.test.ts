// Both sides stop at once, as when a box shuts down: src/core/sp/pipe-ending.ts. Only what the peer has read is
// delivered.
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { test } from 'vitest';
import { PROTOCOLS } from '../../../src/core/sp/protocol.ts';
import { encodeGreeting } from '../../../src/core/sp/wire.ts';
import { tempFolder } from '../../harness/folders.ts';
import { SP_DEFAULTS, sendText, testDriver, Watch } from '../../harness/sp-sockets.ts';
import { needs } from '../../harness/system.ts';

const ENDS = {
  'reads on and closes': (peer: Socket) => peer.resume().on('end', () => peer.end()),
  'is killed': (peer: Socket) => peer.destroy(),
  'shuts down and closes, as nng does': (peer: Socket) => peer.end(() => setTimeout(() => peer.destroy(), 20)),
  hangs: () => {},
};
const CASES = (['pair0', 'push0'] as const).flatMap((protocol) =>
  ['ipc', 'tcp'].flatMap((scheme) => Object.entries(ENDS).map(([name, end]) => ({ protocol, scheme, name, end }))),
);

test.concurrent.for(CASES)('the peer of $protocol over $scheme $name', async (one, context) => {
  await needs('Linux and koffi', context);
  const path = `${tempFolder({})}/s`;
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true });
  await once(server.listen(one.scheme === 'ipc' ? { path } : { host: '127.0.0.1', port: 0 }), 'listening');
  const socket = testDriver().open(one.protocol, SP_DEFAULTS);
  const watch = new Watch(socket);
  socket.dial(one.scheme === 'ipc' ? `ipc://${path}` : `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const [peer] = await once(server, 'connection');
  context.onTestFinished(() => void peer.destroy());
  server.close();
  peer.write(encodeGreeting(PROTOCOLS[one.protocol].peer));
  await watch.until(() => watch.count('pipe-up') === 1);
  const receipts = ['a', 'b', 'c'].map((text) => {
    sendText(socket, text);
    return socket.receipt();
  });

  const stopped = socket.stop(one.name === 'hangs' ? 200 : 60_000);
  await sleep(50);
  one.end(peer);
  // Node.js has not heard of the peer's end yet.
  context.expect(socket.pipes()[0]?.unreadBytes).not.toBe(0);
  await stopped;
  const expected = one.name.startsWith('reads') ? 'taken' : 'lost';
  await context.expect.poll(() => receipts.map((receipt) => receipt.state())).toEqual(Array(3).fill(expected));
});
