// A gateway with all its files on a TestDisk, and one durable receiver of each kind that can leave and return. It keeps
// the books on what was acknowledged and what has arrived.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { connectAsync, type IClientPublishOptions, type MqttClient } from 'mqtt';
import { KillClient } from './kill-client.ts';
import { KillGateway, type Program } from './kill-gateway.ts';
import { KillRemote } from './kill-remote.ts';
import { TestDisk } from './mounts.ts';
import { freePort } from './port.ts';
import { HELLO, RawSp } from './raw-sp.ts';
import { until } from './wait.ts';

export const RECEIVERS = ['uplink', 'session', 'webhook', 'spool', 'worker'] as const;
export type SiteReceiver = (typeof RECEIVERS)[number];

/** Each topic, and the receivers that its messages must reach. Results of work and of the rule go to the uplink. */
export const PATHS = {
  up: ['uplink'],
  local: ['session'],
  hook: ['webhook'],
  spool: ['spool'],
  job: ['worker', 'uplink'],
  ruled: ['uplink', 'session'],
  chain: ['worker', 'uplink', 'session'],
  all: RECEIVERS,
} as const satisfies Record<string, readonly SiteReceiver[]>;
export type SitePath = keyof typeof PATHS;
export const ALL_PATHS = Object.keys(PATHS) as SitePath[];

/** In place of a reason code, when the connection has ended. */
export const CLOSED = -1;
const WILL = { topic: 'gone', payload: 'the publisher has gone' };

export class SickSite {
  readonly disk = new TestDisk();
  readonly gateway: KillGateway;
  readonly away = new Set<SiteReceiver>();
  /** By number, the messages that were acknowledged. */
  readonly acknowledged = new Map<number, SitePath>();
  sent = 0;
  private readonly remote = new KillRemote();
  private readonly session = new KillClient({
    clientId: 'reader',
    version: 5,
    subscriptions: ['local', 'ruled', 'all'].map((topicFilter) => ({ topicFilter, qos: 2 })),
  });
  private readonly texts = { webhook: [] as string[], spool: [] as string[], worker: [] as string[] };
  private readonly peers = new Map<SiteReceiver, RawSp>();
  private readonly service = createServer(async (request, response) => {
    const chunks = await request.toArray().catch(() => null);
    if (chunks === null) return;
    this.texts.webhook.push(chunks.join(''));
    response.end();
  });
  private publisher: MqttClient | null = null;
  private httpPort = 0;
  private servicePort = 0;
  private redial: NodeJS.Timeout | undefined;

  constructor(program: Program) {
    this.gateway = new KillGateway(program, '', { env: { TIDEGATE_RUN: join(this.disk.folder, 'run') } });
  }

  /** @param more further lines of configuration */
  async begin(more = ''): Promise<void> {
    this.servicePort = await freePort();
    await once(this.service.listen(this.servicePort, '127.0.0.1'), 'listening');
    this.httpPort = await freePort();
    const { folder } = this.disk;
    const rules = (topic: string, rest: string): string =>
      `[ { local_topic = ${topic}, ${rest} }, { local_topic = all, ${rest} } ]`;
    this.gateway.conf = `listeners.tcp.bind = "127.0.0.1:0"
      http_server { ip_addr = "127.0.0.1", port = ${this.httpPort} }
      persistence.path = "${folder}/data/t.db"
      log { to = [console, file], dir = "${folder}/log", level = info, format = json }
      record.topics = [all]
      mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }
      bridges.mqtt.up {
        server = "mqtt-tcp://127.0.0.1:${await this.remote.start()}", proto_ver = 4, clientid = gw, clean_start = false
        backoff_max = 1s, forwards = ${rules('up', 'remote_topic = ""')}
      }
      bridges.nng.push.spool {
        enable = true, mode = listen, push_url = "ipc://{dir}/spool", spool = 64MB
        forwards = ${rules('spool', 'qos = 1')}
      }
      bridges.nng.req.worker {
        enable = true, req_url = "ipc://{dir}/worker", work = ${rules('job', 'result_topic = up, result_qos = 1')}
        work += { local_topic = chain, result_topic = ruled, result_qos = 1 }
      }
      rules.copy { from = [ruled], to = up, qos = 1 }
      webhook {
        url = "http://127.0.0.1:${this.servicePort}/"
        events = [ { event = on_message_publish, topic = hook }, { event = on_message_publish, topic = all } ]
      }
      ${more}`;
    this.redial = setInterval(() => this.connectReceivers(), 50);
    await this.start();
    await until(() => this.session.online, 'the session has subscribed');
  }

  async start(): Promise<void> {
    await this.gateway.start();
    const options = { protocolVersion: 5, reconnectPeriod: 0, will: WILL } as const;
    const client = await connectAsync(`mqtt://127.0.0.1:${this.gateway.port}`, options);
    this.publisher = client.on('error', () => {}).setMaxListeners(0);
  }

  leave(receiver: SiteReceiver): void {
    this.away.add(receiver);
    this.remote.away = this.away.has('uplink');
    if (receiver === 'uplink') this.remote.cut();
    if (receiver === 'session') this.session.cut();
    if (receiver === 'webhook') this.service.close().closeAllConnections();
    // A spool's promise ends at the peer's socket, so the peer reads that to its end.
    this.peers.get(receiver)?.socket.end();
  }

  /** Resolves to the reason code of the answer. */
  publish(path: SitePath, options: IClientPublishOptions = { qos: 1 }, bytes = 200): Promise<number> {
    const { publisher } = this;
    if (publisher?.connected !== true) return Promise.resolve(CLOSED);
    const n = ++this.sent;
    return new Promise((resolve) => {
      const closed = (): void => resolve(CLOSED);
      publisher.once('close', closed);
      publisher.publish(path, `message ${n} `.padEnd(bytes, '.'), options, (error) => {
        publisher.off('close', closed);
        if (!error) this.acknowledged.set(n, path);
        resolve(error ? Number((error as { code?: number }).code ?? CLOSED) : 0);
      });
    });
  }

  /** Waits until a message on this path is acknowledged. */
  async flows(path: SitePath): Promise<void> {
    await until(async () => (await this.publish(path)) === 0, `a message on "${path}" is acknowledged`);
  }

  /** The numbers of the messages that a receiver has got, in order and with repeats. */
  arrived(receiver: SiteReceiver): number[] {
    if (receiver === 'session') return this.session.received.map(({ n }) => n);
    const texts = receiver === 'uplink' ? this.remote.received : this.texts[receiver];
    return texts.map((text) => Number(/message (\d+) /.exec(text)?.[1]));
  }

  /** The acknowledged messages that have not arrived. */
  missing(): string[] {
    const got = new Map(RECEIVERS.map((receiver) => [receiver, new Set(this.arrived(receiver))]));
    return [...this.acknowledged].flatMap(([n, path]) =>
      PATHS[path].filter((receiver) => !got.get(receiver)?.has(n)).map((receiver) => `${path} ${n} at ${receiver}`),
    );
  }

  get(path: string): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.httpPort}${path}`, { headers: { connection: 'close' } });
  }

  async storeIs(state: 'ok' | 'down'): Promise<void> {
    const text = async (): Promise<string> => (await this.get('/readyz')).text();
    await until(async () => (await text()).includes(`"store":"${state}"`), `the store is ${state}`);
  }

  async willIsStored(): Promise<void> {
    const files = ['t.db', 't.db-wal'].map((name) => join(this.disk.folder, 'data', name));
    await until(() => files.some((file) => readFileSync(file).includes(WILL.payload)), 'the will is stored');
  }

  async remove(): Promise<void> {
    clearInterval(this.redial);
    await this.gateway.remove();
    this.remote.stop();
    this.service.close();
    this.disk.remove();
  }

  private connectReceivers(): void {
    const { away, gateway, session, peers } = this;
    this.remote.away = away.has('uplink');
    if (!away.has('webhook') && !this.service.listening) this.service.listen(this.servicePort, '127.0.0.1');
    if (!gateway.ready) return;
    if (!away.has('session') && !session.connected) session.connect(gateway.port);
    for (const kind of ['spool', 'worker'] as const)
      if (!away.has(kind) && peers.get(kind)?.ended !== false) void this.servePeer(kind);
  }

  /** A worker's reply is the request itself. */
  private async servePeer(kind: 'spool' | 'worker'): Promise<void> {
    const peer = new RawSp(join(this.gateway.folder, kind));
    this.peers.set(kind, peer);
    peer.write(kind === 'spool' ? HELLO.pull : HELLO.rep);
    await peer.take(8);
    for (let head = await peer.take(9); head.length === 18; head = await peer.take(9)) {
      const body = await peer.take(Number.parseInt(head.slice(2), 16));
      this.texts[kind].push(Buffer.from(body, 'hex').toString('latin1'));
      if (kind === 'worker') peer.write(head + body);
    }
  }
}
