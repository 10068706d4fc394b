// Adds and strips the trace header that eKuiper and Neuron put before a payload. Converts its ids to and from W3C text
// (the MQTT 5 User Property traceparent). Used by nng/outgoing.ts, nng/incoming.ts and MQTT bridges, and by `tidegate
// nng`. Pure. Sources: docs/features/ekuiper-neuron.md; W3C Trace Context, version 00.
//
//   | 0A CE | trace id, 16 bytes | span id, 8 bytes |       00-<trace id, 32 hex>-<span id, 16 hex>-01
import { randomBytes } from 'node:crypto';
import { isTooCostly, parseJson } from '../base/text/json.ts';
import type { Properties } from '../mqtt/property.ts';
import { traceOf, traceparentOf, withTraceparent } from '../mqtt/traceparent.ts';
import type { TraceForm } from './bridge.ts';

export const TRACE_BYTES = 26;
const TRACE_ID_BYTES = 16;

/** Whether bytes[start, end) starts like a trace header. JSON never does; text only as newline + Greek letter. */
export function hasTrace(bytes: Uint8Array, start: number, end: number): boolean {
  return end - start >= TRACE_BYTES && bytes[start] === 0x0a && bytes[start + 1] === 0xce;
}

/** The ids of the header at `start` as W3C text; null if either is zero (unset). */
function traceparentAt(bytes: Uint8Array, start: number): string | null {
  const ids = Buffer.from(bytes.subarray(start + 2, start + TRACE_BYTES)).toString('hex');
  return traceparentOf(ids.slice(0, 2 * TRACE_ID_BYTES), ids.slice(2 * TRACE_ID_BYTES));
}

/** Builds a header from the message's traceparent, or with random ids. */
export function traceHeader(properties: Properties | null): Buffer {
  const header = Buffer.allocUnsafe(TRACE_BYTES);
  header.writeUInt16BE(0x0ace, 0);
  const found = traceOf(properties);
  if (found === null) randomBytes(TRACE_BYTES - 2).copy(header, 2);
  else header.write(found.traceId + found.spanId, 2, 'hex');
  return header;
}

const NO_BYTES = new Uint8Array(0);

/** A payload, bytes[start, end), and its properties after applying a rule's `trace`. */
export class Traced {
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  end = 0;
  properties: Properties | null = null;

  take(mode: TraceForm, bytes: Uint8Array, start: number, end: number, properties: Properties | null): void {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
    this.properties = properties;
    if (mode === 'keep' || (mode === 'add') === hasTrace(bytes, start, end)) return;
    if (mode === 'strip') this.strip();
    else {
      this.bytes = Buffer.concat([traceHeader(properties), bytes.subarray(start, end)]);
      this.start = 0;
      this.end = this.bytes.length;
    }
  }

  /** The header's ids replace the message's own. */
  private strip(): void {
    const traceparent = traceparentAt(this.bytes, this.start);
    this.start += TRACE_BYTES;
    if (traceparent !== null) this.properties = withTraceparent(this.properties, traceparent);
  }
}

/** Parses a payload as JSON, skipping any trace header; undefined if invalid. */
export function jsonOf(bytes: Uint8Array, start: number, end: number): unknown {
  const from = hasTrace(bytes, start, end) ? start + TRACE_BYTES : start;
  const payload = Buffer.from(bytes.buffer, bytes.byteOffset + from, end - from);
  return isTooCostly(payload) ? undefined : parseJson(payload.toString());
}
