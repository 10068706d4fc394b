// A short run of the search. SEED=N draws other scenes, and ALL_ROUNDS=1 more of them.
import { afterAll, expect, test } from 'vitest';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { rounds } from '../../harness/rounds.ts';
import { Account, excuseOutage } from './judge.ts';
import { play } from './play.ts';
import { drawScene, type Scene } from './scene.ts';

const program = await gatewayProgram();
afterAll(() => program.remove());

const first = Number(process.env.SEED ?? 1);

test.for(Array.from({ length: rounds(2, 30) }, (_, i) => first + i))('scene %i loses nothing', async (seed) => {
  expect((await play(program, drawScene(seed, 3000))).complaints).toEqual([]);
});

test.for<[string, Scene]>([
  [
    'the backlog of an uplink and the items of a rule reach sessions and a spool',
    {
      hasStore: true,
      receivers: ['subscriber', 'session', 'spool'],
      steps: [
        { kind: 'leave', receiver: 'session' },
        { kind: 'leave', receiver: 'spool' },
        { kind: 'pause', receiver: 'subscriber' },
        { kind: 'burst', source: 'box', count: 3000, bytes: 20 },
        { kind: 'burst', source: 'each', count: 1500, bytes: 20 },
        { kind: 'stop' },
      ],
    },
  ],
  [
    'without a store, an uplink and a session keep an outage in memory',
    {
      hasStore: false,
      receivers: ['uplink', 'session'],
      steps: [
        { kind: 'leave', receiver: 'uplink' },
        { kind: 'leave', receiver: 'session' },
        { kind: 'burst', source: 'device', count: 3000, bytes: 20 },
      ],
    },
  ],
])('%s', async ([, scene]) => {
  expect(await play(program, scene)).toMatchObject({ excused: 0, complaints: [] });
});

test('a burst from a process leaves no store full while an uplink and a session are away', async () => {
  const outcome = await play(program, {
    hasStore: true,
    roomBytes: 16 * 1024 * 1024,
    receivers: ['uplink', 'session'],
    steps: [
      { kind: 'leave', receiver: 'uplink' },
      { kind: 'leave', receiver: 'session' },
      { kind: 'burst', source: 'pull', count: 12_000, bytes: 2000 },
    ],
  });
  expect(outcome.complaints).toEqual([]);
});

test('an outage gets the room of an abandoned session, and what that loses is counted', async () => {
  const outcome = await play(program, {
    hasStore: true,
    roomBytes: 16 * 1024 * 1024,
    receivers: ['uplink', 'abandoned'],
    steps: [
      { kind: 'leave', receiver: 'abandoned' },
      { kind: 'crowd', receiver: 'abandoned', count: 6000, bytes: 500 },
      { kind: 'leave', receiver: 'uplink' },
      { kind: 'burst', source: 'device', count: 3100, bytes: 4000 },
    ],
  });
  expect([outcome.complaints, outcome.excused > 0]).toEqual([[], true]);
});

test('a burst that outruns the dropping of old messages costs an uplink no more than its excess', async () => {
  const steps: Scene['steps'] = [
    { kind: 'leave', receiver: 'uplink' },
    { kind: 'burst', source: 'box', count: 16_000, bytes: 1000 },
  ];
  const outcome = await play(program, { hasStore: true, roomBytes: 16 * 1024 * 1024, receivers: ['uplink'], steps });
  expect([outcome.complaints, outcome.excused > 0]).toEqual([[], true]);
});

test('the judge excuses only the oldest messages of an uplink that exceed its share', () => {
  const uplink = new Account('uplink', true);
  for (let n = 1; n <= 20; n++) uplink.owe(`a-${n}`, 1000 - 150, false);
  excuseOutage(uplink, [], { hasStore: true, roomBytes: 16_000, receivers: ['uplink'], steps: [] });
  expect(uplink.complaints()).toEqual(['uplink lost 13 messages, the first a-8']);
});

test('the judge complains of a loss that is not excused, and of a step back', () => {
  const account = new Account('r', true);
  for (const n of [1, 2, 3, 4]) account.owe(`a-${n}`, 10, n === 4);
  for (const payload of ['a-3...', 'a-1...', 'a-1...']) account.got(payload);
  expect(account.complaints()).toEqual(['r lost 1 messages, the first a-2', 'r got a-1 after 3']);
});

test('a refusal excuses one late message of the box, and none of another source', () => {
  const account = new Account('r', true);
  const ids = ['a-2', 'a-1', 'box-2', 'box-1', 'box-4', 'box-3'];
  for (const id of ids) account.owe(id, 10, false);
  for (const id of ids) account.got(id);
  expect(account.complaints(1)).toEqual(['r got a-1 after 2', 'r got box-3 after 4']);
});
