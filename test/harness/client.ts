// The MQTT client of the tests. It is built on another project's codec, so that the gateway's does not check itself.
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { generate, type IConnectPacket, type Packet, parser } from 'mqtt-packet';
import { Conditions } from './wait.ts';

export interface TestClientOptions {
  /** 5 by default. A test that plays the server gets the version of the CONNECT that arrives. */
  readonly version?: number;
  readonly host?: string;
  /** It acknowledges nothing, and leaves messages in `packets`. */
  readonly manual?: boolean;
  /** Sees each packet before it is acknowledged. */
  readonly onPacket?: (packet: Packet) => void;
}

/** Requests return their answer as text, such as "puback 0", "suback 1,135", "disconnect 149" or "closed". */
export class TestClient {
  /** "topic payload qos", in the order of arrival. */
  readonly messages: string[] = [];
  /** The other packets that have arrived and that no call has taken. */
  readonly packets: Packet[] = [];
  readonly stream: Duplex;
  open = true;
  private version: number;
  private readonly conditions = new Conditions();
  private lastId = 0;

  /** @param to a TCP port, or any stream */
  constructor(to: number | Duplex, { version = 5, host = '127.0.0.1', manual, onPacket }: TestClientOptions = {}) {
    this.version = version;
    this.stream = typeof to === 'number' ? connect({ port: to, host, noDelay: true }) : to;
    const reader = parser({ protocolVersion: version }).on('error', () => this.destroy());
    reader.on('packet', (packet) => {
      if (packet.cmd === 'connect') this.version = packet.protocolVersion ?? 4;
      onPacket?.(packet);
      if (manual) this.packets.push(packet);
      else this.handle(packet);
      this.conditions.check();
    });
    this.stream.on('data', (chunk) => reader.parse(chunk)).on('error', () => {});
    this.stream.on('close', () => {
      this.open = false;
      this.conditions.check();
    });
  }

  /** Returns the CONNACK's code, "new" or "present", and its properties. The default password is "pw-" and the name. */
  async connect(
    clientId: string,
    user: string | null = null,
    kept = false,
    more: Partial<IConnectPacket> = {},
  ): Promise<string> {
    const login = user === null ? {} : { username: user, password: Buffer.from(`pw-${user}`) };
    const session = { clientId, clean: !kept, keepalive: 0, properties: { sessionExpiryInterval: kept ? 3600 : 0 } };
    const protocolVersion = this.version as IConnectPacket['protocolVersion'];
    const answer = await this.ask({ cmd: 'connect', protocolVersion, ...session, ...login, ...more });
    if (answer?.cmd !== 'connack') return 'closed';
    const code = answer.reasonCode ?? answer.returnCode;
    if (code !== 0) await this.closed();
    return `${code} ${answer.sessionPresent ? 'present' : 'new'} ${JSON.stringify(answer.properties)}`;
  }

  /** At QoS 1. */
  async subscribe(...filters: string[]): Promise<string> {
    const subscriptions = filters.map((topic) => ({ topic, qos: 1 as const }));
    return textOf(await this.ask({ cmd: 'subscribe', messageId: this.newId(), subscriptions }));
  }

  async unsubscribe(...filters: string[]): Promise<string> {
    return textOf(await this.ask({ cmd: 'unsubscribe', messageId: this.newId(), unsubscriptions: filters }));
  }

  /** At QoS 1. */
  async publish(topic: string, payload: string, retain = false): Promise<string> {
    const messageId = this.newId();
    return textOf(await this.ask({ cmd: 'publish', topic, payload, qos: 1, retain, dup: false, messageId }));
  }

  /** Resolves once all that the broker had sent has arrived; false if the connection has ended. */
  async ping(): Promise<boolean> {
    return (await this.ask({ cmd: 'pingreq' }))?.cmd === 'pingresp';
  }

  /** Sends DISCONNECT, and resolves when the broker has closed its end too. */
  end(): Promise<void> {
    this.send({ cmd: 'disconnect' });
    this.stream.end();
    return this.closed();
  }

  destroy(): void {
    this.stream.destroy();
  }

  closed(): Promise<void> {
    return this.conditions.wait(() => !this.open);
  }

  // ---- single packets

  newId(): number {
    this.lastId = (this.lastId % 65_535) + 1;
    return this.lastId;
  }

  /** In one write. */
  send(...packets: Packet[]): void {
    const bytes = packets.map((packet) => generate(packet, { protocolVersion: this.version }));
    if (this.stream.writable) this.stream.write(Buffer.concat(bytes));
  }

  /** Takes the next packet of one of these types, or of any type; undefined if the connection ends first. */
  async next<T extends Packet['cmd']>(...types: T[]): Promise<Extract<Packet, { cmd: T }> | undefined> {
    const at = (): number => this.packets.findIndex(({ cmd }) => types.length === 0 || types.includes(cmd as T));
    const isOver = (): boolean => at() >= 0 || !this.open;
    // Another caller may take the packet that ended the wait.
    while (!isOver()) await this.conditions.wait(isOver);
    return at() < 0 ? undefined : (this.packets.splice(at(), 1)[0] as Extract<Packet, { cmd: T }>);
  }

  /** Sends a packet and takes the next one, whatever it is. */
  async ask(packet: Packet): Promise<Packet | undefined> {
    this.send(packet);
    const answer = await this.next();
    if (answer?.cmd === 'disconnect') await this.closed();
    return answer;
  }

  private handle(packet: Packet): void {
    const { cmd, messageId } = packet;
    if (cmd === 'publish') {
      this.messages.push(`${packet.topic} ${packet.payload} ${packet.qos}`);
      if (packet.qos > 0) this.send({ cmd: packet.qos === 1 ? 'puback' : 'pubrec', messageId });
    } else if (cmd === 'pubrel') this.send({ cmd: 'pubcomp', messageId });
    else if (cmd === 'pubrec' && (packet.reasonCode ?? 0) < 0x80) this.send({ cmd: 'pubrel', messageId });
    else this.packets.push(packet);
  }
}

function textOf(answer: Packet | undefined): string {
  if (answer === undefined) return 'closed';
  return `${answer.cmd} ${'granted' in answer ? answer.granted : Reflect.get(answer, 'reasonCode')}`;
}
