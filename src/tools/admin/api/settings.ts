// REST: lists configuration keys with description and default; validates and sets keys. A change lasts until the next
// restart unless it is kept; it is validated by the schema and applied atomically. Secrets can be set here but are
// never shown.

import * as v from 'valibot';
import { hasMaskedUrl } from '../../../core/base/net/url.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { Json, JsonObject } from '../admin.ts';
import { changed, done, isObject } from '../http/answer.ts';
import { route } from '../http/route.ts';
import {
  ANY,
  ANY_OBJECT,
  annotated,
  arrayOf,
  component,
  describedAs,
  FLAG,
  given,
  mapOf,
  open,
  parameter,
  SCALAR,
  TEXT,
  type TypeOf,
} from '../http/schema.ts';
import { MASK, RELOAD_REPORT, UNSUPPORTED } from './configuration.ts';
import { CHANGE_QUERY, caution, cautionOf, TRIAL_QUERY } from './keeping.ts';

/** Maximum keys per call, and characters per value. */
const MAX_KEYS = 256;
const MAX_VALUE = 8192;
/** A path of keys as `--set` takes it. */
const KEY = /^[A-Za-z0-9_-]{1,64}(\.[A-Za-z0-9_-]{1,64}){0,11}$/;

const VALUE = v.pipe(
  SCALAR,
  v.check((value) => String(value).length <= MAX_VALUE, `at most ${MAX_VALUE} characters`),
  v.check((value) => value !== MASK && !hasMaskedUrl(String(value)), PHRASES.realSecret),
);

/** As a Map, in which "constructor" is a key like any other. */
const VALUES = v.pipe(
  v.custom<Readonly<Record<string, TypeOf<typeof SCALAR>>>>(isObject, 'an object of keys'),
  v.transform((values) => new Map(Object.entries(values))),
  v.minSize(1, 'at least one key'),
  v.maxSize(MAX_KEYS, `at most ${MAX_KEYS} keys`),
  v.map(v.pipe(TEXT, v.regex(KEY, 'a key of the configuration')), VALUE),
  describedAs(mapOf(SCALAR)),
);

const KEY_INFO = component(
  'Key',
  open({
    key: TEXT,
    type: TEXT,
    text: TEXT,
    unit: v.nullable(TEXT),
    restart: FLAG,
    secret: FLAG,
    trim: v.optional(FLAG),
    default: v.optional(ANY),
    presets: v.optional(mapOf(mapOf(TEXT))),
  }),
);
export type KeyInfo = TypeOf<typeof KEY_INFO>;

const STALE = { ok: false, why: 'stale' } as const;

/** @param expected values by key, as GET /config has shown them; null for a key that is not there */
function holds(tree: JsonObject, expected: JsonObject = {}): boolean {
  const shown = (key: string): Json =>
    key.split('.').reduce<Json>((block, name) => (isObject(block) ? (block[name] ?? null) : null), tree);
  return Object.entries(expected).every(([key, value]) => JSON.stringify(shown(key)) === JSON.stringify(value));
}

export const SETTING_ROUTES = [
  route('GET /config/keys', {
    text: 'every key of the configuration: type, text, default',
    role: 'viewer',
    reply: { data: arrayOf(KEY_INFO) },
    handle: (_, { config }) => ({ data: config.keys?.() ?? [] }),
  }),
  route('GET /config/kept', {
    text: 'the file that kept changes are written to, null where nothing can be kept',
    role: 'viewer',
    reply: { data: v.object({ file: v.nullable(TEXT) }) },
    handle: (_, { config }) => ({ data: { file: config.keptFile?.() ?? null } }),
  }),
  route('GET /config/kept/keys', {
    text: 'the keys that kept changes set or reset, so that the files have no say in them',
    role: 'viewer',
    reply: { data: arrayOf(arrayOf(TEXT)) },
    handle: (_, { config }) => ({ data: config.keptKeys?.() ?? [] }),
  }),
  route('GET /config/files', {
    text: 'reads the configuration files, and warns if they have edits that are not loaded, or not valid',
    role: 'viewer',
    reply: { data: v.object({ warnings: arrayOf(TEXT) }) },
    handle: async (_, { config }) => ({ data: { warnings: (await config.unloaded?.()) ?? [] } }),
  }),
  route('POST /config', {
    text: 'sets keys until the next restart or keeps them, or only checks them; `expected` has values that must hold',
    role: 'admin',
    query: CHANGE_QUERY,
    body: annotated(
      given(v.object({ check: v.optional(FLAG, false), values: VALUES, expected: v.optional(ANY_OBJECT) })),
      {
        example: { values: { 'log.level': 'debug' } },
      },
    ),
    reply: { data: v.optional(RELOAD_REPORT) },
    handle: async ({ query, caller, body }, { config }) => {
      const care = caution({ query, caller }, () => (holds(config.view(), body.expected) ? null : STALE));
      if (!body.check) return changed(await config.set(body.values, ...care), 'unavailable');
      const { by } = cautionOf({ query, caller });
      return config.check === undefined ? done() : changed(await config.check(body.values, by), 'unavailable');
    },
  }),
  route('POST /config/patch', {
    text: 'keeps a part of a configuration, which may hold lists; `unset` hands keys back to the configuration file',
    role: 'admin',
    query: {
      ...TRIAL_QUERY,
      exact: parameter('the patch takes the place of all kept changes, except renewed certificates', FLAG, false),
    },
    body: annotated(v.object({ patch: v.optional(ANY_OBJECT, {}), unset: v.optional(arrayOf(TEXT), []) }), {
      example: { patch: { log: { level: 'info' } } },
    }),
    reply: { data: v.optional(RELOAD_REPORT) },
    handle: async ({ query, caller, body }, { config }) => {
      const care = { ...cautionOf({ query, caller }), exact: query.exact };
      return changed((await config.patch?.(body.patch, body.unset, care)) ?? UNSUPPORTED, 'unavailable');
    },
  }),
];
