// The limits of what the model excuses. Each test has a trace of the gateway that needs an excuse, and a forged
// neighbour that the model must still refuse. A new excuse needs a test here.
import { expect, test } from 'vitest';
import { scriptOf } from './generate.ts';
import { judge } from './judge.ts';
import type { Script } from './script.ts';
import { describe, type Entry } from './trace.ts';
import { tryGateway } from './trial.ts';
import { a, b, publish, subscribe } from './words.ts';

const GROUP = '$share/g/a/#';

async function explained(script: Script) {
  const { trace, finding } = await tryGateway(script);
  expect(finding).toBeNull();
  /** The judge's objection once the entries whose lines match have been replaced. */
  const forged = (line: RegExp, instead: (entry: Entry) => Entry[]) => {
    const changed = trace.flatMap((entry) => (line.test(describe(entry)) ? instead(entry) : entry));
    return judge(script.settings ?? {}, changed)?.text;
  };
  return { trace, forged };
}

const removed = () => [];
const changed = (fields: object) => (entry: Entry) =>
  'packet' in entry ? [{ ...entry, packet: { ...entry.packet, ...fields } }] : [];
const twice = (entry: Entry) => [entry, ...changed({ messageId: 60_000, dup: false })(entry)];

test('a kill may split an unacknowledged QoS 2 message only if its publisher has no stored session', async () => {
  const { forged } = await explained({
    clients: { c: { expiry: 0 } },
    steps: [
      a({ do: 'subscribe' }),
      { do: 'send and kill' },
      b({ do: 'subscribe' }),
      { do: 'send and kill', client: 'c', action: { do: 'publish', qos: 2 }, turns: 5 },
      { do: 'send', client: 'c', actions: [publish] },
    ],
  });
  const stored = changed({ clean: true, properties: { sessionExpiryInterval: 86_400 } });
  expect(forged(/c\d sent CONNECT/, stored)).toContain('overtakes "c1-1"');
});

test('shared messages that wait for a hand-over excuse a drop only if they can fill the queue', async () => {
  const { trace } = await explained({
    settings: { limits: { max_mqueue_len: 3 } },
    clients: { a: { small: true } },
    steps: [
      a(subscribe(GROUP)),
      b(subscribe(GROUP)),
      { do: 'send and kill' },
      { do: 'send', client: 'd', actions: [{ do: 'publish', size: 'large', times: 5 }] },
      a(subscribe('b')),
      { do: 'send and kill', action: { do: 'acknowledge' } },
      { do: 'send', client: 'c', actions: [{ do: 'publish', topic: 'b', times: 3 }] },
    ],
  });
  expect(judge({ limits: { max_mqueue_len: 5 + 3 } }, trace)?.text).toContain('did not get "c1-3"');
});

test('a will ages from the end of the wait in a stop, and not from its start', async () => {
  const { forged } = await explained({
    settings: { limits: { max_inflight_window: 2 } },
    clients: { b: { expiry: 0, will: { topic: '$app/b', expiry: 20 }, slow: true } },
    steps: [a(subscribe('$app/#')), b({ do: 'subscribe' }, publish), a({ do: 'publish', times: 2 }), { do: 'stop' }],
  });
  const older = changed({ properties: { messageExpiryInterval: 17 } });
  expect(forged(/received PUBLISH.*will-b1/, older)).toContain('wrong Message Expiry Interval');
});

test('a shared message may wait behind retained messages and go to a new member, but arrives once', async () => {
  const { forged } = await explained({
    clients: { b: { receiveMaximum: 2, slow: true }, d: { slow: true } },
    steps: [
      b({ do: 'subscribe' }),
      { do: 'send', client: 'd', actions: [subscribe(GROUP)] },
      a({ do: 'publish', retain: true }),
      b({ do: 'subscribe', filters: [{ filter: GROUP, qos: 0 }, {}] }),
      { do: 'connect', client: 'd', login: { clean: true } },
      a(subscribe(GROUP)),
    ],
  });
  expect(forged(/a1 (received PUBLISH|sent PUBACK)/, removed)).toContain('no member');
  expect(forged(/a1 received PUBLISH/, twice)).toContain('not owed');
});

test('QoS 2 may wait for QoS 1 that passed it only on a failing disk, and until that is acknowledged', async () => {
  const { trace, forged } = await explained({
    clients: { a: { slow: true }, b: { will: {} } },
    steps: [a(subscribe(GROUP)), { do: 'send and fail', client: 'b', messages: [{ topic: 'b', qos: 2 }, { qos: 2 }] }],
  });
  const recovery = trace.filter((entry) => entry.is === 'disk' && entry.state === 'ok');
  expect(forged(/a1 received PUBLISH.*will-b1/, (will) => [...recovery, will])).toContain('no member');
  expect(forged(/a1 \w+ PUB(LISH qos:2|REC|REL|COMP)/, removed)).toContain('no member');
});

test('a member with unacknowledged state may pass a large message on, but only once', async () => {
  const { forged } = await explained(scriptOf(841001119));
  expect(forged(/d\d+ received PUBLISH.*dup:true.*\.\.\./, twice)).toContain('not owed');
});

// These need no excuse, but a judge that tries many readings.
test.for([
  ['a run of empty shared messages of which only the last has QoS 2', 710000392],
  ['plain and shared copies of a message that was published before and after a kill', 811000476],
] as const)('the judge explains %s, but no repeat at QoS 2', async ([, seed]) => {
  const { forged } = await explained(scriptOf(seed));
  expect(forged(/received PUBLISH qos:2/, twice)).toMatch(/not owed|wrong QoS/);
});
