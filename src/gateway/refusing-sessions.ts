// The part that names, in the status, the sessions for whose sake publishers are refused. It only reads their queues.
import type { Clock } from '../core/base/clock.ts';
import { brief } from '../core/base/text/brief.ts';
import { phrase } from '../core/base/text/phrases.ts';
import type { Engine } from '../core/broker/broker.ts';
import type { Queue } from '../core/queue/queue.ts';
import { type Degradation, faultOf, type Part } from './lifecycle.ts';

/** Sessions may be many, and anybody may ask for the status. */
const FRESH_MS = 1000;
/** The status stays readable if a whole fleet is past its share. */
const MOST_NAMED = 20;
const NAME_CHARACTERS = 100;
/** A full store refuses for every session. Only those that hold at least this part of it are to blame. */
const BLAMED_PART = 1 / MOST_NAMED;

export function refusingSessionsPart(clock: Clock, broker: () => Engine): Part {
  let faults: Degradation[] = [];
  let staleMs = Number.NEGATIVE_INFINITY;
  return {
    name: 'refusing sessions',
    faults() {
      if (clock.mono() < staleMs) return faults;
      staleMs = clock.mono() + FRESH_MS;
      faults = faultOf('queues.clients', problemOf(refusingQueues(broker())));
      return faults;
    },
  };
}

/** O(sessions). */
function refusingQueues(broker: Engine): Queue[] {
  const { accepting, diskFault = null, freeBytes, usedBytes = 0 } = broker.journal;
  if (diskFault !== null) return [];
  // While the store still has room, it refuses only because its writer is behind.
  const leastBytes = accepting ? 0 : Math.max(freeBytes, usedBytes * BLAMED_PART);
  return [...(broker.sessionQueues?.() ?? [])].filter((queue) => queue.depthBytes > leastBytes && !queue.accepting);
}

function problemOf(queues: readonly Queue[]): string | null {
  if (queues.length === 0) return null;
  const ids = queues
    .toSorted((a, b) => b.depthBytes - a.depthBytes)
    .slice(0, MOST_NAMED)
    .map(({ name }) => JSON.stringify(brief(name.replace(/^client:/, ''), NAME_CHARACTERS)));
  return phrase('refusingSessions', { n: queues.length, ids: ids.join(', ') });
}
