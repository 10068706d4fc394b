// Drops the waiting entries that are stale: expired, older than max_age, or replaced by a newer one of their topic.
import type { Fifo } from '../base/collections/fifo.ts';
import type { QueueContents } from './contents.ts';
import type { Lane } from './lane.ts';
import type { Entry, QueueDrop } from './queue.ts';

/** Looks only at the front of each line, and at the parked entries. */
export function dropAllStale(queue: QueueContents): void {
  const nowMs = queue.parts.clock.steady();
  for (const lane of queue.lanes) {
    for (const entry of lane.parked > 0 ? queue.parkedIn(lane) : []) dropIfStale(queue, entry);
    expireShelved(queue, lane);
    front(queue, lane, lane.returned);
    front(queue, lane, lane.head);
    if (lane.head.length === 0 && staleness(queue, lane.frontAt, lane.frontExpiresAt, nowMs) !== null) lane.load();
  }
  backlogFront(queue);
}

export function dropIfStale(queue: QueueContents, entry: Entry): boolean {
  const reason = whyStale(queue, entry);
  if (reason === null || entry.state !== 'queued') return false;
  queue.drop(queue.lane(entry.priority), entry, reason);
  return true;
}

/** The first of `entries` that may still be sent. */
export function front(queue: QueueContents, lane: Lane, entries: Fifo<Entry>): Entry | null {
  for (let entry = entries.peek(); entry !== undefined; entry = entries.peek()) {
    const reason = entry.state === 'queued' ? whyStale(queue, entry) : null;
    if (reason === null) return entry;
    queue.dropFront(lane, entries, reason);
  }
  return null;
}

/** The same for the backlog. */
export function backlogFront(queue: QueueContents): Entry | null {
  const { backlog } = queue;
  if (backlog === null) return null;
  for (let entry = backlog.line.peek(); entry !== undefined; entry = backlog.line.peek()) {
    const reason = whyStale(queue, entry);
    if (reason === null) return entry;
    backlog.shift();
    queue.dropFromBacklog(entry, reason);
  }
  return null;
}

function whyStale(queue: QueueContents, entry: Entry): QueueDrop | null {
  const { expiresAt } = entry.message;
  if (queue.backlog?.isSuperseded(entry) === true) return 'conflated';
  if (expiresAt === 0 && queue.capacity.limits.maxAgeMs === 0) return null;
  return staleness(queue, entry.queuedAt, expiresAt, queue.parts.clock.steady());
}

export function staleness(
  queue: QueueContents,
  queuedAt: number,
  expiresAt: number,
  nowMs: number,
): 'expired' | 'max-age' | null {
  if (queue.setup.dead === true) return null;
  if (expiresAt > 0 && expiresAt <= nowMs) return 'expired'; // [MQTT-3.3.2-5]
  const { maxAgeMs } = queue.capacity.limits;
  return maxAgeMs > 0 && nowMs - queuedAt >= maxAgeMs ? 'max-age' : null;
}

/** Reads shelved entries back and drops them, for as long as the oldest is too old. */
function expireShelved(queue: QueueContents, lane: Lane): void {
  const run = lane.shelf?.oldest;
  if (run === undefined || staleness(queue, run.queuedAt, run.expiresAt, queue.parts.clock.steady()) === null) return;
  lane.unshelve(run, (entries) => {
    lane.putBack(entries.filter((entry) => !dropIfStale(queue, entry)));
    expireShelved(queue, lane);
  });
}
