// The far ends of bridges: an MQTT broker and an NNG peer, which note what they get and can be out of reach.
import type { Socket } from 'node:net';
import type { ISubscription, Packet } from 'mqtt-packet';
import { matches } from '../../../src/core/mqtt/topic.ts';
import { TestClient } from '../../harness/client.ts';
import { messageText, type Scene } from './client.ts';

abstract class Remote {
  protected readonly scene: Scene;
  protected socket: Socket | null = null;
  private isReachable = true;

  constructor(scene: Scene) {
    this.scene = scene;
  }

  serve(socket: Socket): void {
    if (!this.isReachable) socket.destroy();
    else {
      this.socket = socket;
      this.greet(socket);
    }
  }

  /** Returns once a bridge has had the time to notice. */
  async reachable(isReachable: boolean): Promise<void> {
    this.isReachable = isReachable;
    if (!isReachable) this.socket?.destroy();
    await this.scene.settle();
    await this.scene.wait(isReachable ? 4000 : 6000);
  }

  protected abstract greet(socket: Socket): void;
}

export class RemoteBroker extends Remote {
  private talk: TestClient | null = null;
  private connect = '';
  private readonly subscriptions = new Map<string, ISubscription & { identifier?: number }>();
  private readonly retained = new Map<string, string>();
  private lastId = 0;

  /** Sends the message if a subscription matches, as a broker would. */
  publish(name: string, payload: string, retain = false): Promise<void> {
    const topic = this.scene.spell(name);
    const found = [...this.subscriptions.values()].find((one) => matches(one.topic, topic));
    const properties = found?.identifier === undefined ? {} : { subscriptionIdentifier: found.identifier };
    const packet = { topic, payload: Buffer.from(payload, 'latin1'), retain, dup: false, properties };
    if (found !== undefined) this.talk?.send({ cmd: 'publish', ...packet, qos: found.qos, messageId: ++this.lastId });
    return this.scene.settle();
  }

  /** Notes the CONNECT of the open connection, its subscriptions, and the retained values. */
  show(): void {
    const session = this.socket?.writable
      ? [this.connect, ...[...this.subscriptions].sort().map(([, one]) => JSON.stringify(one))]
      : [];
    for (const line of [...session, ...[...this.retained].sort()]) this.scene.note('remote', `has ${line}`);
  }

  protected greet(socket: Socket): void {
    const talk: TestClient = new TestClient(socket, { onPacket: (packet) => this.take(packet, talk) });
    this.talk = talk;
  }

  private take(packet: Packet, talk: TestClient): void {
    const { messageId } = packet;
    if (packet.cmd === 'connect') {
      this.connect = JSON.stringify({ ...packet, length: 0 });
      if (packet.clean) this.subscriptions.clear();
      talk.send({ cmd: 'connack', sessionPresent: this.subscriptions.size > 0, returnCode: 0, reasonCode: 0 });
    } else if (packet.cmd === 'subscribe') {
      const { subscriptionIdentifier: identifier, ...more } = packet.properties ?? {};
      for (const one of packet.subscriptions) this.subscriptions.set(one.topic, { ...one, ...more, identifier });
      talk.send({ cmd: 'suback', messageId, granted: packet.subscriptions.map(({ qos }) => qos) });
    } else if (packet.cmd === 'unsubscribe') {
      for (const filter of packet.unsubscriptions) this.subscriptions.delete(filter);
      talk.send({ cmd: 'unsuback', messageId, granted: packet.unsubscriptions.map(() => 0) });
    } else if (packet.cmd === 'publish') {
      this.scene.note('remote', messageText(packet));
      if (packet.retain && packet.topic.endsWith('state')) this.retained.set(packet.topic, String(packet.payload));
    } else if (packet.cmd === 'pingreq') talk.send({ cmd: 'pingresp' });
  }
}

const PAIR0 = 0x10;
const REQ = 0x30;
const REP = 0x31;

/** Speaks the protocol that fits the bridge, and replies to a request with its body. */
export class NngPeer extends Remote {
  /** It leaves requests unanswered. */
  mute = false;
  private protocol = 0;

  send(...bodies: string[]): Promise<void> {
    const requestId = this.protocol === REP ? '\x80\0\0\x01' : '';
    for (const body of bodies) this.write(Buffer.from(requestId + this.scene.spell(body), 'latin1'));
    return this.scene.settle();
  }

  protected greet(socket: Socket): void {
    let rest = Buffer.alloc(0);
    let protocol = 0;
    socket.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      if (protocol === 0) {
        protocol = rest[5];
        this.protocol = protocol;
        socket.write(Buffer.from([0, 0x53, 0x50, 0, 0, protocol === PAIR0 ? protocol : protocol ^ 1, 0, 0]));
        rest = rest.subarray(8);
      }
      while (rest.length >= 8 && rest.length >= 8 + rest.readUInt32BE(4)) {
        const frame = rest.subarray(8, 8 + rest.readUInt32BE(4));
        rest = rest.subarray(8 + frame.length);
        this.scene.note('nng', `got ${frame.toString('latin1', protocol >> 4 === REQ >> 4 ? 4 : 0)}`);
        if (protocol === REQ && !this.mute) this.write(frame);
      }
    });
  }

  private write(frame: Buffer): void {
    const head = Buffer.alloc(8);
    head.writeUInt32BE(frame.length, 4);
    if (this.socket?.writable) this.socket.write(Buffer.concat([head, frame]));
  }
}
