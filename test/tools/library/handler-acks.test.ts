// An async handler of subscribe() delays the acknowledgement of a message, but cannot deadlock its publisher.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createGateway, type EmbeddedGateway, type SubscribeOptions } from '../../../src/tools/library/library.ts';

let gateway: EmbeddedGateway;
let logged: string[];
beforeEach(async () => {
  logged = [];
  gateway = createGateway({ hocon: 'listeners.tcp.bind = "127.0.0.1:0"' }, { log: (_, id) => logged.push(id) });
  await gateway.start();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
  return gateway.stop(0);
});

/** A subscriber whose handlers stay pending until the test settles them, and the outcomes of what is sent to it. */
function subscriber(options: SubscribeOptions = {}) {
  const handlers: { resolve(): void; reject(error: Error): void }[] = [];
  const outcomes: string[] = [];
  gateway.subscribe('job', () => new Promise<void>((resolve, reject) => handlers.push({ resolve, reject })), {
    qos: 1,
    ...options,
  });
  const send = async (): Promise<void> => {
    gateway.publish('job', '', { qos: 1 }).then(
      () => outcomes.push('accepted'),
      () => outcomes.push('refused'),
    );
    await after(0);
  };
  const after = async (ms: number): Promise<string[]> => {
    await vi.advanceTimersByTimeAsync(ms);
    await new Promise(setImmediate);
    return [...outcomes];
  };
  return { handlers, send, after };
}

test('a publisher waits two seconds for a handler, then no more while that one is pending', async () => {
  const { handlers, send, after } = subscriber();
  await send();
  expect(await after(1900)).toEqual([]);
  expect(await after(200)).toEqual(['accepted']);
  await send();
  expect(await after(0)).toEqual(['accepted', 'accepted']);
  handlers[0].resolve();
  await after(0);
  await send();
  handlers[2].reject(new Error('full'));
  expect(await after(0)).toEqual(['accepted', 'accepted', 'refused']);
  expect(logged.filter((id) => id.startsWith('HOOK'))).toEqual(['HOOK-SLOW', 'HOOK-FAILED']);
});

test('ackTimeoutMs = Infinity waits for the outcome, however late', async () => {
  const { handlers, send, after } = subscriber({ ackTimeoutMs: Number.POSITIVE_INFINITY });
  await send();
  expect(await after(60_000)).toEqual([]);
  handlers[0].reject(new Error('full'));
  expect(await after(0)).toEqual(['refused']);
});

test('ackTimeoutMs = 0 never waits, and a rejection is only logged', async () => {
  const { handlers, send, after } = subscriber({ ackTimeoutMs: 0 });
  await send();
  handlers[0].reject(new Error('full'));
  expect(await after(0)).toEqual(['accepted']);
  expect(logged).toContain('HOOK-FAILED');
});

test.each([-1, Number.NaN, '5'])('ackTimeoutMs = %j is refused', (value) => {
  expect(() => subscriber({ ackTimeoutMs: value as number })).toThrow('ackTimeoutMs');
});
