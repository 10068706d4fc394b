// A queue sends its backlog and its lanes in one order, also while the lanes are read back from the store.
import { expect, test } from 'vitest';
import { Message } from '../../../src/core/mqtt/message.ts';
import { type Entry, limitsOf, newEnvelope } from '../../../src/core/queue/queue.ts';
import { FakeClock } from '../../harness/clock.ts';
import { StoreStub } from '../../harness/mqtt-remote.ts';
import { testQueues } from '../../harness/queues.ts';
import { Random } from '../../harness/random.ts';

const ORIGIN = { kind: 'client', clientId: 'c', username: null, bridge: null } as const;
const ROOMY = { maxBytes: 1 << 30, dropsNewest: false, reason: 'slow' } as const;

function message(topic: string, number: number, bytes = 4, expiresAt = 0): Message {
  const payload = Buffer.alloc(bytes);
  payload.writeUInt32BE(number);
  return new Message(topic, payload, 0, false, null, expiresAt, ORIGIN);
}

const numberOf = ({ message }: Entry): number => Buffer.from(message.payload).readUInt32BE();

async function play(seed: number, maxBytes: number) {
  const random = new Random(seed);
  const store = new StoreStub();
  // So little memory that the lanes spill.
  const { queues, drops } = testQueues({ store, budget: 1 << 20 });
  const queue = queues.open('mqtt:up', limitsOf(null));
  const waiting = new Map<number, number>();
  const sent: Entry[] = [];
  const overtaken: number[] = [];
  queue.online = true;
  queue.user = { readable() {}, dropped: (_, __, entry) => void waiting.delete(numberOf(entry as Entry)) };
  const take = async (): Promise<void> => {
    while (queue.length > 0 && queue.peek() === null) await new Promise(setImmediate);
    const entry = queue.take();
    if (entry === null) return;
    const [due] = [...waiting].sort((a, b) => b[1] - a[1] || a[0] - b[0])[0];
    if (numberOf(entry) !== due) overtaken.push(due);
    waiting.delete(numberOf(entry));
    sent.push(entry);
    queue.done(entry);
  };
  for (let number = 0; number < 600; number++) {
    const topic = random.below(6);
    const one = message(`t/${topic}`, number, 4 + random.below(topic < 2 ? 20_000 : 100));
    const envelope = newEnvelope(random.pick([0, 0, 1]), { priority: topic === 5 ? 9 : 0 });
    waiting.set(number, envelope.priority);
    if (envelope.qos === 0) queue.appendToBacklog(one, envelope, false, { ...ROOMY, maxBytes });
    else queue.append(one, envelope);
    if (random.below(3) === 0) await take();
    expect(store.all.filter(({ qos }) => qos === 0)).toEqual([]);
  }
  while (queue.length > 0) await take();
  expect([queue.bytes, queue.backlogBytes, queues.memoryBytes, waiting.size]).toEqual([0, 0, 0, 0]);
  expect(queue.totals).toMatchObject({ offered: 600, delivered: sent.length, dropped: drops.count('slow') });
  return { sent, overtaken };
}

test.each([1, 2, 3])('while nothing is dropped, only a priority changes the order: seed %i', async (seed) => {
  const { sent, overtaken } = await play(seed, ROOMY.maxBytes);
  expect([sent.length, overtaken]).toEqual([600, []]);
});

test.each([1, 2, 3])('with drops, each topic keeps its order across both QoS: seed %i', async (seed) => {
  const { sent } = await play(seed, 200_000);
  expect(sent.length).toBeLessThan(600);
  for (let topic = 0; topic < 6; topic++) {
    const numbers = sent.filter(({ message }) => message.topic === `t/${topic}`).map(numberOf);
    expect(numbers).toEqual(numbers.toSorted((a, b) => a - b));
  }
});

test('entries of the backlog expire, are shown, and are purged like any other', async () => {
  const clock = new FakeClock();
  const { queues, drops } = testQueues({ clock });
  const queue = queues.open('mqtt:up', limitsOf(null));
  queue.appendToBacklog(message('a', 1, 4, clock.steady() + 500), newEnvelope(0), false, ROOMY);
  queue.append(message('a', 2), newEnvelope(1));
  queue.appendToBacklog(message('b', 3), newEnvelope(0), true, ROOMY);
  clock.advance(1000);
  const shown: number[] = [];
  for await (const entry of queue.browse()) shown.push(numberOf(entry));
  expect([shown, drops.count('expired')]).toEqual([[2, 3], 1]);
  expect([queue.purge(), queue.length, queue.bytes, queues.memoryBytes]).toEqual([2, 0, 0, 0]);
  queues.stop();
});

test('conflated messages may use a quarter of the memory budget', () => {
  const { queues, drops } = testQueues({ budget: 4 << 20 });
  const queue = queues.open('mqtt:up', limitsOf(null));
  for (let i = 0; i < 100; i++) queue.appendToBacklog(message(`cam/${i}`, i, 100_000), newEnvelope(0), true, ROOMY);
  expect([queue.length, drops.count('slow')]).toEqual([11, 89]);
});
