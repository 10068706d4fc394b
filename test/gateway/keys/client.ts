// A device on the stage: it spells topics as the scene does, and notes every packet that it gets.
import type { Duplex } from 'node:stream';
import type { IConnectPacket, IPublishPacket, Packet } from 'mqtt-packet';
import { TestClient } from '../../harness/client.ts';
import type { Place, Spelling } from './stage.ts';

/** What the peers need of the stage. */
export interface Scene {
  readonly spelling: Spelling;
  dial(place: Place): Duplex;
  spell(text: string): string;
  note(who: string, what: string): void;
  settle(): Promise<void>;
  wait(ms: number): Promise<void>;
}

export interface Login {
  readonly at?: Place;
  readonly version?: 4 | 5;
  /** The password is "pw-" and the name, unless it is given. */
  readonly username?: string;
  readonly password?: string;
  /** In place of the name under which the stage knows it. */
  readonly clientId?: string;
  readonly kept?: boolean;
  /** It connects again when a change has closed its connection. */
  readonly stays?: boolean;
  /** It acknowledges nothing. */
  readonly mute?: boolean;
  readonly keepalive?: number;
  readonly properties?: IConnectPacket['properties'];
}

export interface Sending {
  readonly qos?: 0 | 1 | 2;
  readonly retain?: boolean;
  /** Messages in one write; each payload then ends with its number. */
  readonly times?: number;
}

/** Long payloads show their length. */
export function messageText({ topic, payload, qos, retain, properties }: IPublishPacket): string {
  const text = payload.length > 200 ? `${payload.length} bytes` : payload.toString('latin1');
  return `got ${topic} ${text} qos ${qos}${retain ? ' retained' : ''} ${JSON.stringify(properties ?? {})}`;
}

export class Client {
  isOpen = false;
  private readonly scene: Scene;
  private readonly name: string;
  private login: Login = {};
  private talk: TestClient | null = null;
  private lastId = 0;

  constructor(scene: Scene, name: string) {
    this.scene = scene;
    this.name = name;
  }

  get stays(): boolean {
    return this.login.stays === true;
  }

  async connect(login = this.login): Promise<void> {
    const { at = 'main', version = 5, username, kept = false, keepalive = 0, clientId = this.name } = login;
    const password = username === undefined ? undefined : Buffer.from(login.password ?? `pw-${username}`);
    const properties = { sessionExpiryInterval: kept ? 3600 : 0, ...login.properties };
    const stream = this.scene.dial(at);
    const closed = (): void => {
      if (this.talk !== talk || !this.isOpen) return;
      this.isOpen = false;
      this.scene.note(this.name, 'closed');
    };
    stream.on('close', closed).on('end', closed);
    const talk = new TestClient(stream, { version, manual: login.mute, onPacket: (packet) => this.take(packet) });
    Object.assign(this, { login, talk, isOpen: true });
    await this.send({
      ...{ cmd: 'connect', protocolVersion: version, clientId, clean: !kept, keepalive, username, password },
      ...(version === 5 && { properties }),
    });
  }

  subscribe(...filters: string[]): Promise<void> {
    const subscriptions = filters.map((filter) => ({ topic: this.scene.spell(filter), qos: 1 as const }));
    return this.send({ cmd: 'subscribe', messageId: ++this.lastId, subscriptions });
  }

  /** Connects first if an earlier packet has cost it the connection. */
  async publish(name: string, text: string, { qos = 1, retain = false, times }: Sending = {}): Promise<void> {
    const { topicPrefix = '', pauseMs } = this.scene.spelling;
    if (!this.isOpen) await this.connect();
    const topic = (name.startsWith('$') ? '' : topicPrefix) + this.scene.spell(name);
    const packets = Array.from({ length: times ?? 1 }, (_, i): Packet => {
      const payload = Buffer.from(times === undefined ? text : text + i, 'latin1');
      return { cmd: 'publish', topic, payload, qos, retain, dup: false, messageId: ++this.lastId };
    });
    await this.send(...packets);
    if (pauseMs !== undefined) await this.scene.wait(pauseMs);
  }

  leave(): Promise<void> {
    return this.send({ cmd: 'disconnect' });
  }

  private send(...packets: Packet[]): Promise<void> {
    this.talk?.send(...packets);
    return this.scene.settle();
  }

  private take(packet: Packet): void {
    const { cmd, retain, qos, dup, length, topic, payload, messageId, ...rest } = packet as IPublishPacket;
    if (packet.cmd === 'publish') this.scene.note(this.name, messageText(packet));
    else if (packet.cmd !== 'pubrel') this.scene.note(this.name, `${cmd} ${JSON.stringify(rest)}`);
  }
}
