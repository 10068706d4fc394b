// REST: the queues of bridges, the webhook and sessions: list, peek, export, purge, retry, hand over, delete. Payloads
// are for operators, and each export is audited.

import * as v from 'valibot';
import { snakeKeys } from '../../../core/base/text/snake-keys.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import type { Entry, Queue } from '../../../core/queue/queue.ts';
import type { ConsoleOptions, JsonObject, QueueControl, QueueMove } from '../admin.ts';
import { type Answer, fail } from '../http/answer.ts';
import { type RawCall, type RouteParts, route } from '../http/route.ts';
import {
  ANY_OBJECT,
  annotated,
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  NUMBER,
  parameter,
  TEXT,
  type TypeOf,
  whole,
} from '../http/schema.ts';
import { download } from './download.ts';
import { collect, NAME_LIST_QUERY, paged } from './paging.ts';
import { payloadStart } from './text.ts';

/** Payload bytes shown in a list; exports contain the full payload. */
const SHOWN_BYTES = 4096;
/** An export holds this much at a time. */
const EXPORT_BYTES = 64 * 1024;

const BACKLOG = annotated(
  v.object({ messages: INT, room_bytes: INT, full_in_ms: v.nullable(INT), key: v.nullable(TEXT) }),
  { description: 'the messages that wait in memory under a limit of their own; absent if there are none' },
);

const QUEUE = component(
  'Queue',
  v.object({
    name: TEXT,
    state: v.picklist(['online', 'offline', 'full', 'unclaimed']),
    key: v.nullable(TEXT),
    paused: FLAG,
    problem: v.nullable(TEXT),
    durable: FLAG,
    messages: INT,
    bytes: INT,
    inflight: INT,
    dead_letters: INT,
    oldest_age_ms: INT,
    room_bytes: v.nullable(INT),
    bytes_per_second: v.nullable(NUMBER),
    full_in_ms: v.nullable(INT),
    empty_in_ms: v.nullable(INT),
    delivered: INT,
    dropped: INT,
    retried: annotated(INT, { description: 'the part of `dropped` that came back from the dead letters' }),
    moving_to: v.nullable(TEXT),
    backlog: v.optional(BACKLOG),
    memory_only: v.optional(annotated(INT, { description: 'the messages that are not in the store; not in lists' })),
    kept_by_purge: v.optional(
      annotated(INT, { description: 'the messages in flight that a purge leaves; not in lists' }),
    ),
    limits: v.object({ max_count: INT, max_size: INT, max_age_ms: INT, overflow: TEXT }),
  }),
);
export type QueueJson = TypeOf<typeof QUEUE>;

const QUEUED = component(
  'QueuedMessage',
  v.object({
    queued_at: MILLISECONDS,
    topic: TEXT,
    qos: INT,
    retain: FLAG,
    priority: INT,
    state: v.picklist(['queued', 'sent', 'received']),
    reason: v.nullable(TEXT),
    expires_at: v.nullable(MILLISECONDS),
    from_client_id: v.nullable(TEXT),
    from_username: v.nullable(TEXT),
    job_id: v.optional(TEXT),
    properties: ANY_OBJECT,
    bytes: INT,
    cut: v.optional(FLAG),
    payload: v.optional(TEXT),
    payload_base64: TEXT,
  }),
);
export type QueuedMessageJson = TypeOf<typeof QUEUED>;

/** `kept`: the messages in flight, which stay; absent if there are none. */
const PURGED = v.object({ purged: INT, kept: v.optional(INT) });
const MOVED = component('QueueMove', v.object({ moved: INT, left: INT, running: FLAG, unreadable: v.optional(INT) }));

function queueRow(control: QueueControl, queue: Queue): QueueJson {
  const view = control.view(queue);
  const { state, key, paused, problem, oldestAgeMs, growth, fullInMs, emptyInMs, movingTo } = view;
  const { limits, totals, roomBytes, backlogRoomBytes } = queue;
  return {
    name: queue.name,
    state,
    key,
    paused,
    problem,
    durable: queue.durable,
    messages: queue.depth,
    bytes: queue.depthBytes,
    inflight: queue.taken,
    dead_letters: queue.deadLetters?.length ?? 0,
    oldest_age_ms: oldestAgeMs,
    room_bytes: Number.isFinite(roomBytes) ? Math.floor(roomBytes) : null,
    bytes_per_second: growth,
    full_in_ms: fullInMs,
    empty_in_ms: emptyInMs,
    delivered: totals.delivered - totals.moved,
    dropped: totals.dropped,
    retried: totals.retried,
    moving_to: movingTo,
    ...(backlogRoomBytes !== null && {
      backlog: {
        messages: queue.backlogLength,
        room_bytes: backlogRoomBytes,
        full_in_ms: view.backlogFullInMs,
        key: view.backlogKey,
      },
    }),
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

/** A message that is sent to a client at once gets no time of its own. It has left by the end of the connection. */
function latestSendMs({ broker, clock }: ConsoleOptions, { name }: Queue): number {
  const client = name.startsWith('client:') ? broker.client(name.slice('client:'.length)) : undefined;
  return client?.connected === false ? client.since : clock.now();
}

function messageRow(options: ConsoleOptions, queue: Queue, entry: Entry, shownBytes: number): QueuedMessageJson {
  const { clock, queues } = options;
  const { topic, payload, properties, expiresAt, origin } = entry.message;
  const jobId = queues?.jobIdOf(entry) ?? '';
  const wallMs = (steadyMs: number): number => Math.round(clock.now() + steadyMs - clock.steady());
  return {
    queued_at: entry.queuedAt === 0 ? latestSendMs(options, queue) : wallMs(entry.queuedAt),
    topic,
    qos: entry.qos,
    retain: entry.retain,
    priority: entry.priority,
    state: entry.state,
    reason: entry.reason,
    expires_at: expiresAt === 0 ? null : wallMs(expiresAt),
    from_client_id: origin.clientId,
    from_username: origin.username,
    ...(jobId === '' ? {} : { job_id: jobId }),
    properties: propertiesJson(properties),
    ...payloadStart(payload, shownBytes),
  };
}

function exported(options: ConsoleOptions, queue: Queue | null, file: string): Answer {
  const entries = queue?.browse()[Symbol.asyncIterator]();
  return download(file.replaceAll(/[^\w.-]+/g, '-').slice(0, 100), 'jsonl', [], async () => {
    // A head in memory and a fast reader would otherwise keep the event loop.
    await new Promise((resume) => setImmediate(resume));
    const rows: QueuedMessageJson[] = [];
    for (let bytes = 0; bytes < EXPORT_BYTES; ) {
      const next = await entries?.next();
      if (queue === null || next === undefined || next.done === true) return { data: rows, meta: { next: null } };
      rows.push(messageRow(options, queue, next.value, Number.POSITIVE_INFINITY));
      bytes += next.value.size;
    }
    return { data: rows, meta: { next: true } };
  });
}

function moved(result: QueueMove | string): { data: QueueMove } | Answer<'queueState'> {
  return typeof result === 'string' ? fail('queueState', result) : { data: result };
}

const OF_QUEUE = {
  errors: ['queue'],
  find: ({ queues: control }: RouteParts, { params }: RawCall) => {
    const queue = control?.find(params.name) ?? null;
    return control === undefined || queue === null ? fail('queue') : { queue, control };
  },
} as const;
/** For an action that the state of the queue may forbid. */
const ON_QUEUE = { ...OF_QUEUE, errors: ['queue', 'queueState'] } as const;

/** Peek, export and purge, of the waiting messages or of the dead letters. */
function contentRoutes(part: 'messages' | 'dead-letters') {
  const dead = part === 'dead-letters';
  const what = dead ? 'dead letters' : 'waiting messages';
  const chosen = (queue: Queue): Queue | null => (dead ? queue.deadLetters : queue);
  return [
    route(`GET /queues/{name}/${part}`, {
      text: `the first ${what} of a queue, without taking them`,
      role: 'operator',
      ...OF_QUEUE,
      query: { limit: parameter('rows', whole(1, 1000), 20) },
      reply: { data: arrayOf(QUEUED) },
      handle: async ({ query, found: { queue } }, parts) => {
        const data: QueuedMessageJson[] = [];
        for await (const entry of chosen(queue)?.browse() ?? [])
          if (data.push(messageRow(parts, queue, entry, SHOWN_BYTES)) === query.limit) break;
        return { data };
      },
    }),
    route(`GET /queues/{name}/${part}/export`, {
      text: `all ${what} of a queue as JSON lines, without taking them`,
      role: 'operator',
      ...OF_QUEUE,
      produces: 'application/x-ndjson',
      handle: ({ caller, asking, found: { queue } }, parts) => {
        const asked = `/api/v4/queues/${encodeURIComponent(queue.name)}/${part}/export`;
        parts.audit.note('use', caller.username, asking.remote, 'GET', asked, 200);
        return exported(parts, chosen(queue), `${queue.name}-${part}`);
      },
    }),
    route(`DELETE /queues/{name}/${part}`, {
      text: `drop the ${what} of a queue`,
      role: 'operator',
      ...OF_QUEUE,
      reply: { data: PURGED },
      handle: async ({ found: { queue, control } }) => {
        const purged = await control.purge(queue, dead);
        const kept = dead ? 0 : await queue.keptByPurge();
        return { data: { purged, ...(kept > 0 && { kept }) } };
      },
    }),
  ];
}

export const QUEUE_ROUTES = [
  route('GET /queues', {
    text: 'the queues of bridges, tables, the webhook and sessions: depth, age, and time until full or empty',
    role: 'viewer',
    query: NAME_LIST_QUERY,
    reply: paged(QUEUE),
    handle: ({ query }, { queues }) =>
      queues === undefined
        ? { data: [], meta: { page: query.page, limit: query.limit, count: 0, hasnext: false } }
        : collect(
            queues.list(),
            ({ name }) => query.search(name),
            (queue) => queueRow(queues, queue),
            query,
          ),
  }),
  route('GET /queues/{name}', {
    text: 'one queue',
    role: 'viewer',
    ...OF_QUEUE,
    reply: { data: QUEUE },
    handle: async ({ found: { queue, control } }) => {
      const kept = await queue.keptByPurge();
      return { data: { ...queueRow(control, queue), kept_by_purge: kept, memory_only: queue.countUnstored() } };
    },
  }),
  route('DELETE /queues/{name}', {
    text: 'delete a queue whose receiver is not configured, with its dead letters',
    role: 'operator',
    ...ON_QUEUE,
    reply: { data: PURGED },
    handle: ({ found: { queue, control } }) => {
      const purged = control.remove(queue);
      return typeof purged === 'string' ? fail('queueState', purged) : { data: { purged } };
    },
  }),
  ...contentRoutes('messages'),
  ...contentRoutes('dead-letters'),
  route('POST /queues/{name}/dead-letters/retry', {
    text: 'put the dead letters at the end of their queue',
    role: 'operator',
    ...ON_QUEUE,
    reply: { data: MOVED },
    handle: async ({ found: { queue, control } }) => moved(await control.retry(queue)),
  }),
  route('POST /queues/{name}/move', {
    text: 'hand the waiting messages over to another bridge of the same type',
    role: 'admin',
    ...ON_QUEUE,
    body: v.object({ to: TEXT }),
    pointer: () => '/to',
    reply: { data: MOVED },
    handle: async ({ body: { to }, found: { queue, control } }) => {
      const target = control.find(to);
      return target === null ? fail('queue', to, '/to') : moved(await control.move(queue, target));
    },
  }),
];
