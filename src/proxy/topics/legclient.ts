// What a leg knows of the client it serves, and the events it reports. Types only; exchange.ts is the owner.
import type { Frame } from '../../codec/codec.ts';
import type { ConnackPacket, ConnectPacket } from '../../mqtt/packet.ts';
import type { Connection } from '../../transport/transport.ts';
import type { Facts } from '../facts.ts';
import type { ProxyOptions } from '../proxy.ts';
import type { ClientMemory } from './held.ts';
import type { Leg } from './leg.ts';
import type { Loan } from './loan.ts';

export interface LegOwner {
  /** The server has been reached; false = greet() will say when it gets CONNECT. */
  legReached(leg: Leg): boolean;
  /** CONNACK with code 0; `again` = it is not the first one. */
  legUp(leg: Leg, answer: ConnackPacket, again: boolean): void;
  /** CONNACK with another one: there will be no session. */
  legRefused(leg: Leg, answer: ConnackPacket): void;
  /** No session, or none any more; `broken` = it makes no sense to try again. */
  legLost(leg: Leg, reason: string, broken: boolean): void;
  /** One packet of the server; false = not now, go() says when. */
  fromServer(leg: Leg, bytes: Buffer, frame: Frame): boolean;
  /** Whether a delivery to the client may need a PUBREL of this server to complete. */
  awaitsRelease(leg: Leg): boolean;
  /** All packets of a chunk have been given. */
  chunkDone(): void;
  /** The server takes no more for now, or does again. */
  legFull(full: boolean): void;
  /** There is no memory for what this client needs. */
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
