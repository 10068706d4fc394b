// REST: lists configuration keys with description and default; validates and sets keys. Called by routes.ts. A change
// lasts until the next restart unless it is kept; it is validated by the schema and applied atomically. Secrets can be
// set here but are never shown.

import type { ConsoleOptions, JsonObject } from '../admin.ts';
import { type Answer, changed, data, done, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import {
  ANY,
  ANY_OBJECT,
  arrayOf,
  component,
  FLAG,
  mapOf,
  nullable,
  OPEN,
  object,
  SCALAR,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { CAUTION, KEEP, mannerOf } from './keeping.ts';

/** Maximum keys per call, and characters per value. */
const MAX_KEYS = 256;
const MAX_VALUE = 8192;
/** A path of keys as `--set` takes it. */
const KEY = /^[A-Za-z0-9_-]{1,64}(\.[A-Za-z0-9_-]{1,64}){0,11}$/;
/** A secret, or a URL with credentials, as GET /config shows it. */
const MASKED = /^\*{3}$|[:/]\*{3}@/;

type Values = Map<string, string | number | boolean>;

const KEY_INFO = component(
  'Key',
  object(
    {
      key: TEXT,
      type: TEXT,
      text: TEXT,
      unit: nullable(TEXT),
      restart: FLAG,
      secret: FLAG,
      'default?': ANY,
    },
    OPEN,
  ),
);
export type KeyInfo = TypeOf<typeof KEY_INFO>;

const KEPT_FILE = object({ file: nullable(TEXT) });
export type KeptFileJson = TypeOf<typeof KEPT_FILE>;

function readValues(document: JsonObject): Values | Answer {
  const { values } = document;
  if (!isObject(values)) return fail('missing', 'values, an object of keys', '/values');
  const entries = Object.entries(values);
  if (entries.length === 0) return fail('missing', 'at least one key', '/values');
  if (entries.length > MAX_KEYS) return fail('value', `more than ${MAX_KEYS} keys`, '/values');
  const read: Values = new Map();
  for (const [key, value] of entries) {
    const pointer = `/values/${key}`;
    if (!KEY.test(key)) return fail('value', 'unknown key', pointer);
    if (typeof value !== 'string' && typeof value !== 'number' && typeof value !== 'boolean') {
      return fail('value', 'only single values can be set', pointer);
    }
    if (String(value).length > MAX_VALUE) return fail('value', `longer than ${MAX_VALUE} characters`, pointer);
    if (MASKED.test(String(value))) return fail('value', 'replace *** with the real secret', pointer);
    read.set(key, value);
  }
  return read;
}

async function set({ config }: ConsoleOptions, call: Call): Promise<Answer> {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const { check = false } = call.body;
  if (typeof check !== 'boolean') return fail('value', 'check must be true or false', '/check');
  const values = readValues(call.body);
  if ('status' in values) return values;
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  if (!check) return changed(await config.set(values, ...manner), 'unavailable');
  return config.check === undefined ? done() : changed(await config.check(values), 'unavailable');
}

export function settingRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/config/keys', {
      text: 'every key of the configuration: type, text, default',
      role: 'viewer',
      data: arrayOf(KEY_INFO),
      handle: () => data((options.config.keys?.() ?? []).map((key) => ({ ...key }))),
    }),
    route('GET', '/api/v4/config/kept', {
      text: 'the file that kept changes are written to, null where nothing can be kept',
      role: 'viewer',
      data: KEPT_FILE,
      handle: () => data({ file: options.config.keptFile?.() ?? null }),
    }),
    route('POST', '/api/v4/config', {
      text: 'sets keys until the next restart or keeps them, or only checks them',
      role: 'admin',
      query: [KEEP, ...CAUTION],
      body: object({ values: mapOf(SCALAR), 'check?': FLAG }, { example: { values: { 'log.level': 'debug' } } }),
      data: ANY_OBJECT,
      handle: (call) => set(options, call),
    }),
  ];
}
