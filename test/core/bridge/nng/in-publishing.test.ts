// What a receiving bridge hands to the broker and to gateway rules, what it reports, and when it reads its socket.
import { describe, expect, test, vi } from 'vitest';
import type { SubscriptionOptions } from '../../../../src/core/bridge/bridge.ts';
import { Hold, UNHURRIED } from '../../../../src/core/mqtt/message.ts';
import { accepted, deferred } from '../../../../src/core/mqtt/outcome.ts';
import { subBridge, taking } from '../../../harness/bridges.ts';
import { scripted } from './scripted.ts';

const pullBridge = (more: Partial<SubscriptionOptions> = {}) => ({
  ...subBridge('s', [taking('a', '', ':', more)]),
  type: 'pull' as const,
});
const WITH_METADATA = { payload: 'json', metadata: true } as const;

describe('a frame', () => {
  test.each([
    ['sub', []],
    ['pull', ['l ']],
  ] as const)('that is empty makes a catch-all rule of a %s bridge publish %j', async (type, seen) => {
    const { socket, broker } = await scripted({ ...subBridge('s', [taking('', 'l', '/')]), type });
    socket.receive('');
    expect(broker.seen()).toEqual(seen);
    expect(socket.subscribe).toHaveBeenCalledTimes(type === 'sub' ? 1 : 0);
  });

  test('follows the rules that are in force', async () => {
    const { bridge, socket, broker, metrics } = await scripted(pullBridge());
    socket.receive('a:1');
    bridge.change(pullBridge({ localTopic: 'new' }));
    socket.receive('a:22');
    expect(broker.seen()).toEqual(['a 1', 'new 22']);
    expect(metrics.value('tidegate_bridge_forwarded_bytes_total', { bridge: 's', type: 'pull', rule: '0' })).toBe(3);
  });

  test.each([
    ['0.25.5', [{ topic: 'nng', payload: 'ab', qos: 0, retain: false }], 1],
    ['documented', [], undefined],
  ] as const)('has a fallback topic and its counter only with compat 0.25.5 (%s)', async (compat, published, count) => {
    const { socket, broker, metrics } = await scripted({ ...pullBridge({ qos: 1, retain: true }), compat });
    socket.receive('ab');
    expect(broker.published).toMatchObject(published);
    expect(metrics.value('tidegate_bridge_matched_total', { bridge: 's', type: 'pull', rule: 'fallback' })).toBe(count);
  });

  test.each([
    ['{"payload":"x"}', { qos: 1, retain: true }],
    ['{"payload":"x","qos":0,"retain":false}', { qos: 0, retain: false }],
  ])('with the metadata %s is published with %j', async (json, flags) => {
    const { socket, broker, warnings } = await scripted(pullBridge({ ...WITH_METADATA, qos: 1, retain: true }));
    socket.receive(`a:${json}`);
    expect([broker.published, warnings()]).toMatchObject([[flags], []]);
  });

  test('goes to the gateway rules that listen to its bridge', async () => {
    const { socket, taps } = await scripted(pullBridge({ qos: 1 }));
    const taken: unknown[] = [];
    taps.add('s', (topic, bytes, start, end, ...flags) => taken.push(topic, `${bytes.subarray(start, end)}`, ...flags));
    socket.receive('a:1');
    expect(taken).toEqual(['a', '1', 1, false]);
  });

  test('is shown to the broker if its head is new', async () => {
    const { socket, client } = await scripted(pullBridge());
    const heads: string[] = [];
    client.noteFrame = (bytes, start, headEnd) => heads.push(`${bytes.subarray(start, headEnd)}`);
    socket.receive('a:1', 'a:2', 'ab:3', 'a:4');
    expect(heads).toEqual(['a:', 'ab:']);
  });

  test('never counts as accepted earlier, and hurries the store only once it has waited', async () => {
    const { socket, client, clock } = await scripted(pullBridge({ qos: 1 }));
    const publish = vi.spyOn(client, 'publish').mockImplementationOnce(() => deferred('store-full'));
    socket.receive('a:1');
    clock.advance(250);
    expect(publish.mock.calls.map(([, , , , , , , delayMs, promised]) => ({ delayMs, promised }))).toEqual([
      { delayMs: UNHURRIED, promised: false },
      { delayMs: 0, promised: false },
    ]);
  });

  test('does not pass one that waits, although the store has room again', async () => {
    const { socket, broker, clock } = await scripted(pullBridge({ qos: 1 }));
    broker.failure = deferred('store-full');
    socket.receive('a:1');
    broker.failure = null;
    socket.receive('a:2');
    clock.advance(250);
    expect(broker.seen()).toEqual(['a 1', 'a 2']);
  });
});

describe('reports', () => {
  test.each<[string, Partial<SubscriptionOptions>, string, string, object[]]>([
    ['\n \\\x7f', {}, 'unmatched', '\\x0a \\\\\\x7f', [{ id: 'NNG-UNMATCHED', peer: 'peer', bytes: 4 }]],
    ['a+:x', {}, 'invalid-topic', '', []],
    ['a:{}', { localTopic: '{json:id}' }, 'missing-field', '', []],
    [
      'a:*',
      { payload: 'base64' },
      'payload-form',
      'a',
      [{ id: 'NNG-DROPPED', bridge: 's', topic: 'a', problem: 'it is not base64' }],
    ],
  ])('show the frame %j under the rule %j as %s', async (frame, more, reason, topic, logged) => {
    const { socket, metrics, warnings } = await scripted(pullBridge(more));
    socket.receive(frame, frame);
    expect(metrics.drops.latest()).toMatchObject([{ reason, topic, source: 'nng:s', receiver: '', count: 2 }]);
    expect(warnings()).toMatchObject(logged);
  });

  test.each([
    ['it is not a JSON object', '[]'],
    ['it has too many JSON values', '['.repeat(200_001)],
  ])('say of a frame that %s', async (problem, json) => {
    const { socket, warnings } = await scripted(pullBridge({ payload: 'json' }));
    socket.receive(`a:${json}`);
    expect(warnings()).toMatchObject([{ id: 'NNG-DROPPED', problem }]);
  });

  test('name the members that were ignored', async () => {
    const { socket, warnings } = await scripted(pullBridge(WITH_METADATA));
    socket.receive('a:{"payload":"x","colour":1}');
    expect(warnings()).toMatchObject([{ id: 'NNG-IGNORED', bridge: 's', topic: 'a', members: ['colour'] }]);
  });
});

describe('the socket', () => {
  test('is closed when input stops, and reads on until then', async () => {
    const { bridge, socket } = await scripted(pullBridge());
    const stop = vi.spyOn(socket, 'stop');
    await bridge.stopInput(300);
    expect([stop.mock.calls, socket.paused]).toEqual([[[300]], false]);
  });

  test('is held to the memory budget after 64 KB of frames', async () => {
    const { socket, client } = await scripted(pullBridge());
    const relieve = vi.spyOn(client, 'relieve');
    socket.receive('a:'.padEnd(65_534, 'x'));
    expect(relieve).not.toHaveBeenCalled();
    socket.receive('a:');
    expect(relieve).toHaveBeenCalledTimes(1);
  });

  test.each([
    [1, 0, true],
    [1, 1, false],
    [0, 0, false],
  ] as const)(
    'with unstored payloads of QoS %i, %i bytes short of 16 MB, is paused: %s',
    async (qos, short, paused) => {
      const { socket, client } = await scripted(pullBridge({ qos }));
      const hold = new Hold();
      hold.add();
      client.publish = () => accepted(true, hold);
      const frame = Buffer.alloc(2 + (1 << 20), 'a:');
      const peer = socket.join();
      for (let i = 0; i < 16; i++) socket.deliver(frame, 0, frame.length - (i === 0 ? short : 0), peer);
      expect(socket.paused).toBe(paused);
    },
  );

  test('that has stopped leaves no timer, and its late frames are not published', async () => {
    const { bridge, socket, broker, clock } = await scripted(pullBridge({ qos: 1 }));
    const timers = clock.waiting;
    broker.failure = deferred('store-full');
    socket.receive('a:1');
    await bridge.stop(0, false);
    broker.failure = null;
    socket.receive('ab:2');
    expect([broker.seen(), clock.waiting]).toEqual([[], timers]);
  });
});
