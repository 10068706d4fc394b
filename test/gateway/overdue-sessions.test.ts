// Without a written max_session_expiry, a session outlasts seven days of absence for as long as nobody needs its room.
import { describe, expect, test } from 'vitest';
import { until } from '../harness/wait.ts';
import { StallRig } from './stalls/cases.ts';

const DAY_MS = 86_400_000;
const STORE = 'persistence { enable = true, path = "{dir}/t.db", max_size = 8MB, ack_delay = 0, sync = off }';

async function started(conf: string) {
  const rig = new StallRig();
  const { site } = rig;
  await rig.start(conf);
  const connect = async (clientId: string, kept = true, user: string | null = null) => {
    const wire = site.wire(undefined, undefined, 4);
    return { wire, answer: await wire.connect(clientId, user, kept) };
  };
  return {
    rig,
    connect,
    left: (...ids: string[]) => ids.filter((id) => site.gateway.broker.client(id) !== undefined),
    async abandon(clientId: string, filter = clientId, user: string | null = null): Promise<void> {
      const { wire } = await connect(clientId, true, user);
      await wire.subscribe(filter);
      await wire.end();
      await until(() => site.gateway.broker.client(clientId)?.connected === false);
    },
    async send(topic: string, payload: string, count = 1): Promise<void> {
      const { wire } = await connect('sender', false);
      for (let i = 0; i < count; i++) await wire.publish(topic, payload);
      await wire.end();
    },
    /** And then the time of one look at the overdue sessions. */
    async days(count: number): Promise<void> {
      rig.clock.jump(count * DAY_MS);
      await rig.pass(11);
    },
  };
}

describe.for([STORE, ''])('with { %s }', (store) => {
  test('a command waits for a device that is away for a month', async () => {
    const { rig, abandon, send, days, connect } = await started(store);
    await abandon('valve');
    await send('valve', 'open');
    await days(8);
    if (store !== '') await rig.site.start();
    await days(22);
    expect(await rig.site.drain((await connect('valve')).wire, 'valve')).toEqual(['valve open 1']);
  });

  test('when room is short, the longest absent of those that hold it ends, and no younger one', async () => {
    const { rig, abandon, send, days, left } = await started(
      `${store}\nmqtt { memory_budget = 8MB, kept_budget = 64MB }`,
    );
    const ids = ['valve', 'older', 'old', 'young'];
    for (const id of ids) {
      await abandon(id);
      await days(id === 'old' ? 8 : 1);
    }
    await send('valve', 'open');
    for (const id of ['old', 'older']) await send(id, 'x'.repeat(50_000), 10);
    await days(1);
    expect(left(...ids)).toEqual(ids);
    await send('young', 'x'.repeat(50_000), 19);
    await until(() => rig.pass(1).then(() => left('older').length === 0));
    expect(left(...ids)).toEqual(['valve', 'old', 'young']);
  });
});

test('the expiry that an MQTT 5 client asks for is granted and kept', async () => {
  const { rig, days, left } = await started('');
  const wire = rig.site.wire();
  const answer = await wire.connect('month', null, true, { properties: { sessionExpiryInterval: 30 * 86_400 } });
  expect(answer).not.toContain('sessionExpiryInterval');
  await wire.end();
  await until(() => rig.site.gateway.broker.client('month')?.connected === false);
  await days(29);
  expect(left('month')).toEqual(['month']);
  await days(1);
  expect(left('month')).toEqual([]);
});

test('a written limit of seven days ends the session, and one of 0 never does', async () => {
  for (const [limit, stays] of [
    ['7d', []],
    ['0', ['a']],
  ] as const) {
    const { abandon, days, left } = await started(`mqtt { max_session_expiry = ${limit}, max_sessions = 1 }`);
    await abandon('a');
    await days(8);
    expect(left('a')).toEqual(stays);
  }
});

test.for(['mqtt.max_sessions = 4', 'mqtt.max_total_subscriptions = 4', 'quotas.all { per = listener, sessions = 4 }'])(
  'new devices find room at { %s }, and the longest absent end first, also after a restart',
  async (limit) => {
    const { rig, abandon, days, left } = await started(`${STORE}\n${limit}`);
    for (const id of ['c', 'b', 'a']) {
      await abandon(id);
      await days(1);
    }
    await days(7);
    await rig.site.start();
    expect(left('a', 'b', 'c')).toHaveLength(3);
    const stages: string[] = [];
    for (const id of ['w', 'x', 'y', 'z']) {
      await abandon(id);
      stages.push(left('a', 'b', 'c').join(''));
    }
    expect([...rig.site.gateway.broker.subscriptions()].map(({ clientId }) => clientId).join('')).toMatch(/wxyz$/);
    expect(stages.filter((stage) => !'abc'.startsWith(stage))).toEqual([]);
    expect(stages.at(-1)).not.toContain('c');
  },
);

test('a device that has come back no longer gives way', async () => {
  const { abandon, days, left, connect } = await started('mqtt.max_sessions = 4');
  await abandon('back');
  await abandon('gone');
  await days(8);
  await connect('back');
  for (const id of ['x', 'y']) await abandon(id);
  await days(1);
  expect(left('back', 'gone')).toEqual(['back']);
});

test('new devices find memory, and only as many sessions end as that takes', async () => {
  const { abandon, days, left, connect } = await started('mqtt.kept_budget = 1MB');
  const idsOf = (kind: string): string[] => Array.from({ length: 12 }, (_, i) => `${kind}${i}`.padEnd(50_000, '.'));
  for (const id of idsOf('old')) await abandon(id, 't');
  await days(8);
  expect(left(...idsOf('old'))).toHaveLength(12);
  for (const id of idsOf('new')) expect((await connect(id)).answer).toMatch(/^0 /);
  expect(left(...idsOf('old')).map((id) => id.slice(0, 5))).toEqual(['old9.', 'old10', 'old11']);
});

test('another user may take the client id after seven days, and gets nothing of the session', async () => {
  const { rig, abandon, days, connect } = await started('auth.password { ann = pw-ann, bob = pw-bob }');
  await abandon('box', 'command', 'ann');
  rig.send('command', 'secret', 1);
  await days(6);
  expect((await connect('box', true, 'bob')).answer).toMatch(/^2 /);
  await days(2);
  const { wire, answer } = await connect('box', true, 'bob');
  expect([answer.slice(0, 5), await rig.site.drain(wire, 'box')]).toEqual(['0 new', []]);
});

test('after seven days, a group takes over the messages of its member, but a sole member keeps them', async () => {
  const { rig, abandon, send, days, connect, left } = await started('');
  await abandon('gone', '$share/g/job');
  await send('job', '1');
  await days(8);
  expect(left('gone')).toEqual(['gone']);
  const { wire } = await connect('heir');
  await wire.subscribe('$share/g/job');
  await rig.pass(11);
  expect(await rig.site.drain(wire, 'heir')).toEqual(['job 1 1']);
});

test('an exclusive subscription is free again after seven days', async () => {
  const { abandon, days, connect } = await started('topics.exclusive_subscriptions = true');
  await abandon('gone', '$exclusive/job');
  await days(8);
  const { wire } = await connect('next');
  expect(await wire.subscribe('$exclusive/job')).toBe('suback 1');
});
