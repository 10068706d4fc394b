// Keeps the delivery ledger while a script runs. It shares no state and no excuse with the model in broker/: it owes a
// message only where the trace leaves no doubt, and then accepts nothing but a delivery, a waiting copy or an allowed
// drop. Source: docs/delivery/promises.md.
import type { IConnectPacket, IPublishPacket, Packet } from 'mqtt-packet';
import { type Debt, DeliveryLedger } from '../../harness/delivery-ledger.ts';
import { isShared, isWelcome, matches, may } from './broker/rights.ts';
import type { Identity } from './broker/state.ts';
import type { Access, Limits, Listener, Settings } from './script.ts';
import type { CountedDrop, WaitingCopy } from './subject.ts';
import type { DiskState, Entry } from './trace.ts';

interface Published {
  readonly topic: string;
  readonly qos: number;
  readonly bytes: number;
  readonly expiresMs: number;
  acknowledged: boolean;
}

/** Its receiver is a client id, or the filter of a shared subscription. */
interface Owed extends Debt {
  readonly message: Published;
  /** The sessions that may hold it. */
  readonly holders: Set<Subscriber>;
  /** Those of them that may have ended since. */
  readonly leftBy: Set<Subscriber>;
  /** Those for which a kill may have come between recording it as sent at QoS 2 and sending it. */
  readonly maybeSentTo: Set<Subscriber>;
  /** A session that has ended was not stored, so it may wait in memory for a hand-over. */
  isVolatile?: boolean;
  /** It may travel at QoS 0. */
  atMostOnce: boolean;
  /** The gateway was not quiet since it was published, or it may still wait behind retained messages. */
  isFresh: boolean;
}

interface Subscriber {
  readonly clientId: string;
  identity: Identity | null;
  line: Line | null;
  expiryMs: number;
  /** The earliest time at which its session can expire. */
  endsMs: number;
  /** The QoS of the subscriptions that it certainly has. Emptied whenever its session may have ended. */
  readonly filters: Map<string, number>;
  /** The lowest QoS with which it has ever asked for each filter. */
  readonly asked: Map<string, number>;
  /** It has connected, subscribed or left since the gateway was last quiet. */
  isChanging: boolean;
}

interface Line {
  readonly listener: Listener;
  connect?: IConnectPacket;
  subscriber?: Subscriber;
  isOpen: boolean;
  readonly aliases: Map<number, string>;
  /** Its unanswered PUBLISH and SUBSCRIBE packets, by packet id. */
  readonly published: Map<number, Published>;
  readonly subscribing: Map<number, (string | null)[]>;
  /** Its QoS 0 messages since the gateway was last quiet. */
  unconfirmed: Published[];
  /** The payloads of QoS 1 that it has yet to acknowledge, by packet id. */
  readonly received: Map<number, string>;
  /** The packet ids of all exchanges that it has yet to finish. */
  readonly unfinished: Set<number>;
}

interface Occasion {
  readonly drop: CountedDrop;
  readonly debts: readonly Owed[];
  readonly holder: Subscriber | undefined;
  readonly disk: DiskState;
}

const idOf = (payload: unknown): string => String(payload).replace(/\.+$/, '');

/** The state of a new subscription goes before live messages, and needs the client's acknowledgements. */
const mayAwaitState = ({ line }: Subscriber): boolean =>
  line !== null && line.subscribing.size > 0 && line.unfinished.size > 0;

export class Auditor {
  private readonly ledger = new DeliveryLedger<Owed>();
  private readonly limits: Limits;
  private readonly lines = new Map<string, Line>();
  private readonly subscribers = new Map<string, Subscriber>();
  private readonly messages = new Map<string, Published>();
  /** The rights in force; two during a reload. */
  private accesses: Access[];
  /** They are judged when the gateway is quiet: it may end a connection before the trace shows that. */
  private readonly drops: Occasion[] = [];
  private disk: DiskState = 'ok';
  private nowMs = 0;

  constructor({ access = {}, limits = {} }: Settings) {
    this.accesses = [access];
    this.limits = limits;
  }

  follow(entry: Entry): void {
    this.advance(entry.atMs);
    if (entry.is === 'opened') {
      const maps = { aliases: new Map(), published: new Map(), subscribing: new Map(), received: new Map() };
      this.lines.set(entry.link, {
        listener: entry.listener,
        isOpen: true,
        unconfirmed: [],
        unfinished: new Set(),
        ...maps,
      });
    } else if ('link' in entry) {
      const line = this.lines.get(entry.link) as Line;
      if (entry.is === 'sent') this.sent(line, entry.packet);
      else if (entry.is === 'received') this.received(line, entry.packet);
      else this.close(line);
    } else if (entry.is === 'quiet') this.quiet();
    else if (entry.is === 'disk') this.disk = entry.state;
    else if (entry.is === 'reloaded') this.accesses.push(entry.access);
    else if (entry.is === 'killed' || entry.is === 'stopping') this.down(entry.is === 'killed');
  }

  /** The gateway has written a PUBLISH of QoS 2. Read or not, no other member may get it [MQTT-4.8.2-5]. */
  written(clientId: string, payload: string): void {
    this.ledger.found(this.heldBy(clientId, idOf(payload), true));
  }

  dropped(drop: CountedDrop): void {
    this.advance(drop.atMs);
    const clientId = /^client:(.*)/.exec(drop.receiver)?.[1];
    // A message that waits for a hand-over is dropped in the name of its group.
    const debts = clientId === undefined ? this.ofGroupIn(drop.receiver) : this.heldBy(clientId);
    const concerned = debts.filter(({ message }) => drop.topic === '' || drop.topic === message.topic);
    this.drops.push({ drop, debts: concerned, holder: this.subscribers.get(clientId ?? ''), disk: this.disk });
  }

  /** The verdict, given what the gateway's queues hold at the end. */
  losses(waiting: readonly WaitingCopy[]): string[] {
    for (const { receiver, payload } of waiting)
      this.ledger.found(this.ledger.debts(idOf(payload)).filter((debt) => debt.receiver === receiver));
    return this.ledger.losses(({ message }) => message.acknowledged);
  }

  // ---- what the manual allows

  private allows({ drop, holder, disk }: Occasion, debt: Owed): boolean {
    const { reason, queued, atMs } = drop;
    const { message } = debt;
    const { max_mqueue_len: limit = Infinity, queue_qos0: keepsQos0 = false } = this.limits;
    const hasExpired = message.expiresMs <= atMs;
    const others = [...this.subscribers.values()].filter((one) => one !== holder && this.couldTake(one, debt));
    const mustStay = !isShared(debt.receiver) || (holder !== undefined && debt.maybeSentTo.has(holder));
    const hasNoHeir = mustStay || hasExpired || others.length === 0;
    if (reason === 'expired') return hasExpired; // [exception 4]
    // Only a shared message can outlive its session [exception 4], unless it was sent at QoS 2 [exception 7].
    if (reason === 'session-ended') return hasNoHeir && (holder === undefined || debt.leftBy.has(holder));
    if (holder === undefined) return false;
    const isFull = ({ clientId }: Subscriber): boolean => (queued.get(clientId) ?? 0) >= limit;
    switch (reason) {
      case 'too-large': // [exception 4]
        return hasNoHeir && (holder.isChanging || !fits(holder, message));
      case 'forbidden': // [exception 5]
        return holder.isChanging || !this.mayRead(holder, message.topic);
      case 'queue-full': // [exception 4]
        return isFull(holder) && (disk !== 'ok' || others.every(isFull));
      case 'away': // [exception 2]
        return debt.atMostOnce && !keepsQos0 && (holder.isChanging || holder.line === null);
      // QoS 0 is written only if it is queued, and behind others [exception 2].
      case 'store-full':
        return debt.atMostOnce && keepsQos0 && disk !== 'ok' && (queued.get(holder.clientId) ?? 0) > 0;
      default:
        return false;
    }
  }

  /** Whether it may be on its way at QoS 0, which ends with the connection or the gateway [exception 2]. */
  private mayVanish({ atMostOnce, isFresh, receiver, message }: Owed): boolean {
    return atMostOnce && (isFresh || this.limits.queue_qos0 === true || (isShared(receiver) && message.qos > 0));
  }

  /** Whether a member of the debt's group could certainly take its message, given room. */
  private couldTake(one: Subscriber, { receiver, message }: Owed): boolean {
    const qos = isShared(receiver) ? one.filters.get(receiver) : undefined;
    if (qos === undefined || one.isChanging || !this.mayRead(one, message.topic)) return false;
    return one.line === null ? Math.min(qos, message.qos) > 0 : fits(one, message);
  }

  private mayRead({ identity }: Subscriber, topic: string): boolean {
    return identity !== null && this.may(identity, 'read', topic);
  }

  private may(who: Identity, action: 'read' | 'write', topic: string): boolean {
    return this.accesses.every((access) => isWelcome({ access }, who) && may({ access }, who, action, topic));
  }

  // ---- what is owed

  private heldBy(clientId = '', id?: string, onlyShared = false): Owed[] {
    const holder = this.subscribers.get(clientId) as Subscriber;
    return this.ledger.debts(id).filter((debt) => debt.holders.has(holder) && (!onlyShared || isShared(debt.receiver)));
  }

  private ofGroupIn(party: string): Owed[] {
    return this.ledger.debts().filter(({ receiver }) => isShared(receiver) && party.endsWith(receiver));
  }

  private publish(line: Line, packet: IPublishPacket): void {
    const alias = packet.properties?.topicAlias ?? 0;
    const topic = packet.topic || (line.aliases.get(alias) ?? '');
    line.aliases.set(alias, topic);
    const id = idOf(packet.payload);
    const { qos, messageId = 0 } = packet;
    const expiresMs = this.nowMs + (packet.properties?.messageExpiryInterval ?? Infinity) * 1000;
    const known = this.messages.get(id);
    const message = known ?? { topic, qos, bytes: packet.payload.length, expiresMs, acknowledged: false };
    if (qos === 0) line.unconfirmed.push(message);
    else line.published.set(messageId, message);
    // Empty payloads cannot be told apart.
    if (id === '') return;
    this.messages.set(id, message);
    const from = line.subscriber?.identity;
    const owed = from && this.may(from, 'write', topic) ? this.owedFor(id, message) : [];
    if (known === undefined) for (const debt of owed) this.ledger.owe(debt);
    // Any of its copies may be the one that counts, unless an earlier one is acknowledged.
    if (known === undefined || known.acknowledged) return;
    for (const debt of this.ledger.debts(id)) {
      const again = owed.find(({ receiver }) => receiver === debt.receiver);
      if (again === undefined) this.ledger.cancel([debt]);
      else Object.assign(debt, { isFresh: true, atMostOnce: debt.atMostOnce || again.atMostOnce });
    }
  }

  private owedFor(id: string, message: Published): Owed[] {
    const all = [...this.subscribers.values()];
    const qosOf = new Map<string, number>();
    for (const one of all) {
      if (one.isChanging || !this.mayRead(one, message.topic)) continue;
      for (const [filter, qos] of one.filters) {
        if (!matches(filter, message.topic)) continue;
        const receiver = isShared(filter) ? filter : one.clientId;
        qosOf.set(receiver, Math.max(qos, qosOf.get(receiver) ?? 0));
      }
    }
    return [...qosOf].map(([receiver, qos]) => {
      const holders = all.filter((one) => (isShared(receiver) ? one.asked.has(receiver) : one.clientId === receiver));
      const members = isShared(receiver) ? holders : [];
      const lowest = Math.min(message.qos, qos, ...members.map((one) => one.asked.get(receiver) ?? 2));
      const sets = { holders: new Set(holders), leftBy: new Set<Subscriber>(), maybeSentTo: new Set<Subscriber>() };
      return { receiver, id, message, ...sets, atMostOnce: lowest === 0, isFresh: true };
    });
  }

  // ---- the trace

  private sent(line: Line, packet: Packet): void {
    const { subscriber } = line;
    const { messageId = 0 } = packet;
    if (packet.cmd === 'puback' || packet.cmd === 'pubcomp') line.unfinished.delete(messageId);
    if (packet.cmd === 'connect') this.connecting(line, packet);
    else if (subscriber === undefined) return;
    else if (packet.cmd === 'publish') this.publish(line, packet);
    else if (packet.cmd === 'puback' && line.received.has(messageId)) {
      this.ledger.found(this.heldBy(subscriber.clientId, line.received.get(messageId), true));
      line.received.delete(messageId);
    } else if (packet.cmd === 'subscribe') {
      for (const { topic, qos } of packet.subscriptions) this.asking(subscriber, topic, qos);
      // With No Local, not all that matches is owed.
      line.subscribing.set(
        messageId,
        packet.subscriptions.map(({ topic, nl }, i, all) =>
          nl || all.slice(i + 1).some((later) => later.topic === topic) ? null : topic,
        ),
      );
    } else if (packet.cmd === 'unsubscribe') for (const filter of packet.unsubscriptions) forget(subscriber, filter);
    else if (packet.cmd === 'disconnect') {
      const seconds = packet.properties?.sessionExpiryInterval ?? Infinity;
      subscriber.expiryMs = Math.min(subscriber.expiryMs, seconds * 1000);
      this.close(line);
    }
  }

  /** Until its SUBACK, the subscription is in doubt. A new member may be handed what its group is owed. */
  private asking(subscriber: Subscriber, filter: string, qos: number): void {
    forget(subscriber, filter);
    subscriber.isChanging = true;
    subscriber.asked.set(filter, Math.min(qos, subscriber.asked.get(filter) ?? 2));
    for (const debt of this.ledger.debts().filter(({ receiver }) => receiver === filter && isShared(filter))) {
      debt.holders.add(subscriber);
      debt.atMostOnce ||= qos === 0;
    }
  }

  private received(line: Line, packet: Packet): void {
    const { subscriber } = line;
    const { messageId = 0 } = packet;
    if (packet.cmd === 'pubrel' || (packet.cmd === 'publish' && packet.qos > 0)) line.unfinished.add(messageId);
    if (packet.cmd === 'connack') {
      if (packet.reasonCode || packet.returnCode) line.isOpen = false;
      else this.connected(line, packet.sessionPresent);
    } else if (packet.cmd === 'publish' && subscriber !== undefined) {
      const id = idOf(packet.payload);
      // A member has a shared message of QoS 1 only once it has acknowledged it.
      const debts = this.heldBy(subscriber.clientId, id);
      this.ledger.found(packet.qos === 0 ? debts : debts.filter(({ receiver }) => !isShared(receiver)));
      if (packet.qos === 1) line.received.set(messageId, id);
    } else if (packet.cmd === 'puback' || packet.cmd === 'pubrec') {
      const message = line.published.get(messageId);
      if (message !== undefined && (packet.reasonCode ?? 0) < 0x80) message.acknowledged = true;
    } else if (packet.cmd === 'suback' && line.isOpen) {
      for (const [i, filter] of (line.subscribing.get(messageId) ?? []).entries()) {
        const qos = packet.granted[i] as number;
        if (filter !== null && qos < 0x80) subscriber?.filters.set(filter, qos);
      }
    }
  }

  private expiryOf({ protocolVersion, clean, properties }: IConnectPacket): number {
    const seconds = protocolVersion === 5 ? (properties?.sessionExpiryInterval ?? 0) : clean ? 0 : Infinity;
    return Math.min(seconds, this.limits.max_session_expiry ?? Infinity) * 1000;
  }

  private connecting(line: Line, connect: IConnectPacket): void {
    const { clientId } = connect;
    line.connect = connect;
    const fresh = { clientId, identity: null, line: null, expiryMs: 0, endsMs: Infinity, isChanging: true };
    const subscriber = this.subscribers.get(clientId) ?? { ...fresh, filters: new Map(), asked: new Map() };
    this.subscribers.set(clientId, subscriber);
    subscriber.isChanging = true;
    if (connect.clean || subscriber.expiryMs === 0) this.mayEnd(subscriber);
  }

  private connected(line: Line, isPresent: boolean): void {
    const connect = line.connect as IConnectPacket;
    const subscriber = this.subscribers.get(connect.clientId) as Subscriber;
    if (subscriber.line !== null) this.close(subscriber.line);
    if (!isPresent && connect.protocolVersion !== 3) subscriber.filters.clear();
    subscriber.identity = { clientId: connect.clientId, listener: line.listener, user: connect.username };
    Object.assign(subscriber, { line, expiryMs: this.expiryOf(connect), endsMs: Infinity });
    line.subscriber = subscriber;
  }

  private close(line: Line): void {
    const { subscriber, connect, isOpen } = line;
    line.isOpen = false;
    if (subscriber === undefined && connect !== undefined && isOpen) this.mayHaveConnected(connect);
    if (subscriber?.line !== line) return;
    Object.assign(subscriber, { line: null, isChanging: true, endsMs: this.nowMs + subscriber.expiryMs });
    this.ledger.cancel(this.heldBy(subscriber.clientId).filter((debt) => this.mayVanish(debt)));
    if (subscriber.expiryMs === 0) this.mayEnd(subscriber);
  }

  /** A CONNECT whose answer never came may have changed the session. */
  private mayHaveConnected(connect: IConnectPacket): void {
    const subscriber = this.subscribers.get(connect.clientId) as Subscriber;
    subscriber.identity = null;
    subscriber.expiryMs = Math.min(subscriber.expiryMs, this.expiryOf(connect));
    subscriber.endsMs = Math.min(subscriber.endsMs, this.nowMs + subscriber.expiryMs);
    if (subscriber.expiryMs === 0) this.mayEnd(subscriber);
  }

  private mayEnd(subscriber: Subscriber): void {
    const debts = this.heldBy(subscriber.clientId);
    subscriber.filters.clear();
    // A session that is not stored keeps no copy of what it sends, except for a shared subscription [exception 1].
    if (subscriber.expiryMs === 0)
      this.ledger.cancel(debts.filter((debt) => !isShared(debt.receiver) && !debt.atMostOnce));
    for (const debt of debts) {
      debt.leftBy.add(subscriber);
      debt.isVolatile ||= subscriber.expiryMs === 0;
    }
  }

  private down(isKill: boolean): void {
    for (const debt of this.ledger.debts()) {
      const holders = [...debt.holders];
      // A session that is not stored ends with the gateway [exception 1].
      const isInMemory = holders.some((one) => one.line !== null && one.expiryMs === 0);
      const mayWaitInMemory = this.limits.max_mqueue_len !== undefined && (debt.isVolatile === true || isInMemory);
      if (this.mayVanish(debt) || mayWaitInMemory || (isKill && isInMemory)) this.ledger.cancel([debt]);
      if (!isKill || debt.message.qos < 2) continue;
      for (const one of holders)
        if (one.isChanging || (one.line !== null && fits(one, debt.message))) debt.maybeSentTo.add(one);
    }
    for (const line of this.lines.values()) this.close(line);
  }

  private quiet(): void {
    for (const occasion of this.drops.splice(0)) {
      const { drop, debts } = occasion;
      this.ledger.dropped(drop.reason, drop.count, debts, (debt) => this.allows(occasion, debt));
    }
    this.accesses = this.accesses.slice(-1);
    for (const one of this.subscribers.values()) one.isChanging = false;
    for (const debt of this.ledger.debts()) debt.isFresh &&= [...debt.holders].some(mayAwaitState);
    // A connection that is still open has been read.
    for (const line of this.lines.values()) {
      for (const message of line.unconfirmed) message.acknowledged = line.isOpen;
      line.unconfirmed = [];
    }
  }

  private advance(nowMs: number): void {
    this.nowMs = nowMs;
    for (const one of this.subscribers.values()) if (one.endsMs <= nowMs) this.mayEnd(one);
  }
}

/** Whether its connection takes the message. Payloads are either far below a Maximum Packet Size or above it. */
function fits({ line }: Subscriber, { bytes }: Published): boolean {
  return bytes < (line?.connect?.properties?.maximumPacketSize ?? Infinity);
}

/** The subscription is no longer certain, whatever SUBACK may follow. */
function forget({ filters, line }: Subscriber, filter: string): void {
  filters.delete(filter);
  for (const asked of line?.subscribing.values() ?? [])
    for (const [i, one] of asked.entries()) if (one === filter) asked[i] = null;
}
