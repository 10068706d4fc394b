// REST: querying, downsampling and exporting recorded messages. Called by routes.ts.

import { isShared, isTopicFilter } from '../../mqtt/topic.ts';
import type { ConsoleOptions, Json, JsonObject, RecordingControl } from '../admin.ts';
import { type Answer, data, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, type QueryParameter, type RouteHandler, route } from '../http/route.ts';
import {
  ANY_OBJECT,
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
import { download } from './download.ts';
import { asked } from './history.ts';
import { payloadFields } from './text.ts';
import { rangeQuery, readRange, readWhole, type TimeRange } from './time-range.ts';

const DEFAULT_MESSAGES = 100;
const MOST_MESSAGES = 10_000;
const DEFAULT_POINTS = 300;
const MOST_POINTS = 2000;
const MOST_TOPICS = 1000;
const EXPORT_ROWS = 1000;
/** Payload bytes shown in a list; exports contain the full payload. */
const SHOWN_BYTES = 16 * 1024;
const LONGEST_FIELD = 256;
const COLUMNS = ['time', 'at', 'topic', 'qos', 'retain', 'payload', 'payload_base64', 'from', 'properties'];

type Row = Awaited<ReturnType<RecordingControl['messages']>>['rows'][number];

interface Extra {
  readonly from?: string;
  readonly username?: string;
  readonly [property: string]: Json | undefined;
}

const RECORDING = component(
  'Recording',
  object({
    topics: arrayOf(TEXT),
    keep_ms: INT,
    max_size: INT,
    missed: INT,
    last_error: nullable(TEXT),
    bytes: nullable(INT),
    messages: nullable(INT),
    topics_recorded: nullable(INT),
    oldest: nullable(INT),
    newest: nullable(INT),
  }),
);
export type RecordingJson = TypeOf<typeof RECORDING>;

const RECORDED_TOPIC = object({ topic: TEXT, newest: INT });
export type RecordedTopicJson = TypeOf<typeof RECORDED_TOPIC>;

const RECORDED_MESSAGE = component(
  'RecordedMessage',
  object({
    time: MILLISECONDS,
    at: TEXT,
    topic: TEXT,
    qos: INT,
    retain: FLAG,
    from: nullable(TEXT),
    username: nullable(TEXT),
    properties: ANY_OBJECT,
    bytes: INT,
    'cut?': FLAG,
    'payload?': TEXT,
    payload_base64: TEXT,
  }),
);
export type RecordedMessageJson = TypeOf<typeof RECORDED_MESSAGE>;

const RECORDED_SERIES = component(
  'RecordedSeries',
  object({
    topic: TEXT,
    cut: FLAG,
    points: arrayOf(object({ time: MILLISECONDS, count: INT, min: NUMBER, max: NUMBER, mean: NUMBER, last: NUMBER })),
  }),
);
export type RecordedSeriesJson = TypeOf<typeof RECORDED_SERIES>;

function messageRow({ time, topic, qos, retain, payload, extra }: Row, shownBytes: number): RecordedMessageJson {
  const { from = null, username = null, ...properties } = JSON.parse(extra) as Extra;
  const shown = payload.subarray(0, shownBytes);
  return {
    time,
    at: new Date(time).toISOString(),
    topic,
    qos,
    retain,
    from,
    username,
    properties: properties as JsonObject,
    bytes: payload.length,
    ...(payload.length > shown.length ? { cut: true } : {}),
    ...payloadFields(shown, 'payload'),
  };
}

function readFilter(query: ReadonlyMap<string, string>): string | Answer {
  const filter = query.get('topic') ?? '#';
  return isTopicFilter(filter) && !isShared(filter) ? filter : fail('query', `${filter} is not a topic filter`);
}

/** The call's topic filter and time range. */
function readAsked(call: Call, nowMs: number): { readonly filter: string; readonly range: TimeRange } | Answer {
  const filter = readFilter(call.query);
  if (typeof filter !== 'string') return filter;
  const range = readRange(call.query, nowMs);
  return 'status' in range ? range : { filter, range };
}

async function status(control: RecordingControl): Promise<Answer<RecordingJson>> {
  const { topics, keepMs, maxSize, missed, problem, sizes } = await control.status();
  return data({
    topics,
    keep_ms: keepMs,
    max_size: maxSize,
    missed,
    last_error: problem,
    bytes: sizes?.bytes ?? null,
    messages: sizes?.messages ?? null,
    topics_recorded: sizes?.topics ?? null,
    oldest: sizes?.oldest ?? null,
    newest: sizes?.newest ?? null,
  });
}

function messages(
  control: RecordingControl,
  call: Call,
  nowMs: number,
): Promise<Answer<RecordedMessageJson[]>> | Answer<RecordedMessageJson[]> {
  const found = readAsked(call, nowMs);
  if ('status' in found) return found;
  const { filter, range } = found;
  const limit = readWhole(call.query, 'limit', DEFAULT_MESSAGES, 1, MOST_MESSAGES);
  if (typeof limit !== 'number') return limit;
  const order = call.query.get('order') ?? 'desc';
  if (order !== 'asc' && order !== 'desc') return fail('query', 'order must be asc or desc');
  const after = call.query.get('after') ?? null;
  if (after !== null && !/^\d{1,15}-\d{1,15}$/.test(after)) return fail('query', 'after must be meta.next of a page');
  const query = { filter, ...range, limit, newestFirst: order === 'desc', after };
  return asked(async () => {
    const { rows, next } = await control.messages(query);
    return data(
      rows.map((row) => messageRow(row, SHOWN_BYTES)),
      { meta: { next } },
    );
  });
}

function topics(
  control: RecordingControl,
  call: Call,
): Promise<Answer<RecordedTopicJson[]>> | Answer<RecordedTopicJson[]> {
  const filter = readFilter(call.query);
  if (typeof filter !== 'string') return filter;
  return asked(async () => {
    const { rows, more } = await control.topics(filter, call.query.get('search') ?? '', MOST_TOPICS);
    return data(
      rows.map(({ topic, newest }) => ({ topic, newest })),
      { meta: { more } },
    );
  });
}

function series(
  control: RecordingControl,
  call: Call,
  nowMs: number,
): Promise<Answer<RecordedSeriesJson[]>> | Answer<RecordedSeriesJson[]> {
  const found = readAsked(call, nowMs);
  if ('status' in found) return found;
  const points = readWhole(call.query, 'points', DEFAULT_POINTS, 1, MOST_POINTS);
  if (typeof points !== 'number') return points;
  const field = call.query.get('field') ?? '';
  if (field.length > LONGEST_FIELD) return fail('query', `field must be at most ${LONGEST_FIELD} characters`);
  const query = { filter: found.filter, field, ...found.range, points };
  return asked(async () => {
    const lines = await control.series(query);
    return data(lines.map(({ topic, points, cut }) => ({ topic, cut, points: points.map((point) => ({ ...point })) })));
  });
}

function exported(control: RecordingControl, call: Call, nowMs: number): Answer {
  const found = readAsked(call, nowMs);
  if ('status' in found) return found;
  const { filter, range } = found;
  let after: string | null = null;
  return download('recording', call.query.get('format') ?? 'jsonl', COLUMNS, async () => {
    const page = await control.messages({ filter, ...range, limit: EXPORT_ROWS, newestFirst: false, after });
    after = page.next;
    return { rows: page.rows.map((row) => messageRow(row, Number.POSITIVE_INFINITY)), more: after !== null };
  });
}

const TOPIC: QueryParameter = { name: 'topic', text: 'topic filter, # by default', type: 'string' };

const MESSAGES_QUERY: readonly QueryParameter[] = [
  TOPIC,
  ...rangeQuery(),
  { name: 'limit', text: `rows, ${DEFAULT_MESSAGES} by default, at most ${MOST_MESSAGES}`, type: 'integer' },
  { name: 'order', text: 'desc (newest first, the default) or asc', type: 'string' },
  { name: 'after', text: 'meta.next of the previous page', type: 'string' },
];

const SERIES_QUERY: readonly QueryParameter[] = [
  TOPIC,
  ...rangeQuery(),
  {
    name: 'field',
    text: 'path into JSON payloads such as data.temperature; absent: the payload is a number',
    type: 'string',
  },
  { name: 'points', text: `steps, ${DEFAULT_POINTS} by default, at most ${MOST_POINTS}`, type: 'integer' },
];

type Act<Data> = (control: RecordingControl, call: Call, nowMs: number) => ReturnType<RouteHandler<Data>>;

/** Makes handlers that fail if the gateway has no recording. */
export function withRecording({ past, clock }: ConsoleOptions): <Data>(act: Act<Data>) => RouteHandler<Data> {
  const control = past?.()?.recording ?? null;
  return (act) => (call) => (control === null ? fail('recording') : act(control, call, clock.now()));
}

export function recordingRoutes(options: ConsoleOptions): ApiRoute[] {
  const using = withRecording(options);
  const path = '/api/v4/recording';
  return [
    route('GET', path, {
      text: 'what is recorded, and how much there is',
      role: 'viewer',
      data: RECORDING,
      handle: using(status),
    }),
    route('GET', `${path}/topics`, {
      text: 'topics with recorded messages',
      role: 'operator',
      query: [TOPIC, { name: 'search', text: 'part of the topic, case-insensitive', type: 'string' }],
      data: arrayOf(RECORDED_TOPIC),
      meta: object({ more: FLAG }),
      handle: using(topics),
    }),
    route('GET', `${path}/messages`, {
      text: 'recorded messages',
      role: 'operator',
      query: MESSAGES_QUERY,
      data: arrayOf(RECORDED_MESSAGE),
      meta: object({ next: nullable(TEXT) }),
      handle: using(messages),
    }),
    route('GET', `${path}/series`, {
      text: 'downsampled values from recorded payloads: count, min, max, mean and last of each step, at most 10 topics',
      role: 'operator',
      query: SERIES_QUERY,
      data: arrayOf(RECORDED_SERIES),
      handle: using(series),
    }),
    route('GET', `${path}/export`, {
      text: 'recorded messages as a file, oldest first',
      role: 'operator',
      query: [TOPIC, ...rangeQuery(), { name: 'format', text: 'jsonl (the default) or csv', type: 'string' }],
      produces: 'application/x-ndjson',
      handle: using(exported),
    }),
  ];
}
