// The JSON lines format of `tidegate store export` and `import`. Serializes a store and applies lines to a journal.
// Payloads and correlation data are base64; "never" is null. Input is untrusted: a schema validates every field, and
// only its fields are used.

import * as v from 'valibot';
import { jsonProblem } from '../../../core/base/text/json-error.ts';
import { arrivalFields, arrivalOf } from '../../../core/mqtt/arrival.ts';
import { packTime, unpackTime } from '../../../core/mqtt/arrival-time.ts';
import { NAMED_QUEUE } from '../../../core/mqtt/client-id.ts';
import { type Arrival, Message } from '../../../core/mqtt/message.ts';
import { PROPERTIES, type Properties, type PropertyType } from '../../../core/mqtt/property.ts';
import { laneKey, laneOfKey, storedSize } from '../../../core/mqtt/queued.ts';
import type { RecordFields, RecordOf } from '../../../core/store/format/layout.ts';
import {
  decodeSpooled,
  isMarksSpool,
  marksSpoolOf,
  OLD_WINDOW,
  OldProgress,
} from '../../../core/store/format/old-spool.ts';
import { SESSION, SUBSCRIPTION, WILL } from '../../../core/store/format/records.ts';
import type { StoredKind, ValueOfKind } from '../../../core/store/format/values.ts';
import { type Noted, resumedMs } from '../../../core/store/journal/time.ts';
import { readyMade } from '../../../core/store/sqlite/convert.ts';
import type { Journal, Restored, RestoredSession, StoredMessage } from '../../../core/store/store.ts';

/** In format 1, a `spool` line has only `bytes`, in its bridge's own layout, and there is no `queuedAt`. */
const LINES_FORMAT = 2;

/** All that a store holds. Queues may be read while they are iterated. */
export interface StoreDump {
  readonly sessions: readonly (Omit<RestoredSession, 'queue'> & { readonly queue: Iterable<StoredMessage> })[];
  readonly retained: Restored['retained'];
  /** By key. */
  readonly queues: ReadonlyMap<string, Iterable<StoredMessage>>;
}

const text = v.pipe(v.string(), v.maxBytes(65_535));
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const uint16 = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(0xffff));
const uint32 = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(0xffff_ffff));
const varint = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(268_435_455));
const base64 = v.pipe(
  v.string(),
  v.check((s) => s === '' || v.is(v.pipe(v.string(), v.base64()), s), 'not base64'),
  v.transform((s) => Buffer.from(s, 'base64')),
);
const qos = v.picklist([0, 1, 2]);

const BY_TYPE: Record<PropertyType, v.GenericSchema<unknown, unknown>> = {
  byte: v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(255)),
  flag: v.boolean(),
  uint16,
  uint32,
  varint,
  string: text,
  binary: base64,
  pair: v.tuple([text, text]),
};
const propertyEntries: Record<string, v.GenericSchema<unknown, unknown>> = Object.fromEntries(
  PROPERTIES.map((row) => [row.key, v.optional(row.repeats ? v.array(BY_TYPE[row.type]) : BY_TYPE[row.type])]),
);
const properties = v.pipe(
  v.nullable(v.strictObject(propertyEntries)),
  v.transform((p) => p as Properties | null),
);

/** How the client connected; absent in older exports, null if unknown. */
const arrival = v.optional(
  v.pipe(
    v.nullable(
      v.strictObject({
        listener: text,
        address: text,
        realm: text,
        via: v.nullable(text),
        claims: v.nullable(v.record(text, v.unknown())),
      }),
    ),
    v.transform((fields) => arrivalOf(fields)),
  ),
  null,
);

const message = v.pipe(
  v.strictObject({
    topic: text,
    payload: base64,
    qos,
    retain: v.boolean(),
    expiresAt: count,
    properties,
    origin: v.strictObject({
      kind: v.picklist(['client', 'bridge', 'api', 'server']),
      clientId: text,
      username: v.nullable(text),
      bridge: v.nullable(text),
      arrival,
    }),
  }),
  v.transform((m) => new Message(m.topic, m.payload, m.qos, m.retain, m.properties, m.expiresAt, m.origin)),
);

const BY_KIND: { [K in StoredKind]: v.GenericSchema<unknown, ValueOfKind<K>> } = {
  text,
  textOrNull: v.nullable(text),
  arrival,
  flag: v.boolean(),
  upToTwo: qos,
  version: v.picklist([3, 4, 5]),
  varint,
  uint32,
  count,
  integer: v.pipe(v.number(), v.safeInteger()),
  deadline: v.pipe(
    v.nullable(count),
    v.transform((ms) => ms ?? Number.POSITIVE_INFINITY),
  ),
};

/** The schemas of a record's fields; those with a default may be absent. */
function schemasOf<F extends RecordFields>(fields: F): { [K in keyof F]: v.GenericSchema<unknown, RecordOf<F>[K]> } {
  const entries = Object.entries(fields).map(([key, { kind, default: fallback }]) => [
    key,
    fallback === undefined ? BY_KIND[kind] : v.optional(BY_KIND[kind], fieldJson(kind, fallback)),
  ]);
  return Object.fromEntries(entries);
}

/** The store's expiry clock, on which all times of the export are measured. */
const clock = v.strictObject({
  steadyMs: BY_KIND.integer,
  wallMs: BY_KIND.integer,
  boot: v.strictObject({ id: v.nullable(text), uptimeMs: v.pipe(v.number(), v.finite()) }),
});

const entryFields = {
  sequence: count,
  qos,
  retain: v.boolean(),
  state: v.picklist(['queued', 'sent', 'received']),
  packetId: uint16,
  queuedAt: v.optional(count, 0),
  message,
};

const line = v.variant('type', [
  v.strictObject({
    type: v.literal('tidegate-store'),
    format: v.picklist([1, LINES_FORMAT]),
    clock: v.optional(clock),
  }),
  v.strictObject({ type: v.literal('session'), ...schemasOf(SESSION.fields) }),
  v.strictObject({ type: v.literal('subscription'), clientId: text, ...schemasOf(SUBSCRIPTION.fields) }),
  v.strictObject({
    type: v.literal('queued'),
    clientId: text,
    ...entryFields,
    subscriptionIdentifiers: v.array(varint),
    // Absent in exports from a format 1 store.
    share: v.optional(v.nullable(text), null),
  }),
  v.strictObject({
    type: v.literal('entry'),
    queue: text,
    ...entryFields,
    priority: v.pipe(count, v.maxValue(15)),
    tag: uint32,
    label: v.nullable(v.string()),
    // Set for a dead letter.
    reason: v.nullable(v.string()),
  }),
  v.strictObject({ type: v.literal('inbound'), clientId: text, packetId: uint16 }),
  v.strictObject({ type: v.literal('will'), clientId: text, ...schemasOf(WILL.fields), message }),
  v.strictObject({ type: v.literal('retained'), message, arrived: v.optional(text) }),
  v.strictObject({ type: v.literal('spool'), bridge: text, sequence: count, bytes: base64 }),
]);

type Json = Readonly<Record<string, unknown>>;

function recordJson(fields: RecordFields, record: Json): Json {
  return Object.fromEntries(Object.entries(fields).map(([key, { kind }]) => [key, fieldJson(kind, record[key])]));
}

function fieldJson(kind: StoredKind, value: unknown): unknown {
  if (kind === 'arrival') return arrivalJson(value as Arrival | null);
  return value === Number.POSITIVE_INFINITY ? null : value;
}

function messageJson(m: Message): Json {
  const correlationData = m.properties?.correlationData;
  return {
    topic: m.topic,
    payload: base64Of(m.payload),
    qos: m.qos,
    retain: m.retain,
    expiresAt: Math.ceil(m.expiresAt),
    properties:
      correlationData === undefined ? m.properties : { ...m.properties, correlationData: base64Of(correlationData) },
    origin: { ...m.origin, arrival: arrivalJson(m.origin.arrival) },
  };
}

function entryJson({ sequence, message, qos, retain, state, packetId, queuedAt }: StoredMessage): Json {
  return { sequence, message: messageJson(message), qos, retain, state, packetId, queuedAt: Math.floor(queuedAt) };
}

function arrivalJson(arrival: Arrival | null | undefined): Json | null {
  return arrival ? { ...arrivalFields(arrival) } : null;
}

function base64Of(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64');
}

/** A store's entire contents, in an order suitable for import. */
export function* linesOf(restored: StoreDump, noted: Noted | null): Iterable<Json> {
  yield { type: 'tidegate-store', format: LINES_FORMAT, clock: noted ?? undefined };
  for (const { session, subscriptions, queue, inbound, will } of restored.sessions) {
    const { clientId } = session;
    yield { type: 'session', ...recordJson(SESSION.fields, session) };
    for (const one of subscriptions) yield { type: 'subscription', clientId, ...recordJson(SUBSCRIPTION.fields, one) };
    for (const entry of queue) yield entryLine(clientId, entry);
    for (const packetId of inbound) yield { type: 'inbound', clientId, packetId };
    if (will !== null)
      yield { type: 'will', clientId, ...recordJson(WILL.fields, will), message: messageJson(will.message) };
  }
  for (const one of restored.retained)
    yield { type: 'retained', message: messageJson(one), ...(one.arrived && { arrived: packTime(one.arrived) }) };
  for (const [key, entries] of restored.queues) for (const entry of entries) yield entryLine(key, entry);
}

/** `key`: a session's client id, or the key of another queue. */
export function entryLine(key: string, entry: StoredMessage): Json {
  const { priority, tag, label, reason } = entry;
  if (key.startsWith(NAMED_QUEUE)) {
    // The members of format 1 stay: `bridge` is the name of the queue, `bytes` the payload.
    const { payload: bytes, ...message } = messageJson(entry.message);
    const spooled = { type: 'spool', bridge: laneOfKey(key)?.name, bytes };
    return { ...spooled, ...entryJson(entry), message, priority, tag, label, reason };
  }
  const subscriptionIdentifiers = entry.subscriptionIdentifiers ?? [];
  return { type: 'queued', clientId: key, ...entryJson(entry), subscriptionIdentifiers, share: label };
}

/** What an import carries from one line to the next. */
export interface ImportState {
  /** Client ids that have a session; a session line adds its own. */
  readonly known: Set<string>;
  /** The next sequence of each queue by key: imported entries go behind those that are there. */
  readonly sequences: Map<string, number>;
  /** The spools of a format 1 export, until finishImport(). */
  readonly spools: Map<string, { sequence: number; bytes: Uint8Array }[]>;
  /** The start of the import, with the steady time of the receiving store. */
  readonly now: Noted;
  /** How far the receiving store's clock is ahead of the export's; the first line sets it. */
  aheadMs: number;
}

/** Converts a time to the receiving store's clock. Zero and negative values are not times. */
function movedTime(ms: number, { aheadMs }: ImportState): number {
  return ms > 0 ? Math.max(1, ms + aheadMs) : ms;
}

function movedMessage(m: Message, state: ImportState): Message {
  return new Message(m.topic, m.payload, m.qos, m.retain, m.properties, movedTime(m.expiresAt, state), m.origin);
}

function append(journal: Journal, key: string, entry: Omit<StoredMessage, 'size'>, state: ImportState): void {
  const next = state.sequences.get(key);
  // Gaps are closed, so that a number from the file cannot use up a queue's numbers.
  const sequence = next ?? Math.min(entry.sequence, 2 ** 40);
  state.sequences.set(key, sequence + 1);
  const message = movedMessage(entry.message, state);
  const queuedAt = movedTime(entry.queuedAt, state);
  journal.messageQueued(key, { ...entry, sequence, message, queuedAt, size: storedSize(message) });
}

/** Stores what needs more than one line. Returns the number of entries that could not be read. */
export function finishImport(journal: Journal, state: ImportState): number {
  let damaged = 0;
  for (const [name, stored] of state.spools) {
    if (isMarksSpool(name)) continue;
    const entries = stored
      .sort((a, b) => a.sequence - b.sequence)
      .map(({ sequence, bytes }) => ({ sequence, message: decodeSpooled(name, bytes) }));
    const marks = marksSpoolOf(name);
    const received = new Set(state.spools.get(marks ?? '')?.map(({ sequence }) => sequence));
    const progress = new OldProgress(marks === null ? [] : entries.slice(0, OLD_WINDOW), received);
    for (const { sequence, message } of entries) {
      if (message === null) damaged++;
      else append(journal, laneKey(name, 0), { ...readyMade(1, message, 0), ...progress.of(sequence) }, state);
    }
  }
  return damaged;
}

/** A `spool` line of format 2 with its payload back in its message; any other line as it is. */
function asEntry(parsed: unknown): unknown {
  const { type, bridge, bytes, message, ...rest } = Object(parsed);
  if (type !== 'spool' || message === undefined) return parsed;
  return { ...rest, type: 'entry', queue: bridge, message: { ...message, payload: bytes } };
}

function parseLine(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    throw new Error(jsonProblem(json));
  }
}

/** Applies one line to a journal. Throws a descriptive Error if it is invalid. */
export function tellLine(journal: Journal, json: string, state: ImportState): void {
  const { known, now } = state;
  const parsed = v.safeParse(line, asEntry(parseLine(json)));
  if (!parsed.success) {
    const [issue] = parsed.issues;
    throw new Error(`${v.getDotPath(issue) ?? 'line'}: ${issue.message}`);
  }
  const it = parsed.output;
  if ('clientId' in it) {
    if (it.type === 'session') known.add(it.clientId);
    else if (!known.has(it.clientId)) throw new Error('clientId: its session must come first');
  }
  switch (it.type) {
    case 'tidegate-store':
      // Whole seconds, like the intervals of MQTT, so that clocks that agree change nothing.
      state.aheadMs = it.clock === undefined ? 0 : Math.trunc((now.steadyMs - resumedMs(it.clock, now)) / 1000) * 1000;
      return;
    case 'session':
      journal.sessionPut({ ...it, expiresAt: movedTime(it.expiresAt, state) });
      return;
    case 'subscription':
      journal.subscriptionPut(it.clientId, it);
      return;
    case 'queued': {
      const subscriptionIdentifiers = it.subscriptionIdentifiers.length > 0 ? it.subscriptionIdentifiers : null;
      const envelope = { priority: 0, tag: 0, label: it.share, reason: null, subscriptionIdentifiers };
      append(journal, it.clientId, { ...it, ...envelope }, state);
      return;
    }
    case 'entry': {
      const key = laneKey(it.queue, it.reason === null ? it.priority : 'dead');
      append(journal, key, { ...it, subscriptionIdentifiers: null }, state);
      return;
    }
    case 'inbound':
      // Do not group this id with the unrelated messages just imported.
      journal.gather(false);
      journal.inboundPut(it.clientId, it.packetId);
      return;
    case 'will':
      journal.willPut(it.clientId, {
        ...it,
        dueAt: movedTime(it.dueAt, state),
        message: movedMessage(it.message, state),
      });
      return;
    case 'retained': {
      const moved = movedMessage(it.message, state);
      moved.arrived = it.arrived === undefined ? null : unpackTime(it.arrived);
      journal.retainedPut(moved);
      return;
    }
    case 'spool':
      if (!state.spools.has(it.bridge)) state.spools.set(it.bridge, []);
      state.spools.get(it.bridge)?.push(it);
  }
}
