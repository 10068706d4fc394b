// Encodes events for the writer thread, where sqlite/apply.ts decodes them.
import type { Message } from '../../mqtt/message.ts';
import { writeEnvelope, writeMessage, writeOrigin } from '../format/block.ts';
import type { FrameWriter } from '../format/frame.ts';
import { SESSION, SUBSCRIPTION, WILL } from '../format/records.ts';
import type { SparseSession, StoredMessage, StoredSubscription, StoredWill } from '../store.ts';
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
  frame.f64(stored.sequence);
  frame.u8(state);
  frame.u32(packetId);
  frame.f64(stored.queuedAt || frame.nowMs);
  frame.u32(stored.size);
  const start = frame.begin();
  writeEnvelope(frame, stored);
  frame.end(start);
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
