// What `tidegate/nng` says about a peer that is absent or hangs. The sockets' timers run on the fake clock.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import type { NngPeerEvent } from '../../../../src/tools/library/nng/nng.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { dial, ipcUrl, listen } from './sockets.ts';

let clock: FakeClock;
let warnings: string[];
let events: NngPeerEvent[];
const watched = { onError: vi.fn(), onPeer: (event: NngPeerEvent) => events.push(event) };

beforeEach(() => {
  [clock, warnings, events] = [new FakeClock(), [], []];
  watched.onError.mockClear();
  vi.spyOn(systemClock, 'after').mockImplementation((delayMs, fn) => clock.after(delayMs, fn));
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
});
afterEach(() => void vi.restoreAllMocks());

async function pass(seconds: number) {
  for (let i = 0; i < seconds * 10; i++) {
    clock.advance(100);
    await new Promise(setImmediate);
  }
}

test('each long absence gets one warning with its cause, a short one gets none, and none is an error', async () => {
  const sub = await dial('sub0', ipcUrl(), watched);
  for (const [absentSeconds, count] of [
    [30, 1],
    [3, 1],
    [100, 2],
  ]) {
    await pass(absentSeconds);
    const pub = await listen('pub0', sub.url);
    await pass(60);
    expect(warnings).toEqual(new Array(count).fill(expect.stringMatching(`${sub.url}.*ENOENT`)));
    await pub.close();
  }
  expect(events.map(({ connected }) => connected)).toEqual([true, false, true, false, true, false]);
  await sub.close();
  await pass(30);
  expect([warnings.length, watched.onError.mock.calls]).toEqual([2, []]);
});

const NUMBERS = [...Array(200).keys()];

async function twoSubscribers(overflow?: 'drop_oldest') {
  const pub = await listen('pub0', ipcUrl(), { ...watched, overflow });
  const subscribers = [await dial('sub0', pub.url), await dial('sub0', pub.url)];
  await expect.poll(() => events).toHaveLength(2);
  for (const n of NUMBERS) void pub.send(String(n).padEnd(50_000));
  const [readSound, readHung] = subscribers.map((socket) => async () => {
    const got: number[] = [];
    while (got.at(-1) !== NUMBERS.at(-1)) got.push(Number(String(await socket.receive())));
    return got;
  });
  return [readSound, readHung, pub] as const;
}

test('a subscriber that holds up another is named once, and neither loses a frame', async () => {
  const [readSound, readHung] = await twoSubscribers();
  const sound = readSound();
  await pass(200);
  expect(warnings).toEqual([expect.stringMatching(`${events[1].remote} .*overflow: 'drop_oldest'`)]);
  expect([await readHung(), await sound, watched.onError.mock.calls]).toEqual([NUMBERS, NUMBERS, []]);
});

test('with drop_oldest, the other subscriber gets everything, and the one that hung gets the newest', async () => {
  const [readSound, readHung, pub] = await twoSubscribers('drop_oldest');
  expect(await readSound()).toEqual(NUMBERS);
  await pass(30);
  const late = await readHung();
  expect([late.length < NUMBERS.length, late.slice(-50), warnings]).toEqual([true, NUMBERS.slice(-50), []]);
  await pub.close();
  expect(watched.onError.mock.calls).toEqual([]);
});
