// The short form of `make search NAME=model`, and the proof that its parts can fail: the model refuses forged traces, a
// seed gives the same trace again, shrinking ends at the cause.
import { expect, test } from 'vitest';
import { rounds } from '../../harness/rounds.ts';
import { scriptOf } from './generate.ts';
import { judge } from './judge.ts';
import { shrink } from './shrink.ts';
import { describe, type Entry } from './trace.ts';
import { tryGateway } from './trial.ts';
import { a, b, subscribe } from './words.ts';

const GROUP = rounds(4, 20);

test.each([1, 21, 41, 61, 81])(
  'the gateway matches the model in random scripts from seed %i',
  async (first) => {
    for (let seed = first; seed < first + GROUP; seed++) {
      const { finding } = await tryGateway(scriptOf(seed));
      expect(finding, `make search NAME=model OPTIONS="--seed ${seed} --scripts 1" shrinks it`).toBeNull();
    }
  },
  300_000,
);

test('the model tells equal copies apart by the identifiers with which they are sent again', async () => {
  expect((await tryGateway(scriptOf(996))).finding).toBeNull();
});

test('a seed gives the same trace again, kills included', async () => {
  const lines = async (): Promise<string[]> => (await tryGateway(scriptOf(16))).trace.map(describe);
  const first = await lines();
  expect(first.join()).toContain('killed');
  expect(await lines()).toEqual(first);
});

test('the model refuses a trace in which any one packet of the broker is missing or duplicated', async () => {
  const { trace, finding } = await tryGateway({
    steps: [a(subscribe()), { do: 'drop' }, b({ do: 'publish', qos: 2 }, { do: 'publish' }), { do: 'kill' }],
  });
  expect(finding).toBeNull();
  const received = trace.filter(({ is }) => is === 'received');
  const passes = (entry: Entry, instead: Entry[]): boolean => {
    const forged = trace.flatMap((one) => (one === entry ? instead : [one]));
    return judge({}, forged) === null;
  };
  expect(received.length).toBeGreaterThan(10);
  expect(received.filter((entry) => passes(entry, []) || passes(entry, [entry, entry])).map(describe)).toEqual([]);
});

test('shrinking leaves only the steps that a failure needs', async () => {
  const small = await shrink(scriptOf(1), async (script) => /"publish"[^}]*"qos":2/.test(JSON.stringify(script)));
  expect(small).toEqual({ steps: [{ do: expect.any(String), actions: [{ do: 'publish', qos: 2 }] }] });
});

test.each([
  ['equal copies of a message that was published twice', 2129],
  ['plain copies of a run that fill a queue before the shared ones', 715578050],
  ['a retained message that may be state or live, and holds up others as state', 715578119],
  ['a will that fills a queue before shared messages are handed on', 3095],
  ['a message that expires in a full queue and makes room for a will', 900698],
  ['empty messages of several publishers that wait both as plain and as shared copies', 2000459],
  ['a retained message that was on its way when its publisher lost the right', 2000792],
  ['the age of a will after a stop that has waited for a slow client', 720000184],
  ['a shared message that waits for a member with retained messages, and goes to a new one', 821002032],
  ['QoS 2 that waits for the acknowledgement of a will that passed it on a failing disk', 841000355],
])('the model explains %s', async (_, seed) => {
  expect((await tryGateway(scriptOf(seed))).finding).toBeNull();
});
