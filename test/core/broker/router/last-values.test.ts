// Last values of topics: correct on every message path, bounded in memory and in copies.
import { once } from 'node:events';
import net from 'node:net';
import fc from 'fast-check';
import { generate } from 'mqtt-packet';
import { expect, test } from 'vitest';
import { BURST_COPIES, LONGEST_BYTES } from '../../../../src/core/broker/router/last-values.ts';
import { COUNTED_TOPICS, TopicCounts } from '../../../../src/core/broker/router/topics.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { testGateway } from '../../../harness/gateway.ts';

const ORIGIN = { kind: 'client', clientId: 'p', username: null, bridge: null } as const;

function place(limitBytes = 16 << 20) {
  const topics = new TopicCounts(new FakeClock());
  topics.keepValues(limitBytes);
  const publish = (topic: string, text: string): void => {
    const count = topics.of(topic);
    count.messages++;
    if (count.keeping) count.keep(Buffer.from(`<${text}>`), 1, text.length + 1, ORIGIN, 1, false);
  };
  const last = (topic: string) => {
    const found = topics.last(topic, Number.POSITIVE_INFINITY);
    return found && { ...found, text: Buffer.from(found.payload).toString() };
  };
  return { topics, publish, last };
}

test('a value is the beginning of the last payload, within the limit, and all memory is released', () => {
  const steps = fc.array(fc.tuple(fc.nat(20), fc.oneof(fc.nat(300), fc.nat(20_000))), { size: 'medium' });
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 100_000 }), steps, (limit, all) => {
      const { topics, publish, last } = place(limit);
      for (const [i, [topic, bytes]] of all.entries()) {
        const text = ''.padEnd(bytes, `${i} `);
        topics.refill();
        publish(`t${topic}`, text);
        expect(text.startsWith(last(`t${topic}`)?.text ?? '')).toBe(true);
        expect(topics.values.bytes).toBeLessThanOrEqual(limit);
      }
      topics.keepValues(0);
      expect(topics.values.bytes).toBe(0);
    }),
  );
});

test('long payloads leave room for a value of every topic, and evicted topics free theirs', () => {
  const { topics, publish, last } = place();
  for (let i = 0; i < COUNTED_TOPICS; i++) publish(`t${i}`, 'x'.repeat(i < 2000 ? 20_000 : 128));
  expect(last('t0')).toMatchObject({ bytes: 20_000, text: 'x'.repeat(LONGEST_BYTES) });
  expect(last(`t${COUNTED_TOPICS - 1}`)?.text).toHaveLength(128);
  topics.rotate();
  publish('one more', 'x');
  topics.rotate();
  expect(topics.values.bytes).toBe(0);
});

test('a flood is sampled and says so, while a quiet topic stays exact', () => {
  const { topics, publish, last } = place();
  for (let i = 1; i <= BURST_COPIES + 7; i++) publish('busy', String(i));
  for (const text of ['on', 'off']) publish('quiet', text);
  expect(last('busy')).toMatchObject({ text: String(BURST_COPIES), newer: 7 });
  expect(last('quiet')).toMatchObject({ text: 'off', newer: 0 });
  topics.refill();
  publish('busy', 'calm');
  expect(last('busy')).toMatchObject({ text: 'calm', newer: 0 });
});

test('commands are never kept, and nothing is once values are turned off', () => {
  const { topics, publish, last } = place();
  publish('$CONTROL/dynamic-security/v1', 'password');
  expect(last('$CONTROL/dynamic-security/v1')).toBeNull();
  publish('a', '1');
  topics.keepValues(0);
  publish('a', '2');
  expect(last('a')).toBeNull();
});

test.each(['native', 'aedes'])('%s: operators get the last message of topics mixed in one chunk', async (engine) => {
  const gateway = await testGateway(`listeners.tcp { bind = "127.0.0.1:0" }
persistence { enable = false }
broker { engine = ${engine} }
http_server { port = 0, users { o { password = p, role = operator }, v { password = p } } }
bridges.nng {
  push.out { enable = true, push_url = "inproc://last", mode = listen, forwards = [ { local_topic = "t/#", nng_delimiter = ":" } ] }
  pull.in { enable = true, pull_url = "inproc://last", mode = dial, subscription = [
    { remote_topic = "t/0", nng_delimiter = ":", local_topic = "u/0", qos = 0 },
    { remote_topic = "t/1", nng_delimiter = ":", local_topic = "u/1", qos = 0 } ] }
}`);
  const ask = (user: string, path: string): Promise<Response> =>
    fetch(`http://${gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http}/api/v4/${path}`, {
      headers: { authorization: `Basic ${btoa(`${user}:p`)}` },
    });
  const data = async (path: string) => ((await (await ask('o', path)).json()) as { data: { value: string }[] }).data;
  await expect.poll(() => data('nng/bridges/in')).toMatchObject({ state: 'connected' });
  const socket = net.connect(gateway.port, '127.0.0.1');
  try {
    socket.write(generate({ cmd: 'connect', clientId: 'p' }));
    await once(socket, 'data');
    const packet = (topic: string, payload: string): Buffer =>
      generate({ cmd: 'publish', topic, payload, qos: 0, dup: false, retain: false });
    const mixed = Array.from({ length: 102 }, (_, i) => packet(`t/${(i >> 1) % 3}`, String(i)));
    socket.write(Buffer.concat([...mixed, packet('v', '\x1b['), packet('w', '温'.repeat(30))]));
    await expect
      .poll(async () => (await data('values')).map(({ value }) => value))
      .toEqual(['97', '99', '101', '97', '99', '0x1b5b', `${'温'.repeat(21)}…`]);
    expect(await data('values/t%2F2')).toMatchObject({ payload: '101', from: 'p', cut: false, newer: 0 });
    expect((await ask('o', 'values/none')).status).toBe(404);
    for (const path of ['values', 'values/v']) expect((await ask('v', path)).status).toBe(403);
  } finally {
    socket.destroy();
    await gateway.stop();
  }
});
