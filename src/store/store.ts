// SEAM of store/: persistence across restarts. At run time the in-memory state (session/, router/, delivery/) is
// authoritative; a Journal records every change and restores it at the next start. memory.ts discards changes,
// sqlite.ts commits them in batches. Calls never block or throw; to delay an acknowledgement until a change is durable,
// pass its Hold to barrier(). Contract (test/contract/store.ts): once barrier() has released a hold with 0, load() in a
// new process returns everything the barrier covers.
//
// Map (made by `make docs`):
//   apply.ts     Applies a frame of events to the tables
//   commit.ts    Commits the open log to disk
//   compact.ts   Compacts the open log while writes fail, keeping only the latest event per row
//   driver.ts    The SQLite driver: node:sqlite if available, otherwise the optional libsql package
//   encode.ts    Encodes events for the writer thread, where apply.ts decodes them
//   event.ts     Journal events waiting for their batch, and per-session bookkeeping (Slot)
//   frame.ts     The binary format that carries a batch of events to the writer thread
//   header.ts    Validates the 100-byte header of a database file
//   inspect.ts   Reads a store file without changing it, for `tidegate store check` and `export`
//   layout.ts    Derives a record's type, SQL and conversions from its table of fields
//   link.ts      The main thread's link to the writer thread
//   log.ts       The open batch: events not yet sent to the writer, and the holds that wait for them
//   memory.ts    The no-op journal of a gateway without persistence
//   note.ts      The row that records when the gateway was last known to be running
//   open.ts      Opens a store file, verifies its format and integrity, and sets damaged files aside
//   opening.ts   One attempt to open the store: collects packs until the writer thread reports a result
//   options.ts   Options of the durable journal
//   place.ts     Detects and restores store files that were deleted or replaced while open
//   protocol.ts  Messages between the main thread (link.ts) and the writer thread (worker.ts)
//   records.ts   The fields of stored sessions, subscriptions and wills
//   restore.ts   Loads a whole store: rows to packs (writer thread), packs to a Restored (main thread)
//   schema.ts    The store's schema, as a list of migrations
//   sqlite.ts    The SQLite Journal: turns changes into events and elides those undone before writing
//   stats.ts     Metrics of the durable store, shown in /metrics, REST, the console and `ctl store`
//   thread.ts    The writer thread's lifecycle: start, load, open failure, crash and stop
//   time.ts      Continues the expiry clock across restarts by estimating the downtime
//   upkeep.ts    Database maintenance in the writer thread
//   values.ts    The kinds of stored values, and their checks when a row is read back
//   worker.ts    The writer thread: owns the database file and applies batches in order
import type { Hold, Message } from '../mqtt/message.ts';
import type { Qos } from '../mqtt/packet.ts';
import type { SparseSession, StoredSession, StoredSubscription, StoredWill } from './records.ts';

export type { SparseSession, StoredSession, StoredSubscription, StoredWill };

/** State of one outgoing message of a session. */
export type QueuedState = 'queued' | 'sent' | 'received';

export interface StoredMessage {
  /** Position in the session's queue: ascending, never reused in it. */
  readonly sequence: number;
  readonly message: Message;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly subscriptionIdentifiers: readonly number[];
  /**
   * The shared subscription through which it came ($share/<name>/<filter>): it goes to another member when the session
   * ends.
   */
  readonly share: string | null;
  /** 'sent': PUBLISH went out with this packet id; 'received': PUBREC came, PUBREL is due. */
  readonly state: QueuedState;
  readonly packetId: number;
}

export interface RestoredSession {
  readonly session: StoredSession;
  readonly subscriptions: readonly StoredSubscription[];
  readonly queue: readonly StoredMessage[];
  /** Packet ids of incoming QoS 2 publishes that await PUBREL. */
  readonly inbound: readonly number[];
  readonly will: StoredWill | null;
}

/** One frame that a bridge keeps until its remote end has it. */
export interface SpoolEntry {
  /** Ascending in its bridge, never reused while older ones are kept. */
  readonly sequence: number;
  readonly bytes: Uint8Array;
}

export interface Restored {
  readonly sessions: readonly RestoredSession[];
  readonly retained: readonly Message[];
  /** By bridge name, each list ascending by sequence. */
  readonly spools: ReadonlyMap<string, readonly SpoolEntry[]>;
}

export interface Journal {
  /** Whether anything is persisted. If false, callers need not report changes or wait. */
  readonly durable: boolean;
  /** Opens and reads everything. Throws GatewayError STORE-OPEN on failure, unless policy allows continuing. */
  load(): Promise<Restored>;
  /** After load(): the steady time (base/clock.ts) continued from the previous process; null if there is none. */
  readonly steadyMs: number | null;
  /** Writes what is left and closes. */
  close(): Promise<void>;

  /** Must precede all other calls for a client id. */
  sessionPut(session: SparseSession): void;
  /** With its subscriptions, queue, inbound ids and will. `handedOver`: as in messageDone(). */
  sessionDelete(clientId: string, handedOver?: boolean): void;
  subscriptionPut(clientId: string, subscription: StoredSubscription): void;
  subscriptionDelete(clientId: string, topicFilter: string): void;
  /** Captures the current state and packet id of `entry`; report later changes with messageState(). */
  messageQueued(clientId: string, entry: StoredMessage): void;
  messageState(clientId: string, sequence: number, state: QueuedState, packetId: number): void;
  /**
   * The message was acknowledged, dropped or has expired. Any hold on its commit is released immediately, since nothing
   * is left to store.
   * @param handedOver it has just been queued for another session: the hold and the deletion wait for that copy
   */
  messageDone(clientId: string, sequence: number, handedOver?: boolean): void;
  /** Call again for a duplicate PUBLISH, so that its PUBREC waits like the first. */
  inboundPut(clientId: string, packetId: number): void;
  inboundDelete(clientId: string, packetId: number): void;
  retainedPut(message: Message): void;
  retainedDelete(topic: string): void;
  willPut(clientId: string, will: StoredWill): void;
  willDelete(clientId: string): void;
  /** Stores a bridge's frame; `bytes` must not change afterwards. */
  spoolPut(bridge: string, sequence: number, bytes: Uint8Array): void;
  /** Deletes a bridge's frames up to and including `upToSequence` (Infinity = all). */
  spoolDelete(bridge: string, upToSequence: number): void;

  /**
   * Adds a wait to `hold`. Calls done() when the changes since the previous barrier are durable (a completed message
   * counts as durable), or unstored(0x97) if they cannot be written now. With no new changes, it covers all so far.
   * Never waits for messageDone or spoolDelete: losing those in a crash only repeats a delivery.
   */
  barrier(hold: Hold): void;
  /**
   * Treats the following changes as one message, even across barriers, until inboundPut() or gather(false). They are
   * committed together with that packet id. For a message published in several parts; must end within the same turn.
   */
  gather(on: boolean): void;
  /**
   * Adds a wait to `hold`. Calls done() when all changes so far are durable, regardless of earlier barriers, or
   * unstored(0x97) if they cannot be written now. Does not affect the next barrier().
   */
  barrierAll(hold: Hold): void;
  /** False while QoS>0 messages for durable sessions have to be refused: disk full, max_size reached. */
  readonly accepting: boolean;
  /** False while nothing can be written at all: not even a packet id becomes durable. */
  readonly writing: boolean;
}
