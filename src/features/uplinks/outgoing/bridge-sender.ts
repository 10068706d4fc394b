// What a bridge asks of its sender, and what its two senders share. sender.ts publishes each message on its own, and
// batches/batch-sender.ts many as one. A sender only sends and reports: the dispatcher decides what is sent again, and
// when.
import type { Clock } from '../../../core/base/clock.ts';
import type { Turn } from '../../../core/base/flow/turn.ts';
import type { DropReason } from '../../../core/bridge/counters.ts';
import { asDeadLetter } from '../../../core/bridge/stamps.ts';
import * as codes from '../../../core/mqtt/reason.ts';
import type { Delivery, DeliveryFailure, DispatchTarget } from '../../../core/queue/delivery.ts';
import { Dispatcher } from '../../../core/queue/dispatcher.ts';
import type { Entry, Queue } from '../../../core/queue/queue.ts';
import type { QueuePosition } from '../../../core/queue/sorted.ts';
import { type ConnectionEnd, newRemoteMessage, type RemoteConnection, type RemoteMessage } from '../line/connection.ts';
import { dialectOf } from '../line/presets.ts';
import type { Requests } from '../line/requests.ts';
import type { MarkTest } from '../loops/mark-test.ts';
import type { MqttBridgeOptions } from '../options.ts';
import type { LineLimit } from './line-limit.ts';
import type { OrphanedIds } from './orphans.ts';
import type { RetainedOrder } from './retained-order.ts';
import type { StaleIds } from './stale-ids.ts';
import { SendWindow } from './window.ts';

/** What the reason code of an acknowledgement or a DISCONNECT says of a message, where it says anything. */
export const FAILURES: ReadonlyMap<number, DeliveryFailure> = new Map([
  [codes.NOT_AUTHORIZED, 'rejected'],
  [codes.TOPIC_NAME_INVALID, 'rejected'],
  [codes.PACKET_TOO_LARGE, 'rejected'],
  [codes.PAYLOAD_FORMAT_INVALID, 'rejected'],
  [codes.RETAIN_NOT_SUPPORTED, 'rejected'],
  [codes.QOS_NOT_SUPPORTED, 'rejected'],
  [codes.QUOTA_EXCEEDED, 'busy'],
]);

/** Why a message is not sent; `text` is set if it should become a dead letter. */
export interface Obstacle {
  readonly reason: DropReason;
  readonly text: string | null;
}

export interface SenderEvents {
  /** Fills `out` with the entry as the current rules and options send it. */
  shape(entry: Entry, out: RemoteMessage): Obstacle | null;
  /** Whether the entry has to wait during a test for a loop. Batches carry marks, and need no such test. */
  withholds?(entry: Entry): boolean;
  /** Called for every PUBLISH. */
  sent(message: RemoteMessage): void;
  forwarded(entry: Entry, payloadBytes: number): void;
  /** `reported`: the queue reports the drop, as it does for a dead letter. */
  dropped(entry: Entry, reason: DropReason, reported: boolean): void;
  deferred(topic: string, reason: string): void;
}

export const TOO_LARGE: Obstacle = {
  reason: 'too-large',
  text: 'larger than the remote broker or max_packet_size allows',
};

export interface BridgeSenderParts {
  readonly queue: Queue;
  readonly clock: Clock;
  readonly turn: Turn;
  readonly requests: Pick<Requests, 'isolating' | 'publishing'>;
  readonly retained: RetainedOrder;
  readonly orphans: OrphanedIds;
  readonly staleIds: StaleIds;
  readonly marks: MarkTest;
  readonly events: SenderEvents;
  /** How long a packet may wait on the line behind messages; null = no limit. */
  readonly mostQueueingMs: number | null;
}

export abstract class BridgeSender implements DispatchTarget {
  /** Messages that the remote has acknowledged. */
  acknowledgedCount = 0;
  readonly dispatcher: Dispatcher;
  protected readonly queue: Queue;
  protected readonly clock: Clock;
  protected readonly requests: BridgeSenderParts['requests'];
  protected readonly retained: RetainedOrder;
  protected readonly orphans: OrphanedIds;
  protected readonly staleIds: StaleIds;
  protected readonly marks: MarkTest;
  protected readonly events: SenderEvents;
  protected readonly window: SendWindow;
  protected readonly mostQueueingMs: number | null;
  protected readonly maxInflightBytes: number;
  protected options: MqttBridgeOptions;
  protected connection: RemoteConnection | null = null;
  /** null while there is no connection, or nothing that could overtake. */
  protected limit: LineLimit | null = null;
  private readonly turn: Turn;

  constructor(options: MqttBridgeOptions, parts: BridgeSenderParts) {
    const { queue, clock, turn, requests, retained, events, mostQueueingMs } = parts;
    this.mostQueueingMs = mostQueueingMs;
    this.maxInflightBytes = dialectOf(options).maxInflightBytes;
    this.options = options;
    this.queue = queue;
    this.clock = clock;
    this.turn = turn;
    this.requests = requests;
    this.retained = retained;
    this.orphans = parts.orphans;
    this.staleIds = parts.staleIds;
    this.marks = parts.marks;
    this.events = events;
    this.dispatcher = new Dispatcher(queue, this, clock);
    this.window = new SendWindow(clock, queue.durable, mostQueueingMs);
    this.window.configure(options);
  }

  // ---- for the bridge

  /** Unacknowledged messages on the current connection. */
  abstract readonly inflight: number;

  /** Messages that the remote has not acknowledged, waiting or in flight. */
  get length(): number {
    return this.queue.depth;
  }

  get bytes(): number {
    return this.queue.depthBytes;
  }

  /** Applies new options and rules. They may have removed the cause of a failure. */
  configure(options: MqttBridgeOptions): void {
    this.options = options;
    this.window.configure(options);
    this.dispatcher.retryNow(true);
  }

  /** If the session is resumed, messages are resent with their packet ids [MQTT-4.4.0-1]. */
  abstract attach(connection: RemoteConnection): void;

  /**
   * Called when an open connection has ended. Returns whether a message has failed with it.
   * @param blameless something other than a message may have ended it
   */
  abstract detach(end: ConnectionEnd, blameless: boolean): boolean;

  /** A hub says that its next refusal is due to its disk. */
  away(): void {}

  /** A waiting entry is about to be moved to another queue. */
  moving(entry: Entry): void {
    if (entry.qos === 2 && entry.state !== 'queued') this.orphans.addHeld(entry.packetId);
  }

  /** As in QueueUser. */
  promoted(from: QueuePosition, entry: Entry): void {
    const message = newRemoteMessage();
    if (this.events.shape(entry, message) === null && message.retain) this.retained.moved(message.topic, from, entry);
  }

  /** Sends as much as possible. Called when there are new messages, or the window or the connection has room. */
  abstract pump(): void;

  /** Handles PUBACK, PUBREC or PUBCOMP. */
  abstract acknowledged(type: number, packetId: number, reasonCode: number): void;

  /** Called periodically while connected. May abandon the connection. Returns which answer is overdue, if any. */
  abstract tick(nowMs: number): string | null;

  /** Stops sending on this connection; messages in flight can still be acknowledged. */
  abstract stopSending(): void;

  /** Called during a stop, which has this much time left. */
  abstract hurry(leftMs: number): void;

  /** Returns what is not acknowledged to the queue. */
  abstract close(): void;

  // ---- for the dispatcher

  abstract accepts(entry: Entry, together: number): boolean;
  abstract send(delivery: Delivery, together: number): boolean;
  abstract cancel(): void;

  givenUp({ entry }: Delivery): void {
    this.noteDeadLetter(entry, 'refused-by-remote');
  }

  deferred({ entry, history }: Delivery): void {
    this.events.deferred(entry.message.topic, history.reason);
  }

  // ---- for both senders

  /** Whether the service's limit on unacknowledged bytes allows one more packet. A larger one goes alone. */
  protected fitsInFlight(inflightBytes: number, packetBytes: number): boolean {
    return inflightBytes === 0 || inflightBytes + packetBytes <= this.maxInflightBytes;
  }

  /** Removes a taken entry that cannot be sent. */
  protected drop(entry: Entry, { reason, text }: Obstacle): void {
    if (text === null || entry.qos === 0) {
      this.events.dropped(entry, reason, false);
      this.queue.discard(entry);
      return;
    }
    this.noteDeadLetter(entry, reason);
    this.queue.deadLetter(entry, text);
  }

  private noteDeadLetter(entry: Entry, reason: DropReason): void {
    const message = newRemoteMessage();
    const retains = this.events.shape(entry, message) === null && message.retain;
    if (retains) this.retained.givenUp(message.topic, entry);
    this.events.dropped(entry, reason, true);
    if (retains) Object.assign(entry, { label: asDeadLetter(entry.label) });
  }

  /** Pumps from a timer or a promise, after `first`. */
  protected resume(first?: () => void): void {
    this.turn.enter();
    first?.();
    this.pump();
    this.turn.leave();
  }

  /** For the reason of a message on which the remote closes the connection. It may only be busy for that topic. */
  protected get versionAdvice(): string {
    return (this.options.protoVer ?? 5) === 5 ? '' : '; with proto_ver = 5 it could say why';
  }
}
