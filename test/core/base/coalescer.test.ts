// broker.coalesce on a simulated event loop: when it pauses, and what that costs whom.
import { stat } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { Coalescer, processLoop } from '../../../src/core/base/flow/coalescer.ts';

const RUN_MS = 1000;
const DEVICES = 120;
const READ_MS = 0.01;

interface Sender {
  /** From one read to the next; for a sender that waits, from the answer on. */
  readonly gapMs: number;
  readonly waits?: boolean;
  readonly answered?: boolean;
  readonly bytes?: number;
  /** The pieces in which one event is read, as TLS records are. */
  readonly pieces?: number;
  /** `other`: not reported to the coalescer, like a REST client. */
  readonly kind?: 'acks' | 'other';
  readonly untilMs?: number;
}

/** Devices at QoS 1, which send `rate` messages a second in all. */
function fleet(rate: number, more: Partial<Sender> = {}): Sender[] {
  return Array.from({ length: DEVICES }, () => ({ gapMs: (DEVICES * 1000) / rate, answered: true, ...more }));
}

/** Returns the rounds of the loop, its pauses, the longest wait of a read, and the reads of the last sender. */
function run(latencyMs: number, senders: readonly Sender[]) {
  const seen = { rounds: 0, pauses: 0, longestMs: 0, reads: 0 };
  let [nowMs, events] = [0, 0];
  const sleep = (ms: number): void => {
    nowMs += ms;
    seen.pauses++;
  };
  const coalescer = new Coalescer({ events: () => events, sleep }, () => nowMs);
  coalescer.latencyMs = latencyMs;
  const peers = senders.map((sender, n) => {
    // The last one begins when the others are under way.
    const dueMs = n === senders.length - 1 ? 100 : (sender.gapMs * n) / senders.length;
    return { sender, dueMs, requestedMs: Number.NEGATIVE_INFINITY, answered: false };
  });
  while (nowMs < RUN_MS) {
    nowMs = peers.reduce((firstMs, { dueMs }) => Math.min(firstMs, Math.max(dueMs, nowMs)), RUN_MS);
    const ready = peers.filter(({ dueMs }) => dueMs <= nowMs);
    let pauses = false;
    for (const peer of ready) {
      const { kind, bytes = 100, pieces = 1, waits, answered, gapMs, untilMs = RUN_MS } = peer.sender;
      seen.longestMs = Math.max(seen.longestMs, nowMs - peer.dueMs);
      const arrived = waits ? 1 : 1 + Math.floor((nowMs - peer.dueMs) / gapMs);
      for (let piece = 1; piece <= pieces && kind !== 'other'; piece++)
        pauses = coalescer.read(peer, bytes, nowMs, kind === 'acks' || piece < pieces ? 0 : arrived);
      nowMs += READ_MS;
      peer.answered = waits === true || answered === true;
      peer.dueMs = nowMs > untilMs ? Number.POSITIVE_INFINITY : (waits ? nowMs : peer.dueMs) + arrived * gapMs;
      if (peer === peers.at(-1)) seen.reads++;
    }
    events += ready.length;
    seen.rounds++;
    if (pauses) coalescer.pause();
  }
  return seen;
}

it.each<[string, number, Sender[]]>([
  ['devices', 2, fleet(4000)],
  ['devices, with a longer latency', 10, fleet(1000)],
  ['devices that write a packet in pieces', 2, fleet(4000, { pieces: 2 })],
  ['devices and a subscriber that acknowledges', 2, [...fleet(4000), { gapMs: 0.2, waits: true, kind: 'acks' }]],
  ['devices and a few commits', 2, [...fleet(4000), { gapMs: 50, kind: 'other' }]],
  ['one publisher that needs no answers', 2, [{ gapMs: 0.25 }]],
])('%s share wake-ups, and no read waits much longer than the latency', (_, latencyMs, senders) => {
  const { rounds, longestMs } = run(latencyMs, senders);
  expect(rounds).toBeLessThan(run(0, senders).rounds / 4);
  expect(longestMs).toBeLessThan(latencyMs + 3 * READ_MS);
});

it.each<[string, number, Sender[]]>([
  ['with a latency of 0', 0, fleet(4000)],
  ['at a low rate', 2, fleet(800)],
  ['at a low rate in pieces', 2, fleet(800, { pieces: 3 })],
  ['for one client that waits', 2, [{ gapMs: 0.1, waits: true }]],
  ['for many clients that wait', 2, fleet(20_000, { waits: true })],
  ['for a publisher of bulk', 2, [{ gapMs: 0.1, bytes: 16_384 }]],
])('there is no pause %s', (_, latencyMs, senders) => {
  expect(run(latencyMs, senders).pauses).toBe(0);
});

it.each<[string, Sender]>([
  ['an MQTT client nearby', { gapMs: 0.1, waits: true }],
  ['an MQTT client 3 ms away', { gapMs: 3, waits: true }],
  ['an MQTT client 15 ms away', { gapMs: 15, waits: true }],
  ['a client of another protocol', { gapMs: 0.1, waits: true, kind: 'other' }],
  ['a client of another protocol 3 ms away', { gapMs: 3, waits: true, kind: 'other' }],
])('%s that waits for each answer keeps its rate among busy devices', (_, waiter) => {
  const senders = [...fleet(4000, { pieces: 2 }), waiter];
  expect(run(2, senders).reads).toBeGreaterThan(0.96 * run(0, senders).reads);
});

it('pauses return when the waiting client is done', () => {
  expect(run(2, [...fleet(4000), { gapMs: 0.1, waits: true, untilMs: 200 }]).pauses).toBeGreaterThan(380);
});

it('the real loop counts its I/O events', async () => {
  const loop = processLoop();
  const before = loop.events();
  for (let n = 0; n < 5; n++) await stat('.');
  expect(loop.events()).toBeGreaterThan(before);
});
