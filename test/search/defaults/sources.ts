// Each kind of source: the keys that it needs, and how it gets a burst into the gateway, on the topic in/<kind>.
import { connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { dial } from '../../../src/tools/library/nng/nng.ts';
import { TestClient } from '../../harness/client.ts';
import { testGateway } from '../../harness/gateway.ts';
import { until, untilCount } from '../../harness/wait.ts';
import { type Place, portOf } from './receivers.ts';
import type { SourceKind } from './scene.ts';

export interface Source {
  readonly conf: string;
  /** Resolves once the gateway has acknowledged all payloads, or has read them if nothing is acknowledged. */
  send(payloads: readonly string[], place: Place): Promise<void>;
  close?(): Promise<void>;
}

const WINDOW = 1000;
const ITEMS = 500;
const LISTENER = 'listeners.tcp.bind = "127.0.0.1:0"';

function piecesOf<T>(list: readonly T[], length: number): T[][] {
  return Array.from({ length: Math.ceil(list.length / length) }, (_, i) => list.slice(i * length, (i + 1) * length));
}

/**
 * Throws if a message is refused.
 * @param window the most that the device leaves unacknowledged
 */
export async function publishAll(
  port: number,
  topic: string,
  payloads: readonly string[],
  window = WINDOW,
): Promise<void> {
  const device = new TestClient(port);
  await device.connect(`device of ${topic}`);
  for (const piece of piecesOf(payloads, window)) {
    const packet = { cmd: 'publish', topic, qos: 1, retain: false, dup: false } as const;
    device.send(...piece.map((payload) => ({ ...packet, payload, messageId: device.newId() })));
    for (const _ of piece) {
      const answer = await device.next('puback');
      if (answer === undefined || (answer.reasonCode ?? 0) >= 0x80)
        throw new Error(`the device of ${topic} was refused`);
    }
  }
  await device.end();
}

/** Another gateway, whose uplink sends its backlog when the line is back. */
async function box(): Promise<Source> {
  let target: number | null = null;
  const sockets = new Set<Socket>();
  const line = createServer((socket) => {
    if (target === null) return void socket.destroy();
    sockets.add(socket);
    pipeline(socket, connect(target, '127.0.0.1'), socket, () => sockets.delete(socket));
  });
  const { gateway, port, stop } = await testGateway(`${LISTENER}
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${await portOf(line)}", backoff_max = 1s, max_send_queue_len = 0
      queue.max_size = 1GB, forwards = [{ local_topic = "in/#" }] }`);
  return {
    conf: '',
    async send(payloads, place) {
      await publishAll(port, 'in/box', payloads);
      target = place.port;
      await untilCount(() => gateway.broker.queues.find('mqtt:up')?.depth, 0);
      target = null;
      for (const socket of sockets) socket.destroy();
    },
    async close() {
      await stop();
      line.close();
    },
  };
}

/** A broker at which the gateway's bridge subscribes. */
async function remote(): Promise<Source> {
  const { gateway, port, stop } = await testGateway(`${LISTENER}, mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }`);
  const { broker } = gateway;
  return {
    conf: `bridges.mqtt.down { server = "mqtt-tcp://127.0.0.1:${port}", subscription = [{ remote_topic = "in/remote", qos = 1 }] }`,
    async send(payloads) {
      const isBridge = ({ clientId }: { clientId: string }): boolean => broker.client(clientId)?.connected === true;
      const { clientId } = await until(() => [...broker.subscriptions()].find(isBridge));
      await publishAll(port, 'in/remote', payloads);
      const owed = (): number => (broker.client(clientId)?.queued ?? 0) + (broker.client(clientId)?.inflight ?? 0);
      await untilCount(owed, 0);
    },
    close: stop,
  };
}

const PEER_OF = { pull: 'push0', sub: 'pub0', pair: 'pair0' } as const;

async function witnessAt(port: number): Promise<TestClient> {
  const witness = new TestClient(port);
  await witness.connect('witness');
  await witness.subscribe('end');
  return witness;
}

/** A worker whose results are the payloads. Its jobs are their numbers, and a last job shows that all are done. */
const RESULTS: Source = {
  conf: `bridges.nng.req.results { enable = true, req_url = "ipc://{dir}/results"
    work = [{ local_topic = number, result_topic = "in/results" }, { local_topic = last, result_topic = end }] }`,
  async send(payloads, { port, folder }) {
    const witness = await witnessAt(port);
    await publishAll(port, 'number', Object.keys(payloads));
    await publishAll(port, 'last', ['last']);
    const socket = await dial('rep0', `ipc://${folder}/results`);
    void socket.serve((job) => payloads[Number(`${job}`)] ?? 'end');
    await until(() => witness.messages.length > 0);
    await Promise.all([socket.close(), witness.end()]);
  },
};

/** A process whose frames nothing acknowledges. A last frame on another topic shows that all have been read. */
function frames(type: 'pull' | 'sub' | 'pair'): Source {
  return {
    conf: `bridges.nng.${type}.${type} { enable = true, ${type}_url = "ipc://{dir}/${type}"
      ${type === 'pair' ? 'protocol = pair0' : ''}
      subscription = [{ nng_delimiter = "#", qos = 1 }] }`,
    async send(payloads, { port, folder }) {
      const witness = await witnessAt(port);
      const url = `ipc://${folder}/${type}`;
      const socket = await dial(PEER_OF[type], url, { overflow: 'block' });
      await socket.connected();
      for (const payload of payloads) await socket.send(`in/${type}#${payload}`);
      await socket.send('end#end');
      await until(() => witness.messages.length > 0);
      await Promise.all([socket.close(), witness.end()]);
    },
  };
}

const REP: Source = {
  conf: 'bridges.nng.rep.rep { enable = true, rep_url = "ipc://{dir}/rep", topics = ["in/#"], publish = true }',
  async send(payloads, { folder }) {
    const socket = await dial('req0', `ipc://${folder}/rep`);
    for (const piece of piecesOf(payloads, 50)) {
      const requests = piece.map((payload) => socket.request(JSON.stringify({ topic: 'in/rep', payload, qos: 1 })));
      for (const answer of await Promise.all(requests))
        if (JSON.parse(`${answer}`).ok !== true) throw new Error(`the process was refused: ${answer}`);
    }
    await socket.close();
  },
};

export const MAKE_SOURCE: Readonly<Record<SourceKind, () => Source | Promise<Source>>> = {
  device: () => ({ conf: '', send: (payloads, { port }) => publishAll(port, 'in/device', payloads) }),
  each: () => ({
    conf: 'rules.split { from = [list], each = "payload.items", to = "in/each" }',
    send: (payloads, { port }) =>
      publishAll(
        port,
        'list',
        piecesOf(payloads, ITEMS).map((items) => JSON.stringify({ items })),
      ),
  }),
  box,
  remote,
  rep: () => REP,
  pull: () => frames('pull'),
  sub: () => frames('sub'),
  pair: () => frames('pair'),
  results: () => RESULTS,
};
