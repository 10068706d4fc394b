// REST: querying, downsampling and exporting recorded messages.

import * as v from 'valibot';
import { download, FORMAT } from '../../../tools/admin/api/download.ts';
import { payloadStart } from '../../../tools/admin/api/text.ts';
import { fromArchive, rangeQuery, timesOf, within } from '../../../tools/admin/api/time-range.ts';
import { fail } from '../../../tools/admin/http/answer.ts';
import { type RouteParts, route } from '../../../tools/admin/http/route.ts';
import {
  ANY_OBJECT,
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  NUMBER,
  parameter,
  TEXT,
  TOPIC_FILTER,
  type TypeOf,
  whole,
} from '../../../tools/admin/http/schema.ts';
import type { MessageRow } from '../recording.ts';

const MOST_TOPICS = 1000;
const EXPORT_ROWS = 1000;
/** Payload bytes shown in a list; exports contain the full payload. */
const SHOWN_BYTES = 16 * 1024;
const COLUMNS = ['time', 'at', 'topic', 'qos', 'retain', 'payload', 'payload_base64', 'from', 'properties'];

const RECORDING = component(
  'Recording',
  v.object({
    topics: arrayOf(TEXT),
    keep_ms: INT,
    max_size: INT,
    missed: INT,
    last_error: v.nullable(TEXT),
    bytes: v.nullable(INT),
    messages: v.nullable(INT),
    topics_recorded: v.nullable(INT),
    oldest: v.nullable(INT),
    newest: v.nullable(INT),
  }),
);
export type RecordingJson = TypeOf<typeof RECORDING>;

const RECORDED_TOPIC = v.object({ topic: TEXT, newest: INT });
export type RecordedTopicJson = TypeOf<typeof RECORDED_TOPIC>;

const RECORDED_MESSAGE = component(
  'RecordedMessage',
  v.object({
    time: MILLISECONDS,
    at: TEXT,
    topic: TEXT,
    qos: INT,
    retain: FLAG,
    from: v.nullable(TEXT),
    username: v.nullable(TEXT),
    properties: ANY_OBJECT,
    bytes: INT,
    cut: v.optional(FLAG),
    payload: v.optional(TEXT),
    payload_base64: TEXT,
  }),
);
export type RecordedMessageJson = TypeOf<typeof RECORDED_MESSAGE>;

const RECORDED_SERIES = component(
  'RecordedSeries',
  v.object({
    topic: TEXT,
    cut: FLAG,
    points: arrayOf(v.object({ time: MILLISECONDS, count: INT, min: NUMBER, max: NUMBER, mean: NUMBER, last: NUMBER })),
  }),
);

function messageRow({ time, topic, qos, retain, payload, extra }: MessageRow, shownBytes: number): RecordedMessageJson {
  const { from = null, username = null, ...properties } = JSON.parse(extra);
  return {
    time,
    at: new Date(time).toISOString(),
    topic,
    qos,
    retain,
    from,
    username,
    properties,
    ...payloadStart(payload, shownBytes),
  };
}

export const OF_RECORDING = {
  errors: ['recording'],
  find: ({ past }: RouteParts) => past?.()?.recording ?? fail('recording'),
} as const;

const TOPIC = parameter('topic filter', TOPIC_FILTER, '#');
const ASKED = { topic: TOPIC, ...rangeQuery() };

export const RECORDING_ROUTES = [
  route('GET /recording', {
    text: 'what is recorded, and how much there is',
    role: 'viewer',
    ...OF_RECORDING,
    reply: { data: RECORDING },
    handle: async ({ found: recording }) => {
      const { topics, keepMs, maxSize, missed, problem, sizes } = await recording.status();
      const { bytes = null, messages = null, topics: recorded = null, oldest = null, newest = null } = sizes ?? {};
      const settings = { topics, keep_ms: keepMs, max_size: maxSize };
      return {
        data: { ...settings, missed, last_error: problem, bytes, messages, topics_recorded: recorded, oldest, newest },
      };
    },
  }),
  route('GET /recording/topics', {
    text: 'topics with recorded messages',
    role: 'operator',
    ...OF_RECORDING,
    query: { topic: TOPIC, search: parameter('part of the topic, case-insensitive', TEXT, '') },
    reply: { data: arrayOf(RECORDED_TOPIC), meta: v.object({ more: FLAG }) },
    handle: ({ query, found: recording }) =>
      fromArchive(async () => {
        const { rows, more } = await recording.topics(query.topic, query.search, MOST_TOPICS);
        return { data: rows.map(({ topic, newest }) => ({ topic, newest })), meta: { more } };
      }),
  }),
  route('GET /recording/messages', {
    text: 'recorded messages',
    role: 'operator',
    ...OF_RECORDING,
    query: {
      ...ASKED,
      limit: parameter('rows', whole(1, 10_000), 100),
      order: parameter('desc: newest first', v.picklist(['asc', 'desc']), 'desc'),
      after: parameter(
        'meta.next of the previous page',
        v.pipe(TEXT, v.regex(/^\d{1,15}-\d{1,15}$/, 'meta.next of a page')),
      ),
    },
    reply: { data: arrayOf(RECORDED_MESSAGE), meta: v.object({ next: v.nullable(TEXT) }) },
    handle: ({ query, found: recording }, { clock }) =>
      within(timesOf(query, clock.now()), async (range) => {
        const { topic: filter, limit, order, after = null } = query;
        const { rows, next } = await recording.messages({
          filter,
          ...range,
          limit,
          newestFirst: order === 'desc',
          after,
        });
        return { data: rows.map((row) => messageRow(row, SHOWN_BYTES)), meta: { next } };
      }),
  }),
  route('GET /recording/series', {
    text: 'recorded numbers, downsampled: count, min, max, mean and last of each step, for 10 topics with numbers',
    role: 'operator',
    ...OF_RECORDING,
    query: {
      ...ASKED,
      field: parameter(
        'path into JSON payloads such as data.temperature; absent: the payload is a number',
        v.pipe(TEXT, v.maxLength(256, 'at most 256 characters')),
        '',
      ),
      points: parameter('steps', whole(1, 2000), 300),
    },
    reply: { data: arrayOf(RECORDED_SERIES), meta: v.object({ from: MILLISECONDS, to: MILLISECONDS }) },
    handle: ({ query, found: recording }, { clock }) =>
      within(timesOf(query, clock.now()), async (range) => ({
        data: await recording.series({ filter: query.topic, field: query.field, ...range, points: query.points }),
        meta: range,
      })),
  }),
  route('GET /recording/export', {
    text: 'recorded messages as a file, oldest first',
    role: 'operator',
    ...OF_RECORDING,
    query: { ...ASKED, format: parameter('of the file', FORMAT, 'jsonl') },
    produces: 'application/x-ndjson',
    handle: ({ query, found: recording }, { clock }) =>
      within(timesOf(query, clock.now()), (range) => {
        let after: string | null = null;
        return download('recording', query.format, COLUMNS, async () => {
          const asked = { filter: query.topic, ...range, limit: EXPORT_ROWS, newestFirst: false, after };
          const { rows, next } = await recording.messages(asked);
          after = next;
          return { data: rows.map((row) => messageRow(row, Number.POSITIVE_INFINITY)), meta: { next } };
        });
      }),
  }),
];
