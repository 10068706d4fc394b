// A short run of the search. SEED=N draws other scenes, and ALL_ROUNDS=1 more of them.
import { afterAll, expect, test } from 'vitest';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { rounds } from '../../harness/rounds.ts';
import { Account } from './judge.ts';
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

test('the judge complains of a loss that is not excused, and of a step back', () => {
  const account = new Account('r', true);
  for (const n of [1, 2, 3, 4]) account.owe(`a-${n}`, 10, n === 4);
  for (const payload of ['a-3...', 'a-1...', 'a-1...']) account.got(payload);
  expect(account.complaints()).toEqual(['r lost 1 messages, the first a-2', 'r got a-1 after 3']);
});
