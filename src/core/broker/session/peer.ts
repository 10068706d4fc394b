// The connection interfaces for the rest of session/. They serve a connection's phases (connect/phase.ts,
// served.ts) and its session. client.ts is the only implementation. Types only.
import type { Writer } from '../../base/bytes/writer.ts';
import type { Connection } from '../../transport/transport.ts';
import type { ListenerContext } from '../broker.ts';

export interface ClientLink {
  readonly connection: Connection;
  readonly listener: ListenerContext;
  readonly writer: Writer;
  /** How the peer has hung up, if it has left input that is not handled yet. */
  readonly departure: Departure | null;
  /** CONNACK has been written and the connection is still open. */
  isOpen(): boolean;
  /** The connection has ended. */
  isClosed(): boolean;
  send(packet: Buffer): void;
  /** Handles nothing more until `promise` has settled, then calls `then`. */
  suspend<T>(promise: Promise<T>, then: (value: T) => void): void;
  /** Closes with a 5.0 DISCONNECT (older versions: just closes). The will is sent unless `withWill` is false. */
  disconnect(reasonCode: number, why: string, withWill?: boolean): void;
  /** Another connection has the same client id [MQTT-3.1.4-3]. `continued`: it resumes the session. */
  takeOver(continued: boolean): void;
}

export type Departure = 'at-once' | 'gave-up';

/** An admitted connection. */
export interface ServedPeer extends ClientLink {
  /** Handles DISCONNECT. `afterCommit`: close the connection only once its effects are stored. */
  leaves(reasonCode: number, withWill: boolean, afterCommit: boolean): void;
}

/** A CONNECT that is not accepted. */
export interface Refusal {
  readonly reasonCode: number;
  readonly why: string;
  /** The connection is closed without a CONNACK. */
  readonly silent?: boolean;
}
