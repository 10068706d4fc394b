// The send window of an MQTT bridge over simulated lines: it fills a long line, keeps a slow one short, holds a message
// rate at the far end, and opens for a stop that would lose a queue in memory.
import { describe, expect, test } from 'vitest';
import { encodePacket } from '../../../src/core/mqtt/codec/packet.ts';
import { PINGREQ, PINGRESP, PUBLISH, PUBREL, SUBACK, SUBSCRIBE } from '../../../src/core/mqtt/packet-type.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import {
  MqttBench,
  mqttForward,
  PUBACK,
  PUBCOMP,
  PUBREC,
  type Received,
  type RemoteCall,
} from '../../harness/mqtt-remote.ts';

interface LineKind {
  readonly roundTripMs: number;
  /** The time that the line takes for one message. */
  readonly eachMs?: number;
  /** The remote closes the connection above this many unacknowledged messages. */
  readonly mostInflight?: number;
}

function grant(call: RemoteCall, packetId: number): void {
  call.send(encodePacket(call.version, { type: SUBACK, packetId, reasonCodes: [0], properties: null }));
}

/** A running bridge. Nothing crosses its line before `line.freeMs`. */
function over(
  { roundTripMs, eachMs = 0, mostInflight }: LineKind,
  options: Partial<MqttBridgeOptions>,
  durable = true,
) {
  const b = new MqttBench({ forwards: [mqttForward('up/#')], maxSendQueueLen: 0, ...options }, [], durable);
  const line = { freeMs: 0, calls: 0, mostInflight: 0 };
  const arrivals: { readonly payload: string; readonly atMs: number }[] = [];
  b.onCall = (call) => {
    let inflight = 0;
    line.calls++;
    call.pongs = true;
    call.script = (packet) => {
      const { packetId, payload, qos } = packet as Received;
      const answer = (afterMs: number, type: typeof PUBACK | typeof PUBREC | typeof PUBCOMP): void => {
        b.clock.after(afterMs, () => {
          if (type !== PUBREC) inflight--;
          if (!call.closed) call.ack(type, packetId);
        });
      };
      if (packet.type === SUBSCRIBE) grant(call, packetId);
      if (packet.type === PUBREL) answer(roundTripMs, PUBCOMP);
      if (packet.type !== PUBLISH) return;
      line.mostInflight = Math.max(line.mostInflight, ++inflight);
      if (inflight > (mostInflight ?? Number.POSITIVE_INFINITY)) {
        call.script = () => {};
        call.drop();
        return;
      }
      line.freeMs = Math.max(line.freeMs, b.clock.mono()) + eachMs;
      arrivals.push({ payload, atMs: line.freeMs });
      answer(line.freeMs - b.clock.mono() + roundTripMs, qos === 1 ? PUBACK : PUBREC);
    };
    b.clock.after(roundTripMs, () => call.accept());
  };
  b.bridge.take();
  void b.bridge.start();
  const fill = (count: number, qos: 1 | 2): void => {
    for (const text of numbers(count)) b.publish('up/a', text, qos);
  };
  return { b, line, arrivals, fill, texts: () => arrivals.map(({ payload }) => payload) };
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

describe('a backlog of QoS 1', () => {
  test('fills a long line within a few round trips, in order', async () => {
    const { b, fill, texts } = over({ roundTripMs: 600 }, {});
    fill(2000, 1);
    await b.run(4000, 50);
    expect(texts()).toEqual(numbers(2000));
  });

  test('stays within max_inflight', async () => {
    const { b, fill, line, texts } = over({ roundTripMs: 100 }, { maxInflight: 30 });
    fill(300, 1);
    await b.run(2000, 50);
    expect([texts(), line.mostInflight]).toEqual([numbers(300), 30]);
  });

  test('gets through to a remote that closes above 20 in flight, which stops closing', async () => {
    const { b, fill, line, texts } = over({ roundTripMs: 50, mostInflight: 20 }, {});
    fill(1000, 1);
    await b.run(10_000, 50);
    expect([...new Set(texts())]).toEqual(numbers(1000));
    expect(line.calls).toBe(2);
  });

  test.each([4, 5] as const)('keeps a slow line busy, and an alarm still passes it (version %i)', async (protoVer) => {
    const forwards = [mqttForward('up/#'), mqttForward('alarm', '', { priority: 5 })];
    const { b, fill, arrivals } = over({ roundTripMs: 100, eachMs: 20 }, { protoVer, forwards });
    await b.run(200, 50);
    // Twice what the line carries.
    for (let i = 0; i < 300; i++) {
      fill(10, 1);
      await b.run(100, 100);
    }
    const raisedMs = b.clock.mono();
    b.publish('alarm', 'alarm', 1);
    await b.run(3000, 100);
    const alarm = arrivals.findIndex(({ payload }) => payload === 'alarm');
    expect(alarm).toBeGreaterThan(1450);
    expect(arrivals[alarm].atMs - raisedMs).toBeLessThan(2500);
  });

  test.each([20, 600])('exceeds its rate by little at the far end when a line of %i ms halts', async (roundTripMs) => {
    const { b, fill, line, arrivals } = over({ roundTripMs }, { protoVer: 5, maxMessageRate: 90 });
    fill(500, 1);
    await b.run(2000, 10);
    line.freeMs = b.clock.mono() + 2000;
    await b.run(8000, 10);
    const times = arrivals.map(({ atMs }) => atMs);
    const busiest = Math.max(...times.map((at) => times.filter((one) => one >= at && one < at + 1000).length));
    expect(times).toHaveLength(500);
    expect(busiest).toBeLessThanOrEqual(100);
  });
});

describe('with a side channel, a backlog', () => {
  const channel = { online: 'site/online', request: 'site/request', reply: 'site/reply' };

  test.each([4, 5] as const)(
    'keeps a slow line busy with at most two seconds of messages (version %i)',
    async (protoVer) => {
      const { b, fill, line, arrivals } = over({ roundTripMs: 100, eachMs: 125 }, { protoVer, channel });
      fill(3000, 1);
      await b.run(30_000, 25);
      expect(line.mostInflight).toBeLessThanOrEqual(16);
      expect(arrivals.length).toBeGreaterThan(220);
    },
  );

  test('of QoS 0 goes in bursts, each once the remote has read the last', async () => {
    const forwards = [mqttForward('up/#', '', { qos: 0 })];
    const b = new MqttBench({ forwards, maxSendQueueLen: 0, retryQos0: true, channel }, [], true);
    /** The messages before each ping. */
    const bursts = [0];
    b.onCall = (call) => {
      call.pongs = false;
      call.script = (packet) => {
        const { packetId, qos } = packet as Received;
        if (packet.type === SUBSCRIBE) grant(call, packetId);
        else if (packet.type === PUBLISH && qos === 1) call.ack(PUBACK, packetId);
        else if (packet.type === PUBLISH) bursts[bursts.length - 1]++;
        else if (packet.type === PINGREQ) {
          b.clock.after(10 * bursts[bursts.length - 1], () =>
            call.send(encodePacket(call.version, { type: PINGRESP })),
          );
          bursts.push(0);
        }
      };
      b.clock.after(50, () => call.accept());
    };
    b.bridge.take();
    void b.bridge.start();
    for (let i = 0; i < 1000; i++) b.publish('up/a', 'x'.repeat(100), 0);
    await b.run(12_000, 10);
    expect(bursts.reduce((sum, count) => sum + count)).toBe(1000);
    expect(Math.max(...bursts)).toBeLessThan(100);
  });

  test('still fills a long line', async () => {
    const { b, fill, texts } = over({ roundTripMs: 600 }, { channel });
    fill(2000, 1);
    await b.run(15_000, 50);
    expect(texts().slice(1)).toEqual(numbers(2000));
  });
});

test('a backlog of QoS 2 that grows on a short line never has more than five in flight', async () => {
  const { b, fill, line } = over({ roundTripMs: 0, eachMs: 3 }, {}, false);
  for (let i = 0; i < 70; i++) {
    fill(50, 2);
    await b.run(100, 4);
  }
  expect(line.mostInflight).toBe(5);
});

describe('a stop with messages of QoS 2', () => {
  async function stop(b: MqttBench): Promise<void> {
    const stopped = b.bridge.stop(3000, false);
    await b.run(3000, 10);
    await stopped;
  }

  test('sends a backlog in memory that one message at a time would lose', async () => {
    const { b, fill, texts } = over({ roundTripMs: 20 }, {}, false);
    await b.run(100, 10);
    fill(800, 2);
    await stop(b);
    expect([texts(), b.outbox.length]).toEqual([numbers(800), 0]);
  });

  test('loses nothing of steady traffic on a long line', async () => {
    const { b, fill, texts } = over({ roundTripMs: 100 }, {}, false);
    for (let i = 0; i < 200; i++) {
      fill(5, 2);
      await b.run(100, 20);
    }
    await stop(b);
    expect([texts().length, b.outbox.length]).toEqual([1000, 0]);
  });

  test.each([
    ['there is time enough', 20, false],
    ['the store keeps the rest', 800, true],
  ])('stays cautious if %s', async (_name, count, durable) => {
    const { b, fill, line } = over({ roundTripMs: 20 }, {}, durable);
    await b.run(100, 10);
    fill(count, 2);
    await stop(b);
    expect(line.mostInflight).toBe(1);
  });
});
