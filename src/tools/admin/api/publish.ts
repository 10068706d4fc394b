// REST: POST /mqtt/publish and /mqtt/publish_batch, with NanoMQ's fields. Publishes through the broker as an internal
// client; at QoS 1 and 2 the response waits for final acceptance. Source: NanoMQ 0.25 REST API, "Publish message"; MQTT
// 5.0 sections 3.3.2.1 (Topic Name) and 3.3.2.3 (properties).

import { setImmediate as nextRound } from 'node:timers/promises';
import * as v from 'valibot';
import { strictBase64 } from '../../../core/base/bytes/base64.ts';
import type { Clock } from '../../../core/base/clock.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { Broker, LocalClient } from '../../../core/broker/broker.ts';
import type { Hold } from '../../../core/mqtt/message.ts';
import { MESSAGE_PROPERTIES, unmetRequirement } from '../../../core/mqtt/message-property.ts';
import { failureText, type PublishOutcome } from '../../../core/mqtt/outcome.ts';
import { type Properties, type PropertyRow, spelled } from '../../../core/mqtt/property.ts';
import type { ConsoleOptions, Json, JsonObject } from '../admin.ts';
import { type Answer, done, type ErrorId, type FailureJson, fail, isObject } from '../http/answer.ts';
import { type Caller, route } from '../http/route.ts';
import {
  ANY,
  ANY_OBJECT,
  annotated,
  arrayOf,
  check,
  commaList,
  component,
  describedAs,
  FILLED,
  FLAG,
  given,
  INT,
  open,
  pointerTo,
  QOS,
  refusal,
  requiredUnless,
  TEXT,
  TOPIC_NAME,
  type TypeOf,
} from '../http/schema.ts';

/** The client id that subscribers' ACL and logs see when the call names none. */
const CLIENT_ID = 'tidegate-http';
/** Maximum topics per call, and calls per batch. */
const MAX_TOPICS = 1000;
const MAX_BATCH = 1000;
/** A batch lets others use the event loop after this long. */
const SLICE_MS = 4;
/** How long to wait for a slow bridge or disk before reporting the outcome as unknown. */
const ACCEPT_MS = 10_000;

const coding = (description: string) =>
  v.optional(annotated(v.picklist(['plain', 'base64']), { description }), 'plain');
const FIELDS = v.strictObject({
  topic: v.optional(TOPIC_NAME),
  topics: v.optional(commaList(TOPIC_NAME, MAX_TOPICS)),
  payload: TEXT,
  encoding: coding('base64 puts base64 on: subscribers get the payload encoded'),
  decoding: coding('base64 takes base64 off: subscribers get the decoded bytes, and `encoding` is ignored'),
  clientid: v.optional(v.pipe(FILLED, v.maxLength(65_535, 'at most 65535 characters')), CLIENT_ID),
  qos: v.optional(QOS, 0),
  retain: v.optional(v.union([FLAG, v.picklist([0, 1])], 'true or false'), false),
  properties: v.optional(v.nullable(ANY_OBJECT)),
});
const TO_ONE_TOPIC = v.required(FIELDS, ['topic']);
const PUBLISH = component(
  'Publish',
  annotated(given(v.lazy((body) => (isObject(body) && body.topics === undefined ? TO_ONE_TOPIC : FIELDS))), {
    ...requiredUnless(['topic'], 'topics'),
    example: { topic: 'plant/1', payload: '21.5', qos: 1 },
  }),
);
type PublishRequest = TypeOf<typeof PUBLISH>;

const BATCH_RESULT = open({ topic: TEXT, code: INT });

/** An internal client that acts for a caller. */
export function apiClient(
  broker: Broker,
  { username }: Caller,
  more?: Partial<Parameters<Broker['attach']>[0]>,
): LocalClient {
  return broker.attach({ clientId: CLIENT_ID, username, kind: 'api', bridge: null, trusted: true, ...more });
}

function payloadOf({ payload, encoding, decoding }: PublishRequest): Uint8Array | null {
  if (decoding === 'base64') return strictBase64(payload);
  const bytes = Buffer.from(payload);
  return encoding === 'base64' ? Buffer.from(bytes.toString('base64')) : bytes;
}

/** NanoMQ's own example has a number as a user property. One that JSON may have rounded stays an error. */
function asText(value: Json): Json {
  const isExact = typeof value === 'number' && Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  return isExact || typeof value === 'boolean' ? String(value) : value;
}

/** JSON has text for binary data and an object for user properties. */
function fromJson({ type }: PropertyRow, value: Json): unknown {
  if (type === 'pair') return isObject(value) ? Object.entries(value).map(([name, one]) => [name, asText(one)]) : null;
  return type === 'binary' && typeof value === 'string' ? Buffer.from(value) : value;
}

function readProperties(value: JsonObject): Properties | Answer {
  const found: Properties = {};
  for (const [key, entry] of Object.entries(value)) {
    const at = pointerTo('properties', key);
    // NanoMQ lists it, but a publisher cannot send one [MQTT-3.3.4-6]; receivers get their subscription's.
    if (key === 'subscription_identifier') continue;
    const row = MESSAGE_PROPERTIES.find((one) => spelled(one.key, '_') === key);
    if (row === undefined) return fail('value', `unknown property ${key}`, at);
    const decoded = fromJson(row, entry);
    const requirement = unmetRequirement(row, decoded);
    if (requirement !== null) return fail('value', `${key} must be ${requirement}`, at);
    Object.assign(found, { [row.key]: decoded });
  }
  return found;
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
export function outcomeAnswer(outcome: PublishOutcome): Answer<'denied'> | null {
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
  { broker, clock }: ConsoleOptions,
  request: PublishRequest,
  caller: Caller,
): Promise<Answer<'denied'> | null> {
  const { qos, retain } = request;
  const topics = [request.topic ?? [], request.topics ?? []].flat();
  if (topics.length > MAX_TOPICS) return fail('value', `more than ${MAX_TOPICS} topics`, '/topics');
  if (topics.some((topic) => topic.startsWith('$SYS/')))
    return fail('denied', 'topics below $SYS belong to the gateway', '/topic');
  const payload = payloadOf(request);
  if (payload === null) return fail('value', 'payload must be base64', '/payload');
  const properties = request.properties ? readProperties(request.properties) : null;
  if (properties !== null && 'status' in properties) return properties;
  const client = apiClient(broker, caller, { clientId: request.clientid, recourse: 'tells' });
  const holds: Hold[] = [];
  let failure: Answer<'denied'> | null = null;
  try {
    for (const topic of topics) {
      const outcome = client.publish(topic, payload, 0, payload.length, qos, Boolean(retain), properties);
      failure ??= outcomeAnswer(outcome);
      if (outcome.kind === 'accepted' && outcome.hold !== null && qos > 0) holds.push(outcome.hold);
    }
  } finally {
    client.close();
  }
  for (const reasonCode of await Promise.all(holds.map((hold) => settled(hold, clock)))) {
    if (reasonCode === null) failure ??= fail('unavailable', PHRASES.publishWaits);
    else if (reasonCode >= 0x80) failure ??= fail('unavailable', `refused with reason code ${reasonCode}`);
  }
  return failure;
}

/** `topics` is one text, so a pointer ends there. */
function inRequest(pointer: string): string {
  return pointer.replace(/^\/topics\/\d+$/, '/topics');
}

export const PUBLISH_ROUTES = [
  route('POST /mqtt/publish', {
    text: 'publishes a message to one or more topics',
    role: 'operator',
    body: PUBLISH,
    pointer: inRequest,
    errors: ['denied'],
    handle: async ({ body, caller }, parts) => (await publish(parts, body, caller)) ?? done(),
  }),
  route('POST /mqtt/publish_batch', {
    text: 'publishes many messages',
    role: 'operator',
    // One code for each entry, in order; the call itself succeeds.
    body: v.pipe(v.array(v.pipe(ANY, describedAs(PUBLISH))), v.maxLength(MAX_BATCH, `at most ${MAX_BATCH} messages`)),
    reply: { data: arrayOf(BATCH_RESULT) },
    handle: async ({ body, caller }, parts) => {
      const { clock } = parts;
      const data: TypeOf<typeof BATCH_RESULT>[] = [];
      let beganMs = clock.mono();
      for (const [index, entry] of body.entries()) {
        if (clock.mono() - beganMs > SLICE_MS) {
          await nextRound();
          beganMs = clock.mono();
        }
        const request = check(PUBLISH, entry);
        const failure = 'id' in request ? refusal(request) : await publish(parts, request.value, caller);
        const topic = isObject(entry) && typeof entry.topic === 'string' ? entry.topic : '';
        data.push(failure === null ? { topic, code: 0 } : { topic, ...failureFields(failure, index) });
      }
      return { data };
    },
  }),
];

function failureFields(failure: Answer<ErrorId>, index: number): FailureJson {
  const fields: FailureJson = JSON.parse(String(failure.body));
  return { ...fields, pointer: `/${index}${inRequest(fields.pointer)}` };
}
