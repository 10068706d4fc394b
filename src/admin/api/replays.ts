// REST: publishing recorded messages again: start, list and stop replays. Called by routes.ts. The archive runs them;
// this file validates the request.
import type { ReplayRequest, ReplayView } from '../../addons/archive/archive.ts';
import { isShared, isTopicFilter, isTopicName } from '../../mqtt/topic.ts';
import type { ConsoleOptions, Json, JsonObject, RecordingControl } from '../admin.ts';
import { type Answer, data, done, fail, json } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  NUMBER,
  nullable,
  object,
  type Shape,
  TEXT,
  type TypeOf,
  words,
} from '../openapi/shape.ts';
import { withRecording } from './recordings.ts';
import { readMoment } from './time-range.ts';

const LONGEST_PREFIX = 256;
const FASTEST = 1_000_000;

/** As readMoment() accepts it. */
const MOMENT: Shape<string | number> = { schema: { type: ['string', 'integer'] } };
const NEW_REPLAY = component(
  'NewReplay',
  object(
    {
      'topic?': TEXT,
      'from?': MOMENT,
      'to?': MOMENT,
      'prefix?': TEXT,
      'speed?': NUMBER,
      'retain?': FLAG,
    },
    { example: { topic: 'plant/#', from: '-10m', prefix: 'replay/', speed: 10 } },
  ),
);

const REPLAY = component(
  'Replay',
  object({
    id: INT,
    topic: TEXT,
    from: MILLISECONDS,
    to: MILLISECONDS,
    prefix: TEXT,
    speed: NUMBER,
    retain: FLAG,
    state: words('running', 'finished', 'stopped', 'failed'),
    published: INT,
    refused: INT,
    position: nullable(INT),
    last_error: nullable(TEXT),
  }),
);
export type ReplayJson = TypeOf<typeof REPLAY>;

function replayRow({ filter, position, error, ...view }: ReplayView): ReplayJson {
  return { ...view, topic: filter, position, last_error: error };
}

const REPLAY_KEYS = new Set(['topic', 'from', 'to', 'prefix', 'speed', 'retain']);

/** Parses a replay request, or returns an error response. */
function readReplay(body: Json, nowMs: number): ReplayRequest | Answer {
  if (typeof body !== 'object' || body === null || Array.isArray(body))
    return fail('value', 'a JSON object is expected');
  const document = body as JsonObject;
  const unknown = Object.keys(document).find((key) => !REPLAY_KEYS.has(key));
  if (unknown !== undefined) return fail('value', `unknown key ${unknown}`);
  const { topic = '#', from = '-1h', to = nowMs, prefix = 'replay/', speed = 1, retain = false } = document;
  if (typeof topic !== 'string' || !isTopicFilter(topic) || isShared(topic))
    return fail('value', 'topic must be a topic filter');
  const [first, last] = [readMoment(String(from), nowMs), readMoment(String(to), nowMs)];
  if (first === null || last === null) return fail('value', 'from and to must be times');
  if (
    typeof prefix !== 'string' ||
    prefix.length > LONGEST_PREFIX ||
    (prefix !== '' && !isTopicName(prefix)) ||
    prefix.startsWith('$')
  )
    return fail('value', 'prefix must be the beginning of a topic, without wildcards');
  if (typeof speed !== 'number' || !(speed >= 0 && speed <= FASTEST))
    return fail('value', `speed must be a number from 0 (no waiting) to ${FASTEST}`);
  if (typeof retain !== 'boolean') return fail('value', 'retain must be true or false');
  // Stop at the present: with an empty prefix, the replay would otherwise replay its own output.
  return { filter: topic, from: first, to: Math.min(last, nowMs), prefix, speed, retain };
}

function replay(control: RecordingControl, call: Call, nowMs: number): Answer {
  const request = readReplay(call.body, nowMs);
  if ('status' in request) return request;
  const view = control.replay(request, call.caller.username);
  return view === null
    ? fail('unavailable', 'too many replays are running')
    : json({ code: 0, data: replayRow(view) }, 201);
}

function stop(control: RecordingControl, call: Call): Answer {
  const id = param(call, 'id');
  return /^\d{1,15}$/.test(id) && control.stopReplay(Number(id)) ? done() : fail('replay');
}

export function replayRoutes(options: ConsoleOptions): ApiRoute[] {
  const using = withRecording(options);
  const path = '/api/v4/recording/replays';
  return [
    route('GET', path, {
      text: 'running and finished replays',
      role: 'viewer',
      data: arrayOf(REPLAY),
      handle: using((one) => data(one.replays().map(replayRow))),
    }),
    route('POST', path, {
      text: 'publishes recorded messages again',
      role: 'operator',
      body: NEW_REPLAY,
      data: REPLAY,
      creates: 'always',
      handle: using(replay),
    }),
    route('DELETE', `${path}/{id}`, {
      text: 'stops a replay',
      role: 'operator',
      handle: using(stop),
    }),
  ];
}
