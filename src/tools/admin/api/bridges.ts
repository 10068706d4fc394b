// REST: bridges of one kind at run time: list, create, read, change, remove, enable, disable. A document has the keys
// of the bridge's block plus its `name`; validation is left to the schema. A failed call changes nothing.

import * as v from 'valibot';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { BridgeRef, BridgeView, NngDirection } from '../admin.ts';
import { changed, fail } from '../http/answer.ts';
import { type RawCall, type RouteParts, route } from '../http/route.ts';
import {
  annotated,
  arrayOf,
  check,
  component,
  configBlock,
  FLAG,
  INT,
  mapOf,
  open,
  parameter,
  refusal,
  type Schema,
  TEXT,
  type TypeOf,
} from '../http/schema.ts';
import { wantedBlock } from './bridge-document.ts';
import { etagOf, IF_MATCH, ifMatch } from './etag.ts';
import { CHANGE, caution } from './keeping.ts';

/** A name that is safe in a configuration file, a metric label and a URL. */
export const NAME = v.pipe(TEXT, v.regex(/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/, PHRASES.safeName));

export const NNG_TYPE = v.picklist(['pub', 'sub', 'push', 'pull', 'pair', 'req', 'rep'] satisfies NngDirection[]);

/** What differs between the kinds of bridge. */
const KINDS = {
  mqtt: {
    words: 'bridges to remote brokers',
    directions: [null],
    document: configBlock('MqttBridge'),
    identity: v.object({ name: NAME }),
    query: {},
  },
  nng: {
    words: 'NNG bridges',
    directions: NNG_TYPE.options,
    document: configBlock(...NNG_TYPE.options.map((type) => `NngBridge_${type}`)),
    identity: v.object({ type: NNG_TYPE, name: NAME }),
    query: { type: parameter('if the name is ambiguous', NNG_TYPE) },
  },
};

const RULE_COUNTERS = open({ index: INT, matched: INT, forwarded: INT, bytes: INT, dropped: mapOf(INT) });
export type RuleCountersJson = TypeOf<typeof RULE_COUNTERS>;

const ENDPOINT = component(
  'Endpoint',
  open({
    url: TEXT,
    state: TEXT,
    bound: v.nullable(TEXT),
    last_error: v.nullable(TEXT),
  }),
);

const PEER = open({
  remote: TEXT,
  queued_bytes: v.optional(INT),
  messages_sent: v.optional(INT),
  messages_received: v.optional(INT),
});

const BRIDGE_STATUS = component(
  'BridgeStatus',
  open({
    name: TEXT,
    type: v.optional(NNG_TYPE),
    enable: FLAG,
    state: TEXT,
    last_error: v.nullable(TEXT),
    etag: v.optional(TEXT),
    effective_clientid: TEXT,
    endpoints: arrayOf(ENDPOINT),
    peers: arrayOf(PEER),
    rules: arrayOf(RULE_COUNTERS),
    /** The receiving rules of a pair. */
    taking: v.optional(arrayOf(RULE_COUNTERS)),
    refused: INT,
    unmatched: INT,
    /** How the latest frame that matched no rule begins. */
    last_unmatched: v.optional(v.nullable(TEXT)),
    dropped: INT,
    waiting: v.optional(v.object({ frames: INT, bytes: INT, spooled: INT })),
    /** Of a bridge with `work`: the replies that were no result. */
    replies: v.optional(v.object({ empty: INT, later: INT, failed: INT })),
    /** Messages wait for it, and none has moved for 30 s or its own timeout. `state` does not show that. */
    stalled: v.optional(FLAG),
    /** How long its oldest message has waited; 0 if there is none. */
    oldest_age_ms: v.optional(INT),
    /** The topics that it has dropped for a slow receiver in the last minute. */
    dropping: v.optional(arrayOf(v.object({ topic: TEXT, reason: TEXT, count: INT }))),
    remote: v.optional(
      open({
        fetching: arrayOf(RULE_COUNTERS),
        queued: INT,
        connected_at: v.optional(v.nullable(INT)),
        /** What the remote's Receive Maximum allows at QoS 1; null without MQTT 5, or with `batch`. */
        window: v.optional(
          v.nullable(v.object({ receive_maximum: INT, round_trip_ms: INT, messages_per_second: INT })),
        ),
        /** On the wire. */
        sent_bytes: v.optional(INT),
        received_bytes: v.optional(INT),
        queued_bytes: v.optional(INT),
      }),
    ),
  }),
);
/** The members of a status that say what holds a bridge up. */
export const BRIDGE_TROUBLE = open(
  v.partial(
    v.pick(v.object(BRIDGE_STATUS.entries), ['stalled', 'oldest_age_ms', 'dropping', 'unmatched', 'last_unmatched']),
  ).entries,
);
export type BridgeStatusJson = TypeOf<typeof BRIDGE_STATUS>;

/** A bridge's configuration and state. Counters come first, so that they never overwrite a key of the block. */
export function shown(view: BridgeView): BridgeStatusJson {
  return {
    ...(view.status as BridgeStatusJson),
    ...view.document,
    name: view.name,
    ...(view.direction === null ? {} : { type: view.direction }),
    enable: view.enabled,
    state: view.state,
    last_error: view.lastError,
    etag: etagOf(view.config),
  };
}

/** Finds the bridge named by the path; `type` disambiguates a shared name. */
export function ofBridge(kind: BridgeRef['kind']) {
  const find = ({ bridges }: RouteParts, { params: { name }, query }: RawCall) => {
    const { directions } = KINDS[kind];
    const wanted = directions.filter((direction) => direction === query.get('type'));
    const found = (wanted.length > 0 ? wanted : directions).flatMap(
      (direction) => bridges.get({ kind, direction, name }) ?? [],
    );
    // An unknown type is left to the check of the query.
    if (found.length > 1 && !query.has('type'))
      return fail('ambiguous', `add ?type=${found.map((view) => view.direction).join(' or ?type=')}`);
    return found.at(0) ?? fail('bridge');
  };
  const errors: ('bridge' | 'ambiguous')[] = kind === 'nng' ? ['bridge', 'ambiguous'] : ['bridge'];
  return { find, errors };
}

export function bridgeRoutes(kind: BridgeRef['kind']) {
  const { words, document, identity } = KINDS[kind];
  const query: Partial<typeof KINDS.nng.query> = KINDS[kind].query;
  const one = { ...ofBridge(kind), query: query as Required<typeof query> };
  const change = { ...one, ...CHANGE, query: { ...one.query, ...CHANGE.query } };
  const turn = (verb: 'enable' | 'disable', text: string) =>
    route(`POST /${kind}/bridges/{name}/${verb}`, {
      text,
      role: 'operator',
      ...change,
      handle: async ({ query, caller, found: view }, { bridges }) =>
        changed(await bridges.switch(view, verb === 'enable', ...caution({ query, caller })), 'bridge'),
    });
  return [
    route(`GET /${kind}/bridges`, {
      text: `${words}: configuration, state, counters`,
      role: 'viewer',
      reply: { data: arrayOf(BRIDGE_STATUS) },
      handle: (_, { bridges }) => ({ data: [...bridges.list()].filter((view) => view.kind === kind).map(shown) }),
    }),
    route(`POST /${kind}/bridges`, {
      text: 'creates and starts a bridge; the body must have a name',
      role: 'admin',
      ...CHANGE,
      body: annotated(document, { required: ['name'] }),
      creates: 'always',
      handle: async ({ query, caller, body }, { bridges }) => {
        const named = check<Schema<unknown, { name: string; type?: NngDirection }>>(identity, body);
        if ('id' in named) return refusal(named);
        const ref = { kind, direction: named.value.type ?? null, name: named.value.name };
        // In a file, a missing `enable` may mean off; a bridge created through the API is meant to run.
        return changed(
          await bridges.add(ref, wantedBlock(body, true, null), ...caution({ query, caller })),
          'unavailable',
          201,
        );
      },
    }),
    route(`GET /${kind}/bridges/{name}`, {
      text: 'one entry by name',
      role: 'viewer',
      ...one,
      query: { ...one.query, written: parameter('omit unset keys', FLAG, false) },
      reply: { data: BRIDGE_STATUS },
      handle: ({ query, found: view }, { bridges }) => ({
        data: shown({ ...view, document: (query.written && bridges.written?.(view)) || view.document }),
      }),
    }),
    route(`PUT /${kind}/bridges/{name}`, {
      text: 'replaces the configuration of a bridge',
      role: 'admin',
      ...change,
      query: { ...change.query, ...IF_MATCH },
      body: document,
      handle: async ({ query, caller, body, found: view }, { bridges }) => {
        if (body.name !== undefined && body.name !== view.name) return fail('value', 'name cannot change', '/name');
        if (body.type !== undefined && body.type !== view.direction)
          return fail('value', 'type cannot change', '/type');
        const etag = (): string | undefined => {
          const now = bridges.get(view);
          return now ? etagOf(now.config) : undefined;
        };
        const care = caution({ query, caller }, ifMatch(query.if_match, etag));
        return changed(await bridges.change(view, wantedBlock(body, view.enabled, view), ...care), 'bridge');
      },
    }),
    route(`DELETE /${kind}/bridges/{name}`, {
      text: 'stops and removes a bridge',
      role: 'admin',
      ...change,
      handle: async ({ query, caller, found: view }, { bridges }) =>
        changed(await bridges.remove(view, ...caution({ query, caller })), 'bridge'),
    }),
    turn('enable', 'starts it'),
    turn('disable', 'stops a bridge and keeps its configuration'),
  ];
}
