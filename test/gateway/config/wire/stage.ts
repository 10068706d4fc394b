// The peers of a broker under comparison, all on loopback: MQTT clients, a remote broker and an HTTP service.
import { createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer, type IncomingHttpHeaders } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import type { IConnectPacket, Packet } from 'mqtt-packet';
import { Authority } from '../../../harness/certificates.ts';
import { TestClient } from '../../../harness/client.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { freePort } from '../../../harness/port.ts';
import { poll } from '../../../harness/wait.ts';

export interface Pace {
  /** After this time, what was awaited counts as absent. */
  readonly patienceMs: number;
  /** A pause for a broker whose threads may answer out of order. */
  readonly settleMs: number;
}

// biome-ignore lint/suspicious/noExplicitAny: any field of any packet
export type Seen = any;

/** Tells what one end of an MQTT connection sees, in the words of the record. It acknowledges nothing by itself. */
export class Observer {
  readonly seen: Seen[];
  private readonly client: TestClient;
  private readonly pace: Pace;

  constructor(socket: Socket, version: number, pace: Pace) {
    this.client = new TestClient(socket, { version, manual: true });
    this.seen = this.client.packets;
    this.pace = pace;
  }

  send(packet: object): void {
    this.client.send(packet as Packet);
  }

  /** Takes the next packet of that type. Its `cmd` is "closed" or "nothing" if there is none. */
  async next(cmd: string): Promise<Seen> {
    const found = await poll(() => {
      const at = this.seen.findIndex((packet) => packet.cmd === cmd);
      return at >= 0 ? this.seen.splice(at, 1)[0] : this.client.open ? undefined : { cmd: 'closed' };
    }, this.pace);
    return found ?? { cmd: 'nothing' };
  }

  /** "open" once the broker has handled all that was sent before, or "closed". */
  async state(): Promise<string> {
    await pause(this.pace.settleMs);
    this.send({ cmd: 'pingreq' });
    const { cmd } = await this.next('pingresp');
    return cmd === 'pingresp' ? 'open' : cmd;
  }

  async publish(topic: string, payload: string, more: object = {}): Promise<string> {
    this.send({ cmd: 'publish', topic, payload, qos: 1, messageId: this.client.newId(), ...more });
    const { cmd, reasonCode = 0 } = await this.next('puback');
    return cmd === 'puback' && reasonCode >= 0x80 ? 'refused' : cmd;
  }

  async subscribe(topic: string): Promise<string> {
    this.send({ cmd: 'subscribe', messageId: this.client.newId(), subscriptions: [{ topic, qos: 1 }] });
    const { cmd, granted } = await this.next('suback');
    return cmd === 'suback' ? (granted[0] < 0x80 ? 'granted' : 'refused') : cmd;
  }

  /** The payloads that have arrived by now. */
  async payloads(): Promise<string[]> {
    await this.state();
    return this.seen.flatMap(({ cmd, payload }) => (cmd === 'publish' ? String(payload) : [])).sort();
  }

  async leave(): Promise<void> {
    void this.client.end();
    await this.next('closed');
    await pause(this.pace.settleMs);
  }
}

export interface Call {
  readonly method: string;
  readonly url: URL;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** Certificates for all stages. The server's comes from an intermediate authority. */
export function issueCertificates(): { files: Record<string, string>; remove(): void } {
  const root = new Authority();
  const middle = new Authority('Middle', root);
  const { key, cert } = middle.chain(middle.issue({ name: 'localhost', alt: ['DNS:localhost'] }));
  const lockedKey = path.join(root.folder, 'locked.key');
  const secret = { type: 'sec1', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' } as const;
  writeFileSync(lockedKey, createPrivateKey(readFileSync(key)).export(secret));
  const device = root.issue({ name: 'device', subject: '/O=Plant' });
  const files = { ca: root.ca, key, cert, lockedKey, deviceKey: device.key, deviceCert: device.cert };
  return { files, remove: () => [root, middle].map((one) => one.remove()) };
}

export class Stage {
  /** The values of the names that scenes write as <name>. */
  readonly places: Record<string, string | number>;
  readonly folder = tempFolder();
  readonly file = path.join(this.folder, 'nanomq.conf');
  readonly calls: Call[] = [];
  /** The service's status by path; 200 for others, 0 for no answer. */
  readonly statuses: Record<string, number> = { '/super': 403 };
  readonly pace: Pace;
  private readonly dialed: Socket[] = [];
  private readonly atEnd: (() => unknown)[] = [];

  constructor(files: Readonly<Record<string, string>>, pace: Pace) {
    this.places = { ...files, dir: this.folder };
    this.pace = pace;
  }

  /** Opens the peers and writes the configuration. */
  async open(conf: string): Promise<void> {
    const service = createHttpServer(async (request, response) => {
      const body = Buffer.concat(await request.toArray().catch(() => [])).toString();
      const url = new URL(request.url ?? '', 'http://service');
      this.calls.push({ method: request.method ?? '', url, headers: request.headers, body });
      const status = this.statuses[url.pathname] ?? 200;
      if (status > 0) response.writeHead(status, { 'content-length': 0 }).end();
    });
    this.places.service = `http://127.0.0.1:${await this.listen(service)}`;
    this.places.far = await this.listen(createServer((socket) => this.dialed.push(socket)));
    for (const name of ['main', 'own', 'spare', 'wss']) this.places[name] = await freePort();
    const common = `listeners.tcp.bind = "127.0.0.1:<main>"
system { enable_ipc_internal = false, hook_ipc_url = "ipc://<dir>/hook", cmd_ipc_url = "ipc://<dir>/cmd" }`;
    // Beside listeners.ssl, NanoMQ would open wss on all addresses.
    const wss =
      /listeners\.ssl/.test(conf) && !/listeners\.wss/.test(conf) ? 'listeners.wss.bind = "127.0.0.1:<wss>/"' : '';
    const text = `${common}\n${conf}\n${wss}\n`.replace(/<(\w+)>/g, (_, name) => String(this.places[name]));
    writeFileSync(this.file, text);
  }

  close(): void {
    for (const step of this.atEnd) step();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** `by`: TLS to the port <own>, with or without the device's certificate. */
  async join(
    login: Partial<IConnectPacket> = {},
    by?: 'tls' | 'certificate',
  ): Promise<Observer & { connack: Seen; outcome: string }> {
    const read = (name: string): Buffer => readFileSync(this.places[name]);
    const own = by === 'certificate' ? { key: read('deviceKey'), cert: read('deviceCert') } : {};
    const [host, port] = ['127.0.0.1', Number(by ? this.places.own : this.places.main)];
    const socket = by
      ? connectTls({ host, port, servername: 'localhost', ca: read('ca'), ...own })
      : connect(port, host);
    this.atEnd.push(() => socket.destroy());
    const wire = new Observer(socket, login.protocolVersion ?? 4, this.pace);
    wire.send({ cmd: 'connect', clientId: `c${this.atEnd.length}`, keepalive: 600, ...login });
    const connack = await wire.next('connack');
    return Object.assign(wire, { connack, outcome: (connack.returnCode ?? connack.reasonCode) === 0 ? 'in' : 'out' });
  }

  /** The next connection of a bridge. */
  async accept(version: number): Promise<Observer> {
    const socket = await poll(() => this.dialed.shift(), this.pace);
    if (socket === undefined) throw new Error('the bridge does not connect');
    return new Observer(socket, version, this.pace);
  }

  called(wanted: (call: Call) => boolean): Promise<Call | undefined> {
    return poll(() => this.calls.find(wanted), this.pace);
  }

  private async listen(server: Server): Promise<number> {
    server.on('connection', (socket) => this.atEnd.push(() => socket.destroy()) && socket.on('error', () => {}));
    this.atEnd.push(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }
}
