// REST calls for operators, beyond NanoMQ's: permissions, store, certificates, log, audit. Called by routes.ts.

import type { ServerResponse } from 'node:http';
import { errorText } from '../../base/errors.ts';
import type { Audit } from '../access/audit.ts';
import { AUDIT_ENTRY } from '../access/audit.ts';
import type { CertificateView, ConsoleOptions, JsonObject } from '../admin.ts';
import { type Answer, data, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import {
  ANY_OBJECT,
  arrayOf,
  component,
  FLAG,
  MILLISECONDS,
  nullable,
  OPEN,
  object,
  type Shape,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { taken } from './download.ts';

/** Maximum log lines per response. */
const MAX_LINES = 1000;
const SQLITE_TYPE = 'application/vnd.sqlite3';

const EXPLAINED = component(
  'Explained',
  object({
    allowed: FLAG,
    rule: TEXT,
    connected: FLAG,
    as: object({ username: nullable(TEXT), address: TEXT, listener: TEXT }),
  }),
);
export type ExplainedJson = TypeOf<typeof EXPLAINED>;

const CERTIFICATE = component(
  'Certificate',
  object({
    key: TEXT,
    file: TEXT,
    own: FLAG,
    'error?': TEXT,
    'subject?': TEXT,
    'issuer?': TEXT,
    'names?': arrayOf(TEXT),
    'valid_from?': MILLISECONDS,
    'valid_to?': MILLISECONDS,
    'fingerprint?': TEXT,
  }),
);
export type CertificateJson = TypeOf<typeof CERTIFICATE>;

const LOG_LINE = component(
  'LogLine',
  object({ time: MILLISECONDS, level: TEXT, msgid: TEXT, text: TEXT, fields: ANY_OBJECT }),
);
export type LogLineJson = TypeOf<typeof LOG_LINE>;

const STORE: Shape<JsonObject> = object({ enable: FLAG }, OPEN);

/** An address without its port and brackets. */
function addressOf(remote: string): string {
  return remote.replace(/:\d{1,5}$/, '').replace(/^\[|\]$/g, '');
}

function explain(options: ConsoleOptions, call: Call): Answer<ExplainedJson> {
  const clientId = call.query.get('clientid');
  const action = call.query.get('action') ?? 'publish';
  const topic = action === 'connect' ? '' : call.query.get('topic');
  if (clientId === undefined) return fail('missing', 'the query parameter clientid');
  if (topic === undefined || (topic === '' && action !== 'connect'))
    return fail('missing', 'the query parameter topic');
  if (action !== 'publish' && action !== 'subscribe' && action !== 'deliver' && action !== 'connect') {
    return fail('query', 'action is publish, subscribe, deliver or connect');
  }
  // Omitted parameters default to the client's own, if it is known.
  const known = options.broker.client(clientId);
  const connected = known?.connected === true;
  const username = call.query.get('username') ?? known?.username ?? null;
  const address = call.query.get('address') ?? addressOf(known?.remote ?? '');
  const listener = call.query.get('listener') ?? known?.listener ?? '';
  const { allowed, rule } = options.explain({ clientId, username, remoteAddress: address, listener, action, topic });
  return data({ allowed, rule, connected, as: { username, address, listener } });
}

/** Dates in milliseconds, field names as in the other responses. */
function certificateRow({ validFrom, validTo, ...rest }: CertificateView): CertificateJson {
  const dates = validFrom === undefined || validTo === undefined ? {} : { valid_from: validFrom, valid_to: validTo };
  return { ...rest, ...dates };
}

function logLines({ logTail }: ConsoleOptions, call: Call): Answer<readonly LogLineJson[]> {
  const asked = call.query.get('limit') ?? '200';
  if (!/^\d{1,4}$/.test(asked)) return fail('query', `limit must be a number up to ${MAX_LINES}`);
  const lines = logTail?.recent(Math.min(MAX_LINES, Number(asked))) ?? [];
  return data(lines.map((line) => ({ ...line })));
}

/** Has a Content-Length, so that a copy that is cut short cannot look complete. */
async function backup({ backup: begin, clock, log }: ConsoleOptions): Promise<Answer> {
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

export function adminRoutes(options: ConsoleOptions, audit: Audit): ApiRoute[] {
  return [
    route('GET', '/api/v4/access/explain', {
      text: 'whether a client may publish, subscribe, receive or take its client id, and which rule says so',
      role: 'admin',
      query: [
        { name: 'clientid', text: 'the client', type: 'string' },
        { name: 'topic', text: 'topic name, or topic filter for subscribe; not for connect', type: 'string' },
        {
          name: 'action',
          text: 'publish (default), subscribe, deliver, or connect: whether the client id is free for the user',
          type: 'string',
        },
        { name: 'username', text: 'its user name, if the client is not connected', type: 'string' },
        { name: 'address', text: 'its address', type: 'string' },
        { name: 'listener', text: 'the listener it connects to', type: 'string' },
      ],
      data: EXPLAINED,
      handle: (call) => explain(options, call),
    }),
    route('GET', '/api/v4/store', {
      text: 'the store: size, state, waiting commits',
      role: 'viewer',
      data: STORE,
      handle: () => data(options.store?.() ?? { enable: false }),
    }),
    route('POST', '/api/v4/store/backup', {
      text: 'a consistent copy of the store, taken while the gateway runs',
      role: 'admin',
      produces: SQLITE_TYPE,
      fails: [404],
      handle: () => backup(options),
    }),
    route('GET', '/api/v4/certificates', {
      text: 'configured certificates: names, dates and problems',
      role: 'viewer',
      data: arrayOf(CERTIFICATE),
      handle: () => data((options.certificates?.() ?? []).map(certificateRow)),
    }),
    route('GET', '/api/v4/log', {
      text: 'the last log lines',
      role: 'admin',
      query: [{ name: 'limit', text: `lines, 200 by default, at most ${MAX_LINES}`, type: 'integer' }],
      data: arrayOf(LOG_LINE),
      handle: (call) => logLines(options, call),
    }),
    route('GET', '/api/v4/audit', {
      text: 'the last changes made through this API, newest first',
      role: 'admin',
      data: arrayOf(AUDIT_ENTRY),
      handle: () => data(audit.recent()),
    }),
  ];
}
