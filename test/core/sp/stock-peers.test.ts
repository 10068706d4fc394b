// The native driver against libnng sockets that are stuck, paused, refusing or at their limits, and nng's URL forms.
import { networkInterfaces } from 'node:os';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import type { Protocol, SpOptions, SpSocket } from '../../../src/core/sp/sp.ts';
import { tempFolder } from '../../harness/folders.ts';
import { NngPeers } from '../../harness/nng-peer.ts';
import { SP_DEFAULTS, sendText, testDriver, Watch } from '../../harness/sp-sockets.ts';

const peers = new NngPeers();
const folder = tempFolder();
const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === '::1'));
let sockets: SpSocket[] = [];
let files = 0;

const ipc = (): string => `ipc://${folder}/${++files}.ipc`;

function open(protocol: Protocol, options: Partial<SpOptions> = {}): { socket: SpSocket; watch: Watch } {
  const socket = testDriver().open(protocol, { ...SP_DEFAULTS, ...options });
  sockets.push(socket);
  return { socket, watch: new Watch(socket) };
}

async function listening(protocol: Protocol, url: string, options: Partial<SpOptions> = {}) {
  const { socket, watch } = open(protocol, options);
  socket.listen(url);
  const bound = await watch.state(url, 'listening');
  return { socket, watch, bound, up: (count = 1) => watch.until(() => watch.count('pipe-up') >= count) };
}

afterEach(async () => {
  await peers.clear();
  await Promise.all(sockets.map((socket) => socket.stop(200)));
  sockets = [];
});
afterAll(async () => {
  await peers.remove();
});

describe.skipIf(peers.missing !== null)(`against libnng${peers.missing === null ? '' : ` (${peers.missing})`}`, () => {
  test.each([
    ['tcp://:0', 'tcp://127.0.0.1:PORT'],
    ['tcp4://:0', 'tcp4://127.0.0.1:PORT'],
    ['tcp4://localhost:0', 'tcp://127.0.0.1:PORT'],
    ['ws://127.0.0.1:0', 'ws://127.0.0.1:PORT'],
    ['ws4://localhost:0/a', 'ws://127.0.0.1:PORT/a'],
    [`unix://${folder}/unix.ipc`, `ipc://${folder}/unix.ipc`],
    ...(hasIpv6 ? [['tcp6://:0', 'tcp6://[::1]:PORT']] : []),
  ])('a listener at %s is reached at %s', async (url, dialed) => {
    const { socket, bound, up } = await listening('push0', url);
    const peer = peers.start('pull0', 'dial', dialed.replace('PORT', /:(\d+)(?:\/|$)/.exec(bound)?.[1] ?? ''));
    await up();
    sendText(socket, 'hello');
    await expect.poll(() => peer.messages).toEqual(['ok hello']);
  });

  test('a dialer resolves a name within the family of its scheme', async () => {
    const { bound, watch } = await listening('pull0', 'tcp://127.0.0.1:0');
    open('push0').socket.dial(bound.replace('tcp://127.0.0.1', 'tcp4://localhost'));
    await expect.poll(() => watch.count('pipe-up')).toBe(1);
  });

  test('a message above the frame limit of a WebSocket peer arrives in fragments', async () => {
    const { socket, bound, up } = await listening('push0', 'ws://127.0.0.1:0/big');
    const peer = peers.start('pull0', 'dial', bound);
    await up();
    const sizes = [1_500_000, 65_536, 65_537, 131_072, 5];
    for (const size of sizes) sendText(socket, 'x'.repeat(size));
    await expect.poll(() => peer.messages.map((line) => line.length - 3)).toEqual(sizes);
  });

  test('a stuck puller holds only what its socket buffer takes in single writes', async () => {
    const { socket, bound, up } = await listening('push0', ipc(), { overflow: 'block' });
    const stuck = peers.start('pull0', 'dial', bound, '--stock');
    await up();
    const idle = peers.start('pull0', 'dial', bound, '--stock');
    await up(2);
    await stuck.pause();
    for (let i = 0; i < 1000; i++)
      while (!sendText(socket, 'x'.repeat(100))) await new Promise<void>((resolve) => socket.onRoom(resolve));
    const [held, given] = socket.pipes().map((pipe) => pipe.messagesSent);
    // 208 KB, at 768 bytes or more for each write.
    expect(held).toBeLessThan(300);
    await expect.poll(() => idle.messages.length).toBe(given);
  });

  test('a paused listener still accepts after another socket has tried to take its path', async () => {
    const url = ipc();
    const owner = peers.start('pull0', 'listen', url, '--stock');
    await owner.line('ready');
    await owner.pause();
    const rival = open('push0', { reconnectMaxMs: 10 });
    rival.socket.listen(url);
    await rival.watch.until(() => rival.watch.count('endpoint') >= 3);
    await rival.socket.stop(0);
    owner.resume();
    const { socket, watch } = open('push0');
    socket.dial(url);
    await watch.state(url, 'connected');
    sendText(socket, 'alive');
    await expect.poll(() => owner.messages).toEqual(['ok alive']);
  });

  describe.each(['ipc', 'tcp', 'ws'])('over %s, a receipt', (scheme) => {
    const url = (): string => (scheme === 'ipc' ? ipc() : `${scheme}://127.0.0.1:0`);

    test('is lost for a message above the limit of the peer, and for those behind it', async () => {
      const { socket, bound, up } = await listening('push0', url(), { sendBuffer: 16 << 20 });
      // nng 1.5 applies no limit to a WebSocket that it has dialed.
      if (scheme === 'ws') open('pull0', { recvMaxSize: 4 << 20 }).socket.dial(bound);
      else peers.start('pull0', 'dial', bound);
      await up();
      const receipts = [(4 << 20) + 1, 1].map((size) => {
        sendText(socket, 'x'.repeat(size));
        return socket.receipt();
      });
      await expect.poll(() => receipts.map((receipt) => receipt.state())).toEqual(['lost', 'lost']);
    });

    test('is taken for a message that the peer read before it ended', async () => {
      const { socket, bound, up } = await listening('push0', url());
      const peer = peers.start('pull0', 'dial', bound);
      await up();
      sendText(socket, 'read');
      const receipt = socket.receipt();
      await peer.line('ok read');
      await peer.kill();
      await expect.poll(() => receipt.state()).toBe('taken');
    });
  });
});
