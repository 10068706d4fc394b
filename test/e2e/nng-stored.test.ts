// A push or pair without `qos` or `spool` keeps acknowledged messages in the store's spare room.
import { afterAll, expect, onTestFinished, test } from 'vitest';
import type { Hold } from '../../src/core/mqtt/message.ts';
import type { Admitted } from '../../src/core/mqtt/outcome.ts';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { Site } from '../gateway/site.ts';
import { TestClient } from '../harness/client.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { canMount, TestDisk } from '../harness/mounts.ts';
import { HELLO } from '../harness/raw-sp.ts';
import { until, untilCount } from '../harness/wait.ts';
import { publishAll } from '../search/defaults/sources.ts';
import { Puller } from '../search/main-job/puller.ts';

const program = await gatewayProgram();
afterAll(() => program.remove());

const PEERS = { push: 'pull0', pair: 'pair0' } as const;
type BridgeType = keyof typeof PEERS;

const numbers = (count: number, first = 0): string[] => Array.from({ length: count }, (_, i) => `${first + i}`);

function confOf(type: BridgeType, more = ''): string {
  return `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db", ${more}
    bridges.nng.${type}.w { enable = true, ${type}_url = "ipc://{dir}/w"
      forwards = [{ local_topic = "in/#", frame = payload }] }`;
}

/** Returns the frames so far, without their padding. */
async function worker(type: BridgeType, folder: string): Promise<string[]> {
  const socket = await dial(PEERS[type], `ipc://${folder}/w`);
  onTestFinished(() => socket.close({ timeoutMs: 0 }));
  const got: string[] = [];
  void (async () => {
    for await (const frame of socket) got.push(`${frame}`.trim());
  })();
  return got;
}

async function started(conf: string): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf);
  return site;
}

async function fillStore({ gateway: { broker } }: Site): Promise<void> {
  const filler = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
  for (let i = 0; broker.journal.accepting; i++) {
    filler.publish(`kept/${i}`, Buffer.alloc(100_000), 0, 100_000, 1, true);
    await new Promise<void>((resolve) => broker.journal.whenDurable(resolve));
  }
}

async function hungPuller(site: Site): Promise<Puller> {
  const puller = new Puller(`${site.folder}/w`);
  onTestFinished(() => puller.close());
  puller.dial();
  await until(() => puller.isConnected && site.gateway.bridges.list()[0].peers.length === 1);
  await publishAll(site.gateway.bound[0].port, 'in/a', ['0']);
  await until(() => puller.got.length === 1 && site.gateway.bridges.list()[0].waiting?.spooled === 0);
  puller.pace = 'hung';
  return puller;
}

test.for([
  ['push', 'stop'],
  ['push', 'kill'],
  ['pair', 'stop'],
  ['pair', 'kill'],
] as const)('the worker of a %s that is away during a %s gets all messages', async ([type, end]) => {
  const gateway = new KillGateway(program, confOf(type));
  onTestFinished(() => gateway.remove());
  await gateway.start();
  await publishAll(gateway.port, 'in/a', numbers(100));
  await gateway[end]();
  await gateway.start();
  const got = await worker(type, gateway.folder);
  await publishAll(gateway.port, 'in/a', numbers(10, 100));
  await untilCount(() => got.length, 110);
  expect(got).toEqual(numbers(110));
});

test('once the worker has caught up, a kill repeats nothing behind a newer message', async () => {
  const gateway = new KillGateway(program, confOf('push'));
  onTestFinished(() => gateway.remove());
  await gateway.start();
  await publishAll(gateway.port, 'in/a', numbers(100));
  const got = await worker('push', gateway.folder);
  await untilCount(() => got.length, 100);
  await publishAll(gateway.port, 'in/a', ['100']);
  await untilCount(() => got.length, 101);
  await gateway.kill();
  await gateway.start();
  await publishAll(gateway.port, 'in/a', ['101']);
  await until(() => got.includes('101'));
  expect(got.at(-2)).toBe('100');
});

test.for(['push', 'pair'] as const)(
  'a process that hangs and is killed gets all 3,000 readings of a %s',
  async (type) => {
    const site = await started(confOf(type));
    const puller = new Puller(`${site.folder}/w`, type === 'push' ? HELLO.pull : HELLO.pair0);
    onTestFinished(() => puller.close());
    puller.dial();
    await until(() => puller.isConnected);
    await publishAll(site.gateway.bound[0].port, 'in/a', ['0']);
    await until(() => puller.got.length === 1 && site.gateway.bridges.list()[0].waiting?.spooled === 0);
    puller.pace = 'hung';
    await publishAll(site.gateway.bound[0].port, 'in/a', numbers(3000, 1));
    puller.kill();
    puller.pace = 'quick';
    await until(() => puller.got.at(-1) === 3000);
    expect(puller.got.map(String)).toEqual(numbers(3001));
  },
);

test('a stop logs how many messages it discards from the backlog, before and behind the stored ones', async () => {
  const site = await started(confOf('push'));
  const device = site.gateway.broker.attach({
    clientId: 'c',
    username: null,
    kind: 'api',
    bridge: null,
    trusted: true,
  });
  for (const qos of [0, 0, 1, 0, 0, 0] as const) device.publish('in/a', Buffer.from('x'), 0, 1, qos, false);
  await site.stop();
  expect(site.logged.filter(({ id }) => id === 'QUE-DISCARDED').map(({ fields }) => fields)).toEqual([
    { queue: 'nng:push:w', messages: 2 },
    { queue: 'nng:push:w', messages: 3 },
  ]);
});

test.skipIf(!canMount()).for(['push', 'pair'] as const)(
  'on a full disk, a %s acknowledges nothing for an absent process that a restart would lose (needs root)',
  async (type) => {
    const disk = new TestDisk(32);
    const site = await started(confOf(type).replace('{dir}/t.db', `${disk.folder}/t.db`));
    onTestFinished(() => site.stop().then(() => disk.remove()));
    disk.fill();
    const attach = () =>
      site.gateway.broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
    attach().publish('kept', Buffer.from('x'), 0, 1, 1, true);
    await until(() => site.gateway.broker.journal.diskFault);
    const device = attach();
    const holds = numbers(200).map(
      (text) => (device.publish('in/a', Buffer.from(text), 0, text.length, 1, false) as Admitted).hold,
    );
    disk.restore();
    await until(() => site.gateway.broker.journal.accepting);
    expect(holds.filter((hold) => hold?.open !== true)).toEqual([]);
    await site.stop();
    expect(holds.filter((hold) => hold?.outcome === 0)).toEqual([]);
  },
);

test.for([
  ['push', 0],
  ['push', 5],
  ['pair', 0],
  ['pair', 5],
] as const)('at max_size, a %s with %i stored messages refuses nobody and holds nobody up', async ([type, stored]) => {
  const site = await started(confOf(type, 'persistence.max_size = 4MB,'));
  const { bound, broker } = site.gateway;
  if (stored > 0) await publishAll(bound[0].port, 'in/a', numbers(stored));
  await fillStore(site);
  await publishAll(bound[0].port, 'in/a', numbers(20, stored));
  const got = await worker(type, site.folder);
  const pictures = numbers(15, stored + 20).map((text) => text.padEnd(50_000));
  await publishAll(bound[0].port, 'in/a', pictures);
  await untilCount(() => got.length, stored + 35);
  expect([got, broker.journal.accepting]).toEqual([numbers(stored + 35), false]);
});

test.skipIf(!canMount())(
  'on a full disk, a push acknowledges a message only once it is read (needs root)',
  async () => {
    const disk = new TestDisk(32);
    const site = await started(confOf('push').replace('{dir}/t.db', `${disk.folder}/t.db`));
    onTestFinished(() => site.stop().then(() => disk.remove()));
    const { broker, bridges } = site.gateway;
    const puller = await hungPuller(site);
    disk.fill();
    const device = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
    device.publish('kept', Buffer.from('x'), 0, 1, 1, true);
    await until(() => broker.journal.diskFault);
    // So many that they no longer pass through memory as stored ones.
    const holds = numbers(100, 1).map(
      (text) => (device.publish('in/a', Buffer.from(text.padEnd(100_000)), 0, 100_000, 1, false) as Admitted).hold,
    );
    await until(() => !broker.queues.find('nng:push:w')?.accepting && bridges.list()[0].peers[0].messagesSent > 1);
    const isAcknowledged = (hold: Hold | null): boolean => hold === null || (!hold.open && hold.outcome === 0);
    const early: number[] = [];
    for (const [i, hold] of holds.entries())
      hold?.whenDone(() => {
        // Frames that the process is just reading are not in `got` yet.
        setImmediate(() => isAcknowledged(hold) && puller.got.length < i + 2 && early.push(i));
      });
    expect(holds.filter(isAcknowledged)).toEqual([]);
    puller.pace = 'quick';
    await until(() => puller.got.length === 101 && holds.every(isAcknowledged));
    expect(early).toEqual([]);
  },
);

test.for([
  ['in its socket', 2000, 100],
  ['in its socket and the backlog', 300, 7000],
] as const)('at max_size, a stop names all that a hung process loses %s', async ([, count, bytes]) => {
  const site = await started(confOf('push', 'persistence.max_size = 4MB,'));
  const puller = await hungPuller(site);
  await fillStore(site);
  const device = new TestClient(site.gateway.bound[0].port);
  await device.connect('device');
  for (const text of numbers(count, 1)) await device.publish('in/a', text.padEnd(bytes));
  await site.gateway.stop(100);
  puller.pace = 'quick';
  await until(() => !puller.isConnected);
  const lines = site.logged.filter(({ id }) => id === 'QUE-DISCARDED' || id === 'NNG-DROPPED');
  const named = lines.reduce((sum, { fields }) => sum + Number(fields?.messages), 0);
  expect([named > 0, named]).toEqual([true, count + 1 - puller.got.length]);
});

test.for(['', 'bridges.nng.push.w.spool = 1GB'])(
  'a worker that returns to a backlog gets all live frames of QoS 0 too (%s)',
  async (more) => {
    const site = await started(confOf('push', `${more}${more && ','} bridges.nng.push.w.send_buffer = 64KB`));
    const { bound, broker, bridges } = site.gateway;
    await publishAll(
      bound[0].port,
      'in/a',
      numbers(2000).map((text) => text.padEnd(1000)),
    );
    const puller = new Puller(`${site.folder}/w`);
    onTestFinished(() => puller.close());
    puller.dial();
    await until(() => puller.isConnected && bridges.list()[0].peers.length === 1);
    puller.pace = 'hung';
    const camera = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
    for (const text of numbers(1000, 2000)) camera.publish('in/b', Buffer.from(text.padEnd(2000)), 0, 2000, 0, false);
    puller.pace = 'quick';
    await until(() => puller.got.at(-1) === 2999);
    expect(puller.got.map(String)).toEqual(numbers(3000));
  },
);

test('once its stored messages have left, a slow worker gets no more room for live frames', async () => {
  const site = await started(confOf('push', 'bridges.nng.push.w.send_buffer = 1MB'));
  const { bound, broker, bridges } = site.gateway;
  const camera = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
  const film = (count: number): void => {
    for (let i = 0; i < count; i++) camera.publish('in/b', Buffer.alloc(100_000, '1'), 0, 100_000, 0, false);
  };
  await publishAll(bound[0].port, 'in/a', ['0']);
  film(9);
  const puller = new Puller(`${site.folder}/w`);
  onTestFinished(() => puller.close());
  puller.dial();
  await until(() => puller.isConnected);
  puller.pace = 'slow';
  await until(() => bridges.list()[0].waiting?.spooled === 0);
  puller.pace = 'hung';
  film(100);
  expect(broker.queues.find('nng:push:w')?.bytes).toBeLessThan(3_000_000);
});

test('a second worker that joins leaves the pile behind the stored messages its room', async () => {
  const site = await started(confOf('push', 'bridges.nng.push.w.send_buffer = 64KB'));
  const { bound, broker, bridges, metrics } = site.gateway;
  const camera = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
  const film = (text: string): unknown => camera.publish('in/b', Buffer.from(text.padEnd(2000)), 0, 2000, 0, false);
  const pullers = [new Puller(`${site.folder}/w`), new Puller(`${site.folder}/w`)];
  const join = async (count: number): Promise<void> => {
    const puller = pullers[count - 1];
    onTestFinished(() => puller.close());
    puller.dial();
    await until(() => puller.isConnected && bridges.list()[0].peers.length === count);
    puller.pace = 'hung';
  };
  await publishAll(bound[0].port, 'in/a', ['0']);
  await join(1);
  numbers(3000, 1).forEach(film);
  pullers[0].pace = 'slow';
  await until(() => bridges.list()[0].waiting?.spooled === 0);
  pullers[0].pace = 'hung';
  await join(2);
  film('3001');
  expect(metrics.drops.count('overflow')).toBe(0);
  for (const puller of pullers) puller.pace = 'quick';
  await untilCount(() => pullers[0].got.length + pullers[1].got.length, 3002);
});

test('beyond its spare room it drops pictures and no alarms, and makes no device wait', async () => {
  const site = await started(confOf('push', 'persistence.max_size = 24MB'));
  const { bound, metrics } = site.gateway;
  const alarms = numbers(15).map((number) => `alarm ${number}`);
  const pictures = numbers(150);
  for (const [i, alarm] of alarms.entries()) {
    await publishAll(bound[0].port, 'in/alarm', [alarm]);
    const padded = pictures.slice(10 * i, 10 * i + 10).map((text) => text.padEnd(200_000));
    await publishAll(bound[0].port, 'in/camera', padded);
  }
  const got = await worker('push', site.folder);
  await until(() => got.includes('149'));
  const gotPictures = got.filter((text) => !alarms.includes(text));
  expect(got.filter((text) => alarms.includes(text))).toEqual(alarms);
  expect(gotPictures).toEqual(pictures.filter((text) => got.includes(text)));
  expect([gotPictures.slice(0, 25), gotPictures.slice(-15)]).toEqual([pictures.slice(0, 25), pictures.slice(-15)]);
  expect([gotPictures.length < 150, gotPictures.length + metrics.drops.count('overflow')]).toEqual([true, 150]);
});

test.concurrent.for([
  ['push', 'listen', 'qos = 1', 1],
  ['push', 'dial', 'qos = 1', 1],
  ['pair', 'listen', 'qos = 1', 1],
  ['pair', 'dial', 'qos = 0', 1],
  ['push', 'listen', '', 2],
] as const)(
  'through a reload and a restart, the hung process of a %s that may %s with "%s" gets each frame %i times',
  async ([type, mode, keys, times], { onTestFinished }) => {
    const site = new Site();
    const puller = new Puller(`${site.folder}/w`, type === 'push' ? HELLO.pull : HELLO.pair0);
    onTestFinished(() => site.remove().then(() => puller.close()));
    const conf = (more: string): string =>
      confOf(type, `bridges.nng.${type}.w { mode = ${mode}, ${more} }`).replace(
        'frame = payload',
        `frame = payload, ${keys}`,
      );
    const isUp = (): boolean => site.gateway.bridges.list()[0].peers.length > 0;
    await (mode === 'dial' ? puller.listen() : puller.dial());
    await site.start(conf(''));
    await until(() => puller.isConnected && isUp());
    await publishAll(site.gateway.bound[0].port, 'in/a', ['0']);
    await until(() => puller.got.length === 1 && site.gateway.bridges.list()[0].waiting?.spooled === 0);
    puller.pace = 'hung';
    await publishAll(site.gateway.bound[0].port, 'in/a', numbers(20, 1));
    await site.reload(conf('recv_max_size = 2MB'));
    puller.pace = 'quick';
    await until(isUp);
    await publishAll(site.gateway.bound[0].port, 'in/a', ['21']);
    await until(() => puller.got.includes(21) && site.gateway.bridges.list()[0].waiting?.spooled === 0);
    puller.pace = 'hung';
    await publishAll(site.gateway.bound[0].port, 'in/a', numbers(20, 22));
    await site.start();
    puller.pace = 'quick';
    await until(isUp);
    await publishAll(site.gateway.bound[0].port, 'in/a', ['42']);
    await until(() => puller.got.includes(42));
    const timesOf = (number: number): number => puller.got.filter((one) => one === number).length;
    expect([timesOf(10), timesOf(30)]).toEqual([times, times]);
  },
);

test.for([
  ['the process of a push that returns to no stored message', 'push', '', 0],
  ['a subscriber that returns to a spool', 'pub', 'spool = 1MB, replay_rate = 1', 1],
] as const)('%s gets no more room for live frames', async ([, type, keys, qos]) => {
  const site = await started(`listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db"
    bridges.nng.${type}.w { enable = true, ${type}_url = "ipc://{dir}/w", send_buffer = 1MB, ${keys}
      forwards = [{ local_topic = "in/#", frame = payload }] }`);
  const { broker, bridges } = site.gateway;
  const camera = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
  const film = (count: number, at: 0 | 1): void => {
    for (let i = 0; i < count; i++) camera.publish('in/b', Buffer.alloc(100_000, '1'), 0, 100_000, at, false);
  };
  film(8, qos);
  const puller = new Puller(`${site.folder}/w`, type === 'push' ? HELLO.pull : HELLO.sub);
  onTestFinished(() => puller.close());
  puller.dial();
  await until(() => puller.isConnected && bridges.list()[0].peers.length === 1);
  puller.pace = 'hung';
  film(100, 0);
  expect(broker.queues.find(`nng:${type}:w`)?.bytes).toBeLessThan(4_000_000);
});
