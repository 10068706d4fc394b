// What a bridge finds out about a scripted remote: its version, whether it honours the bridge bit, and its quotas.
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { encodePacket } from '../../../src/core/mqtt/codec/packet.ts';
import type { SubscribePacket } from '../../../src/core/mqtt/packet.ts';
import {
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREL,
  SUBACK,
  SUBSCRIBE,
  UNSUBSCRIBE,
} from '../../../src/core/mqtt/packet-type.ts';
import { matches } from '../../../src/core/mqtt/topic.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { connectPacket, NEVER_EXPIRES } from '../../../src/features/uplinks/line/connect.ts';
import { RemoteNotes } from '../../../src/features/uplinks/line/notes.ts';
import { connectForms, firstOpening, step } from '../../../src/features/uplinks/line/opening.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { StaleIds } from '../../../src/features/uplinks/outgoing/stale-ids.ts';
import { mappedFilter, mapTopic } from '../../../src/features/uplinks/topic.ts';
import { mqttBridgeOptions } from '../../../src/gateway/options.ts';
import { config } from '../../harness/config-files.ts';
import {
  MqttBench,
  mqttForward,
  mqttOptions,
  mqttSubscription,
  type Received,
  type RemoteCall,
} from '../../harness/mqtt-remote.ts';

const DAY_MS = 24 * 3600_000;

function bench(options: Partial<MqttBridgeOptions>): MqttBench {
  const b = new MqttBench({ protoVer: null, ...options });
  b.bridge.take();
  void b.bridge.start();
  onTestFinished(async () => void (await Promise.all([b.bridge.stop(0, false), b.clock.advanceAsync(10)])));
  return b;
}

function answer(call: RemoteCall, { packetId }: SubscribePacket, code = 0): void {
  call.send(encodePacket(call.version, { type: SUBACK, packetId, reasonCodes: [code], properties: null }));
}

test.each([
  ['', true, undefined],
  ['clientid = a', false, NEVER_EXPIRES],
  ['clientid = a, clean_start = true', true, undefined],
  ['clean_start = false', false, NEVER_EXPIRES],
  ['clientid = a, conn_properties.session_expiry_interval = 0', false, NEVER_EXPIRES],
  ['clientid = a, conn_properties.session_expiry_interval = 60', false, 60],
  ['proto_ver = 5, clientid = a', false, NEVER_EXPIRES],
  ['proto_ver = 5, clientid = a, conn_properties.session_expiry_interval = 0', false, undefined],
  ['proto_ver = 5, clean_start = false', false, undefined],
])('with %j, CONNECT has clean start %s and the expiry %s', (keys, clean, expiry) => {
  const options = mqttBridgeOptions(config(`bridges.mqtt.up { server = "mqtt-tcp://a:1"\n${keys} }`).bridges.mqtt[0]);
  const { version, cleanStart, properties } = connectPacket(options, 'a', 0, connectForms(options)[0]);
  expect([version, cleanStart, properties?.sessionExpiryInterval]).toEqual([5, clean, expiry]);
});

test('whenever an outage of closed connections ends, a remote of MQTT 5 is used with MQTT 5', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(60), { minLength: 1, maxLength: 6 }), (outages) => {
      const options = mqttOptions({ protoVer: null });
      let state = firstOpening(options, null, true);
      for (const attempts of outages) {
        for (let n = 0; n < attempts; n++) state = step(state, { kind: 'failed', end: 'closed', mayWait: false });
        do state = step(state, { kind: 'accepted', present: false, isOurs: true, nowMs: 0 });
        while (state.terms === null);
        const { version } = state.forms[state.index];
        state = step(state, { kind: 'lost' });
        expect(version).toBe(5);
      }
    }),
    { seed: 1, numRuns: 300 },
  );
});

test.each(['closed', 'refused', 'version'] as const)(
  'once a kept session has worked, no clean one is tried while commands may wait (attempts end as %s)',
  (end) => {
    const options = mqttOptions({ protoVer: null, cleanStart: false, impliedSession: true });
    const triedAfter = (mayWait: boolean): boolean[] => {
      const accepted = { kind: 'accepted', present: false, isOurs: true, nowMs: 0 } as const;
      let state = step(step(firstOpening(options, null, true), accepted), { kind: 'lost' });
      const cleanStarts = new Set<boolean>();
      for (let attempt = 0; attempt < 200; attempt++) {
        state = step(state, { kind: 'failed', end, mayWait });
        cleanStarts.add(state.forms[state.index].cleanStart);
      }
      return [...cleanStarts];
    };
    expect([triedAfter(true), triedAfter(false)]).toEqual([[false], [false, true]]);
  },
);

test('a remote that closes on MQTT 5 and on the bridge bit is connected after a trial and a second round', () => {
  let state = firstOpening(mqttOptions({ protoVer: null, noLocalV4: true }), null, true);
  const phases = new Set<string>();
  while (state.phase !== 'open') {
    phases.add(`${state.phase} ${state.index}`);
    const accepted = { kind: 'accepted', present: false, isOurs: true, nowMs: 0 } as const;
    state = step(state, state.index === 2 ? accepted : { kind: 'failed', end: 'closed', mayWait: false });
  }
  expect([...phases]).toEqual(['asking 0', 'trial 1', 'trial 2', 'confirming 2']);
});

test.each([
  ['closes', (call: RemoteCall) => call.drop()],
  ['refuses the version', (call: RemoteCall) => call.send(Buffer.from([0x20, 2, 0, 1]))],
  ['refuses in the old form', (call: RemoteCall) => call.send(Buffer.from([0x20, 2, 0, 2]))],
  ['refuses the retained will', (call: RemoteCall) => call.accept(null, false, 0x9a)],
  ['is silent', () => {}],
])('a remote that %s on MQTT 5 gets 3.1.1, and is asked again only at a connect a day later', async (_, refuse) => {
  const b = bench({ cancelTimeoutMs: 500 });
  const calls: RemoteCall[] = [];
  let isUpgraded = false;
  b.onCall = (call) => {
    calls.push(call);
    if (call.version === 5 && !isUpgraded) refuse(call);
    else call.accept();
  };
  await b.run(8000);
  expect([b.bridge.status().state, calls.at(-1)?.version, b.bridge.status().remote?.connects]).toEqual([
    'connected',
    4,
    1,
  ]);
  isUpgraded = true;
  calls.splice(0).at(-1)?.drop();
  await b.run(2000);
  expect(calls.map(({ version }) => version)).toEqual([4]);
  b.clock.setWall(b.clock.now() + DAY_MS);
  await b.run(2000);
  expect(calls.length).toBe(1);
  calls[0].drop();
  await b.run(4000);
  expect([b.bridge.status().state, calls.at(-1)?.version]).toEqual(['connected', 5]);
});

test.each([0x86, 0x87])(
  'a refusal with %i changes nothing for good, whenever it ends, and causes few logins',
  async (code) => {
    for (let refusals = 1; refusals <= 14; refusals++) {
      const b = bench({ cleanStart: false, impliedSession: true });
      const calls: RemoteCall[] = [];
      b.onCall = (call) => {
        call.pongs = true;
        call.accept(null, false, calls.push(call) > refusals ? 0 : call.version === 5 ? code : 5);
      };
      await b.run(10_000, 500);
      expect(calls.length).toBeLessThan(10);
      while (b.bridge.status().state !== 'connected') await b.run(5000, 1000);
      expect(calls.at(-1)?.connect).toMatchObject({ version: 5, cleanStart: false });
      expect(b.lines.filter(({ id }) => id === 'MQB-FALLBACK')).toEqual([]);
    }
  },
);

test('the empty session that a trial leaves is not taken for the old one', async () => {
  const b = bench({ cleanStart: false, subscription: [mqttSubscription('set/#')] });
  let [attempts, subscribes] = [0, 0];
  b.onCall = (call) => {
    call.script = (packet) => {
      if (packet.type !== SUBSCRIBE) return;
      subscribes++;
      answer(call, packet as SubscribePacket);
      if (attempts === 1) setImmediate(() => call.drop());
    };
    if (++attempts === 1 || call.version === 4 || b.lines.at(-1)?.id === 'trial')
      call.accept(null, call.version === 5 && attempts > 1);
    else call.drop();
    if (call.version === 4) b.lines.push({ id: 'trial', fields: {} });
  };
  await b.run(120_000, 500);
  const connects = b.lines.filter(({ fields }) => fields.state === 'connected').map(({ fields }) => fields.resumed);
  expect([connects, subscribes]).toEqual([[false, false], 2]);
});

/** A remote that accepts the bridge bit. Returns what local clients get of "1", which both sides publish once. */
async function equalMessages(remote: 'honours' | 'echoes' | 'closes'): Promise<number> {
  const b = bench({ protoVer: 4, forwards: [mqttForward('line/#')], subscription: [mqttSubscription('line/#')] });
  b.onCall = (call) => {
    call.pongs = true;
    call.script = (packet) => {
      if (packet.type === SUBSCRIBE) {
        const subscribe = packet as SubscribePacket;
        if (remote === 'closes' && subscribe.subscriptions[0].topicFilter.startsWith('$')) call.drop();
        else answer(call, subscribe);
      }
      if (packet.type !== PUBLISH) return;
      const { topic, payload, packetId } = packet as Received;
      call.ack(PUBACK, packetId);
      if (remote === 'echoes') call.message(topic, payload);
      if (topic === 'line/a') call.message(topic, payload);
    };
    call.accept();
  };
  await b.run(remote === 'closes' ? 2000 : 0);
  b.publish('line/a', '1', 1);
  await b.run(2000);
  const { remote: view, unmatched } = b.bridge.status();
  expect([view?.connects, unmatched]).toEqual([remote === 'closes' ? 3 : 1, 0]);
  return view?.fetching[0].forwarded ?? 0;
}

test.each(['honours', 'echoes', 'closes'] as const)(
  'a remote that %s gives only the message of its own client',
  async (remote) => {
    expect(await equalMessages(remote)).toBe(1);
  },
);

test('on a slow line, the time for an echo begins when the mark is acknowledged', async () => {
  const b = bench({ protoVer: 4, forwards: [mqttForward('line/#')], subscription: [mqttSubscription('line/#')] });
  let [markId, hasEnded] = [0, false];
  const call = await b.call();
  call.pongs = true;
  call.script = (packet) => {
    if (packet.type === SUBSCRIBE) answer(call, packet as SubscribePacket);
    if (packet.type === PUBLISH) markId = (packet as Received).packetId;
    if (packet.type === UNSUBSCRIBE) hasEnded = true;
  };
  call.accept();
  await b.run(8000);
  call.ack(PUBACK, markId);
  await b.run(4000);
  expect(hasEnded).toBe(false);
  await b.run(3000);
  expect(hasEnded).toBe(true);
});

test('the filter of a mapping matches all its results', () => {
  const text = (...parts: string[]) => fc.constantFrom(...parts);
  const mapping = fc.record({
    filter: text('#', 'a/#', '+/b', 'a/+/#', 'a/b'),
    target: text('', 'x', 'x/#', '+/x', 'x/+/#'),
    prefix: text('', 'p', 'p/'),
    suffix: text('', 's', '/s'),
  });
  fc.assert(
    fc.property(mapping, text('a/b', 'a/b/c/d'), (one, topic) => {
      const mapped = matches(one.filter, topic) ? mapTopic(one, topic) : null;
      return mapped === null || matches(mappedFilter(one), mapped);
    }),
    { seed: 1, numRuns: 1000 },
  );
});

test('Event Grid gets at most five SUBSCRIBE packets a second, and one that exceeds a quota again', async () => {
  const subscription = Array.from({ length: 8 }, (_, i) => mqttSubscription(`set/${i}`));
  const b = bench({ preset: 'azure-event-grid', protoVer: 5, subscription });
  const times: number[] = [];
  const call = await b.call();
  call.script = (packet) => {
    if (packet.type === SUBSCRIBE) answer(call, packet as SubscribePacket, times.push(b.clock.mono()) === 2 ? 0x97 : 1);
  };
  call.accept();
  await b.run(5000);
  expect([times.length, times.filter((ms, i) => ms - times[i - 5] < 1000)]).toEqual([9, []]);
  expect(b.bridge.status().remote?.fetching.filter(({ refused }) => refused !== null)).toEqual([]);
});

test('Event Grid has at most 64 KB in flight, and a larger message alone', async () => {
  const b = bench({ preset: 'azure-event-grid', protoVer: 5, forwards: [mqttForward('#')] });
  const call = await b.connected();
  for (const kb of [20, 20, 20, 20, 100, 1]) b.publish('a', 'x'.repeat(kb * 1000), 1);
  const flights: number[][] = [];
  while (b.outbox.length > 0) {
    await b.run(50);
    const { publishes } = call.drain();
    if (publishes.length > 0) flights.push(publishes.map(({ payload }) => payload.length / 1000));
    for (const { packetId } of publishes) call.ack(PUBACK, packetId);
  }
  expect(flights).toEqual([[20, 20, 20], [20], [100], [1]]);
});

test.each([
  ['may send QoS 2', null, true, 1024],
  ['sends only QoS 1', 1, true, 0],
  ['gets a new session', null, false, 0],
] as const)('a bridge that %s releases stale ids as needed, and only once', async (_, qos, present, count) => {
  const b = bench({ cleanStart: false, forwards: [mqttForward('#', '', { qos })] });
  const counts: number[] = [];
  for (const isPresent of [present, true]) {
    const call = await b.connected(null, isPresent);
    b.publish('a', 'x', 1);
    await b.run(50);
    const released = call.drain();
    for (const packet of released.packets) if (packet.type === PUBREL) call.ack(PUBCOMP, packet.packetId);
    expect(released.publishes.length).toBe(Number(released.packets.length === 0));
    call.ack(PUBACK, (released.publishes[0] ?? (await call.publish())).packetId);
    await b.run(50);
    counts.push(released.packets.length);
    call.drop();
    await b.run(500);
  }
  expect(counts).toEqual([count, 0]);
});

test('processes that draw different lanes share no packet id of QoS 2, in a window of 20', () => {
  const idsOf = (random: number): (number | null)[] => {
    const ids = new StaleIds(65_000, new RemoteNotes(new JournalTables(memoryJournal()), 'ids', 'q'), random);
    const given: (number | null)[] = [];
    while (given.length < 3000) given.push(ids.next((id) => given.slice(-19).includes(id)));
    return [...new Set(given)];
  };
  const all = [0, 0.04, 0.5, 0.999].flatMap(idsOf);
  expect([new Set(all).size, all.every((id) => id !== null && id > 65_000 - 1024 && id <= 65_000)]).toEqual([
    all.length,
    true,
  ]);
});
