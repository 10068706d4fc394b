// Compacts the open log while writes fail, keeping only the latest event per row. Pure except for the events' own
// fields. Deletions move to the front, to free space for the rest.

import type { Message } from '../../mqtt/message.ts';
import type { StoredSubscription } from '../store.ts';
import {
  DONE,
  DONE_RANGE,
  Event,
  GONE,
  INBOUND_DELETE,
  INBOUND_PUT,
  OPEN,
  QUEUED,
  RETAINED_DELETE,
  RETAINED_PUT,
  ROW,
  type RowChange,
  SESSION_DELETE,
  STATE,
  SUBSCRIPTION_DELETE,
  SUBSCRIPTION_PUT,
  WILL_DELETE,
  WILL_PUT,
} from './event.ts';

/** The key of the row that an event affects. */
function rowOf(event: Event): string {
  const slot = event.slot === null ? 0 : event.slot.id;
  switch (event.kind) {
    case QUEUED:
    case STATE:
    case DONE:
      return `q ${slot} ${event.sequence}`;
    case INBOUND_PUT:
    case INBOUND_DELETE:
      return `i ${slot} ${event.sequence}`;
    case SUBSCRIPTION_PUT:
      return `u ${slot} ${(event.body as StoredSubscription).topicFilter}`;
    case SUBSCRIPTION_DELETE:
      return `u ${slot} ${event.body as string}`;
    case ROW:
      return `u ${slot} ${(event.body as RowChange).key}`;
    case RETAINED_PUT:
      return `r ${(event.body as Message).topic}`;
    case RETAINED_DELETE:
      return `r ${event.body as string}`;
    case DONE_RANGE:
      return `d ${slot} ${event.sequence} ${event.body as number}`;
    case WILL_PUT:
    case WILL_DELETE:
      return `w ${slot}`;
    default:
      return `${event.kind} ${slot} ${event.sequence}`;
  }
}

/** Whether the event only frees space and may be committed first. A deleted will may just have been published. */
export function isDeletion(event: Event): boolean {
  if (event.handsOver) return false;
  switch (event.kind) {
    case DONE:
    case DONE_RANGE:
    case SESSION_DELETE:
    case SUBSCRIPTION_DELETE:
    case INBOUND_DELETE:
    case RETAINED_DELETE:
      return true;
    case ROW:
      return (event.body as RowChange).row === null;
    default:
      return false;
  }
}

/** Returns the remaining events: deletions first, otherwise in their original order. O(events). */
export function compact(events: readonly Event[]): Event[] {
  joinReplacedRows(events);
  const last = new Map<string, Event>();
  const ended = new Set<number>();
  const kept: Event[] = [];
  for (let i = events.length - 1; i >= 0; i--) {
    const event = events[i];
    if (event.place !== OPEN) continue;
    const slot = event.slot;
    if (slot !== null && ended.has(slot.id)) {
      event.place = GONE;
      continue;
    }
    if (event.kind === SESSION_DELETE && slot !== null) {
      ended.add(slot.id);
      // A session that never reached the writer leaves nothing to delete.
      if (!slot.written) {
        event.place = GONE;
        continue;
      }
    }
    const row = rowOf(event);
    const later = last.get(row);
    if (later === undefined) {
      last.set(row, event);
      kept.push(event);
    } else if (event.kind === QUEUED && later.kind === STATE) {
      // Merge the later STATE event into the QUEUED event.
      event.state = later.state;
      event.packetId = later.packetId;
      later.place = GONE;
      slot?.states.delete(later.sequence);
      last.set(row, event);
      kept.push(event);
    } else event.place = GONE;
  }
  kept.reverse();
  const open = kept.filter((event) => event.place === OPEN);
  // A hand-over whose copies have all been delivered only has to stay behind whatever they have led to.
  const withCopies = new Set(open.filter((event) => !isRemoval(event)).map(({ group }) => group));
  const isLate = (event: Event): boolean =>
    event.handsOver &&
    isRemoval(event) &&
    (event.kind === DONE_RANGE || (event.group > 0 && !withCopies.has(event.group)));
  const others = open.filter((event) => !isDeletion(event) && !isLate(event));
  return [...joinRemovals(open.filter(isDeletion)), ...others, ...joinRemovals(open.filter(isLate))];
}

/**
 * A joined row that a later value replaces is committed only with that value. So the events that depend on it, such as
 * the packet id of a reading, must be in the same commit, and with them all events in between.
 */
function joinReplacedRows(events: readonly Event[]): void {
  const isJoinedRow = ({ kind, joined, place }: Event): boolean => kind === ROW && joined && place === OPEN;
  const lastAt = new Map<string, number>();
  for (const [i, event] of events.entries()) if (isJoinedRow(event)) lastAt.set(rowOf(event), i);
  let until = -1;
  for (const [i, event] of events.entries()) {
    if (isJoinedRow(event)) until = Math.max(until, lastAt.get(rowOf(event)) ?? i);
    if (i <= until) event.joined = true;
  }
}

function isRemoval({ kind }: Event): boolean {
  return kind === DONE || kind === DONE_RANGE;
}

/** Joins the removals of neighbouring messages, so that a queue of any length drains in bounded memory. */
function joinRemovals(events: readonly Event[]): Event[] {
  const endOf = ({ kind, sequence, body }: Event): number => (kind === DONE ? sequence : (body as number));
  const removals = events.filter(isRemoval);
  removals.sort((a, b) => (a.slot?.id ?? 0) - (b.slot?.id ?? 0) || a.sequence - b.sequence);
  const joined: Event[] = [];
  for (const event of removals) {
    const { slot } = event;
    const last = joined.at(-1);
    if (slot === null || last?.slot !== slot || event.sequence > endOf(last) + 1) {
      joined.push(event);
      continue;
    }
    const range = new Event(DONE_RANGE, slot, last.sequence, Math.max(endOf(last), endOf(event)));
    range.handsOver = event.handsOver;
    if (slot.removal === last || slot.removal === event) slot.removal = range;
    joined[joined.length - 1] = range;
  }
  return [...joined, ...events.filter((event) => !isRemoval(event))];
}
