// close() of `tidegate/nng`: frames that are on their way arrive, or the program hears of their loss.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { PROTOCOLS } from '../../../../src/core/sp/protocol.ts';
import { encodeGreeting } from '../../../../src/core/sp/wire.ts';
import { FrameInbox } from '../../../../src/tools/library/nng/inbox.ts';
import type { NngSocket } from '../../../../src/tools/library/nng/nng.ts';
import { Authority, hasOpenssl } from '../../../harness/certificates.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { until } from '../../../harness/wait.ts';
import { dial, embedded, ipcUrl, listen, quietly, URLS, urlOf } from './sockets.ts';

const NUMBERS = [...Array(300).keys()];
const HOUR_MS = 3_600_000;

describe.for(URLS)('over %s', (url) => {
  test.for([
    ['pull0', 'push', 1000],
    ['pull0', 'push', 30_000],
    ['sub0', 'pub', 1000],
    ['pair0', 'pair', 1000],
  ] as const)('a %s behind a %s spool gets all frames of %i bytes across a close', async ([pattern, type, bytes]) => {
    const [got, errors]: [number[], unknown[]] = [[], []];
    const first = await listen(pattern, urlOf(url), { onError: (error) => errors.push(error) });
    const gateway = await embedded(`persistence.path = "${tempFolder()}/t.db"
      bridges.nng.${type}.b { enable = true, ${type}_url = "${first.url}", mode = dial, spool = 64MB
        forwards = [{ local_topic = a, frame = payload, qos = 1 }] }`);
    await Promise.all(NUMBERS.map((n) => gateway.publish('a', String(n).padEnd(bytes), { qos: 1 })));
    for await (const frame of first)
      if (got.push(Number(String(frame))) === 1) await sleep(600).then(() => first.close({ timeoutMs: 60_000 }));
    await gateway.publish('a', 'end', { qos: 1 });
    for await (const frame of await listen(pattern, first.url)) {
      if (String(frame) === 'end') break;
      got.push(Number(String(frame)));
    }
    // A spool repeats the frames that it was writing.
    expect([[...new Set(got)], errors]).toEqual([NUMBERS, []]);
  });

  test.for(['pair0', 'bus0'] as const)('a %s reports a peer that is too slow, and no other', async (pattern) => {
    const errors: unknown[] = [];
    const peer = await listen(pattern, urlOf(url), quietly);
    for (const isSlow of [false, true]) {
      const socket = await dial(pattern, peer.url, { onError: (error) => errors.push(error) });
      for (const _ of NUMBERS) socket.send(Buffer.alloc(1000)).catch(() => {});
      const received = isSlow ? null : Promise.all(NUMBERS.map(() => peer.receive()));
      await Promise.all([socket.close({ timeoutMs: isSlow ? 300 : 60_000 }), received]);
      expect(errors).toMatchObject(isSlow ? [{ code: 'SP-LOST' }] : []);
    }
  });
});

describe.skipIf(!hasOpenssl()).for(['tls+tcp', 'wss'])('over %s (needs openssl)', (scheme) => {
  test.for(['dials', 'listens'])('a pull0 that %s and closes amid a read gets the rest of it', async (mode) => {
    const authority = new Authority();
    const options = { ...quietly, tls: { ca: authority.ca, ...authority.issue({ name: 'localhost' }) } };
    const listener = await listen(mode === 'dials' ? 'push0' : 'pull0', `${scheme}://localhost:0`, options);
    const dialler = await dial(mode === 'dials' ? 'pull0' : 'push0', listener.url, options);
    const [push, pull] = (mode === 'dials' ? [listener, dialler] : [dialler, listener]) as [
      NngSocket<'push0'>,
      NngSocket<'pull0'>,
    ];
    await push.connected();
    const got: number[] = [];
    const sent = Promise.all(NUMBERS.map((n) => push.send(String(n).padEnd(150))));
    for await (const frame of pull) if (got.push(Number(String(frame))) === 5) void pull.close({ timeoutMs: 60_000 });
    await sent;
    expect(got).toEqual(NUMBERS);
  });
});

test('a peer that never stops sending meets the limits of time and memory, and is reported', async () => {
  const errors: unknown[] = [];
  const pull = await listen('pull0', ipcUrl(), { onError: (error) => errors.push(error) });
  const peer = connect({ path: pull.url.slice('ipc://'.length), allowHalfOpen: true }).on('error', () => {});
  onTestFinished(() => void peer.destroy());
  const frame = Buffer.alloc(9 + 2 ** 20).fill(1, 0, 1);
  frame.writeUInt32BE(2 ** 20, 5);
  peer.write(encodeGreeting(PROTOCOLS.push0.number));
  peer.write(frame);
  await once(peer, 'drain');
  for (let i = 0; i < 200; i++) peer.write(frame);
  // The limit of memory must come first, however busy the machine is. So the test decides when the time runs out.
  const [timers, widen] = [vi.spyOn(systemClock, 'after'), vi.spyOn(FrameInbox.prototype, 'widen')];
  onTestFinished(() => void vi.restoreAllMocks());
  const closed = pull.close({ timeoutMs: HOUR_MS });
  await until(() => (widen.mock.contexts[0] as FrameInbox<Buffer> | undefined)?.isPaused === true, 'the inbox is full');
  for (const [, runOut] of timers.mock.calls.filter(([ms]) => ms > HOUR_MS / 2)) runOut();
  await closed;
  let megabytes = 0;
  for await (const _ of pull) megabytes++;
  expect(megabytes).toBeLessThan(70);
  expect(errors).toMatchObject([{ code: 'SP-LOST' }]);
});

test('a close without any time reports nothing if all frames have left', async () => {
  const errors: unknown[] = [];
  const peer = await listen('pair0', ipcUrl());
  const pair = await dial('pair0', peer.url, { onError: (error) => errors.push(error) });
  await Promise.all([pair.send('a'), peer.receive()]);
  await pair.close({ timeoutMs: 0 });
  expect(errors).toEqual([]);
});

test('`break` leaves a socket open, and disposing of it closes it', async () => {
  const pull = await listen('pull0', ipcUrl());
  const push = await dial('push0', pull.url);
  await push.send('a');
  for await (const _ of pull) break;
  await push.send('b');
  expect(String(await pull.receive())).toBe('b');
  await pull[Symbol.asyncDispose]();
  await expect(pull.receive()).rejects.toMatchObject({ code: 'SP-CLOSED' });
});
