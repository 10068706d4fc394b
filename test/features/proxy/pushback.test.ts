// Connections with pushed-back bytes: those are read first, then the rest, under the same contract.
import { describe, expect, it } from 'vitest';
import { memoryPair } from '../../../src/core/transport/memory.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { withPushback } from '../../../src/features/proxy/part/pushback.ts';
import { Catch, describeTransport } from '../../contract/transport.ts';
import { turns } from '../../harness/wait.ts';

describeTransport(
  'pushed back (nothing)',
  { kind: 'memory', halfClose: true, reset: true },
  {
    start: async () => {},
    connect: async () => {
      const [near, far] = memoryPair();
      return { near: withPushback(near, Buffer.alloc(0)), far: withPushback(far, Buffer.alloc(0)) };
    },
    stop: async () => {},
  },
);

/** A far end whose first bytes were read already and are pushed back. */
async function preread(): Promise<[near: Connection, far: Connection]> {
  const [near, far] = memoryPair();
  near.write(Buffer.from('first '), () => {});
  const got = new Catch(far);
  await got.when(() => got.bytes === 6);
  near.write(Buffer.from('second'), () => {});
  return [near, withPushback(far, got.all)];
}

describe('withPushback', () => {
  it('delivers the bytes first, then the rest', async () => {
    const [, far] = await preread();
    const got = new Catch(far);
    expect(got.bytes).toBe(0);
    await got.when(() => got.bytes === 12);
    expect(got.chunks.map(String)).toEqual(['first ', 'second']);
  });

  it('reports an end that overtakes the bytes only after them', async () => {
    const [, below] = memoryPair();
    // A socket reports its end even while it is paused.
    let end = () => {};
    below.onEnd = (handler) => {
      end = handler;
    };
    const far = withPushback(below, Buffer.from('bytes'));
    const seen: string[] = [];
    far.onData((chunk) => seen.push(String(chunk)));
    far.onEnd(() => seen.push('end'));
    end();
    await expect.poll(() => seen).toEqual(['bytes', 'end']);
  });

  it('holds the bytes back while paused', async () => {
    const [, far] = await preread();
    far.pause();
    const got = new Catch(far);
    await turns(5);
    expect(got.bytes).toBe(0);
    far.resume();
    await got.when(() => got.bytes === 12);
  });

  it('stops after the bytes when the reader pauses', async () => {
    const [, far] = await preread();
    const chunks: string[] = [];
    far.onData((chunk) => {
      chunks.push(String(chunk));
      far.pause();
    });
    await turns(5);
    expect(chunks).toEqual(['first ']);
  });

  it('delivers nothing after destroy', async () => {
    const [, far] = await preread();
    const got = new Catch(far);
    far.destroy();
    await got.closed();
    await turns(5);
    expect(got.bytes).toBe(0);
  });

  it('delivers the bytes before it says that the peer has closed', async () => {
    const [near, far] = await preread();
    near.end();
    const got = new Catch(far);
    expect((await got.closed()).by).toBe('peer');
    expect(got.all.toString()).toBe('first second');
  });
});
