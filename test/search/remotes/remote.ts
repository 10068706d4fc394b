// A remote broker of a drawn make, at a distance on the fake clock. It serves bridges over loopback, with a codec that
// is not ours. Its only other client is the test, the *centre*.
import net from 'node:net';
import mqttPacket, { type IConnectPacket, type IPublishPacket, type Packet } from 'mqtt-packet';
import { matches } from '../../../src/core/mqtt/topic.ts';
import type { FakeClock } from '../../harness/clock.ts';

/** A number is the reason code of a refusal, as MQTT 5 has it. */
export type Habit = 'takes' | 'closes' | number;

export interface Make {
  readonly five: Habit;
  /** masks: it accepts the bit and does nothing with it, as NanoMQ does. */
  readonly bit: Habit | 'masks';
  readonly keptSession: Habit;
  /** A User Property in PUBLISH. */
  readonly marks: Habit;
  /** It accepts no other client id than "box". */
  readonly bindsId: boolean;
  readonly reportsSession: boolean;
  readonly roundTripMs: number;
  /** How many unacknowledged messages it sends. The others wait, and its acknowledgements pass them. */
  readonly sendWindow: number;
  /** How many messages a session holds, with those in flight. It silently drops further ones. */
  readonly sessionLimit: number;
}

export const MOSQUITTO: Make = {
  five: 'takes',
  bit: 'takes',
  keptSession: 'takes',
  marks: 'takes',
  bindsId: false,
  reportsSession: true,
  roundTripMs: 100,
  sendWindow: Number.POSITIVE_INFINITY,
  sessionLimit: Number.POSITIVE_INFINITY,
};
export const NANOMQ_OLD: Make = { ...MOSQUITTO, five: 0x84, bit: 'masks' };
export const NATS: Make = { ...MOSQUITTO, five: 0x84, bit: 0x84 };
export const RABBITMQ: Make = { ...MOSQUITTO, five: 'closes', bit: 'closes' };
export const ACTIVEMQ: Make = { ...NATS, reportsSession: false };

export interface Sent {
  readonly topic: string;
  readonly payload: string;
  readonly qos: 0 | 1 | 2;
  readonly retain?: boolean;
  /** The value of a User Property "unit". */
  readonly unit?: string;
}

interface Session {
  readonly filters: Map<string, { qos: number; keepsFlag: boolean; noLocal: boolean }>;
  readonly unacknowledged: Map<number, Sent>;
  /** Those of them that were sent on this connection. */
  inflight: Set<number>;
  readonly held: Map<number, Sent>;
  isKept: boolean;
  send: ((packet: Packet) => void) | null;
  end: () => void;
}

const WINDOW = 20;
const OLD_CODES: Record<number, number> = { 132: 1, 134: 4, 135: 5 };

export class ModelRemote {
  make: Make;
  /** While set, it meets every login with this. */
  refusal: Exclude<Habit, 'takes'> | null = null;
  port = 0;
  readonly got: Sent[] = [];
  readonly retained = new Map<string, Sent>();
  readonly sessions = new Map<string, Session>();
  readonly logins: IConnectPacket[] = [];
  /** By the type of packet. */
  readonly counts: Record<string, number> = {};
  readonly breaches: string[] = [];
  private readonly clock: FakeClock;
  private readonly sockets = new Set<net.Socket>();
  private readonly server = net.createServer({ noDelay: true }, (socket) => this.serve(socket));
  private lastId = 0;

  constructor(clock: FakeClock, make: Make) {
    this.clock = clock;
    this.make = make;
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    this.port = (this.server.address() as net.AddressInfo).port;
  }

  stop(): void {
    this.cut();
    this.server.close();
  }

  cut(): void {
    for (const session of this.sessions.values()) session.end();
    for (const socket of this.sockets) socket.destroy();
  }

  publish(message: Sent, from: Session | null = null): void {
    if (message.retain && message.payload === '') this.retained.delete(message.topic);
    else if (message.retain) this.retained.set(message.topic, message);
    for (const session of this.sessions.values()) {
      const [, options] = [...session.filters].find(([filter]) => matches(filter, message.topic)) ?? [];
      if (options !== undefined && !(options.noLocal && session === from))
        this.offer(session, { ...message, retain: message.retain && options.keepsFlag }, options.qos);
    }
  }

  private offer(session: Session, message: Sent, most: number): void {
    if (session.unacknowledged.size >= this.make.sessionLimit) return;
    const lowered = { ...message, qos: Math.min(message.qos, most, 1) as 0 | 1 };
    this.lastId = (this.lastId % 65_000) + 1;
    if (lowered.qos > 0) session.unacknowledged.set(this.lastId, lowered);
    else session.send?.(publishOf(lowered, this.lastId));
    this.pump(session);
  }

  private pump({ unacknowledged, inflight, send }: Session): void {
    for (const [id, message] of unacknowledged) {
      if (send === null || inflight.size >= this.make.sendWindow) return;
      if (!inflight.has(id)) send(publishOf(message, id));
      inflight.add(id);
    }
  }

  private habitOn(login: IConnectPacket): Habit {
    const { five, bit, keptSession, bindsId } = this.make;
    const hasBit = (login as { bridgeMode?: boolean }).bridgeMode === true;
    const keeps = !login.clean || (login.properties?.sessionExpiryInterval ?? 0) > 0;
    const habits = [
      this.refusal ?? 'takes',
      login.protocolVersion === 5 ? five : hasBit && bit !== 'masks' ? bit : 'takes',
      bindsId && login.clientId !== 'box' ? 0x87 : 'takes',
      keeps ? keptSession : 'takes',
    ] as const;
    return habits.find((habit) => habit !== 'takes') ?? 'takes';
  }

  private serve(socket: net.Socket): void {
    const parser = mqttPacket.parser();
    let login: IConnectPacket;
    let session: Session | null = null;
    let [isOver, inflight] = [false, 0];
    const later = (action: () => void): void => void this.clock.after(this.make.roundTripMs, action);
    const send = (packet: Packet, protocolVersion = login.protocolVersion): void =>
      later(() => {
        const isLast = packet.cmd === 'puback' || packet.cmd === 'pubcomp';
        if (isLast || (packet.cmd === 'pubrec' && packet.reasonCode)) inflight--;
        if (socket.writable) socket.write(mqttPacket.generate(packet, { protocolVersion }));
      });
    const end = (): void => {
      if (isOver) return;
      isOver = true;
      later(() => socket.end());
      if (session === null) return;
      session.send = null;
      if (!session.isKept) this.sessions.delete(login.clientId);
    };
    const connect = (): void => {
      const habit = this.habitOn(login);
      this.logins.push(login);
      if (typeof habit === 'number') {
        const connack = { cmd: 'connack', sessionPresent: false } as const;
        const isOld = login.protocolVersion !== 5 || habit === 0x84;
        if (isOld) send({ ...connack, returnCode: OLD_CODES[habit] ?? 3 }, 4);
        else send({ ...connack, reasonCode: habit });
      }
      if (habit === 'takes') accept();
      else end();
    };
    const accept = (): void => {
      const { clientId, clean, protocolVersion, properties } = login;
      if (protocolVersion === 5) this.sessions.get(clientId)?.send?.({ cmd: 'disconnect', reasonCode: 0x8e });
      this.sessions.get(clientId)?.end();
      const old = clean ? undefined : this.sessions.get(clientId);
      const kept = old ?? { filters: new Map(), unacknowledged: new Map(), held: new Map() };
      const isKept = protocolVersion === 5 ? (properties?.sessionExpiryInterval ?? 0) > 0 : !clean;
      session = Object.assign(kept, { inflight: new Set<number>(), isKept, send, end });
      this.sessions.set(clientId, session);
      const sessionPresent = old !== undefined && this.make.reportsSession;
      send({ cmd: 'connack', sessionPresent, returnCode: 0, reasonCode: 0, properties: { receiveMaximum: WINDOW } });
      this.pump(session);
    };
    const receive = (packet: IPublishPacket, from: Session): void => {
      const { topic, qos, retain, messageId = 0, properties } = packet;
      const isFive = login.protocolVersion === 5;
      if (qos > 0 && ++inflight > WINDOW && isFive) this.breaches.push('the Receive Maximum is exceeded');
      if (from.held.size >= WINDOW && !from.held.has(messageId)) this.breaches.push('too many of QoS 2 are held');
      const habit = topic.includes('denied') ? 0x87 : properties?.userProperties ? this.make.marks : 'takes';
      if (habit === 'closes') {
        end();
        return;
      }
      const unit = properties?.userProperties?.unit as string | undefined;
      const message = { topic, payload: String(packet.payload), qos, retain, unit };
      if (qos > 0)
        send({ cmd: qos === 1 ? 'puback' : 'pubrec', messageId, reasonCode: habit === 'takes' || !isFive ? 0 : habit });
      if (habit === 'takes' && qos === 2) from.held.set(messageId, message);
      else if (habit === 'takes') this.take(message, from);
    };
    parser.on('packet', (packet) => {
      if (isOver) return;
      this.counts[packet.cmd] = (this.counts[packet.cmd] ?? 0) + 1;
      if (packet.cmd === 'connect') {
        login = packet;
        connect();
      } else if (session === null) return;
      else if (packet.cmd === 'publish') receive(packet, session);
      else if (packet.cmd === 'disconnect') {
        if (packet.properties?.sessionExpiryInterval === 0) session.isKept = false;
        end();
      } else this.control(packet, session, login);
    });
    this.sockets.add(socket);
    socket.on('data', (chunk) => parser.parse(chunk));
    socket.on('error', () => {});
    socket.on('close', () => {
      this.sockets.delete(socket);
      end();
    });
  }

  private take(message: Sent, from: Session): void {
    if (!message.topic.startsWith('$')) this.got.push(message);
    this.publish(message, from);
  }

  private control(packet: Packet, session: Session, login: IConnectPacket): void {
    const { messageId = 0 } = packet;
    if (packet.cmd === 'pingreq') session.send?.({ cmd: 'pingresp' });
    else if (packet.cmd === 'puback') {
      session.unacknowledged.delete(messageId);
      session.inflight.delete(messageId);
      this.pump(session);
    } else if (packet.cmd === 'pubrel') {
      const message = session.held.get(messageId);
      session.held.delete(messageId);
      if (message !== undefined) this.take(message, session);
      session.send?.({ cmd: 'pubcomp', messageId });
    } else if (packet.cmd === 'unsubscribe') {
      session.filters.delete(packet.unsubscriptions[0]);
      session.send?.({ cmd: 'unsuback', messageId, granted: [0] });
    } else if (packet.cmd === 'subscribe') {
      const [{ topic: filter, qos, rap, nl, rh }] = packet.subscriptions;
      const isBridge = (login as { bridgeMode?: boolean }).bridgeMode === true && this.make.bit === 'takes';
      const fetches = !rh || (rh === 1 && !session.filters.has(filter));
      // The codec sets both options for the bridge bit, whatever this make does with it.
      const [keepsFlag, noLocal] = login.protocolVersion === 5 ? [rap === true, nl === true] : [isBridge, isBridge];
      session.filters.set(filter, { qos, keepsFlag, noLocal });
      session.send?.({ cmd: 'suback', messageId, granted: [qos] });
      for (const value of this.retained.values())
        if (fetches && matches(filter, value.topic)) this.offer(session, value, qos);
    }
  }
}

function publishOf({ topic, payload, qos, retain = false, unit }: Sent, messageId: number): IPublishPacket {
  const properties = unit === undefined ? undefined : { userProperties: { unit } };
  return { cmd: 'publish', topic, payload, qos, retain, dup: false, messageId, properties };
}
