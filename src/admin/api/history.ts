// REST: metric history and past events. Called by routes.ts.

import type { ConsoleOptions, JsonObject, PastControl } from '../admin.ts';
import { type Answer, data, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, type QueryParameter, route } from '../http/route.ts';
import {
  ANY_OBJECT,
  arrayOf,
  component,
  INT,
  MILLISECONDS,
  mapOf,
  NUMBER,
  nullable,
  object,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { download } from './download.ts';
import { rangeQuery, readRange, readWhole, type TimeRange } from './time-range.ts';

const EVENT_KINDS = ['gateway', 'configuration', 'bridge', 'alarm', 'login', 'clients'];
const MOST_FIGURES = 40;
const FIGURE_NAME = /^[a-z0-9_]{1,40}$/;
/** The default figures. */
const FIGURES = [
  'received',
  'sent',
  'dropped',
  'received_bytes',
  'sent_bytes',
  'clients',
  'sessions',
  'queued',
  'memory',
  'cpu',
  'lag_p50',
  'lag_p99',
  'latency_p50',
  'latency_p99',
];
const DEFAULT_EVENTS = 100;
const MOST_EVENTS = 1000;
const EVENTS_SINCE = '-30d';
const LONGEST_STEP_MS = 3_600_000;
const EVENT_COLUMNS = ['time', 'at', 'kind', 'level', 'text', 'fields'];

type EventQuery = Parameters<PastControl['events']>[0];
type EventOf = Awaited<ReturnType<PastControl['events']>>['rows'][number];

const HISTORY = object({ times: arrayOf(INT), values: mapOf(arrayOf(nullable(NUMBER))) });
export type HistoryJson = TypeOf<typeof HISTORY>;

const HAPPENING = component(
  'Happening',
  object({ id: INT, time: MILLISECONDS, at: TEXT, kind: TEXT, level: TEXT, text: TEXT, fields: ANY_OBJECT }),
);
export type HappeningJson = TypeOf<typeof HAPPENING>;

/** Runs `work`, turning an archive error into an error response. */
export async function asked<Data>(work: () => Promise<Answer<Data>>): Promise<Answer<Data>> {
  try {
    return await work();
  } catch (error) {
    return fail('unavailable', (error as Error).message);
  }
}

function history(past: PastControl, nowMs: number, call: Call): Promise<Answer<HistoryJson>> | Answer<HistoryJson> {
  const range = readRange(call.query, nowMs);
  if ('status' in range) return range;
  const stepMs = readWhole(call.query, 'step', 10_000, 1, LONGEST_STEP_MS);
  if (typeof stepMs !== 'number') return stepMs;
  const names = call.query.get('figures')?.split(',', MOST_FIGURES + 1) ?? FIGURES;
  if (names.length > MOST_FIGURES || !names.every((name) => FIGURE_NAME.test(name)))
    return fail('query', `figures must be at most ${MOST_FIGURES} comma-separated names`);
  return asked(async () => {
    const { times, values } = await past.figures(names, range.from, range.to, stepMs);
    return data({ times, values });
  });
}

function eventRow({ id, time, kind, level, text, fields }: EventOf): HappeningJson {
  const at = new Date(time).toISOString();
  return { id, time, at, kind, level, text, fields: JSON.parse(fields) as JsonObject };
}

function readEvents(query: ReadonlyMap<string, string>, { from, to }: TimeRange): EventQuery | Answer {
  const limit = readWhole(query, 'limit', DEFAULT_EVENTS, 1, MOST_EVENTS);
  if (typeof limit !== 'number') return limit;
  const before = readWhole(query, 'before', 0, 0, Number.MAX_SAFE_INTEGER);
  if (typeof before !== 'number') return before;
  const kinds = query.get('kinds')?.split(',', EVENT_KINDS.length + 1) ?? [];
  if (!kinds.every((kind) => EVENT_KINDS.includes(kind))) return fail('query', `kinds are ${EVENT_KINDS.join(', ')}`);
  return { from, to, kinds, search: query.get('search') ?? '', limit, before };
}

function events(
  past: PastControl,
  nowMs: number,
  call: Call,
): Promise<Answer<HappeningJson[]>> | Answer<HappeningJson[]> {
  const range = readRange(call.query, nowMs, EVENTS_SINCE);
  if ('status' in range) return range;
  const query = readEvents(call.query, range);
  if ('status' in query) return query;
  const format = call.query.get('format');
  if (format === undefined)
    return asked(async () => {
      const { rows, next } = await past.events(query);
      return data(rows.map(eventRow), { meta: { next } });
    });
  let { before } = query;
  return download('events', format, EVENT_COLUMNS, async () => {
    const { rows, next } = await past.events({ ...query, limit: MOST_EVENTS, before });
    before = next ?? 0;
    return { rows: rows.map(eventRow), more: next !== null };
  });
}

const HISTORY_QUERY: readonly QueryParameter[] = [
  ...rangeQuery(),
  {
    name: 'step',
    text: 'shortest step in milliseconds; 10 s are kept for an hour, 1 min for a day, 10 min for 30 days',
    type: 'integer',
  },
  { name: 'figures', text: `comma-separated names; ${FIGURES.join(', ')} by default`, type: 'string' },
];

const EVENTS_QUERY: readonly QueryParameter[] = [
  ...rangeQuery(EVENTS_SINCE),
  { name: 'kinds', text: `any of ${EVENT_KINDS.join(', ')}, with commas; all by default`, type: 'string' },
  { name: 'search', text: 'part of the text or its fields, case-insensitive', type: 'string' },
  { name: 'limit', text: `at most this many, ${DEFAULT_EVENTS} by default, at most ${MOST_EVENTS}`, type: 'integer' },
  { name: 'before', text: 'only events older than this id: meta.next of the previous page', type: 'integer' },
  { name: 'format', text: 'jsonl or csv: all of them as a file', type: 'string' },
];

export function historyRoutes({ past, clock }: ConsoleOptions): ApiRoute[] {
  const control = past?.() ?? null;
  const none = (): Answer => fail('past');
  return [
    route('GET', '/api/v4/history', {
      text: 'figures over time: rates of counters and means of values, for each step',
      role: 'viewer',
      query: HISTORY_QUERY,
      data: HISTORY,
      handle: (call) => (control === null ? none() : history(control, clock.now(), call)),
    }),
    route('GET', '/api/v4/happenings', {
      text: 'what happened: starts, changes and by whom, bridges, alarms, client totals; newest first',
      role: 'viewer',
      query: EVENTS_QUERY,
      data: arrayOf(HAPPENING),
      meta: object({ next: nullable(INT) }),
      handle: (call) => (control === null ? none() : events(control, clock.now(), call)),
    }),
  ];
}
