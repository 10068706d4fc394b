// One batch of batch-sender.ts: what it has room for, when it is due, and its payload.

import type { MessageStamp } from '../../../core/bridge/stamps.ts';
import { BatchEncoder, MOST_BATCH_MESSAGES } from '../../../core/mqtt/codec/batch.ts';
import { type LostSpan, withLosses } from '../../../core/mqtt/codec/loss-report.ts';
import type { Delivery } from '../../../core/queue/delivery.ts';
import type { Entry, Queue } from '../../../core/queue/queue.ts';
import type { RemoteMessage } from '../line/connection.ts';

interface BatchItem {
  readonly delivery: Delivery;
  readonly payloadBytes: number;
  /** Its remote topic, if it has RETAIN. */
  readonly retainedTopic: string | null;
}

interface ReportingStamp extends MessageStamp {
  readonly losses: readonly LostSpan[];
}

export class OutgoingBatch {
  readonly items: BatchItem[] = [];
  /** Steady time at which it stops waiting for more messages. */
  dueMs = Number.POSITIVE_INFINITY;
  /** It holds a message with a priority. */
  urgent = false;
  /** The most messages that it may have because of failures. */
  together = Number.POSITIVE_INFINITY;
  /** One of its messages has shared a failure. */
  suspect = false;
  /** No other batch may be in flight with it. */
  alone = false;
  /** It leaves only after the next commit. */
  awaitsCommit = false;
  /** What it reports to the hub. */
  losses: readonly LostSpan[] = [];
  /** Set once it can be sent. */
  payload: Buffer | null = null;
  /** 0 until it is sent. */
  packetId = 0;
  /** Where its packet ended in the output, and since when the remote is known to have read it. */
  position = 0;
  readMs: number | null = null;
  /** The reason code that has refused it, or 0. */
  refusal = 0;
  /** The hub has said that its disk is why it refuses it. */
  away = false;
  private readonly encoder = new BatchEncoder();
  private readonly mostBytes: number;
  private mostCount = MOST_BATCH_MESSAGES;

  constructor(mostBytes: number) {
    this.mostBytes = mostBytes;
  }

  get deliveries(): Delivery[] {
    return this.items.map(({ delivery }) => delivery);
  }

  get full(): boolean {
    return this.items.length >= Math.min(this.mostCount, this.together) || this.encoder.bytes >= this.mostBytes;
  }

  /** An estimate, since the entry's rule may make it larger: add() can still fail. */
  hasRoomFor(entry: Entry, together: number): boolean {
    return !this.full && this.items.length < together && this.encoder.bytes + entry.size <= this.mostBytes;
  }

  leaveBy(steadyMs: number): void {
    this.dueMs = Math.min(this.dueMs, steadyMs);
  }

  /** Returns false if the message does not fit, and is then full. */
  add(delivery: Delivery, message: RemoteMessage, stamp: ReportingStamp, together: number, nowMs: number): boolean {
    const { entry } = delivery;
    const { topic, qos, retain, expiresAt } = message;
    let { properties } = message;
    if (expiresAt > 0) {
      // A message spends at most half of its remaining life on waiting for others.
      this.leaveBy((nowMs + expiresAt) / 2);
      const leftMs = expiresAt - Math.max(nowMs, this.dueMs);
      properties = { ...properties, messageExpiryInterval: Math.max(1, Math.ceil(leftMs / 1000)) }; // [MQTT-3.3.2-6]
    }
    if (stamp.losses.length > 0) properties = withLosses(properties, stamp.stream, stamp.losses);
    const view = message.payload.subarray(message.payloadStart, message.payloadEnd);
    // A rule that changes payloads uses its buffer again for the next one.
    const payload = message.payload === entry.message.buffer ? view : Buffer.from(view);
    if (!this.encoder.add({ topic, payload, qos, retain, properties, ...stamp }, this.mostBytes)) {
      this.mostCount = this.items.length;
      return false;
    }
    this.items.push({ delivery, payloadBytes: payload.length, retainedTopic: retain ? topic : null });
    this.together = Math.min(this.together, together);
    if (stamp.losses.length > 0) this.losses = stamp.losses;
    this.suspect ||= delivery.losses > 0 || Number.isFinite(together);
    this.urgent ||= entry.priority > 0;
    return true;
  }

  /** Makes the payload. A disk that fails ends the wait for the commit, or it would hold up all other messages. */
  async seal(queue: Queue): Promise<void> {
    const stored = this.awaitsCommit ? new Promise<void>((resolve) => queue.whenStored(resolve, true)) : null;
    [this.payload] = await Promise.all([this.encoder.finish(), stored]);
  }
}
