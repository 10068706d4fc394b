// The entries of a queue that are never written and may be dropped: QoS 0 for a slow receiver, and conflated messages.
// They are numbered with the entries of their lane, so that the queue can send both in one order.
import {
  type BacklogLimits,
  type BacklogOwner,
  FairBacklog,
  type FlowLabel,
  flowKey,
} from '../base/flow/fair-backlog.ts';
import type { Entry, QueueDrop, Shedding } from './queue.ts';

/** What an entry counts beside its payload, so that the limit also bounds small messages. */
const ENTRY_BYTES = 150;
/** Roughly the least that a frame or a packet has beside its payload. */
const HEAD_BYTES = 16;

export interface BacklogMemory {
  /** The byte limit for the conflated messages of one queue. */
  conflatedBytes(): number;
  hasSpareMemory(): boolean;
}

export class QueueBacklog implements BacklogOwner<Entry> {
  readonly line = new FairBacklog<Entry>(this);
  /** The sum of the entries' own sizes. */
  bytes = 0;
  private reason: QueueDrop = 'slow';
  /** Those of the latest entry. */
  private limits: BacklogLimits | null = null;
  /** By flow: the latest conflated entry, for as long as it is in the queue. */
  private readonly latest = new Map<string, Entry>();
  private readonly drop: (entry: Entry, reason: QueueDrop) => void;

  constructor(drop: (entry: Entry, reason: QueueDrop) => void) {
    this.drop = drop;
  }

  get roomBytes(): number | null {
    return this.limits && this.line.roomBytes(this.limits);
  }

  /** Returns false if the entry was dropped at once. */
  push(entry: Entry, label: FlowLabel, shedding: Shedding, memory: BacklogMemory): boolean {
    const { maxBytes, burstBytes = 0, countsWire = false, dropsNewest, reason } = shedding;
    const hasSpareMemory = memory.hasSpareMemory();
    const wireBytes = countsWire && hasSpareMemory ? maxBytes : 0;
    const limits: BacklogLimits = {
      maxBytes: maxBytes - wireBytes,
      burstBytes: burstBytes + wireBytes,
      hasSpareMemory,
      conflatedBytes: memory.conflatedBytes(),
      dropsNewest,
    };
    if (label.conflate !== null) this.latest.set((entry.flow = flowKey(label)), entry);
    this.reason = reason;
    this.limits = limits;
    this.bytes += entry.size;
    return this.line.push(entry, label, limits, entry.sequence);
  }

  shift(): Entry | undefined {
    const entry = this.line.shift();
    this.bytes -= entry?.size ?? 0;
    return entry;
  }

  /** Whether a conflated entry has been followed by a newer one, so that it is not worth another attempt. */
  isSuperseded(entry: Entry): boolean {
    return entry.flow !== null && this.latest.get(entry.flow) !== entry;
  }

  /** The entry has left the queue. */
  forget(entry: Entry): void {
    if (entry.flow !== null && this.latest.get(entry.flow) === entry) this.latest.delete(entry.flow);
  }

  sizeOf({ message }: Entry): number {
    return message.payloadBytes + Math.max(message.topic.length, ENTRY_BYTES);
  }

  wireSizeOf({ message }: Entry): number {
    return message.payloadBytes + HEAD_BYTES;
  }

  dropped(entry: Entry, _topic: string, cause: 'full' | 'conflated'): void {
    this.bytes -= entry.size;
    this.drop(entry, cause === 'full' ? this.reason : cause);
  }
}

/** An entry's label in a backlog. Its tag names its rule. */
export function labelOf({ message, priority, tag }: Entry, conflate: boolean, topic = message.topic): FlowLabel {
  return {
    topic,
    publisher: message.origin.clientId,
    priority,
    conflate: conflate ? String(tag) : null,
  };
}
