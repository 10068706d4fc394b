// The User Property by which a box tells a hub of messages that it has given up. A hub sees a gap only between two
// serials that have come, so without it the losses at either end of a stream would go unnoticed.
// Source: docs/reference/batch-format.md.
//
//   tidegate-lost: <stream of this message> <stream>:<lowest serial>-<highest serial> ...
//
// The first field keeps a publisher from forging a report, and a later batch from carrying it to another hub.

import type { Properties } from '../property.ts';
import type { BatchedMessage } from './batch.ts';

const LOST = 'tidegate-lost';
const SPAN = /^([0-9a-f]{16}):([1-9]\d{0,13})-([1-9]\d{0,13})$/;
/** Streams in one report, and a size that it never reaches. */
export const MOST_SPANS = 16;
export const REPORT_BYTES = 1024;

/** The lowest and the highest serial that a stream has lost. Those between may have arrived. */
export interface LostSpan {
  readonly stream: string;
  readonly first: number;
  readonly last: number;
}

export function withLosses(properties: Properties | null, stream: string, spans: readonly LostSpan[]): Properties {
  const value = [stream, ...spans.map((span) => `${span.stream}:${span.first}-${span.last}`)].join(' ');
  return { ...properties, userProperties: [...(properties?.userProperties ?? []), [LOST, value]] };
}

function reportIn({ stream, properties }: BatchedMessage): string | null {
  const last = properties?.userProperties?.at(-1);
  return last?.[0] === LOST && last[1].startsWith(`${stream} `) ? last[1] : null;
}

export function lossesIn(message: BatchedMessage): LostSpan[] {
  const fields = reportIn(message)?.split(' ', 1 + MOST_SPANS) ?? [];
  return fields.flatMap((field) => {
    const [, stream, first, last] = SPAN.exec(field) ?? [];
    return Number(first) <= Number(last) ? [{ stream, first: Number(first), last: Number(last) }] : [];
  });
}

/** The properties of the message itself. */
export function withoutLosses(message: BatchedMessage): Properties | null {
  if (reportIn(message) === null) return message.properties;
  const { userProperties = [], ...others } = message.properties ?? {};
  if (userProperties.length > 1) return { ...others, userProperties: userProperties.slice(0, -1) };
  return Object.keys(others).length > 0 ? others : null;
}
