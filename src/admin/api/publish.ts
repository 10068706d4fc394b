// REST: POST /mqtt/publish and /mqtt/publish_batch, with NanoMQ's fields. Called by routes.ts. Publishes through the
// broker as an internal client; at QoS 1 and 2 the response waits for final acceptance. Source: NanoMQ 0.25 REST API,
// "Publish message"; MQTT 5.0 sections 3.3.2.1 (Topic Name) and 3.3.2.3 (properties).

import { setImmediate as nextRound } from 'node:timers/promises';
import { strictBase64 } from '../../base/base64.ts';
import type { Clock } from '../../base/clock.ts';
import type { Broker } from '../../broker/broker.ts';
import type { Hold } from '../../mqtt/message.ts';
import { MESSAGE_PROPERTIES, unmetRequirement } from '../../mqtt/message-property.ts';
import { failureText, type PublishOutcome } from '../../mqtt/outcome.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { type Properties, type PropertyRow, spelled } from '../../mqtt/property.ts';
import type { ConsoleOptions, Json, JsonObject } from '../admin.ts';
import { type Answer, data, done, type FailureJson, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import { ANY_OBJECT, arrayOf, component, FLAG, INT, OPEN, object, TEXT, type TypeOf, words } from '../openapi/shape.ts';

/** The client id that subscribers' ACL and logs see when the call names none. */
const CLIENT_ID = 'tidegate-http';
/** Maximum topics per call, and calls per batch. */
const MAX_TOPICS = 1000;
const MAX_BATCH = 1000;
/** A batch lets others use the event loop after this long. */
const SLICE_MS = 4;
/** Bytes of a Topic Name [MQTT-4.7.3-3]. */
const MAX_TOPIC_BYTES = 65535;
/** How long to wait for a slow bridge or disk before reporting the outcome as unknown. */
const ACCEPT_MS = 10_000;

const PUBLISH = component(
  'Publish',
  object(
    {
      'topic?': TEXT,
      'topics?': TEXT,
      payload: TEXT,
      'encoding?': words('plain', 'base64'),
      'decoding?': words('plain', 'base64'),
      'clientid?': TEXT,
      'qos?': INT,
      'retain?': FLAG,
      'properties?': ANY_OBJECT,
    },
    { ...OPEN, example: { topic: 'plant/1', payload: '21.5', qos: 1 } },
  ),
);

const BATCH_RESULT = object({ topic: TEXT, code: INT }, OPEN);
type BatchResult = TypeOf<typeof BATCH_RESULT>;

interface PublishRequest {
  readonly topics: readonly string[];
  readonly payload: Uint8Array;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly clientId: string;
  readonly properties: Properties | null;
}

type Read<T> = { readonly value: T } | { readonly problem: Answer };
function bad(detail: string, pointer: string): { readonly problem: Answer } {
  return { problem: fail('value', detail, pointer) };
}

function topicProblem(topic: string): string | null {
  if (topic === '') return 'topic is empty';
  if (topic.includes('\0')) return 'topic holds U+0000';
  if (topic.includes('#') || topic.includes('+')) return 'topic contains a wildcard';
  if (Buffer.byteLength(topic) > MAX_TOPIC_BYTES) return 'topic is longer than 65535 bytes';
  return null;
}

function readTopics(document: JsonObject): Read<string[]> {
  const { topic, topics } = document;
  if (topic === undefined && topics === undefined) return { problem: fail('missing', 'topic', '/topic') };
  const found: string[] = [];
  if (topic !== undefined) {
    if (typeof topic !== 'string') return bad('topic must be text', '/topic');
    found.push(topic);
  }
  if (topics !== undefined) {
    if (typeof topics !== 'string') return bad('topics must be text: comma-separated names', '/topics');
    found.push(...topics.split(',', MAX_TOPICS + 1));
  }
  if (found.length > MAX_TOPICS) return bad(`more than ${MAX_TOPICS} topics`, '/topics');
  for (const name of found) {
    const problem = topicProblem(name);
    if (problem !== null) return bad(problem, topic === undefined ? '/topics' : '/topic');
    if (name.startsWith('$SYS/'))
      return { problem: fail('denied', 'topics below $SYS belong to the gateway', '/topic') };
  }
  return { value: found };
}

function readPayload(document: JsonObject): Read<Uint8Array> {
  const { payload, encoding = 'plain', decoding = 'plain' } = document;
  if (payload === undefined) return { problem: fail('missing', 'payload', '/payload') };
  if (typeof payload !== 'string') return bad('payload must be text', '/payload');
  if (encoding !== 'plain' && encoding !== 'base64') return bad('encoding must be plain or base64', '/encoding');
  if (decoding !== 'plain' && decoding !== 'base64') return bad('decoding must be plain or base64', '/decoding');
  if (decoding === 'base64') {
    const bytes = strictBase64(payload);
    return bytes === null ? bad('payload is not base64', '/payload') : { value: bytes };
  }
  const bytes = Buffer.from(payload);
  return { value: encoding === 'base64' ? Buffer.from(bytes.toString('base64')) : bytes };
}

/** JSON has text for binary data and an object for user properties. */
function fromJson({ type }: PropertyRow, value: Json): unknown {
  if (type === 'pair') return isObject(value) ? Object.entries(value) : null;
  return type === 'binary' && typeof value === 'string' ? Buffer.from(value) : value;
}

function readProperties(value: Json | undefined): Read<Properties | null> {
  if (value === undefined || value === null) return { value: null };
  if (!isObject(value)) return bad('properties must be an object', '/properties');
  const found: Properties = {};
  for (const [key, entry] of Object.entries(value)) {
    const at = `/properties/${key.replaceAll('~', '~0').replaceAll('/', '~1')}`;
    // NanoMQ lists it, but a publisher cannot send one [MQTT-3.3.4-6]; receivers get their subscription's.
    if (key === 'subscription_identifier') continue;
    const row = MESSAGE_PROPERTIES.find((one) => spelled(one.key, '_') === key);
    if (row === undefined) return bad(`unknown property ${key}`, at);
    const decoded = fromJson(row, entry);
    const requirement = unmetRequirement(row, decoded);
    if (requirement !== null) return bad(`${key} must be ${requirement}`, at);
    Object.assign(found, { [row.key]: decoded });
  }
  return { value: found };
}

const KEYS = new Set(['topic', 'topics', 'payload', 'qos', 'retain', 'clientid', 'encoding', 'decoding', 'properties']);

function readRequest(document: Json): Read<PublishRequest> {
  if (!isObject(document)) return bad('the body must be an object', '');
  for (const key of Object.keys(document)) if (!KEYS.has(key)) return bad(`unknown key ${key}`, `/${key}`);
  const topics = readTopics(document);
  if ('problem' in topics) return topics;
  const payload = readPayload(document);
  if ('problem' in payload) return payload;
  const { qos = 0, retain = false, clientid = CLIENT_ID } = document;
  if (qos !== 0 && qos !== 1 && qos !== 2) return bad('qos must be 0, 1 or 2', '/qos');
  if (typeof retain !== 'boolean' && retain !== 0 && retain !== 1)
    return bad('retain must be true or false', '/retain');
  if (typeof clientid !== 'string' || clientid === '' || clientid.length > MAX_TOPIC_BYTES) {
    return bad('clientid must be text', '/clientid');
  }
  const properties = readProperties(document.properties);
  if ('problem' in properties) return properties;
  return {
    value: {
      topics: topics.value,
      payload: payload.value,
      qos,
      retain: retain === true || retain === 1,
      clientId: clientid,
      properties: properties.value,
    },
  };
}

/** Waits for a hold; null when it takes longer than ACCEPT_MS. */
function settled(hold: Hold, clock: Clock): Promise<number | null> {
  return new Promise((resolve) => {
    const timer = clock.after(ACCEPT_MS, () => resolve(null));
    hold.whenDone((reasonCode) => {
      timer.cancel();
      resolve(reasonCode);
    });
  });
}

/** The answer to a failed publish; null if the caller is to see a success. */
export function outcomeAnswer(outcome: PublishOutcome): Answer | null {
  if (outcome.kind === 'accepted' || outcome.reasonCode === 0) return null;
  if (outcome.kind === 'later') return fail('unavailable', failureText(outcome));
  switch (outcome.reason) {
    case 'denied':
      return fail('denied', 'publish');
    case 'invalid-topic':
      return fail('value', 'topic is not a Topic Name', '/topic');
    case 'payload-check':
    case 'payload-too-large':
      return fail('value', failureText(outcome), '/payload');
    case 'retain-unavailable':
    case 'retained-full':
      return fail('value', failureText(outcome), '/retain');
    default:
      return fail('value', failureText(outcome), '/topic');
  }
}

/** Publishes to each topic of the request; null when all were accepted. */
async function publish(
  broker: Broker,
  clock: Clock,
  request: PublishRequest,
  username: string,
): Promise<Answer | null> {
  const { clientId, payload } = request;
  const client = broker.attach({ clientId, username, kind: 'api', bridge: null, trusted: true, recourse: 'tells' });
  const holds: Hold[] = [];
  let failure: Answer | null = null;
  try {
    for (const topic of request.topics) {
      const { qos, retain, properties } = request;
      const outcome = client.publish(topic, payload, 0, payload.length, qos, retain, properties);
      failure ??= outcomeAnswer(outcome);
      if (outcome.kind === 'accepted' && outcome.hold !== null && qos > 0) holds.push(outcome.hold);
    }
  } finally {
    client.close();
  }
  for (const reasonCode of await Promise.all(holds.map((hold) => settled(hold, clock)))) {
    if (reasonCode === null)
      failure ??= fail('unavailable', 'the message is not safe yet: a bridge or the disk is slow');
    else if (reasonCode >= 0x80) failure ??= fail('unavailable', `refused with reason code ${reasonCode}`);
  }
  return failure;
}

async function publishOne({ broker, clock }: ConsoleOptions, call: Call): Promise<Answer> {
  const request = readRequest(call.body);
  if ('problem' in request) return request.problem;
  return (await publish(broker, clock, request.value, call.caller.username)) ?? done();
}

/** One code for each entry, in order; the call itself succeeds. */
async function publishBatch({ broker, clock }: ConsoleOptions, call: Call): Promise<Answer<BatchResult[]>> {
  if (!Array.isArray(call.body)) return fail('value', 'the body must be an array');
  const entries: readonly Json[] = call.body;
  if (entries.length > MAX_BATCH) return fail('value', `more than ${MAX_BATCH} messages`);
  const results: BatchResult[] = [];
  let beganMs = clock.mono();
  for (const [index, entry] of entries.entries()) {
    if (clock.mono() - beganMs > SLICE_MS) {
      await nextRound();
      beganMs = clock.mono();
    }
    const request = readRequest(entry);
    const failure =
      'problem' in request ? request.problem : await publish(broker, clock, request.value, call.caller.username);
    const topic = isObject(entry) && typeof entry.topic === 'string' ? entry.topic : '';
    results.push(failure === null ? { topic, code: 0 } : { topic, ...failureFields(failure, index) });
  }
  return data(results);
}

function failureFields(failure: Answer, index: number): FailureJson {
  const { code, message, pointer }: FailureJson = JSON.parse(String(failure.body));
  return { code, message, pointer: `/${index}${pointer}` };
}

export function publishRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('POST', '/api/v4/mqtt/publish', {
      text: 'publishes a message to one or more topics',
      role: 'operator',
      body: PUBLISH,
      handle: (call) => publishOne(options, call),
    }),
    route('POST', '/api/v4/mqtt/publish_batch', {
      text: 'publishes many messages',
      role: 'operator',
      body: arrayOf(PUBLISH),
      data: arrayOf(BATCH_RESULT),
      handle: (call) => publishBatch(options, call),
    }),
  ];
}
