// Computes the topic and payload for a frame that matched a `subscription` rule. Takes the extractor's result and
// applies trace header, payload form and JSON topic fields.
import type { Properties } from '../../mqtt/property.ts';
import { fillFromJson } from '../../mqtt/template.ts';
import { isTopicName } from '../../mqtt/topic.ts';
import type { Compat, SubscriptionOptions } from '../bridge.ts';
import { jsonOf, Traced } from '../trace.ts';
import { Extractor } from './rules.ts';
import { decodePayload } from './transform.ts';

/** Why a matched frame is not published. */
export type IncomingFault = 'payload-form' | 'missing-field' | 'invalid-topic';

const NO_BYTES = new Uint8Array(0);

/** Whether this rule's frames need any processing here. */
export function needsWork({ payload = 'raw', trace = 'keep', localTopic }: SubscriptionOptions): boolean {
  return payload !== 'raw' || trace !== 'keep' || localTopic.includes('{json:');
}

export class Incoming {
  /** Result of the last successful take(): payload = bytes[start, end). */
  topic = '';
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  end = 0;
  /** From the trace header only; null = none. */
  properties: Properties | null = null;
  private readonly traced = new Traced();

  /** Processes the frame that `extractor` has just matched in bytes[..., end). */
  take(extractor: Extractor, rule: SubscriptionOptions, bytes: Uint8Array, end: number): IncomingFault | null {
    this.topic = extractor.topic;
    this.bytes = bytes;
    this.start = extractor.payloadStart;
    this.end = end;
    this.properties = null;
    const { trace = 'keep', payload = 'raw' } = rule;
    if (trace === 'strip') this.applyTrace('strip');
    if (payload !== 'raw') {
      const decoded = decodePayload(payload, this.bytes, this.start, this.end);
      if (decoded === null) return 'payload-form';
      this.replace(decoded);
    }
    const fault = extractor.template?.json === true ? this.fillTopic(extractor, rule) : null;
    if (fault === null && trace === 'add') this.applyTrace('add');
    return fault;
  }

  private applyTrace(mode: 'strip' | 'add'): void {
    const { traced } = this;
    traced.take(mode, this.bytes, this.start, this.end, this.properties);
    this.bytes = traced.bytes;
    this.start = traced.start;
    this.end = traced.end;
    this.properties = traced.properties;
  }

  /** Fills topic fields from the payload's JSON, skipping any trace header. */
  private fillTopic(extractor: Extractor, rule: SubscriptionOptions): IncomingFault | null {
    const { template, extracted, suffix } = extractor;
    if (template === null) return null;
    const value = jsonOf(this.bytes, this.start, this.end);
    const filled = fillFromJson(template, extracted, suffix, [], value) ?? rule.fallbackTopic ?? '';
    if (filled === '') return 'missing-field';
    if (!isTopicName(filled)) return 'invalid-topic';
    this.topic = filled;
    return null;
  }

  private replace(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.start = 0;
    this.end = bytes.length;
  }
}

/** Applies a single rule to a frame. A string result is the reason nothing is published. */
export function publishOf(
  rule: SubscriptionOptions,
  compat: Compat,
  frame: Uint8Array,
  subscriber: boolean,
): Incoming | string {
  const extractor = new Extractor([rule], compat, subscriber);
  const found = extractor.extract(frame, 0, frame.length);
  if (found !== 'match' && found !== 'fallback') return found;
  const incoming = new Incoming();
  // Frames for the 0.25.5 fallback topic are passed unchanged.
  const plain = { ...rule, payload: 'raw', trace: 'keep' } as const;
  return incoming.take(extractor, found === 'match' ? rule : plain, frame, frame.length) ?? incoming;
}
