// REST: bridges of one kind at run time: list, create, read, change, remove, enable, disable. Called by nng-bridges.ts
// and mqtt-bridges.ts. A document has the keys of the bridge's block plus its `name`; validation is left to the schema.
// A failed call changes nothing.

import type { BridgeRef, BridgeView, ConsoleOptions, Json, JsonObject } from '../admin.ts';
import { type Answer, changed, data, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, type QueryParameter, type RouteHandler, route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  formerly,
  INT,
  mapOf,
  nullable,
  OPEN,
  object,
  type Shape,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { wantedBlock } from './bridge-document.ts';
import { type ChangeManner, mannerOf, TRIABLE } from './keeping.ts';

/** A name that is safe in a configuration file, a metric label and a URL. */
const NAME = /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/;

/** The parts specific to one kind of bridge. */
export interface BridgeKind {
  readonly kind: BridgeRef['kind'];
  /** Path of the list. */
  readonly path: string;
  /** Used in route descriptions. */
  readonly words: string;
  /** The document of one bridge. */
  readonly body: Shape;
  /** Finds the bridge named by the path. */
  readonly find: (call: Call) => BridgeView | Answer;
  /** The configuration block that a new bridge belongs in. */
  readonly place: (document: JsonObject) => Pick<BridgeRef, 'direction'> | Answer;
  /** The query parameters `find` reads. */
  readonly query: readonly QueryParameter[];
}

const RULE_COUNTERS = object({ index: INT, matched: INT, forwarded: INT, bytes: INT, dropped: mapOf(INT) }, OPEN);
export type RuleCountersJson = TypeOf<typeof RULE_COUNTERS>;

const ENDPOINT = component(
  'Endpoint',
  object(
    {
      url: TEXT,
      state: TEXT,
      bound: nullable(TEXT),
      last_error: nullable(TEXT),
      'lastError?': formerly('last_error', nullable(TEXT)),
    },
    OPEN,
  ),
);

const PEER = object(
  {
    remote: TEXT,
    'queued_bytes?': INT,
    'messages_sent?': INT,
    'messages_received?': INT,
    'queuedBytes?': formerly('queued_bytes', INT),
    'messagesSent?': formerly('messages_sent', INT),
    'messagesReceived?': formerly('messages_received', INT),
  },
  OPEN,
);

const BRIDGE_STATUS = component(
  'BridgeStatus',
  object(
    {
      name: TEXT,
      'type?': TEXT,
      enable: FLAG,
      state: TEXT,
      last_error: nullable(TEXT),
      effective_clientid: TEXT,
      'clientId?': formerly('effective_clientid', TEXT),
      endpoints: arrayOf(ENDPOINT),
      peers: arrayOf(PEER),
      rules: arrayOf(RULE_COUNTERS),
      /** The receiving rules of a pair. */
      'taking?': arrayOf(RULE_COUNTERS),
      refused: INT,
      unmatched: INT,
      dropped: INT,
      'waiting?': object({ frames: INT, bytes: INT, spooled: INT }),
      'remote?': object(
        {
          fetching: arrayOf(RULE_COUNTERS),
          queued: INT,
          /** On the wire. */
          'sent_bytes?': INT,
          'received_bytes?': INT,
          'queued_bytes?': INT,
          'queuedBytes?': formerly('queued_bytes', INT),
        },
        OPEN,
      ),
    },
    OPEN,
  ),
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
  };
}

/** Validates the name of a new bridge. */
export function wrongName(name: Json | undefined, pointer: string): Answer | null {
  if (name === undefined) return fail('missing', 'name', pointer);
  if (typeof name === 'string' && NAME.test(name)) return null;
  return fail('value', 'name must be letters, digits, _ . or -, at most 64', pointer);
}

function isAnswer<T extends object>(value: T | Answer): value is Answer {
  return 'contentType' in value;
}

async function create({ bridges }: ConsoleOptions, { kind, place }: BridgeKind, call: Call): Promise<Answer> {
  const document = call.body;
  if (!isObject(document)) return fail('value', 'the body must be an object');
  const where = place(document);
  if (isAnswer(where)) return where;
  const { name } = document;
  const wrong = wrongName(name, '/name');
  if (wrong !== null) return wrong;
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  // In a file, a missing `enable` may mean off; a bridge created through the API is meant to run.
  const block = wantedBlock(document, true, null);
  return changed(await bridges.add({ kind, ...where, name: String(name) }, block, ...manner), 'bridge', 201);
}

async function replace(
  { bridges }: ConsoleOptions,
  view: BridgeView,
  call: Call,
  manner: ChangeManner,
): Promise<Answer> {
  const document = call.body;
  if (!isObject(document)) return fail('value', 'the body must be an object');
  if (document.name !== undefined && document.name !== view.name) return fail('value', 'name cannot change', '/name');
  if (document.type !== undefined && document.type !== view.direction)
    return fail('value', 'type cannot change', '/type');
  return changed(await bridges.change(view, wantedBlock(document, view.enabled, view), ...manner), 'bridge');
}

type BridgeAct<Data> = (view: BridgeView, call: Call, manner: ChangeManner) => ReturnType<RouteHandler<Data>>;

/** A handler that gets the bridge its path names. */
function onBridge<Data>({ find }: BridgeKind, act: BridgeAct<Data>): RouteHandler<Data> {
  return (call) => {
    const view = find(call);
    if (isAnswer(view)) return view;
    const manner = mannerOf(call);
    return 'status' in manner ? manner : act(view, call, manner);
  };
}

export function bridgeRoutes(options: ConsoleOptions, about: BridgeKind): ApiRoute[] {
  const { bridges } = options;
  const { kind, path, words, body, query } = about;
  const one = `${path}/{name}`;
  const changing = { ...TRIABLE, query: [...query, ...TRIABLE.query] };
  const turn = (enable: boolean): RouteHandler =>
    onBridge(about, async (view, _call, manner) => changed(await bridges.switch(view, enable, ...manner), 'bridge'));
  return [
    route('GET', path, {
      text: `${words}: configuration, state, counters`,
      role: 'viewer',
      data: arrayOf(BRIDGE_STATUS),
      handle: () => data([...bridges.list()].filter((view) => view.kind === kind).map(shown)),
    }),
    route('POST', path, {
      text: 'creates and starts a bridge',
      role: 'admin',
      ...TRIABLE,
      body,
      creates: 'always',
      handle: (call) => create(options, about, call),
    }),
    route('GET', one, {
      text: 'one entry by name',
      role: 'viewer',
      query,
      data: BRIDGE_STATUS,
      handle: onBridge(about, (view) => data(shown(view))),
    }),
    route('PUT', one, {
      text: 'replaces the configuration of a bridge',
      role: 'admin',
      ...changing,
      body,
      handle: onBridge(about, (view, call, manner) => replace(options, view, call, manner)),
    }),
    route('DELETE', one, {
      text: 'stops and removes a bridge',
      role: 'admin',
      ...changing,
      handle: onBridge(about, async (view, _call, manner) => changed(await bridges.remove(view, ...manner), 'bridge')),
    }),
    route('POST', `${one}/enable`, {
      text: 'starts it',
      role: 'operator',
      ...changing,
      handle: turn(true),
    }),
    route('POST', `${one}/disable`, {
      text: 'stops a bridge and keeps its configuration',
      role: 'operator',
      ...changing,
      handle: turn(false),
    }),
  ];
}
