// An MQTT client that acknowledges and reports everything, built on another project's codec.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { generate, type IConnackPacket, type IPublishPacket, type Packet, parser } from 'mqtt-packet';
import { PASSWORD } from './file.ts';

export type Qos = 0 | 1 | 2;

export interface Sent {
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain: boolean;
  /** Whether it has some, if its client speaks 5.0. */
  readonly properties: boolean;
}

export interface Login {
  readonly user: string;
  readonly clientId: string;
  readonly version: 4 | 5;
  readonly kept?: boolean;
  readonly will?: Sent;
  /** Subscribed to unless the session is present. */
  readonly filters?: readonly string[];
  readonly qos?: Qos;
}

export interface PeerEvents {
  /** Any packet other than PINGRESP has arrived, or the connection has ended. */
  busy(): void;
  message(packet: IPublishPacket): void;
}

const PROPERTIES = { contentType: 'text/plain', responseTopic: 'a/answer', userProperties: { unit: 'mV' } };
const ANSWERS: Readonly<Record<string, 'pubrel' | 'pubcomp'>> = { pubrec: 'pubrel', pubrel: 'pubcomp' };

export class Peer {
  closed = false;
  private readonly socket: Socket;
  private readonly login: Login;
  private readonly events: PeerEvents;
  private lastId = 0;
  private awaited: { readonly cmd: string; resolve(packet: Packet | null): void } | null = null;

  private constructor(port: number, login: Login, events: PeerEvents) {
    this.login = login;
    this.events = events;
    const packets = parser({ protocolVersion: login.version }).on('packet', (packet) => this.take(packet));
    // mosquitto refuses a large message with a reason code that acknowledgements may not have.
    packets.on('error', () => this.socket.destroy());
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('data', (chunk) => packets.parse(chunk));
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.closed = true;
      this.awaited?.resolve(null);
      events.busy();
    });
  }

  /** Rejects if the login is refused. */
  static async open(port: number, login: Login, events: PeerEvents): Promise<Peer> {
    const { user: username, clientId, version: protocolVersion, kept = false, will, filters = [], qos = 0 } = login;
    const peer = new Peer(port, login, events);
    const connack = (await peer.ask('connack', {
      ...{ cmd: 'connect', clientId, protocolVersion, clean: !kept, keepalive: 600 },
      ...{ username, password: Buffer.from(PASSWORD), properties: { sessionExpiryInterval: kept ? 3600 : 0 } },
      will: will && { topic: will.topic, payload: Buffer.from(will.payload), qos: will.qos, retain: false },
    })) as IConnackPacket | null;
    if (connack === null || (connack.reasonCode ?? connack.returnCode) !== 0) throw new Error(`${username} is refused`);
    const subscriptions = filters.map((topic) => ({ topic, qos, rap: true }));
    if (filters.length > 0 && !connack.sessionPresent)
      await peer.ask('suback', { cmd: 'subscribe', messageId: ++peer.lastId, subscriptions });
    return peer;
  }

  publish({ topic, payload, qos, retain, properties }: Sent): void {
    const message = { topic, payload, qos, retain, properties: properties ? PROPERTIES : {} };
    this.send({ cmd: 'publish', messageId: ++this.lastId, dup: false, ...message });
  }

  async ping(): Promise<void> {
    await this.ask('pingresp', { cmd: 'pingreq' });
  }

  /** Resolves when the broker has closed its end too. */
  async close(orderly = true): Promise<void> {
    if (this.closed) return;
    if (orderly) this.send({ cmd: 'disconnect' });
    await once(this.socket.end(), 'close').catch(() => {});
  }

  private ask(cmd: string, packet: Packet): Promise<Packet | null> {
    if (this.closed) return Promise.resolve(null);
    this.send(packet);
    return new Promise((resolve) => {
      this.awaited = { cmd, resolve };
    });
  }

  private send(packet: Packet): void {
    if (this.socket.writable) this.socket.write(generate(packet, { protocolVersion: this.login.version }));
  }

  private take(packet: Packet): void {
    const { cmd, messageId } = packet;
    const refused = 'reasonCode' in packet && (packet.reasonCode ?? 0) >= 0x80;
    if (cmd === this.awaited?.cmd) this.awaited.resolve(packet);
    if (cmd in ANSWERS && !refused) this.send({ cmd: ANSWERS[cmd], messageId });
    if (cmd === 'publish') {
      if (packet.qos > 0) this.send({ cmd: packet.qos === 1 ? 'puback' : 'pubrec', messageId });
      this.events.message(packet);
    }
    if (cmd !== 'pingresp') this.events.busy();
  }
}
