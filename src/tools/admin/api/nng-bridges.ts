// REST: NNG bridges at run time (bridges.ts), by type, and rule dry runs. Documents have the keys of
// bridges.nng.<type>.<name>, plus `type` and `name`; validation is left to the schema.

import * as v from 'valibot';
import type { Properties } from '../../../core/mqtt/property.ts';
import { SAMPLE as MESSAGE_SAMPLE } from '../../../features/rules/routes.ts';
import type { JsonObject, Trial } from '../admin.ts';
import { type Answer, fail, refuse } from '../http/answer.ts';
import { route } from '../http/route.ts';
import {
  annotated,
  arrayOf,
  BASE64,
  check,
  checkedElsewhere,
  configBlock,
  FILLED,
  FLAG,
  INT,
  open,
  QOS,
  refusal,
  requiredUnless,
  type Schema,
  TEXT,
  type TypeOf,
} from '../http/schema.ts';
import { bridgeRoutes, NNG_TYPE } from './bridges.ts';
import { payloadFields } from './text.ts';

/** A message or a frame, before or after a rule. */
const SAMPLE = {
  ...MESSAGE_SAMPLE,
  frame: v.optional(TEXT),
  frame_base64: v.optional(TEXT),
  traceparent: v.optional(TEXT),
};
const TRIED = v.object({ type: NNG_TYPE, list: v.optional(v.picklist(['work', 'requests'])), rule: configBlock() });
const TRIAL = annotated(v.object({ ...TRIED.entries, ...SAMPLE }), {
  ...requiredUnless(['topic'], 'frame', 'frame_base64'),
  example: { type: 'pub', rule: { local_topic: 'a/#' }, topic: 'a/1', payload: '21' },
});
const MESSAGE = v.object({
  topic: FILLED,
  retain: v.optional(FLAG, false),
  qos: v.optional(QOS, 0),
  traceparent: v.optional(TEXT),
});

/** Where the reply to a job is published; an empty topic = nowhere. */
const WORK_RESULT = v.object({ topic: TEXT, qos: INT, retain: FLAG });
const NNG_OUTCOME = open({
  matched: FLAG,
  reason: v.optional(TEXT),
  ...SAMPLE,
  result: v.optional(WORK_RESULT),
  warnings: v.optional(arrayOf(TEXT)),
});
export type NngOutcomeJson = TypeOf<typeof NNG_OUTCOME>;

/** Bytes of a test's input: as text under `name`, or in base64 under `<name>_base64`. Absent: `fallback`. */
function inputBytes(document: JsonObject, name: string, fallback: Uint8Array | Answer): Uint8Array | Answer {
  const key = [name, `${name}_base64`].find((one) => document[one] !== undefined);
  if (key === undefined) return fallback;
  const input = check<Schema<unknown, string | Buffer>>(key === name ? TEXT : BASE64, document[key], key);
  return 'id' in input ? refusal(input) : Buffer.from(input.value);
}

/** Which members count depends on the type, so the body is checked in two steps. */
function readTrial(document: JsonObject): Trial | Answer {
  const tried = check(TRIED, document);
  if ('id' in tried) return refusal(tried);
  const { type, list, rule } = tried.value;
  if (list !== undefined && type !== 'req') return refuse([{ pointer: '/list', message: 'only a req bridge has it' }]);
  const none = new Uint8Array(0);
  // A pair has both kinds of rule; the input determines which is meant.
  if (type === 'sub' || type === 'pull' || (type === 'pair' && document.topic === undefined)) {
    const frame = inputBytes(document, 'frame', fail('missing', 'frame', '/frame'));
    if ('status' in frame) return frame;
    return { type, direction: 'sub', rule, frame, topic: '', payload: none, qos: 0, retain: false, properties: null };
  }
  const message = check(MESSAGE, document);
  if ('id' in message) return refusal(message);
  const { traceparent, ...fields } = message.value;
  const properties: Properties | null =
    traceparent === undefined ? null : { userProperties: [['traceparent', traceparent]] };
  const payload = inputBytes(document, 'payload', none);
  return 'status' in payload
    ? payload
    : { type, direction: 'pub', list, rule, frame: none, ...fields, payload, properties };
}

export const NNG_ROUTES = [
  ...bridgeRoutes('nng'),
  route('POST /nng/test', {
    text: 'shows what a rule would do',
    role: 'viewer',
    body: checkedElsewhere(TRIAL),
    reply: { data: NNG_OUTCOME },
    quiet: true,
    handle: ({ body }, { bridges }) => {
      const trial = readTrial(body);
      if ('status' in trial) return trial;
      const result = bridges.test(trial);
      if (!result.ok) return refuse(result.problems, '/rule');
      const warnings = result.warnings && [...result.warnings];
      if (!result.matched) return { data: { matched: false, reason: result.reason, warnings } };
      if (result.direction === 'pub')
        return { data: { matched: true, ...payloadFields(result.frame, 'frame'), result: result.result, warnings } };
      const { topic, qos, retain, payload, traceparent } = result;
      return {
        data: { matched: true, topic, qos, retain, ...payloadFields(payload, 'payload'), traceparent, warnings },
      };
    },
  }),
];
