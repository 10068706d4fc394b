// One connection as the rest of session/ sees it: what its phases (admission.ts, served.ts) and its session ask of it.
// client.ts is the one implementation. Types only.
import type { Writer } from '../base/writer.ts';
import type { ListenerContext } from '../broker/broker.ts';
import type { Connection } from '../transport/transport.ts';
import type { Session } from './state.ts';

export interface ClientLink {
  readonly connection: Connection;
  readonly listener: ListenerContext;
  readonly writer: Writer;
  /** CONNACK has been written, and the connection is there. */
  isOpen(): boolean;
  /** The connection has ended. */
  isClosed(): boolean;
  send(packet: Buffer): void;
  /** Handles nothing more until `promise` has settled, then calls `then`. */
  suspend<T>(promise: Promise<T>, then: (value: T) => void): void;
  /** Closes with a 5.0 DISCONNECT (older versions: just closes). The will is sent unless `withWill` is false. */
  disconnect(reasonCode: number, why: string, withWill?: boolean): void;
  /** Another connection has come with the same client id [MQTT-3.1.4-3]. `continued`: it goes on with the session. */
  takeOver(continued: boolean): void;
}

/** A connection whose client is on its way in. */
export interface Arriving extends ClientLink {
  /** Writes the CONNACK and serves the client from here on. */
  opened(opened: Opened, connack: Buffer): void;
  /** Closes a connection that is not let in: nothing of it has any effect. */
  turnedAway(): void;
}

/** A connection whose client is in. */
export interface ServedPeer extends ClientLink {
  /** The client has sent DISCONNECT. `afterCommit`: the connection closes when the store has its effects. */
  leaves(reasonCode: number, withWill: boolean, afterCommit: boolean): void;
}

/** The session a client has been given. */
export interface Opened {
  readonly session: Session;
  /** There was one already and it is continued. */
  readonly present: boolean;
  /** The store was told something that CONNACK has to wait for. */
  readonly waits: boolean;
  /** The store does not know the session yet. */
  readonly fresh: boolean;
}

/** A CONNECT that is not accepted. */
export interface Refusal {
  readonly reasonCode: number;
  readonly why: string;
  /** The connection is closed without a CONNACK. */
  readonly silent?: boolean;
}
