// The first frame above the default limit of stock peers is announced by its header (src/core/sp/announcement.ts).
import { spawn, spawnSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { BlockPool } from '../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { nativeDriver } from '../../../src/core/sp/native.ts';
import type { Protocol } from '../../../src/core/sp/sp.ts';
import { MemoryNetwork } from '../../../src/core/transport/memory.ts';
import { spTransports } from '../../../src/gateway/transports.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { SP_DEFAULTS, sendText, testDriver, Watch } from '../../harness/sp-sockets.ts';

const hasNanocat = spawnSync('nanocat', ['--help']).error === undefined;
const folder = tempFolder();
const LARGE = 'x'.repeat(1_500_000);

/** A listener whose clock stands still. */
async function listener(protocol: Protocol, url = 'tcp://127.0.0.1:0') {
  const clock = new FakeClock();
  const parts = { transports: spTransports(new MemoryNetwork()), clock, turn: new Turn(), pool: new BlockPool() };
  const socket = nativeDriver(parts).open(protocol, { ...SP_DEFAULTS, overflow: 'block' });
  const watch = new Watch(socket);
  onTestFinished(() => socket.stop(0));
  socket.listen(url);
  return { socket, watch, clock, bound: await watch.state(url, 'listening') };
}

async function connected(protocol: Protocol, peerProtocol: Protocol) {
  const made = await listener(protocol);
  const peer = testDriver().open(peerProtocol, SP_DEFAULTS);
  const { bodies } = new Watch(peer);
  onTestFinished(() => peer.stop(0));
  if (peerProtocol === 'sub0') peer.subscribe(new Uint8Array(0));
  peer.dial(made.bound);
  await made.watch.until(() => made.watch.count('pipe-up') === 1);
  return { ...made, lengths: () => bodies.map((body) => body.length) };
}

test.skipIf(!hasNanocat).each([
  ['pair0', '--pair', `ipc://${folder}/pair.ipc`],
  ['pair0', '--pair', 'tcp://127.0.0.1:0'],
  ['push0', '--pull', `ipc://${folder}/push.ipc`],
] as const)(
  'a nanomsg peer of %s (%s, %s) is served after it refused a frame (needs nanocat)',
  async (protocol, flag, url) => {
    const { socket, watch, clock, bound } = await listener(protocol, url);
    const nanocat = spawn('nanocat', [flag, '--connect', bound, '--ascii']);
    onTestFinished(() => void nanocat.kill('SIGKILL'));
    let printed = '';
    nanocat.stdout.on('data', (chunk) => (printed += chunk));
    await watch.until(() => watch.count('pipe-up') === 1);
    sendText(socket, LARGE);
    const receipt = socket.receipt();
    await watch.until(() => watch.count('pipe-up') === 2);
    sendText(socket, 'small');
    await expect.poll(() => printed).toBe('small\n');
    clock.advance(100);
    await expect.poll(() => receipt.state()).toBe('lost');
  },
);

test('the body follows after a moment, before later frames, and only the first large frame waits', async () => {
  const { socket, clock, lengths } = await connected('pub0', 'sub0');
  for (const text of ['a', LARGE, 'bb']) expect(sendText(socket, text)).toBe(true);
  await expect.poll(lengths).toEqual([1]);
  expect(socket.ready(1)).toBe(false);
  clock.advance(100);
  await expect.poll(lengths).toEqual([1, LARGE.length, 2]);
  sendText(socket, `${LARGE}!`);
  await expect.poll(lengths).toEqual([1, LARGE.length, 2, LARGE.length + 1]);
});

test.each([
  ['pub0', 'sub0'],
  ['push0', 'pull0'],
  ['pair1', 'pair1'],
] as const)('%s does not wait while more large frames come', async (protocol, peerProtocol) => {
  const { socket, lengths } = await connected(protocol, peerProtocol);
  sendText(socket, LARGE);
  while (!sendText(socket, LARGE)) await new Promise<void>((resolve) => socket.onRoom(resolve));
  await expect.poll(lengths).toEqual([LARGE.length, LARGE.length]);
});

test('a stop sends the body', async () => {
  const { socket, lengths } = await connected('push0', 'pull0');
  sendText(socket, LARGE);
  await socket.stop(60_000);
  await expect.poll(lengths).toEqual([LARGE.length]);
});
