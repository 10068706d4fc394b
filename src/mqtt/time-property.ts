// The User Property that says when a gateway took a message, for one that may arrive days later.
import type { Properties } from './property.ts';

const TIME = 'tidegate-time';

/** Adds the time, unless it is unknown or an earlier gateway on the message's way has added its own. */
export function withTime(properties: Properties | null, timeMs: number | null): Properties | null {
  const pairs = properties?.userProperties ?? [];
  if (timeMs === null || pairs.some(([name]) => name === TIME)) return properties;
  return { ...properties, userProperties: [...pairs, [TIME, new Date(timeMs).toISOString()]] };
}
