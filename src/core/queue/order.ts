// Which entry leaves a queue next: first those that were sent before, then by priority, and within it by age.
import type { QueueContents } from './contents.ts';
import { backlogFront, front } from './expiry.ts';
import type { Lane } from './lane.ts';
import type { Entry } from './queue.ts';

export function nextEntry(queue: QueueContents): Entry | null {
  const entry = nextInLanes(queue);
  const unwritten = backlogFront(queue);
  if (unwritten === null || queue.backlog === null) return entry;
  const { serial } = queue.backlog.line;
  return queue.unpausedLanes.some((lane) => lane.isAheadOf(unwritten.priority, serial)) ? entry : unwritten;
}

function nextInLanes(queue: QueueContents): Entry | null {
  const lanes = queue.unpausedLanes;
  for (let i = 0; i < lanes.length; i++) {
    const lane = lanes[i];
    if (lane.spilledSent > 0) queue.demand(lane);
    const entry = front(queue, lane, lane.returned);
    if (entry?.state === 'queued' && isBehindFresh(queue, lane, entry)) continue;
    if (entry !== null && entry.sequence > (lane.shelf?.nextInLine?.sequence ?? entry.sequence)) continue;
    if (entry !== null || lane.spilledSent > 0) return entry;
  }
  for (let i = 0; i < lanes.length; i++) {
    const lane = lanes[i];
    if (lane.shelf?.nextInLine !== undefined) {
      lane.unshelve(lane.shelf.nextInLine);
      return null;
    }
    const entry = front(queue, lane, lane.head);
    if (entry !== null) return entry;
    if (lane.spilled === 0) continue;
    // With entries taken, done() reads on as soon as their memory allows.
    if (queue.taken === 0 || !queue.online) queue.demand(lane);
    else lane.prefetch();
    return null;
  }
  return null;
}

/** Whether an entry that was never taken precedes this one of the lane `own`. */
function isBehindFresh(queue: QueueContents, own: Lane, { sequence }: Entry): boolean {
  return queue.unpausedLanes.some(
    (lane) =>
      lane.priority >= own.priority &&
      (front(queue, lane, lane.head) !== null || lane.spilled > 0) &&
      (lane !== own || lane.freshSequence < sequence),
  );
}
