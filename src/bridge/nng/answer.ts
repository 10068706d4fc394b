// Serves SP requests (req0) from local processes (type rep): read retained values or publish. Used by bridge.ts. Both
// are restricted to the bridge's `topics`; publishes are also checked against the ACL as the bridge's client. Source:
// docs/local-analytics.md.
//
//   a/b                                            the raw payload of the retained message
//   {"topic":"a/+"}                                {"messages":[{"topic","payload"|"payload_base64","qos"}]}
//   {"topic":"a/b","payload":...,"qos","retain"}   {"ok":true}            an error: {"error":"..."}
import { isUtf8 } from 'node:buffer';
import { hasMoreValues, MOST_VALUES, parseJson, writeJson } from '../../base/json.ts';
import type { LocalClient } from '../../broker/broker.ts';
import type { Message } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { isShared, isTopicFilter, isTopicName, matches } from '../../mqtt/topic.ts';
import type { SendReply, SpSocket } from '../../sp/sp.ts';
import type { RepBridgeOptions, RuleView } from '../bridge.ts';
import { DROPS, RuleCounters } from '../counters.ts';
import type { BridgeParts } from './link.ts';

/** Limits per reply. */
const MOST_MESSAGES = 1000;
const MOST_BYTES = 1 << 20;

export class NngAnswer {
  private options: RepBridgeOptions;
  private readonly parts: BridgeParts;
  private readonly counters: RuleCounters;
  private client: LocalClient | null = null;

  constructor(options: RepBridgeOptions, parts: BridgeParts) {
    this.options = options;
    this.parts = parts;
    this.counters = new RuleCounters(parts.metrics, options.name, options.type, '0', DROPS.answer);
  }

  start(client: LocalClient): void {
    this.client = client;
  }

  attach(socket: SpSocket): void {
    socket.onRequest?.((bytes, start, end, answer) => this.request(bytes.subarray(start, end), answer));
  }

  change(options: RepBridgeOptions): void {
    this.options = options;
  }

  stop(): void {
    this.client = null;
  }

  views(): RuleView[] {
    return [this.counters.view(0)];
  }

  describe(): string[] {
    const { topics, publish } = this.options;
    return [`requests for ${topics.join(', ')}${publish ? ', publishing' : ''}`];
  }

  private request(body: Uint8Array, answer: SendReply): void {
    this.counters.matched.value++;
    if (!isUtf8(body)) {
      this.refuse(answer, 'the request is not UTF-8 text');
      return;
    }
    if (hasMoreValues(body)) {
      this.refuse(answer, `the request has more than ${MOST_VALUES} JSON values`);
      return;
    }
    const text = Buffer.from(body).toString();
    if (!text.trimStart().startsWith('{')) {
      this.value(text, answer);
      return;
    }
    const asked = parseJson(text);
    const fields = typeof asked === 'object' && asked !== null ? (asked as Readonly<Record<string, unknown>>) : {};
    const { topic } = fields;
    if (typeof topic !== 'string') this.refuse(answer, 'topic, a text, is required');
    else if (Object.hasOwn(fields, 'payload')) this.publish(topic, fields, answer);
    else this.list(topic, answer);
  }

  /** The payload of one retained message. */
  private value(topic: string, answer: SendReply): void {
    if (!isTopicName(topic)) {
      this.refuse(answer, 'the request is neither a topic nor a JSON object');
      return;
    }
    for (const message of this.kept(topic)) {
      if (message.topic === topic) {
        this.give(answer, message.payload);
        return;
      }
    }
    this.refuse(answer, 'not found');
  }

  private list(filter: string, answer: SendReply): void {
    if (!isTopicFilter(filter) || isShared(filter)) {
      this.refuse(answer, 'topic is not a topic filter');
      return;
    }
    const rows: string[] = [];
    let bytes = 0;
    let more = false;
    for (const message of this.kept(filter)) {
      if (rows.length >= MOST_MESSAGES || bytes > MOST_BYTES) {
        more = true;
        break;
      }
      rows.push(shown(message));
      bytes += message.payload.length;
    }
    this.give(answer, Buffer.from(`{"messages":[${rows.join(',')}]${more ? ',"more":true' : ''}}`));
  }

  private publish(topic: string, fields: Readonly<Record<string, unknown>>, answer: SendReply): void {
    const { client } = this;
    const { payload, qos = 0, retain = false } = fields;
    if (!this.options.publish) this.refuse(answer, 'publishing is not allowed');
    else if (!isTopicName(topic) || !this.allows(topic)) this.refuse(answer, 'the topic is not allowed');
    else if ((qos !== 0 && qos !== 1 && qos !== 2) || typeof retain !== 'boolean')
      this.refuse(answer, 'qos must be 0, 1 or 2, retain true or false');
    else if (client !== null) this.send(client, topic, payload, qos, retain, answer);
  }

  private send(
    client: LocalClient,
    topic: string,
    payload: unknown,
    qos: Qos,
    retain: boolean,
    answer: SendReply,
  ): void {
    const bytes = Buffer.from(typeof payload === 'string' ? payload : writeJson(payload));
    const outcome = client.publish(topic, bytes, 0, bytes.length, qos, retain);
    if (outcome !== 'accepted' && outcome !== 'no-subscribers') {
      this.refuse(answer, outcome);
      return;
    }
    const settled = (reasonCode: number): void => {
      if (reasonCode >= 0x80) this.refuse(answer, 'the message could not be kept');
      else this.give(answer, Buffer.from('{"ok":true}'));
    };
    const hold = qos > 0 ? client.lastHold() : null;
    if (hold === null) settled(0);
    else hold.whenDone(settled);
  }

  /** Matching retained messages that `topics` allows. */
  private *kept(filter: string): Generator<Message> {
    for (const message of this.parts.retained?.(filter) ?? []) if (this.allows(message.topic)) yield message;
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

  private refuse(answer: SendReply, error: string): void {
    this.counters.drop('refused');
    answer(Buffer.from(JSON.stringify({ error })));
  }
}

function shown({ topic, payload, qos }: Message): string {
  const text = isUtf8(payload);
  const body = JSON.stringify(Buffer.from(payload).toString(text ? 'utf8' : 'base64'));
  return `{"topic":${JSON.stringify(topic)},"${text ? 'payload' : 'payload_base64'}":${body},"qos":${qos}}`;
}
