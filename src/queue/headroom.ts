// How far a queue may grow where the user has written no limit. Used by capacity.ts.
//
// Such a queue always has its `assured` count and size. Beyond them it lives on *headroom*, which is room that nobody
// else needs. When that ends, the queue overflows, and no publisher is refused for it.
//
//              its receiver is connected                            its receiver is away
//   store      its share, but at most a quarter of the store        until the store is a quarter full, and then
//              between two acknowledgements                         up to 16 MB
//   memory     a quarter of the memory budget                       until waiting messages take a quarter of it
//
// So a receiver that is gone or hangs takes a bounded part of the store, and its writes end there.
// Source: docs/concepts/queues.md.

import type { QueueStore } from '../store/store.ts';
import type { QueueContents, QueueParts } from './contents.ts';
import type { AbsentRoom } from './queue.ts';

/** The part of the store that absent receivers may fill. */
const ABSENT_PART = 1 / 4;
/** What an absent session may hold however full the store is. */
const KEPT_BYTES = 16 * 1024 * 1024;
/** For that, absent sessions together get this much beyond their part. Thousands of them must not fill the store. */
const MARGIN_BYTES = 2 * KEPT_BYTES;
/**
 * Sessions may be this many times as large as the free room in the store. That is just short of their pool
 * (capacity.ts), at which absent ones would lose their assured room.
 */
const STORE_SHARE = 6;
/** Free room that headroom leaves alone, since the store reports its size late. */
const RESERVE_BYTES = 256 * 1024;
/** A queue may be this many times as large as the spare memory that is left, so some is always left. */
const MEMORY_SHARE = 7;

/** The room for the messages of absent receivers, in the store or else in memory. */
export function absentRoomOf(store: QueueStore | null, parts: Pick<QueueParts, 'spareMemory'>): AbsentRoom {
  const { spareMemory: spare } = parts;
  if (store === null) return { limitBytes: spare.limitBytes() / 2, usedBytes: spare.usedBytes() + spare.slackBytes() };
  return { limitBytes: quarterOf(store), usedBytes: store.usedBytes ?? 0 };
}

function quarterOf({ usedBytes = 0, freeBytes }: QueueStore): number {
  return (usedBytes + freeBytes) * ABSENT_PART;
}

export class Headroom {
  private readonly queue: QueueContents;
  /** The queue's count of deliveries when it last grew; -1 if its receiver has connected since. */
  private delivered = -1;
  /** `heldBytes` when that count was first seen. */
  private heldThen = 0;

  constructor(queue: QueueContents) {
    this.queue = queue;
  }

  /** The receiver has connected, and has had no chance to acknowledge yet. */
  renew(): void {
    this.delivered = -1;
  }

  /** Call before a message is added beyond the assured room. */
  noteGrowth(): void {
    const { delivered } = this.queue.totals;
    if (delivered === this.delivered) return;
    this.delivered = delivered;
    this.heldThen = this.heldBytes;
  }

  /** How many more bytes the queue may take now; 0 or less if none. */
  get bytesLeft(): number {
    const { store } = this.queue;
    if (store === null) return this.inMemory();
    // A disk that another program has filled must not make the queue drop. Its publishers are refused instead.
    if (this.queue.diskFails) return Number.POSITIVE_INFINITY;
    return Math.min(this.inShare, this.inStore(store));
  }

  /** What is left of the share. Each added byte also shrinks the share. */
  get inShare(): number {
    const freeBytes = this.queue.store?.freeBytes ?? Number.POSITIVE_INFINITY;
    return (STORE_SHARE * (freeBytes - RESERVE_BYTES) - this.heldBytes) / (STORE_SHARE + 1);
  }

  private inStore(store: QueueStore): number {
    const { online, bytes, totals, parts } = this.queue;
    const quarter = quarterOf(store);
    // Each may hold as much as is still left of this, so the larger ones stop first and leave room for a newcomer.
    const absentBytes = Math.max(0, this.queue.onDisk(parts.stored.sessions.absentBytes));
    const left = quarter + Math.min(MARGIN_BYTES, quarter) - absentBytes;
    const whileAway = Math.max(quarter - (store.usedBytes ?? 0), Math.min(KEPT_BYTES, left) - bytes);
    if (!online) return whileAway;
    const unacknowledged = totals.delivered === this.delivered ? this.heldBytes - this.heldThen : 0;
    return Math.max(whileAway, quarter - unacknowledged);
  }

  private inMemory(): number {
    const { online, bytes, parts } = this.queue;
    const spareBytes = parts.spareMemory.limitBytes();
    const left =
      (online ? spareBytes : spareBytes / 2 - parts.spareMemory.slackBytes()) - parts.spareMemory.usedBytes();
    return Math.min(spareBytes / 2 - bytes, left - bytes / MEMORY_SHARE);
  }

  /** What all sessions take of the store. A message that a bridge's queue has too still counts for this one. */
  private get heldBytes(): number {
    return Math.max(this.queue.depthBytes, this.queue.onDisk(this.queue.parts.stored.sessions.bytes));
  }
}
