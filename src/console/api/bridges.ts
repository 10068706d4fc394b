// REST: bridges of one kind at run time: list, create, read, change, remove, enable, disable. Called by nng-bridges.ts
// and mqtt-bridges.ts. A document has the keys of the bridge's block plus its `name`; validation is left to the schema.
// A failed call changes nothing.

import type { BridgeRef, BridgeView, ConsoleOptions, Json, JsonObject } from '../console.ts';
import { type Answer, changed, data, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, get, type QueryParameter, write } from '../http/route.ts';
import { wantedBlock } from './bridge-document.ts';
import { KEEP, keepOf } from './keeping.ts';

/** A name that is safe in a configuration file, a metric label and a URL. */
const NAME = /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/;

/** The parts specific to one kind of bridge. */
export interface BridgeKind {
  readonly kind: BridgeRef['kind'];
  /** Path of the list. */
  readonly path: string;
  /** Used in route descriptions. */
  readonly words: string;
  /** Finds the bridge named by the path. */
  readonly find: (call: Call) => BridgeView | Answer;
  /** The configuration block that a new bridge belongs in. */
  readonly place: (document: JsonObject) => Pick<BridgeRef, 'direction'> | Answer;
  /** The query parameters `find` reads. */
  readonly query: readonly QueryParameter[];
}

/** A bridge's configuration and state. Counters come first, so that they never overwrite a key of the block. */
export function shown(view: BridgeView): JsonObject {
  return {
    ...view.status,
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
  const keep = keepOf(call);
  if (typeof keep === 'object') return keep;
  // In a file, a missing `enable` may mean off; a bridge created through the API is meant to run.
  const block = wantedBlock(document, true, null);
  return changed(await bridges.add({ kind, ...where, name: String(name) }, block, keep), 'bridge', 201);
}

async function replace({ bridges }: ConsoleOptions, view: BridgeView, call: Call, keep: boolean): Promise<Answer> {
  const document = call.body;
  if (!isObject(document)) return fail('value', 'the body must be an object');
  if (document.name !== undefined && document.name !== view.name) return fail('value', 'name cannot change', '/name');
  if (document.type !== undefined && document.type !== view.direction)
    return fail('value', 'type cannot change', '/type');
  return changed(await bridges.change(view, wantedBlock(document, view.enabled, view), keep), 'bridge');
}

export function bridgeRoutes(options: ConsoleOptions, about: BridgeKind): ApiRoute[] {
  const { bridges } = options;
  const { kind, path, words, find, query } = about;
  const one = `${path}/{name}`;
  const changing = [...query, KEEP];
  const list = (): Answer => {
    const rows: Json[] = [];
    for (const view of bridges.list()) if (view.kind === kind) rows.push(shown(view));
    return data(rows);
  };
  /** A handler that gets the bridge its path names. */
  const on =
    (work: (view: BridgeView, call: Call, keep: boolean) => Answer | Promise<Answer>) =>
    (call: Call): Answer | Promise<Answer> => {
      const view = find(call);
      if (isAnswer(view)) return view;
      const keep = keepOf(call);
      return typeof keep === 'object' ? keep : work(view, call, keep);
    };
  const remove = on(async (view, _call, keep) => changed(await bridges.remove(view, keep), 'bridge'));
  const turn = (enable: boolean): ApiRoute['handle'] =>
    on(async (view, _call, keep) => changed(await bridges.switch(view, enable, keep), 'bridge'));
  const change = on((view, call, keep) => replace(options, view, call, keep));
  const read = on((view) => data(shown(view)));
  return [
    get(path, `${words}: configuration, state, counters`, list),
    write('POST', path, 'creates and starts a bridge', 'json', 'admin', (call) => create(options, about, call), [KEEP]),
    get(one, 'one entry by name', read, 'viewer', query),
    write('PUT', one, 'replaces the configuration of a bridge', 'json', 'admin', change, changing),
    write('DELETE', one, 'stops and removes a bridge', 'none', 'admin', remove, changing),
    write('POST', `${one}/enable`, 'starts it', 'none', 'operator', turn(true), changing),
    write(
      'POST',
      `${one}/disable`,
      'stops a bridge and keeps its configuration',
      'none',
      'operator',
      turn(false),
      changing,
    ),
  ];
}
