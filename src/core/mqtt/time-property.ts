// The User Property that says when a gateway took a message, for one that may arrive days later.
import { type ArrivalTime, EPOCH, LATEST_MS } from './arrival-time.ts';
import type { Message } from './message.ts';
import type { Properties } from './property.ts';

const TIME = 'tidegate-time';

/** Adds the time, unless it is unknown or an earlier gateway on the message's way has added its own. */
export function withTime(properties: Properties | null, timeMs: number | null): Properties | null {
  const pairs = properties?.userProperties ?? [];
  if (timeMs === null || pairs.some(([name]) => name === TIME)) return properties;
  return { ...properties, userProperties: [...pairs, [TIME, new Date(timeMs).toISOString()]] };
}

/** The time that an earlier gateway has added; null if there is none, or if it is not a time in ISO 8601. */
export function timeIn(properties: Properties | null): number | null {
  const text = properties?.userProperties?.find(([name]) => name === TIME)?.[1];
  const timeMs = text !== undefined && /^\d{4}-\d\d-\d\dT/.test(text) ? Date.parse(text) : Number.NaN;
  return timeMs >= 0 && timeMs < LATEST_MS ? timeMs : null;
}

/**
 * The one time of a message, which everything that is made from it keeps as its `arrived`: the time that an earlier
 * gateway has added, or else its own. null if it has just come, and nobody has read the clock for it.
 */
export function ownTime({ properties, arrived }: Pick<Message, 'properties' | 'arrived'>): ArrivalTime | null {
  const timeMs = timeIn(properties);
  return timeMs === null ? arrived : { boot: EPOCH, sinceMs: timeMs, local: arrived };
}
