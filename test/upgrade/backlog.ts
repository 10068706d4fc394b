// A site in the middle of an outage: a backlog with priorities, dead letters, open work, exchanges in flight and a kept
// change. record-release.ts plays leave() with a release, over SQLite and over PostgreSQL, and kills it;
// backlog.test.ts comes back for all of it with this tree.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import mqtt, { type MqttClient } from 'mqtt';
import { KillGateway, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';
import type { TestPostgres } from '../harness/postgres.ts';
import { frameHex, RawSp } from '../harness/raw-sp.ts';
import { until } from '../harness/wait.ts';
import { dataOf } from './scene.ts';

export interface RecordedBacklog {
  /** The files of the data folder, one character for each byte. */
  readonly folder: Record<string, string>;
  /** The schema `tidegate`, as SQL. */
  readonly dump: string;
  /** What `store export` wrote for each of the two. */
  readonly exports: Record<'sqlite' | 'postgres', string>;
}

/** Enough for several blocks. */
export const READINGS = Array.from({ length: 400 }, (_, n) => `reading ${n} `.padEnd(200, '.'));
export const ALARMS = ['alarm 1', 'alarm 2'];
/** Large enough to be stored once for its two queues. */
export const SHARED = 'shared '.padEnd(20_000, '.');
const JOBS = ['job 1', 'job 2', 'job 3', 'job 4', 'job 5'];
const REP_HELLO = '0053500000310000';

/** A rep peer that answers only what it is asked to. */
export class Worker {
  private readonly peer: RawSp;

  private constructor(peer: RawSp) {
    this.peer = peer;
  }

  static async join({ folder }: KillGateway): Promise<Worker> {
    const peer = new RawSp(path.join(folder, 'work.ipc'));
    peer.write(REP_HELLO);
    await peer.take(REP_HELLO.length / 2);
    return new Worker(peer);
  }

  async next(): Promise<{ job: string; answer(): void }> {
    const length = Number.parseInt((await this.peer.take(9)).slice(2), 16);
    const frame = Buffer.from(await this.peer.take(length), 'hex').toString('latin1');
    const job = frame.slice(4);
    return { job, answer: () => this.peer.write(frameHex(`${frame.slice(0, 4)}done ${job}`, true)) };
  }

  leave(): void {
    this.peer.destroy();
  }
}

export class Outage {
  readonly gateway: KillGateway;
  /** The payloads that the webhook's service has accepted. */
  readonly events: string[] = [];
  /** The service's answer to a payload. */
  status = (_payload: string): number => 200;
  private readonly program: Program;
  private readonly ports: Record<'mqtt' | 'http', number>;
  private readonly store: string;
  private readonly service;
  private readonly clients: MqttClient[] = [];

  private constructor(program: Program, ports: Outage['ports'], url: string | null) {
    this.program = program;
    this.ports = ports;
    this.gateway = new KillGateway(program, '');
    this.store = url ?? 'data/t.db';
    this.service = createServer(async (request, response) => {
      const { payload } = JSON.parse(await text(request));
      response.statusCode = this.status(payload);
      if (response.statusCode === 200) this.events.push(payload);
      response.end();
    });
  }

  /** @param url of PostgreSQL; null = SQLite */
  static async create(program: Program, remotePort: number, url: string | null): Promise<Outage> {
    const ports = { mqtt: await freePort(), http: await freePort() };
    const site = new Outage(program, ports, url);
    await once(site.service.listen(0, '127.0.0.1'), 'listening');
    site.gateway.conf = `listeners.tcp { bind = "127.0.0.1:${ports.mqtt}" }
      http_server { ip_addr = "127.0.0.1", port = ${ports.http} }
      persistence { path = "{dir}/data/t.db", sync = ack${url === null ? '' : `, url = "${url}", lease = 60s`} }
      mqtt { max_session_expiry = 0 }
      bridges.mqtt.up {
        server = "mqtt-tcp://127.0.0.1:${remotePort}", proto_ver = 4, clientid = gw, clean_start = false
        forwards = [
          { local_topic = "readings/#", remote_topic = "", qos = 1 }
          { local_topic = "alarms/#", remote_topic = "", qos = 1, priority = 9 } ] }
      bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/work.ipc", window = 3
        work = [ { local_topic = jobs, result_topic = results } ] }
      webhook { url = "http://127.0.0.1:${(site.service.address() as AddressInfo).port}/"
        events = [ { event = on_message_publish, topic = events } ] }`;
    return site;
  }

  /** A client whose session never ends, and "topic payload" of what it gets. */
  enter(clientId: string): { client: MqttClient; got: string[] } {
    const session = { clientId, clean: false, properties: { sessionExpiryInterval: 0xffffffff } };
    const client = mqtt.connect({ host: '127.0.0.1', port: this.ports.mqtt, protocolVersion: 5, ...session });
    this.clients.push(client);
    const got: string[] = [];
    client.on('error', () => {}).on('message', (topic, payload) => got.push(`${topic} ${payload}`));
    return { client, got };
  }

  async call<T>(method: string, route: string, body?: object): Promise<T> {
    const request = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(`http://127.0.0.1:${this.ports.http}/api/v4/${route}`, request);
    if (!response.ok) throw new Error(`${route}: ${await response.text()}`);
    return ((await response.json()) as { data: T }).data;
  }

  /** Runs `tidegate store VERB` on its store; returns the output. */
  command(verb: string, input?: string): string {
    const options = { cwd: this.gateway.folder, input, encoding: 'utf8' } as const;
    return execFileSync(process.execPath, [this.program.main, 'store', verb, this.store], options);
  }

  async leave(): Promise<void> {
    await this.gateway.start();
    await this.call('PUT', 'rules/copy?keep=true', { from: 'in', to: 'results' });
    const away = this.enter('away').client;
    await away.subscribeAsync(['readings/large', 'results'], { qos: 2 });
    await away.endAsync();
    const slow = this.enter('slow');
    // It never calls back, so the message stays in flight.
    slow.client.handleMessage = () => {};
    await slow.client.subscribeAsync('alarms/#', { qos: 1 });
    const { client } = this.enter('publisher');
    const publish = (topic: string, payloads: readonly string[]) =>
      Promise.all(payloads.map((payload) => client.publishAsync(topic, payload, { qos: 1 })));
    await publish('readings/small', READINGS);
    await publish('alarms/fire', ALARMS);
    await publish('readings/large', [SHARED]);
    this.status = (payload) => (payload === 'refused' ? 400 : payload === 'witness' ? 200 : 503);
    await publish('events', ['refused', 'witness', 'waiting']);
    await publish('jobs', JOBS);
    const worker = await Worker.join(this.gateway);
    const [, second] = [await worker.next(), await worker.next(), await worker.next()];
    second.answer();
    await worker.next();
    const queue = (name: string) => this.call<Record<string, number>>('GET', `queues/${name}`);
    await until(async () => (await queue('webhook')).dead_letters === 1, 'there is a dead letter');
    await until(async () => (await queue('client:away')).messages === 2, 'there is a result');
    // Its acknowledgement follows a commit of all that went before.
    await client.publishAsync('state', 'stored', { qos: 1, retain: true });
    await this.gateway.kill();
    worker.leave();
  }

  async remove(): Promise<void> {
    for (const client of this.clients) client.end(true);
    await this.gateway.remove();
    this.service.close().closeAllConnections();
  }
}

export async function recordBacklog(program: Program, server: TestPostgres): Promise<RecordedBacklog> {
  // Nothing listens on port 1.
  const [file, database] = [await Outage.create(program, 1, null), await Outage.create(program, 1, server.url)];
  try {
    await file.leave();
    await database.leave();
    const folder = dataOf(file.gateway);
    // The lease has ended, whatever the clock of a later test says.
    await server.sql("UPDATE tidegate.broker SET lease_end = 'epoch'; UPDATE tidegate.node SET alive_until = 'epoch'");
    const exports = { sqlite: file.command('export'), postgres: database.command('export') };
    return { folder, dump: server.dump('tidegate'), exports };
  } finally {
    await Promise.all([file.remove(), database.remove()]);
  }
}
