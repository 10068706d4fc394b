// When a connection has been silent for too long, or has not read for too long.
import { describe, expect, test, vi } from 'vitest';
import type { Writer } from '../../../../src/core/base/bytes/writer.ts';
import { Stall } from '../../../../src/core/broker/session/stall.ts';
import { DISCONNECT } from '../../../../src/core/mqtt/packet-type.ts';
import type { Connection } from '../../../../src/core/transport/transport.ts';
import { settled } from '../room.ts';
import { openBench } from './bench.ts';

describe('a silent connection', () => {
  test.each([
    ['CONNECT', 10_000],
    ['Keep Alive', 30_000],
  ])('has its whole time for %s again after the gateway has stalled', async (what, limitMs) => {
    const { room, newest } = await openBench();
    if (what === 'CONNECT') room.open();
    else await room.client('c', { keepAlive: 20 });
    const served = newest();
    served.excuse(50_000);
    const due: Parameters<typeof served.check>[1] = [];
    served.check(50_000 + limitMs, due);
    expect([served.isClosed(), due]).toEqual([false, []]);
    served.check(50_001 + limitMs, due);
    for (const { reasonCode, why } of due) served.disconnect(reasonCode, why);
    expect([served.isClosed(), served.isOpen()]).toEqual([true, false]);
  });

  test('may take any time for CONNECT if the timeout is 0', async () => {
    const { room, newest } = await openBench();
    room.open();
    const served = newest();
    Object.assign(served.listener, { connectTimeoutMs: 0 });
    served.check(1e9, []);
    expect(served.isClosed()).toBe(false);
  });

  test('ends at the moment when its token expires', async () => {
    const { room, newest } = await openBench();
    const client = await room.client('c');
    const served = newest();
    Object.assign(room.broker.identity('c') ?? {}, { validUntil: room.clock.now() + 2 });
    for (const closed of [false, true]) {
      room.clock.advance(1);
      const due: Parameters<typeof served.check>[1] = [];
      served.check(room.clock.mono(), due);
      expect(due.length > 0).toBe(closed);
    }
    await room.advance(1000);
    expect(await client.packet(DISCONNECT)).toMatchObject({
      reasonCode: 0x87,
      properties: { reasonString: expect.stringContaining('token') },
    });
  });
});

describe('a client that does not read', () => {
  test.each([
    [1, false],
    [2, true],
  ])('and whose limit is lifted after %i messages, of which one was written, is closed: %s', async (count, closed) => {
    const { room, core, newest } = await openBench({ limits: { sendTimeoutMs: 1000, outbox: { writeBuffer: 100 } } });
    const client = await room.client('c');
    const served = newest();
    await client.subscribe('t');
    client.connection.pause();
    for (let i = 0; i < count; i++) client.publish('t', 'x'.repeat(100));
    await settled();
    core.limits = { ...core.limits, outbox: { ...core.limits.outbox, writeBuffer: 0 } };
    await room.advance(3000);
    expect(served.isClosed()).toBe(closed);
    client.connection.resume();
    if (closed)
      expect((await client.untilClosed()).at(-1)).toMatchObject({
        reasonCode: 0x97,
        properties: { reasonString: expect.stringContaining('does not read') },
      });
  });

  test('is not read either, until it has caught up with its answers', async () => {
    const { room } = await openBench({ limits: { outbox: { writeBuffer: 2 } } });
    const client = await room.client('c');
    await settled();
    client.connection.pause();
    for (let i = 0; i < 3; i++) client.raw('c000');
    await settled();
    expect(client.connection.queuedBytes).toBe(2);
    client.connection.resume();
    await settled();
    expect(await client.arrived()).toBe(3);
  });

  test('is read again when its output is down to one write buffer', async () => {
    const [stall, resumed] = [new Stall(), vi.fn()];
    const holding = (queuedBytes: number): Writer => ({ queuedBytes }) as Writer;
    expect([stall.room(holding(199), 100), stall.room(holding(200), 0)]).toEqual([null, null]);
    void stall.room(holding(200), 100)?.then(resumed);
    for (const [bytes, count] of [
      [101, 0],
      [100, 1],
    ]) {
      stall.moved(holding(bytes), 100);
      await settled(1);
      expect(resumed).toHaveBeenCalledTimes(count);
    }
  });

  test.each(['sends', 'has room', 'is excused'])('has its whole time again when its connection %s', (event) => {
    const stall = new Stall();
    const connection = { sentBytes: 0, queuedBytes: 100 };
    const lasts = (nowMs: number, full = true): boolean => stall.lasts(nowMs, full, connection as Connection, 1000);
    expect([lasts(100), lasts(200)]).toEqual([false, false]);
    if (event === 'sends') connection.sentBytes++;
    expect(lasts(300, event !== 'has room')).toBe(false);
    if (event === 'is excused') stall.excuse();
    expect([lasts(400), lasts(1400), lasts(1401)]).toEqual([false, false, true]);
  });
});
