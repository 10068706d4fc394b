// An MQTT bridge against remotes that misbehave as real ones do: they refuse the bridge bit, omit acknowledgements,
// refuse messages for a while, or close the connection on one. Also its rates and priorities.
import { describe, expect, test } from 'vitest';
import { encodePacket } from '../../../src/core/mqtt/codec/packet.ts';
import type { SubscribePacket } from '../../../src/core/mqtt/packet.ts';
import {
  DISCONNECT,
  PINGREQ,
  PINGRESP,
  PUBLISH,
  PUBREL,
  SUBACK,
  SUBSCRIBE,
} from '../../../src/core/mqtt/packet-type.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import {
  MqttBench,
  mqttForward,
  mqttSubscription,
  PUBACK,
  PUBCOMP,
  PUBREC,
  type Received,
  type RemoteCall,
  type Spooled,
} from '../../harness/mqtt-remote.ts';

/** A reason code, or what the remote does instead of answering. */
type Answer = number | 'close' | 'ignore';

interface Manners {
  connect?(call: RemoteCall): Answer;
  publish?(message: Received, call: RemoteCall): Answer;
  subscribe?(topicFilter: string): Answer;
}

/** A running bridge whose remote answers pings, and everything else unless `manners` says otherwise. */
function uplink(options: Partial<MqttBridgeOptions>, manners: Manners = {}, restored: readonly Spooled[] = []) {
  const b = new MqttBench({ forwards: [mqttForward('up/#')], maxSendQueueLen: null, ...options }, restored, true);
  const seen: Received[] = [];
  const taken: Received[] = [];
  const calls: RemoteCall[] = [];
  const answer = (call: RemoteCall, what: Answer, send: (reasonCode: number) => void): void => {
    if (what === 'close') {
      call.script = () => {};
      call.drop();
    } else if (what !== 'ignore') send(what);
  };
  b.onCall = (call) => {
    calls.push(call);
    call.pongs = true;
    call.script = (packet) => {
      const { packetId } = packet as Received;
      if (packet.type === PUBREL) call.ack(PUBCOMP, packetId);
      else if (packet.type === SUBSCRIBE) {
        const [{ topicFilter }] = (packet as SubscribePacket).subscriptions;
        answer(call, manners.subscribe?.(topicFilter) ?? 1, (code) =>
          call.send(encodePacket(call.version, { type: SUBACK, packetId, reasonCodes: [code], properties: null })),
        );
      } else if (packet.type === PUBLISH) {
        const message = packet as Received;
        seen.push(message);
        answer(call, manners.publish?.(message, call) ?? 0, (code) => {
          if (code === 0) taken.push(message);
          if (message.qos > 0) call.ack(message.qos === 1 ? PUBACK : PUBREC, packetId, code);
        });
      }
    };
    const present = !call.connect.cleanStart && (calls.length > 1 || restored.length > 0);
    answer(call, manners.connect?.(call) ?? 0, (code) => call.accept(null, present && code === 0, code));
  };
  b.bridge.take();
  void b.bridge.start();
  const logged = (id: string) => b.lines.filter((line) => line.id === id).map(({ fields }) => fields);
  return { b, seen, taken, calls, logged, texts: () => taken.map(({ payload }) => payload) };
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

describe('a remote that does not take the bridge bit', () => {
  test.each([
    ['answers CONNACK 1', 1, [true, false]],
    ['closes', 'close', [true, true, false, true, true, false]],
  ] as const)('and %s is connected without it, and the log says so', async (_name, refusal, bits) => {
    const { b, calls, logged } = uplink({}, { connect: ({ connect }) => (connect.bridge ? refusal : 0) });
    await b.run(2000);
    expect(calls.map(({ connect }) => connect.bridge)).toEqual(bits);
    expect([b.bridge.status().state, logged('MQB-FALLBACK').length]).toEqual(['connected', 1]);
  });

  test('is told from one that was out of service: the bit is tried again', async () => {
    let outage = 2;
    const { b, calls } = uplink({}, { connect: () => (outage-- > 0 ? 'close' : 0) });
    await b.run(2000);
    expect(calls.map(({ connect }) => connect.bridge)).toEqual([true, true, false, true]);
  });

  test("has its echoes dropped, but not another client's equal message", async () => {
    const { b, calls } = uplink(
      { subscription: [mqttSubscription('up/#')] },
      {
        connect: ({ connect }) => (connect.bridge ? 1 : 0),
        publish: ({ topic, payload }, call) => {
          call.message(topic.replace('.', '/'), payload);
          return 0;
        },
      },
    );
    await b.run(1000);
    for (const topic of ['up/a', 'up/a', 'up/v1.0']) b.publish(topic, 'x', 1);
    await b.run(100);
    expect([b.broker.seen(), b.dropped('loop', 'subscription.0')]).toEqual([[], 3]);
    calls[1].message('up/a', 'x');
    await b.run(100);
    expect(b.broker.seen()).toEqual(['up/a x']);
  });
});

test.each([
  ['refuses in the form of 3.1.1', (call: RemoteCall) => call.send(Buffer.from([0x20, 2, 0, 1]))],
  ['closes', (call: RemoteCall) => call.drop()],
])('a wrong version is named if the remote %s', async (_name, refuse) => {
  const { b } = uplink({ protoVer: 5 });
  b.onCall = refuse;
  await b.run(500);
  expect(b.bridge.status().lastError).toContain('does not speak MQTT 5.0: set proto_ver = 4');
});

test('a retained will is named if the remote closes before CONNACK, and the advice helps', async () => {
  const notifications = { topic: null, localOnly: false, remoteRetain: true };
  const manners: Manners = { connect: ({ connect }) => (connect.will?.retain ? 'close' : 0) };
  const [before, after] = [true, false].map((retainAvailable) => uplink({ notifications, retainAvailable }, manners).b);
  for (const b of [before, after]) await b.run(500);
  expect(before.bridge.status().lastError).toContain("the bridge's will, set retain_available = false");
  expect(after.bridge.status().state).toBe('connected');
});

test('a remote that closes soon after CONNECT does not reset the backoff', async () => {
  const { b, calls, logged } = uplink({ backoffMaxMs: 2000 });
  for (let i = 0; i < 8; i++) {
    while (calls.length <= i) await b.run(50);
    await b.run(2500, 250);
    calls[i].drop();
  }
  await b.run(50);
  const waits = logged('MQB-STATE').flatMap(({ again_ms }) => again_ms ?? []);
  expect(waits).toEqual([100, 200, 400, 800, 1600, 2000, 2000, 2000]);
});

describe('a remote that answers pings but omits acknowledgements', () => {
  test.each([4, 5] as const)('above 100 a second gets everything in the end (version %i)', async (protoVer) => {
    const second = { at: -1, count: 0 };
    const { b, texts } = uplink(
      { protoVer, maxInflight: 100 },
      {
        publish: () => {
          const at = Math.floor(b.clock.mono() / 1000);
          Object.assign(second, { at, count: at === second.at ? second.count + 1 : 1 });
          return second.count > 100 ? 'ignore' : 0;
        },
      },
    );
    for (const text of numbers(1000)) b.publish('up/a', text, 1);
    await b.run(60_000, 100);
    expect([new Set(texts()).size, b.outbox.length]).toEqual([1000, 0]);
  });

  test('is reported within a minute, stops holding up publishers, and recovers', async () => {
    let full = true;
    const { b, logged, texts } = uplink({ maxSendQueueLen: 2 }, { publish: () => (full ? 'ignore' : 0) });
    await b.run(100);
    const holds = numbers(3).map((text) => b.publish('up/a', text, 1));
    expect(holds[2]?.open).toBe(true);
    await b.run(59_000, 250);
    expect(logged('MQB-STALLED')).toMatchObject([{ cause: expect.stringContaining('does not acknowledge') }]);
    expect(b.bridge.status()).toMatchObject({ state: 'error', lastError: expect.stringContaining('"up/a"') });
    expect(b.metrics.value('tidegate_bridge_stalled', { bridge: 'up', type: 'mqtt' })).toBe(1);
    expect(holds[2]?.open).toBe(false);
    full = false;
    await b.run(60_000, 250);
    expect([texts(), await b.deadLetters()]).toEqual([numbers(3), []]);
    expect(b.bridge.status()).toMatchObject({ state: 'connected', lastError: null });
  });

  test('for one message gets only that one again after a restart', async () => {
    const before = uplink({ cleanStart: false }, { publish: ({ payload }) => (payload === '0' ? 'ignore' : 0) });
    for (const text of numbers(301)) before.b.publish('up/a', text, 1);
    await before.b.run(2000);
    expect(before.taken).toHaveLength(300);
    const after = uplink({ cleanStart: false }, {}, before.b.spool.entries);
    await after.b.run(1000);
    expect(after.seen).toMatchObject([{ payload: '0', dup: true, packetId: before.seen[0].packetId }]);
  });

  test('for a SUBSCRIBE is asked again, and the filter is named meanwhile', async () => {
    let asked = 0;
    const subscription = [mqttSubscription('down/#')];
    const { b, logged } = uplink({ subscription }, { subscribe: () => (++asked < 3 ? 'ignore' : 1) });
    await b.run(25_000, 250);
    expect(logged('MQB-REFUSED')).toMatchObject([{ topic: 'down/#', reason: 'no answer' }]);
    await b.run(40_000, 250);
    expect([asked, b.bridge.status().remote?.fetching[0].refused]).toEqual([3, null]);
  });
});

describe('a temporary refusal', () => {
  test.each([
    [0x83, 40_000],
    [0x87, 40_000],
    [0x97, 40_000],
    [0x80, 600_000],
  ])('with code %i for %i ms loses nothing and keeps the order', async (code, forMs) => {
    let refusing = true;
    const { b, texts, logged } = uplink({ protoVer: 5 }, { publish: () => (refusing ? code : 0) });
    for (const text of numbers(200)) b.publish(`up/${text}`, text, 1);
    await b.run(1000, 1);
    await b.run(forMs, 250);
    expect(logged('MQB-STALLED')).toHaveLength(1);
    // The remote recovers during a pause, as it nearly always does.
    while (b.bridge.sender.dispatcher.ready) await b.run(250, 250);
    refusing = false;
    await b.run(forMs > 120_000 ? 31_000 : 6000, 250);
    expect([texts(), await b.deadLetters()]).toEqual([numbers(200), []]);
  });

  test('of one topic lets the others pass after a while, and is still retried', async () => {
    let refusing = true;
    const { b, texts, logged } = uplink(
      { protoVer: 5 },
      { publish: ({ topic }) => (refusing && topic === 'up/full' ? 0x97 : 0) },
    );
    b.publish('up/full', 'first', 1);
    await b.run(1000);
    for (const text of numbers(20)) b.publish('up/a', text, 1);
    await b.run(90_000, 250);
    expect([texts(), logged('MQB-DEFERRED').length, b.bridge.status().state]).toEqual([numbers(20), 1, 'connected']);
    refusing = false;
    await b.run(31_000, 250);
    expect([texts().at(-1), await b.deadLetters()]).toEqual(['first', []]);
  });
});

describe('a message on which the remote closes the connection', () => {
  const large = 'x'.repeat(140_000);

  test.each([
    ['its size', ['up/a', large, 1, false], (one: Received) => one.payload.length > 131_072],
    ['QoS 2', ['up/a', 'x', 2, false], (one: Received) => one.qos === 2],
    ['RETAIN', ['up/a', 'x', 1, true], (one: Received) => one.retain],
    ['its topic', ['up/bad', 'x', 1, false], (one: Received) => one.topic === 'up/bad'],
    ['its content', ['up/a', 'x', 1, false], (one: Received) => one.payload === 'x'],
  ] as const)('for %s becomes a dead letter, and the rest flows', async (_name, bad, objects) => {
    const { b, texts, seen } = uplink({ cleanStart: false }, { publish: (one) => (objects(one) ? 'close' : 0) });
    for (const text of numbers(20)) {
      if (text === '5') b.publish(bad[0], bad[1], bad[2], bad[3]);
      b.publish('up/a', text, 1);
    }
    await b.run(30_000, 100);
    expect([...new Set(texts())]).toEqual(numbers(20));
    expect(await b.deadLetters()).toEqual([[bad[0], expect.stringContaining('whenever it is sent')]]);
    expect(seen.filter(objects).length).toBeLessThan(9);
    expect([b.dropped('refused-by-remote'), b.outbox.length]).toEqual([1, 0]);
  });

  test.each([
    ['retain_available = false', ['x', 1, true], (one: Received) => one.retain],
    ['max_qos = 1', ['x', 2, false], (one: Received) => one.qos === 2],
    ['max_packet_size', [large, 1, false], (one: Received) => one.payload === large],
  ] as const)('costs two connections, and the error advises %s', async (advice, [payload, qos, retain], objects) => {
    const { b, texts, calls, logged } = uplink({}, { publish: (one) => (objects(one) ? 'close' : 0) });
    b.publish('up/a', payload, qos, retain);
    await b.run(10_000);
    expect(logged('MQB-STATE').at(-2)?.error).toContain(advice);
    b.publish('up/a', 'good', 1);
    await b.run(1000);
    expect([texts(), await b.deadLetters(), calls.length]).toEqual([
      ['good'],
      [['up/a', expect.stringContaining(advice)]],
      3,
    ]);
  });

  test('is not blamed for its RETAIN if the remote closes on an ordinary message too', async () => {
    let closes = 3;
    const { b, texts } = uplink({}, { publish: () => (closes-- > 0 ? 'close' : 0) });
    for (const text of numbers(3)) b.publish('up/a', text, 1, text === '0');
    await b.run(10_000);
    expect([texts().sort(), await b.deadLetters()]).toEqual([numbers(3), []]);
  });

  test('is no dead letter at the head of a backlog, whichever of the first attempts an overload hits', async () => {
    for (let hits = 0; hits < 2 ** 8; hits++) {
      let attempt = 0;
      const { b, texts } = uplink({}, { publish: () => (attempt < 8 && (hits >> attempt++) & 1 ? 'close' : 0) });
      for (const text of numbers(30)) b.publish('up/a', text, 1);
      for (let i = 0; i < 60 && b.spool.entries.length > 0; i++) await b.run(1000, 250);
      expect([new Set(texts()).size, await b.deadLetters()], hits.toString(2)).toEqual([30, []]);
    }
  });

  test('is not blamed for its RETAIN if the remote breaks the protocol', async () => {
    let faults = 2;
    const publish = ({ retain }: { retain: boolean }): number => {
      if (retain && faults-- > 0) calls.at(-1)?.accept();
      return 0;
    };
    const { b, calls } = uplink({}, { publish });
    for (const text of numbers(2)) b.publish('up/a', text, 1, text === '0');
    await b.run(10_000);
    expect([calls.length, b.spool.entries.length, await b.deadLetters()]).toEqual([3, 0, []]);
  });

  test('is not blamed for its RETAIN on a line that was breaking already', async () => {
    let closes = 2;
    const { b, texts, calls } = uplink({}, { publish: () => (closes-- > 0 ? 'close' : 0) });
    await b.run(100);
    calls[0].drop();
    await b.run(1000);
    for (const text of numbers(2)) b.publish('up/a', text, 1, text === '0');
    await b.run(10_000);
    expect([texts(), await b.deadLetters()]).toEqual([numbers(2), []]);
  });

  test('becomes a dead letter only when a line that broke by itself has been stable for a while', async () => {
    const { b, texts, calls } = uplink({}, { publish: ({ payload }) => (payload === '0' ? 'close' : 0) });
    for (const i of [0, 1]) {
      await b.run(1000);
      calls[i].drop();
    }
    await b.run(1000);
    for (const text of numbers(2)) b.publish('up/a', text, 1);
    await b.run(60_000, 250);
    expect([texts(), await b.deadLetters()]).toEqual([['1'], []]);
    await b.run(100_000, 250);
    expect(await b.deadLetters()).toHaveLength(1);
  });

  test('is followed by many of its kind, which hold up the rest for seconds', async () => {
    const { b, texts, calls } = uplink({}, { publish: ({ retain }) => (retain ? 'close' : 0) });
    for (const text of numbers(30)) b.publish('up/a', text, 1, true);
    b.publish('up/a', 'good', 1);
    await b.run(8000);
    expect(texts()).toEqual(['good']);
    await b.run(60_000, 100);
    expect((await b.deadLetters()).length).toBe(30);
    expect(calls.length).toBeLessThan(4 * 30);
  });

  test('with a reason code that blames it is kept until another message has passed', async () => {
    const { b } = uplink(
      { protoVer: 5 },
      {
        publish: ({ payload }, call) => {
          if (payload !== large) return 0;
          call.send(encodePacket(5, { type: DISCONNECT, reasonCode: 0x95, properties: null }));
          return 'ignore';
        },
      },
    );
    b.publish('up/a', large, 1);
    await b.run(2000);
    expect([b.outbox.length, await b.deadLetters()]).toEqual([1, []]);
    b.publish('up/a', 'small', 1);
    await b.run(4000);
    expect(await b.deadLetters()).toEqual([['up/a', expect.stringContaining('0x95')]]);
  });

  test('is no dead letter if it closes on all of them, and is retried less and less often', async () => {
    let full = true;
    const { b, texts, seen } = uplink({}, { publish: () => (full ? 'close' : 0) });
    for (const text of numbers(50)) b.publish(`up/${text}`, text, 1);
    await b.run(300_000, 250);
    const before = seen.length;
    await b.run(120_000, 250);
    expect(seen.length - before).toBeLessThanOrEqual(8);
    expect(b.bridge.status().lastError).toContain('the queue is blocked by a message to "up/0"');
    full = false;
    await b.run(70_000, 250);
    expect([texts(), await b.deadLetters()]).toEqual([numbers(50), []]);
  });

  test('is found although a subscription never gets its answer', async () => {
    const { b, texts } = uplink(
      { subscription: [mqttSubscription('down/#')] },
      { subscribe: () => 'ignore', publish: ({ retain }) => (retain ? 'close' : 0) },
    );
    b.publish('up/a', 'bad', 1, true);
    b.publish('up/a', 'good', 1);
    await b.run(300_000, 250);
    expect([texts(), (await b.deadLetters()).length]).toEqual([['good'], 1]);
  });

  test('does not hold up QoS 0 for good', async () => {
    const { b, texts } = uplink({}, { publish: ({ retain }) => (retain ? 'close' : 0) });
    b.publish('up/a', 'bad', 1, true);
    await b.run(120_000, 250);
    while (b.bridge.line.link === null) await b.run(250);
    b.publish('up/a', 'live', 0);
    await b.run(70_000, 250);
    expect([texts(), (await b.deadLetters()).length]).toEqual([['live'], 1]);
  });

  test.each([true, false])('passes once max_qos is lowered (session kept: %s)', async (kept) => {
    const { b, taken } = uplink({ cleanStart: !kept }, { publish: ({ qos }) => (qos === 2 ? 'close' : 0) });
    for (const text of numbers(5)) b.publish('up/a', text, 2);
    await b.run(20_000, 100);
    b.bridge.change({ ...b.bridge.options, forwards: [mqttForward('up/#', '', { maxQos: 1 })] });
    await b.run(6000, 100);
    expect(taken.map(({ payload, qos }) => [payload, qos])).toEqual(numbers(5).map((text) => [text, 1]));
  });
});

describe('a request on which the remote closes the connection', () => {
  test('is named if it is a subscription, and forwarding and the other subscriptions go on', async () => {
    const subscription = ['a/#', 'secret/#', 'b/#'].map((filter) => mqttSubscription(filter));
    const granted: string[] = [];
    const { b, texts, logged, calls } = uplink(
      { subscription },
      { subscribe: (filter) => (filter === 'secret/#' ? 'close' : Math.min(1, granted.push(filter))) },
    );
    b.publish('up/innocent', 'x', 1);
    await b.run(10_000);
    expect(logged('MQB-REFUSED')).toMatchObject([{ topic: 'secret/#', reason: expect.stringContaining('closes') }]);
    expect([texts(), granted.slice(-2), b.bridge.status().state]).toEqual([['x'], ['a/#', 'b/#'], 'connected']);
    expect(JSON.stringify(b.lines)).not.toContain('innocent');
    expect(calls).toHaveLength(5);
  });

  test('is named if it is the notification', async () => {
    const notifications = { topic: null, localOnly: false, remoteRetain: true };
    const { b, texts, logged } = uplink(
      { notifications },
      { publish: ({ topic }) => (topic.startsWith('$') ? 'close' : 0) },
    );
    b.publish('up/a', 'x', 1);
    await b.run(10_000);
    expect([texts(), logged('MQB-REFUSED')[0].topic]).toEqual([['x'], '$SYS/broker/connection/gw/state']);
  });
});

describe.each([
  ['another client takes over the session', 0x8e],
  ['the remote shuts down', 0x8b],
])('if %s again and again', (_name, reasonCode) => {
  const end = (call: RemoteCall): Answer => {
    call.script = () => {};
    call.send(encodePacket(5, { type: DISCONNECT, reasonCode, properties: null }));
    return 'ignore';
  };

  test('no subscription is suspended', async () => {
    let tries = 0;
    const { b, calls, logged } = uplink(
      { protoVer: 5, backoffMaxMs: 500, subscription: [mqttSubscription('a/#')] },
      { subscribe: (): Answer => (++tries <= 10 ? end(calls[calls.length - 1]) : 1) },
    );
    await b.run(20_000, 100);
    expect([tries, logged('MQB-REFUSED')]).toEqual([11, []]);
  });

  test('no message is overtaken or given up', async () => {
    let tries = 0;
    const { b, texts } = uplink(
      { protoVer: 5, backoffMaxMs: 500 },
      { publish: ({ payload }, call) => (payload === '0' && ++tries <= 10 ? end(call) : 0) },
    );
    for (const text of numbers(5)) b.publish('up/a', text, 1);
    await b.run(20_000, 100);
    expect(texts()).toEqual(numbers(5));
  });
});

describe('a slow line', () => {
  /** Passes what the bridge sends at 128 kbit/s, however much it has written. */
  async function overSlowLine(b: MqttBench, call: RemoteCall, forMs: number): Promise<number> {
    const line: { bytes: number; arrive(): void }[] = [];
    let arrived = 0;
    call.pongs = false;
    call.script = (packet) => {
      const { payload = '', packetId, qos } = packet as Received;
      const arrive = (): void => {
        if (packet.type === PINGREQ) call.send(encodePacket(4, { type: PINGRESP }));
        else if (++arrived > 0 && qos === 1) call.ack(PUBACK, packetId);
      };
      line.push({ bytes: payload.length, arrive });
    };
    for (let ms = 0, credit = 0; ms < forMs && !call.closed; ms += 250) {
      await b.run(250, 250);
      credit = line.length === 0 ? 0 : credit + 4000;
      for (; line.length > 0 && line[0].bytes <= credit; line.shift()) {
        credit -= line[0].bytes;
        line[0].arrive();
      }
    }
    return arrived;
  }

  test.each([
    ['600 KB of QoS 0', 300, 2000, 0],
    ['messages of 1 MB', 2, 1_000_000, 1],
  ] as const)('carries %s on one connection', async (_name, count, bytes, qos) => {
    const { b, calls } = uplink({ keepaliveMs: 10_000 });
    await b.run(100);
    const arrived = overSlowLine(b, calls[0], 140_000);
    for (const text of numbers(count)) b.publish('up/a', text.padEnd(bytes), qos);
    expect([await arrived, calls.length]).toEqual([count, 1]);
  });
});

describe('a 3.1.1 remote that acknowledges and discards while it holds too many QoS 2 messages', () => {
  test.each([1, 5])('loses none with a limit of %i', async (limit) => {
    const b = new MqttBench({ forwards: [mqttForward('up/#')] });
    const held = new Map<number, string>();
    const got: string[] = [];
    b.onCall = (call) => {
      call.script = (packet) => {
        const { packetId, payload, qos } = packet as Received;
        if (packet.type === PUBREL) {
          got.push(held.get(packetId) ?? 'lost');
          held.delete(packetId);
        } else if (held.size >= limit) got.push('lost');
        else if (qos === 2) held.set(packetId, payload);
        else got.push(payload);
        call.ack(packet.type === PUBREL ? PUBCOMP : qos === 2 ? PUBREC : PUBACK, packetId);
      };
      call.accept();
    };
    b.bridge.take();
    for (const [i, text] of numbers(240).entries()) b.publish('up/a', text, i % 3 === 0 ? 1 : 2);
    await b.bridge.start();
    while (b.outbox.length > 0) await b.run(1);
    expect(got).toEqual(numbers(240));
  });

  test('gets up to five at once if one at a time is too slow, and more only while the backlog grows', async () => {
    const { b, seen } = uplink({}, { publish: () => 'ignore' });
    b.bridge.options = { ...b.bridge.options, ackTimeoutMs: 600_000 };
    b.bridge.sender.configure(b.bridge.options);
    for (const text of numbers(30)) b.publish('up/a', text, 2);
    await b.run(1000);
    expect(seen).toHaveLength(1);
    await b.run(60_000, 250);
    expect(seen).toHaveLength(5);
    for (const text of numbers(100)) {
      b.publish('up/a', text, 2);
      await b.run(1000, 250);
    }
    expect(seen).toHaveLength(19);
  });
});

describe('a QoS 2 message that becomes a dead letter while the remote holds its packet id', () => {
  /** The remote keeps a message until its PUBREL, and takes another one with that id for a duplicate. */
  async function afterDeadLetter(closesOn: typeof PUBLISH | typeof PUBREL, answersPubrel = true) {
    const b = new MqttBench({ forwards: [mqttForward('up/#')], cleanStart: false, maxSendQueueLen: null }, [], true);
    const held = new Map<number, string>();
    const got: string[] = [];
    let calls = 0;
    b.onCall = (call) => {
      call.pongs = true;
      call.script = (packet) => {
        const { packetId, payload, qos } = packet as Received;
        if (packet.type === PUBLISH && qos === 2 && !held.has(packetId)) held.set(packetId, payload);
        const isBad = held.get(packetId) === 'bad';
        if (isBad && packet.type === closesOn && (closesOn === PUBREL || payload === 'bad')) {
          call.script = () => {};
          call.drop();
        } else if (packet.type === PUBLISH) call.ack(qos === 2 ? PUBREC : PUBACK, packetId);
        else if (packet.type === PUBREL && (answersPubrel || !isBad)) {
          got.push(held.get(packetId) ?? 'unknown');
          held.delete(packetId);
          call.ack(PUBCOMP, packetId);
        }
      };
      call.accept(null, calls++ > 0);
    };
    b.bridge.take();
    void b.bridge.start();
    b.publish('up/bad', 'bad', 2);
    const isDead = (): boolean => b.lines.some(({ id }) => id === 'QUE-DEAD-LETTER');
    for (let seconds = 0; seconds < 120 && !isDead(); seconds++) {
      b.publish('up/a', 'witness', 1);
      await b.run(1000);
    }
    expect([isDead(), [...held.values()]]).toEqual([true, ['bad']]);
    await b.run(5000);
    const [badId] = held.keys();
    /** Sends a message when the ids have come round to that of the dead letter. */
    const sendInItsTurn = async (text: string): Promise<void> => {
      Object.assign(b.bridge.sender, { lastId: badId - 1 });
      b.publish('up/a', text, 2);
      await b.run(5000);
    };
    return { held, got, sendInItsTurn, calls: () => calls };
  }

  test('is released, and no later message is taken for its duplicate', async () => {
    const { held, got, sendInItsTurn } = await afterDeadLetter(PUBLISH);
    for (const text of ['first', 'second']) await sendInItsTurn(text);
    expect([got.toSorted(), held.size]).toEqual([['bad', 'first', 'second'], 0]);
  });

  test.each([
    ['closes on its PUBREL', PUBREL, true, 1],
    ['ignores its PUBREL', PUBLISH, false, 0],
  ] as const)('keeps that id out of use if the remote %s', async (_name, closesOn, answersPubrel, closes) => {
    const { got, sendInItsTurn, calls } = await afterDeadLetter(closesOn, answersPubrel);
    const before = calls();
    for (const text of numbers(3)) await sendInItsTurn(text);
    expect([got, calls() - before]).toEqual([numbers(3), closes]);
  });
});

describe('a metered line', () => {
  test.each([
    ['messages', { maxMessageRate: 100 }, 100],
    // A packet is not split, so the last one may overshoot.
    ['bytes', { maxByteRate: 50_000 }, 51],
  ])('gets no more %s in any second than its limit, at any QoS, and all in order', async (_name, limit, most) => {
    const times: number[] = [];
    const { b, texts } = uplink(limit, { publish: () => times.push(b.clock.mono()) * 0 });
    await b.run(5000, 250);
    for (const [i, text] of numbers(4 * most).entries()) b.publish('up/a', text.padEnd(990), i % 2 === 0 ? 0 : 1);
    await b.run(4500, 5);
    expect(texts().map((text) => text.trim())).toEqual(numbers(4 * most));
    expect(
      Math.max(...times.map((at) => times.filter((one) => one >= at && one < at + 1000).length)),
    ).toBeLessThanOrEqual(most);
  });

  test('has its bytes counted in both directions', async () => {
    const { b } = uplink({});
    await b.run(100);
    const before = b.bridge.status().remote;
    b.publish('up/a', 'x'.repeat(100), 1);
    await b.run(300);
    const wire = (way: string) =>
      b.metrics.value(`tidegate_bridge_wire_${way}_bytes_total`, { bridge: 'up', type: 'mqtt' });
    expect([before?.sentBytes, before?.receivedBytes, wire('sent'), wire('received')]).toEqual([16, 4, 126, 8]);
  });
});

describe('a backlog', () => {
  const away = (): Answer => 3;

  test('is passed by messages of a higher priority, in order within each', async () => {
    const manners: Manners = { connect: away };
    const { b, texts } = uplink(
      { forwards: [mqttForward('up/#'), mqttForward('alarm', '', { priority: 5 })] },
      manners,
    );
    for (const text of numbers(100)) b.publish(Number(text) % 40 === 39 ? 'alarm' : 'up/a', text, 1);
    manners.connect = undefined;
    await b.run(1000);
    expect(texts()).toEqual(['39', '79', ...numbers(100).filter((text) => text !== '39' && text !== '79')]);
  });

  test.each([
    ['an edited rule', [['up/#', 'x/#']], [['up/#', 'new/#']], ['new/a']],
    ['a rule that has moved', [['up/#', 'x/#']], [['other'], ['up/#', 'x/#']], ['x/a']],
    ['a removed rule', [['up/#', 'x/#']], [['other']], ['x/a']],
    [
      'one of two rules that is removed',
      [
        ['up/#', 'x/#'],
        ['up/#', 'y/#'],
      ],
      [['up/#', 'y/#']],
      ['x/a', 'y/a'],
    ],
  ])('of %s is sent to the right topic after a restart', async (_name, was, is, topics) => {
    const rules = (list: string[][]) => ({ forwards: list.map(([local, remote]) => mqttForward(local, remote)) });
    const before = uplink(rules(was), { connect: away });
    before.b.publish('up/a', 'x', 1);
    const { b, taken } = uplink(rules(is), {}, before.b.spool.entries);
    await b.run(500);
    expect(taken.map(({ topic }) => topic)).toEqual(topics);
  });

  test('has no limit by count with persistence, unless max_send_queue_len is set', async () => {
    const [free, bound] = [null, 1024].map((maxSendQueueLen) => uplink({ maxSendQueueLen }, { connect: away }).b);
    for (const b of [free, bound]) {
      await b.run(5000, 250);
      for (const text of numbers(1100)) b.publish('up/a', text, 1);
    }
    expect([free.outbox.length, bound.outbox.length]).toEqual([1100, 1024]);
  });
});
