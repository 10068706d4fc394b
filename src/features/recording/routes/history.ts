// REST: metric history and past events.

import * as v from 'valibot';
import { download, FORMAT } from '../../../tools/admin/api/download.ts';
import { rangeQuery, timesOf, within } from '../../../tools/admin/api/time-range.ts';
import { fail } from '../../../tools/admin/http/answer.ts';
import { type RouteParts, route } from '../../../tools/admin/http/route.ts';
import {
  ANY_OBJECT,
  arrayOf,
  commaList,
  component,
  INT,
  MILLISECONDS,
  mapOf,
  NUMBER,
  parameter,
  TEXT,
  type TypeOf,
  whole,
} from '../../../tools/admin/http/schema.ts';
import type { EventRow } from '../recording.ts';

const KINDS = ['gateway', 'configuration', 'bridge', 'alarm', 'login', 'clients'];
const MOST_FIGURES = 40;
const FIGURE_NAME = /^[a-z0-9_]{1,40}$/;
/** The default figures. */
const FIGURES = [
  'received',
  'sent',
  'dropped',
  'received_bytes',
  'sent_bytes',
  'bridge_received_bytes',
  'bridge_sent_bytes',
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
const MOST_EVENTS = 1000;
const LONGEST_STEP_MS = 3_600_000;
const EVENT_COLUMNS = ['time', 'at', 'kind', 'level', 'text', 'fields'];

const HISTORY = v.object({ times: arrayOf(INT), values: mapOf(arrayOf(v.nullable(NUMBER))) });
export type HistoryJson = TypeOf<typeof HISTORY>;

const HAPPENING = component(
  'Happening',
  v.object({ id: INT, time: MILLISECONDS, at: TEXT, kind: TEXT, level: TEXT, text: TEXT, fields: ANY_OBJECT }),
);
export type HappeningJson = TypeOf<typeof HAPPENING>;

function eventRow({ id, time, kind, level, text, fields }: EventRow): HappeningJson {
  const at = new Date(time).toISOString();
  return { id, time, at, kind, level, text, fields: JSON.parse(fields) };
}

const OF_PAST = { errors: ['past'], find: ({ past }: RouteParts) => past?.() ?? fail('past') } as const;

export const HISTORY_ROUTES = [
  route('GET /history', {
    text: 'figures over time: rates of counters and means of values, for each step',
    role: 'viewer',
    ...OF_PAST,
    query: {
      ...rangeQuery(),
      step: parameter(
        'shortest step in milliseconds; 10 s are kept for an hour, 1 min for a day, 10 min for 30 days',
        whole(1, LONGEST_STEP_MS),
        10_000,
      ),
      figures: parameter(
        'comma-separated names',
        commaList(v.pipe(TEXT, v.regex(FIGURE_NAME, 'comma-separated names')), MOST_FIGURES),
        FIGURES.join(),
      ),
    },
    reply: { data: HISTORY },
    handle: ({ query, found: past }, { clock }) =>
      within(timesOf(query, clock.now()), async ({ from, to }) => {
        const { times, values } = await past.figures(query.figures, from, to, query.step);
        return { data: { times, values } };
      }),
  }),
  route('GET /happenings', {
    text: 'what happened: starts, changes and by whom, bridges, alarms, client totals; newest first',
    role: 'viewer',
    ...OF_PAST,
    query: {
      ...rangeQuery('-30d'),
      kinds: parameter(
        `any of ${KINDS.join(', ')}, with commas; all by default`,
        commaList(v.picklist(KINDS), 2 * KINDS.length),
      ),
      search: parameter('part of the text or its fields, case-insensitive', TEXT, ''),
      limit: parameter('at most this many', whole(1, MOST_EVENTS), 100),
      before: parameter('only events older than this id: meta.next of the previous page', INT),
      format: parameter('all of them as a file', FORMAT),
    },
    reply: { data: arrayOf(HAPPENING), meta: v.object({ next: v.nullable(INT) }) },
    handle: ({ query, found: past }, { clock }) =>
      within(timesOf(query, clock.now()), async (range) => {
        const { kinds = [], search, format } = query;
        let { before = 0 } = query;
        const page = async (limit: number) => {
          const { rows, next } = await past.events({ ...range, kinds, search, limit, before });
          before = next ?? 0;
          return { data: rows.map(eventRow), meta: { next } };
        };
        return format === undefined
          ? page(query.limit)
          : download('events', format, EVENT_COLUMNS, () => page(MOST_EVENTS));
      }),
  }),
];
