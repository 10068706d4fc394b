// NNG to MQTT: src/core/bridge/nng/in.ts over a stub broker and in-process SP peers.
import { afterEach, expect, test } from 'vitest';
import type { SubBridgeOptions, SubscriptionOptions } from '../../../../src/core/bridge/bridge.ts';
import { escapeBytes } from '../../../../src/core/bridge/nng/in.ts';
import { BridgeBench, type Peer, subBridge, taking } from '../../../harness/bridges.ts';
import { sendText } from '../../../harness/sp-sockets.ts';

let bench: BridgeBench;
afterEach(() => bench.stop());

async function start(rules: SubscriptionOptions[], more: Partial<SubBridgeOptions> = {}): Promise<Peer> {
  bench = new BridgeBench(subBridge('s', [...rules, taking('end', 'l/end')], more));
  await bench.supervisor.start();
  return bench.peer('pub0', 'inproc://s-sub');
}
/** Sends the bodies and an end marker; returns the messages published before the marker. */
async function through(peer: Peer, ...bodies: string[]): Promise<string[]> {
  for (const body of [...bodies, 'end:~']) sendText(peer.socket, body);
  await bench.broker.until(() => bench.broker.published.some(({ topic }) => topic === 'l/end'));
  return bench.broker.seen().slice(0, -1);
}
const rule = (index = 0) => bench.supervisor.get('sub', 's')?.rules[index];

test('sub bridge publishes to local_topic with the QoS and RETAIN of the rule', async () => {
  const peer = await start([taking('can', 'l/can', ':', { qos: 2, retain: true })]);
  expect(await through(peer, 'can:\x00\xff')).toEqual(['l/can \x00\xff']);
  expect(bench.broker.published[0]).toMatchObject({ qos: 2, retain: true });
});
test('sub bridge is a client with its clientid and the user of bridges', async () => {
  await start([], { clientId: 'mine' });
  expect(bench.broker.attached).toEqual([
    {
      clientId: 'mine',
      username: 'nngproxy_bridge',
      kind: 'bridge',
      bridge: 'nng:s',
      trusted: false,
      recourse: 'resends',
    },
  ]);
});
test('sub bridge without clientid generates one', async () => {
  await start([]);
  expect(bench.broker.attached[0].clientId).toMatch(/^nng-s-[0-9a-f]{8}$/);
});
test('sub bridge publishes nothing for frames that match no rule, and counts them', async () => {
  const peer = await start([taking('can', 'l/can')]);
  expect(await through(peer, 'zzz:1', 'can', '', 'can:yes')).toEqual(['l/can yes']);
  expect(bench.supervisor.get('sub', 's')?.unmatched).toBe(3);
  expect(bench.metrics.value('tidegate_bridge_unmatched_total', { bridge: 's', type: 'sub' })).toBe(3);
  const lines = bench.lines.filter((line) => line.id === 'NNG-UNMATCHED');
  expect(lines).toHaveLength(1);
  expect(lines[0].fields).toMatchObject({ bridge: 's', bytes: 5, begins: 'zzz:1' });
});
test('sub bridge counts denied publishes and invalid Topic Names', async () => {
  const peer = await start([taking('k', 'k/1'), taking('', '')]);
  bench.broker.denied.add('k/1');
  expect(await through(peer, 'k:1', 'a/+:2', 'good:3')).toEqual(['good 3']);
  expect(rule(0)?.dropped).toEqual({ denied: 1 });
  expect(rule(1)?.dropped).toEqual({ 'invalid-topic': 1 });
  expect(bench.metrics.drops.latest()).toMatchObject([{ reason: 'invalid-topic', count: 1 }]);
});
test('sub bridge with compat 0.25.5 sends frames that begin like a rule to the topic nng', async () => {
  const peer = await start([taking('mb', 'l/mb', ':::', { qos: 1 })], { compat: '0.25.5' });
  expect(await through(peer, 'mb::x', 'mb:::y', 'zz', 'mb:::')).toEqual(['nng mb::x', 'l/mb y']);
  expect(rule(0)?.dropped).toEqual({ 'empty-payload': 1 });
  expect(bench.metrics.value('tidegate_bridge_matched_total', { bridge: 's', type: 'sub', rule: 'fallback' })).toBe(1);
});
test.each([
  ['denied', ['inproc://s-sub']],
  ['error', ['inproc://s-sub', 'nonsense://']],
])('sub bridge whose messages are not authorized shows %s on %j', async (state, urls) => {
  bench = new BridgeBench(subBridge('s', [taking('', 'l')], { urls }));
  const attach = bench.broker.attach.bind(bench.broker);
  bench.broker.attach = (options) => ({ ...attach(options), deniedTopic: () => 'l' });
  await bench.supervisor.start();
  await expect.poll(() => bench.state('sub', 's')).toBe(state);
});
test('sub bridge decodes base64 and JSON payloads and drops invalid ones', async () => {
  const peer = await start([
    taking('b', 'l/b', ':', { payload: 'base64' }),
    taking('j', 'l/j', ':', { payload: 'json' }),
  ]);
  const envelope = JSON.stringify({ topic: 'x', payload: 'AP8=', encoding: 'base64' });
  expect(await through(peer, 'b:AP8=', 'b:A*8=', `j:${envelope}`, 'j:{"payload":"t"}', 'j:{', 'j:[]')).toEqual([
    'l/b \x00\xff',
    'l/j \x00\xff',
    'l/j t',
  ]);
  expect(rule(0)?.dropped).toEqual({ 'payload-form': 1 });
  expect(rule(1)?.dropped).toEqual({ 'payload-form': 2 });
});
test('sub bridge limits the rate of a rule', async () => {
  const peer = await start([taking('a', 'l/a', ':', { rateLimit: 1 })]);
  expect(await through(peer, 'a:1', 'a:2', 'a:3')).toEqual(['l/a 1']);
  expect(rule(0)?.dropped).toEqual({ rate: 2 });
});
test('sub bridge stops reading while too many publishes wait and continues when they are done', async () => {
  const peer = await start([taking('a', 'l/a', ':', { qos: 1 })]);
  const holds = (bench.broker.holds = []) as { done(): void }[];
  const total = 40_000;
  for (let i = 0; i < total; i++) sendText(peer.socket, `a:${i}`);
  await bench.broker.until(() => holds.length >= 4096);
  await new Promise<void>((resolve) => setImmediate(resolve));
  expect(bench.broker.published.length).toBeLessThan(total);
  for (let done = 0; done < total; ) {
    await bench.broker.until(() => holds.length > 0);
    for (const hold of holds.splice(0)) {
      hold.done();
      done++;
    }
  }
  expect(bench.broker.published.at(-1)?.payload).toBe(String(total - 1));
});
test('bytes in log lines are escaped', () => {
  const bytes = Buffer.from('a\\b\n\x1b[31m\xff"', 'latin1');
  expect(escapeBytes(bytes, 0, bytes.length)).toBe('a\\\\b\\x0a\\x1b[31m\\xff"');
});

test.each(['tcp', 'ipc'])('consecutive frames are handled like single ones, over %s', async (scheme) => {
  const url = scheme === 'tcp' ? 'tcp://127.0.0.1:0' : `ipc:///tmp/nngin-${process.pid}.ipc`;
  const rules = [taking('a', 'l/a'), taking('bb', ''), taking('c', 'l/c/{suffix}')];
  const bench = new BridgeBench(subBridge('s', rules, { urls: [url] }));
  try {
    await bench.supervisor.start();
    const bound = bench.supervisor.get('sub', 's')?.endpoints[0].bound ?? '';
    const peer = await bench.peer('pub0', bound);
    const kinds = ['a:1', 'a:2', 'bb:3', 'x:4', 'c/d:5', 'a:', 'a:longer'];
    const wanted = ['l/a 1', 'l/a 2', 'bb 3', null, 'l/c//d 5', 'l/a ', 'l/a longer'];
    const picks = Array.from({ length: 3000 }, (_, i) => Math.floor(i / (1 + (i % 7))) % kinds.length);
    for (const pick of picks) sendText(peer.socket, kinds[pick]);
    const expected = picks.flatMap((pick) => wanted[pick] ?? []);
    await bench.broker.until(() => bench.broker.published.length === expected.length);
    expect(bench.broker.seen()).toEqual(expected);
    const status = bench.supervisor.get('sub', 's');
    expect(status?.unmatched).toBe(3000 - expected.length);
    expect(status?.rules.map((rule) => rule.forwarded)).toEqual(
      [['l/a'], ['bb'], ['l/c//d']].map(([topic]) => expected.filter((seen) => seen.startsWith(`${topic} `)).length),
    );
    expect(status?.peers[0].messagesReceived).toBe(3000);
  } finally {
    await bench.stop();
  }
});
test.each<[Partial<SubscriptionOptions>, string]>([
  [{}, 'r ":" -> l qos 0'],
  [{ localTopic: '', retain: true, match: 'exact' }, 'r ":" -> (topic) qos 0, retain, match exact'],
  [{ frame: 'payload', trace: 'add' }, '(payload) -> l qos 0, trace add'],
  [{ frame: 'tag', tag: 'T' }, 'tag "T" -> l qos 0'],
  [{ frame: 'tag', tag: 'T', keepTag: true }, 'tag "T" (kept) -> l qos 0'],
])('sub bridge describes the rule %j as %s', async (more, text) => {
  await start([taking('off', 'l', ':', { enable: false }), taking('r', 'l', ':', more)]);
  expect(bench.lines.find(({ id }) => id === 'NNG-RULES')?.fields.rules).toEqual([text, expect.any(String)]);
});
test.each([
  ['{"payload":"x"}', 'missing-field'],
  ['{"topic":"a","payload":"x","qos":7}', 'payload-form'],
])('sub bridge with metadata drops %s as %s', async (json, reason) => {
  const peer = await start([taking('', 'l/{topic}', ':', { frame: 'tag', tag: 'J', payload: 'json', metadata: true })]);
  expect(await through(peer, `J${json}`, 'J{"topic":"a","payload":"x"}')).toEqual(['l/a x']);
  expect(rule()?.dropped).toEqual({ [reason]: 1 });
});
test('sub bridge takes the first of two equal rules, and no topic that is not UTF-8', async () => {
  const peer = await start([taking('a', 'l/{json:id}/{suffix}'), taking('a', 'second')]);
  expect(await through(peer, 'a\xff:{"id":1}', 'ab:{"id":2}')).toEqual(['l/2/b {"id":2}']);
  expect(rule()).toMatchObject({ matched: 2, dropped: { 'invalid-topic': 1 } });
});
test('sub bridge says what its enabled rules expect when a frame matches none', async () => {
  const peer = await start([
    taking('', 'l', ':', { frame: 'tag', tag: 'T' }),
    taking('off', 'l', ':', { enable: false }),
  ]);
  await through(peer, 'z'.repeat(40));
  expect(bench.lines.find(({ id }) => id === 'NNG-UNMATCHED')).toMatchObject({
    level: 'warn',
    fields: { bytes: 40, begins: 'z'.repeat(32), expected: 'the tag "T", or the prefix "end" and the delimiter ":"' },
  });
});
test.each([
  ['raw', true, 'x'],
  ['json', false, '{"topic":"t","payload":"x"}'],
] as const)(
  'sub bridge with payload %s and metadata %s takes no topic from the payload',
  async (payload, metadata, body) => {
    const peer = await start([taking('', 'l/{topic}', ':', { frame: 'tag', tag: 'T', payload, metadata })]);
    expect(await through(peer, `T${body}`)).toEqual(['l/ x']);
  },
);
