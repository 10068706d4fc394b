// REST: per-topic traffic and rates. Called by routes.ts. The engine does the counting; this file keeps no state and
// works only on request.

import type { TopicView } from '../../broker/router/router.ts';
import { isTopicFilter, matches } from '../../mqtt/topic.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, data, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, param, type QueryParameter, route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  NUMBER,
  nullable,
  object,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { collectSorted, PAGE_FIELDS, PAGE_QUERY, readPage } from './paging.ts';
import { payloadFields } from './text.ts';

/** Bytes of a payload that a list shows. */
const PREVIEW_BYTES = 64;

/** Rates are per second. */
const RATES = { messages: INT, bytes: INT, messages_rate: NUMBER, bytes_rate: NUMBER };
const TOTALS = object(RATES);
export type TotalsJson = TypeOf<typeof TOTALS>;

const TRAFFIC = component('Traffic', object({ topic: TEXT, ...RATES }));
export type TrafficJson = TypeOf<typeof TRAFFIC>;

const TOPIC_VALUE = component('TopicValue', object({ topic: TEXT, ...RATES, value: nullable(TEXT) }));
export type TopicValueJson = TypeOf<typeof TOPIC_VALUE>;

const TOPIC_META = component(
  'TopicMeta',
  object({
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
  object({
    time: MILLISECONDS,
    topic: TEXT,
    qos: INT,
    retain: FLAG,
    from: nullable(TEXT),
    bytes: INT,
    cut: FLAG,
    newer: INT,
    'payload?': TEXT,
    payload_base64: TEXT,
  }),
);
export type LastMessageJson = TypeOf<typeof LAST_MESSAGE>;

type Order = (a: TopicView, b: TopicView) => number;

/** Sortable fields other than the topic. */
const NUMBERS: ReadonlyMap<string, (view: TopicView) => number> = new Map<string, (view: TopicView) => number>([
  ['messages', (view) => view.messages],
  ['bytes', (view) => view.bytes],
  ['messages_rate', (view) => view.messageRate],
  ['bytes_rate', (view) => view.byteRate],
]);

function byTopic(a: TopicView, b: TopicView): number {
  return a.topic < b.topic ? -1 : 1;
}

/** The comparator for `sort`. Ties keep first-seen order: most values are 0, and comparing topics is slow. */
function readOrder(sort = 'topic'): Order | Answer {
  const sign = sort.startsWith('-') ? -1 : 1;
  const name = sign < 0 ? sort.slice(1) : sort;
  if (name === 'topic') return (a, b) => sign * byTopic(a, b);
  const by = NUMBERS.get(name);
  if (by === undefined) return fail('query', `sort must be one of topic, ${[...NUMBERS.keys()].join(', ')}`);
  return (a, b) => sign * (by(a) - by(b));
}

/** The query's topic predicate; topics that begin with $ need an explicit filter or prefix [MQTT-4.7.2-1]. */
function readTest(query: ReadonlyMap<string, string>): ((view: TopicView) => boolean) | Answer {
  const prefix = query.get('prefix') ?? '';
  const search = query.get('search')?.toLowerCase() ?? '';
  const filter = query.get('filter') ?? '#';
  if (!isTopicFilter(filter)) return fail('query', `${filter} is not a topic filter`);
  const hidden = filter === '#' && !prefix.startsWith('$');
  return ({ topic }) => {
    if (hidden && topic.startsWith('$')) return false;
    if (!topic.startsWith(prefix) || (filter !== '#' && !matches(filter, topic))) return false;
    return search === '' || topic.toLowerCase().includes(search);
  };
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
  // The cut may split a character.
  const text = cut ? bytes.toString().replace(/\uFFFD$/, '') : bytes.toString();
  const line = text.replace(/[\t\r\n]+/g, ' ');
  return `${/[\p{Cc}\uFFFD]/u.test(line) ? `0x${bytes.toString('hex')}` : line}${cut ? '…' : ''}`;
}

function lastMessage({ broker }: ConsoleOptions, topic: string): Answer<LastMessageJson> {
  const last = broker.lastMessage?.(topic, Number.POSITIVE_INFINITY) ?? null;
  if (last === null) return fail('last');
  const { time, qos, retain, bytes, newer, payload } = last;
  const cut = bytes > payload.length;
  return data({
    time,
    topic,
    qos,
    retain,
    from: last.clientId,
    bytes,
    cut,
    newer,
    ...payloadFields(payload, 'payload'),
  });
}

function trafficRow(view: TopicView): TrafficJson {
  return { topic: view.topic, ...numbers(view) };
}

async function list<Row extends TrafficJson>(
  options: ConsoleOptions,
  call: Call,
  row: (view: TopicView) => Row,
): Promise<Answer<Row[]>> {
  const { broker, past } = options;
  const page = readPage(call.query);
  if ('status' in page) return page;
  const order = readOrder(call.query.get('sort'));
  if (typeof order !== 'function') return order;
  const test = readTest(call.query);
  if (typeof test !== 'function') return test;
  const traffic = broker.traffic?.();
  if (traffic === undefined) return fail('unavailable', 'this broker engine has no per-topic counters');
  const sum = { topic: '', messages: 0, bytes: 0, messageRate: 0, byteRate: 0 };
  const keep = (view: TopicView): boolean => {
    if (!test(view)) return false;
    sum.messages += view.messages;
    sum.bytes += view.bytes;
    sum.messageRate += view.messageRate;
    sum.byteRate += view.byteRate;
    return true;
  };
  const { rows, meta } = await collectSorted(traffic.topics, keep, order, row, page);
  return data(rows, {
    meta: {
      ...meta,
      window_ms: Math.round(traffic.windowMs),
      sum: numbers(sum),
      topics_limit: traffic.limit,
      others: numbers(traffic.others),
      recording: (past?.()?.recording ?? null) !== null,
    } satisfies TopicMetaJson,
  });
}

const QUERY: readonly QueryParameter[] = [
  { name: 'filter', text: 'topic filter, # by default', type: 'string' },
  { name: 'prefix', text: 'topic prefix', type: 'string' },
  { name: 'search', text: 'part of the topic, case-insensitive', type: 'string' },
  {
    name: 'sort',
    text: 'topic, messages, bytes, messages_rate or bytes_rate; prefix - for descending order',
    type: 'string',
  },
  ...PAGE_QUERY,
];

export function topicRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/topics', {
      text: 'topics that are published to, with counts and rates',
      role: 'viewer',
      query: QUERY,
      data: arrayOf(TRAFFIC),
      meta: TOPIC_META,
      handle: (call) => list(options, call, trafficRow),
    }),
    route('GET', '/api/v4/values', {
      text: 'topics with counts, rates and the beginning of their last message',
      role: 'operator',
      query: QUERY,
      data: arrayOf(TOPIC_VALUE),
      meta: TOPIC_META,
      handle: (call) => list(options, call, (view) => ({ ...trafficRow(view), value: preview(options, view.topic) })),
    }),
    route('GET', '/api/v4/values/{topic}', {
      text: 'the last message of a topic, retained or not',
      role: 'operator',
      data: LAST_MESSAGE,
      handle: (call) => lastMessage(options, param(call, 'topic')),
    }),
  ];
}
