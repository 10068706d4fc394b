// `each` and `silent_for` in a whole gateway on the fake clock, with a disk that can fail and outlasts a crash.
import { expect, test } from 'vitest';
import type { Will } from '../../../src/core/mqtt/packet.ts';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import { booksOf } from '../../../src/tools/admin/api/books.ts';
import { Plant, upTo } from '../../harness/plant.ts';
import { until } from '../../harness/wait.ts';
import type { Device } from '../../search/model/flows/device.ts';

const QUIET = 'rules.quiet { from = "sensor/+", silent_for = 10s, to = "alarm/{1}" }';
const SPLIT = 'rules.split { from = in, each = payload, to = "out/{key}" }';

function states({ received }: Device): string[] {
  return received.map(({ topic, payload }) => `${topic} ${JSON.parse(payload).silent}`);
}

test('a crash between any two commits neither loses an alarm nor queues it twice', async () => {
  for (const commits of upTo(4)) {
    const plant = await Plant.with(QUIET);
    await plant.leave(await plant.join('desk', 'alarm/#'));
    const sensors = await plant.join('sensors');
    sensors.publish(upTo(450).map((n) => ({ topic: `sensor/${n}`, payload: '', qos: 0, retain: false })));
    await plant.run(9900);
    let left = commits;
    plant.disk.inTurn = (isCommit, step) => (isCommit && left-- === 0 ? plant.disk.cut() : step());
    await plant.run(1000);
    await plant.crash();
    plant.disk.inTurn = (_, step) => step();
    await plant.start();
    expect(plant.silent()).toHaveLength(Math.min(450, commits * 200));
    await plant.run(15_000);
    expect(states(await plant.join('desk', 'alarm/#')).sort()).toEqual(
      upTo(450)
        .map((n) => `alarm/${n} true`)
        .sort(),
    );
    await plant.crash();
  }
});

test('an alarm that a connected session has not acknowledged is stored with its state', async () => {
  const plant = await Plant.with(QUIET);
  (await plant.join('desk', 'alarm/#')).detach();
  await plant.publish(await plant.join('k1'), 'sensor/k1', 1);
  await plant.run(9500);
  await plant.crash();
  await plant.start();
  expect([plant.silent(), states(await plant.join('desk', 'alarm/#'))]).toEqual([['sensor/k1'], ['alarm/k1 true']]);
});

test.each(['full', 'failing'] as const)(
  'a %s disk neither refuses a watched sensor nor loses its alarm',
  async (state) => {
    const plant = await Plant.with(QUIET);
    await plant.leave(await plant.join('desk', 'alarm/#'));
    const sensor = await plant.join('k1');
    plant.disk.set(state);
    expect(await plant.publish(sensor, 'sensor/k1', 1)).toBe(0);
    await plant.run(12_000);
    expect(await plant.publish(sensor, 'sensor/k1', 1)).toBe(0);
    plant.disk.set('ok');
    await plant.run(6000);
    expect(states(await plant.join('desk', 'alarm/#'))).toEqual(['alarm/k1 true', 'alarm/k1 false']);
  },
);

test('a stop raises no alarm, and a rule that leaves the file and returns still has its topics', async () => {
  const plant = await Plant.with(QUIET);
  const [desk, sensor] = [await plant.join('desk', '#'), await plant.join('k1')];
  // The stop waits for this client's acknowledgement.
  desk.detach();
  await plant.publish(sensor, 'sensor/k1', 1);
  await plant.run(9400);
  await plant.stop(30_000);
  await plant.start();
  expect(plant.gateway.rules.list()).toMatchObject([{ watched: 1, silent: 0 }]);
  for (const rules of ['', QUIET]) {
    await plant.stop(1000);
    plant.write(rules);
    await plant.start();
  }
  expect(plant.gateway.rules.list()).toMatchObject([{ watched: 1 }]);
});

async function reload(plant: Plant, rules: string): Promise<void> {
  plant.write(rules);
  await plant.reload();
}

const RENAMED = QUIET.replace('quiet', 'mute');
const ELSEWHERE = RENAMED.replace('alarm/', 'other/');

test.each([
  ['is renamed', [RENAMED]],
  ['is removed, and added under another name', ['', RENAMED]],
  ['is added under another name, and removed', [`${QUIET}\n${RENAMED}`, RENAMED]],
  ['is renamed, and back', [RENAMED, QUIET]],
  ['is removed, and that is undone', ['', QUIET]],
  ['gives way to a rule with another target, and that is undone', [ELSEWHERE, QUIET]],
])('a rule that %s knows its dead sensor, and ends its alarm', async (_, steps) => {
  for (const restarts of [false, true]) {
    const plant = await Plant.with(QUIET);
    await plant.publish(await plant.join('k1'), 'sensor/k1', 1);
    await plant.run(11_000);
    for (const rules of steps) {
      if (!restarts) await reload(plant, rules);
      else
        await plant
          .stop(1000)
          .then(() => plant.write(rules))
          .then(() => plant.start());
      if (rules === ELSEWHERE) expect(plant.gateway.rules.list()).toMatchObject([{ watched: 0 }]);
    }
    expect(plant.gateway.rules.list()).toMatchObject([{ watched: 1, silent: 1 }]);
    const desk = await plant.join('desk', 'alarm/#');
    await plant.publish(await plant.join('k1'), 'sensor/k1', 1);
    expect(states(desk)).toEqual(['alarm/k1 false']);
  }
});

test('a rule that is renamed back takes the newer state, and only the last removed rules keep rows', async () => {
  const plant = await Plant.with(QUIET);
  const sensor = await plant.join('k1');
  await plant.publish(sensor, 'sensor/k1', 1);
  await plant.run(11_000);
  await reload(plant, RENAMED);
  await plant.publish(sensor, 'sensor/k1', 1);
  await reload(plant, QUIET);
  expect(plant.gateway.rules.list()).toMatchObject([{ watched: 1, silent: 0 }]);
  for (const n of upTo(12)) await reload(plant, QUIET.replace('quiet', `quiet${n}`));
  expect([...plant.gateway.broker.tables.all.keys()].filter((name) => name.startsWith('silent:'))).toHaveLength(9);
});

test.each([
  ['is watched', 'sensor/k1', 'rules.copy { from = "sensor/+", to = out }'],
  ['is split first', 'in', 'rules.split { from = in, each = payload, to = "sensor/{key}" }'],
])('a sensor that %s is not silent while its readings are refused', async (_, topic, rules) => {
  const plant = await Plant.with(`${QUIET}\n${rules}`);
  await plant.leave(await plant.join('away', topic === 'in' ? 'sensor/#' : 'out'));
  const sensor = await plant.join('k1');
  expect(await plant.publish(sensor, topic, { k1: 1 })).toBe(0);
  plant.disk.fillsDisk = false;
  plant.disk.set('full');
  for (let i = 0; i < 5; i++) {
    await plant.run(4000);
    expect([await plant.publish(sensor, topic, { k1: 1 }), plant.silent()]).toEqual([QUOTA_EXCEEDED, []]);
  }
  await plant.run(11_000);
  expect(plant.silent()).toEqual(['sensor/k1']);
});

test('a bridge that resumes its session and sends a retained value each time causes one alarm', async () => {
  const plant = await Plant.with(QUIET);
  const desk = await plant.join('desk', 'alarm/#');
  for (let connections = 0; connections < 12; connections++) {
    const box = await plant.join('box', 'down/#', true);
    await plant.publish(box, 'sensor/k1', 1, 1, true);
    await plant.run(4000);
    await plant.leave(box);
  }
  expect(states(desk)).toEqual(['alarm/k1 true']);
});

test('the time of a silence outlasts an orderly stop, and may be longer than a timer can be', async () => {
  const plant = await Plant.with(`${QUIET}\nrules.meter { from = meter, silent_for = 35d, to = late }`);
  await plant.publish(await plant.join('k1'), 'sensor/k1', 1);
  for (const expected of [[], [], ['sensor/k1']]) {
    await plant.stop(1000);
    await plant.start();
    await plant.run(3500);
    expect(plant.silent()).toEqual(expected);
  }
  expect(plant.gateway.rules.list()).toMatchObject([{ silent: 1 }, { watched: 1, silent: 0 }]);
});

test('a retained value ends a silence if a device sends it again, but not if a connecting bridge does', async () => {
  const plant = await Plant.with(QUIET);
  for (const expected of [[], ['sensor/k1']]) {
    const box = await plant.join('box', undefined, true);
    // As mosquitto does after failed attempts to connect.
    for (let copies = 0; copies < 3; copies++) await plant.publish(box, 'sensor/k1', 1, 1, true);
    expect(plant.silent()).toEqual(expected);
    await plant.run(11_000);
  }
  expect(plant.gateway.faults()).toEqual([]);
  await plant.publish(await plant.join('k1'), 'sensor/k1', 1, 1, true);
  expect(plant.silent()).toEqual([]);
});

test('a will is no sign of life, nor is what a rule makes of it', async () => {
  const plant = await Plant.with(`${QUIET}\nrules.copy { from = "sensor/k1", to = "sensor/copy" }`);
  const will: Will = {
    topicName: 'sensor/k1',
    payload: Buffer.from('0'),
    qos: 1,
    retain: false,
    delayInterval: 0,
    properties: null,
  };
  const [all, sensor] = [await plant.join('all', 'sensor/#'), await plant.join('k1', undefined, false, will)];
  await plant.publish(sensor, 'sensor/k1', 1);
  await plant.run(11_000);
  await plant.leave(sensor);
  expect([all.received.length, plant.silent().sort()]).toEqual([4, ['sensor/copy', 'sensor/k1']]);
});

test("a sensor behind another broker's bridge that always sends the same retained value is alive", async () => {
  const plant = await Plant.with(QUIET);
  for (let connections = 0; connections < 3; connections++) {
    const box = await plant.join('box', undefined, true);
    for (let n = 0; n < 12; n++, await plant.run(500)) await plant.publish(box, 'sensor/k1', 1, 1, true);
  }
  expect(plant.gateway.rules.list()).toMatchObject([{ watched: 1, passed: 0 }]);
});

test.each([
  ['full', SPLIT],
  ['failing', SPLIT],
  ['full', `${SPLIT.replace('out/', 'mid/')}\nrules.on { from = "mid/+", to = "out/{1}", changed = payload }`],
] as const)('on a %s disk, a message is refused before any of its items has gone (%#)', async (state, rules) => {
  const plant = await Plant.with(rules);
  const [live, device] = [await plant.join('live', '#'), await plant.join('device')];
  // Only the last item needs the disk.
  await plant.leave(await plant.join('away', 'out/2'));
  plant.disk.set(state);
  await plant.leave(await plant.join('writes', 'x'));
  await plant.run(8000);
  expect([await plant.publish(device, 'in', [5, 6, 7]), live.received]).toEqual([QUOTA_EXCEEDED, []]);
  plant.disk.set('ok');
  await plant.run(8000);
  expect(await plant.publish(device, 'in', [5, 6, 7])).toBe(0);
  expect(live.received.filter(({ topic }) => topic.startsWith('out/')).map(({ payload }) => payload)).toEqual([
    '5',
    '6',
    '7',
  ]);
});

const BLOCKS = 'queue.overflow = block';
const DEAD = '127.0.0.1:1';

test.each([
  ['a session', SPLIT],
  ['a session behind a plain rule', `${SPLIT.replace('out/', 'mid/')}\nrules.on { from = "mid/+", to = "out/{1}" }`],
  [
    'a session behind a second each',
    `${SPLIT.replace('out/', 'mid/')}\nrules.on { from = "mid/+", each = "[rawPayload]", to = "out/{1}" }`,
  ],
  [
    'a table',
    `rules.split { from = in, each = payload, to_table = t }\ntables.t { url = "postgres://u@${DEAD}/d", ${BLOCKS} }`,
  ],
  [
    'the webhook',
    `rules.split { from = in, each = payload, to_webhook = true }\nwebhook { url = "http://${DEAD}/", ${BLOCKS} }`,
  ],
  [
    'a spool',
    `rules.split { from = in, each = payload, to_nng = p }
     bridges.nng.pub.p { enable = true, pub_url = "tcp://127.0.0.1:0", spool = 100MB }`,
  ],
])('items that use up the share of %s are all stored, and the next message is refused whole', async (_, rules) => {
  const plant = await Plant.with(`${rules}\nmqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }`);
  await plant.leave(await plant.join('away', 'out/#'));
  const device = await plant.join('device');
  // The share is less than half of what the items take. With 6,000 of them, counting any twice would pass the limit.
  plant.disk.roomBytes = 300_000;
  plant.disk.set('ok');
  await plant.run(100);
  const items = upTo(6000).map((n) => String(n).padEnd(100));
  expect([await plant.publish(device, 'in', items), await plant.publish(device, 'in', items)]).toEqual([
    0,
    QUOTA_EXCEEDED,
  ]);
  const { receivers } = booksOf(plant.gateway);
  expect(receivers.flatMap(({ queued, dropped }) => (queued + dropped > 0 ? { queued, dropped } : []))).toEqual([
    { queued: 6000, dropped: 0 },
  ]);
});

test.each([
  ['a rule', 'rules.store { from = in, to_table = t }'],
  ['two rules', 'rules.first { from = in, to = mid }\nrules.store { from = mid, to_table = t }'],
  [
    'a rule and each',
    'rules.first { from = in, to = mid }\nrules.store { from = mid, each = "[rawPayload]", to_table = t }',
  ],
])(
  'at max_size, a blocking table behind %s has each acknowledged message, and still takes an alarm',
  async (_, rules) => {
    const plant = await Plant.with(`${rules}\ntables.t { url = "postgres://u@${DEAD}/d", ${BLOCKS} }
    rules.quiet { from = beat, silent_for = 1m, to_table = t }`);
    const device = await plant.join('device');
    plant.disk.fillsDisk = false;
    plant.disk.roomBytes = 300_000;
    plant.disk.set('ok');
    await plant.run(100);
    const codes = [];
    for (let i = 0; i < 12; i++) codes.push(await plant.publish(device, 'in', 'x'.repeat(50_000)));
    const acknowledged = codes.filter((code) => code === 0).length;
    expect([codes[0], codes.at(-1)]).toEqual([0, QUOTA_EXCEEDED]);
    const queue = () => booksOf(plant.gateway).receivers.find(({ receiver }) => receiver === 'table:t');
    expect(queue()).toMatchObject({ queued: acknowledged, dropped: 0 });
    await plant.run(61_000);
    expect(queue()).toMatchObject({ queued: acknowledged + 1, dropped: 0 });
  },
);

test.each(['to = out', 'to = out, to_webhook = true', 'to_table = t', 'to_table = t, each = "[1, 2]"'])(
  'at max_size, a message is refused if its result would be: %s',
  async (keys) => {
    const plant = await Plant.with(`rules.copy { from = in, ${keys} }
    tables.t.url = "postgres://u@${DEAD}/d", webhook.url = "http://${DEAD}/"`);
    await plant.leave(await plant.join('away', 'out'));
    const device = await plant.join('device');
    plant.disk.fillsDisk = false;
    plant.disk.set('full');
    await plant.run(100);
    expect(await plant.publish(device, 'in', 1)).toBe(QUOTA_EXCEEDED);
    expect(plant.gateway.rules.list()).toMatchObject([{ matched: 0, dropped: {} }]);
  },
);

test.each([
  ['a result of QoS 0', 'rules.copy { from = in, to = out, qos = 0 }'],
  ['a message that gives no result', 'rules.copy { from = in, to = out, where = "false" }'],
  ['a webhook with default keys', `rules.copy { from = in, to_webhook = true }, webhook.url = "http://${DEAD}/"`],
])('at max_size, %s refuses nobody', async (_, rules) => {
  const plant = await Plant.with(rules);
  await plant.leave(await plant.join('away', 'out'));
  const device = await plant.join('device');
  plant.disk.fillsDisk = false;
  plant.disk.set('full');
  await plant.run(100);
  expect(await plant.publish(device, 'in', 1)).toBe(0);
});

test.each(['', BLOCKS])('at max_size, a table that is up still gets every item (%s)', async (keys) => {
  const plant = await Plant.with(`rules.split { from = in, each = payload, to_table = t }
    tables.t { path = "{dir}/rows.db", ${keys} }`);
  const device = await plant.join('device');
  plant.disk.fillsDisk = false;
  plant.disk.roomBytes = 0;
  plant.disk.set('full');
  await plant.run(100);
  for (const qos of [1, 0] as const) expect((await plant.publish(device, 'in', upTo(200), qos)) ?? 0).toBe(0);
  const rows = () => plant.gateway.metrics.value('tidegate_table_rows_total', { table: 't' });
  await until(() => plant.run(100).then(() => rows() === 400));
  expect(plant.gateway.broker.queues.find('table:t')?.limits.atShare).toBe(keys === '' ? 'overflow' : 'refuse');
});

test('at max_size, a table that is up but slow queues only a little more, and then refuses', async () => {
  const plant = await Plant.with(`rules.copy { from = in, to_table = t }
    tables.t { path = "{dir}/rows.db", commit_interval = 1h }`);
  const device = await plant.join('device');
  const queue = plant.gateway.broker.queues.find('table:t');
  // After its first row, the table waits for the interval.
  await plant.publish(device, 'in', 1);
  await until(() => plant.run(100).then(() => plant.gateway.faults().length === 0 && queue?.online));
  plant.disk.fillsDisk = false;
  plant.disk.roomBytes = 0;
  plant.disk.set('full');
  await plant.run(100);
  const codes = [];
  for (let i = 0; i < 8; i++) codes.push(await plant.publish(device, 'in', 'x'.repeat(60_000)));
  expect(codes).toEqual([0, 0, 0, 0, 0, QUOTA_EXCEEDED, QUOTA_EXCEEDED, QUOTA_EXCEEDED]);
});

test('without a store, a table that is removed while its database is away counts its rows as dropped', async () => {
  const plant = await Plant.with(`persistence.enable = false
    rules.copy { from = in, to_table = t }, tables.t.url = "postgres://u@${DEAD}/d"`);
  await plant.publish(await plant.join('device'), 'in', 1);
  const queue = plant.gateway.broker.queues.find('table:t');
  await plant.stop(1000);
  expect([queue?.depth, queue?.totals.dropped, queue?.user]).toEqual([0, 1, null]);
});

test('a refusal that has nothing to do with the store reaches the publisher too', async () => {
  const plant = await Plant.with('rules.copy { from = in, to = out }');
  const client = plant.gateway.broker.attach({
    clientId: 'p',
    username: null,
    kind: 'api',
    bridge: null,
    trusted: true,
  });
  // As a push without a spool does when it holds too much.
  const receiver = { refusal: () => 'overflow' as const, receive: () => {} };
  client.subscribe({ topicFilter: 'out', qos: 1, receiver, retainHandling: 2 });
  expect(await plant.publish(await plant.join('device'), 'in', 1)).toBe(QUOTA_EXCEEDED);
});

test.each([1, 2] as const)(
  'all items of a message that was acknowledged at QoS %i outlast a crash, in order',
  async (qos) => {
    const plant = await Plant.with(SPLIT);
    await plant.leave(await plant.join('away', 'out/#'));
    expect(await plant.publish(await plant.join('device'), 'in', upTo(500), qos)).toBe(0);
    expect(booksOf(plant.gateway).receivers).toContainEqual({
      receiver: 'rule:split',
      offered: 500,
      delivered: 500,
      queued: 0,
      dropped: 0,
    });
    await plant.crash();
    await plant.start();
    expect((await plant.join('away', 'out/#')).received.map(({ payload }) => Number(payload))).toEqual(upTo(500));
  },
);

test('at QoS 0, items keep their order through a chain and never overtake their message', async () => {
  const plant = await Plant.with(`${SPLIT}\nrules.on { from = "out/+", each = payload, to = "end/{1}/{key}" }`);
  const all = await plant.join('all', '#');
  // Far more than one run of packets.
  const payloadOf = (n: number): string => JSON.stringify([[n, n], [n]]).padEnd(200);
  (await plant.join('device')).publish(
    upTo(100).map((n) => ({ topic: 'in', payload: payloadOf(n), qos: 0, retain: false })),
  );
  await plant.run(100);
  const lines = all.received.map(({ topic, payload }) => `${topic} ${payload}`);
  const ends = upTo(100).flatMap((n) => ['0/0', '0/1', '1/0'].map((key) => `end/${key} ${n}`));
  expect(lines.filter((line) => line.startsWith('end/'))).toEqual(ends);
  for (const n of upTo(100)) {
    const places = [`in ${payloadOf(n)}`, `out/0 [${n},${n}]`, `end/0/0 ${n}`].map((line) => lines.indexOf(line));
    expect([places[0] >= 0, places]).toEqual([true, places.toSorted((a, b) => a - b)]);
  }
});
