// How req0 chooses a peer, when it sends a request again, and what one bad reply or request costs.
import { afterEach, expect, test } from 'vitest';
import { BlockPool } from '../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { nativeDriver } from '../../../src/core/sp/native.ts';
import type { SendReply, SpOptions, SpSocket } from '../../../src/core/sp/sp.ts';
import { MemoryNetwork } from '../../../src/core/transport/memory.ts';
import { spTransports } from '../../../src/gateway/transports.ts';
import { FakeClock } from '../../harness/clock.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../../harness/sp-sockets.ts';

let sockets: SpSocket[] = [];
afterEach(async () => {
  await Promise.all(sockets.map((socket) => socket.stop(200)));
  sockets = [];
});

/** A listening req0 socket on the fake clock. */
async function asker(options: Partial<SpOptions> = {}, url = 'tcp://127.0.0.1:0') {
  const clock = new FakeClock();
  const parts = { transports: spTransports(new MemoryNetwork()), clock, turn: new Turn(), pool: new BlockPool() };
  const socket = nativeDriver(parts).open('req0', { ...SP_DEFAULTS, resendMs: 0, ...options });
  sockets.push(socket);
  const watch = new Watch(socket);
  socket.listen(url);
  const bound = await watch.state(url, 'listening');
  const ask = (text: string, timeoutMs = 0): Promise<string> =>
    new Promise((resolve) => {
      let reply: string | null = null;
      socket.request?.(Buffer.from(text), timeoutMs, {
        reply: (bytes, start, end) => {
          reply = Buffer.from(bytes.subarray(start, end)).toString();
        },
        ended: (how) => resolve(reply ?? how),
      });
    });
  /** A worker that keeps requests that start with "slow" and answers "big" with 100 KB. */
  const worker = async (more: Partial<SpOptions> = {}) => {
    const rep = testDriver().open('rep0', { ...SP_DEFAULTS, reconnectMaxMs: 10, ...more });
    sockets.push(rep);
    const seen: string[] = [];
    const kept: SendReply[] = [];
    rep.onRequest?.((bytes, start, end, answer) => {
      const text = Buffer.from(bytes.subarray(start, end)).toString();
      seen.push(text);
      if (text.startsWith('slow')) kept.push(answer);
      else answer(text === 'big' ? Buffer.alloc(100_000) : Buffer.from(`re:${text}`));
    });
    const before = watch.count('pipe-up');
    rep.dial(bound);
    await watch.until(() => watch.count('pipe-up') > before);
    return { seen, kept };
  };
  return { clock, socket, watch, ask, worker };
}

test('requests pass a busy peer, also after its request has timed out', async () => {
  const { ask, worker, clock } = await asker();
  const [busy, free] = [await worker(), await worker()];
  const slow = ask('slow', 1000);
  for (const text of ['a', 'b', 'c']) expect(await ask(text)).toBe(`re:${text}`);
  clock.advance(1000);
  expect(await slow).toBe('timeout');
  for (const text of ['d', 'e']) await ask(text);
  expect([busy.seen, free.seen]).toEqual([['slow'], ['a', 'b', 'c', 'd', 'e']]);
});
test('idle peers take turns', async () => {
  const { ask, worker } = await asker();
  const [one, two] = [await worker(), await worker()];
  for (const text of ['a', 'b', 'c', 'd']) await ask(text);
  expect([one.seen.join(''), two.seen.join('')]).toEqual(['ac', 'bd']);
});
test('with a window, a request that times out while it waits is never run', async () => {
  const { ask, worker, clock } = await asker({ window: 1 });
  const { seen, kept } = await worker();
  const [slow, late, patient] = [ask('slow'), ask('late', 1000), ask('patient')];
  clock.advance(1000);
  await expect.poll(() => kept.length).toBe(1);
  kept[0](Buffer.from('done'));
  expect(await Promise.all([slow, late, patient])).toEqual(['done', 'timeout', 're:patient']);
  expect(seen).toEqual(['slow', 'patient']);
});
test.each([
  [0, 1],
  [60_000, 2],
])('with a resend time of %d ms a job of 63 s is sent %d times', async (resendMs, times) => {
  const { ask, worker, clock, socket } = await asker({ resendMs });
  const [first] = [await worker(), await worker()];
  const answered = ask('slow', 120_000);
  await expect.poll(() => first.kept.length).toBe(1);
  clock.advance(63_000);
  first.kept[0](Buffer.from('done'));
  expect([await answered, socket.stats.messagesSent]).toEqual(['done', times]);
});
test.each(['tcp', 'ws'])('over %s a reply above the size limit fails only its request', async (scheme) => {
  const { ask, worker } = await asker({ recvMaxSize: 1000 }, `${scheme}://127.0.0.1:0`);
  const { seen } = await worker();
  expect(await Promise.all(['a', 'big', 'b'].map((text) => ask(text)))).toEqual(['re:a', 'too-large', 're:b']);
  expect(seen.filter((text) => text === 'big')).toHaveLength(1);
});
test('a request that its peer keeps closing over fails, and those behind it are answered', async () => {
  const { ask, worker } = await asker();
  await worker({ recvMaxSize: 100 });
  expect(await Promise.all([ask('x'.repeat(200), 5000), ask('a', 5000)])).toEqual(['lost', 're:a']);
});
test('a request that is too old to start is not sent to a peer that comes later', async () => {
  const { socket, worker, clock, ask } = await asker();
  const ends: string[] = [];
  socket.request?.(Buffer.from('stale'), 5000, { reply: () => {}, ended: (how) => ends.push(how) }, 1000);
  clock.advance(1001);
  const { seen } = await worker();
  await ask('fresh');
  expect([ends, seen]).toEqual([['timeout'], ['fresh']]);
});
