// REST: tests a bridge's connection, before or after it is added. Admins only: the gateway connects to the address in
// the document, as it would for a real bridge.

import * as v from 'valibot';
import { PHRASES } from '../../core/base/text/phrases.ts';
import type { BridgeRef, ProbeStep } from '../../tools/admin/admin.ts';
import { wantedBlock } from '../../tools/admin/api/bridge-document.ts';
import { NAME, NNG_TYPE } from '../../tools/admin/api/bridges.ts';
import { CERTIFICATE_FACTS } from '../../tools/admin/api/inspect.ts';
import { fail, refuse } from '../../tools/admin/http/answer.ts';
import { route } from '../../tools/admin/http/route.ts';
import {
  annotated,
  arrayOf,
  component,
  configBlock,
  given,
  INT,
  NUMBER,
  TEXT,
  TOPIC_NAME,
  type TypeOf,
} from '../../tools/admin/http/schema.ts';

const REQUEST = annotated(
  given(
    v.object({
      type: v.picklist(['mqtt', ...NNG_TYPE.options]),
      name: v.optional(NAME, 'test'),
      document: v.optional(v.nullable(configBlock()), null),
      publish_to: v.optional(v.nullable(TOPIC_NAME), null),
    }),
  ),
  { example: { type: 'mqtt', document: { server: 'mqtt-tcp://broker.local:1883', proto_ver: 5 } } },
);

const PROBE_STEP = component(
  'ProbeStep',
  v.object({
    step: v.picklist(['resolve', 'connect', 'tls', 'mqtt', 'rate', 'subscribe', 'publish', 'sp', 'listen']),
    outcome: v.picklist(['ok', 'warning', 'failed', 'skipped']),
    about: v.optional(TEXT),
    text: TEXT,
    ms: v.optional(NUMBER),
    pointer: v.optional(TEXT),
    code: v.optional(INT),
    certificate: v.optional(CERTIFICATE_FACTS),
  }),
);
export type ProbeStepJson = TypeOf<typeof PROBE_STEP>;

/** Field names as in the other responses. */
function stepRow({ certificate, spared: _, ...step }: ProbeStep): ProbeStepJson {
  if (certificate === undefined) return { ...step };
  const { validFrom, validTo, names, ...rest } = certificate;
  return { ...step, certificate: { ...rest, names: [...names], valid_from: validFrom, valid_to: validTo } };
}

export const PROBE_ROUTES = [
  route('POST /test_connection', {
    text: "tests a bridge's connection; with `publish_to` or edited settings, the remote may disconnect it",
    role: 'admin',
    body: REQUEST,
    reply: { data: arrayOf(PROBE_STEP) },
    errors: ['bridge'],
    handle: async ({ body: { type, name, document, publish_to: publishTo } }, { bridges }) => {
      const ref: BridgeRef =
        type === 'mqtt' ? { kind: type, direction: null, name } : { kind: 'nng', direction: type, name };
      const block = document && { ...wantedBlock(document, true, bridges.get(ref) ?? null), enable: true };
      const result = await bridges.probe({ ref, document: block, publishTo });
      if (result.ok) return { data: result.steps.map(stepRow) };
      if (result.why === 'invalid') return refuse(result.problems, '/document');
      return result.why === 'missing' ? fail('bridge') : fail('unavailable', PHRASES.tooManyTests);
    },
  }),
];
