// One connection of a scripted client: turns actions into bytes, records all it sends and receives, and keeps the
// client's half of the QoS exchanges. Knows nothing of the model and checks nothing. Driven by play.ts.
import { generate, type IPublishPacket, type Packet, parser } from 'mqtt-packet';
import { connectPacket, publishPacket, subscription, withProperties } from './packets.ts';
import type { Action, Login, Version } from './script.ts';
import type { Subject, Wire } from './subject.ts';
import type { Fact } from './trace.ts';
import { violationBytes } from './violations.ts';

type Acknowledgement = { cmd: 'puback' | 'pubrec' | 'pubrel' | 'pubcomp'; messageId: number; reasonCode?: number };

/** Unfinished publishes of one client id, by packet id; null once PUBREL has been sent. Outlives connections. */
export type Unfinished = Map<number, IPublishPacket | null>;

/** Packet ids of SUBSCRIBE and UNSUBSCRIBE start here, out of the way of those of messages. */
const FIRST_REQUEST_ID = 1000;

export class Client {
  /** leaving: it has sent something that ends the connection. */
  state: 'connecting' | 'connected' | 'leaving' | 'closed' = 'connecting';
  slow: boolean;
  readonly link: string;
  readonly login: Login;
  private readonly version: Version;
  private readonly unfinished: Unfinished;
  private readonly note: (fact: Fact) => void;
  private readonly owed: Acknowledgement[] = [];
  private readonly aliases = new Map<number, string>();
  private readonly output: Buffer[] = [];
  private wire: Wire | null = null;
  private count = 0;

  constructor(link: string, login: Login, unfinished: Unfinished, note: (fact: Fact) => void) {
    this.link = link;
    this.login = login;
    this.version = login.version ?? 5;
    this.slow = login.slow ?? false;
    this.unfinished = unfinished;
    this.note = note;
  }

  async connect(subject: Subject, clientId: string, written: (packet: IPublishPacket) => void): Promise<void> {
    const { link, login } = this;
    const { listener = 'main' } = login;
    const packets = parser({ protocolVersion: this.version });
    packets.on('packet', (packet) => this.receive(packet));
    packets.on('error', (error) => this.note({ is: 'broken', text: `${link} cannot read a packet: ${error}` }));
    const sent = parser({ protocolVersion: this.version });
    sent.on('packet', (packet) => packet.cmd === 'publish' && written(packet)).on('error', () => {});
    this.wire = await subject.dial(listener, {
      onData: (bytes) => packets.parse(bytes),
      onClose: () => this.end('closed'),
      onWritten: (bytes) => sent.parse(bytes),
    });
    this.note({ is: 'opened', link, listener });
    this.send(connectPacket(login, clientId, `will-${link}`));
    this.flush();
  }

  /** Resends the unfinished exchanges of an earlier connection [MQTT-4.4.0-1]. */
  resume(): void {
    if (this.state !== 'connected') return;
    for (const [messageId, packet] of this.unfinished) {
      if (packet === null) this.owed.push({ cmd: 'pubrel', messageId });
      else this.resend(packet);
    }
    this.flush();
  }

  act(actions: readonly Action[]): void {
    for (const action of actions) if (this.state === 'connected') this.perform(action);
    this.flush();
  }

  /** Sends all acknowledgements it owes, unless it is slow. False if nothing was sent. */
  answer(): boolean {
    if (this.slow || this.state !== 'connected' || this.owed.length === 0) return false;
    this.act(this.owed.map(() => ({ do: 'acknowledge' })));
    return true;
  }

  /** Stops receiving. `how` is recorded in the trace unless it is null. */
  end(how: 'dropped' | 'closed' | null): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    if (how !== null) this.note({ is: how, link: this.link });
  }

  drop(how: 'dropped' | null): void {
    this.end(how);
    this.wire?.drop();
  }

  private perform(action: Action): void {
    const { version } = this;
    const messageId = FIRST_REQUEST_ID + this.count++;
    if (action.do === 'publish') for (let i = 0; i < (action.times ?? 1); i++) this.publish(action);
    else if (action.do === 'acknowledge') this.acknowledge(action);
    else if (action.do === 'stray') this.send({ cmd: 'pubrel', messageId });
    else if (action.do === 'ping') this.send({ cmd: 'pingreq' });
    else if (action.do === 'subscribe') {
      const subscriptions = (action.filters?.length ? action.filters : [{}]).map((one) => subscription(one, version));
      const properties = withProperties(version, { subscriptionIdentifier: action.identifier });
      this.send({ cmd: 'subscribe', messageId, subscriptions, ...properties });
    } else if (action.do === 'unsubscribe') {
      this.send({ cmd: 'unsubscribe', messageId, unsubscriptions: [action.filter ?? '#'] });
    } else if (action.do === 'repeat') {
      const packet = [...this.unfinished.values()].find((one) => one?.qos === 2);
      if (packet) this.resend(packet);
    } else if (action.do === 'disconnect') {
      const properties = withProperties(version, { sessionExpiryInterval: action.expiry });
      this.send({ cmd: 'disconnect', reasonCode: version === 5 && action.withWill ? 4 : 0, ...properties });
      this.state = 'leaving';
    } else {
      const { how = 'packet type 0' } = action;
      const bytes = violationBytes(how, version);
      if (bytes === null) return;
      this.note({ is: 'violated', link: this.link, how });
      this.output.push(bytes);
      this.state = 'leaving';
    }
  }

  private publish(action: Extract<Action, { do: 'publish' }>): void {
    const packet = publishPacket(action, `${this.link}-${this.count++}`, this.version);
    if (packet.qos > 0) {
      // The lowest free one, so that an identifier the broker failed to release is reused immediately.
      packet.messageId = 1;
      while (this.unfinished.has(packet.messageId)) packet.messageId++;
      this.unfinished.set(packet.messageId, packet);
    }
    const topicAlias = this.version === 5 ? action.alias : undefined;
    if (topicAlias === undefined) this.send(packet);
    else {
      const topic = this.aliases.get(topicAlias) === packet.topic ? '' : packet.topic;
      this.aliases.set(topicAlias, packet.topic);
      this.send({ ...packet, topic, properties: { ...packet.properties, topicAlias } });
    }
    if (!action.release || packet.qos < 2 || packet.messageId === undefined) return;
    this.unfinished.set(packet.messageId, null);
    this.send({ cmd: 'pubrel', messageId: packet.messageId });
  }

  private resend({ properties = {}, ...packet }: IPublishPacket): void {
    this.send({ ...packet, dup: true, ...withProperties(this.version, properties) });
  }

  private acknowledge({ skip = 0, how }: Extract<Action, { do: 'acknowledge' }>): void {
    if (this.owed.length === 0) return;
    const [packet] = this.owed.splice(skip % this.owed.length, 1);
    const first = packet.cmd === 'puback' || packet.cmd === 'pubrec';
    if (first && how === 'refusing' && this.version === 5) packet.reasonCode = 0x80;
    if (first && how === 'wrong kind') {
      packet.cmd = packet.cmd === 'puback' ? 'pubrec' : 'puback';
      this.state = 'leaving';
    }
    if (packet.cmd === 'pubrel') this.unfinished.set(packet.messageId, null);
    this.send(packet);
  }

  private receive(packet: Packet): void {
    if (this.state === 'closed') return;
    const { messageId = 0 } = packet;
    const owe = (cmd: Acknowledgement['cmd']): void => {
      if (!this.owed.some((one) => one.cmd === cmd && one.messageId === messageId)) this.owed.push({ cmd, messageId });
    };
    if (packet.cmd === 'connack' && !packet.reasonCode && !packet.returnCode) {
      this.state = 'connected';
      // 3.1 has no Session Present.
      if (this.version === 3 ? this.login.clean : !packet.sessionPresent) this.unfinished.clear();
    } else if (packet.cmd === 'publish' && packet.qos > 0) owe(packet.qos === 1 ? 'puback' : 'pubrec');
    else if (packet.cmd === 'pubrel') owe('pubcomp');
    else if (packet.cmd === 'pubrec' && (packet.reasonCode ?? 0) < 0x80) {
      if (this.unfinished.get(messageId)) owe('pubrel');
    } else if (['puback', 'pubrec', 'pubcomp'].includes(packet.cmd)) this.unfinished.delete(messageId);
    this.note({ is: 'received', link: this.link, packet });
  }

  private send(packet: Packet): void {
    this.note({ is: 'sent', link: this.link, packet });
    this.output.push(generate(packet, { protocolVersion: this.version }));
  }

  private flush(): void {
    const packets = this.output.length;
    const bytes = Buffer.concat(this.output.splice(0));
    const { chunkBytes = bytes.length } = this.login;
    for (let at = 0; at < bytes.length; at += chunkBytes)
      this.wire?.write(bytes.subarray(at, at + chunkBytes), packets);
  }
}
