// Every call of the library takes what it needs before it returns, so its caller may reuse the arguments at once.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createGateway, type EmbeddedGateway, type ReceivedMessage } from '../../../src/tools/library/library.ts';
import { tempFolder } from '../../harness/folders.ts';

const folder = tempFolder();
const NO_BYTES = new Uint8Array(0);
const POLL = { interval: 2 };
const logged: string[] = [];
let gateway: EmbeddedGateway;

beforeAll(async () => {
  const hocon = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "${folder}/store.db"
    mqtt { memory_budget = 1MB, kept_budget = 64MB }`;
  gateway = createGateway({ hocon }, { log: (_level, id) => logged.push(id) });
  await gateway.start();
});
afterAll(async () => {
  await gateway.stop();
});

/** The values that occur in the bytes. */
function valuesIn(bytes: Uint8Array): number[] {
  return [...new Set(bytes)];
}

test('publish() takes its payload, options and properties at once, also over the memory budget', async () => {
  const picture = Buffer.alloc(50_000);
  const pair: [string, string] = ['n', ''];
  const options = {
    qos: 1 as const,
    retain: true,
    properties: { correlationData: picture.subarray(0, 2), userProperties: [pair] },
  };
  const live: ReceivedMessage[] = [];
  gateway.subscribe('camera/#', (message) => void live.push(message));
  const numbers = Array.from({ length: 40 }, (_, n) => n);
  const all = numbers.map((n) => {
    picture.fill(n);
    pair[1] = String(n);
    return gateway.publish(`camera/${n}`, picture, options);
  });
  expect([live.length < numbers.length, logged.includes('GW-BUDGET')]).toEqual([true, true]);
  picture.fill(255);
  options.retain = false;
  await Promise.all(all);
  const retained: ReceivedMessage[] = [];
  gateway.subscribe('camera/#', (message) => void retained.push(message));
  const shown = ({ topic, payload, properties }: ReceivedMessage): unknown[] => [
    topic,
    valuesIn(payload),
    valuesIn(properties?.correlationData ?? NO_BYTES),
    properties?.userProperties,
  ];
  const expected = numbers.map((n) => [`camera/${n}`, [n], [n], [['n', String(n)]]]);
  expect([live.map(shown), retained.map(shown)]).toEqual([expected, expected]);
});

test.each([10, 100_000])('send(), request() and an answer take their %i bytes at once', async (size) => {
  const bytes = Buffer.alloc(size);
  const lend = (value: number, call: () => unknown): void => {
    bytes.fill(value);
    call();
    bytes.fill(255);
  };
  const [push, pull, req, rep] = (['push0', 'pull0', 'req0', 'rep0'] as const).map((one) => gateway.socket(one));
  const got: number[][] = [];
  const take = (from: Uint8Array, start: number, end: number): void =>
    void got.push(valuesIn(from.subarray(start, end)));
  pull.onMessage(take);
  rep.onRequest?.((from, start, end, answer) => {
    take(from, start, end);
    lend(4, () => answer(bytes));
  });
  pull.listen(`inproc://pull-${size}`);
  push.dial(`inproc://pull-${size}`);
  await expect.poll(() => push.pipes().length, POLL).toBe(1);
  for (const value of [1, 2]) lend(value, () => push.send(NO_BYTES, bytes, 0, size));
  await expect.poll(() => got.length, POLL).toBe(2);
  // It has to wait for its peer.
  lend(3, () => req.request?.(bytes, 0, { reply: take, ended: () => {} }));
  rep.listen(`inproc://rep-${size}`);
  req.dial(`inproc://rep-${size}`);
  await expect.poll(() => got.length, POLL).toBe(4);
  expect(got).toEqual([[1], [2], [3], [4]]);
});
