// Windows and throttles in a whole gateway on the fake clock, with a disk that can fail and outlasts a crash.
// test/search/windows draws many more such stories.
import { describe, expect, test } from 'vitest';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import { booksOf } from '../../../src/tools/admin/api/books.ts';
import { Plant, upTo } from '../../harness/plant.ts';
import { Device, type Outgoing } from '../../search/model/flows/device.ts';

const MINUTE = 60_000;
const SUM = 'rules.sum { from = "in/+", window = 1m, to = "out/{1}", set = { sum = sum } }';
const SLOW = 'rules.slow { from = "in/+", throttle = 1m, to = "out/{1}" }';

/** A gateway with these rules, and a stored session for their results that is away. */
async function plantWith(rules: string): Promise<Plant> {
  const plant = await Plant.with(rules);
  await plant.leave(await plant.join('desk', 'out/#'));
  return plant;
}

async function results(plant: Plant, afterMs = 0): Promise<string[]> {
  await plant.run(afterMs);
  await plant.run(1000);
  const desk = await plant.join('desk', 'out/#');
  await plant.leave(desk);
  await plant.run(1000);
  return desk.received.map(({ topic, payload }) => `${topic} ${payload}`);
}

async function send(plant: Plant, value: unknown, qos: 0 | 1 | 2 = 1, topic = 'in/a'): Promise<number | undefined> {
  return plant.publish(await plant.join('meter'), topic, value, qos);
}

function countCommits(plant: Plant): () => number {
  let commits = 0;
  plant.disk.inTurn = (isCommit, step) => {
    if (isCommit) commits++;
    step();
  };
  return () => commits;
}

const CHANGES = {
  reload: (plant: Plant): Promise<void> => plant.reload(),
  stop: (plant: Plant): Promise<void> => plant.stop(1000).then(() => plant.start()),
  crash: (plant: Plant): Promise<void> => plant.crash().then(() => plant.start()),
};

describe.each(Object.entries(CHANGES))('through a %s', (name, change) => {
  test('nothing is sent early, and the window goes on, even with a new target', async () => {
    const plant = await plantWith(SUM);
    await send(plant, 1);
    await send(plant, 2, 0);
    plant.write(SUM.replace('out/', 'out/new/'));
    await change(plant);
    await send(plant, 4, 2);
    expect(await results(plant)).toEqual([]);
    // A crash may lose QoS 0.
    expect(await results(plant, MINUTE)).toEqual([`out/new/a {"sum":${name === 'crash' ? 5 : 7}}`]);
  });

  test.each([
    ['another window', SUM.replace('1m', '1h')],
    ['a value', SUM.replace('window', 'value = "payload * 2", window')],
    ['a time', SUM.replace('window', 'time = "payload", window')],
    ['each', SUM.replace('window', 'each = "[payload]", window').replace('{1}', '{1}/{key}')],
    ['another filter', SUM.replace('in/+', 'x/y/+')],
    ['no window', 'rules.sum { from = "in/+", to = other }'],
    ['no rule', ''],
  ])('with %s, the old rule sends its open window once', async (_, rules) => {
    const plant = await plantWith(SUM);
    await send(plant, 1);
    plant.write(rules);
    await change(plant);
    expect(await results(plant)).toEqual(['out/a {"sum":1}']);
    await CHANGES.crash(plant);
    expect(await results(plant, 2 * MINUTE)).toEqual([]);
  });

  test('a rule that is renamed, or gets spaces in an expression, keeps its window and its counter', async () => {
    const rule = SUM.replace('set = {', 'value = "double(payload)", set = { up = increase,');
    const plant = await plantWith(rule);
    await send(plant, 1);
    plant.write(rule.replace('rules.sum', 'rules.total').replace('(payload)', '( payload )'));
    await change(plant);
    await send(plant, 1, 1, 'in/b');
    await CHANGES.crash(plant);
    await send(plant, 3);
    expect(await results(plant, MINUTE)).toEqual(['out/a {"up":2,"sum":4}', 'out/b {"up":0,"sum":1}']);
  });

  test('a rule that is switched off keeps its window', async () => {
    const plant = await plantWith(SUM);
    await send(plant, 1);
    plant.write(SUM.replace('window', 'enable = false, window'));
    await change(plant);
    expect(await results(plant, 2 * MINUTE)).toEqual([]);
    plant.write(SUM);
    await change(plant);
    expect(await results(plant)).toEqual(['out/a {"sum":1}']);
  });

  test('increase counts on from the last reading', async () => {
    const plant = await plantWith(SUM.replace('sum = sum', 'up = increase'));
    await send(plant, 100, 0);
    expect(await results(plant, MINUTE)).toEqual(['out/a {"up":0}']);
    await change(plant);
    await send(plant, 103, 0);
    expect(await results(plant, MINUTE)).toEqual(['out/a {"up":3}']);
  });

  test('the last value behind a throttle is the last one that was acknowledged', async () => {
    const plant = await plantWith(SLOW);
    for (const door of ['open', 'ajar', 'closed']) expect(await send(plant, door)).toBe(0);
    plant.write('');
    await change(plant);
    expect(await results(plant)).toEqual(['out/a "open"', 'out/a "closed"']);
    await CHANGES.crash(plant);
    expect(await results(plant, MINUTE)).toEqual([]);
  });
});

test('after a long stop, a window waits for the rest of its readings from the start on', async () => {
  const plant = await plantWith(SUM.replace('window', 'value = "payload.v", time = "payload.t", wait = 1m, window'));
  const t = plant.clock.now();
  await send(plant, { v: 1, t });
  await plant.crash();
  plant.clock.advance(60 * MINUTE);
  await plant.start();
  expect(await results(plant, 50_000)).toEqual([]);
  await send(plant, { v: 2, t });
  expect(await results(plant, MINUTE)).toEqual(['out/a {"sum":3}']);
});

describe('a start with a clock that is behind the stored windows', () => {
  /** Within the life of the stored session. */
  const STORED_MS = 28_402_000 * MINUTE;
  const AT = SUM.replace('sum = sum', 'sum = sum, at = "millis(start) / 60000 % 1000"');

  async function bootedAt(wallMs: (storedMs: number) => number, storedMs = STORED_MS): Promise<Plant> {
    const plant = await plantWith(AT);
    plant.clock.setWall(storedMs);
    await send(plant, 1);
    await plant.crash();
    plant.clock.setWall(wallMs(storedMs));
    await plant.start();
    await send(plant, 2);
    return plant;
  }

  test.each([
    ['ten minutes', (ms: number) => ms - 10 * MINUTE],
    ['in 1970', () => 0],
  ])('goes on from them until the clock is set: %s', async (_, wallMs) => {
    const plant = await bootedAt(wallMs);
    await plant.run(MINUTE);
    await send(plant, 4);
    plant.clock.setWall(STORED_MS + 30 * MINUTE);
    await send(plant, 8);
    const sums = ['3,"at":0', '4,"at":1', '8,"at":30'];
    expect(await results(plant, MINUTE)).toEqual(sums.map((text) => `out/a {"sum":${text}}`));
    expect(plant.logged).toContain('RULE-BEHIND');
  });

  test('meets a clock that nobody sets, and uses no start twice', async () => {
    const plant = await bootedAt((ms) => ms - 10 * MINUTE);
    for (const _ of upTo(18)) {
      await plant.run(5 * MINUTE);
      await send(plant, 1);
    }
    const last = Math.floor(plant.clock.now() / MINUTE) % 1000;
    const starts = (await results(plant, MINUTE)).map((line) => JSON.parse(line.slice('out/a'.length)).at);
    expect([starts.length, starts.at(-1)]).toEqual([19, last]);
    expect(starts).toEqual([...new Set(starts)].sort((a, b) => a - b));
  });

  test('believes a clock that is years behind, since the box was once set to 2035', async () => {
    const plant = await bootedAt(() => STORED_MS + 7 * MINUTE, 60_000_000 * 34_300);
    expect(await results(plant, MINUTE)).toEqual(['out/a {"sum":1,"at":0}', 'out/a {"sum":2,"at":7}']);
    expect(plant.logged).toContain('RULE-CLOCK');
  });
});

test('a message keeps its time through a rule, a throttle and a crash, and into its window', async () => {
  const plant = await plantWith(`rules.copy { from = "in/+", to = "copied/{1}" }
    rules.slow { from = "copied/+", throttle = 10m, to = "slow/{1}" }
    rules.again { from = "slow/+", to = "again/{1}" }
    rules.sum { from = "again/+", window = 1m, to = "out/{1}", set { sum = sum, at = "start.getMinutes()" } }`);
  await send(plant, 1);
  await plant.run(2 * MINUTE);
  await send(plant, 2);
  await plant.run(3 * MINUTE);
  await plant.crash();
  await plant.start();
  expect(await results(plant, 2 * MINUTE)).toEqual(['out/a {"sum":1,"at":0}', 'out/a {"sum":2,"at":2}']);
});

test('while the disk fails, a throttle holds in memory, and keeps the original from no subscriber', async () => {
  const plant = await plantWith(SLOW);
  const live = await plant.join('live');
  plant.subscribe(live, 'in/a', 1);
  await send(plant, 1);
  plant.disk.set('failing');
  await plant.publish(await plant.join('other'), 'mark', 1, 1, true);
  for (const n of upTo(10)) expect(await send(plant, n + 2)).toBe(0);
  expect(live.received).toHaveLength(11);
  plant.disk.set('ok');
  await plant.run(10_000);
  await plant.crash();
  await plant.start();
  expect(await results(plant)).toEqual(['out/a 1', 'out/a 11']);
});

test('a crash between any two commits neither loses a window nor queues it twice', async () => {
  for (const commits of upTo(7)) {
    const plant = await plantWith(SUM);
    (await plant.join('meter')).publish(
      upTo(1200).map((n) => ({ topic: `in/${n}`, payload: '1', qos: 1, retain: false })),
    );
    await plant.run(59_000);
    let left = commits;
    plant.disk.inTurn = (isCommit, step) => (isCommit && left-- === 0 ? plant.disk.cut() : step());
    for (const _ of upTo(3)) await plant.run(1000);
    await plant.crash();
    plant.disk.inTurn = (_, step) => step();
    await plant.start();
    expect((await results(plant, 1000)).sort()).toEqual(
      upTo(1200)
        .map((n) => `out/${n} {"sum":1}`)
        .sort(),
    );
    await plant.crash();
  }
});

test.each([SUM, SLOW])('a reading is acknowledged only when it is stored: %s', async (rule) => {
  const plant = await Plant.with(rule);
  const meter = await plant.join('meter');
  await plant.publish(meter, 'in/a', 1);
  const steps: (() => void)[] = [];
  plant.disk.inTurn = (_, step) => steps.push(step);
  const reading: Outgoing = { topic: 'in/a', payload: '2', qos: 1, retain: false };
  meter.publish([reading]);
  await plant.run(5000);
  expect(reading.answer).toBeUndefined();
  plant.disk.inTurn = (_, step) => step();
  for (const step of steps) step();
  await plant.run(100);
  expect(reading.answer).toBe(0);
});

test('a result leaves only when the closing of its window is stored', async () => {
  const plant = await Plant.with(SUM);
  const desk = await plant.join('desk', 'out/#');
  await send(plant, 1);
  const steps: (() => void)[] = [];
  plant.disk.inTurn = (_, step) => steps.push(step);
  await plant.run(2 * MINUTE);
  expect(desk.received).toEqual([]);
  plant.disk.inTurn = (_, step) => step();
  for (const step of steps) step();
  await plant.run(1000);
  expect(desk.received).toHaveLength(1);
});

test.each([
  [1, 2],
  [2, 1],
] as const)("a device's repeat at QoS %i counts %i times", async (qos, sum) => {
  const plant = await plantWith(SUM);
  const meter = new Device(5, 'server');
  await plant.rejoin(meter, 'meter');
  // The reading is stored, but its acknowledgement does not arrive.
  meter.take = () => {};
  await plant.publish(meter, 'in/a', 1, qos);
  meter.take = Device.prototype.take;
  await CHANGES.crash(plant);
  await plant.rejoin(meter, 'meter');
  expect(await results(plant, MINUTE)).toEqual([`out/a {"sum":${sum}}`]);
});

test('readings of QoS 0 cause no commit until their window closes, and none in a throttle', async () => {
  const plant = await Plant.with(`${SUM}\n${SLOW}`);
  const meter = await plant.join('meter');
  await plant.run(1000);
  const commits = countCommits(plant);
  for (const n of upTo(100)) await plant.publish(meter, `in/${n % 10}`, n, 0);
  expect(commits()).toBe(0);
  await plant.run(MINUTE);
  expect(commits()).toBe(2);
});

test('wills and the clearing of a retained value are no readings', async () => {
  const plant = await plantWith(SUM.replace('window', 'value = "1", window'));
  const will = {
    topicName: 'in/a',
    payload: Buffer.from('0'),
    qos: 1,
    retain: false,
    properties: null,
    delayInterval: 0,
  } as const;
  await plant.leave(await plant.join('dying', undefined, false, will));
  (await plant.join('meter')).publish(['5', ''].map((payload) => ({ topic: 'in/a', payload, qos: 1, retain: true })));
  expect(await results(plant, MINUTE)).toEqual(['out/a {"sum":1}']);
  expect(plant.gateway.rules.list()).toMatchObject([{ dropped: { lifeless: 2 }, lastError: null }]);
});

test('while the disk fails, a window refuses a reading undelivered, and loses no acknowledged one', async () => {
  const plant = await plantWith(SUM);
  for (const value of [1, 2]) await send(plant, value);
  plant.disk.set('failing');
  await send(plant, 1, 1, 'in/other');
  await plant.publish(await plant.join('other'), 'mark', 1, 1, true);
  expect(await send(plant, 4)).toBe(QUOTA_EXCEEDED);
  await plant.run(MINUTE);
  plant.disk.set('ok');
  await plant.run(10_000);
  expect((await results(plant)).filter((line) => line.startsWith('out/a'))).toEqual(['out/a {"sum":3}']);
});

test('while a receiver has no room, an open window takes readings and is kept, and no other opens', async () => {
  const plant = await plantWith(SUM);
  await send(plant, 1);
  plant.disk.fillsDisk = false;
  plant.disk.set('full');
  await plant.run(100);
  expect([await send(plant, 2), await send(plant, 4, 1, 'in/b')]).toEqual([0, QUOTA_EXCEEDED]);
  await plant.run(MINUTE);
  expect(await send(plant, 8)).toBe(QUOTA_EXCEEDED);
  plant.disk.set('ok');
  expect(await results(plant)).toEqual(['out/a {"sum":3}']);
});

test('a full receiver behind a throttle stops nobody else, and gets only the last value', async () => {
  const plant = await plantWith(SLOW);
  const live = await plant.join('live');
  plant.subscribe(live, 'out/#', 1);
  await send(plant, 0);
  plant.disk.fillsDisk = false;
  plant.disk.set('full');
  for (const value of [1, 2, 3, 4]) {
    expect(await send(plant, value)).toBe(0);
    await plant.run(MINUTE);
  }
  await plant.run(MINUTE);
  expect(await send(plant, 5)).toBe(QUOTA_EXCEEDED);
  expect(live.received.map(({ payload }) => payload)).toEqual(['0', '1', '2', '3', '4']);
  plant.disk.set('ok');
  expect(await results(plant)).toEqual(['out/a 0', 'out/a 4']);
});

test.each([
  [SUM.replace('rules.sum', 'rules.total'), []],
  [SUM.replace('1m', '1h'), ['2 open windows']],
  [SUM.replace('in/+', 'in/a').replace('{1}', 'a'), ['1 open window']],
  ['', ['2 open windows']],
])('a dry run of %j warns of %j', async (rules, counts) => {
  const plant = await plantWith(SUM);
  for (const topic of ['in/a', 'in/b']) await send(plant, 1, 1, topic);
  plant.write(rules);
  const outcome = await plant.gateway.reload({ dryRun: true });
  expect(String(outcome.ok && outcome.report?.warnings).match(/\d+ open windows?/g) ?? []).toEqual(counts);
  expect(await results(plant)).toEqual([]);
});

test('a full queue drops results by its overflow key, and the books add up', async () => {
  const plant = await plantWith(`${SUM}\nmqtt { max_mqueue_len = 2, queue.overflow = drop_oldest }`);
  for (const value of [1, 2, 3, 'x']) {
    await send(plant, value);
    await plant.run(MINUTE);
  }
  expect(await results(plant)).toEqual(['out/a {"sum":2}', 'out/a {"sum":3}']);
  const book = booksOf(plant.gateway).receivers.find(({ receiver }) => receiver === 'rule:sum');
  expect(book).toMatchObject({ offered: 4 + 3, delivered: 3 + 3, queued: 0, dropped: 1 });
});

test('damaged rows cost only themselves, and the log says so', async () => {
  const plant = await plantWith(`${SUM}\n${SLOW.replace('out/', 'held/')}`);
  for (const topic of ['in/a', 'in/b', 'in/b']) await send(plant, 1, 1, topic);
  await plant.crash();
  plant.disk.db.exec(`UPDATE subscription SET asked = '[7' WHERE asked LIKE '%in/b%' OR asked LIKE '%held/b%'`);
  await plant.start();
  expect(await results(plant, MINUTE)).toEqual(['out/a {"sum":1}']);
  expect(plant.logged).toContain('RULE-STATE');
});
