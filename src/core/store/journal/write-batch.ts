// What the events of a frame mean, whichever database carries them out. The journal (log.ts) has ordered the events and
// elided those that cancel out.
import { FINISHED } from '../format/block.ts';
import { FrameReader } from '../format/frame.ts';
import { SESSION, SUBSCRIPTION, WILL } from '../format/records.ts';
import type { Row, Value } from '../sqlite/driver.ts';
import * as kinds from './event.ts';

/** The tables whose rows belong to a session. A row starts with the session's slot. */
export type SessionTable = 'session' | 'subscription' | 'inbound' | 'will';

export interface QueueTarget {
  /** Reads a MESSAGE event. */
  nextMessage(reader: FrameReader): void;
  /** Reads a QUEUED event. */
  append(reader: FrameReader, slot: number): void;
  /** Gives the entries from `from` to `to` a state; FINISHED is final. Sequences that are not stored are ignored. */
  change(slot: number, from: number, to: number, state: number, packetId: number): void;
  name(slot: number, name: string | null): void;
  delete(slot: number): void;
}

export interface BatchTarget {
  readonly queues: QueueTarget;
  put(table: SessionTable, row: Row): void;
  /** `key`: the topic filter or packet id; null for a will. */
  remove(table: Exclude<SessionTable, 'session'>, slot: number, key: Value): void;
  /** Removes the slot's rows from every SessionTable. */
  removeSession(slot: number): void;
  /** `message`: the MESSAGE_COLUMNS. */
  retain(message: Row, arrival: string | null): void;
  unretain(topic: string | null): void;
}

/** Tells `target` the events of a frame, in order. */
export function readBatch(buffer: ArrayBuffer, bytes: number, target: BatchTarget): void {
  for (const reader = new FrameReader(buffer, bytes); reader.more; ) readEvent(reader, target);
}

function readEvent(r: FrameReader, target: BatchTarget): void {
  const kind = r.u8();
  const slot = r.f64();
  const { queues } = target;
  switch (kind) {
    case kinds.MESSAGE:
      queues.nextMessage(r);
      return;
    case kinds.QUEUED:
      queues.append(r, slot);
      return;
    case kinds.DONE: {
      const sequence = r.f64();
      queues.change(slot, sequence, sequence, FINISHED, 0);
      return;
    }
    case kinds.DONE_RANGE:
      queues.change(slot, r.f64(), r.f64(), FINISHED, 0);
      return;
    case kinds.STATE: {
      const sequence = r.f64();
      queues.change(slot, sequence, sequence, r.u8(), r.u32());
      return;
    }
    case kinds.QUEUE_NAME:
      queues.name(slot, r.text());
      target.removeSession(slot);
      return;
    case kinds.SESSION_DELETE:
      queues.delete(slot);
      target.removeSession(slot);
      return;
    default:
      readRecord(kind, slot, r, target);
  }
}

function readRecord(kind: number, slot: number, r: FrameReader, target: BatchTarget): void {
  switch (kind) {
    case kinds.SESSION_PUT:
      target.put('session', SESSION.readRow(r, slot));
      return;
    case kinds.SUBSCRIPTION_PUT:
      target.put('subscription', SUBSCRIPTION.readRow(r, slot));
      return;
    case kinds.SUBSCRIPTION_DELETE:
      target.remove('subscription', slot, r.text());
      return;
    case kinds.INBOUND_PUT:
      target.put('inbound', [slot, r.f64()]);
      return;
    case kinds.INBOUND_DELETE:
      target.remove('inbound', slot, r.f64());
      return;
    case kinds.WILL_PUT:
      target.put('will', WILL.readRow(r, slot).concat(readMessage(r)));
      return;
    case kinds.WILL_DELETE:
      target.remove('will', slot, null);
      return;
    case kinds.RETAINED_PUT:
      target.retain(readMessage(r), r.text());
      return;
    case kinds.RETAINED_DELETE:
      target.unretain(r.text());
      return;
    default:
      throw new RangeError(`unknown event ${kind}`);
  }
}

/** A message, in the order of its columns. */
function readMessage(r: FrameReader): Row {
  const topic = r.text();
  const flags = r.u8();
  const expiresAt = r.f64();
  const properties = r.blob();
  const origin = r.blob();
  return [topic, r.blob(), flags, expiresAt, properties, origin];
}
