// Sends messages to MQTT clients, with queues, flow control and retransmission. The router passes each message to the
// Receivers of its topic. Begin with outbox.ts, the Receiver of one session.
//  - deliver() and deliverRun() never block or throw, and receivers count what they drop.
//  - The bytes of a publication are valid only during the call.
//  - Messages of the same topic and QoS keep their order [MQTT-4.6.0-6].

import type { Writer } from '../../base/bytes/writer.ts';
import type { Clock } from '../../base/clock.ts';
import type { DropCause, Drops } from '../../base/drops.ts';
import type { Ledger } from '../../base/flow/ledger.ts';
import type { Message, Publication } from '../../mqtt/message.ts';
import type { Qos, Version } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { AssuredRoom, Queue, QueueSet, QueueSettings } from '../../queue/queue.ts';
import type { Journal, QueueCursor } from '../../store/store.ts';

/** All subscriptions of one receiver that match one topic, merged: one copy at the highest QoS [MQTT-3.3.5-1]. */
export interface Target {
  readonly receiver: Receiver;
  readonly qos: Qos;
  readonly retainAsPublished: boolean;
  /** Every matching Subscription Identifier [MQTT-3.3.4-3], null = none. */
  readonly subscriptionIdentifiers: readonly number[] | null;
  /** The target for the receiver's own messages, excluding No Local subscriptions [MQTT-3.8.3-3]; null = none. */
  own: Target | null;
  /** The shared subscription through which it matched ($share/<name>/<filter>), if any. */
  readonly share: string | null;
  /** Rank of the earliest subscription: targets are served in this order. */
  readonly order: number;
}

/**
 * Where a message would stand with a receiver. 0: it is sent at once. full: it would exceed a limit. unfit: the
 * receiver could not take it even with room.
 */
export type MemberPosition = number | 'full' | 'unfit';

/** Who gets a message that is handed over. full: no member has room yet. nobody: none could take it even with room. */
export type HeirChoice = Target | 'full' | 'nobody';

/** Moves messages between the members of shared subscriptions (handovers.ts). */
export interface SharedHandover {
  /**
   * Takes over a message, even when the store is full: it was already accepted. The caller counts it as dropped if the
   * result is 'nobody'.
   * @param stored it comes from a stored queue
   */
  pass(share: string, message: Message, stored: boolean): Redelivery;
  /** A member may have room now. */
  wake(): void;
  /** What is stored waits for the next start. */
  stop(): void;
}

export interface Receiver {
  readonly clientId: string;
  readonly online: boolean;
  /** False while a new message would have to wait here: shared groups prefer others. */
  readonly ready: boolean;
  /**
   * For choosing among the members of a shared subscription. Absent = `ready` decides.
   * @param handedOver it can wait elsewhere, so it leaves half of the room to new messages. After 'full', the receiver
   * reports when it may have room
   */
  positionFor?(publication: Publication, target: Target, handedOver: boolean): MemberPosition;
  /** Keeps messages of QoS 1 and 2 in the store, so it takes new ones only while the store does. */
  readonly stores: boolean;
  /** Whether a receiver that `stores` has room for more in its share of the store; absent = as the store. */
  readonly accepting?: boolean;
  /** While it or the store is not `accepting`: whether the message can pass through to it; absent = no. */
  passes?(qos: Qos, publication: Publication): boolean;
  /** For a local client: its bridge ("nng:<name>") or client id. Absent for an MQTT session. */
  readonly local?: string;
  /** Handles commands: only such receivers get messages below $CONTROL/. */
  readonly control?: boolean;
  /** Decodes each payload: it gets short runs, so that their publisher can be interrupted between them. */
  readonly costly?: boolean;
  /** Whether the receiver may read this topic; routes leave it out otherwise. */
  mayReceive(topic: string): boolean;
  /** If present, asked before a message of QoS 1 or 2 goes to any receiver; a reason makes the publisher try later. */
  readonly refusal?: (publication: Publication, qos: Qos) => DropCause | null;
  deliver(publication: Publication, target: Target): void;
  /**
   * Delivers `count` complete QoS 0 PUBLISH packets from publication.buffer[start, end), all in
   * publication.wireVersion, without RETAIN or properties. They share one topic unless publication.names is set, in
   * which case step() finds each topic. `longest` is the size of the largest packet.
   */
  deliverRun(
    publication: Publication,
    target: Target,
    start: number,
    end: number,
    count: number,
    longest: number,
  ): void;
}

/** offered = delivered + waiting + dropped. A message that is kept for resending waits until it is acknowledged. */
export interface DeliveryBooks {
  offered: number;
  delivered: number;
  waiting: number;
  dropped: number;
}

/** What became of a message that was handed to its shared subscription again. */
export type Redelivery = 'stored' | 'taken' | 'nobody';

/** Counters for the whole outbound path, updated in place; broker/ exposes them as metrics. */
export interface DeliveryStats {
  /** Of all sessions, ended ones included. */
  readonly books: DeliveryBooks;
  sent: number;
  sentBytes: number;
  droppedQueueFull: number;
  droppedSlow: number;
  droppedOffline: number;
  droppedTooLarge: number;
  droppedExpired: number;
  droppedForbidden: number;
  /** Dropped by a plugin or a hook of the embedding program. */
  droppedByHook: number;
  /** Refused for a durable session because the store is full or failing. */
  refusedStore: number;
  /** Memory of the messages in queues and in flight, and their number, on disk too; all sessions together. */
  queuedBytes: number;
  /** As in Ledger.readSlack. */
  slackBytes: number;
  queuedMessages: number;
  /** The total memory limit is reached, so nothing more is queued. */
  full: boolean;
}

export function newDeliveryStats(): DeliveryStats {
  return {
    books: { offered: 0, delivered: 0, waiting: 0, dropped: 0 },
    sent: 0,
    sentBytes: 0,
    droppedQueueFull: 0,
    droppedSlow: 0,
    droppedOffline: 0,
    droppedTooLarge: 0,
    droppedExpired: 0,
    droppedForbidden: 0,
    droppedByHook: 0,
    refusedStore: 0,
    queuedBytes: 0,
    slackBytes: 0,
    queuedMessages: 0,
    full: false,
  };
}

/** Limits of one outbox. 0 = no limit. */
export interface OutboxLimits {
  /** Unacknowledged QoS 1 and 2 messages at once (max_inflight_window); the client's Receive Maximum lowers it. */
  readonly inflight: number;
  /** Queued messages (max_mqueue_len) and their bytes (max_mqueue_bytes). */
  readonly queueLength: number;
  readonly queueBytes: number;
  /** Set if the user has left out either of them (QueueLimits.assured). */
  readonly assured?: AssuredRoom;
  /** Overrides those two and adds to them (mqtt.queue). */
  readonly queue?: QueueSettings;
  /** The user has not lifted these limits, so absent sessions share their room in the store (QueueLimits.isPooled). */
  readonly givesWay?: boolean;
  /** A lower limit on the bytes of a queue that is not stored. */
  readonly memoryQueueBytes?: number;
  /** Limit on the memory of all sessions' queues; absent = no limit. */
  readonly totalBytes?: number;
  /** Whether QoS 0 is queued for offline sessions (queue_qos0). */
  readonly queueQos0: boolean;
  /** Unsent bytes of a slow reader (max_client_write_buffer). */
  readonly writeBuffer: number;
  /** Outgoing topic aliases for a client that accepts them (max_topic_alias_out). */
  readonly topicAliases: number;
}

/** Replacement content for a message to one client. */
export interface Altered {
  readonly payload: Uint8Array;
  readonly properties: Properties | null;
}

/** Returns null to send the message unchanged, false to drop it. Must not throw or modify the publication. */
export type Alter = (publication: Publication, qos: Qos, retain: boolean) => Altered | false | null;

/** Called with each message as written to a client, excluding retransmissions. Must not throw. */
export type Sent = (publication: Publication, qos: Qos, retain: boolean) => void;

/** The connected client. */
export interface Peer {
  readonly writer: Writer;
  readonly version: Version;
  /** Receive Maximum of the client, 65,535 when it sent none. */
  readonly receiveMaximum: number;
  /** Maximum Packet Size of the client in bytes, Infinity when it sent none. */
  readonly maximumPacketSize: number;
  /** Topic Alias Maximum of the client. */
  readonly topicAliasMaximum: number;
  /** Its transport, and the bytes that wait there for the kernel; absent = in memory, and none. */
  readonly connection?: { readonly kind: string; readonly queuedBytes: number };
  /** Prefix stripped from each topic; "" = none. */
  readonly mount?: string;
  /** Optional hook called before each message is written. */
  readonly alter?: Alter | null;
  /** Optional hook called after a message is first written. */
  readonly sent?: Sent | null;
  /** The name under which it gets a topic that is not harmless, both without `mount`; absent = unchanged. */
  readonly rename?: (topic: string) => string;
}

/** Retained messages still to be sent to a new subscription. Pulled on demand, so any number is cheap. */
export interface RetainedReplay {
  /**
   * Returns the next message, null at the end, or undefined if the search paused without a result. A returned promise
   * settles when next() may be called again.
   */
  next(): Message | null | undefined | Promise<void>;
  /** Whether the SUBACK is still to come. */
  unanswered?: boolean;
  readonly target: Target;
  /** The subscription's filter; a new replay for the same filter replaces this one. */
  readonly filter: string;
}

export interface OutboxOptions {
  readonly clientId: string;
  readonly clock: Clock;
  readonly journal: Journal;
  readonly limits: OutboxLimits;
  readonly stats: DeliveryStats;
  readonly owner: OutboxOwner;
}

/** What all outboxes of a broker share. */
export interface OutboxServices {
  readonly queues: QueueSet;
  readonly drops: Drops;
  /** Absent = memory is never short. */
  readonly ledger?: Ledger;
}

/** The session, as its outbox sees it. */
export interface OutboxOwner {
  /** By topic filter. */
  readonly subscriptions?: ReadonlyMap<string, unknown>;
  /** Whether the session's current user may read a topic. Rechecked for queued messages at delivery time. */
  mayReceive(topic: string): boolean;
  /** Hands an undeliverable message to another member of its shared subscription (MQTT 5.0 section 4.8.2). */
  redeliver(share: string, message: Message, stored: boolean): Redelivery;
  /** There may be room now for a message that waits to be handed over. */
  roomMade(): void;
  /** Called when a full queue or slow reader causes a drop; at most once until the condition clears. */
  trouble(reason: 'queue-full' | 'slow'): void;
  /** Calls back on this session's next slice; paces large replays of retained messages. */
  later(go: () => void): void;
}

/** Handles a client's acknowledgements (flight.ts). */
export interface Acknowledgements {
  /** PUBACK; false if none is expected for this identifier. */
  acknowledge(packetId: number): boolean;
  /** PUBREC; false if a different acknowledgement is expected. */
  received(packetId: number, reasonCode: number): boolean;
  /** PUBCOMP; false if none is expected for this identifier. */
  complete(packetId: number): boolean;
  /** Whether the identifier waits for an acknowledgement of any kind. */
  waits(packetId: number): boolean;
}

/** The receiver of one session (outbox.ts), as session/ uses it. */
export interface SessionOutbox extends Receiver {
  /** Messages sent and dropped for this session. */
  readonly sent: number;
  readonly dropped: number;
  readonly books: Readonly<DeliveryBooks>;
  /** null while it has never needed one. */
  readonly queue: Queue | null;
  readonly inflightCount: number;
  readonly queuedCount: number;
  readonly queuedBytes: number;
  /** The size of the QoS 0 messages that wait because the client's write buffer has filled up. */
  readonly backlogBytes: number;
  /** True if the session outlives its connection, so unacknowledged messages are kept. */
  resumable: boolean;
  /** True if changes are reported to the journal. Clear it before the session is deleted from the journal. */
  durable: boolean;
  limits: OutboxLimits;
  readonly flight: Acknowledgements;
  /** A client has connected: resends unacknowledged messages, then sends the queue. */
  attach(peer: Peer): void;
  /** The client has disconnected. */
  detach(): void;
  /**
   * The session has ended. True if messages of shared subscriptions were stored for other members.
   * @param byLimit max_session_expiry has ended it
   */
  end(byLimit?: boolean): boolean;
  /** Takes over the queue that the store has kept. */
  restore(cursor: QueueCursor | null): void;
  /** Sends pending messages while there is room. */
  pump(): void;
  /** Writes as much as the connection may still deliver after it is closed. */
  flush(): void;
  /** Whether messages wait that would be lost if the gateway stopped now. */
  readonly unsaved: boolean;
  /** Lines up the retained messages of a new subscription. pump() sends them, at the client's pace. */
  addReplay(replay: RetainedReplay): void;
  /** Discards the pending retained messages of an unsubscribed filter; with `only`, if they are still those. */
  dropReplay(filter: string, only?: RetainedReplay): void;
}

export type MakeOutbox = (options: OutboxOptions, resumable: boolean) => SessionOutbox;
