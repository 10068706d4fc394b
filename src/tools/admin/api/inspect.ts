// REST calls for operators, beyond NanoMQ's: permissions, store, certificates, log, audit.

import type { ServerResponse } from 'node:http';
import * as v from 'valibot';
import { errorText } from '../../../core/base/errors.ts';
import type { CertificateView, ConsoleOptions } from '../admin.ts';
import { type Answer, fail } from '../http/answer.ts';
import { route } from '../http/route.ts';
import {
  ANY_OBJECT,
  annotated,
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  NUMBER,
  open,
  parameter,
  TEXT,
  type TypeOf,
  whole,
} from '../http/schema.ts';
import { INVENTORY } from '../inventory.ts';
import { taken } from './download.ts';

/** Maximum log lines per response. */
const MAX_LINES = 1000;
const SQLITE_TYPE = 'application/vnd.sqlite3';

const EXPLAINED = component(
  'Explained',
  v.object({
    allowed: FLAG,
    rule: TEXT,
    connected: FLAG,
    as: v.object({ username: v.nullable(TEXT), address: TEXT, listener: TEXT }),
  }),
);
export type ExplainedJson = TypeOf<typeof EXPLAINED>;

export const CERTIFICATE_FACTS = v.object({
  subject: TEXT,
  issuer: TEXT,
  names: arrayOf(TEXT),
  valid_from: MILLISECONDS,
  valid_to: MILLISECONDS,
  fingerprint: TEXT,
});
const CERTIFICATE = component(
  'Certificate',
  v.object({ key: TEXT, file: TEXT, own: FLAG, error: v.optional(TEXT), ...v.partial(CERTIFICATE_FACTS).entries }),
);
export type CertificateJson = TypeOf<typeof CERTIFICATE>;

const LOG_LINE = component(
  'LogLine',
  v.object({ time: MILLISECONDS, level: TEXT, msgid: TEXT, text: TEXT, fields: ANY_OBJECT }),
);
export type LogLineJson = TypeOf<typeof LOG_LINE>;

const STORE = open({
  enable: FLAG,
  state: v.optional(v.picklist(['ok', 'full', 'failing'])),
  bytes: v.optional(INT),
  /** On its disk. */
  free: v.optional(v.nullable(INT)),
  written_bytes: v.optional(v.nullable(INT)),
  written_bytes_per_day: v.optional(v.nullable(NUMBER)),
  wears_flash: v.optional(FLAG),
});
export type StoreJson = TypeOf<typeof STORE>;

const AUDIT_ENTRY = component(
  'AuditEntry',
  v.object({ time: MILLISECONDS, user: TEXT, remote: TEXT, method: TEXT, path: TEXT, status: INT }),
);

/** An address without its port and brackets. */
function addressOf(remote: string): string {
  return remote.replace(/:\d{1,5}$/, '').replace(/^\[|\]$/g, '');
}

/** Dates in milliseconds, field names as in the other responses. */
function certificateRow({ validFrom, validTo, hasCurrentSibling: _, ...rest }: CertificateView): CertificateJson {
  const dates = validFrom === undefined || validTo === undefined ? {} : { valid_from: validFrom, valid_to: validTo };
  return { ...rest, ...dates };
}

/** Has a Content-Length, so that a copy that is cut short cannot look complete. */
async function backup({ backup: begin, clock, log }: ConsoleOptions): Promise<Answer<'store'>> {
  if (begin === undefined) return fail('store');
  const startMs = clock.mono();
  const copy = await begin().catch(errorText);
  if (typeof copy === 'string') return fail('unavailable', copy);
  const write = async (response: ServerResponse): Promise<void> => {
    for (let piece = await copy.next(); piece !== null; piece = await copy.next()) {
      if (response.destroyed) throw new Error('its reader has left');
      await taken(response, piece);
    }
    response.end();
    log('info', 'STO-BACKUP', { bytes: copy.bytes, ms: Math.round(clock.mono() - startMs) });
  };
  return {
    status: 200,
    contentType: SQLITE_TYPE,
    headers: { 'content-length': String(copy.bytes), 'content-disposition': 'attachment; filename="tidegate.db"' },
    body: '',
    stream: (response) => {
      response.once('close', () => copy.close());
      write(response).catch((error: unknown) => {
        log('warn', 'STO-BACKUP', { error: response.destroyed ? 'its reader has left' : errorText(error) });
        response.destroy();
      });
    },
  };
}

export const INSPECT_ROUTES = [
  route('GET /access/explain', {
    text: 'whether a client may publish, subscribe, receive or take its client id, and which rule says so',
    role: 'admin',
    query: {
      clientid: annotated(TEXT, { description: 'the client' }),
      topic: parameter('topic name, or topic filter for subscribe; not for connect', TEXT),
      action: parameter(
        'connect: whether the client id is free for the user',
        v.picklist(['publish', 'subscribe', 'deliver', 'connect']),
        'publish',
      ),
      username: parameter('its user name, if the client is not connected', TEXT),
      address: parameter('its address', TEXT),
      listener: parameter('the listener it connects to', TEXT),
    },
    reply: { data: EXPLAINED },
    handle: ({ query }, { broker, explain }) => {
      const { clientid: clientId, action } = query;
      const topic = action === 'connect' ? '' : (query.topic ?? '');
      if (topic === '' && action !== 'connect') return fail('missing', 'the query parameter topic');
      // Omitted parameters default to the client's own, if it is known.
      const known = broker.client(clientId);
      const username = query.username ?? known?.username ?? null;
      const address = query.address ?? addressOf(known?.remote ?? '');
      const listener = query.listener ?? known?.listener ?? '';
      const { allowed, rule } = explain({ clientId, username, remoteAddress: address, listener, action, topic });
      return { data: { allowed, rule, connected: known?.connected === true, as: { username, address, listener } } };
    },
  }),
  route('GET /store', {
    text: 'the store: size, state, waiting commits',
    role: 'viewer',
    reply: { data: STORE },
    handle: (_, { store }) => ({ data: { enable: false, ...store?.() } }),
  }),
  route('POST /store/backup', {
    text: 'a consistent copy of the store, taken while the gateway runs',
    role: 'admin',
    produces: SQLITE_TYPE,
    errors: ['store'],
    handle: (_, parts) => backup(parts),
  }),
  route('GET /inventory', {
    text: 'the files that the gateway uses, for `tidegate backup`',
    role: 'admin',
    reply: { data: INVENTORY },
    handle: async ({ caller }, { inventory }) => {
      if (inventory === undefined) return fail('missing', 'the configuration is not from a file');
      // The texts hold secrets, which only a user of the control socket could read anyway.
      return { data: { ...(await inventory()), ...(caller.via !== 'socket' && { texts: {} }) } };
    },
  }),
  route('GET /certificates', {
    text: 'configured certificates: names, dates and problems',
    role: 'viewer',
    reply: { data: arrayOf(CERTIFICATE) },
    handle: (_, { certificates }) => ({ data: (certificates?.() ?? []).map(certificateRow) }),
  }),
  route('GET /log', {
    text: 'the last log lines',
    role: 'admin',
    query: { limit: parameter(`lines; no more than ${MAX_LINES} are sent`, whole(0, 9999), 200) },
    reply: { data: arrayOf(LOG_LINE) },
    handle: ({ query }, { logTail }) => ({ data: logTail?.recent(Math.min(MAX_LINES, query.limit)) ?? [] }),
  }),
  route('GET /audit', {
    text: 'the last changes made through this API, newest first',
    role: 'admin',
    reply: { data: arrayOf(AUDIT_ENTRY) },
    handle: (_, { audit }) => ({ data: audit.recent() }),
  }),
];
