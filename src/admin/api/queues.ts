// REST: the queues of bridges, the webhook and sessions: list, peek, export, purge, retry, hand over, delete. Called by
// routes.ts. Payloads are for operators, and each export is audited.
import { snakeKeys } from '../../base/snake-keys.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { Entry, Queue } from '../../queue/queue.ts';
import type { Audit } from '../access/audit.ts';
import type { ConsoleOptions, JsonObject, QueueControl, QueueMove } from '../admin.ts';
import { type Answer, data, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, param, type RouteHandler, route } from '../http/route.ts';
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
  words,
} from '../openapi/shape.ts';
import { download } from './download.ts';
import { collect, META, NAME_LIST_QUERY, readPage } from './paging.ts';
import { payloadFields } from './text.ts';

const DEFAULT_ROWS = 20;
const MOST_ROWS = 1000;
/** Payload bytes shown in a list; exports contain the full payload. */
const SHOWN_BYTES = 4096;
/** An export holds this much at a time. */
const EXPORT_BYTES = 64 * 1024;

const QUEUE = component(
  'Queue',
  object({
    name: TEXT,
    state: words('online', 'offline', 'full', 'unclaimed'),
    key: nullable(TEXT),
    durable: FLAG,
    messages: INT,
    bytes: INT,
    inflight: INT,
    dead_letters: INT,
    oldest_age_ms: INT,
    room_bytes: nullable(INT),
    bytes_per_second: nullable(NUMBER),
    full_in_ms: nullable(INT),
    empty_in_ms: nullable(INT),
    delivered: INT,
    dropped: INT,
    moving_to: nullable(TEXT),
    limits: object({ max_count: INT, max_size: INT, max_age_ms: INT, overflow: TEXT }),
  }),
);
export type QueueJson = TypeOf<typeof QUEUE>;

const QUEUED = component(
  'QueuedMessage',
  object({
    queued_at: MILLISECONDS,
    topic: TEXT,
    qos: INT,
    retain: FLAG,
    priority: INT,
    state: words('queued', 'sent', 'received'),
    reason: nullable(TEXT),
    expires_at: nullable(MILLISECONDS),
    from_client_id: nullable(TEXT),
    from_username: nullable(TEXT),
    properties: ANY_OBJECT,
    bytes: INT,
    'cut?': FLAG,
    'payload?': TEXT,
    payload_base64: TEXT,
  }),
);
export type QueuedMessageJson = TypeOf<typeof QUEUED>;

const PURGED = object({ purged: INT });
export type QueuePurgedJson = TypeOf<typeof PURGED>;
const MOVED = component('QueueMove', object({ moved: INT, left: INT, running: FLAG }));
export type QueueMovedJson = TypeOf<typeof MOVED>;

function queueRow(control: QueueControl, queue: Queue): QueueJson {
  const { state, key, oldestAgeMs, growth, fullInMs, emptyInMs, movingTo } = control.view(queue);
  const { limits, totals, roomBytes } = queue;
  return {
    name: queue.name,
    state,
    key,
    durable: queue.durable,
    messages: queue.length,
    bytes: queue.bytes,
    inflight: queue.taken,
    dead_letters: queue.deadLetters?.length ?? 0,
    oldest_age_ms: oldestAgeMs,
    room_bytes: Number.isFinite(roomBytes) ? Math.floor(roomBytes) : null,
    bytes_per_second: growth,
    full_in_ms: fullInMs,
    empty_in_ms: emptyInMs,
    delivered: totals.delivered - totals.moved,
    dropped: totals.dropped,
    moving_to: movingTo,
    limits: {
      max_count: limits.maxCount,
      max_size: limits.maxBytes,
      max_age_ms: limits.maxAgeMs,
      overflow: limits.overflow,
    },
  };
}

/** Binary values are in base64. */
function propertiesJson(properties: Properties | null): JsonObject {
  const plain = Object.entries(properties ?? {}).map(([name, value]) =>
    value instanceof Uint8Array ? [`${name}Base64`, Buffer.from(value).toString('base64')] : [name, value],
  );
  return snakeKeys(Object.fromEntries(plain)) as JsonObject;
}

function messageRow({ clock }: ConsoleOptions, entry: Entry, shownBytes: number): QueuedMessageJson {
  const { topic, payload, properties, expiresAt, origin } = entry.message;
  const wallMs = (steadyMs: number): number => Math.round(clock.now() + steadyMs - clock.steady());
  return {
    queued_at: wallMs(entry.queuedAt),
    topic,
    qos: entry.qos,
    retain: entry.retain,
    priority: entry.priority,
    state: entry.state,
    reason: entry.reason,
    expires_at: expiresAt === 0 ? null : wallMs(expiresAt),
    from_client_id: origin.clientId,
    from_username: origin.username,
    properties: propertiesJson(properties),
    bytes: payload.length,
    ...(payload.length > shownBytes ? { cut: true } : {}),
    ...payloadFields(payload.subarray(0, shownBytes), 'payload'),
  };
}

async function list({ queues }: ConsoleOptions, call: Call): Promise<Answer<QueueJson[]>> {
  const page = readPage(call.query);
  if ('status' in page) return page;
  if (queues === undefined) return data([], { meta: { ...page, count: 0, hasnext: false } });
  const search = call.query.get('search')?.toLowerCase() ?? '';
  const wanted = ({ name }: Queue): boolean => name.toLowerCase().includes(search);
  const { rows, meta } = await collect(queues.list(), wanted, (queue) => queueRow(queues, queue), page);
  return data(rows, { meta });
}

async function peek(options: ConsoleOptions, queue: Queue | null, call: Call): Promise<Answer<QueuedMessageJson[]>> {
  const limit = call.query.get('limit') ?? String(DEFAULT_ROWS);
  if (!/^[1-9]\d*$/.test(limit) || Number(limit) > MOST_ROWS)
    return fail('query', `limit must be a number from 1 to ${MOST_ROWS}`);
  const rows: QueuedMessageJson[] = [];
  for await (const entry of queue?.browse() ?? [])
    if (rows.push(messageRow(options, entry, SHOWN_BYTES)) === Number(limit)) break;
  return data(rows);
}

function exported(options: ConsoleOptions, queue: Queue | null, file: string): Answer {
  const entries = queue?.browse()[Symbol.asyncIterator]();
  return download(file.replaceAll(/[^\w.-]+/g, '-').slice(0, 100), 'jsonl', [], async () => {
    // A head in memory and a fast reader would otherwise keep the event loop.
    await new Promise((resume) => setImmediate(resume));
    const rows: QueuedMessageJson[] = [];
    for (let bytes = 0; bytes < EXPORT_BYTES; ) {
      const next = await entries?.next();
      if (next === undefined || next.done === true) return { rows, more: false };
      rows.push(messageRow(options, next.value, Number.POSITIVE_INFINITY));
      bytes += next.value.size;
    }
    return { rows, more: true };
  });
}

function moved(result: QueueMove | string): Answer<QueueMovedJson> {
  return typeof result === 'string' ? fail('queueState', result) : data({ ...result });
}

async function move(control: QueueControl, queue: Queue, { body }: Call): Promise<Answer<QueueMovedJson>> {
  const to = isObject(body) ? body.to : undefined;
  if (typeof to !== 'string') return fail('missing', 'to, the name of a queue', '/to');
  const target = control.find(to);
  return target === null ? fail('queue', to, '/to') : moved(await control.move(queue, target));
}

type QueueHandler<Data> = (queue: Queue, control: QueueControl, call: Call) => ReturnType<RouteHandler<Data>>;

/** A handler for the queue that the path names. */
function withQueue<Data>({ queues }: ConsoleOptions, handle: QueueHandler<Data>): RouteHandler<Data> {
  return (call) => {
    const queue = queues?.find(param(call, 'name')) ?? null;
    return queues === undefined || queue === null ? fail('queue') : handle(queue, queues, call);
  };
}

/** Peek, export and purge, of the waiting messages or of the dead letters. */
function contentRoutes(options: ConsoleOptions, audit: Audit, part: 'messages' | 'dead-letters'): ApiRoute[] {
  const path = `/api/v4/queues/{name}/${part}`;
  const dead = part === 'dead-letters';
  const what = dead ? 'dead letters' : 'waiting messages';
  const chosen = (queue: Queue): Queue | null => (dead ? queue.deadLetters : queue);
  return [
    route('GET', path, {
      text: `the first ${what} of a queue, without taking them`,
      role: 'operator',
      query: [{ name: 'limit', text: `rows, ${DEFAULT_ROWS} by default, at most ${MOST_ROWS}`, type: 'integer' }],
      data: arrayOf(QUEUED),
      handle: withQueue(options, (queue, _, call) => peek(options, chosen(queue), call)),
    }),
    route('GET', `${path}/export`, {
      text: `all ${what} of a queue as JSON lines, without taking them`,
      role: 'operator',
      produces: 'application/x-ndjson',
      handle: withQueue(options, (queue, _, { caller, asking }) => {
        const asked = `/api/v4/queues/${encodeURIComponent(queue.name)}/${part}/export`;
        audit.note('use', caller.username, asking.remote, 'GET', asked, 200);
        return exported(options, chosen(queue), `${queue.name}-${part}`);
      }),
    }),
    route('DELETE', path, {
      text: `drop the ${what} of a queue`,
      role: 'operator',
      data: PURGED,
      handle: withQueue(options, async (queue, control) => data({ purged: await control.purge(queue, dead) })),
    }),
  ];
}

export function queueRoutes(options: ConsoleOptions, audit: Audit): ApiRoute[] {
  return [
    route('GET', '/api/v4/queues', {
      text: 'the queues of bridges, the webhook and sessions: depth, age, and time until full or empty',
      role: 'viewer',
      query: NAME_LIST_QUERY,
      data: arrayOf(QUEUE),
      meta: META,
      handle: (call) => list(options, call),
    }),
    route('GET', '/api/v4/queues/{name}', {
      text: 'one queue',
      role: 'viewer',
      data: QUEUE,
      handle: withQueue(options, (queue, control) => data(queueRow(control, queue))),
    }),
    route('DELETE', '/api/v4/queues/{name}', {
      text: 'delete a queue whose receiver is not configured, with its dead letters',
      role: 'operator',
      data: PURGED,
      fails: [409],
      handle: withQueue<QueuePurgedJson>(options, (queue, control) => {
        const purged = control.remove(queue);
        return typeof purged === 'string' ? fail('queueState', purged) : data({ purged });
      }),
    }),
    ...contentRoutes(options, audit, 'messages'),
    ...contentRoutes(options, audit, 'dead-letters'),
    route('POST', '/api/v4/queues/{name}/dead-letters/retry', {
      text: 'put the dead letters at the end of their queue',
      role: 'operator',
      data: MOVED,
      fails: [409],
      handle: withQueue(options, async (queue, control) => moved(await control.retry(queue))),
    }),
    route('POST', '/api/v4/queues/{name}/move', {
      text: 'hand the waiting messages over to another bridge of the same type',
      role: 'admin',
      body: object({ to: TEXT }),
      data: MOVED,
      fails: [409],
      handle: withQueue(options, (queue, control, call) => move(control, queue, call)),
    }),
  ];
}
