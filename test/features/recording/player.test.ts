// The pace of a replay.
import { expect, test } from 'vitest';
import { Player } from '../../../src/features/recording/player.ts';
import { FakeClock } from '../../harness/clock.ts';
import { StubBroker } from '../../harness/stub-broker.ts';

const MESSAGE = { topic: 'a', payload: Buffer.from('1'), qos: 1, retain: false, time: null, properties: null } as const;
const nextRound = (): Promise<unknown> => new Promise(setImmediate);

function bench(): { broker: StubBroker; clock: FakeClock; player: Player } {
  const [broker, clock] = [new StubBroker(), new FakeClock()];
  const client = broker.attach({ clientId: 'r', username: null, kind: 'api', bridge: null, trusted: true });
  return { broker, clock, player: new Player(client, clock) };
}

test('a message is published when it is due, and none after a stop', async () => {
  const { clock, player } = bench();
  await player.play(MESSAGE, 0);
  const second = player.play(MESSAGE, 1000);
  clock.advance(999);
  await nextRound();
  expect(player.published).toBe(1);
  clock.advance(1);
  await second;
  const third = player.play(MESSAGE, 2000);
  player.stop();
  await third;
  expect(player.published).toBe(2);
});

test('a fast replay waits for its receivers, but only once for one that is away', async () => {
  const { broker, clock, player } = bench();
  broker.holds = [];
  const playing = (async () => {
    for (let i = 0; i < 500; i++) await player.play(MESSAGE, 0);
  })();
  for (let i = 0; i < 3; i++) await nextRound();
  expect(player.published).toBe(100);
  for (const hold of broker.holds.splice(0)) hold.done();
  await broker.until(() => broker.published.length === 200);
  await nextRound();
  clock.advance(4000);
  await playing;
  expect(player.published).toBe(500);
});
