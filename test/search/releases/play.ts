// Plays a scene on one build, in a process of its own and over real sockets. The receiver reads only where the scene
// says so, and marks tell how far the gateway has got, so that the speed of the machine decides as little as possible.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { threadCpuMs } from '../../harness/thread-time.ts';
import { poll, until } from '../../harness/wait.ts';
import { MqttPeer, type Peer, SpPeer } from './peers.ts';
import { configurationOf, type Scene, type Stream } from './scene.ts';

export interface Outcome {
  /** By number, which rises in the order of publishing. */
  readonly sent: readonly { readonly stream: string; readonly publisher: number }[];
  readonly received: readonly number[];
}

const STUCK_MS = 60_000;
/** A gateway that works less than this is taken to hold a publisher back until the receiver reads. */
const BLOCKED = { withinMs: 10_000, cpuMs: 200 };
const QUIET_MS = 150;

/** Whether it comes true in time. */
export function happens(done: () => boolean, limitMs = STUCK_MS): Promise<boolean> {
  return poll(done, { patienceMs: limitMs, everyMs: 4 });
}

export function payloadOf(number: number, bytes = 4): Buffer {
  const payload = Buffer.allocUnsafe(bytes).fill(0);
  payload.writeInt32BE(number, bytes - 4);
  return payload;
}

class Stage {
  readonly sent: Outcome['sent'][number][] = [];
  readonly gateway: KillGateway;
  private readonly scene: Scene;
  private readonly server = createServer((socket) => {
    const { receiver, tcp = false } = this.scene;
    this.receivers.push(receiver === 'uplink' ? new MqttPeer(socket) : new SpPeer(socket, tcp));
  });
  /** One for each connection. */
  private readonly receivers: Peer[] = [];
  private readonly publishers = new Map<number, Peer>();
  private witness: MqttPeer | null = null;
  /** Marks have negative numbers. */
  private mark = 0;
  private port = 0;

  constructor(program: Program, scene: Scene) {
    this.scene = scene;
    this.gateway = new KillGateway(program, '', { env: { NODE_EXTRA_CA_CERTS: undefined } });
  }

  get received(): number[] {
    return this.receivers.flatMap(({ numbers }) => numbers).filter((number) => number >= 0);
  }

  async play(): Promise<void> {
    const { scene, gateway } = this;
    await this.start();
    const [receiver] = this.receivers;
    receiver.allow(0);
    for (const step of scene.steps) {
      if ('burst' in step) await this.publish(step.burst);
      else if ('reload' in step) await gateway.reload(configurationOf(scene, this.port, step.reload));
      else await this.read(receiver, step.read);
    }
    const stopped = scene.stop && gateway.stop();
    if (scene.stop) await (scene.stop === 'sleeps' ? stopped : pause(300));
    receiver.allow(Number.POSITIVE_INFINITY);
    await stopped;
    if (scene.stop) await happens(() => this.receivers.every(({ socket }) => socket.destroyed));
    else await this.drain(() => new Set(this.received).size === this.sent.length);
  }

  async close(): Promise<void> {
    for (const peer of [...this.receivers, ...this.publishers.values(), this.witness]) peer?.socket.destroy();
    this.server.close();
    await this.gateway.remove();
  }

  private async start(): Promise<void> {
    const { scene, gateway, server } = this;
    const tcp = scene.tcp === true || scene.receiver === 'uplink';
    await once(tcp ? server.listen(0, '127.0.0.1') : server.listen(`${gateway.folder}/out`), 'listening');
    if (tcp) this.port = (server.address() as AddressInfo).port;
    gateway.conf = configurationOf(scene, this.port);
    await gateway.start();
    const witness = this.client().connect('witness', false, 'mark');
    this.witness = witness;
    if (scene.receiver === 'subscriber') this.receivers.push(this.client().connect('out', scene.stored, '+/+/#'));
    await until(() => witness.subscribed && this.receivers.length > 0);
    await this.drain(() => false);
    if (scene.process !== true) return;
    const source = new SpPeer(connect(`${gateway.folder}/in`), false);
    this.publishers.set(0, source);
    await until(() => source.protocol > 0);
  }

  /** Gives up only after silence, so that a busy machine reads as much as a quiet one. */
  private async read(receiver: Peer, bytes: number): Promise<void> {
    const isDone = (): boolean => receiver.sated || this.received.length >= this.sent.length;
    receiver.allow(bytes);
    for (let before = -1; !isDone() && receiver.readBytes > before; ) {
      before = receiver.readBytes;
      await happens(() => receiver.readBytes > before, 2000);
    }
    receiver.allow(0);
  }

  private client(): MqttPeer {
    return new MqttPeer(connect(this.gateway.port, '127.0.0.1'));
  }

  private publisher(index: number): Peer {
    const peer = this.publishers.get(index) ?? this.client().connect(`device${index}`);
    this.publishers.set(index, peer);
    return peer;
  }

  private async publish(streams: readonly Stream[]): Promise<void> {
    const all = streams.flatMap((stream) => Array.from({ length: stream.count }, (_, i) => ({ stream, i })));
    const writes = new Map<Peer, Buffer[]>();
    for (const { stream, i } of all.sort((a, b) => a.i / a.stream.count - b.i / b.stream.count)) {
      const { name, bytes, topics = 1, qos = 0, from = 0, publishers = 1 } = stream;
      const publisher = from + (i % publishers);
      const peer = this.publisher(publisher);
      const number = this.sent.push({ stream: name, publisher }) - 1;
      if (!writes.has(peer)) writes.set(peer, []);
      const level = topics > stream.count ? number : i % topics;
      writes.get(peer)?.push(peer.encode(`t/${name}/${level}`, payloadOf(number, bytes), qos));
    }
    // A worker at a stop, and a receiver that sleeps through it, get only the first messages. No race may pick those.
    const { stop, receiver } = this.scene;
    if (stop === 'sleeps' || (stop && receiver === 'work')) for (const one of writes) await this.write([one]);
    else await this.write([...writes]);
  }

  private async write(writes: readonly [Peer, Buffer[]][]): Promise<void> {
    const { numbers } = this.witness as MqttPeer;
    const marks = numbers.length + writes.length;
    for (const [peer, packets] of writes)
      peer.socket.write(Buffer.concat([...packets, peer.encode('mark', payloadOf(-1), 0)]));
    for (let waitedMs = 0; waitedMs < STUCK_MS; waitedMs += BLOCKED.withinMs) {
      const usedMs = threadCpuMs(this.gateway.pid);
      if (await happens(() => numbers.length >= marks, BLOCKED.withinMs)) return;
      if (threadCpuMs(this.gateway.pid) - usedMs < BLOCKED.cpuMs) break;
    }
    this.receivers[0].allow(Number.POSITIVE_INFINITY);
    if (!(await happens(() => numbers.length >= marks))) throw new Error(`a publisher is stuck: ${this.gateway.log}`);
  }

  /** Ends when a mark of each QoS has followed all that waited. Marks go only into silence, and may be dropped. */
  private async drain(complete: () => boolean): Promise<void> {
    const witness = this.witness as MqttPeer;
    const readBytes = (): number => this.receivers.reduce((sum, peer) => sum + peer.readBytes, 0);
    const marks = [--this.mark, --this.mark];
    const arrived = (): boolean => marks.every((mark) => this.receivers.at(-1)?.numbers.includes(mark));
    for (let quietMs = 0, before = readBytes(); quietMs < STUCK_MS; before = readBytes()) {
      await pause(QUIET_MS);
      if (complete()) return;
      if (readBytes() > before) continue;
      if (arrived()) return;
      quietMs += QUIET_MS;
      for (const qos of [0, 1] as const) witness.socket.write(witness.encode('end/mark', payloadOf(marks[qos]), qos));
    }
    throw new Error(`the receiver is stuck: ${this.gateway.log}`);
  }
}

export async function play(program: Program, scene: Scene): Promise<Outcome> {
  const stage = new Stage(program, scene);
  try {
    await stage.play();
    return { sent: stage.sent, received: stage.received };
  } finally {
    await stage.close();
  }
}
