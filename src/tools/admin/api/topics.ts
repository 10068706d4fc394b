// REST: per-topic traffic and rates. The engine does the counting; this file keeps no state and works only on request.

import * as v from 'valibot';
import { wholeCharacters } from '../../../core/base/text/cut.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { TopicView } from '../../../core/broker/router/router.ts';
import { isTopicFilter, matches } from '../../../core/mqtt/topic.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, fail } from '../http/answer.ts';
import { route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  NUMBER,
  parameter,
  TEXT,
  type TypeOf,
  type ValuesOf,
} from '../http/schema.ts';
import { collectSorted, PAGE_FIELDS, PAGE_QUERY, type PageJson, searchIn, sortedBy } from './paging.ts';
import { payloadFields } from './text.ts';

/** Bytes of a payload that a list shows. */
const PREVIEW_BYTES = 64;

/** Rates are per second. */
const RATES = { messages: INT, bytes: INT, messages_rate: NUMBER, bytes_rate: NUMBER };
const TOTALS = v.object(RATES);
export type TotalsJson = TypeOf<typeof TOTALS>;

const TRAFFIC = component('Traffic', v.object({ topic: TEXT, ...RATES }));
export type TrafficJson = TypeOf<typeof TRAFFIC>;

const TOPIC_VALUE = component('TopicValue', v.object({ topic: TEXT, ...RATES, value: v.nullable(TEXT) }));
export type TopicValueJson = TypeOf<typeof TOPIC_VALUE>;

const TOPIC_META = component(
  'TopicMeta',
  v.object({
    ...PAGE_FIELDS,
    /** The averaging window of the rates. */
    window_ms: INT,
    sum: TOTALS,
    topics_limit: INT,
    others: TOTALS,
    /** There is a file of recorded messages. */
    recording: FLAG,
  }),
);
export type TopicMetaJson = TypeOf<typeof TOPIC_META>;

const LAST_MESSAGE = component(
  'LastMessage',
  v.object({
    time: MILLISECONDS,
    topic: TEXT,
    qos: INT,
    retain: FLAG,
    from: v.nullable(TEXT),
    bytes: INT,
    cut: FLAG,
    newer: INT,
    payload: v.optional(TEXT),
    payload_base64: TEXT,
  }),
);
export type LastMessageJson = TypeOf<typeof LAST_MESSAGE>;

const QUERY = {
  filter: parameter('topic filter', v.pipe(TEXT, v.check(isTopicFilter, PHRASES.isNotFilter)), '#'),
  prefix: parameter('topic prefix', TEXT, ''),
  search: searchIn('the topic'),
  // Ties keep first-seen order: most values are 0, and comparing topics is slow.
  sort: parameter(
    'field to sort by; prefix - for descending order',
    sortedBy({
      topic: (view: TopicView) => view.topic,
      messages: (view) => view.messages,
      bytes: (view) => view.bytes,
      messages_rate: (view) => view.messageRate,
      bytes_rate: (view) => view.byteRate,
    }),
    'topic',
  ),
  ...PAGE_QUERY,
};

/** Topics that begin with $ need an explicit filter or prefix [MQTT-4.7.2-1]. */
function isAsked({ filter, prefix, search }: ValuesOf<typeof QUERY>, topic: string): boolean {
  const filtered = filter === '#' ? !topic.startsWith('$') || prefix.startsWith('$') : matches(filter, topic);
  return filtered && topic.startsWith(prefix) && search(topic);
}

/** Three decimals, so that one message in 15 minutes is still non-zero. */
function rate(value: number): number {
  return Math.round(value * 1000) / 1000;
}

function numbers(view: TopicView): TotalsJson {
  return {
    messages: view.messages,
    bytes: view.bytes,
    messages_rate: rate(view.messageRate),
    bytes_rate: rate(view.byteRate),
  };
}

/** The first bytes of a topic's last message as text, in hex unless they are printable; null when none is kept. */
function preview({ broker }: ConsoleOptions, topic: string): string | null {
  const last = broker.lastMessage?.(topic, PREVIEW_BYTES) ?? null;
  if (last === null) return null;
  const bytes = Buffer.from(last.payload);
  const cut = last.bytes > bytes.length;
  const text = (cut ? wholeCharacters(bytes) : bytes).toString();
  const line = text.replace(/[\t\r\n]+/g, ' ');
  return `${/[\p{Cc}\uFFFD]/u.test(line) ? `0x${bytes.toString('hex')}` : line}${cut ? '…' : ''}`;
}

function trafficRow(view: TopicView): TrafficJson {
  return { topic: view.topic, ...numbers(view) };
}

async function list<Row>(
  { broker, past }: ConsoleOptions,
  query: ValuesOf<typeof QUERY>,
  row: (view: TopicView) => Row,
): Promise<PageJson<Row, TopicMetaJson> | Answer> {
  const traffic = broker.traffic?.();
  if (traffic === undefined) return fail('unavailable', 'this broker engine has no per-topic counters');
  const sum = { topic: '', messages: 0, bytes: 0, messageRate: 0, byteRate: 0 };
  const keep = (view: TopicView): boolean => {
    if (!isAsked(query, view.topic)) return false;
    sum.messages += view.messages;
    sum.bytes += view.bytes;
    sum.messageRate += view.messageRate;
    sum.byteRate += view.byteRate;
    return true;
  };
  const { data, meta } = await collectSorted(traffic.topics, keep, query.sort, row, query);
  return {
    data,
    meta: {
      ...meta,
      window_ms: Math.round(traffic.windowMs),
      sum: numbers(sum),
      topics_limit: traffic.limit,
      others: numbers(traffic.others),
      recording: (past?.()?.recording ?? null) !== null,
    },
  };
}

export const TOPIC_ROUTES = [
  route('GET /topics', {
    text: 'topics that are published to, with counts and rates',
    role: 'viewer',
    query: QUERY,
    reply: { data: arrayOf(TRAFFIC), meta: TOPIC_META },
    handle: ({ query }, parts) => list(parts, query, trafficRow),
  }),
  route('GET /values', {
    text: 'topics with counts, rates and the beginning of their last message',
    role: 'operator',
    query: QUERY,
    reply: { data: arrayOf(TOPIC_VALUE), meta: TOPIC_META },
    handle: ({ query }, parts) =>
      list(parts, query, (view) => ({ ...trafficRow(view), value: preview(parts, view.topic) })),
  }),
  route('GET /values/{topic}', {
    text: 'the last message of a topic, retained or not',
    role: 'operator',
    reply: { data: LAST_MESSAGE },
    errors: ['last'],
    handle: ({ params: { topic } }, { broker }) => {
      const last = broker.lastMessage?.(topic, Number.POSITIVE_INFINITY) ?? null;
      if (last === null) return fail('last');
      const { time, qos, retain, clientId: from, bytes, newer, payload } = last;
      const cut = bytes > payload.length;
      return { data: { time, topic, qos, retain, from, bytes, cut, newer, ...payloadFields(payload, 'payload', cut) } };
    },
  }),
];
