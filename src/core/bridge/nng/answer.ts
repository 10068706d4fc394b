// Serves SP requests (req0) from local processes (type rep): read retained values or publish. Both are restricted to
// the bridge's `topics`; publishes are also checked against the ACL as the bridge's client. Source:
// docs/reference/message-json.md.
//
//   a/b                                  the raw payload of the retained message
//   {"topic":"a/+","after","metadata"}   {"messages":[...],"more":true}
//   {"topic":"a/b","payload":...}        {"ok":true}                       an error: {"error":"..."}

import { isUtf8 } from 'node:buffer';
import type { DropCause } from '../../base/drops.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import { brief } from '../../base/text/brief.ts';
import { isTooCostly } from '../../base/text/json.ts';
import type { LocalClient } from '../../broker/broker.ts';
import { Hold, type Message } from '../../mqtt/message.ts';
import {
  hasPayload,
  parseMembers,
  type ReadMessage,
  readMessageJson,
  shownNames,
  writeMessageJson,
} from '../../mqtt/message-json.ts';
import { failureLabel } from '../../mqtt/outcome.ts';
import { propertiesMemory } from '../../mqtt/property.ts';
import { isShared, isTopicFilter, isTopicName, matches } from '../../mqtt/topic.ts';
import type { PipeView, RequestSource, SendReply, SpSocket } from '../../sp/sp.ts';
import type { RepBridgeOptions, RuleView } from '../bridge.ts';
import { DROPS, type DropReason, RuleCounters } from '../counters.ts';
import type { BridgeParts } from './link.ts';
import { metadataOf } from './metadata.ts';
import { SocketThrottle } from './throttle.ts';

/** Limits per reply. */
const MOST_MESSAGES = 1000;
const MOST_BYTES = 1 << 20;
/** Bytes read in one round of the event loop beyond which reads are answered with "busy": tens of milliseconds. */
const ROUND_BYTES = 4 << 20;
/** Lists that are being gathered, in turns, beyond which further ones are answered with "busy". */
const MOST_LISTS = 64;

/** How long the reply to a request that was repeated is kept, for a copy that crosses it on the way. */
const REPEATED_MS = 1000;
const LOGGED_CHARACTERS = 256;
const WARN_EVERY_MS = 1000;

/** A publish whose reply is held back. A requester repeats it, as libnng does after its resend time or a reconnect. */
interface HeldRequest {
  readonly text: string;
  peer: PipeView;
  answer: SendReply;
  repeated: boolean;
  reply: Uint8Array | null;
}

export class NngAnswer {
  private options: RepBridgeOptions;
  private readonly parts: BridgeParts;
  private readonly warn: Log;
  private readonly warnOfRefusal: Log;
  private readonly counters: RuleCounters;
  private readonly throttle = new SocketThrottle();
  private client: LocalClient | null = null;
  private socket: SpSocket | null = null;
  private roundBytes = 0;
  private listCount = 0;
  /** By backtrace. */
  private readonly held = new Map<string, HeldRequest>();

  constructor(options: RepBridgeOptions, parts: BridgeParts) {
    this.options = options;
    this.parts = parts;
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    this.warnOfRefusal = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    this.counters = new RuleCounters(parts.metrics, options.name, options.type, '0', DROPS.answer);
  }

  start(client: LocalClient): void {
    this.client = client;
    // Any request may ask for times.
    this.parts.times.keep();
  }

  attach(socket: SpSocket): void {
    this.throttle.attach(this.client, socket);
    this.socket = socket;
    socket.onRequest((bytes, start, end, answer, from) => this.request(bytes.subarray(start, end), answer, from));
  }

  change(options: RepBridgeOptions): void {
    this.options = options;
  }

  /** Stops reading. */
  quiet(): void {
    this.throttle.quiet();
  }

  stop(): void {
    this.throttle.stop();
    this.client = null;
  }

  views(): RuleView[] {
    return [this.counters.view(0)];
  }

  describe(): string[] {
    const { topics, publish } = this.options;
    return [`requests for ${topics.join(', ')}${publish ? ', publishing' : ''}`];
  }

  private request(body: Uint8Array, answer: SendReply, from: RequestSource): void {
    this.throttle.count(body.length);
    if (this.held.size > 0 && this.isRepeat(body, answer, from)) return;
    this.counters.matched.value++;
    if (!isUtf8(body)) {
      this.refuse(answer, 'the request is not UTF-8 text');
      return;
    }
    if (isTooCostly(body)) {
      this.refuse(answer, 'the request has too many JSON values');
      return;
    }
    const text = Buffer.from(body).toString();
    if (!text.trimStart().startsWith('{')) {
      this.value(text, answer);
      return;
    }
    const fields = parseMembers(text);
    if (typeof fields === 'string') this.refuse(answer, fields);
    else if (typeof fields.topic !== 'string') this.refuse(answer, 'topic, a text, is required');
    else if (hasPayload(fields)) this.publish(fields.topic, fields, body, this.remember(text, answer, from));
    else this.list(fields.topic, fields, answer);
  }

  /** If the request is the copy of one that has been published, it gets the reply to that one. */
  private isRepeat(body: Uint8Array, answer: SendReply, { peer, backtrace }: RequestSource): boolean {
    const first = this.held.get(Buffer.from(backtrace).toString('hex'));
    if (first === undefined || first.text !== Buffer.from(body).toString()) return false;
    // Two requesters that are both connected have merely chosen the same id.
    if (first.peer !== peer && this.socket?.pipes().some(({ id }) => id === first.peer.id)) return false;
    if (first.reply !== null) answer(first.reply);
    else Object.assign(first, { peer, answer, repeated: true });
    return true;
  }

  /** Keeps a request until its reply, which goes to its latest copy. */
  private remember(text: string, answer: SendReply, { peer, backtrace }: RequestSource): SendReply {
    const key = Buffer.from(backtrace).toString('hex');
    const request: HeldRequest = { text, peer, answer, repeated: false, reply: null };
    const forget = (): void => void (this.held.get(key) === request && this.held.delete(key));
    this.held.set(key, request);
    return (reply) => {
      request.reply = reply;
      if (request.repeated) this.parts.clock.after(REPEATED_MS, forget);
      else forget();
      return request.answer(reply);
    };
  }

  /** The payload of one retained message. */
  private value(topic: string, answer: SendReply): void {
    if (!isTopicName(topic)) {
      this.refuse(answer, 'the request is neither a topic nor a JSON object');
      return;
    }
    if (this.refuseIfBusy(answer)) return;
    for (const message of this.kept(topic)) {
      if (message.topic === topic && this.allows(topic)) {
        this.spend(message.payload.length);
        this.give(answer, message.payload);
        return;
      }
    }
    this.refuse(answer, 'not found');
  }

  private list(filter: string, fields: Readonly<Record<string, unknown>>, answer: SendReply): void {
    const { topic: _, after = null, metadata = null, ...unused } = fields;
    if (!isTopicFilter(filter) || isShared(filter)) {
      this.refuse(answer, 'topic is not a topic filter');
      return;
    }
    if (this.refuseIfBusy(answer, this.listCount >= MOST_LISTS)) return;
    const ignored = Object.keys(unused);
    if (after !== null && typeof after !== 'string') ignored.push('after');
    if (metadata !== null && typeof metadata !== 'boolean') ignored.push('metadata');
    const steps = this.gather(filter, typeof after === 'string' ? after : '', metadata === true);
    this.listCount++;
    void this.parts.turn.pace.walk(Number.POSITIVE_INFINITY, () => {
      const step = steps.next();
      if (!step.done && this.client !== null) return true;
      this.listCount--;
      if (step.done) this.give(answer, Buffer.from(`{${step.value}${this.report(filter, ignored)}}`));
      return false;
    });
  }

  /** Returns the members of the answer to a list. Yields after each message that it has looked at. */
  private *gather(filter: string, after: string, metadata: boolean): Generator<undefined, string> {
    const isWanted = (topic: string): boolean => topic > after && this.allows(topic);
    const found = yield* firstByTopic(this.kept(filter), isWanted, MOST_MESSAGES + 1);
    const rows: string[] = [];
    let bytes = 0;
    for (const message of found) {
      if (rows.length >= MOST_MESSAGES || bytes > MOST_BYTES) break;
      const row = writeMessageJson(message, message.payload, metadata ? metadataOf(message, this.parts) : 'row');
      rows.push(row);
      bytes += row.length;
      yield;
    }
    this.spend(bytes);
    const more = rows.length < found.length ? ',"more":true' : '';
    return `"messages":[${rows.join(',')}]${more}`;
  }

  private publish(topic: string, fields: Readonly<Record<string, unknown>>, body: Uint8Array, answer: SendReply): void {
    const { client } = this;
    if (!this.options.publish) this.refusePublish(answer, topic, 'not-allowed', 'publishing is not allowed');
    else if (!isTopicName(topic) || !this.allows(topic))
      this.refusePublish(answer, topic, 'not-allowed', 'the topic is not allowed');
    else if (client !== null) {
      // A publish needs no `metadata`, but a program may put it into all of its requests.
      const { metadata: _, ...members } = fields;
      const message = readMessageJson(members, body);
      if (typeof message === 'string') this.refusePublish(answer, topic, 'payload-form', message);
      else this.send(client, topic, message, answer);
    }
  }

  private send(client: LocalClient, topic: string, message: ReadMessage, answer: SendReply): void {
    const { payload, properties, time } = message;
    const [qos, retain] = [message.qos ?? 0, message.retain ?? false];
    const outcome = client.publish(topic, payload, 0, payload.length, qos, retain, properties, 0, false, time);
    if (outcome.kind !== 'accepted') {
      // Admission has reported what it rejects for good.
      this.refusePublish(answer, topic, outcome.kind === 'later' ? outcome.reason : null, failureLabel(outcome));
      return;
    }
    const ignored = this.report(topic, message.ignored);
    const settled = (reasonCode: number): void => {
      if (reasonCode >= 0x80) this.refuse(answer, 'the message could not be kept');
      else this.give(answer, Buffer.from(`{"ok":true${ignored}}`));
    };
    const hold = qos > 0 ? outcome.hold : this.commitOf(outcome.heard || retain);
    if (hold === null) settled(0);
    else this.throttle.track(hold, topic.length + payload.length + propertiesMemory(properties), settled);
  }

  /** Logs the members of a request that had no effect, and returns the member of the answer that names them. */
  private report(topic: string, ignored: readonly string[]): string {
    if (ignored.length === 0) return '';
    const members = shownNames(ignored);
    this.warn('warn', 'NNG-IGNORED', { bridge: this.options.name, type: this.options.type, topic, members });
    return `,"ignored":${JSON.stringify(members)}`;
  }

  /** Nothing else waits for what is stored of a QoS 0 message: a retained value, an entry in a bridge's queue. */
  private commitOf(mayBeStored: boolean): Hold | null {
    const { journal } = this.parts;
    if (!mayBeStored || journal?.durable !== true) return null;
    const hold = new Hold();
    journal.barrierAll(hold);
    return hold;
  }

  private kept(filter: string): Iterable<Message> {
    return this.parts.retained?.(filter, `nng:${this.options.name}`) ?? [];
  }

  private spend(bytes: number): void {
    if (this.roundBytes === 0 && bytes > 0)
      setImmediate(() => {
        this.roundBytes = 0;
      });
    this.roundBytes += bytes;
  }

  private refuseIfBusy(answer: SendReply, isFull = false): boolean {
    const busy = isFull || this.roundBytes > ROUND_BYTES;
    if (busy) this.refuse(answer, 'busy', 'queue-full');
    return busy;
  }

  private allows(topic: string): boolean {
    return this.options.topics.some((filter) => matches(filter, topic));
  }

  private give(answer: SendReply, body: Uint8Array): void {
    const { turn } = this.parts;
    turn.enter();
    if (answer(body)) {
      this.counters.forwarded.value++;
      this.counters.bytes.value += body.length;
    } else this.counters.drop('no-peer');
    turn.leave();
  }

  /** Many programs do not read the reply to a publish. */
  private refusePublish(answer: SendReply, topic: string, cause: DropCause | null, error: string): void {
    const { name: bridge, type } = this.options;
    if (cause !== null) this.parts.metrics.drops.report(cause, topic, `nng:${bridge}`, '');
    this.warnOfRefusal('warn', 'NNG-DROPPED', { bridge, type, reason: error, topic: brief(topic, LOGGED_CHARACTERS) });
    this.refuse(answer, error);
  }

  private refuse(answer: SendReply, error: string, reason: DropReason = 'refused'): void {
    this.counters.drop(reason);
    answer(Buffer.from(JSON.stringify({ error })));
  }
}

/** The first `count` wanted messages in the order of their topics. Holds at most twice as many. */
function* firstByTopic(
  messages: Iterable<Message>,
  isWanted: (topic: string) => boolean,
  count: number,
): Generator<undefined, Message[]> {
  const first = (some: Message[]): Message[] => some.sort((a, b) => (a.topic < b.topic ? -1 : 1)).slice(0, count);
  let found: Message[] = [];
  let last: string | null = null;
  for (const message of messages) {
    yield;
    if ((last !== null && message.topic > last) || !isWanted(message.topic)) continue;
    if (found.push(message) < 2 * count) continue;
    found = first(found);
    last = found[count - 1].topic;
  }
  return first(found);
}
