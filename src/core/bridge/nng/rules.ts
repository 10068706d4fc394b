// NNG bridge rule semantics: from message to frame, and from frame to topic and payload. Pure; knows no sockets or
// broker. Sources: docs/reference/nng-bridges.md; fully covered by the truth tables in test/vectors/sp-forward.json and
// sp-extract.json.
//
//   frame = topic part + delimiter + payload, or tag + payload, or the payload alone
import { isUtf8 } from 'node:buffer';
import { copyBytes } from '../../base/bytes/writer.ts';
import { BoundedCache } from '../../base/collections/bounded.ts';
import { tagBytes } from '../../base/text/frame-tag.ts';
import {
  capturesOf,
  fillTemplate,
  type PlaceholderName,
  parseTemplate,
  type Template,
  wildcardCount,
} from '../../mqtt/template.ts';
import { isTopicName } from '../../mqtt/topic.ts';
import type { Compat, ForwardOptions, SubscriptionOptions } from '../bridge.ts';
import { FrameHead, FrameHeads } from './heads.ts';

/** Topics cached per rule; the cache is cleared when full. */
const CACHED_HEADS = 1024;
/** Longer topics are not cached: at up to 64 KB each they would fill memory. */
const LONG_CHARACTERS = 256;
const NO_BYTES = new Uint8Array(0);

/** The frame head for one forward rule, cached per topic. */
export class ForwardHead {
  /** Whether it contains {time} or {job_id}, so that it must be made with at(). */
  readonly timed: boolean;
  readonly hasJobId: boolean;
  private readonly filter: string;
  private readonly delimiter: string;
  private readonly template: Template | null;
  private readonly fixed: Uint8Array | null;
  private readonly hasTime: boolean;
  private readonly hasCaptures: boolean;
  private readonly known = new BoundedCache<string, Uint8Array>(CACHED_HEADS);
  private lastTopic = '';
  private last: Uint8Array = NO_BYTES;

  constructor(
    rule: Pick<ForwardOptions, 'localTopic' | 'remoteTopic' | 'nngDelimiter'>,
    compat: Compat,
    isWork = false,
  ) {
    this.filter = rule.localTopic;
    this.delimiter = rule.nngDelimiter;
    const captures = compat === 'documented' ? wildcardCount(rule.localTopic) : 0;
    const names: PlaceholderName[] = isWork ? ['topic', 'time', 'job_id'] : ['topic', 'time'];
    const template = parseTemplate(rule.remoteTopic, captures, compat === 'documented' ? names : []);
    this.hasJobId = template.parts.some(({ kind }) => kind === 'job_id');
    this.hasTime = template.parts.some(({ kind }) => kind === 'time');
    this.hasCaptures = template.parts.some(({ kind }) => kind === 'capture');
    this.timed = this.hasJobId || this.hasTime;
    this.template = rule.remoteTopic === '' ? null : template;
    this.fixed = rule.remoteTopic !== '' && template.plain ? Buffer.from(rule.remoteTopic + rule.nngDelimiter) : null;
  }

  /** Topic part and delimiter for a message on `topic`. The result is shared: do not change it. */
  of(topic: string): Uint8Array {
    if (this.fixed !== null) return this.fixed;
    if (topic === this.lastTopic) return this.last;
    let head = this.known.get(topic);
    if (head === undefined) {
      head = Buffer.from(this.topicPart(topic) + this.delimiter);
      if (topic.length <= LONG_CHARACTERS) this.known.set(topic, head);
    }
    this.lastTopic = topic;
    this.last = head;
    return head;
  }

  /** Like of(), with the time of the message and the id of its job. What is unknown is left empty. */
  at(topic: string, timeMs: number | null, jobId = ''): Uint8Array {
    return Buffer.from(this.topicPart(topic, this.hasTime ? String(timeMs ?? '') : '', jobId) + this.delimiter);
  }

  private topicPart(topic: string, time = '', jobId = ''): string {
    if (this.template === null) return topic;
    return fillTemplate(this.template, topic, '', this.hasCaptures ? capturesOf(this.filter, topic) : [], time, jobId);
  }
}

/**
 * Result of extract(). match: `rule`, `topic` and `payloadStart` are set. fallback: the whole body goes to the topic
 * `nng` (0.25.5). unmatched: no rule. invalid-topic: matched, but not a valid Topic Name. empty-payload: matched, but
 * nothing to send (0.25.5).
 */
export type Extraction = 'match' | 'fallback' | 'unmatched' | 'invalid-topic' | 'empty-payload';

/** Where 0.25.5 publishes frames that have a rule's prefix but match no rule. */
export const FALLBACK_TOPIC = 'nng';

interface CompiledRule {
  readonly index: number;
  readonly options: SubscriptionOptions;
  /** The tag, or remote_topic without one trailing delimiter. */
  readonly prefix: Uint8Array;
  /** Empty if the frame has no topic. */
  readonly delimiter: Uint8Array;
  /** The delimiter must follow the prefix directly. */
  readonly direct: boolean;
  /** The bytes every matching body starts with. */
  readonly needs: Uint8Array;
  /** The frame has no topic: the payload follows the prefix, which is a tag or empty. */
  readonly topicless: boolean;
  /** The payload begins with the tag instead of after it. */
  readonly keepsTag: boolean;
  readonly match: SubscriptionOptions['match'];
  readonly template: Template;
  /** The topic depends on what follows the head. */
  readonly open: boolean;
}

/**
 * Splits frames by a bridge's subscription rules. The fields of a result are valid until the next call. Allocates only
 * for topics that it has not seen recently.
 */
export class Extractor {
  /** Index of the rule in the configuration, -1 for the fallback. */
  index = -1;
  rule: SubscriptionOptions | null = null;
  /** The topic to publish on; "" if the template reads the payload (incoming.ts). */
  topic = '';
  payloadStart = 0;
  /** For a topic filled from the payload: its template (else null) and the frame's {topic} and {suffix} values. */
  template: Template | null = null;
  extracted = '';
  suffix = '';
  /** Gets each frame whose head is not in the cache. */
  onNewHead: ((bytes: Uint8Array, start: number, headEnd: number, end: number) => void) | null = null;
  private readonly compat: Compat;
  /** In the order of precedence. */
  private readonly rules: CompiledRule[];
  /** The same rules, indexed by the first body byte they can match. */
  private readonly byFirst: CompiledRule[][] = [];
  /** Those that may match an empty body. */
  private readonly forEmpty: CompiledRule[];
  private readonly heads = new FrameHeads<CompiledRule>();

  /** @param subscriber on a sub socket a body starts with its topic, so an empty one needs `frame = payload` */
  constructor(rules: readonly SubscriptionOptions[], compat: Compat, subscriber: boolean) {
    this.compat = compat;
    const compiled = rules
      .map((options, index) => compile(options, index, compat))
      .filter((rule) => rule.options.enable);
    this.rules = compat === 'documented' ? compiled.sort(precedence) : compiled;
    this.forEmpty = this.rules.filter((rule) => !subscriber || rule.options.frame === 'payload');
    for (let first = 0; first < 256; first++)
      this.byFirst.push(this.rules.filter((rule) => rule.prefix.length === 0 || rule.prefix[0] === first));
  }

  /** Parses body = bytes[start, end). O(rules with the same first byte) for a new topic, O(topic) if cached. */
  extract(bytes: Uint8Array, start: number, end: number): Extraction {
    const head = end > start ? this.heads.predict(bytes, start, end) : null;
    return head === null ? this.search(bytes, start, end) : this.takeHead(head, start);
  }

  private search(bytes: Uint8Array, start: number, end: number): Extraction {
    const rules = end > start ? this.byFirst[bytes[start]] : this.forEmpty;
    for (let i = 0; i < rules.length; i++) {
      const rule = rules[i];
      const delimiterAt = delimiterOf(rule, bytes, start, end);
      if (delimiterAt < 0) continue;
      const headEnd = delimiterAt + rule.delimiter.length;
      // NanoMQ has no tags, and a tag alone is often a command.
      if (headEnd >= end && this.compat !== 'documented' && rule.options.frame !== 'tag') {
        if (this.compat === '0.25.6') continue;
        this.take(rule, '', headEnd);
        return 'empty-payload';
      }
      return this.publishTo(rule, bytes, start, rule.topicless ? start : delimiterAt, headEnd, end);
    }
    return this.compat === '0.25.5' ? this.leftOver(bytes, start, end) : 'unmatched';
  }

  private publishTo(
    rule: CompiledRule,
    bytes: Uint8Array,
    start: number,
    topicEnd: number,
    headEnd: number,
    end: number,
  ): Extraction {
    if (rule.open) {
      this.take(rule, '', rule.keepsTag ? start : headEnd);
      return this.leaveOpen(rule, bytes, start, topicEnd);
    }
    const known = this.heads.find(rule, bytes, start, headEnd);
    if (known !== null) return this.takeHead(known, start);
    this.onNewHead?.(bytes, start, headEnd, end);
    const topic = makeTopic(rule, bytes.subarray(start, topicEnd));
    const head = bytes.subarray(start, headEnd);
    return this.takeHead(this.heads.add(new FrameHead(rule, head, topic, this.decides(rule, head))), start);
  }

  private takeHead(head: FrameHead<CompiledRule>, start: number): Extraction {
    this.take(head.scope, head.topic ?? '', head.scope.keepsTag ? start : start + head.bytes);
    return head.topic === null ? 'invalid-topic' : 'match';
  }

  /** The topic needs payload fields: exposes the template and the values from the frame. */
  private leaveOpen(rule: CompiledRule, bytes: Uint8Array, start: number, end: number): Extraction {
    const topic = Buffer.from(bytes.subarray(start, end));
    if (!isUtf8(topic)) return 'invalid-topic';
    this.template = rule.template;
    this.extracted = topic.toString();
    this.suffix = topic.toString('utf8', Math.min(rule.prefix.length, topic.length));
    return 'match';
  }

  private take(rule: CompiledRule, topic: string, payloadStart: number): void {
    this.index = rule.index;
    this.rule = rule.options;
    this.template = null;
    this.topic = topic;
    this.payloadStart = payloadStart;
  }

  /** 0.25.5: an unmatched body that starts with, but is not equal to, a remote_topic is published whole. */
  private leftOver(bytes: Uint8Array, start: number, end: number): Extraction {
    let begins = false;
    for (const rule of this.rules) {
      if (rule.prefix.length === 0 || end - start < rule.prefix.length || !startsWith(bytes, start, rule.prefix))
        continue;
      if (end - start === rule.prefix.length) return 'unmatched';
      begins = true;
    }
    if (!begins) return 'unmatched';
    this.index = -1;
    this.rule = null;
    this.topic = FALLBACK_TOPIC;
    this.payloadStart = start;
    return 'fallback';
  }

  /** Whether this rule wins for every longer body with this head: no earlier rule could match on more bytes. */
  private decides(rule: CompiledRule, head: Uint8Array): boolean {
    for (const other of this.rules) {
      if (other === rule) return true;
      if (startsWith(head, 0, other.needs.subarray(0, head.length))) return false;
    }
    return true;
  }
}

function compile(options: SubscriptionOptions, index: number, compat: Compat): CompiledRule {
  const isTagged = options.frame === 'tag';
  // Apart from the tag, a frame without a topic is equivalent to an empty remote_topic with the delimiter "/".
  const alone = isTagged || options.frame === 'payload';
  const remoteTopic = alone ? '' : options.remoteTopic;
  const nngDelimiter = alone ? '/' : options.nngDelimiter;
  const trimmed = remoteTopic.endsWith(nngDelimiter) ? remoteTopic.slice(0, -nngDelimiter.length) : remoteTopic;
  const documented = compat === 'documented';
  const match = documented && nngDelimiter !== '/' ? options.match : 'prefix';
  // 0.25.6 uses remote_topic if local_topic is empty, which is what a direct match extracts.
  const direct = !alone && (compat === '0.25.6' || match === 'exact' || (nngDelimiter === '/' && trimmed !== ''));
  const topicless = nngDelimiter === '/' && trimmed === '';
  const prefix = Buffer.from(isTagged ? tagBytes(options.tag ?? '') : Buffer.from(trimmed));
  const delimiter = Buffer.from(topicless ? '' : nngDelimiter);
  const fromMember = takesTopicMember(options);
  const localTopic = fromMember ? options.localTopic || '{topic}' : options.localTopic;
  const template = parseTemplate(localTopic, 0, documented || fromMember ? ['topic', 'suffix', 'json'] : ['json']);
  return {
    index,
    options: compat === '0.25.6' && trimmed === '' && !alone ? { ...options, enable: false } : options,
    prefix,
    delimiter,
    direct,
    needs: direct ? Buffer.concat([prefix, delimiter]) : prefix,
    topicless,
    keepsTag: isTagged && options.keepTag === true,
    match,
    template,
    open: template.json || (fromMember && !template.plain),
  };
}

/** Whether the rule's frames have their topic in the JSON, and not in front of it. */
export function takesTopicMember({ frame = 'topic', payload, metadata }: SubscriptionOptions): boolean {
  return frame !== 'topic' && payload === 'json' && metadata === true;
}

/**
 * Longest remote_topic or tag first. Among equals, the delimiter "/" is first, as it comes first in any body both
 * match, and a tag is last, as it would leave the others nothing. Then file order.
 */
function precedence(a: CompiledRule, b: CompiledRule): number {
  const rank = ({ direct, options }: CompiledRule): number =>
    options.frame === 'tag' ? 2 : direct && options.nngDelimiter === '/' ? 0 : 1;
  return b.prefix.length - a.prefix.length || rank(a) - rank(b) || a.index - b.index;
}

/** Offset of the delimiter at which `rule` splits the body; -1 if it does not match. */
function delimiterOf(rule: CompiledRule, bytes: Uint8Array, start: number, end: number): number {
  const { needs } = rule;
  if (end - start < needs.length || !startsWith(bytes, start, needs)) return -1;
  const from = start + rule.prefix.length;
  if (rule.topicless || rule.direct) return from;
  const at = find(bytes, from, end, rule.delimiter);
  if (at > from && rule.match === 'level' && bytes[from] !== SLASH) return -1;
  return at;
}

const SLASH = 0x2f;

function find(bytes: Uint8Array, from: number, end: number, wanted: Uint8Array): number {
  const first = wanted[0];
  const last = end - wanted.length;
  for (let at = from; at <= last; at++) if (bytes[at] === first && startsWith(bytes, at, wanted)) return at;
  return -1;
}

/** No bounds check: the caller checks the length, or the array ends where the data ends. */
function startsWith(bytes: Uint8Array, at: number, prefix: Uint8Array): boolean {
  for (let i = 0; i < prefix.length; i++) if (bytes[at + i] !== prefix[i]) return false;
  return true;
}

function makeTopic(rule: CompiledRule, extracted: Uint8Array): string | null {
  const { localTopic } = rule.options;
  if (localTopic !== '' && rule.template.plain) return isTopicName(localTopic) ? localTopic : null;
  if (!isUtf8(extracted)) return null;
  const topic = Buffer.from(extracted).toString();
  const suffix = Buffer.from(extracted.subarray(rule.prefix.length)).toString();
  const result = localTopic === '' ? topic : fillTemplate(rule.template, topic, suffix, []);
  return isTopicName(result) ? result : null;
}

/** Copies head and payload[start, end) into one buffer. */
export function joinFrame(head: Uint8Array, payload: Uint8Array, start: number, end: number): Buffer {
  const frame = Buffer.allocUnsafe(head.length + end - start);
  copyBytes(head, 0, frame, 0, head.length);
  copyBytes(payload, start, frame, head.length, end - start);
  return frame;
}
