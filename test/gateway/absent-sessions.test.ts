// Stored sessions whose clients never return: what they may take of the store, how they are named, and how they end.
import { createConnection } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { MessageQueue } from '../../src/core/queue/message-queue.ts';
import type { Queue } from '../../src/core/queue/queue.ts';
import { TestClient } from '../harness/client.ts';
import { freePort } from '../harness/port.ts';
import { until } from '../harness/wait.ts';
import type { Site } from './site.ts';
import { StallRig } from './stalls/cases.ts';

const PICTURE = 'x'.repeat(150_000);
const WORK = 'bridges.nng.req.w { enable = true, req_url = "inproc://w", work = [{ local_topic = reading }] }';
const storeOf = (size: string) =>
  `persistence { enable = true, path = "{dir}/t.db", max_size = ${size}, ack_delay = 0, sync = off }`;

async function started(conf: string) {
  const rig = new StallRig();
  const { site } = rig;
  await rig.start(`listeners.unix.path = "{dir}/mqtt", ${conf}`);
  const connect = async (clientId: string, kept = true) => {
    const wire = site.wire();
    await wire.connect(clientId, null, kept, { properties: { sessionExpiryInterval: kept ? 86_400 : 0 } });
    return wire;
  };
  return {
    rig,
    connect,
    has: (clientId: string) => site.gateway.broker.client(clientId) !== undefined,
    async abandon(clientId: string, filter = '#'): Promise<void> {
      const wire = await connect(clientId);
      await wire.subscribe(filter);
      await wire.end();
      await until(() => site.gateway.broker.client(clientId)?.connected === false);
    },
    /** The store knows its size once it has read what the queues drop, and has then written everything. */
    async flush(): Promise<void> {
      const { broker, metrics } = site.gateway;
      const isWritten = (): boolean => metrics.value('tidegate_store_batches_underway') === 0;
      const evicts = (queue: Queue): boolean => queue instanceof MessageQueue && queue.capacity.evictTo >= 0;
      await until(() => isWritten() && ![...broker.queues.all(), ...(broker.sessionQueues?.() ?? [])].some(evicts));
      await rig.pass(2);
      await until(isWritten);
    },
  };
}

/** Connects a stored session that acknowledges nothing. The buffer of a Unix socket is small, and does not grow. */
async function hanging(site: Site, clientId: string, filter: string, reads = true): Promise<void> {
  const wire = new TestClient(createConnection(`${site.folder}/mqtt`), { manual: true });
  onTestFinished(() => wire.destroy());
  await wire.connect(clientId, null, true);
  await wire.subscribe(filter);
  if (!reads) wire.stream.pause();
}

describe('dashboards that leave a session on # at each visit', () => {
  async function visits(count: number, mqtt: string) {
    const made = await started(`${storeOf('8MB')}, mqtt { ${mqtt} }, ${WORK}`);
    const camera = await made.connect('camera', false);
    const accepted = await camera.publish('reading', '');
    const answers = new Set<boolean>();
    for (let visit = 0; visit < count; visit++) {
      await made.abandon(`dashboard-${visit}`);
      for (const topic of [...Array(7).fill('picture'), 'reading']) {
        const answer = await camera.publish(topic, topic === 'picture' ? PICTURE : '1');
        answers.add(answer.split(' ').at(-1) === accepted.split(' ').at(-1));
      }
      await made.flush();
    }
    return { ...made, camera, isRefused: answers.has(false) };
  }

  test.for([
    'max_mqueue_bytes = 1MB',
    '',
    'max_mqueue_len = 0, max_mqueue_bytes = 1MB',
    'queue.overflow = drop_oldest',
  ])('leave room for the worker and for a short absence, with { %s }', async (mqtt) => {
    const { rig, abandon, connect, camera, isRefused } = await visits(30, mqtt);
    expect([isRefused, rig.site.gateway.broker.queues.find('nng:req:w')?.depth]).toEqual([false, 31]);
    await abandon('valve', 'command');
    for (const command of ['open', 'close']) await camera.publish('command', command);
    expect(await rig.site.drain(await connect('valve'), 'valve')).toHaveLength(2);
  });

  test('with drop_oldest, cost no acknowledged reading in a burst that outruns the store', async () => {
    const { rig, camera, flush } = await visits(8, 'queue.overflow = drop_oldest');
    let accepted = 9;
    for (let i = 0; i < 40; i++) {
      await camera.publish('picture', PICTURE);
      if ((await camera.publish('reading', '1')) === 'puback 0') accepted++;
    }
    await flush();
    expect(await camera.publish('reading', '1')).toBe('puback 0');
    expect(rig.site.gateway.broker.queues.find('nng:req:w')?.depth).toBe(accepted + 1);
  });

  test.for([
    'max_mqueue_len = 0, max_mqueue_bytes = 0',
    'max_mqueue_len = 200000, max_mqueue_bytes = 256MB',
    'max_mqueue_len = 0',
    'queue { max_count = 0, max_size = 0 }',
  ])('lose nothing and make the gateway refuse, with { %s }', async (mqtt) => {
    const { rig, isRefused } = await visits(10, mqtt);
    const full = rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'queue-full' }) ?? 0;
    expect([isRefused, full]).toEqual([true, 0]);
  });

  test("refuse no reading while the worker's own queue grows beside them", async () => {
    const { rig, camera, flush } = await visits(30, '');
    const answers: string[] = [];
    for (let i = 0; i < 40; i++) answers.push(await camera.publish('reading', 'x'.repeat(10_000)).finally(flush));
    expect(answers.filter((answer) => answer.includes('151'))).toEqual([]);
    expect(rig.site.gateway.broker.queues.find('nng:req:w')?.depth).toBe(71);
  });

  test('are named in the status, until they are ended', async () => {
    const { rig } = await visits(12, 'max_mqueue_bytes = 1MB');
    await rig.pass(10);
    expect(await rig.ctl('status')).toMatch(
      /absent sessions fill the store \(\d+ in all.*"dashboard-0".*kick ID --session/,
    );
    for (let visit = 0; visit < 12; visit++) await rig.ctl(`kick dashboard-${visit} --session`);
    await rig.pass(10);
    expect(await rig.ctl('status')).not.toContain('absent');
  });
});

describe('in a store that is smaller than the limit of a session,', () => {
  test.for([1, 2])('%i absent with the same messages get all that was acknowledged, and are named', async (count) => {
    const { rig, abandon, connect, flush } = await started(storeOf('12MB'));
    const ids = ['backend', 'twin'].slice(0, count);
    for (const id of ids) await abandon(id);
    const device = await connect('device', false);
    let acknowledged = 0;
    for (let i = 0; i < 1000; i++) {
      if (!(await device.publish('reading', 'x'.repeat(15_000))).includes('151')) acknowledged++;
      if (i % 20 === 0) await flush();
    }
    await rig.pass(10);
    expect(acknowledged).toBeGreaterThan(500);
    expect(acknowledged).toBeLessThan(1000);
    expect(ids.map((id) => rig.site.gateway.broker.client(id)?.queued)).toEqual(ids.map(() => acknowledged));
    expect(await rig.ctl('status')).toMatch(/absent sessions fill the store.*"backend"/);
  });

  test.for([
    ['each of three on one topic', ['#', '#', '#'], [true, true, true]],
    ['the smaller of two', ['reading/0', 'reading/1'], [false, true]],
  ] as const)('%s loses messages', async ([, filters, loses]) => {
    const { rig, abandon, connect, flush } = await started(storeOf('4MB'));
    for (const [i, filter] of filters.entries()) await abandon(`s${i}`, filter);
    const device = await connect('device', false);
    const acknowledged: string[] = [];
    for (let i = 0; i < 60; i++) {
      const topic = `reading/${i % 3 === 0 ? 1 : 0}`;
      if (!(await device.publish(topic, 'x'.repeat(100_000)).finally(flush)).includes('151')) acknowledged.push(topic);
    }
    const owed = filters.map((filter) => acknowledged.filter((topic) => filter === '#' || topic === filter).length);
    expect(owed.map((count, i) => rig.site.gateway.broker.client(`s${i}`)?.queued !== count)).toEqual(loses);
  });

  test('a connected session that acknowledges nothing loses nothing either', async () => {
    const { rig, connect, flush } = await started(`${storeOf('8MB')}, mqtt.max_inflight_window = 1`);
    const slow = await connect('slow');
    await slow.subscribe('#');
    slow.stream.pause();
    const device = await connect('device', false);
    const answers: string[] = [];
    for (let i = 0; i < 80; i++) answers.push(await device.publish('picture', PICTURE).finally(flush));
    const dropped = rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'queue-full' }) ?? 0;
    expect([answers.some((answer) => answer.includes('151')), dropped]).toEqual([true, 0]);
  });
});

describe('a session that is past its share of the store, because an uplink has queued beside it,', () => {
  /** The session gets 34 pictures, and then the uplink gets 18 more that the session has not subscribed to. */
  async function beside(mqtt: string, client: 'is absent' | 'acknowledges nothing' | 'reads nothing') {
    const made = await started(`${storeOf('8MB')}, mqtt { ${mqtt} }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${await freePort()}", forwards = [{ local_topic = "#", qos = 1 }] }`);
    const { site } = made.rig;
    if (client === 'is absent') await made.abandon('dashboard', 'seen');
    else await hanging(site, 'dashboard', 'seen', client === 'acknowledges nothing');
    const device = await made.connect('device', false);
    const send = async (topic: string, count: number): Promise<number> => {
      let accepted = 0;
      for (let i = 0; i < count; i++)
        if (!(await device.publish(topic, PICTURE).finally(made.flush)).includes('151')) accepted++;
      return accepted;
    };
    expect([await send('seen', 34), await send('other', 18)]).toEqual([34, 18]);
    return { ...made, send, queued: () => site.gateway.broker.client('dashboard')?.queued };
  }

  test.for([
    ['max_mqueue_len = 34', 'is absent'],
    ['max_mqueue_bytes = 5200000', 'is absent'],
    ['max_mqueue_len = 33, max_inflight_window = 1', 'acknowledges nothing'],
  ] as const)('refuses nobody at its own limit of { %s }, if its client %s', async ([mqtt, client]) => {
    const { rig, send, queued } = await beside(mqtt, client);
    const before = queued();
    expect([await send('seen', 1), queued()]).toEqual([1, before]);
    expect(await rig.ctl('status')).not.toContain('publishers are refused');
  });

  test.for([
    ['max_mqueue_len = 35', 'is absent'],
    ['max_mqueue_len = 34, queue.overflow = block', 'is absent'],
    ['max_inflight_window = 1', 'acknowledges nothing'],
    // It is at its limit, but makes room by writing ahead.
    ['max_mqueue_len = 32, max_client_write_buffer = 100KB, send_timeout = 1h', 'reads nothing'],
  ] as const)('loses nothing, and is named, with { %s }, if its client %s', async ([mqtt, client]) => {
    const { rig, send } = await beside(mqtt, client);
    const uplink = rig.site.gateway.broker.queues.find('mqtt:up');
    expect([await send('seen', 1), uplink?.totals.offered]).toEqual([0, 52]);
    expect(rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'queue-full' }) ?? 0).toBe(0);
    expect(await rig.ctl('status')).toMatch(/publishers are refused .*"dashboard"/);
    await rig.ctl('kick dashboard --session');
    await rig.pass(1);
    expect(await rig.ctl('status')).not.toContain('publishers are refused');
  });
});

describe('connected sessions that make the gateway refuse are named', () => {
  async function flooded(conf: string, join: (made: Awaited<ReturnType<typeof started>>) => Promise<unknown>) {
    const made = await started(conf);
    await join(made);
    const device = await made.connect('device', false);
    for (let i = 0; i < 32; i++) await device.publish('picture', PICTURE).finally(made.flush);
    expect(await device.publish('picture', PICTURE)).toBe('puback 151');
    expect(made.rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'queue-full' }) ?? 0).toBe(0);
    return made.rig.ctl('status');
  }

  test('all of them, and no other', async () => {
    const ids = ['a', 'b', 'c', 'd', 'e'];
    const status = await flooded(`${storeOf('4MB')}, mqtt.max_inflight_window = 1`, async ({ rig, connect }) => {
      for (const id of ids) await hanging(rig.site, id, '#');
      await (await connect('idle')).subscribe('command');
    });
    expect(status).toContain(`(5 in all, the largest first: ${ids.map((id) => `"${id}"`).join(', ')})`);
  });

  test('if the store is full of messages in flight', async () => {
    expect(await flooded(storeOf('4MB'), ({ rig }) => hanging(rig.site, 'hung', '#'))).toMatch(/refused .*"hung"/);
  });
});

test.for([0, 100])('a message for many absent sessions counts once, beside %i pictures in a spool', async (count) => {
  const { rig, abandon, connect, flush } = await started(`${storeOf('16MB')}
    bridges.nng.push.p { enable = true, push_url = "inproc://p", queue { max_size = 1GB, overflow = drop_oldest }
      forwards = [{ local_topic = picture, qos = 1 }] }`);
  for (let i = 0; i < 100; i++) await abandon(`device-${i}`, 'firmware');
  const server = await connect('server', false);
  for (let i = 0; i < count; i++) await server.publish('picture', PICTURE).then(flush);
  for (let i = 0; i < 5; i++) await server.publish('firmware', PICTURE).then(flush);
  await rig.pass(10);
  expect(rig.site.gateway.broker.client('device-99')?.queued).toBe(5);
  expect(await rig.ctl('status')).not.toContain('absent');
});

test('a reading that a blocking uplink refuses at its share of the store becomes no job', async () => {
  const { rig, connect, flush } = await started(`${storeOf('4MB')}, ${WORK}
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${await freePort()}", queue.overflow = block
      forwards = [{ local_topic = "+", qos = 1 }] }`);
  const device = await connect('device', false);
  await device.publish('picture', PICTURE.repeat(10)).then(flush);
  const answers: string[] = [];
  for (let i = 0; i < 40; i++) answers.push(await device.publish('reading', PICTURE).finally(flush));
  const accepted = answers.filter((answer) => !answer.includes('151')).length;
  expect([accepted < 40, rig.site.gateway.broker.queues.find('nng:req:w')?.depth]).toEqual([true, accepted]);
});

describe.for(['native', 'aedes'])('a lower max_session_expiry, with the %s engine,', (engine) => {
  const confOf = (limit: string) => `broker.engine = ${engine}, mqtt.max_session_expiry = ${limit}`;

  test.for(['7d', '0'])('ends absent sessions within it, counted from the change (from %s)', async (before) => {
    const { rig, has } = await started(confOf(before));
    const wire = rig.site.wire(undefined, undefined, 4);
    await wire.connect('old', null, true);
    await wire.subscribe('#');
    await wire.end();
    await rig.clock.advanceAsync(3_600_000);
    const result = await rig.site.reload(rig.withBase(confOf('10m')), { dryRun: true });
    expect(result.ok && result.report?.warnings).toContain(
      'the absent sessions of client "old" would end sooner, within 600 s',
    );
    await rig.reload(confOf('10m'));
    await rig.clock.advanceAsync(599_000);
    expect(has('old')).toBe(true);
    await rig.clock.advanceAsync(62_000);
    expect(has('old')).toBe(false);
  });
});

describe('a lower max_session_expiry', () => {
  const confOf = (limit: string) => `${storeOf('8MB')}, mqtt.max_session_expiry = ${limit}`;

  test('counts from the first start that has it', async () => {
    const { rig, abandon, has } = await started(confOf('7d'));
    await abandon('old');
    await rig.clock.advanceAsync(3_600_000);
    for (const isThere of [true, true, false]) {
      await rig.site.start(rig.withBase(confOf('10m')));
      await rig.clock.advanceAsync(240_000);
      expect(has('old')).toBe(isThere);
    }
  });

  test('that is taken back in time costs nothing, also after a restart', async () => {
    const { rig, abandon, has } = await started(confOf('7d'));
    await abandon('old');
    for (const limit of ['1m', '7d']) await rig.reload(confOf(limit));
    await rig.site.start();
    await rig.clock.advanceAsync(3_600_000);
    expect(has('old')).toBe(true);
  });

  test('that a restart takes back in time costs nothing, and counts from the start if it returns', async () => {
    const { rig, abandon, has } = await started(confOf('7d'));
    await abandon('old');
    for (const limit of ['1m', '7d', '1m']) {
      await rig.site.start(rig.withBase(confOf(limit)));
      await rig.clock.advanceAsync(limit === '1m' ? 50_000 : 3_600_000);
      expect(has('old')).toBe(true);
    }
    await rig.clock.advanceAsync(11_000);
    expect(has('old')).toBe(false);
  });

  test.for([
    ['7d', '1m', false],
    ['0', '1m', false],
    ['7d', '7d', true],
  ] as const)('applies to a connected client once it leaves (%s, 1m, %s)', async ([before, after, stays]) => {
    const { rig, has } = await started(confOf(before));
    const wire = rig.site.wire(undefined, undefined, 4);
    await wire.connect('here', null, true);
    await rig.reload(confOf('1m'));
    await rig.clock.advanceAsync(120_000);
    await wire.end();
    await until(() => rig.site.gateway.broker.client('here')?.connected === false);
    await rig.site.start(rig.withBase(confOf(after)));
    await rig.clock.advanceAsync(50_000);
    expect(has('here')).toBe(true);
    await rig.clock.advanceAsync(11_000);
    expect(has('here')).toBe(stays);
  });
});
