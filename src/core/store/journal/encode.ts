// Encodes events for the writer thread, where sqlite/apply.ts decodes them.
import type { Message } from '../../mqtt/message.ts';
import { writeEnvelope, writeMessage, writeOrigin } from '../format/block.ts';
import type { FrameWriter } from '../format/frame.ts';
import { SESSION, SUBSCRIPTION, WILL } from '../format/records.ts';
import type { SparseSession, StateRow, StoredMessage, StoredSubscription, StoredWill } from '../store.ts';
import * as kinds from './event.ts';

/** The MESSAGE event that the following QUEUED events refer to. */
export function writeMessageEvent(frame: FrameWriter, message: Message): void {
  frame.event(kinds.MESSAGE, 0);
  let start = frame.begin();
  writeOrigin(frame, message.origin);
  frame.end(start);
  start = frame.begin();
  writeMessage(frame, message);
  frame.end(start);
}

/** The fields of a QUEUED event. */
export function writeQueued(frame: FrameWriter, stored: StoredMessage, state: number, packetId: number): void {
  const queuedAt = stored.queuedAt || frame.nowMs;
  frame.f64(stored.sequence);
  frame.u8(state);
  frame.u32(packetId);
  frame.f64(queuedAt);
  frame.u32(stored.size);
  const start = frame.begin();
  writeEnvelope(frame, stored, queuedAt);
  frame.end(start);
}

const NO_OPTIONS = {
  qos: 0,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 0,
  subscriptionIdentifier: 0,
} as const;

/** Collects the changes of tables for one frame, and writes only the last one of each row. */
export class LastRows {
  private readonly tables = new Map<kinds.Slot | null, Map<string, StateRow | null>>();

  add({ slot, body }: kinds.Event): void {
    const { key, row } = body as kinds.RowChange;
    let rows = this.tables.get(slot);
    if (rows === undefined) this.tables.set(slot, (rows = new Map()));
    rows.set(key, row);
  }

  /** The slot has been deleted later in the frame. */
  forget(slot: kinds.Slot | null): void {
    this.tables.delete(slot);
  }

  write(frame: FrameWriter): void {
    const record = { ...NO_OPTIONS, topicFilter: '', asked: '' };
    for (const [slot, rows] of this.tables)
      for (const [key, row] of rows) {
        frame.event(row === null ? kinds.SUBSCRIPTION_DELETE : kinds.SUBSCRIPTION_PUT, slot?.id ?? 0);
        if (row === null) frame.text(key);
        else {
          record.topicFilter = key;
          record.asked = row.toString();
          SUBSCRIPTION.write(frame, record);
        }
      }
  }
}

/** See frame.ts for the layouts. */
export function writeEvent(frame: FrameWriter, event: kinds.Event): void {
  frame.event(event.kind, event.slot === null ? 0 : event.slot.id);
  switch (event.kind) {
    case kinds.QUEUED:
      writeQueued(frame, event.body as StoredMessage, event.state, event.packetId);
      return;
    case kinds.DONE_RANGE:
      frame.f64(event.sequence);
      frame.f64(event.body as number);
      return;
    case kinds.STATE:
      frame.f64(event.sequence);
      frame.u8(event.state);
      frame.u32(event.packetId);
      return;
    case kinds.DONE:
    case kinds.INBOUND_PUT:
    case kinds.INBOUND_DELETE:
      frame.f64(event.sequence);
      return;
    case kinds.SESSION_PUT:
      SESSION.write(frame, event.body as SparseSession);
      return;
    case kinds.SUBSCRIPTION_PUT:
      SUBSCRIPTION.write(frame, event.body as StoredSubscription);
      return;
    case kinds.QUEUE_NAME:
    case kinds.SUBSCRIPTION_DELETE:
    case kinds.RETAINED_DELETE:
      frame.text(event.body as string);
      return;
    case kinds.RETAINED_PUT:
      frame.message(event.body as Message);
      frame.arrival((event.body as Message).origin.arrival ?? null);
      return;
    case kinds.WILL_PUT: {
      const will = event.body as StoredWill;
      WILL.write(frame, will);
      frame.message(will.message);
      return;
    }
    case kinds.SESSION_DELETE:
    case kinds.WILL_DELETE:
      return;
    default:
      throw new RangeError(`event ${event.kind} has no layout`);
  }
}
