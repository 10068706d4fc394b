// Which peers of a sending bridge get the retained messages, and how live messages line up with them.
import { describe, expect, test } from 'vitest';
import type { PubBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { PROBATION_MS } from '../../../../src/core/bridge/nng/link.ts';
import { forward, NO_LIMITS, pubBridge } from '../../../harness/bridges.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';
import { BASIC_DRIVER, messageOf, pushBridge, scripted } from './scripted.ts';

const RULES = [forward('+', '', ':', { qos: 1, retain: 'retained' })];
const STATE = { retained: { a: 'old', b: 'old' } };
const REPLAY = ['a:old', 'b:old'];
/** A peer here gets its replay only after its probation. */
const IPC = 'ipc://peer';

describe('the retained messages', () => {
  test('go to only one worker, even if that leaves afterwards', async () => {
    const { socket } = await scripted(pushBridge(RULES), STATE);
    const [first, second] = [socket.join(), socket.join()];
    socket.leave(first);
    expect([first.frames, second.frames]).toEqual([REPLAY, []]);
  });

  test('go to only one other worker if the first leaves without them', async () => {
    const { socket, clock } = await scripted(pushBridge(RULES), STATE);
    const [first, second] = [socket.join(IPC), socket.join(IPC)];
    socket.leave(first);
    const third = socket.join(IPC);
    clock.advance(PROBATION_MS);
    expect([second.frames, third.frames]).toEqual([REPLAY, []]);
  });

  test('are not repeated for a subscriber because another leaves without them', async () => {
    const { socket, clock } = await scripted(pubBridge('p', RULES), STATE);
    const first = socket.join();
    socket.leave(socket.join(IPC));
    clock.advance(PROBATION_MS);
    expect(first.frames).toEqual(REPLAY);
  });

  test('do not include those that came from the same bridge', async () => {
    const { broker, socket } = await scripted(pubBridge('p', RULES), STATE);
    broker.retained.set('a', messageOf('a', 'own', { ...CLIENT, kind: 'bridge', bridge: 'nng:p' }));
    expect(socket.join().frames).toEqual(['b:old']);
  });

  test('are sent once, at the start, with a driver that does not report peers', async () => {
    const { bridge, socket } = await scripted(pubBridge('p', [...RULES, forward('+', 'any')]), {
      ...STATE,
      socket: BASIC_DRIVER,
    });
    bridge.change(pubBridge('p', RULES));
    await bridge.stop(0, false);
    expect(socket.frames).toEqual(REPLAY);
  });
});

describe('a live message for a new peer', () => {
  test('waits for the retained ones', async () => {
    const { broker, socket, clock } = await scripted(pubBridge('p', RULES), STATE);
    const peer = socket.join(IPC);
    broker.publish('a', 'live');
    clock.advance(PROBATION_MS);
    expect(peer.frames).toEqual([...REPLAY, 'a:live']);
  });

  test('does not wait if no rule sends retained ones', async () => {
    const { broker, socket } = await scripted(pubBridge('p', [forward('+', '')]), STATE);
    const peer = socket.join(IPC);
    broker.publish('a', 'live');
    expect(peer.frames).toEqual(['a:live']);
  });

  test.each(['an expiry', 'max_age'])('with %s waits only for the value of its topic', async (limit) => {
    const queue = { ...NO_LIMITS, maxAgeMs: limit === 'max_age' ? 5000 : null };
    const { broker, socket, clock } = await scripted(pubBridge('p', RULES, { queue }), STATE);
    socket.join();
    const peer = socket.join(IPC);
    if (limit === 'an expiry') broker.expiresAt = clock.steady() + 5000;
    broker.publish('b', 'live');
    clock.advance(PROBATION_MS);
    expect(peer.frames).toEqual(['b:old', 'b:live', 'a:old']);
  });

  test.each<Partial<PubBridgeOptions>>([{ sendBuffer: 1500 }, { queue: { ...NO_LIMITS, maxCount: 10 } }])(
    'waits only within half of %j',
    async (more) => {
      const { broker, socket } = await scripted(pubBridge('p', RULES, more), STATE);
      // Of the 750 bytes, an entry takes 150 and the topic one.
      const waits = [599, 600].map((bytes) => {
        const peer = socket.join(IPC);
        broker.publish('c', 'x'.repeat(bytes));
        const isHeld = peer.held !== null;
        socket.leave(peer);
        socket.join();
        return isHeld;
      });
      expect(waits).toEqual([true, false]);
    },
  );

  test('that no longer waits still follows the value of its topic', async () => {
    const { broker, socket } = await scripted(pubBridge('p', RULES, { sendBuffer: 100 }), STATE);
    const peer = socket.join(IPC);
    for (const topic of ['c', 'b']) broker.publish(topic, 'live');
    expect(peer.frames).toEqual(['c:live', 'b:old', 'b:live']);
  });

  test('is sent when the bridge stops', async () => {
    const { bridge, broker, socket } = await scripted(pubBridge('p', RULES), STATE);
    const peer = socket.join(IPC);
    broker.publish('c', 'live');
    await bridge.stop(0, false);
    expect(peer.frames).toEqual(['c:live']);
  });
});

test.each([
  ['old', ['b:old', 'b:spooled', 'a:old']],
  ['new', ['b:spooled', 'a:old', 'b:new']],
])('a peer ends on the later of a spooled message and the %s value of its topic', async (value, frames) => {
  const { broker, socket } = await scripted(pubBridge('p', RULES, { spool: 1 << 20 }), STATE);
  broker.publish('b', 'spooled', 1);
  broker.store('b', value);
  expect(socket.join().frames).toEqual(frames);
});

test('a message that joins the spool does not bring a newer value ahead of older messages', async () => {
  const { broker, socket, clock } = await scripted(pubBridge('p', RULES, { spool: 1 << 20 }));
  broker.publish('a', '1', 1);
  broker.store('a', '2');
  const peer = socket.join(IPC);
  broker.publish('a', '3', 1);
  clock.advance(PROBATION_MS);
  expect(peer.frames).toEqual(['a:1', 'a:2', 'a:3']);
});

test("a second peer's replay does not speed up the spool", async () => {
  const { broker, socket, clock } = await scripted(pubBridge('p', RULES, { spool: 1 << 20, replayRate: 1000 }));
  for (let i = 0; i < 200; i++) broker.publish('a', 'x', 1);
  socket.join();
  const burst = socket.frames.length;
  socket.join(IPC);
  clock.advance(PROBATION_MS);
  expect(socket.frames.length).toBe(burst + PROBATION_MS);
});

test('a spooled message with RETAIN keeps the format of its rule', async () => {
  const { broker, socket } = await scripted(pubBridge('p', [forward('other', 'o'), ...RULES], { spool: 1 << 20 }));
  broker.publish('a', 'x', 1, true);
  expect(socket.join().frames).toEqual(['a:x']);
});
