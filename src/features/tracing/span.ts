// A span: one step of a traced message, awaiting export. Made by sampler.ts, queued by exporter.ts, encoded by otlp.ts.
// Holds no payload.
import type { Qos } from '../../core/mqtt/packet.ts';

/** SpanKind values from OTLP's trace.proto. */
export const INTERNAL = 1;
export const PRODUCER = 4;
export const CONSUMER = 5;

export interface Span {
  /** Low cardinality: details go in the attributes. */
  readonly name: 'receive' | 'rule' | 'bridge' | 'deliver';
  readonly kind: typeof INTERNAL | typeof PRODUCER | typeof CONSUMER;
  /** In hexadecimal, 32 and 16 digits. */
  readonly traceId: string;
  readonly spanId: string;
  readonly parentId: string | null;
  /** Fractional milliseconds since the epoch. */
  readonly startMs: number;
  readonly endMs: number;
  readonly topic: string;
  /** Payload size. */
  readonly bytes: number;
  readonly qos: Qos;
  /** The publisher or receiver; null for internal steps. */
  readonly clientId: string | null;
  /** The rule, "nng:<name>" or "mqtt:<name>" of the bridge, or the name of another part of the gateway. */
  readonly part: string | null;
  /** The refusal's reason code; 0 = accepted. */
  readonly reasonCode: number;
}

/** Accepts spans; never blocks or throws. */
export interface SpanTaker {
  take(span: Span): void;
}
