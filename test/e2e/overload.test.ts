// Cameras flood each kind of receiver while it reads nothing, beside a sensor with small messages. Priorities,
// `conflate`, QoS, sizes and the store are drawn. Buffers are reused meanwhile, so every byte is compared.
import { readdirSync, statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync, type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { FlappyLink } from '../harness/flappy-link.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { drawPicture, framesOf, type Picture } from '../harness/pictures.ts';
import { Random } from '../harness/random.ts';
import { HELLO, RawSp } from '../harness/raw-sp.ts';

const MB = 1 << 20;
const CAMERAS = 4;
const ROUNDS = 28;
const SEED = Number(process.env.SEED ?? 1);
const LISTENER = 'listeners.tcp.bind = "127.0.0.1:0", mqtt.max_packet_size = 8MB\n';

/** A receiver that reads nothing until resume(). */
interface Stalled {
  resume(): void;
  payloads(): Buffer[];
}

interface Setup {
  readonly conf: string;
  attach(gateway: TestGateway): Promise<Stalled>;
}

/** @param rules those for pictures and for small messages, each with the keys that it is given */
type Kind = (dir: string, rules: (camera: string, small: string) => string) => Setup | Promise<Setup>;

async function client(port: number): Promise<MqttClient> {
  const made = await connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0, keepalive: 0 });
  onTestFinished(() => made.endAsync(true));
  return made.on('error', () => {});
}

async function subscriber(port: number): Promise<{ made: MqttClient; payloads: () => Buffer[] }> {
  const payloads: Buffer[] = [];
  const made = await client(port);
  await made.on('message', (_, payload) => payloads.push(payload)).subscribeAsync(['cam/#', 'small/#'], { qos: 1 });
  return { made, payloads: () => payloads };
}

async function spPeer({ gateway }: TestGateway, path: string, hello: string): Promise<RawSp> {
  const count = (): number => gateway.bridges.list()[0].peers.length;
  const before = count();
  const peer = new RawSp(path);
  onTestFinished(() => peer.destroy());
  peer.write(hello);
  await peer.take(hello.length / 2);
  await expect.poll(count).toBe(before + 1);
  return peer;
}

function sending(type: 'pub' | 'push', keys: string, withQuickPeer = false): Kind {
  const hello = type === 'pub' ? HELLO.sub : HELLO.pull;
  return (dir, rules) => ({
    conf: `bridges.nng.${type}.out { enable = true, ${type}_url = "ipc://${dir}/out", ${keys}
      forwards = ${rules('frame = payload', 'frame = payload, qos = 1')} }`,
    async attach(gateway) {
      const peer = await spPeer(gateway, `${dir}/out`, hello);
      peer.socket.pause();
      if (withQuickPeer) (await spPeer(gateway, `${dir}/out`, hello)).socket.removeAllListeners('data').resume();
      return { resume: () => peer.socket.resume(), payloads: () => framesOf(peer) };
    },
  });
}

const worker: Kind = (dir, rules) => ({
  conf: `bridges.nng.req.out { enable = true, req_url = "ipc://${dir}/out", work = ${rules('', '')} }`,
  async attach(gateway) {
    const peer = await spPeer(gateway, `${dir}/out`, HELLO.rep);
    let answered = 0;
    const answer = (): void => {
      for (const frame of framesOf(peer).slice(answered)) {
        peer.write(`01 0000000000000004 ${frame.toString('hex', 0, 4)}`);
        answered++;
      }
    };
    return {
      resume: () => peer.socket.on('data', answer).emit('data', Buffer.alloc(0)),
      payloads: () => framesOf(peer).map((frame) => frame.subarray(4)),
    };
  },
});

function uplink(keys: string): Kind {
  return async (_, rules) => {
    const hub = await testGateway(
      `${LISTENER}persistence.enable = false, topics.unpack = ["batch"], mqtt.max_client_write_buffer = 128MB`,
    );
    const line = new FlappyLink(hub.port);
    onTestFinished(() => hub.stop().then(() => line.stop()));
    const { payloads } = await subscriber(hub.port);
    return {
      conf: `bridges.mqtt.out { server = "mqtt-tcp://127.0.0.1:${await line.start()}", keepalive = 600s, ${keys}
        forwards = ${rules('', '')} }`,
      async attach({ gateway }) {
        await expect.poll(() => gateway.bridges.list()[0].state).toBe('connected');
        line.hold(true);
        return { resume: () => line.hold(false), payloads };
      },
    };
  };
}

const session: Kind = () => ({
  conf: '',
  async attach({ port }) {
    const { made, payloads } = await subscriber(port);
    made.stream.pause();
    return { resume: () => made.stream.resume(), payloads };
  },
});

/** Work and batches keep every picture unless it is conflated, and a session has no rules. */
const KINDS: Record<string, readonly [Kind, readonly boolean[]]> = {
  pub: [sending('pub', ''), [false, true]],
  'pub with a spool': [sending('pub', 'spool = 8MB'), [false, true]],
  'pub with a spool and a quick peer': [sending('pub', 'spool = 8MB', true), [false, true]],
  'pub that blocks': [sending('pub', 'overflow = block'), [false, true]],
  push: [sending('push', ''), [false, true]],
  'push that drops': [sending('push', 'overflow = drop_oldest'), [false, true]],
  work: [worker, [true]],
  uplink: [uplink('proto_ver = 4'), [false, true]],
  'uplink with batches': [uplink('proto_ver = 5, batch { topic = "batch", max_delay = 0 }'), [true]],
  session: [session, [false]],
};

const CASES = Object.entries(KINDS).flatMap(([name, [, modes]]) =>
  modes.flatMap((conflate) => [0, 9].map((priority) => ({ name, conflate, priority }))),
);

function writtenBytes(dir: string): number {
  const files = readdirSync(dir).filter((name) => name.startsWith('t.db'));
  return files.reduce((sum, name) => sum + statSync(`${dir}/${name}`).size, 0);
}

test.each(CASES)('$name, conflate $conflate, priority $priority', async (one) => {
  const { name, conflate, priority } = one;
  const random = new Random(SEED * 1000 + CASES.indexOf(one));
  const dir = tempFolder({});
  const setup = await KINDS[name][0](
    dir,
    (camera, small) => `[{ local_topic = "cam/#", conflate = ${conflate}, ${camera} },
      { local_topic = "small/#", priority = ${priority}, ${small} }]`,
  );
  const store = `persistence { enable = ${random.below(3) > 0}, path = "${dir}/t.db" }\n`;
  const made = await testGateway(LISTENER + store + setup.conf);
  onTestFinished(() => made.stop());
  const { metrics } = made.gateway;
  const receiver = await setup.attach(made);
  const [camera, sensor] = [await client(made.port), await client(made.port)];

  const sent: Picture[] = [];
  const publish = (from: MqttClient, picture: Picture, qos: 0 | 1 | 2): void => {
    sent.push(picture);
    from.publish(picture.topic, picture.bytes, { qos });
  };
  const cameraQos = conflate ? random.pick([0, 1, 2] as const) : 0;
  const playRound = async (round: number): Promise<void> => {
    for (let i = 0; i < CAMERAS; i++) publish(camera, drawPicture(random, sent.length, `cam/${i}`), cameraQos);
    const bytes = random.bytes(4 + random.below(200));
    bytes.writeUInt32BE(sent.length);
    // For a session, QoS 0 may pass a message that waits for an acknowledgement.
    const qos = name === 'session' ? Number(round > ROUNDS - 4) : random.below(2);
    publish(sensor, { topic: `small/${random.below(2)}`, bytes }, qos as 0 | 1);
    await expect.poll(() => metrics.value('tidegate_publish_received_total'), { interval: 1 }).toBe(sent.length);
  };
  for (let round = 0; round < ROUNDS; round++) await playRound(round);
  const heldBytes = (kind: string): number => metrics.value('tidegate_memory_counted_bytes', { kind }) ?? Number.NaN;
  // An uplink keeps a burst whole for some round trips, whatever they take on this machine. So the flood goes on.
  if (name === 'uplink' && !conflate) {
    while (metrics.drops.lost === 0) await sleep(500).then(() => playRound(0));
    for (let left = ROUNDS / 4; left > 0; left--) await playRound(0);
  }
  for (let left = 3; left > 0; left--) {
    await playRound(ROUNDS);
    // The bound is for the stalled receiver, so a quick peer's share must first have been read and confirmed.
    if (name.includes('quick'))
      await expect
        .poll(() => made.gateway.bridges.list()[0])
        .toMatchObject({ peers: [{}, { queuedBytes: 0 }], waiting: { frames: 0, spooled: 0 } });
    expect(heldBytes('unsent') + heldBytes('queued')).toBeLessThan(16 * MB);
  }
  if (name !== 'session')
    await expect
      .poll(() => made.gateway.bridges.list()[0].dropping?.map(({ topic }) => topic.slice(0, 4)))
      .toEqual(new Array(CAMERAS).fill('cam/'));

  receiver.resume();
  const dropped = (): number => (conflate ? metrics.drops.count('conflated') : metrics.drops.lost);
  const numbers = (): number[] => receiver.payloads().map((payload) => payload.readUInt32BE());
  // The drops of a second peer count too.
  if (name.includes('quick')) await expect.poll(() => made.gateway.bridges.list()[0].peers[0].queuedBytes).toBe(0);
  if (name.includes('quick'))
    await expect.poll(() => numbers().length).toBe(made.gateway.bridges.list()[0].peers[0].messagesSent);
  else await expect.poll(() => numbers().length + dropped()).toBe(sent.length);
  const arrived = numbers();
  expect(dropped()).toBeGreaterThan(0);
  expect(receiver.payloads().filter((payload, i) => !payload.equals(sent[arrived[i]].bytes))).toHaveLength(0);
  for (const topic of new Set(sent.map((message) => message.topic))) {
    const due = sent.flatMap((message, i) => (message.topic === topic ? i : []));
    const got = arrived.filter((number) => sent[number].topic === topic);
    expect(got, topic).toEqual(topic.startsWith('small') ? due : due.filter((number) => got.includes(number)));
    if (conflate) expect(got.at(-1), topic).toBe(due.at(-1));
  }
  expect(writtenBytes(dir)).toBeLessThan(2 * MB);
  if (conflate) expect(metrics.drops.lost).toBe(0);
  if (conflate) expect(made.messages.filter(({ level, id }) => level === 'warn' && id.includes('DROPPED'))).toEqual([]);
  await expect.poll(() => heldBytes('unsent') + heldBytes('queued')).toBeLessThan(MB);
});
