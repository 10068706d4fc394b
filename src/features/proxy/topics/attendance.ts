// Reacts when a server of a split session connects, reconnects, refuses the client or is lost. Depending on
// `topic_routing.lost`, the client is disconnected, or that server's topics are refused or queued. Sources: MQTT 5.0
// sections 3.2.2.1.1 (Session Present), 4.1, 4.13; docs/features/proxy.md.
import type { ConnackPacket, Qos } from '../../../core/mqtt/packet.ts';
import { PUBLISH } from '../../../core/mqtt/packet-type.ts';
import {
  NOT_AUTHORIZED,
  SERVER_BUSY,
  SERVER_SHUTTING_DOWN,
  SERVER_UNAVAILABLE,
  UNSPECIFIED_ERROR,
} from '../../../core/mqtt/reason.ts';
import type { Status } from '../access-log.ts';
import type { ProxyHome } from '../home.ts';
import type { Ends } from './ends.ts';
import type { Leg } from './leg.ts';
import type { SplitOpening } from './opening.ts';
import type { Publishes } from './publishes.ts';
import type { JointRequests } from './requests.ts';

export interface AttendanceParts {
  readonly ends: Ends;
  readonly home: ProxyHome;
  readonly opening: SplitOpening;
  readonly publishes: Publishes;
  readonly requests: JointRequests;
  /** Whether the client is still waiting for its CONNACK. */
  readonly isConnecting: () => boolean;
  readonly isOver: () => boolean;
  /** Refuses a client before its CONNACK. `answer` is a server's CONNACK, if any; code 0 = close without one. */
  readonly turnAway: (status: Status, reason: string, code: number, answer: ConnackPacket | null) => void;
}

export class Attendance {
  private readonly parts: AttendanceParts;

  constructor(parts: AttendanceParts) {
    this.parts = parts;
  }

  /** A server has accepted the client; `again` = this is a reconnect. */
  up(leg: Leg, answer: ConnackPacket, again: boolean): void {
    const { ends, home, isConnecting, opening, requests } = this.parts;
    if (ends.version === 5) home.splitSessions.learn(ends.table.upstreams[leg.index], answer.properties);
    home.connackSeen(answer.reasonCode);
    if (isConnecting()) {
      opening.up(leg, answer);
      return;
    }
    if (answer.sessionPresent || (!again && !opening.presumed(leg))) return;
    // The client must learn that the session is lost and the state of its QoS 2 messages is unknown.
    if (leg.persistent || leg.outbox.hasQos2 || ends.deliveries.hasQos2(leg.index)) {
      ends.close(SERVER_BUSY, 'a server has lost the session');
      return;
    }
    ends.deliveries.forget(leg.index);
    requests.again(leg);
  }

  /** A server has refused the client. */
  refused(leg: Leg, answer: ConnackPacket): void {
    const { ends, home, isConnecting, turnAway } = this.parts;
    home.connackSeen(answer.reasonCode);
    if (isConnecting()) turnAway(200, 'refused by server', answer.reasonCode, answer);
    else if (ends.options.topicRouting.lost === 'close') ends.close(NOT_AUTHORIZED, 'refused by a server');
    else this.refuseAll(leg, NOT_AUTHORIZED);
  }

  /** A server is unreachable or has disconnected; `broken` = retrying is pointless. */
  lost(leg: Leg, reason: string, broken: boolean): void {
    const { ends, home, isConnecting } = this.parts;
    if (isConnecting()) {
      this.lostEarly(leg, reason);
      return;
    }
    const { lost } = ends.options.topicRouting;
    ends.cells.lost.value++;
    const upstream = ends.table.upstreams[leg.index];
    home.parts.log('debug', 'PXY-TOPICS-LOST', { proxy: ends.options.name, upstream, reason });
    // A refusal would free an identifier that the server may hold: the next message with it would be lost.
    const inDoubt = lost === 'refuse' && leg.persistent && leg.outbox.awaitsPubrec;
    if (lost === 'close' || broken || inDoubt) ends.close(broken ? UNSPECIFIED_ERROR : SERVER_SHUTTING_DOWN, reason);
    else if (lost === 'refuse') this.refuseAll(leg, UNSPECIFIED_ERROR);
  }

  private lostEarly(leg: Leg, reason: string): void {
    const { ends, opening, turnAway } = this.parts;
    if (leg.index !== 0 && ends.options.topicRouting.lost !== 'close') opening.away(leg);
    // Closing instead of sending CONNACK is the server's answer, so do the same to the client.
    else if (leg.closedUnanswered) turnAway(200, reason, 0, null);
    else turnAway(502, 'no server can be reached', SERVER_UNAVAILABLE, null);
  }

  private refuseAll(leg: Leg, code: number): void {
    const { isOver, publishes, requests } = this.parts;
    for (const { first, packetId } of leg.outbox.takeBack()) {
      if (isOver()) return;
      if (first >> 4 === PUBLISH) publishes.refuse(((first >> 1) & 3) as Qos, packetId, code);
      else requests.failed(leg.index, packetId, code);
    }
  }
}
