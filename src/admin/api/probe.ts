// REST: tests a bridge's connection, before or after it is added. Called by routes.ts. Admins only: the gateway
// connects to the address in the document, as it would for a real bridge. Changes nothing.
import { isTopicName } from '../../mqtt/topic.ts';
import type { BridgeRef, ConsoleOptions, JsonObject, NngDirection, ProbeStep } from '../admin.ts';
import { type Answer, data, fail, isObject, refuse } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import {
  ANY_OBJECT,
  arrayOf,
  component,
  INT,
  MILLISECONDS,
  NUMBER,
  nullable,
  object,
  TEXT,
  type TypeOf,
  words,
} from '../openapi/shape.ts';
import { wantedBlock } from './bridge-document.ts';
import { wrongName } from './bridges.ts';

const TYPES: readonly (NngDirection | 'mqtt')[] = ['mqtt', 'pub', 'sub', 'push', 'pull', 'pair', 'req', 'rep'];

const REQUEST = object(
  { type: words(...TYPES), 'name?': TEXT, 'document?': nullable(ANY_OBJECT), 'publish_to?': nullable(TEXT) },
  { example: { type: 'mqtt', document: { server: 'mqtt-tcp://broker.local:1883', proto_ver: 5 } } },
);

const PROBE_STEP = component(
  'ProbeStep',
  object({
    step: words('resolve', 'connect', 'tls', 'mqtt', 'subscribe', 'publish', 'sp', 'listen'),
    outcome: words('ok', 'warning', 'failed', 'skipped'),
    'about?': TEXT,
    text: TEXT,
    'ms?': NUMBER,
    'pointer?': TEXT,
    'code?': INT,
    'certificate?': object({
      subject: TEXT,
      issuer: TEXT,
      names: arrayOf(TEXT),
      valid_from: MILLISECONDS,
      valid_to: MILLISECONDS,
      fingerprint: TEXT,
    }),
  }),
);
export type ProbeStepJson = TypeOf<typeof PROBE_STEP>;

/** The bridge the body refers to, or an error response. */
function refOf({ type, name = 'test' }: JsonObject): BridgeRef | Answer {
  const known = TYPES.find((one) => one === type);
  if (known === undefined) return fail('value', `type must be one of ${TYPES.join(', ')}`, '/type');
  const wrong = wrongName(name, '/name');
  if (wrong !== null) return wrong;
  return known === 'mqtt'
    ? { kind: 'mqtt', direction: null, name: String(name) }
    : { kind: 'nng', direction: known, name: String(name) };
}

/** Field names as in the other responses. */
function stepRow({ certificate, ...step }: ProbeStep): ProbeStepJson {
  if (certificate === undefined) return { ...step };
  const { validFrom, validTo, names, ...rest } = certificate;
  return { ...step, certificate: { ...rest, names: [...names], valid_from: validFrom, valid_to: validTo } };
}

async function probe({ bridges }: ConsoleOptions, call: Call): Promise<Answer<ProbeStepJson[]>> {
  const { body } = call;
  if (!isObject(body)) return fail('value', 'the body must be an object');
  const ref = refOf(body);
  if ('status' in ref) return ref;
  const { document = null, publish_to: publishTo = null } = body;
  if (document !== null && !isObject(document)) return fail('value', 'document must be an object', '/document');
  if (publishTo !== null && (typeof publishTo !== 'string' || !isTopicName(publishTo)))
    return fail('value', 'publish_to must be a topic name', '/publish_to');
  const block = document === null ? null : { ...wantedBlock(document, true, bridges.get(ref) ?? null), enable: true };
  const result = await bridges.probe({ ref, document: block, publishTo });
  if (result.ok) return data(result.steps.map(stepRow));
  if (result.why === 'invalid')
    return refuse(result.problems.map((one) => ({ pointer: `/document${one.pointer}`, message: one.message })));
  return result.why === 'missing' ? fail('bridge') : fail('unavailable', 'too many tests at once');
}

export function probeRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('POST', '/api/v4/test_connection', {
      text: 'tests the connection of a bridge: name, connection, TLS, handshake',
      role: 'admin',
      body: REQUEST,
      data: arrayOf(PROBE_STEP),
      handle: (call) => probe(options, call),
    }),
  ];
}
