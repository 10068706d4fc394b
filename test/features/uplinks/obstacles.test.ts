// Messages that one side of an MQTT bridge cannot take: too large, refused, or behind a full queue.
import { describe, expect, test } from 'vitest';
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import { type Hold, Publication } from '../../../src/core/mqtt/message.ts';
import { deferred } from '../../../src/core/mqtt/outcome.ts';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBREC, PUBREL } from '../../../src/core/mqtt/packet-type.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { MqttBench, mqttForward, mqttOptions, mqttSubscription, type RemoteCall } from '../../harness/mqtt-remote.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

async function open(options: Partial<MqttBridgeOptions> = {}) {
  const rules = { forwards: [mqttForward('up/#')], subscription: [mqttSubscription('down/#')] };
  const b = new MqttBench({ ...rules, cleanStart: false, keepaliveMs: 0, ...options }, [], true);
  b.bridge.take();
  await b.bridge.start();
  return { b, call: await subscribed(b) };
}

/** The next connection of a remote that answers pings, and grants the subscriptions unless it has them. */
async function subscribed(b: MqttBench, resumed = false): Promise<RemoteCall> {
  const call = await b.call();
  call.accept(null, resumed);
  call.pongs = true;
  if (!resumed) for (const _ of b.bridge.options.subscription) await call.grant();
  await b.run(2, 1);
  return call;
}

async function reconnect(b: MqttBench, call: RemoteCall, resumed = true): Promise<RemoteCall> {
  call.drop();
  await b.state('retrying');
  await b.clock.advanceAsync(5000);
  return subscribed(b, resumed);
}

/** What the remote has received after some time. */
async function arrived(b: MqttBench, call: RemoteCall, afterMs = 1) {
  await b.clock.advanceAsync(afterMs);
  await new Promise(setImmediate);
  return call.drain().publishes;
}

function packet(payload: string, qos: Qos, packetId: number): Buffer {
  const flags = { retain: true, dup: false, properties: null };
  return encodePublish(4, { topic: 'down/a', payload: Buffer.from(payload), qos, packetId, ...flags });
}

describe('an incoming message over the size limit', () => {
  const connProperties = { ...mqttOptions().connProperties, maximumPacketSize: 100, topicAliasMaximum: 1 };

  test.each([1, 2, 7, 150, 5000])('is skipped, acknowledged, counted and logged in chunks of %i', async (size) => {
    const { b, call } = await open({ connProperties });
    const large = ([0, 1, 2] as const).map((qos) => packet('x'.repeat(200), qos, qos));
    const bytes = Buffer.concat([packet('before', 0, 0), ...large, packet('after', 0, 0)]);
    for (let at = 0; at < bytes.length; at += size) {
      call.send(bytes.subarray(at, at + size));
      await new Promise(setImmediate);
    }
    expect(b.broker.seen()).toEqual(['down/a before', 'down/a after']);
    expect([(await call.packet(PUBACK)).packetId, (await call.packet(PUBREC)).packetId]).toEqual([1, 2]);
    call.ack(PUBREL, 2);
    await call.packet(PUBCOMP);
    expect(b.dropped('too-large', 'subscription.0')).toBe(3);
    expect(b.lines.find(({ id }) => id === 'MQB-DROPPED')?.fields).toMatchObject({ topic: 'down/a' });
  });

  test('is refused in 5.0, and its topic alias holds', async () => {
    const { b, call } = await open({ connProperties, protoVer: 5 });
    call.message('down/a', 'x'.repeat(300_000), 1, 1, { topicAlias: 1 });
    call.message('', 'small', 0, 0, { topicAlias: 1 });
    expect((await call.packet(PUBACK)).reasonCode).toBe(0x83);
    await arrived(b, call);
    expect(b.broker.seen()).toEqual(['down/a small']);
  });
});

describe('a message on which the remote closes the connection', () => {
  test.each([true, false])('is singled out and named, and kept while nothing else passes (%s)', async (resumed) => {
    let { b, call } = await open();
    for (const topic of ['up/before', 'up/bad']) b.publish(topic, 'x', 1);
    for (let i = 0; i < 8; i++) {
      // A reset also discards the acknowledgements of the messages that arrived with the bad one.
      const got = await arrived(b, call);
      if (got.some(({ topic }) => topic === 'up/bad')) call = await reconnect(b, call, resumed);
      else for (const { packetId } of got) call.ack(PUBACK, packetId);
    }
    call.drop();
    await b.state('retrying');
    expect(b.bridge.status().lastError).toContain('"up/bad"');
    expect(JSON.stringify(b.lines)).not.toContain('up/before');
    expect([b.outbox.length, await b.deadLetters()]).toEqual([1, []]);
  });

  test('may be due to a bad link: all arrives, and the window opens again', async () => {
    let { b, call } = await open({ ackTimeoutMs: 600_000, resendIntervalMs: 600_000 });
    b.publish('up/a', 'x', 1);
    for (let i = 0; i < 10; i++) call = await reconnect(b, call);
    await b.run(60_000, 1000);
    call.ack(PUBACK, (await call.publish()).packetId);
    for (let i = 0; i < 5; i++) b.publish('up/a', 'x', 1);
    expect(await arrived(b, call)).toHaveLength(5);
  });

  test.each([true, false])('leaves the queue by drop_topics (session kept: %s)', async (resumed) => {
    const { b, call } = await open({ maxInflight: 19, subscription: [] });
    for (const topic of ['up/bad/1', 'up/good']) b.publish(topic, 'x', 2);
    await arrived(b, call);
    expect(b.bridge.change({ ...b.bridge.options, dropTopics: ['up/bad/#'] })).toBe(true);
    const again = await reconnect(b, call, resumed);
    if (resumed) await again.packet(PUBREL);
    b.publish('up/bad/2', 'x', 0);
    expect((await arrived(b, again)).map(({ topic }) => topic)).toEqual(['up/good']);
    expect([b.dropped('excluded'), b.spool.entries.length]).toEqual([2, 1]);
  });
});

describe('a message refused with Quota exceeded', () => {
  test.each([1, 2] as const)('is published again after a pause, before the queue (QoS %i)', async (qos) => {
    const { b, call } = await open({ protoVer: 5 });
    const type = qos === 1 ? PUBACK : PUBREC;
    b.publish('up/a', 'first', qos);
    const { packetId } = await call.publish();
    call.ack(type, packetId, 0x97);
    await arrived(b, call);
    b.publish('up/a', 'second', qos);
    expect([await arrived(b, call, 3), b.spool.entries.length]).toEqual([[], 2]);
    const again = await arrived(b, call, 200);
    expect(again).toMatchObject([{ payload: 'first', dup: false }]);
    call.ack(type, again[0].packetId);
    if (qos === 2) call.ack(PUBCOMP, (await call.packet(PUBREL)).packetId);
    expect(await arrived(b, call)).toMatchObject([{ payload: 'second' }]);
  });

  test.each([true, false])('survives a reconnect (session kept: %s)', async (resumed) => {
    const { b, call } = await open({ protoVer: 5 });
    b.publish('up/a', 'x', 1);
    call.ack(PUBACK, (await call.publish()).packetId, 0x97);
    await arrived(b, call);
    expect(await arrived(b, await reconnect(b, call, resumed))).toHaveLength(1);
  });

  test('does not replace a newer retained message that has overtaken it', async () => {
    const { b, call } = await open({ protoVer: 5 });
    for (const payload of ['old', 'new']) b.publish('up/a', payload, 1, true);
    for (const code of [0x97, 0]) call.ack(PUBACK, (await call.publish()).packetId, code);
    await arrived(b, call);
    expect(await arrived(b, call, 300)).toMatchObject([{ payload: 'old', retain: false }]);
  });

  test.each([
    ['accepted', [0]],
    ['refused first', [0x97, 0]],
  ])('does not replace a newer one that goes first after a restart, and is %s', async (_name, codes) => {
    // A bridge that may send QoS 2 would first release its packet ids, which this remote does not answer.
    const before = await open({ protoVer: 5, subscription: [], maxQos: 1 });
    for (const payload of ['old', 'new']) before.b.publish('up/a', payload, 1, true);
    before.call.ack(PUBACK, (await before.call.publish()).packetId, 0x97);
    await arrived(before.b, before.call);
    const b = new MqttBench({ ...before.b.bridge.options, maxInflight: 1 }, before.b.spool.entries, true);
    b.bridge.take();
    await b.bridge.start();
    const call = await subscribed(b, true);
    const taken: string[] = [];
    for (const code of [...codes, 0]) {
      const [{ payload, retain, packetId }] = await arrived(b, call, 300);
      call.ack(PUBACK, packetId, code);
      if (code === 0) taken.push(`${payload} ${retain}`);
      await b.run(1);
    }
    expect(taken).toEqual(['new true', 'old false']);
  });
});

test('PUBACK 0x95, which mosquitto sends beyond message_size_limit, is a refusal', async () => {
  const { b, call } = await open({ protoVer: 5 });
  b.publish('up/a', 'x', 1);
  const { packetId } = await call.publish();
  call.send(Buffer.from([0x40, 3, packetId >> 8, packetId & 255, 0x95]));
  await arrived(b, call);
  expect([await arrived(b, call, 200), b.bridge.status().state]).toMatchObject([[{ dup: false }], 'connected']);
});

describe('a QoS 2 message for two rules', () => {
  const subscription = [mqttSubscription('down/#', 'one'), mqttSubscription('down/+', 'two')];
  const both = { subscriptionIdentifiers: [1, 2] };

  test.each([
    ['is repeated only for the rule that could not keep it', true, ['two x']],
    ['is not mistaken for an earlier one with its packet id', false, ['one x', 'two x']],
  ])('%s', async (_name, dup, expected) => {
    const { b, call } = await open({ protoVer: 5, subscription });
    const holds: Hold[] = [];
    b.broker.holds = holds;
    call.message('down/a', 'x', 2, 7, both);
    await arrived(b, call);
    holds[0].done();
    holds[1].done(0x97);
    b.broker.holds = null;
    const again = await reconnect(b, call);
    again.message('down/a', 'x', 2, 7, both, dup);
    await again.packet(PUBREC);
    expect(b.broker.seen().slice(2)).toEqual(expected);
  });

  test('is published once if one rule is denied and PUBREC is lost', async () => {
    const { b, call } = await open({ protoVer: 5, subscription });
    b.broker.denied.add('two');
    call.message('down/a', 'x', 2, 7, both);
    await call.packet(PUBREC);
    const again = await reconnect(b, call);
    again.message('down/a', 'x', 2, 7, both, true);
    await again.packet(PUBREC);
    expect([b.broker.seen(), b.dropped('denied', 'subscription.1')]).toEqual([['one x'], 1]);
  });
});

describe('a 3.1.1 bridge at max_recv_queue_len', () => {
  test.each([
    ['reads on if publishers wait for its full queue', 2, 0],
    ['stays paused if nobody waits for it', 1, 1],
  ])('%s', async (_name, published, left) => {
    const { b, call } = await open({ maxRecvQueueLen: 2, maxSendQueueLen: 1 });
    b.broker.holds = [];
    for (const packetId of [1, 2]) call.message('down/a', 'in', 1, packetId);
    for (let i = 0; i < published; i++) b.publish('up/a', 'out', 1);
    const sent = await arrived(b, call);
    call.message('down/a', 'in', 1, 3);
    for (const { packetId } of sent) call.ack(PUBACK, packetId);
    await arrived(b, call, 2000);
    expect(b.outbox.length).toBe(left);
  });
});

test.each([true, false])('QoS 2 passes without a commit only in a clean session (clean: %s)', async (cleanStart) => {
  const { b } = await open({ cleanStart });
  const [{ receiver }] = b.broker.subscriptions;
  const passes = (qos: Qos): unknown => receiver.passes?.(qos, new Publication(CLIENT));
  expect([passes(1), passes(2)]).toEqual([true, cleanStart]);
});

describe('an incoming message that cannot be published', () => {
  test('waits with those behind it while the store is full, and the connection goes on working', async () => {
    const { b, call } = await open();
    const client = b.clients[0];
    const { publish } = client;
    client.publish = () => deferred('store-full');
    for (const packetId of [1, 2]) call.message('down/a', `m${packetId}`, packetId as Qos, packetId);
    b.publish('up/a', 'out', 1);
    call.ack(PUBACK, (await call.publish()).packetId);
    await b.run(2000);
    expect([call.unread, call.closed, b.outbox.length]).toEqual([0, false, 0]);
    client.publish = publish;
    await b.run(300);
    expect(call.drain().packets).toMatchObject([{ type: PUBACK }, { type: PUBREC }]);
    expect(b.broker.seen()).toEqual(['down/a m1', 'down/a m2']);
  });

  test.each([
    [true, 1],
    [false, 0],
  ])('is counted if its connection ends and no session keeps it (clean: %s)', async (cleanStart, dropped) => {
    const { b, call } = await open({ cleanStart });
    b.clients[0].publish = () => deferred('store-full');
    call.message('down/a', 'm', 1, 1);
    await b.run(100);
    call.drop();
    await b.run(100);
    expect(b.dropped('refused', 'subscription.0')).toBe(dropped);
  });

  test('for good is refused with a code that an acknowledgement may have, and the next one is taken', async () => {
    const { b, call } = await open({ protoVer: 5 });
    const client = b.clients[0];
    const { publish } = client;
    client.publish = () => ({ kind: 'rejected', reason: 'payload-too-large', reasonCode: 0x95 });
    call.message('down/a', 'large', 1, 1);
    expect((await call.packet(PUBACK)).reasonCode).toBe(0x83);
    client.publish = publish;
    call.message('down/a', 'wildcard', 1, 2, { responseTopic: 'a/#' });
    expect((await call.packet(PUBACK)).reasonCode).toBe(0x83);
    call.message('down/a', 'good', 1, 3);
    expect([(await call.packet(PUBACK)).reasonCode, b.broker.seen()]).toEqual([0, ['down/a good']]);
  });
});
