// Bursts and floods for a slow receiver, on a real gateway. run.ts draws more of them.
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { sampled } from '../../harness/rounds.ts';
import { faultsOf, isPartOfFlood, withMargins } from './judge.ts';
import { play } from './play.ts';
import { type Scene, type Step, type Stream, sceneOf, streamsOf } from './scene.ts';

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program.remove());

const burst = (...streams: Stream[]): Step => ({ burst: streams });
const pictures = (count: number, more: Partial<Stream> = {}): Stream => ({
  name: 'cam',
  count,
  bytes: 100_000,
  ...more,
});
const small = (name: string, count = 1, more: Partial<Stream> = {}): Stream => ({ name, count, bytes: 12, ...more });
const repeated = (times: number, ...steps: Step[]): Step[] => Array.from({ length: times }, () => steps).flat();
const faults = async (scene: Scene): Promise<string[]> => [...faultsOf(scene, await play(program, scene)).keys()];

test.each<[string, Scene]>([
  [
    'the birth, data and death of a node, for a subscriber that is 5.5 MB behind',
    {
      receiver: 'subscriber',
      steps: [burst(pictures(55)), burst(small('NBIRTH'), small('NDATA'), small('NDEATH', 1, { qos: 1 }))],
    },
  ],
  ['6 MB of firmware at QoS 0', { receiver: 'subscriber', steps: [burst({ name: 'chunk', count: 752, bytes: 8192 })] }],
  [
    'more of QoS 1 than the queue holds',
    { receiver: 'subscriber', steps: [burst(pictures(55)), burst(small('a', 2500, { qos: 1 }))] },
  ],
  [
    'QoS 0 behind a full queue',
    { receiver: 'uplink', steps: [burst(small('a', 1200, { qos: 1 })), burst(small('b', 20))] },
  ],
  ['a scan of 40,000 tags', { receiver: 'pub', steps: [burst(small('tag', 40_000, { topics: 40_000 }))] }],
  [
    'a scan of tags behind one spooled alarm',
    {
      receiver: 'pub',
      keys: 'spool = 8MB, replay_rate = 0',
      steps: [burst(pictures(6)), burst(small('alarm', 1, { qos: 1 })), burst(small('tag', 30_000, { bytes: 100 }))],
    },
  ],
  ['6 MB for a peer over TCP', { receiver: 'push', tcp: true, steps: [burst(pictures(60))] }],
  [
    'a picture for a remote that reads only after the stop',
    { receiver: 'uplink', steps: [burst(pictures(1, { bytes: 500_000 }))], stop: 'sleeps' },
  ],
  ['20 pictures that wait at SIGTERM', { receiver: 'subscriber', steps: [burst(pictures(20))], stop: 'reads' }],
])('arrives whole and in order: %s', async (_, scene) => {
  expect(await faults(scene)).toEqual([]);
});

test.each<Omit<Scene, 'steps'>>([
  { receiver: 'pub' },
  { receiver: 'pub', keys: 'spool = 8MB, replay_rate = 0', rule: 'qos = 1', stored: true },
  { receiver: 'push', rule: 'qos = 1' },
  { receiver: 'work', keys: 'window = 8', stored: true },
  { receiver: 'work', keys: 'window = 8, order = topic' },
  { receiver: 'uplink', keys: 'max_inflight = 5', stored: true },
])('a topic that a reload gives a priority keeps its order: %j', async (scene) => {
  const few = burst(small('cam', 3), small('cam', 3, { qos: 1 }));
  const steps = [burst(pictures(20, { qos: 1 })), few, { reload: 'priority = 9' }, few];
  expect(await faults({ ...scene, steps })).toEqual([]);
});

test('large alarms outlast readings on 2,000 topics', async () => {
  const steps = [
    burst(small('tag', 50_000, { bytes: 100, topics: 2000 })),
    burst(small('alarm', 20, { bytes: 4000, qos: 1 })),
  ];
  expect(await faults({ receiver: 'pub', rule: 'qos = 1', steps })).toEqual(['whole']);
});

test('of pictures with a topic each, the newest arrive', async () => {
  const { received } = await play(program, { receiver: 'pub', steps: [burst(pictures(200, { topics: 200 }))] });
  expect(received.slice(-35)).toEqual(Array.from({ length: 35 }, (_, i) => 165 + i));
  expect(received.length).toBeLessThan(100);
});

test('pictures behind a spooled alarm have no more room than others', async () => {
  const steps = [burst(pictures(6)), burst(small('alarm', 1, { qos: 1 })), burst(pictures(200))];
  const { received } = await play(program, { receiver: 'pub', keys: 'spool = 8MB, replay_rate = 0', steps });
  expect(received.length).toBeLessThan(60);
});

test('no picture precedes its metadata', async () => {
  const steps = repeated(10, burst(small('meta', 15), pictures(15)), { read: 500_000 });
  expect(await faults({ receiver: 'pub', steps })).toEqual(['whole']);
});

describe('every alarm arrives, and nothing is out of order', () => {
  const cameras = (count: number, more: Partial<Stream> = {}): Stream =>
    pictures(Math.max(12, count), { bytes: 200_000, topics: count, publishers: count, from: 1, ...more });
  const readings = (more: Partial<Stream>): Stream => small('tag', 2000, { bytes: 100, from: 1, ...more });
  const alone = { from: 0, publishers: 1 };
  const shapes: [string, Stream[], number][] = [
    ['4 cameras in step', [cameras(4)], 100],
    ['the same and the alarms from one client', [cameras(4, alone)], 100],
    ['12 cameras', [cameras(12)], 100],
    ['30 cameras', [cameras(30)], 100],
    ['sizes across two classes', [cameras(4, { bytes: 110_000 }), cameras(4, { bytes: 150_000 })], 100],
    ['a topic for each picture', [cameras(4, { topics: 1e6 })], 100],
    ['a topic for each picture, and all from one client', [cameras(4, { topics: 1e6, ...alone })], 100],
    ['many tags, large alarms', [readings({ topics: 100 })], 1500],
    ['many devices, large alarms', [readings({ topics: 100, publishers: 100 })], 1500],
    ['many tags, alarms of their size', [readings({ topics: 100 })], 100],
    ['one topic, alarms of its size', [readings({})], 100],
    ['ever new topics, alarms of their size', [readings({ topics: 1e6 })], 100],
  ];

  test.each(sampled(shapes, 4))('%s', async (_, flood, bytes) => {
    const large = flood[0].bytes > 1000;
    const steps = repeated(12, burst(...flood, small('alarm', 1, { bytes })), { read: large ? 300_000 : 30_000 });
    expect(await faults({ receiver: 'pub', keys: large ? '' : 'send_buffer = 40KB', steps })).toEqual(['whole']);
  });
});

test('the judge notices a lost alarm and a changed order', () => {
  const scene: Scene = { receiver: 'pub', steps: [burst(small('alarm', 3))] };
  const sent = new Array(3).fill({ stream: 'alarm', publisher: 0 });
  expect([...faultsOf(scene, { sent, received: [2, 0] }).keys()]).toEqual(['whole', 'whole alarm', 'order']);
});

test("the judge allows for a socket's buffer only where an ipc peer reads and then sleeps through the stop", () => {
  const flood = burst(pictures(10));
  const scene: Scene = { receiver: 'pub', steps: [flood, { read: 300_000 }, { read: 100_000 }], stop: 'sleeps' };
  expect(withMargins(scene)[2].steps).toEqual([flood, { read: 87_008 }, { read: 0 }]);
  const others: Partial<Scene>[] = [{ tcp: true }, { receiver: 'uplink' }, { stop: 'reads' }, { steps: [flood] }];
  for (const other of others) expect(withMargins({ ...scene, ...other })).toHaveLength(2);
});

test('the judge takes a short stream for part of the flood only if nothing tells them apart', () => {
  const excused = (scene: Scene): string[] =>
    streamsOf(scene).flatMap((stream) =>
      stream.count <= 30 && stream.bytes <= 4000 && isPartOfFlood(scene, stream) ? stream.name : [],
    );
  expect(excused(sceneOf(689_879))).toEqual(['after0', 'last1']);
  expect(excused({ ...sceneOf(689_879), rule: 'qos = 1' })).toEqual([]);
  expect(Array.from({ length: 1000 }, (_, seed) => excused(sceneOf(seed))).flat().length).toBeLessThan(10);
});
