// The ways of reading from a socket, and when each of them stops and goes on: src/core/transport/stream.ts.
import { EventEmitter, once } from 'node:events';
import { Socket } from 'node:net';
import { setImmediate as nextRound } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { Pace, SLICE_MS } from '../../../src/core/base/flow/pace.ts';
import { FULL_READ_BYTES } from '../../../src/core/base/flow/read-share.ts';
import { LargeBuffers } from '../../../src/core/transport/read-buffers.ts';
import { peerOf, StreamConnection } from '../../../src/core/transport/stream.ts';
import { connected } from './stream-bench.ts';

const WAYS = {
  onData(connection, take) {
    connection.onData(take);
    return true;
  },
  fill: (connection, take) =>
    connection.fill({
      place: () => Buffer.alloc(FULL_READ_BYTES),
      take: (buffer, bytes) => take(buffer.subarray(0, bytes)),
    }),
  readInto: (connection, take) =>
    connection.readInto(new LargeBuffers(), (chunk) => {
      take(chunk);
      return false;
    }),
} satisfies Record<string, (connection: StreamConnection, take: (chunk: Buffer) => void) => boolean>;

/** Collects the input. `work` runs for each chunk, and next() resolves right after one. */
function reading(connection: StreamConnection, way: keyof typeof WAYS, work = (): unknown => null) {
  const events = new EventEmitter();
  const input = { text: '', next: () => once(events, 'chunk') };
  const isSupported = WAYS[way](connection, (chunk) => {
    input.text += chunk;
    work();
    events.emit('chunk');
  });
  expect(isSupported).toBe(true);
  return input;
}

/** Stops performance.now(), and returns a function that spends one slice on it. */
function costlyWork(): () => void {
  let nowMs = 1000;
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  return () => {
    nowMs += SLICE_MS;
  };
}

describe.each(['onData', 'fill', 'readInto'] as const)('%s', (way) => {
  test('gets what arrived before it first, and goes on after a half close', async () => {
    const { connection, socket, peer, closed } = await connected();
    peer.write('early ');
    await once(socket, 'readable');
    connection.resume();
    await nextRound();
    const input = reading(connection, way);
    connection.shutdown();
    peer.end('late');
    expect([await closed, input.text]).toEqual([{ by: 'peer' }, 'early late']);
  });

  test('does not undo a pause', async () => {
    const { connection, socket } = await connected();
    connection.pause();
    reading(connection, way);
    expect(socket.isPaused()).toBe(true);
  });

  test('gets nothing after an end, and no pause hides the close of the peer', async () => {
    const { connection, socket, peer, closed } = await connected();
    const work = costlyWork();
    const input = reading(connection, way, () => {
      work();
      connection.end();
      connection.pause();
    });
    peer.write(Buffer.alloc(FULL_READ_BYTES));
    await input.next();
    expect(socket.isPaused()).toBe(false);
    peer.end('late');
    expect([await closed, input.text.length]).toEqual([{ by: 'us' }, FULL_READ_BYTES]);
  });

  test.each([
    [FULL_READ_BYTES - 1, 'open', false],
    [FULL_READ_BYTES, 'open', true],
    [FULL_READ_BYTES, 'half closed', true],
  ])('after a costly read of %i bytes while %s, other sockets come first: %s', async (bytes, state, waits) => {
    const { connection, socket, peer } = await connected();
    const input = reading(connection, way, costlyWork());
    if (state !== 'open') connection.shutdown();
    peer.write(Buffer.alloc(bytes));
    await input.next();
    connection.resume();
    expect(socket.isPaused()).toBe(waits);
    await nextRound();
    expect(socket.isPaused()).toBe(false);
  });
});

test('under TLS a small record counts as a full read, and a pause outlasts the wait', async () => {
  const { connection, socket, peer } = await connected('tls');
  const input = reading(connection, 'onData', costlyWork());
  peer.write('a');
  await input.next();
  expect(socket.isPaused()).toBe(true);
  connection.pause();
  await nextRound();
  expect(socket.isPaused()).toBe(true);
});

test.each([
  ['tls', true],
  ['tcp', false],
] as const)('over %s, what a paused socket reads ahead is cut to one full read: %s', async (kind, isCut) => {
  const { socket } = await connected(kind);
  expect(socket.readableHighWaterMark === FULL_READ_BYTES).toBe(isCut);
});

test.each([
  ['onData', 'onData'],
  ['onData', 'readInto'],
  ['readInto', 'readInto'],
  ['readInto', 'onData'],
] as const)('a reader by %s is replaced by one by %s, also after a half close', async (first, second) => {
  const { connection, socket, peer, closed } = await connected();
  const replaced = reading(connection, first);
  connection.shutdown();
  const input = reading(connection, second);
  connection.pause();
  expect(socket.isPaused()).toBe(true);
  connection.resume();
  peer.end('a');
  await closed;
  expect([replaced.text, input.text]).toEqual(['', 'a']);
});

test.each([true, false])('the buffer of a borrowed chunk is reused unless it is kept: %s', async (keeps) => {
  const { connection, peer } = await connected();
  const chunks: Buffer[] = [];
  for (const text of 'ab') {
    peer.write(text);
    await new Promise((resolve) =>
      connection.readInto(new LargeBuffers(), (chunk) => {
        resolve(chunks.push(chunk));
        return keeps;
      }),
    );
  }
  expect(chunks.join('')).toBe(keeps ? 'ab' : 'bb');
});

test('a reader that destroys the connection gets none of the chunks that were buffered behind', async () => {
  const { connection, socket, closed } = await connected();
  for (const text of 'ab') socket.push(text);
  const input = reading(connection, 'onData', () => connection.destroy());
  await closed;
  expect(input.text).toBe('a');
});

test('a reader that comes after the end gets nothing', async () => {
  const { connection, peer, closed } = await connected();
  connection.end();
  const input = reading(connection, 'onData');
  peer.end('late');
  await closed;
  expect(input.text).toBe('');
});

test.each(['fill', 'readInto'] as const)('%s is refused under TLS, after the end and without a handle', async (way) => {
  const [secure, ended] = [await connected('tls'), await connected()];
  ended.connection.end();
  const bare = new StreamConnection('tcp', new Socket(), peerOf(ended.socket));
  for (const connection of [secure.connection, ended.connection, bare])
    expect(WAYS[way](connection, () => {})).toBe(false);
});

describe('paced input', () => {
  /** The first piece of a read has 4096 bytes. */
  const TWO_PIECES = Buffer.alloc(5000);

  /** The next slice never comes. */
  async function paced() {
    const bench = await connected();
    const pace = new Pace(() => performance.now());
    vi.spyOn(pace, 'later').mockImplementation(() => {});
    bench.connection.paceInput(pace, 'peer');
    return bench;
  }

  test('waits for its next slice, but is handed over before a close', async () => {
    const { connection, socket, peer, closed } = await paced();
    const input = reading(connection, 'onData', costlyWork());
    peer.write(TWO_PIECES);
    await input.next();
    await nextRound();
    connection.resume();
    expect([input.text.length, socket.isPaused()]).toEqual([4096, true]);
    socket.destroy();
    expect([await closed, input.text.length]).toEqual([{ by: 'peer' }, 5000]);
  });

  test('stops the socket after a costly read, even a short one', async () => {
    const { connection, socket, peer } = await paced();
    const input = reading(connection, 'onData', costlyWork());
    peer.write(Buffer.alloc(FULL_READ_BYTES - 1));
    await input.next();
    expect(socket.isPaused()).toBe(true);
  });

  test('is discarded after an end, and does not stop the socket then', async () => {
    const { connection, socket, peer, closed } = await paced();
    const work = costlyWork();
    const input = reading(connection, 'onData', () => {
      work();
      connection.end();
    });
    peer.end(TWO_PIECES);
    await input.next();
    expect(socket.isPaused()).toBe(false);
    await closed;
    expect(input.text.length).toBe(4096);
  });

  test.each([
    ['several messages', [4096, 904]],
    ['one message', [5000]],
    ['earlier input', [4096, 904]],
  ])('of %s arrives in pieces of %j bytes', async (what, pieces) => {
    const { connection, socket, peer, closed } = await paced();
    peer.write(TWO_PIECES);
    if (what === 'earlier input') await once(socket, 'readable');
    const take = vi.fn();
    vi.spyOn(performance, 'now').mockReturnValue(1000);
    connection.fill({ place: () => Buffer.alloc(8192), take, isOneMessage: () => what === 'one message' });
    peer.end();
    await closed;
    expect(take.mock.calls.map(([, bytes]) => bytes)).toEqual(pieces);
  });
});

test.each(['onData', 'fill'])(
  'paced input by %s goes on after a half close, and a pause outlasts its slices',
  async (way) => {
    const { connection, socket, peer, closed } = await connected();
    let nowMs = 0;
    let received = 0;
    const take = (_: Buffer, bytes: number): void => {
      if (received === 0) connection.pause();
      nowMs += SLICE_MS;
      received += bytes;
    };
    connection.paceInput(new Pace(() => nowMs), 'peer');
    const buffer = Buffer.alloc(65_536);
    if (way === 'fill') expect(connection.fill({ place: () => buffer, take })).toBe(true);
    else connection.onData((chunk) => take(chunk, chunk.length));
    connection.shutdown();
    peer.write(Buffer.alloc(1000));
    await expect.poll(() => received, { interval: 5 }).toBe(1000);
    await nextRound();
    expect(socket.isPaused()).toBe(true);
    connection.resume();
    peer.write(Buffer.alloc(40_000));
    await expect.poll(() => received, { interval: 5 }).toBe(41_000);
    expect(nowMs / SLICE_MS).toBeGreaterThan(10);
    peer.end(Buffer.alloc(40_000));
    await closed;
    expect(received).toBe(81_000);
  },
);
