// Builds a frame's head and payload from a message under one `forwards` rule. Does not allocate for unchanged payloads.
// Source: docs/reference/nng-bridges.md, docs/features/ekuiper-neuron.md.
//
//   frame = [topic part + delimiter, or tag] + [trace header] + payload

import type { SharedBytes } from '../../base/bytes/shared-bytes.ts';
import { BoundedCache } from '../../base/collections/bounded.ts';
import { tagBytes } from '../../base/text/frame-tag.ts';
import { parseJson } from '../../base/text/json.ts';
import { EPOCH, givenTime } from '../../mqtt/arrival-time.ts';
import { type Message, Publication } from '../../mqtt/message.ts';
import { writeMessageJson } from '../../mqtt/message-json.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';
import { type Entry, READY_MADE } from '../../queue/queue.ts';
import type { FrameBytes } from '../../sp/sp.ts';
import type { Compat, ForwardOptions } from '../bridge.ts';
import { arrivalTimeIn, jobIdIn, withoutStamp } from '../stamps.ts';
import { hasTrace, TRACE_BYTES, traceHeader } from '../trace.ts';
import { type MetadataClocks, metadataOf, timeOf } from './metadata.ts';
import { ForwardHead, joinFrame } from './rules.ts';

const NO_BYTES = new Uint8Array(0);
/** In a label, this stands for `payload = json` with `metadata`. */
const WITH_METADATA = 'json+metadata';
/** For messages that bring their wall-clock time along and do not expire. */
const GIVEN_TIMES: MetadataClocks = {
  clock: { steady: () => 0 },
  times: { wallMs: ({ boot, sinceMs }) => (boot === EPOCH ? sinceMs : null), keep: () => {} },
};

/** The rule options that determine the frame format. */
export type FrameRule = Pick<
  ForwardOptions,
  'localTopic' | 'remoteTopic' | 'nngDelimiter' | 'payload' | 'metadata' | 'frame' | 'tag' | 'trace'
>;

export class Outgoing implements FrameBytes {
  /** True if a frame is only headOf() and the unchanged payload. */
  private readonly plain: boolean;
  /** True if frames contain a time or a job id, so that a message must be stamped before it is queued or made. */
  readonly timed: boolean;
  readonly hasJobId: boolean;
  /** The frame of the last make(): head + bytes[start, end). The head is shared: do not change it. */
  head: Uint8Array = NO_BYTES;
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  end = 0;
  /** The owner of `bytes`, if they are a large payload that can be sent where it lies. */
  shared: SharedBytes | null = null;
  private readonly rule: FrameRule;
  private readonly clocks: MetadataClocks;
  private readonly topicHead: ForwardHead | null;
  /** The head of a frame without a topic. */
  private readonly tag: Uint8Array;

  /** @param isWork only a `work` rule fills in {job_id} */
  constructor(rule: FrameRule, compat: Compat, clocks = GIVEN_TIMES, isWork = false) {
    this.rule = rule;
    this.clocks = clocks;
    const { frame = 'topic', trace = 'keep', payload = 'raw' } = rule;
    this.topicHead = frame === 'topic' ? new ForwardHead(rule, compat, isWork) : null;
    this.hasJobId = this.topicHead?.hasJobId === true;
    this.tag = frame === 'tag' ? Buffer.from(tagBytes(rule.tag ?? '')) : NO_BYTES;
    this.timed = hasMetadata(rule) || this.topicHead?.timed === true;
    this.plain = trace === 'keep' && payload === 'raw' && !this.timed;
    if (this.timed) clocks.times.keep();
  }

  /** The bytes that precede the payload for `topic`, excluding any trace header. */
  headOf(topic: string): Uint8Array {
    return this.topicHead === null ? this.tag : this.topicHead.of(topic);
  }

  make(publication: Publication, jobId = ''): void {
    this.head = this.topicHead?.timed
      ? this.topicHead.at(publication.topic, timeOf(publication, this.clocks), jobId)
      : this.headOf(publication.topic);
    this.bytes = publication.buffer;
    this.start = publication.payloadStart;
    this.end = publication.payloadEnd;
    this.shared = publication.large;
    if (this.plain) return;
    const { trace = 'keep', payload = 'raw' } = this.rule;
    const traced = trace !== 'keep' && hasTrace(this.bytes, this.start, this.end);
    if (payload !== 'raw') {
      const skip = traced ? TRACE_BYTES : 0;
      this.bytes = this.encode(publication, skip);
      // An existing header stays in front of the encoded payload.
      if (traced && trace === 'add') this.header(publication.buffer, publication.payloadStart);
      this.shared = null;
      this.start = 0;
      this.end = this.bytes.length;
    } else if (traced && trace === 'strip') this.start += TRACE_BYTES;
    if (trace === 'add' && !traced) this.header(traceHeader(publication.properties), 0);
  }

  /** The payload, less its first `skip` bytes, as base64 or JSON. */
  private encode(publication: Publication, skip: number): Buffer {
    const { buffer, byteOffset, length } = publication.payload().subarray(skip);
    const payload = Buffer.from(buffer, byteOffset, length);
    if (this.rule.payload === 'base64') return Buffer.from(payload.toString('base64'), 'latin1');
    const extent = hasMetadata(this.rule) ? metadataOf(publication, this.clocks) : 'frame';
    return Buffer.from(writeMessageJson(publication, payload, extent));
  }

  private header(from: Uint8Array, at: number): void {
    this.head = joinFrame(this.head, from, at, at + TRACE_BYTES);
  }
}

function hasMetadata({ payload, metadata }: FrameRule): boolean {
  return payload === 'json' && metadata === true;
}

/**
 * The label of a queue entry: its rule's frame format, so that editing the rules does not change what is queued.
 * @param note more that must be known of a `work` rule; it becomes the last field
 */
export function labelOf(rule: FrameRule, compat: Compat, note?: readonly unknown[]): string {
  const { localTopic, remoteTopic, nngDelimiter, payload = 'raw', frame = 'topic', trace = 'keep' } = rule;
  const head = { topic: [localTopic, remoteTopic, nngDelimiter], tag: [rule.tag ?? ''], payload: [] }[frame];
  const form = hasMetadata(rule) ? WITH_METADATA : payload;
  return JSON.stringify([form, frame, trace, compat, ...head, ...(note === undefined ? [] : [note])]);
}

/** The reverse of labelOf(); null for any other text. */
function outgoingOf(label: string, clocks: MetadataClocks): Outgoing | null {
  const fields = parseJson(label);
  const isWork = Array.isArray(fields) && Array.isArray(fields.at(-1));
  if (isWork) fields.pop();
  if (!Array.isArray(fields) || fields.some((field) => typeof field !== 'string')) return null;
  const [form, frame, trace, compat, ...head] = fields;
  const metadata = form === WITH_METADATA;
  const payload = metadata ? 'json' : form;
  if (frame !== 'topic' && frame !== 'payload' && frame !== 'tag') return null;
  const [localTopic = '#', remoteTopic = '', nngDelimiter = '/'] = frame === 'topic' ? head : [];
  const tag = frame === 'tag' ? head[0] : '';
  const rule: FrameRule = { localTopic, remoteTopic, nngDelimiter, payload, metadata, frame, tag, trace };
  return new Outgoing(rule, compat, clocks, isWork);
}

/** Distinct labels kept parsed. */
const LABELS = 1024;

/** Builds the frames of messages that have waited. A frame is valid until the next call. */
export class QueuedFrames {
  private readonly view = new Publication({ kind: 'server', clientId: '', username: null, bridge: null });
  private readonly byLabel = new BoundedCache<string, Outgoing | null>(LABELS);
  private readonly whole = new Outgoing(
    { localTopic: '#', remoteTopic: '', nngDelimiter: '/', frame: 'payload' },
    'documented',
  );
  private readonly clocks: MetadataClocks;

  constructor(clocks = GIVEN_TIMES) {
    this.clocks = clocks;
  }

  /** @param otherwise the format for an entry without one of its own, such as one handed over from another queue */
  of({ message, label: stamped, tag }: Entry, otherwise: Outgoing | null): FrameBytes {
    const label = withoutStamp(stamped);
    const own = tag === READY_MADE && message.topic === '' ? this.whole : label === null ? null : this.parse(label);
    return this.make(message, own ?? otherwise ?? this.whole, stamped);
  }

  /** @param label that of its entry: a message that the store gives back has no time of its own */
  make(message: Message, outgoing: Outgoing, label: string | null = null): FrameBytes {
    this.view.load(message);
    this.view.arrived ??= arrivalTimeIn(label);
    outgoing.make(this.view, outgoing.hasJobId ? jobIdIn(label) : '');
    return outgoing;
  }

  private parse(label: string): Outgoing | null {
    let outgoing = this.byLabel.get(label);
    if (outgoing === undefined) {
      outgoing = outgoingOf(label, this.clocks);
      this.byLabel.set(label, outgoing);
    }
    return outgoing;
  }
}

/** A sample message for testing a rule. */
export interface FrameSample {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly properties?: Properties | null;
  readonly timeMs?: number;
  /** Only for a `work` rule. */
  readonly jobId?: string;
}

/** Builds the complete frame for a message; does not check that `rule` matches it. */
export function buildFrame(rule: FrameRule, compat: Compat, sample: FrameSample): Buffer {
  const publication = new Publication({ kind: 'api', clientId: '', username: null, bridge: null });
  publication.topic = sample.topic;
  publication.qos = sample.qos;
  publication.retain = sample.retain;
  publication.properties = sample.properties ?? null;
  publication.arrived = sample.timeMs === undefined ? null : givenTime(sample.timeMs);
  publication.buffer = sample.payload;
  publication.payloadEnd = sample.payload.length;
  const outgoing = new Outgoing(rule, compat, GIVEN_TIMES, sample.jobId !== undefined);
  outgoing.make(publication, sample.jobId);
  return joinFrame(outgoing.head, outgoing.bytes, outgoing.start, outgoing.end);
}
