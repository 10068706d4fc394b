// Large messages are not copied, and their buffers are reused (src/core/base/bytes/shared-bytes.ts). Whatever still
// refers to a picture must find it unchanged after many others have come, over MQTT and over SP.
import { setTimeout as pause } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SharedBytes } from '../../src/core/base/bytes/shared-bytes.ts';
import { Message } from '../../src/core/mqtt/message.ts';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { Cameras, drawPicture, framesOf, type Picture } from '../harness/pictures.ts';
import { freePort } from '../harness/port.ts';
import { Random } from '../harness/random.ts';
import { HELLO, RawSp } from '../harness/raw-sp.ts';

/** Each topic has one of these besides the quick receivers, so that none hides the fault of another. */
const USERS = ['slow', 'slowsp', 'queue', 'spool', 'retained', 'rule', 'recording', 'plugin'] as const;
/** A topic without any such user, and one with most of them. */
const TOPICS = [...USERS, 'quick', 'all'];
const PICTURES = 12 * TOPICS.length;
const PLUGIN = `export default { published: ({ topic, payload }) => {
  if (/^(plugin|all)\\//.test(topic)) globalThis.keptByPlugin.push(payload);
} };`;

type Receiver = (typeof USERS)[number] | 'quick' | 'quicksp';
type Arrivals = () => Buffer[] | Promise<Buffer[]>;

function configuration(dir: string, http: number, isStored: boolean): string {
  const sender = (name: string, filters: readonly string[], more = ''): string =>
    `${name} { enable = true, pub_url = "ipc://${dir}/${name}", send_buffer = 64MB, ${more}
      forwards = [${filters.map((filter) => `{ local_topic = "${filter}/#", frame = payload, qos = 1 }`)}] }`;
  const rules = TOPICS.map(
    (name) => `{ remote_topic = "${name}/", nng_delimiter = ":", qos = 1, retain = ${name === 'retained'} }`,
  );
  return `listeners.tcp.bind = "127.0.0.1:0", http_server.port = ${http}, plugins = ["${dir}/keeps.mjs"]
    persistence { enable = ${isStored}, path = "${dir}/t.db" }
    mqtt { max_client_write_buffer = 64MB, max_mqueue_bytes = 64MB }
    record { topics = ["recording/#", "all/#"], path = "${dir}/recorded.db" }
    rules.copy { from = ["rule/#", "all/#"], to = "copied/{topic}", payload = bytes, where = "size(payload) > 0" }
    bridges.nng.pull.in { enable = true, pull_url = "ipc://${dir}/in", subscription = [${rules}] }
    bridges.nng.pub {
      ${sender('quicksp', TOPICS)}
      ${sender('slowsp', ['slowsp', 'all'])}
      ${sender('spool', ['spool', 'all'], 'spool = 64MB')}
    }`;
}

async function subscriber({ port }: TestGateway, name: string, topics: readonly string[], qos: 0 | 1) {
  const payloads: Buffer[] = [];
  const options = { clientId: name, clean: name !== 'queue', reconnectPeriod: 0, keepalive: 0 };
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, options);
  onTestFinished(() => client.endAsync(true));
  client.on('message', (_, payload) => payloads.push(payload)).on('error', () => {});
  await client.subscribeAsync(
    topics.map((topic) => `${topic}/#`),
    { qos },
  );
  return { client, arrivals: () => payloads };
}

async function spPeer({ gateway }: TestGateway, dir: string, name: string) {
  const peer = new RawSp(`${dir}/${name}`);
  onTestFinished(() => peer.destroy());
  peer.write(HELLO.sub);
  await peer.take(HELLO.sub.length / 2);
  await expect.poll(() => gateway.bridges.get('pub', name)?.peers.length).toBe(1);
  return { socket: peer.socket, arrivals: () => framesOf(peer) };
}

async function recorded(http: number): Promise<Buffer[]> {
  const lines = (await (await fetch(`http://127.0.0.1:${http}/api/v4/recording/export`)).text()).match(/.+/g) ?? [];
  return lines
    .map((line) => JSON.parse(line))
    .map(({ payload, payload_base64: base64 }) => (base64 ? Buffer.from(base64, 'base64') : Buffer.from(payload)));
}

function isFor(receiver: Receiver, { topic }: Picture): boolean {
  if (receiver.startsWith('quick')) return true;
  return topic.startsWith(`${receiver}/`) || (topic.startsWith('all/') && receiver !== 'retained');
}

/** Sends the pictures, and names the receivers that get other bytes than were sent. */
async function wronged(seed: number, isStored: boolean): Promise<Receiver[]> {
  const [dir, http, random] = [tempFolder({ 'keeps.mjs': PLUGIN }), await freePort(), new Random(seed)];
  const keptByPlugin: Uint8Array[] = [];
  vi.stubGlobal('keptByPlugin', keptByPlugin);
  const gateway = await testGateway(configuration(dir, http, isStored), 30_000);
  onTestFinished(async () => {
    await gateway.stop();
    vi.unstubAllGlobals();
  });
  const quick = await subscriber(gateway, 'quick', TOPICS, 0);
  const rule = await subscriber(gateway, 'rule', ['copied'], 0);
  const slow = await subscriber(gateway, 'slow', ['slow', 'all'], 0);
  const queue = await subscriber(gateway, 'queue', ['queue', 'all'], 1);
  const [quicksp, slowsp] = [await spPeer(gateway, dir, 'quicksp'), await spPeer(gateway, dir, 'slowsp')];
  await queue.client.endAsync();
  for (const socket of [slow.client.stream, slowsp.socket]) socket.pause();

  // Each topic comes twice in a row, and so over both protocols.
  const pictures = Array.from({ length: PICTURES }, (_, i) =>
    drawPicture(random, i, `${TOPICS[(i >> 1) % TOPICS.length]}/${i}`),
  );
  const cameras = new Cameras(gateway.port, `${dir}/in`);
  onTestFinished(() => cameras.end());
  await cameras.send(pictures, random);
  await expect.poll(() => quick.arrivals().length).toBe(PICTURES);

  for (const socket of [slow.client.stream, slowsp.socket]) socket.resume();
  queue.client.reconnect();
  const arrivals: Record<Receiver, Arrivals> = {
    quick: quick.arrivals,
    quicksp: quicksp.arrivals,
    slow: slow.arrivals,
    slowsp: slowsp.arrivals,
    queue: queue.arrivals,
    spool: (await spPeer(gateway, dir, 'spool')).arrivals,
    retained: (await subscriber(gateway, 'retained', ['retained'], 1)).arrivals,
    rule: rule.arrivals,
    recording: () => recorded(http),
    plugin: () => keptByPlugin.map((payload) => Buffer.from(payload)),
  };
  const found: Receiver[] = [];
  for (const receiver of Object.keys(arrivals) as Receiver[]) {
    const due = pictures.filter((picture) => isFor(receiver, picture));
    await expect.poll(async () => (await arrivals[receiver]()).length, { message: receiver }).toBe(due.length);
    const got = (await arrivals[receiver]()).toSorted(Buffer.compare);
    if (!due.every(({ bytes }, i) => bytes.equals(got[i]))) found.push(receiver);
  }
  return found;
}

test.each([
  [1, false],
  [2, true],
  [3, false],
])('every byte arrives at every receiver: seed %i, with a store: %s', async (seed, isStored) => {
  expect(await wronged(seed, isStored)).toEqual([]);
});

test('a buffer that is given back while a socket holds it is found', async () => {
  const { handled } = SharedBytes.prototype;
  const early = vi.spyOn(SharedBytes.prototype, 'handled').mockImplementation(function (this: SharedBytes) {
    const { holders } = this;
    this.holders = 0;
    handled.call(this);
    this.holders = holders;
    this.keep();
  });
  onTestFinished(() => early.mockRestore());
  expect(await wronged(1, false)).toContain('slowsp');
});

test('a buffer that is given back while a queue refers to it is found', async () => {
  const forgetful = vi.spyOn(SharedBytes.prototype, 'keep').mockImplementation(() => {});
  onTestFinished(() => forgetful.mockRestore());
  // A waiting message is copied unless it fills its buffer, and which free buffer it gets depends on timing.
  const uncopied = vi.spyOn(Message.prototype, 'settle').mockImplementation(() => {});
  onTestFinished(() => uncopied.mockRestore());
  expect(await wronged(1, false)).toEqual(expect.arrayContaining(['queue', 'spool', 'retained']));
});

test.for([true, false])(
  'a worker that lags gets each picture whole, behind its topic (stored: %s)',
  async (isStored) => {
    const [dir, random] = [tempFolder(), new Random(3)];
    const gateway = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
    persistence { enable = ${isStored}, path = "${dir}/t.db" }
    bridges.nng.pull.in { enable = true, pull_url = "ipc://${dir}/in", subscription = [{ nng_delimiter = ":", qos = 1 }] }
    bridges.nng.req.w { enable = true, req_url = "ipc://${dir}/w", window = 8
      work = [{ local_topic = "cam/#", frame = topic, remote_topic = job, nng_delimiter = ":" }] }`);
    onTestFinished(() => gateway.stop());
    const got: Buffer[] = [];
    const worker = await dial('rep0', `ipc://${dir}/w`);
    onTestFinished(() => worker.close({ timeoutMs: 0 }));
    void worker.serve(async (job) => {
      got.push(Buffer.from(job));
      await pause(5);
      return '';
    });
    const pictures = Array.from({ length: 30 }, (_, i) => drawPicture(random, i, `cam/${i}`));
    const cameras = new Cameras(gateway.port, `${dir}/in`);
    onTestFinished(() => cameras.end());
    await cameras.send(pictures, random);
    await expect.poll(() => got.length).toBe(pictures.length);
    got.sort(Buffer.compare);
    expect(pictures.filter(({ bytes }, i) => !got[i].equals(Buffer.concat([Buffer.from('job:'), bytes])))).toEqual([]);
  },
);
