// The reader between a scripted connection and a scripted client: framing, pauses, memory, and its share of the time.
import { describe, expect, test, vi } from 'vitest';
import { SHARE_BYTES } from '../../../../src/core/base/bytes/shared-bytes.ts';
import { Writer } from '../../../../src/core/base/bytes/writer.ts';
import { SLICE_MS } from '../../../../src/core/base/flow/pace.ts';
import { AT_ONCE_MS } from '../../../../src/core/base/flow/waiting-line.ts';
import { WAIT } from '../../../../src/core/broker/session/publish/publish.ts';
import type { PublishTaker } from '../../../../src/core/broker/session/publish/throttle.ts';
import { type PacketHandler, Reader } from '../../../../src/core/broker/session/reader.ts';
import type { Frame } from '../../../../src/core/mqtt/codec/codec.ts';
import { encodePublish } from '../../../../src/core/mqtt/codec/publish.ts';
import type { Connection } from '../../../../src/core/transport/transport.ts';
import { type RoomLimits, settled } from '../room.ts';
import { openBench } from './bench.ts';

const PING = Buffer.from('c000', 'hex');
const ACK = Buffer.from('40020001', 'hex');

/** A PUBLISH of exactly this size. */
function publish(bytes: number): Buffer {
  const lengthBytes = bytes < 130 ? 1 : bytes < 16_387 ? 2 : 3;
  const payload = Buffer.alloc(bytes - lengthBytes - 4);
  return encodePublish(4, { topic: 't', payload, qos: 0, retain: false, dup: false, packetId: 0, properties: null });
}

function gate(): { promise: Promise<void>; open(): Promise<void> } {
  let resolve = (): void => {};
  const promise = new Promise<void>((done) => {
    resolve = done;
  });
  return { promise, open: async () => resolve() };
}

interface ReaderSetup {
  readonly limits?: RoomLimits;
  readonly transport?: Partial<Connection>;
  readonly cpuMs?: () => number;
}

/** The reader of an admitted client. `handled` lists the sizes of its packets; `work` is called for each. */
async function reading({ limits, transport, cpuMs }: ReaderSetup = {}) {
  const { core, room } = await openBench({ limits }, { cpuMs });
  const { clock } = room;
  clock.advance(100);
  const line = { pause: vi.fn(), resume: vi.fn(), end: vi.fn(), write: vi.fn(), onEnd: vi.fn(), onData: vi.fn() };
  const connection = { kind: 'memory', ...line, ...transport } as Connection;
  const handled: number[] = [];
  const work = vi.fn<() => unknown>();
  const handle = (_: Buffer, { packetStart, end }: Frame): number => {
    handled.push(end - packetStart);
    work();
    return end;
  };
  const client = {
    writer: new Writer(core.turn, core.pool, connection),
    sourceName: 'c',
    maxBytes: () => Number.POSITIVE_INFINITY,
    packet: handle,
    moreAcks: vi.fn<PacketHandler['moreAcks']>((_, at) => at),
    room: vi.fn<PacketHandler['room']>(() => null),
    notMqtt: vi.fn(),
    fail: vi.fn(),
    held: vi.fn(),
  };
  const inbound = {
    publish: vi.fn<PublishTaker['publish']>(handle),
    backpressure: vi.fn<PublishTaker['backpressure']>(() => null),
    waiting: null as Promise<void> | null,
  };
  const reader = Object.assign(new Reader(core, connection, client), { fresh: false });
  reader.inbound = inbound;
  reader.start();
  /** One read, whose buffer is then reused. */
  const feed = (...pieces: Buffer[]): void => {
    const chunk = Buffer.alloc(
      pieces.reduce((sum, { length }) => sum + length, 0),
      Buffer.concat(pieces),
    );
    reader.take(chunk, chunk.length);
    chunk.fill(0);
  };
  /** Returns the function that ends the wait. */
  const suspend = (): (() => Promise<void>) => {
    const { promise, open } = gate();
    reader.suspend(promise, () => {});
    return open;
  };
  const answer = (): void => client.writer.append(PING, 0, PING.length);
  const halfClose: () => void = line.onEnd.mock.calls[0][0];
  return { core, clock, line, reader, client, inbound, handled, work, feed, suspend, answer, halfClose };
}

describe('packets', () => {
  test.each([false, true])(
    'are handled once and in order, wherever the input is cut (with waits: %s)',
    async (waits) => {
      const { core, reader, handled, work, feed } = await reading();
      if (waits) work.mockImplementation(() => reader.suspend(Promise.resolve(), () => {}));
      const bytes = Buffer.concat([publish(7), PING, ACK, publish(6)]);
      for (let cut = 1; cut < bytes.length - 1; cut++) {
        for (const piece of [bytes.subarray(0, cut), bytes.subarray(cut, cut + 1), bytes.subarray(cut + 1)])
          feed(piece);
        expect(handled).toHaveLength(waits ? 1 : 4);
        await settled(1);
        expect([handled.splice(0), core.ledger.of('input')]).toEqual([[7, 2, 4, 6], 0]);
      }
    },
  );

  test.each([1, 4, 7])(
    'behind the one that closes the connection are neither handled nor kept (cut at %i)',
    async (cut) => {
      const bytes = Buffer.concat([ACK, PING, PING]);
      for (const waits of [false, true]) {
        const { core, line, reader, client, handled, work, feed, suspend } = await reading();
        work.mockImplementation(() => reader.close());
        const resume = waits ? suspend() : null;
        feed(bytes.subarray(0, cut));
        feed(bytes.subarray(cut));
        await resume?.();
        expect([handled, core.ledger.of('input')]).toEqual([[4], 0]);
        expect([client.moreAcks.mock.calls, line.resume.mock.calls]).toEqual([[], []]);
      }
    },
  );

  test('behind a short acknowledgement may be taken with it', async () => {
    const { client, handled, feed } = await reading();
    client.moreAcks.mockImplementation((_, at) => at + ACK.length);
    feed(PING, ACK, ACK, PING);
    expect(handled).toEqual([2, 4, 2]);
  });

  test.each([
    [true, [2]],
    [false, [7, 2]],
  ])('during a stop skip PUBLISH if the client is admitted (%s)', async (admitted, sizes) => {
    const { reader, handled, feed } = await reading();
    if (!admitted) reader.inbound = null;
    reader.ignoresPublishes = true;
    feed(publish(7), PING);
    expect(handled).toEqual(sizes);
  });

  test.each([
    [SHARE_BYTES - 1, false],
    [SHARE_BYTES, true],
  ])('of %i bytes in pieces lend their buffer, which is reused: %s', async (size, lends) => {
    const { core, inbound, feed } = await reading();
    feed(publish(size).subarray(0, 10));
    feed(publish(size).subarray(10));
    expect([inbound.publish.mock.calls[0][3] !== null, core.slab.spare.bytes > 0]).toEqual([lends, lends]);
  });

  test.each([true, false])('that are large are read into place if the connection can do that (%s)', async (fills) => {
    const { core, line, reader, inbound, handled, feed } = await reading({ transport: { fill: () => fills } });
    feed(publish(60_000).subarray(0, 20_000));
    const place = reader.place();
    expect([place === core.intake.whole, line.onData.mock.calls.length]).toEqual(fills ? [false, 0] : [true, 1]);
    for (let i = 0; i < 2; i++) reader.take(reader.place(), 20_000);
    expect([handled, inbound.publish.mock.calls[0][0].buffer === place.buffer]).toEqual([[60_000], fills]);
  });

  test('are known to the slab only while their chunk is being read', async () => {
    const { core, feed } = await reading();
    const announced = vi.spyOn(core.slab, 'reading');
    feed(PING);
    expect(announced.mock.calls).toEqual([
      [expect.any(Buffer), 2],
      [null, 0],
    ]);
  });
});

describe('reading pauses', () => {
  test('before a PUBLISH whose verdict is pending', async () => {
    const { inbound, handled, feed } = await reading();
    const verdict = gate();
    inbound.waiting = verdict.promise;
    inbound.publish.mockReturnValueOnce(WAIT);
    feed(publish(7).subarray(0, 3));
    feed(publish(7).subarray(3), PING);
    await settled(1);
    expect(handled).toEqual([]);
    await verdict.open();
    expect(handled).toEqual([7, 2]);
  });

  test('after a PUBLISH that meets backpressure', async () => {
    const { line, inbound, handled, feed } = await reading();
    const drained = gate();
    inbound.backpressure.mockReturnValueOnce(drained.promise);
    feed(publish(7), PING);
    expect([handled, line.pause.mock.calls.length]).toEqual([[7], 1]);
    await drained.open();
    expect([handled, line.resume.mock.calls.length]).toEqual([[7, 2], 1]);
  });

  test('for as long as the client does not read its answers', async () => {
    const { reader, client, feed } = await reading();
    const waits = [gate(), gate()];
    for (const { promise } of waits) client.room.mockReturnValueOnce(promise);
    feed(PING);
    for (const { open } of waits) {
      expect(reader.suspended).toBe(true);
      await open();
    }
    expect(reader.suspended).toBe(false);
  });

  test('for one reason at a time', async () => {
    const { line, client, work, feed, suspend } = await reading();
    const resume = suspend();
    feed(PING);
    work.mockImplementation(suspend);
    await resume();
    expect([client.room.mock.calls, line.resume.mock.calls]).toEqual([[], []]);
  });

  test('for no other client when nothing is left to handle', async () => {
    const { clock, reader, work, feed } = await reading();
    work.mockImplementation(() => clock.advance(SLICE_MS));
    feed(publish(5000));
    expect(reader.suspended).toBe(false);
  });

  test('without copying the rest of a chunk again, until half of it is handled', async () => {
    const { inbound, feed } = await reading();
    inbound.backpressure.mockResolvedValue();
    feed(...Array(5).fill(publish(40_000)));
    await settled(1);
    const chunkSizes = inbound.publish.mock.calls.map(([{ buffer }]) => buffer.byteLength);
    expect(chunkSizes.slice(0, 4)).toEqual([200_000, 160_000, 160_000, 80_000]);
  });
});

describe('a failure', () => {
  test('of a wait goes to the client', async () => {
    const { reader, client } = await reading();
    const error = new Error('no verdict');
    reader.suspend(Promise.reject(error), () => {});
    await settled(1);
    expect(client.fail.mock.calls).toEqual([[error]]);
  });

  test.each([false, true])('within a nested turn leaves no turn open (after a wait: %s)', async (waits) => {
    const { core, client, work, feed, suspend } = await reading();
    work.mockImplementation(() => {
      core.turn.enter();
      throw new Error('broken');
    });
    const resume = waits ? suspend() : null;
    feed(PING);
    await resume?.();
    expect([client.fail.mock.calls.length, core.turn.enter(), core.turn.enter()]).toEqual([1, 0, 1]);
    core.turn.unwind(0);
  });
});

describe('a half-close', () => {
  test.each([false, true])(
    'with no input left ends the connection after its output (during a wait: %s)',
    async (waits) => {
      const { line, suspend, answer, halfClose } = await reading();
      if (waits) suspend();
      answer();
      halfClose();
      expect(line.write.mock.invocationCallOrder[0]).toBeLessThan(line.end.mock.invocationCallOrder[0]);
    },
  );

  test.each([
    [AT_ONCE_MS - 1, 'at-once'],
    [AT_ONCE_MS, 'gave-up'],
  ])('after %i ms counts as "%s", and waits for the buffered input', async (ms, departure) => {
    const { clock, line, reader, handled, work, feed, suspend, halfClose } = await reading();
    let resume = suspend();
    feed(PING, ACK);
    clock.advance(ms);
    halfClose();
    work.mockImplementationOnce(() => {
      resume = suspend();
    });
    await resume();
    expect([reader.ended, handled, line.end.mock.calls.length]).toEqual([departure, [2], 0]);
    await resume();
    expect([handled, line.end.mock.calls.length, line.resume.mock.calls.length]).toEqual([[2, 4], 1, 0]);
  });
});

describe('memory', () => {
  const limits = { memoryBudget: 4000, maxPacketSize: 1000 };

  test.each([
    [true, 'input', 1900],
    [false, 'input', 900],
    [true, 'sp', 9900],
  ] as const)(
    'for a partial packet of 100 bytes (admitted: %s) is there while "%s" has at most %i',
    async (admitted, kind, most) => {
      for (const excess of [0, 1]) {
        const { core, reader, client, feed } = await reading({ limits });
        const refused = vi.spyOn(core.caps, 'refused');
        if (!admitted) reader.inbound = null;
        core.ledger.add(kind, most + excess - core.ledger.total);
        feed(publish(100).subarray(0, 10));
        expect(client.fail.mock.calls).toMatchObject(Array(excess).fill([{ reasonCode: 0x97 }]));
        expect(refused.mock.calls).toEqual(Array(excess).fill(['memory', '']));
      }
    },
  );

  test('is released by close(), even beyond the limit, and nothing resumes the connection', async () => {
    const { core, clock, line, reader, feed, suspend } = await reading({ limits });
    feed(publish(100).subarray(0, 10));
    core.ledger.add('input', 5000);
    feed(Buffer.alloc(1));
    const resume = suspend();
    feed(Buffer.alloc(3));
    expect(core.ledger.of('input')).toBe(5103);
    reader.close();
    await resume();
    clock.advance(100);
    expect([core.ledger.of('input'), line.resume.mock.calls]).toEqual([5000, []]);
  });
});

describe('a client yields to the others', () => {
  const subscribe = Buffer.concat([Buffer.from([0x82, 62]), Buffer.alloc(62)]);

  test.each([
    [32, 'tiny packets', PING, 0],
    [7, 'SUBSCRIBEs of 64 bytes', subscribe, 0],
    [7, 'messages of 1 KB', publish(1024), 0],
    [2, 'messages of the size of a run', publish(4096), 0],
    [1, 'longer message', publish(4097), 0],
    [2, 'costly searches for routes', publish(7), 1000],
  ])('after at most %i %s that have used up its slice', async (count, _, packet, searched) => {
    const { core, clock, line, handled, work, feed } = await reading();
    const router = Object.assign(core.router, { searched: 5000 });
    work.mockImplementation(() => {
      clock.advance(SLICE_MS);
      router.searched += searched;
    });
    feed(...Array(count + 1).fill(packet));
    expect([handled.length, line.pause.mock.calls.length]).toEqual([count, 1]);
    await settled(2);
    expect([handled.length, core.pace.deferredCount]).toEqual([count + 1, 1]);
  });

  test.each([
    [[3], 64],
    [[1, 1], 96],
    [[1, 1.5], 65],
  ])('if its first groups of 32 packets take %j ms and later packets are slow, after %i', async (groupsMs, count) => {
    const { clock, reader, handled, work, feed } = await reading();
    work.mockImplementation(() => {
      const groupMs = groupsMs.at(Math.floor((handled.length - 1) / 32));
      clock.advance(groupMs === undefined ? SLICE_MS : groupMs / 32);
    });
    feed(...Array(100).fill(PING));
    expect(handled).toHaveLength(count);
    reader.close();
  });

  test.each([
    [0.125, 0],
    [0.25, 1],
  ])('without the cost of a slice if it is quick: %d ms begin %i', async (ms, slices) => {
    const { core, clock, handled, work, feed } = await reading();
    const begin = vi.spyOn(core.pace, 'begin');
    work.mockImplementationOnce(() => clock.advance(ms));
    feed(...Array(70).fill(PING));
    expect([handled.length, begin.mock.calls.length]).toEqual([70, slices]);
  });

  test.each([
    [1023, SLICE_MS / 2, 4096],
    [1024, SLICE_MS / 2, 2048],
    [1024, SLICE_MS * 2, 1024],
    [1024, 0, 1 << 20],
  ])('between runs: after %i bytes in %i ms, a run may have %i', async (bytes, ms, runBytes) => {
    const { clock, reader, inbound, work, feed } = await reading();
    work.mockImplementationOnce(() => clock.advance(ms));
    feed(PING, publish(bytes));
    work.mockImplementationOnce(() => reader.close());
    const chunk = Buffer.concat([publish(7)], runBytes + 100);
    reader.take(chunk, chunk.length);
    expect(inbound.publish.mock.calls[1][2]).toBe(7 + runBytes);
  });
});

test.each([
  [51, 51, [[51]]],
  [51, 50, []],
  [50, 51, []],
])(
  'input that takes %i ms, and %i ms of the processor, is reported as holding the loop: %j',
  async (ms, usedMs, reports) => {
    for (const waits of [false, true]) {
      let cpuMs = 1000;
      const { core, clock, client, work, feed, suspend } = await reading({ cpuMs: () => cpuMs });
      core.pace.sources = new Map();
      work.mockImplementation(() => {
        clock.advance(ms);
        cpuMs += usedMs;
      });
      const resume = waits ? suspend() : null;
      feed(PING);
      clock.advance(100);
      cpuMs += 100;
      await resume?.();
      expect([client.held.mock.calls, core.pace.sources.get('c')]).toEqual([reports, ms]);
    }
  },
);

test.each([
  ['tcp', 3, true, [3]],
  ['tcp', 0, true, [1]],
  ['tcp', 0, false, [0]],
  ['memory', 3, true, []],
] as const)(
  'a read over %s with %i messages (answered: %s) counts as %j requests',
  async (kind, messages, answers, requests) => {
    const { core, line, work, feed, answer } = await reading({ transport: { kind } });
    const noteRead = vi.spyOn(core.turn, 'noteRead');
    core.stats.received = 10;
    work.mockImplementation(() => {
      core.stats.received += messages;
      if (answers) answer();
    });
    feed(PING);
    expect(noteRead.mock.calls.map((call) => call[3])).toEqual(requests);
    expect(line.write).toHaveBeenCalledTimes(Number(answers));
  },
);
