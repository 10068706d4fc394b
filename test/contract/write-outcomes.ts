// The part of the transport contract that spools rely on: a write that was lost never looks like a success.
// Run by transport.ts for every carrier.
import { expect, it } from 'vitest';
import type { Connection } from '../../src/core/transport/transport.ts';

const BYTE = Buffer.of(1);
/** More than the system buffers. */
const STUCK_BYTES = 24_000_000;

function outcome(connection: Connection, bytes: Buffer): Promise<'taken' | 'lost'> {
  return new Promise((resolve) => connection.write(bytes, (error) => resolve(error ? 'lost' : 'taken')));
}

export function testWriteOutcomes(connect: () => Promise<Record<'near' | 'far', Connection>>): void {
  it.each(['shutdown', 'end', 'destroy'] as const)('reports writes after %s as lost', async (close) => {
    const { near, far } = await connect();
    far.onData(() => {});
    expect(await outcome(near, BYTE)).toBe('taken');
    near[close]();
    expect([near.offer?.(BYTE), near.taken]).not.toContain(true);
    expect(await outcome(near, BYTE)).toBe('lost');
    expect(await outcome(near, Buffer.alloc(0))).toBe('lost');
  });

  it('reports writes as lost once the peer has ended the connection', async () => {
    const { near, far } = await connect();
    for (const end of [near, far]) end.onData(() => {});
    far.shutdown();
    await new Promise((closed) => far.onClose(closed));
    expect(near.offer?.(BYTE)).not.toBe(true);
    expect(await outcome(near, BYTE)).toBe('lost');
  });

  it.each(['near', 'far'] as const)('reports pending writes as lost when the %s end is destroyed', async (end) => {
    const ends = await connect();
    ends.near.onData(() => {});
    ends.far.pause();
    const pending = [outcome(ends.near, Buffer.alloc(STUCK_BYTES)), outcome(ends.near, BYTE)];
    await new Promise(setImmediate);
    ends[end].destroy(true);
    expect(await Promise.all(pending)).toEqual(['lost', 'lost']);
  });
}
