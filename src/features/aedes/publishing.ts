// Handles messages from aedes clients and from other gateways. Each is routed immediately and passed to relay.ts for
// any work beyond this turn. The publisher is acknowledged once every destination has accepted it. Built by engine.ts,
// which passes it to the message sources.

import { errorText } from '../../core/base/errors.ts';
import type { Core } from '../../core/broker/session/session.ts';
import type { ArrivalTime } from '../../core/mqtt/arrival-time.ts';
import { type Origin, Publication } from '../../core/mqtt/message.ts';
import type { Front } from './front.ts';
import type { IncomingQos2 } from './incoming.ts';
import { asBuffer, type Packets, tell } from './packets.ts';
import type { AedesInstance, Callback, EngineClient, EnginePacket } from './parts.ts';
import type { Ticket } from './queues.ts';
import type { MessageRelay } from './relay.ts';
import type { AedesRouter, Later } from './router.ts';
import { foreignOrigin } from './whose.ts';

/** Parts available once the broker has started. */
export interface Started {
  readonly aedes: AedesInstance;
  readonly relay: MessageRelay;
  /** null for a shared broker: each connection has an inbox there. */
  readonly incoming: IncomingQos2 | null;
}

export class Publishing {
  private readonly core: Core & { readonly router: AedesRouter };
  private readonly packets: Packets;
  /** Whether a packet was already routed or dropped during authorization. */
  private readonly settled: (packet: EnginePacket) => boolean;
  private readonly tickets = new WeakMap<Publication, Ticket>();
  private started: Started | null = null;

  constructor(
    core: Core & { readonly router: AedesRouter },
    packets: Packets,
    settled: (packet: EnginePacket) => boolean,
  ) {
    this.core = core;
    this.packets = packets;
    this.settled = settled;
    core.router.onward = (publication, later, foreign) => this.onward(publication, later, foreign);
  }

  start(started: Started): void {
    this.started = started;
  }

  /** Replaces aedes's own publish(). */
  published(packet: EnginePacket, client: EngineClient | Callback | null | undefined, callback?: Callback): void {
    const done = (typeof client === 'function' ? client : callback) ?? (() => {});
    const from = typeof client === 'function' || client === undefined ? null : client;
    const { aedes } = this.packets;
    if (aedes === null) {
      done(new Error('stopped'));
      return;
    }
    const settled = this.settled(packet);
    // An orphaned will has no client either; below $SYS it was denied, and so is settled.
    if (from === null && !settled && packet.topic.startsWith('$SYS/')) {
      // A notification between brokers.
      tell(aedes, packet.topic, packet.payload).then(() => done(null), done);
      return;
    }
    const front = from === null ? null : (from.conn as Front);
    // A will has no packet id.
    if (from !== null && packet.qos === 2 && packet.messageId !== undefined)
      this.exactlyOnce(packet, from, settled, done);
    else if (settled) done(null);
    else this.take(packet, front, done);
  }

  /** Routes a client's message immediately. Calls `done` once local receivers and the queues have it. */
  take(packet: EnginePacket, front: Front | null, done: Callback): void {
    const ticket = packet.qos === 1 && packet.messageId !== undefined ? front?.inbox?.ticket(0) : null;
    this.route(packet, front, ticket ?? null, front === null ? done : front.acknowledge(done));
  }

  private route(
    packet: EnginePacket,
    from: Front | null,
    ticket: Ticket | null,
    settle: (error: Error | null) => void,
  ): void {
    const { stats, admission } = this.core;
    const session = from?.session ?? null;
    stats.received++;
    stats.receivedBytes += packet.payload.length + packet.topic.length;
    if (session !== null) session.messagesIn++;
    const origin = session?.origin ?? foreignOrigin(packet);
    this.core.turn.enter();
    const publication = publicationOf(packet, origin);
    // aedes hands over a will as CONNECT had it, without a packet type.
    publication.isWill = from !== null && !('cmd' in packet);
    if (ticket !== null) this.tickets.set(publication, ticket);
    // rights.ts has cleared the topic.
    const outcome = admission.admit(publication, admission.allowed, 'none', null);
    this.core.turn.leave();
    const { held } = publication;
    if (outcome.kind === 'later') settle(new Error(`not accepted: ${outcome.reason}`));
    else if (held === null) settle(null);
    else held.whenDone((code) => settle(code === 0 ? null : new Error(`not accepted: 0x${code.toString(16)}`)));
    if (from !== null && this.core.budget.exceeded)
      this.core.budget.throttle({ pause: () => from.hold(), resume: () => from.go() });
  }

  /** Routes a message from another gateway, which has already queued it. */
  takeForeign(packet: EnginePacket, arrived: ArrivalTime | null = null): void {
    const { topic, payload, qos } = packet;
    const publication = publicationOf({ ...packet, topic, payload: asBuffer(payload), qos }, foreignOrigin(packet));
    publication.arrived = arrived;
    this.core.router.publishForeign(publication, packet);
  }

  /** PUBREC is sent after the message is accepted and its packet id stored, in packet order [MQTT-4.6.0-3]. */
  private exactlyOnce(packet: EnginePacket, client: EngineClient, settled: boolean, done: Callback): void {
    const front = client.conn as Front;
    const answer = front.acknowledge((error) => done(error));
    const take = (ticket: Ticket | null): Promise<void> =>
      new Promise((resolve, reject) => {
        this.route(packet, front, ticket, (error) => (error ? reject(error) : resolve()));
      });
    let remembered = Promise.resolve();
    if (front.inbox === null) {
      const taken = settled ? remembered : take(null);
      remembered = this.started?.incoming?.published(client, packet, taken) ?? taken;
    } else if (!settled) remembered = front.inbox.once(packet.messageId ?? 0, take);
    remembered.then(
      () => answer(null),
      (error: unknown) => answer(error instanceof Error ? error : new Error(errorText(error))),
    );
  }

  /** Passes a publication on to queues, QoS 1 and 2 clients, and other gateways. */
  private onward(publication: Publication, later: readonly Later[], foreign: EnginePacket | null): void {
    if (this.started === null || publication.origin.kind === 'server') return;
    const { aedes, relay } = this.started;
    const away = this.packets.shared && foreign === null;
    if (publication.qos === 0 && later.length === 0 && !away) return;
    const ticket = this.tickets.get(publication) ?? null;
    // The client will resend it, so queuing it now would duplicate it.
    if (ticket !== null && publication.held?.refused === true) return;
    const message = publication.message();
    const packet = foreign ?? this.packets.of(publication);
    if (foreign === null) {
      packet.qos = publication.qos;
      packet.retain = publication.retain;
      if (publication.qos > 0) packet.counters = [0, ++aedes.counter, ++aedes.counter];
    }
    relay.push({
      packet,
      ticket,
      message,
      later,
      hold: publication.qos > 0 && foreign === null ? publication.hold() : null,
      foreign: foreign !== null,
      retained: publication.retain && away ? this.retainedNow(publication.topic, packet) : null,
      full: null,
      state: 'working',
    });
  }

  /** The topic's actual retained value after a publish, which limits may have refused. */
  private retainedNow(topic: string, packet: EnginePacket): EnginePacket {
    const kept = this.core.router.retained(topic).next();
    const payload = kept.done === true ? Buffer.alloc(0) : asBuffer(kept.value.payload);
    return { ...packet, payload };
  }
}

export function publicationOf(packet: EnginePacket, origin: Origin): Publication {
  const publication = new Publication(origin);
  publication.topic = packet.topic;
  publication.qos = packet.qos;
  publication.retain = packet.retain;
  publication.buffer = packet.payload;
  publication.payloadEnd = packet.payload.length;
  return publication;
}
