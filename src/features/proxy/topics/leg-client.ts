// What a leg knows of the client it serves, and the events it reports. Types only; split-session.ts is the owner.
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import type { ConnackPacket, ConnectPacket } from '../../../core/mqtt/packet.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { Facts } from '../connect/facts.ts';
import type { ProxyOptions } from '../proxy.ts';
import type { ClientMemory } from './held.ts';
import type { Leg } from './leg.ts';
import type { Loan } from './loan.ts';

export interface LegOwner {
  /** The server is connected. Return false to defer CONNECT until greet(). */
  legReached(leg: Leg): boolean;
  /** CONNACK with code 0; `again` = this is a reconnect. */
  legUp(leg: Leg, answer: ConnackPacket, again: boolean): void;
  /** CONNACK with an error code: there will be no session. */
  legRefused(leg: Leg, answer: ConnackPacket): void;
  /** The session failed or was lost; `broken` = retrying is pointless. */
  legLost(leg: Leg, reason: string, broken: boolean): void;
  /** Handles one server packet; false defers it until go(). */
  fromServer(leg: Leg, bytes: Buffer, frame: Frame): boolean;
  /** Whether a delivery to the client may need a PUBREL of this server to complete. */
  awaitsRelease(leg: Leg): boolean;
  /** All packets of a chunk have been given. */
  chunkDone(): void;
  /** Back-pressure from the server has started or ended. */
  legFull(full: boolean): void;
  /** This client has run out of memory. */
  outOfMemory(): void;
}

/** The client that a leg serves. */
export interface LegClient {
  readonly options: ProxyOptions;
  readonly client: Connection;
  readonly facts: Facts;
  readonly connect: ConnectPacket;
  readonly held: ClientMemory;
  readonly loan: Loan;
  readonly owner: LegOwner;
}
