// Which limit of a queue matters, for the console and `ctl`: its own, or that of its backlog. Pure.
import type { QueueJson } from './api/queues.ts';

export interface NearestLimit {
  readonly isFull: boolean;
  /** null = not at this rate. */
  readonly fullInMs: number | null;
  /** The key that gives more room, once it is full. */
  readonly key: string | null;
}

export function nearestLimit({ state, key, full_in_ms: ownMs, backlog }: QueueJson): NearestLimit {
  const own = { isFull: state === 'full', fullInMs: ownMs, key };
  const backlogMs = backlog?.full_in_ms ?? null;
  if (backlogMs === null || (ownMs !== null && ownMs <= backlogMs)) return own;
  const isFull = backlogMs === 0;
  return { isFull, fullInMs: backlogMs, key: isFull ? (backlog?.key ?? null) : null };
}
