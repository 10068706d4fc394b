// Computes the topic and payload for a frame that matched a `subscription` rule. Takes the extractor's result and
// applies trace header, payload form and JSON topic fields.
import { strictBase64 } from '../../base/bytes/base64.ts';
import { isTooCostly } from '../../base/text/json.ts';
import { parseMembers, type ReadMessage, readMessageJson, readPayload } from '../../mqtt/message-json.ts';
import type { Properties } from '../../mqtt/property.ts';
import { fillFromJson } from '../../mqtt/template.ts';
import { isTopicName } from '../../mqtt/topic.ts';
import { withTraceparent } from '../../mqtt/traceparent.ts';
import type { Compat, SubscriptionOptions } from '../bridge.ts';
import { jsonOf, Traced } from '../trace.ts';
import { Extractor, takesTopicMember } from './rules.ts';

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
  /** From the trace header and the JSON; null = none. */
  properties: Properties | null = null;
  /** All that the JSON says, for a rule with `metadata`. */
  described: ReadMessage | null = null;
  /** After the fault payload-form: what is wrong. */
  problem = '';
  private readonly traced = new Traced();

  /** Processes the frame that `extractor` has just matched in bytes[..., end). */
  take(extractor: Extractor, rule: SubscriptionOptions, bytes: Uint8Array, end: number): IncomingFault | null {
    this.topic = extractor.topic;
    this.bytes = bytes;
    this.start = extractor.payloadStart;
    this.end = end;
    this.properties = null;
    this.described = null;
    const { trace = 'keep', payload = 'raw' } = rule;
    if (trace === 'strip') this.applyTrace('strip');
    if (payload !== 'raw') {
      const decoded = this.decode(rule);
      if (typeof decoded === 'string') {
        this.problem = decoded;
        return 'payload-form';
      }
      this.replace(decoded);
    }
    const fault = this.fillTopic(extractor, rule);
    if (fault === null && trace === 'add') this.applyTrace('add');
    return fault;
  }

  /** The payload, or what is wrong with the frame. */
  private decode({ payload, metadata }: SubscriptionOptions): Uint8Array | string {
    const encoded = Buffer.from(this.bytes.buffer, this.bytes.byteOffset + this.start, this.end - this.start);
    if (payload === 'base64') return strictBase64(encoded.toString()) ?? 'it is not base64';
    if (isTooCostly(encoded)) return 'it has too many JSON values';
    const members = parseMembers(encoded.toString());
    if (typeof members === 'string') return members;
    if (metadata !== true) return readPayload(members, encoded);
    const described = readMessageJson(members, encoded);
    if (typeof described === 'string') return described;
    this.described = described;
    // The ids of a trace header replace the message's own.
    const traceparent = this.properties?.userProperties?.[0][1];
    const { properties } = described;
    this.properties = traceparent === undefined ? properties : withTraceparent(properties, traceparent);
    return described.payload;
  }

  private applyTrace(mode: 'strip' | 'add'): void {
    const { traced } = this;
    traced.take(mode, this.bytes, this.start, this.end, this.properties);
    this.bytes = traced.bytes;
    this.start = traced.start;
    this.end = traced.end;
    this.properties = traced.properties;
  }

  /** Fills topic fields from the payload's JSON, skipping any trace header, and from the member `topic`. */
  private fillTopic(extractor: Extractor, rule: SubscriptionOptions): IncomingFault | null {
    const { template } = extractor;
    if (template === null) return null;
    const member = takesTopicMember(rule) ? (this.described?.topic ?? '') : null;
    if (member === '' && template.parts.some(({ kind }) => kind === 'topic' || kind === 'suffix'))
      return 'missing-field';
    const value = template.json ? jsonOf(this.bytes, this.start, this.end) : undefined;
    const [topic, suffix] = [member ?? extractor.extracted, member ?? extractor.suffix];
    const filled = fillFromJson(template, topic, suffix, [], value) ?? rule.fallbackTopic ?? '';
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
