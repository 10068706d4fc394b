// A storm at a port, with real sockets. The clock moves only when a connection is served.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { optionalLibc } from '../../../src/core/base/system/libc.ts';
import { onlyConnects } from '../../../src/core/mqtt/codec/hint.ts';
import { AcceptQueue, type PortUser, SOCKET_OPTIONS } from '../../../src/core/transport/accept-queue.ts';
import { Acceptor } from '../../../src/core/transport/acceptor.ts';
import { descriptorOf } from '../../../src/core/transport/socket.ts';
import { needs } from '../../harness/system.ts';
import { untilCount } from '../../harness/wait.ts';

const COUNT = 60;
const ALL = Array.from({ length: COUNT }, (_, n) => n);

interface Storm {
  readonly serveMs: number;
  readonly isWanted?: PortUser['isWanted'];
  readonly hangsUp?: (n: number) => boolean;
}

/** Each peer sends its number. Returns the numbers in the order of their service, and why the others were lost. */
async function storm({ serveMs, isWanted, hangsUp }: Storm) {
  let nowMs = 0;
  let [accepted, mostLate] = [0, 0];
  const served: Promise<number>[] = [];
  const lost: string[] = [];
  const arrivals = new AcceptQueue(() => nowMs);
  const server = createServer(SOCKET_OPTIONS, (socket) => {
    accepted++;
    arrivals.add(socket, server);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  arrivals.serve({
    perRound: 1,
    isWanted,
    lost: (reason) => lost.push(reason),
    take: (socket) => {
      nowMs += serveMs;
      mostLate = Math.max(mostLate, arrivals.lateCount);
      served.push(once(socket, 'data').then(([bytes]) => socket.destroy() && bytes[0]));
    },
  });
  const peers = ALL.map((n) => {
    const peer = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {});
    peer.write(Buffer.of(n));
    return hangsUp?.(n) ? peer.end() : peer;
  });
  onTestFinished(() => {
    server.close();
    for (const peer of peers) peer.destroy();
  });
  await untilCount(() => served.length + lost.length, COUNT);
  return { served: await Promise.all(served), lost, accepted, mostLate };
}

const never = (): boolean => false;
const always = (): boolean => true;

test('connections that are served in time keep their order', async () => {
  expect(await storm({ serveMs: 1, isWanted: never })).toMatchObject({ served: ALL, mostLate: 0 });
});

test('once connections are late, the newest come first, and all that stay are served with their input', async () => {
  const { served, accepted, mostLate } = await storm({ serveMs: 400, isWanted: never });
  expect(served.indexOf(COUNT - 1)).toBeLessThan(COUNT / 2);
  expect(served.sort((a, b) => a - b)).toEqual(ALL);
  expect(mostLate).toBeGreaterThan(COUNT / 2);
  // The others did not have to wait for a round each.
  expect(accepted < COUNT / 2).toBe(optionalLibc() !== null);
});

test('late peers that have hung up are not served, unless they need no answer', async () => {
  const { served, lost } = await storm({ serveMs: 400, hangsUp: (n) => n >= 30, isWanted: ([n]) => n === 40 });
  expect(served.filter((n) => n >= 30)).toEqual([40]);
  expect(lost).toEqual(Array(29).fill('gave-up'));
});

test('a listener that cannot tell who needs an answer gets all connections in order', async () => {
  expect((await storm({ serveMs: 400, hangsUp: always })).served).toEqual(ALL);
});

test('no later connection overtakes a peer that has left at once, however long that takes', async () => {
  const hangsUp = (n: number): boolean => n % 2 === 0;
  const { served, lost } = await storm({ serveMs: 10_000, hangsUp, isWanted: (_, overtaken) => !overtaken });
  expect(lost).toEqual([]);
  expect(served.filter((n, i) => hangsUp(n) && Math.max(...served.slice(0, i)) > n)).toEqual([]);
});

test('the kernel probes a connection only once it is served', async () => {
  await needs('Linux and koffi');
  const libc = optionalLibc() ?? expect.unreachable();
  const limits = { maxConnections: 0, handshakeTimeoutMs: 1000, proxyProtocol: false };
  const acceptor = new Acceptor({ ...limits, reject: () => {}, onSocket: () => {} });
  const { arrivals, bound, user } = await acceptor.bind({ host: '127.0.0.1', port: 0 });
  const added = vi.spyOn(arrivals, 'add').mock.calls;
  arrivals.serve(null);
  const peer = connect(bound[0].port, '127.0.0.1');
  onTestFinished(() => {
    for (const socket of [peer, added[0]?.[0]]) socket?.destroy();
    return acceptor.close();
  });
  await expect.poll(() => added.length).toBe(1);
  const isProbed = (): boolean => {
    const [SOL_SOCKET, SO_KEEPALIVE, value] = [1, 9, new Uint8Array(4)];
    libc.getsockopt(descriptorOf(added[0][0]), SOL_SOCKET, SO_KEEPALIVE, value, Uint32Array.of(value.length));
    return value.includes(1);
  };
  expect(isProbed()).toBe(false);
  arrivals.serve(user);
  await expect.poll(isProbed).toBe(true);
});

const CONNECT = '100d00044d5154540402003c000163';
test.each([
  ['nothing', '', true],
  ['CONNECT and SUBSCRIBE', `${CONNECT}8206000100017400`, true],
  ['CONNECT and PUBLISH', `${CONNECT}300400017478`, false],
  ['a bad length', '10ffffffffff', false],
  ['another protocol', '474554202f', false],
])('a peer that has sent %s: %s only connects: %s', (_, hex, expected) => {
  expect(onlyConnects(Buffer.from(hex, 'hex'))).toBe(expected);
});
