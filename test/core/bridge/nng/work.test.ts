// Acknowledged work: src/core/bridge/nng/work.ts over a stub broker, the fake clock and in-process workers.
import { afterEach, expect, test } from 'vitest';
import type { ReqBridgeOptions, WorkOptions } from '../../../../src/core/bridge/bridge.ts';
import { buildFrame } from '../../../../src/core/bridge/nng/outgoing.ts';
import { deferred } from '../../../../src/core/mqtt/outcome.ts';
import { newEnvelope } from '../../../../src/core/queue/queue.ts';
import type { SendReply } from '../../../../src/core/sp/sp.ts';
import { BridgeBench, COMMON, NO_LIMITS, REQ_DEFAULTS } from '../../../harness/bridges.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { Random } from '../../../harness/random.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';
import { turns } from '../../../harness/wait.ts';

const RULE: WorkOptions = {
  enable: true,
  localTopic: 'job/#',
  frame: 'payload',
  tag: '',
  remoteTopic: '',
  nngDelimiter: '/',
  payload: 'raw',
  from: 'any',
  priority: 0,
  conflate: false,
  resultTopic: 'result/{1}',
  resultQos: 2,
  resultRetain: false,
};
const ASKING = { localTopic: 'ask', qos: 0 as const, timeoutMs: 5000, responseTopic: '', responseFilter: null };
const TIMEOUT_MS = 60_000;

let bench: BridgeBench;
let clock: FakeClock;
afterEach(async () => {
  const stopped = bench.stop();
  const ticking = setInterval(() => clock.advance(500), 1);
  await stopped;
  clearInterval(ticking);
});

async function start(more: Partial<ReqBridgeOptions> = {}): Promise<ReqBridgeOptions> {
  const options: ReqBridgeOptions = {
    ...COMMON,
    ...REQ_DEFAULTS,
    ...{ type: 'req', name: 'w', urls: ['inproc://w'], sendBuffer: 1 << 20, requests: [], work: [RULE] },
    ...more,
  };
  clock = new FakeClock();
  bench = new BridgeBench();
  await bench.useClock(clock).add(options);
  await bench.supervisor.start();
  return options;
}

/** Lets everything arrive that is under way in the process. */
const settle = () => turns(10);

/** A worker that keeps its jobs until the test answers them. */
async function worker() {
  const open = new Map<string, SendReply>();
  const seen: string[] = [];
  const { socket } = await bench.peer('rep0', 'inproc://w', { reconnectMaxMs: 60_000 }, (made) =>
    made.onRequest?.((bytes, from, to, answer) => {
      const text = Buffer.from(bytes.subarray(from, to)).toString();
      seen.push(text);
      open.set(text, answer);
    }),
  );
  clock.advance(100);
  await settle();
  return {
    open,
    seen,
    async reply(text: string, result = text.toUpperCase()): Promise<void> {
      expect(open.get(text)?.(Buffer.from(result))).toBe(true);
      open.delete(text);
      await settle();
    },
    async crash(): Promise<void> {
      await socket.stop(0);
      await settle();
    },
  };
}

async function queue(...jobs: string[]): Promise<void> {
  for (const job of jobs) bench.broker.publish(`job/${job[0]}`, job, 1);
  await settle();
}
async function pass(ms: number): Promise<void> {
  clock.advance(ms);
  await settle();
}
const results = (): string[] => bench.broker.published.map(({ payload }) => payload);
const queued = (): number | undefined => bench.supervisor.get('req', 'w')?.waiting?.spooled;
const deadLetters = (): number => bench.queues.find('nng:req:w')?.deadLetters?.length ?? 0;

test('a message leaves the queue with its reply, and a reply that is not empty is the result', async () => {
  await start();
  await queue('a', 'b');
  const one = await worker();
  expect([one.seen, queued()]).toEqual([['a', 'b'], 2]);
  await one.reply('a');
  await one.reply('b', '');
  expect([bench.broker.published, queued()]).toMatchObject([[{ topic: 'result/a', payload: 'A', qos: 2 }], 0]);
});
test.each([
  ['stay unread', [], ['A']],
  ['are read if the bridge has requests too', [{ ...RULE, ...ASKING }], ['A', 'B']],
])('while the store makes room, replies %s', async (_, requests, early) => {
  await start({ requests });
  await queue('a', 'b');
  const one = await worker();
  let hasRoom = () => {};
  bench.broker.lag = new Promise((resolve) => (hasRoom = resolve));
  await one.reply('a');
  await one.reply('b');
  expect(results()).toEqual(early);
  bench.broker.lag = null;
  hasRoom();
  await settle();
  expect(results()).toEqual(['A', 'B']);
});
test.each([
  ['any', ['bridged', 'a']],
  ['mqtt', ['a']],
] as const)('from = %s makes jobs of %j', async (from, jobs) => {
  await start({ work: [{ ...RULE, from }] });
  bench.broker.publish('job/b', 'bridged', 1, false, { ...CLIENT, bridge: 'nng:other' });
  await queue('a');
  expect((await worker()).seen).toEqual(jobs);
});
test('each worker has at most its window, and the next job goes to the one that has replied', async () => {
  await start({ window: 2 });
  const [slow, quick] = [await worker(), await worker()];
  await queue('a', 'b', 'c', 'd', 'e', 'f');
  await quick.reply('b');
  await quick.reply('d');
  expect([slow.seen.join(''), quick.seen.join('')]).toEqual(['ac', 'bdef']);
});
test('a large job goes alone until its worker has answered one as large', async () => {
  await start({ sendBuffer: 4 << 20 });
  const [large, same] = ['l', 's'].map((letter) => letter.repeat(600_000));
  await queue('a', large, 'b', same);
  const one = await worker();
  const seen = (): string => one.seen.map((text) => text[0]).join('');
  expect(seen()).toBe('a');
  await one.reply('a');
  expect(seen()).toBe('al');
  await one.reply(large, '');
  await expect.poll(seen).toBe('albs');
});
test('a higher priority passes what is queued', async () => {
  await start({ work: [RULE, { ...RULE, localTopic: 'alarm', priority: 5 }] });
  await queue('a', 'b');
  bench.broker.publish('alarm', 'fire', 1);
  expect((await worker()).seen).toEqual(['fire', 'a', 'b']);
});
test('the jobs of a crashed worker are sent again one at a time, and only the one at fault is given up', async () => {
  await start();
  await queue('a', 'poison', 'b');
  await (await worker()).crash();
  const seen: string[][] = [];
  for (let i = 0; i < 3; i++) {
    const one = await worker();
    for (const job of ['a', 'b']) if (one.open.has(job)) await one.reply(job);
    await one.crash();
    seen.push(one.seen);
  }
  expect([seen, results(), deadLetters()]).toEqual([[['a', 'poison'], ['poison'], ['b', 'poison']], ['A', 'B'], 1]);
});
const WITH_ID: WorkOptions = { ...RULE, frame: 'topic', remoteTopic: '{job_id}', nngDelimiter: '#' };

test('equal messages get different job ids, under any rule and after a reload', async () => {
  const options = await start({ window: 100, work: [WITH_ID, WITH_ID, { ...WITH_ID, priority: 5, conflate: true }] });
  const one = await worker();
  await queue('a', 'a');
  await bench.supervisor.apply([{ ...options, work: [WITH_ID] }]);
  await queue('a', 'a');
  expect(one.seen.length).toBeGreaterThanOrEqual(7);
  expect([...new Set(one.seen)]).toEqual(one.seen.map(() => expect.stringMatching(/^[0-9a-z]+#a$/)));
});
test('a worker that leaves with a job counts as a crash, unless it is 30 s old or that job has counted', async () => {
  await start({ maxAttempts: 0 });
  const crashes = (): number | undefined => bench.supervisor.get('req', 'w')?.crashes;
  await (await worker()).crash();
  expect(crashes()).toBe(0);
  await queue('a');
  for (let i = 0; i < 2; i++) {
    const one = await worker();
    await expect.poll(() => pass(100).then(() => one.seen)).toEqual(['a']);
    await one.crash();
    expect(crashes()).toBe(1);
  }
  const steady = await worker();
  await pass(30_000);
  await steady.reply('a');
  await queue('b');
  await steady.crash();
  expect([steady.seen, crashes()]).toEqual([['a', 'b'], 1]);
});
test('a job keeps its id through crashes, a higher priority and the retry of its dead letter', async () => {
  const options = await start({ work: [WITH_ID] });
  await queue('a');
  const seen: string[] = [];
  for (let i = 0; i < 10 && deadLetters() === 0; i++) {
    const one = await worker();
    await pass(10_000);
    await one.crash();
    seen.push(...one.seen);
    if (i === 0) await bench.supervisor.apply([{ ...options, work: [{ ...WITH_ID, priority: 5 }] }]);
  }
  const jobs = bench.queues.find('nng:req:w');
  expect(await jobs?.deadLetters?.moveTo(jobs)).toBe(1);
  const last = await worker();
  await pass(10_000);
  expect(last.seen).toEqual([...new Set(seen)]);
});
test('a job that was queued without an id keeps its frame, or has an empty id if it has no format', async () => {
  const options = await start();
  await queue('a');
  const jobs = bench.queues.find('nng:req:w');
  for await (const { message } of jobs?.browse() ?? []) if (jobs?.depth === 1) jobs.append(message, newEnvelope(1));
  await bench.supervisor.apply([{ ...options, work: [WITH_ID] }]);
  expect((await worker()).seen).toEqual(['a', '#a']);
});
test('{job_id} is ordinary text in other rules than those of work', async () => {
  await start();
  const sample = { topic: 'job/a', payload: Buffer.from('1'), qos: 1, retain: false } as const;
  expect(String(buildFrame(WITH_ID, 'documented', sample))).toBe('{job_id}#1');
});
test('workers that crash on everything do not empty the queue', async () => {
  await start({ maxAttempts: 1, window: 1 });
  await queue(...'abcdefghijklmnopqrstuvwxyz');
  for (let i = 0; i < 30; i++) await (await worker()).crash();
  expect([deadLetters(), queued()]).toEqual([0, 26]);
});
test('the jobs of a stuck worker go to another, and the first reply counts', async () => {
  await start();
  const stuck = await worker();
  await queue('a', 'b');
  const other = await worker();
  await pass(1.25 * TIMEOUT_MS);
  await queue('c');
  expect([stuck.seen.join(''), other.seen.join('')]).toEqual(['ab', 'abc']);
  await stuck.reply('a', 'late');
  for (const job of ['a', 'b', 'c']) await other.reply(job);
  await stuck.reply('b', 'too late');
  expect([results(), queued()]).toEqual([['late', 'B', 'C'], 0]);
});
test('the only worker is not given the jobs again that it is merely slow with', async () => {
  await start();
  await queue('a', 'b');
  const slow = await worker();
  await pass(1.25 * TIMEOUT_MS);
  await slow.reply('a');
  await slow.reply('b');
  expect([slow.seen, results(), queued()]).toEqual([['a', 'b'], ['A', 'B'], 0]);
});
test('waiting in the window does not count against the timeout', async () => {
  await start();
  await queue('a', 'b', 'c');
  const [busy, idle] = [await worker(), await worker()];
  for (const job of ['a', 'b', 'c']) {
    await pass(0.9 * TIMEOUT_MS);
    await busy.reply(job);
  }
  expect(idle.seen).toEqual([]);
});
test('a message that a live worker keeps ignoring becomes a dead letter', async () => {
  await start({ maxAttempts: 2 });
  const one = await worker();
  await queue('ignored');
  for (const job of ['a', 'b']) {
    await queue(job);
    await one.reply(job);
    await pass(1.25 * TIMEOUT_MS);
  }
  expect([deadLetters(), queued()]).toEqual([1, 0]);
});
test('a reply above recv_max_size makes a dead letter of its message only', async () => {
  await start({ recvMaxSize: 10 });
  await queue('a', 'b');
  const one = await worker();
  await one.reply('a', 'x'.repeat(100));
  await one.reply('b');
  await pass(100);
  await one.reply('a', 'x'.repeat(100));
  expect([results(), deadLetters()]).toEqual([['B'], 1]);
});
test('a message that expires while it waits, in the queue or for its topic, is not worked on', async () => {
  await start({ order: 'topic', queue: { ...NO_LIMITS, maxAgeMs: 1000 } });
  await queue('b1');
  await pass(1000);
  const one = await worker();
  await queue('a1', 'a2');
  await pass(1000);
  await one.reply('a1');
  expect([one.seen, queued()]).toEqual([['a1'], 0]);
});
test('a result waits while the broker cannot take it, and its message stays queued', async () => {
  await start();
  await queue('a');
  const one = await worker();
  bench.broker.failure = deferred('store-full');
  await one.reply('a');
  expect(queued()).toBe(1);
  bench.broker.failure = null;
  await pass(1000);
  expect([one.seen, results(), queued()]).toEqual([['a'], ['A'], 0]);
});
test('results that are all denied wait, and their jobs are not done again', async () => {
  await start();
  const jobs = ['a1', 'a2', 'a3', 'a4', 'a5'];
  await queue(...jobs);
  const one = await worker();
  bench.broker.denied.add('result/a');
  for (const job of jobs) await one.reply(job);
  await pass(1000);
  bench.broker.denied.clear();
  await pass(1000);
  expect([results(), one.seen, deadLetters()]).toEqual([jobs.map((job) => job.toUpperCase()), jobs, 0]);
});
test('open jobs outlive a restart of the bridge, in the frame format that they were queued with', async () => {
  const options = await start();
  await queue('a');
  const one = await worker();
  const changed = bench.supervisor.change({ ...options, sendBuffer: 1000, work: [{ ...RULE, frame: 'topic' }] });
  await settle();
  await pass(5000);
  await pass(1000);
  await changed;
  await queue('b');
  // The worker dials again on the real clock.
  await expect.poll(() => pass(100).then(() => one.seen)).toEqual(['a', 'a', 'job/b/b']);
});
test.each([1, 2, 3])('with order = topic, results keep their order through crashes (seed %d)', async (seed) => {
  const random = new Random(seed);
  await start({ order: 'topic', window: 4, maxAttempts: 0 });
  const jobs = Array.from({ length: 120 }, (_, i) => `${random.pick([...'abcde'])}${i}`);
  await queue(...jobs);
  const crew = [await worker(), await worker(), await worker()];
  while (queued() !== 0) {
    const open = crew.flatMap((one) => [...one.open.keys()].map((job) => ({ one, job })));
    expect(new Set(open.map(({ job }) => job[0])).size).toBe(open.length);
    const { one, job } = random.pick(open);
    if (random.below(10) > 0) await one.reply(job, job);
    else {
      await one.crash();
      crew[crew.indexOf(one)] = await worker();
    }
  }
  const byTopic = (list: string[]): string[] => [...list].sort((a, b) => a[0].localeCompare(b[0]));
  expect(byTopic(results())).toEqual(byTopic(jobs));
});

const CONFLATED = [{ ...RULE, conflate: true }];
const conflated = (): number | undefined => bench.supervisor.get('req', 'w')?.rules[0].dropped.conflated;

test('a worker gets the newest conflated job of each topic in turn, and one at a time', async () => {
  await start({ work: CONFLATED });
  const one = await worker();
  await queue('a1');
  await queue('a2', 'b1', 'c1', 'b2', 'a3');
  await one.reply('a1');
  await queue('a4', 'c2');
  for (const job of ['a3', 'b2', 'c2']) await one.reply(job);
  expect([one.seen, conflated()]).toEqual([['a1', 'a3', 'b2', 'c2', 'a4'], 3]);
  expect(bench.lines.filter(({ level }) => level === 'warn')).toEqual([]);
});
test('a conflated job of a worker that crashes is sent again only if it is still the newest', async () => {
  await start({ work: CONFLATED, window: 2 });
  const first = await worker();
  await queue('a1', 'b1');
  await queue('a2');
  await first.crash();
  const second = await worker();
  await second.reply('b1');
  await second.reply('a2');
  expect([second.seen, conflated(), queued()]).toEqual([['b1', 'a2'], 1, 0]);
});
test('conflated jobs are outside the limits of the queue, and do not replace those of another rule', async () => {
  const work = [...CONFLATED, { ...RULE, conflate: true, payload: 'base64' as const }];
  await start({ work, queue: { ...NO_LIMITS, maxCount: 1, overflow: 'drop_oldest' } });
  await queue('a1', 'b1', 'a2', 'b2');
  expect([queued(), bench.supervisor.get('req', 'w')?.rules.map(({ dropped }) => dropped)]).toEqual([
    4,
    [{ conflated: 2 }, { conflated: 2 }],
  ]);
});

test('with affinity, a topic stays with its worker, and a slow one holds up only its own topics', async () => {
  await start({ affinity: 'topic', window: 1 });
  const [slow, quick] = [await worker(), await worker()];
  await queue('a1', 'b1', 'c1', 'd1', 'a2', 'c2', 'b2', 'd2');
  for (const job of ['b1', 'd1', 'b2', 'd2']) await quick.reply(job);
  expect([slow.seen, quick.open.size]).toEqual([['a1'], 0]);
  for (const job of ['a1', 'c1', 'a2', 'c2']) await slow.reply(job);
  expect(queued()).toBe(0);
});
test('with affinity, the topics of a hung worker go to another until it replies again', async () => {
  await start({ affinity: 'topic', window: 1 });
  const [hung, other] = [await worker(), await worker()];
  await queue('a1', 'b1', 'c1');
  await other.reply('b1');
  await pass(1.25 * TIMEOUT_MS);
  while (other.open.size > 0) await other.reply([...other.open.keys()][0]);
  await hung.reply('a1');
  await queue('a2');
  expect([results().sort(), hung.seen]).toEqual([
    ['A1', 'B1', 'C1'],
    ['a1', 'a2'],
  ]);
});
test('with affinity, no job waits for the trial of a hung worker, whose reply brings its topics back', async () => {
  await start({ affinity: 'topic' });
  const [hung, ...others] = [await worker(), await worker(), await worker()];
  const work = async (): Promise<void> => {
    for (const one of others) for (const job of one.open.keys()) await one.reply(job);
  };
  await queue(...'abcdef');
  await work();
  await pass(1.25 * TIMEOUT_MS);
  for (let round = 0; round < 20; round++) {
    await queue(...[...'abcdef'].map((topic) => topic + round));
    await work();
    expect(queued()).toBe(0);
    await pass(TIMEOUT_MS);
  }
  expect(others.flatMap(({ seen }) => [...new Set(seen.map((job) => job[0]))]).sort()).toEqual([...'abcdef']);
  expect(hung.seen).toEqual(['a', 'd', 'a1', 'a3', 'a7', 'a15']);
  await hung.reply('a15');
  await queue('a20', 'd20');
  expect([hung.seen.slice(6), results().length]).toEqual([['a20', 'd20'], 6 * 21]);
});
test.each([500, 150, 7])('with affinity, a full queue drops the oldest jobs of %i topics', async (topics) => {
  await start({ affinity: 'topic', window: 1, queue: { ...NO_LIMITS, maxCount: 100, overflow: 'drop_oldest' } });
  const crew = [await worker(), await worker()];
  for (let i = 0; i < 500; i++) {
    bench.broker.publish(`job/${i % topics}`, String(i), 1);
    await settle();
  }
  for (const one of crew) for (const job of one.open.keys()) await one.reply(job);
  const done = results().map(Number);
  expect(done.sort((a, b) => a - b)).toEqual([0, 1, ...Array.from({ length: 98 }, (_, i) => 402 + i)]);
  expect(bench.queues.find('nng:req:w')).toMatchObject({ length: 0, taken: 0, inLine: 0, depthBytes: 0 });
});
test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'with affinity, each job is done in order or counted as dropped, seed %i',
  async (seed) => {
    const random = new Random(seed);
    const limits = { ...NO_LIMITS, maxCount: 8, maxAgeMs: (seed % 2) * TIMEOUT_MS, overflow: 'drop_oldest' } as const;
    await start({ affinity: 'topic', window: 1, maxAttempts: 0, queue: limits });
    const crew = [await worker(), await worker(), await worker()];
    const made = bench.queues.find('nng:req:w');
    const jobs: string[] = [];
    for (let step = 0; step < 1000 && (step < 300 || queued() !== 0); step++) {
      const dice = step < 300 ? random.below(30) : 29;
      const one = random.pick(crew);
      if (dice === 0) made?.consumer?.suspend?.()();
      else if (dice === 1) crew[crew.indexOf(one)] = await one.crash().then(worker);
      else if (dice < 5) await pass(0.75 * TIMEOUT_MS);
      else if (dice < 20) await queue(jobs[jobs.push(`${random.pick([...'ABCDEFGHIJKL'])}${step}`) - 1]);
      else await (one.open.size > 0 ? one.reply([...one.open.keys()][0]) : pass(1000));
    }
    const byTopic = (a: string, b: string): number => a[0].localeCompare(b[0]);
    expect(results().sort(byTopic)).toEqual(jobs.filter((job) => results().includes(job)).sort(byTopic));
    expect(made).toMatchObject({ length: 0, taken: 0, inLine: 0, totals: { dropped: jobs.length - results().length } });
  },
);
test.each([{ affinity: 'topic' }, { order: 'topic' }] as const)(
  'with %o, cameras take turns with new pictures',
  async (keys) => {
    await start({ ...keys, window: 1, work: [{ ...RULE, conflate: true }] });
    const one = await worker();
    for (let round = 0; round < 9; round++) {
      for (const tick of [`${round}`, `${round}+`]) await queue(`a${tick}`, `b${tick}`, `c${tick}`);
      await one.reply([...one.open.keys()][0]);
    }
    expect(one.seen.slice(1).map((job) => job.slice(1))).toEqual(Array.from({ length: 9 }, (_, round) => `${round}+`));
    for (const camera of 'abc') expect(one.seen.filter((job) => job[0] === camera).length).toBeGreaterThan(2);
  },
);
test.each([1, 2, 3, 4, 5, 6])(
  'with affinity, workers that come and go lose and reorder nothing, seed %i',
  async (seed) => {
    const random = new Random(seed);
    await start({ affinity: 'topic', window: 1 + (seed % 3), maxAttempts: 0 });
    const workers = [await worker(), await worker()];
    const jobs: string[] = [];
    for (let step = 0; step < 1000 && (step < 120 || queued() !== 0); step++) {
      const dice = step < 120 ? random.below(20) : 19;
      if (dice === 0 && workers.length > 1) await workers.splice(random.below(workers.length), 1)[0].crash();
      else if (dice === 1) workers.push(await worker());
      else if (dice < 14) await queue(jobs[jobs.push(`${random.pick([...'ABCDEFGH'])}${step}`) - 1]);
      else {
        const one = random.pick(workers);
        await (one.open.size > 0 ? one.reply([...one.open.keys()][0]) : pass(100));
      }
      const topics = workers.flatMap(({ open }) => [...open.keys()].map((job) => job[0]));
      expect(topics).toEqual([...new Set(topics)]);
    }
    const byTopic = (a: string, b: string): number => a[0].localeCompare(b[0]);
    expect(results().sort(byTopic)).toEqual(jobs.sort(byTopic));
  },
);

test('the counters of a rule name its list', async () => {
  await start({ work: [{ ...RULE, localTopic: 'a' }] });
  bench.broker.publish('a', 'x', 1);
  expect(bench.metrics.value('tidegate_bridge_matched_total', { bridge: 'w', type: 'req', rule: 'work.0' })).toBe(1);
});

test('a waiting job follows a raised priority of its rule', async () => {
  const rule = { ...RULE, localTopic: 'a' };
  const options = await start({ work: [rule] });
  bench.broker.publish('a', 'x', 1);
  await bench.supervisor.change({ ...options, work: [{ ...rule, priority: 2 }] });
  expect(bench.queues.find('nng:req:w')?.peek()?.priority).toBe(2);
});

const SAYING = { laterReply: '!later', failedReply: '!failed' };

/** A worker that answers at once. Returns the jobs that it has been given. */
async function answering(answer: (job: string) => string): Promise<string[]> {
  const seen: string[] = [];
  await bench.peer('rep0', 'inproc://w', { reconnectMaxMs: 60_000 }, (made) =>
    made.onRequest?.((bytes, from, to, reply) => {
      const job = Buffer.from(bytes.subarray(from, to)).toString();
      seen.push(job);
      reply(Buffer.from(answer(job)));
    }),
  );
  await pass(100);
  return seen;
}
async function passSeconds(seconds: number): Promise<void> {
  for (let i = 0; i < 2 * seconds; i++) await pass(500);
}
const lastFailure = () => bench.queues.find('nng:req:w')?.user?.lastFailure;

test('a reply is a result until a change gives its prefix a meaning', async () => {
  const options = await start();
  await answering(() => '!failed: no');
  await queue('a');
  await bench.supervisor.apply([{ ...options, ...SAYING }]);
  await queue('b');
  expect([results(), queued()]).toEqual([['!failed: no'], 1]);
});

test.each(['none', 'topic'] as const)(
  'jobs that come "later" for five minutes are kept, with order = %s',
  async (order) => {
    await start({ ...SAYING, order });
    let isAway = true;
    const jobs = ['a1', 'b1', 'a2', 'b2', 'a3'];
    await queue(...jobs);
    const seen = await answering((job) => (isAway ? '!later no database' : job));
    await passSeconds(300);
    expect([queued(), deadLetters(), lastFailure()]).toEqual([5, 0, expect.stringContaining('later: "no database"')]);
    expect(seen.length).toBeLessThan(200);
    isAway = false;
    await passSeconds(40);
    expect([results().toSorted(), lastFailure()]).toEqual([jobs.toSorted(), null]);
    if (order === 'topic') expect(results().filter((job) => job[0] === 'a')).toEqual(['a1', 'a2', 'a3']);
  },
);

test.each(['none', 'topic'] as const)(
  'failed jobs become dead letters with their reason, with order = %s',
  async (order) => {
    await start({ ...SAYING, order });
    await queue('a1', 'a-bad', 'a-worse', 'a2', 'a3');
    await answering((job) =>
      job.includes('-') ? `!failed: ${job}\n\x1b[2J${'ü'.repeat(500)}` : job === 'a3' ? '' : job,
    );
    await passSeconds(120);
    expect([results(), queued(), deadLetters()]).toEqual([['a1', 'a2'], 0, 2]);
    expect(lastFailure()).toMatch(/^a message to "job\/a": the worker says failed: "a-\w+ \[2Jü{90,99}\.\.\."$/);
    expect(bench.supervisor.get('req', 'w')?.replies).toMatchObject({ empty: 1, later: 0 });
  },
);

test.each([
  ['none', 0],
  ['topic', 2],
] as const)('if all jobs fail for ten minutes with order = %s, the queue keeps all but %i', async (order, dead) => {
  await start({ ...SAYING, order });
  let isBroken = true;
  await queue(...Array.from({ length: 50 }, (_, i) => `a${i}`));
  await answering((job) => (isBroken ? '!failed' : job));
  await passSeconds(600);
  expect([queued(), deadLetters(), lastFailure()]).toEqual([50 - dead, dead, expect.stringMatching(/says failed$/)]);
  isBroken = false;
  await passSeconds(40);
  expect(results()).toHaveLength(50 - dead);
});

test.each([{ order: 'topic' }, { affinity: 'topic' }] as const)(
  'a failed job does not block its topic while readings keep coming, with %o',
  async (keys) => {
    await start({ ...SAYING, ...keys });
    await answering((job) => (job === 'a-bad' ? '!failed' : job));
    const good = Array.from({ length: 40 }, (_, i) => `a${i}`);
    for (const job of ['a-bad', ...good]) await queue(job).then(() => passSeconds(1));
    expect([results(), deadLetters()]).toEqual([good, 1]);
  },
);

test('if the jobs of three topics keep coming and failing for ten minutes, the queue keeps all but a few', async () => {
  await start({ ...SAYING, order: 'topic' });
  await answering(() => '!failed');
  for (let i = 0; i < 300; i++) await queue(`${'abc'[i % 3]}${i}`).then(() => passSeconds(2));
  // New jobs keep the pauses at 5 s, and each dead letter takes twice the attempts of the one before.
  expect([deadLetters(), queued()]).toEqual([4, 296]);
});

test('a "later" that comes after the timeout is no result', async () => {
  await start(SAYING);
  await queue('a');
  const one = await worker();
  for (let i = 0; i < 5; i++) await pass(TIMEOUT_MS / 4);
  await one.reply('a', '!later');
  await passSeconds(10);
  await one.reply('a');
  expect(results()).toEqual(['A']);
});
