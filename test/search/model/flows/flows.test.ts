// The flow of messages under random configurations, and faults that such scripts have found. `make search NAME=model`
// runs more.
import { describe, expect, test } from 'vitest';
import { rounds } from '../../../harness/rounds.ts';
import { judgeFlow } from './judge.ts';
import { type Observed, playFlow } from './rig.ts';
import { type FlowScript, flowScriptOf, type Publish } from './script.ts';
import { explainFlow, tryFlow } from './trial.ts';

test.each([0, 20, 40, 60])('random scripts from seed %i keep every invariant', async (first) => {
  for (let seed = first; seed < first + rounds(5, 20); seed++) {
    const [breach] = await tryFlow(flowScriptOf(seed));
    if (breach !== undefined) expect.fail(`seed ${seed}: ${await explainFlow(flowScriptOf(seed), breach)}`);
  }
});

const publish = (more: Omit<Publish, 'do'>): Publish => ({ do: 'publish', ...more });

async function play(script: FlowScript): Promise<Observed> {
  const observed = await playFlow(script);
  expect(judgeFlow(observed)).toEqual([]);
  return observed;
}

/** The topics of what a receiver got, without the closing round. */
function topics({ received }: Observed, name = 'live'): string[] {
  return received[name].map(({ topic }) => topic).filter((topic) => !topic.endsWith('/end'));
}

describe("a rule's output that fails", () => {
  const settings = { rule: true, checked: ['alarm/#'] } as const;

  test('leaves a QoS 2 input from 3.1.1 acknowledged and delivered once', async () => {
    const seen = await play({ settings, steps: [publish({ from: 'v4', topic: 'd/1', qos: 2, payload: 'text' })] });
    expect([topics(seen), seen.sent[0].message.answer, seen.books.dropped]).toEqual([['d/1'], 0, 1]);
  });

  test.each([4, 5] as const)('does not hold up a bridge of version %i', async (remote) => {
    const bad = publish({ from: 'remote', topic: 'd/1', qos: 2, payload: 'text' });
    const seen = await play({
      settings: { ...settings, remote },
      steps: [bad, publish({ from: 'remote', qos: 2, more: 59 })],
    });
    expect(topics(seen)).toHaveLength(61);
  });

  test('for a full store has its input refused, which then arrives once with it', async () => {
    const seen = await play({
      settings: { rule: true, keptFilter: 'alarm/#' },
      steps: [{ do: 'away' }, { do: 'fill' }, publish({ from: 'v4', topic: 'd/1', qos: 2 }), { do: 'wait' }],
    });
    expect([topics(seen), seen.sent[0].message]).toMatchObject([['d/1', 'alarm/1'], { answer: 0, repeated: true }]);
  });
});

describe('a retained value beyond the limit', () => {
  const full = publish({ topic: 'ok/2', qos: 1, retain: true });

  test.each([
    ['remote', 4],
    ['remote', 5],
    ['v4', 4],
  ] as const)('from %s (bridge of version %i) is delivered once, and 60 later ones too', async (from, remote) => {
    const steps = [full, publish({ from, qos: 2, retain: true }), publish({ from, qos: 1, more: 59 })];
    const seen = await play({ settings: { retainedLimit: 1, remote }, steps: [...steps, { do: 'late' }] });
    expect([topics(seen).length, seen.late.map(({ topic }) => topic)]).toEqual([62, ['ok/2']]);
    expect(seen.dropped.get('retained')).toBe(1);
  });

  test('from a 5.0 client is refused and reaches nobody', async () => {
    const seen = await play({ settings: { retainedLimit: 1 }, steps: [full, publish({ qos: 1, retain: true })] });
    expect([topics(seen), seen.sent[1].message.answer]).toEqual([['ok/2'], 0x97]);
  });
});

test.each(['api', 'nng', 'remote'] as const)('%s obeys max_payload_size and retain_available', async (from) => {
  const large = [0, 1].map((qos) => publish({ from, qos: qos as 0 | 1, payload: 'large', more: 1 }));
  const seen = await play({
    settings: { smallPayloads: true, noRetain: true, remote: 5 },
    steps: [...large, publish({ from, topic: 'ok/2', qos: 1, retain: true }), { do: 'late' }],
  });
  expect([topics(seen), seen.late, seen.dropped.get('')]).toEqual([['ok/2'], [], 4]);
});

test('the retained value of a publisher who has lost the right does not leave by a bridge', async () => {
  const steps = [
    publish({ from: 'temp', qos: 1, retain: true }),
    { do: 'late' },
    { do: 'revoke' },
    { do: 'late' },
  ] as const;
  const seen = await play({ steps });
  expect([seen.late.map(({ revoked }) => revoked), seen.dropped.get('nng:late')]).toEqual([[false], 1]);
});

test('a preset session keeps what its later user may read, and counts the rest', async () => {
  const steps = [publish({ qos: 1, more: 4 }), publish({ topic: 'd/1', qos: 1 })];
  const seen = await play({ settings: { preset: true }, steps });
  expect([topics(seen, 'pre'), seen.dropped.get('client:pre')]).toEqual([Array(5).fill('ok/1'), 1]);
});

test('an NNG bridge reports as forwarded only what has arrived while the store was full', async () => {
  const seen = await play({ steps: [{ do: 'away' }, { do: 'fill' }, publish({ from: 'nng', qos: 1, more: 9 })] });
  const arrived = topics(seen, 'kept').length;
  expect([seen.nngForwarded - 1, arrived + seen.books.dropped]).toEqual([arrived, 10]);
});

test('the totals include drops and deliveries of NNG bridges', async () => {
  const steps = [publish({ more: 1 }), { do: 'stray' }] as const;
  const [alone, heard] = [
    await play({ settings: { nngOut: 'no-peer' }, steps }),
    await play({ settings: { nngOut: 'peer' }, steps }),
  ];
  const frames = heard.received.nng.length;
  expect([alone.books.dropped, heard.books.dropped]).toEqual([frames + 1, 1]);
  expect(heard.books.delivered - alone.books.delivered).toBe(frames);
});

test('what an ended session had queued is counted as dropped', async () => {
  const seen = await play({ steps: [{ do: 'away' }, publish({ qos: 1, more: 2 }), { do: 'renew' }] });
  expect([topics(seen, 'kept'), seen.dropped.get('client:kept')]).toEqual([[], 3]);
});

test('the judge notices a lost, a repeated and a forbidden message', async () => {
  const seen = await play({ steps: [publish({ qos: 2 }), publish({ topic: 'd/1', qos: 2 })] });
  const { live, some } = seen.received;
  const verdict = (received: Observed['received']): string[] =>
    judgeFlow({ ...seen, received: { ...seen.received, ...received } }).map(({ invariant }) => invariant);
  expect(verdict({ live: live.slice(1) })).toContain('progress');
  expect(verdict({ live: [live[0], ...live] })).toContain('once');
  expect(verdict({ some: [...some, live[1]] })).toContain('rights');
});

test('a QoS 2 message counts as delivered if its session ends between PUBREC and PUBREL', async () => {
  const { dropped } = await play({
    settings: { rule: true, remote: 4 },
    steps: [
      { do: 'revoke' },
      publish({ topic: 'd/1', more: 3 }),
      publish({}),
      publish({ from: 'nng', qos: 2 }),
      { do: 'renew' },
    ],
  });
  expect(dropped.has('client:kept')).toBe(false);
});
