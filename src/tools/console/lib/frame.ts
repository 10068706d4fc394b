// Splits a bridge frame into topic, delimiter and payload. Pure; used by the rule tester and its tests. The gateway
// evaluates the rule; this only finds the boundaries.

export type FramePart = 'topic' | 'delimiter' | 'tag' | 'trace' | 'payload' | 'frame';

/** A trace header in front of a payload: 0A CE and 24 bytes of ids. */
const TRACE_BYTES = 26;

export interface Segment {
  readonly part: FramePart;
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

function endsWith(bytes: Uint8Array, end: number, tail: Uint8Array): boolean {
  const start = end - tail.length;
  if (start < 0) return false;
  for (let i = 0; i < tail.length; i++) if (bytes[start + i] !== tail[i]) return false;
  return true;
}

/** Index of the first occurrence of `part` in `bytes`, or -1. */
export function indexOf(bytes: Uint8Array, part: Uint8Array): number {
  if (part.length === 0) return -1;
  for (let at = 0; at + part.length <= bytes.length; at++) if (endsWith(bytes, at + part.length, part)) return at;
  return -1;
}

function filled(segments: readonly Segment[]): Segment[] {
  return segments.filter(({ start, end }) => end > start);
}

/** The start of the trace header before the payload, or `payloadStart` if there is none. */
function tracedStart(frame: Uint8Array, payloadStart: number): number {
  const at = payloadStart - TRACE_BYTES;
  return at >= 0 && frame[at] === 0x0a && frame[at + 1] === 0xce ? at : payloadStart;
}

/** A frame without topic: a tag and a trace header, if it has them, and the payload in whatever form. */
export function cutPayload(frame: Uint8Array, tagEnd = 0): Segment[] {
  const traceEnd = tagEnd + TRACE_BYTES;
  const start = frame.length >= traceEnd && tracedStart(frame, traceEnd) === tagEnd ? traceEnd : tagEnd;
  return filled([
    { part: 'tag', start: 0, end: tagEnd },
    { part: 'trace', start: tagEnd, end: start },
    { part: 'payload', start, end: frame.length },
  ]);
}

/**
 * Splits a frame at its trailing payload and the delimiter before it. An encoded payload (base64, JSON) does not appear
 * verbatim: then the first delimiter is the boundary, and without one the frame is a single segment.
 */
export function cut(frame: Uint8Array, payload: Uint8Array, delimiter: Uint8Array): Segment[] {
  let payloadStart = -1;
  let delimiterStart = -1;
  if (endsWith(frame, frame.length, payload)) {
    payloadStart = frame.length - payload.length;
    const head = tracedStart(frame, payloadStart);
    delimiterStart = endsWith(frame, head, delimiter) ? head - delimiter.length : head;
  } else {
    delimiterStart = indexOf(frame, delimiter);
    payloadStart = delimiterStart < 0 ? -1 : delimiterStart + delimiter.length;
    // A trace header before the encoded payload.
    if (payloadStart >= 0 && tracedStart(frame, payloadStart + TRACE_BYTES) === payloadStart)
      payloadStart += TRACE_BYTES;
  }
  if (payloadStart < 0) return filled([{ part: 'frame', start: 0, end: frame.length }]);
  const delimiterEnd = tracedStart(frame, payloadStart);
  return filled([
    { part: 'topic', start: 0, end: delimiterStart },
    { part: 'delimiter', start: delimiterStart, end: Math.min(payloadStart, delimiterEnd) },
    { part: 'trace', start: delimiterEnd, end: payloadStart },
    { part: 'payload', start: payloadStart, end: frame.length },
  ]);
}

/** The part that a byte belongs to. */
export function partAt(segments: readonly Segment[], at: number): FramePart {
  return segments.find(({ start, end }) => at >= start && at < end)?.part ?? 'frame';
}

/** Used when a rule's delimiter is empty. */
export const DEFAULT_DELIMITER = '/';
