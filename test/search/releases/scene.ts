// What is played on each build: a receiver, its configuration, and the traffic that it is too slow for.
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { Random } from '../../harness/random.ts';

export const RECEIVERS = ['subscriber', 'pub', 'push', 'pair', 'work', 'uplink'] as const;

/** Messages of one size. They go round `topics` topics and `publishers` publishers, the first of which is `from`. */
export interface Stream {
  readonly name: string;
  readonly count: number;
  readonly bytes: number;
  readonly topics?: number;
  readonly qos?: Qos;
  readonly from?: number;
  readonly publishers?: number;
}

/** The streams of a burst are interleaved evenly. read: the paused receiver takes that many bytes. */
export type Step = { readonly burst: readonly Stream[] } | { readonly reload: string } | { readonly read: number };

export interface Scene {
  readonly receiver: (typeof RECEIVERS)[number];
  /** For an NNG peer; otherwise ipc. */
  readonly tcp?: boolean;
  /** Keys of the bridge or of the mqtt block, and of the bridge's rule. A reload adds to the latter. */
  readonly keys?: string;
  readonly rule?: string;
  /** There is a store, and a subscriber has a session in it. */
  readonly stored?: boolean;
  /** Publisher 0 is an NNG process. */
  readonly process?: boolean;
  readonly steps: readonly Step[];
  /** The gateway is stopped after the steps. The receiver reads on during the stop, or only after it. */
  readonly stop?: 'reads' | 'sleeps';
}

const KEYS: Record<Scene['receiver'], readonly string[]> = {
  subscriber: ['', '', 'max_client_write_buffer = 256KB', 'max_inflight_window = 20', 'max_mqueue_len = 100'],
  pub: ['', '', 'overflow = drop_newest', 'overflow = block', 'send_buffer = 512KB', 'spool = 8MB, replay_rate = 0'],
  push: ['', '', 'overflow = drop_oldest', 'send_buffer = 512KB', 'spool = 8MB'],
  pair: ['', 'overflow = drop_oldest', 'send_buffer = 512KB'],
  work: ['window = 64', 'window = 8'],
  uplink: ['', 'clean_start = false'],
};

export function sceneOf(seed: number): Scene {
  const random = new Random(seed);
  const receiver = random.pick([...RECEIVERS, 'subscriber', 'subscriber', 'pub', 'pub', 'uplink'] as const);
  const burstCount = 1 + random.below(3);
  const burstBytes = random.pick([1e6, 2e6, 3e6, 5e6, 6e6, 12e6]) / burstCount;
  const flood = (name: string): Stream => {
    const bytes = random.pick([12, 100, 1000, 8000, 100_000, 400_000]);
    const qos = random.pick([0, 0, 0, 0, 1, 1, 2] as const);
    const most = (qos > 0 || receiver === 'work' ? 2400 : 60_000) / burstCount;
    const count = Math.ceil(Math.min(most, burstBytes / (bytes + 20)));
    const topics = random.pick([1, 4, 2000, 1e6]);
    return { name, count, bytes, qos, topics, from: random.below(2), publishers: random.pick([1, 1, 1, 4, 20]) };
  };
  const few = (name: string): Stream => {
    const [bytes, qos] = [random.pick([12, 200, 4000]), random.pick([0, 1] as const)];
    return { name, count: 1 + random.below(20), bytes, qos, from: random.pick([0, 1, 30]) };
  };
  const steps: Step[] = [];
  for (let i = 0; i < burstCount; i++) {
    steps.push({ burst: [flood(`flood${i}`), ...(random.below(2) === 0 ? [few(`beside${i}`)] : [])] });
    if (random.below(5) === 0) steps.push({ reload: random.pick(['', 'priority = 5']) });
    if (random.below(4) === 0) steps.push({ read: burstBytes / 3 });
    if (random.below(2) === 0) steps.push({ burst: [few(`after${i}`), few(`last${i}`)] });
  }
  return {
    receiver,
    tcp: random.below(2) === 0,
    keys: random.pick(KEYS[receiver]),
    rule: receiver === 'work' ? '' : random.pick(['', 'qos = 1']),
    stored: random.below(4) === 0,
    process: random.below(4) === 0,
    steps,
    stop: random.pick([undefined, undefined, undefined, undefined, 'reads', 'sleeps'] as const),
  };
}

export function streamsOf({ steps }: Scene): Stream[] {
  return steps.flatMap((step) => ('burst' in step ? step.burst : []));
}

/** The same with more messages in every stream. */
export function enlarged(scene: Scene, factor: number): Scene {
  const grow = (stream: Stream): Stream => ({ ...stream, count: Math.ceil(stream.count * factor) });
  return { ...scene, steps: scene.steps.map((step) => ('burst' in step ? { burst: step.burst.map(grow) } : step)) };
}

/** @param port where a TCP peer or the remote broker listens */
export function configurationOf(scene: Scene, port: number, reloaded = ''): string {
  const { receiver, tcp, keys = '', rule = '', stored = false } = scene;
  const url = `"${tcp ? `tcp://127.0.0.1:${port}` : 'ipc://{dir}/out'}"`;
  // The marks at the end must follow all that waits, so no reload gives them a priority.
  const rules = `[{ local_topic = "t/#"\n${rule}\n${reloaded} }, { local_topic = "end/#"\n${rule} }]`;
  const nng = (type: string, list: string): string =>
    `bridges.nng.${type}.out { enable = true, mode = dial, ${type}_url = ${url}, ${list} = ${rules}\n${keys} }`;
  const own = {
    subscriber: `mqtt { ${keys} }`,
    pub: nng('pub', 'forwards'),
    push: nng('push', 'forwards'),
    pair: nng('pair', 'forwards'),
    work: nng('req', 'work'),
    uplink: `bridges.mqtt.out { server = "mqtt-tcp://127.0.0.1:${port}", clientid = "out", proto_ver = 4
      keepalive = 600s, forwards = ${rules}\n${keys} }`,
  }[receiver];
  const sources = [0, 1, 2].map(
    (qos) => `{ remote_topic = "${qos}/", nng_delimiter = "|", local_topic = "{suffix}", qos = ${qos} }`,
  );
  return `listeners.tcp.bind = "127.0.0.1:0", mqtt.max_packet_size = 32MB, log.level = info
    persistence { enable = ${stored}, path = "{dir}/t.db" }
    bridges.nng.pull.in { enable = true, mode = listen, pull_url = "ipc://{dir}/in", subscription = [${sources}] }
    ${own}`;
}
