// A device fills a small store for a receiver that is away, directly or through rules. The direct traffic is the judge
// of the other: behind rules, as much is refused, nothing more is lost, and no refused message has reached anybody.
import { join } from 'node:path';
import { connectAsync } from 'mqtt';
import { tempFolder } from '../../harness/folders.ts';
import { testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';
import { until } from '../../harness/wait.ts';

/** `{keys}` becomes its `overflow` key, and `{dead}` an address at which nobody listens. It takes the topic `out`. */
interface Receiver {
  readonly conf: string;
  readonly queue: string;
  /** The key by which a rule sends to it without a topic. */
  readonly target?: string;
  /** The receiver whose direct traffic judges it, if it has no topics of its own. */
  readonly judge?: string;
}

const FORWARD = '[{ local_topic = out, remote_topic = out, qos = 1 }]';

export const RECEIVERS: Readonly<Record<string, Receiver>> = {
  session: { conf: 'mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0, {keys} }', queue: 'client:away' },
  work: {
    conf: 'bridges.nng.req.w { enable = true, req_url = "tcp://127.0.0.1:0", work = [{ local_topic = out }], {keys} }',
    queue: 'nng:req:w',
  },
  uplink: {
    conf: `bridges.mqtt.up { server = "mqtt-tcp://{dead}", forwards = ${FORWARD}, {keys} }`,
    queue: 'mqtt:up',
  },
  spool: {
    conf: `bridges.nng.pub.p { enable = true, pub_url = "tcp://127.0.0.1:0", spool = 100MB, forwards = ${FORWARD}, {keys} }`,
    queue: 'nng:pub:p',
    target: 'to_nng = p',
  },
  webhook: {
    conf: 'webhook { url = "http://{dead}/", events = [{ event = on_message_publish, topic = out }], {keys} }',
    queue: 'webhook',
    target: 'to_webhook = true',
  },
  table: {
    conf: 'tables.t { url = "postgres://u@{dead}/d", {keys} }',
    queue: 'table:t',
    target: 'to_table = t',
    judge: 'webhook',
  },
};

export const OVERFLOWS = ['', 'block', 'drop_oldest', 'drop_newest'] as const;

/** The keys of each rule in a chain, apart from its source and target. Every rule passes the message on as it is. */
export const CHAINS: Readonly<Record<string, readonly string[]>> = {
  'one rule': [''],
  'three rules': ['', 'where = "size(rawPayload) > 0"', ''],
  changed: ['changed = rawPayload'],
  each: ['each = "[rawPayload]"'],
  'each between rules': ['', 'each = "[rawPayload]"', ''],
};

export interface Scene {
  readonly receiver: string;
  readonly overflow: (typeof OVERFLOWS)[number];
  readonly chain: string;
  /** The last rule uses the receiver's own key, if it has one. */
  readonly byKey: boolean;
  readonly qos: 1 | 2;
  readonly storeKb: number;
  readonly payloadBytes: number;
  /** Messages that the device has in flight. */
  readonly window: number;
}

interface Tally {
  readonly refused: number;
  /** Acknowledged, and not in the queue after a restart. */
  readonly lost: number;
  /** Refused, and yet delivered to another subscriber. */
  readonly leaked: number;
}

/** The device sends half as much again as the store holds. */
function countOf({ storeKb, payloadBytes }: Scene): number {
  return Math.ceil((1.5 * 1024 * storeKb) / payloadBytes);
}

function rulesOf({ chain, byKey }: Scene, { target, judge }: Receiver): string {
  const last = (byKey || judge !== undefined ? target : undefined) ?? 'to = out';
  return CHAINS[chain]
    .map((keys, i, all) => {
      const to = i === all.length - 1 ? last : `to = step${i + 1}`;
      return `rules.r${i} { from = ${i === 0 ? 'in' : `step${i}`}, ${to}, ${keys} }`;
    })
    .join('\n');
}

async function play(scene: Scene, receiver: Receiver, rules: string): Promise<Tally> {
  const keys = scene.overflow === '' ? '' : `queue.overflow = ${scene.overflow}`;
  const conf = `listeners.tcp.bind = "127.0.0.1:0"
    persistence { path = "${join(tempFolder(), 't.db')}", max_size = ${scene.storeKb}KB, ack_delay = 0 }
    ${receiver.conf.replace('{keys}', keys).replace('{dead}', `127.0.0.1:${await freePort()}`)}\n${rules}`;
  const topic = rules === '' ? 'out' : 'in';
  const first = await testGateway(conf, 60_000);
  const connect = (more = {}) =>
    connectAsync({ host: '127.0.0.1', port: first.port, protocolVersion: 5, reconnectPeriod: 0, ...more });
  if (receiver.queue === 'client:away') {
    const away = await connect({ clientId: 'away', clean: false, properties: { sessionExpiryInterval: 86_400 } });
    await away.subscribeAsync('out', { qos: 1 });
    await away.endAsync();
  }
  const [device, witness] = [await connect(), await connect()];
  const [seen, acknowledged] = [new Set<number>(), new Set<number>()];
  witness.on('message', (_, payload) => seen.add(Number.parseInt(String(payload), 10)));
  await witness.subscribeAsync(topic, { qos: 1 });
  let [next, waiting] = [0, 0];
  // A full spool with `block` does not refuse, but keeps its publisher waiting.
  const waits = scene.receiver === 'spool' && scene.overflow === 'block';
  const isFull = (): boolean => first.gateway.broker.queues.find(receiver.queue)?.accepting === false;
  const send = async (): Promise<void> => {
    for (let n = next++; n < countOf(scene); n = next++) {
      let isAnswered = false;
      const answer = device
        .publishAsync(topic, `${n}`.padEnd(scene.payloadBytes, 'x'), { qos: scene.qos })
        .then(() => acknowledged.add(n), String)
        .then(() => (isAnswered = true));
      await (waits ? until(() => isAnswered || isFull()) : answer);
      if (!isAnswered && ++waiting > 2 * scene.window) return;
    }
  };
  await Promise.all(Array.from({ length: scene.window }, send));
  // Each answer comes behind all messages.
  await device.unsubscribeAsync(topic);
  await witness.unsubscribeAsync(topic);
  await Promise.all([device.endAsync(true), witness.endAsync(true)]);
  await first.stop();
  const second = await testGateway(conf, 60_000);
  const { broker } = second.gateway;
  const queue = [...broker.queues.all(), ...(broker.sessionQueues?.() ?? [])].find(
    ({ name }) => name === receiver.queue,
  );
  const lost = acknowledged.size - (queue?.depth ?? 0);
  await second.stop();
  const leaked = [...seen].filter((n) => !acknowledged.has(n)).length;
  return { refused: countOf(scene) - acknowledged.size, lost: Math.max(0, lost), leaked };
}

/** What is wrong with the scene; empty if nothing is. */
export async function judged(scene: Scene): Promise<{ direct: Tally; ruled: Tally; complaints: string[] }> {
  const receiver = RECEIVERS[scene.receiver];
  const direct = await play(scene, RECEIVERS[receiver.judge ?? scene.receiver], '');
  const ruled = await play(scene, receiver, rulesOf(scene, receiver));
  // Entries differ a little in size, and the store's free room moves a block at a time.
  const margin = 0.1 * countOf(scene) + scene.window;
  const checks = {
    'a receiver with block has lost messages': scene.overflow === 'block' && direct.lost > 0,
    'messages are lost': ruled.lost > 0 && direct.lost === 0,
    // How much drop_oldest evicts in a burst depends on when the store's reads end.
    'more is lost': scene.window === 1 && ruled.lost > direct.lost + margin,
    'another number is refused': Math.abs(ruled.refused - direct.refused) > margin,
    'refused messages have been delivered': ruled.leaked > (direct.leaked === 0 ? 0 : direct.leaked + margin),
    'the store was never full': direct.refused + direct.lost === 0,
  };
  return { direct, ruled, complaints: Object.entries(checks).flatMap(([text, fails]) => (fails ? text : [])) };
}
