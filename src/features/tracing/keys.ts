// The keys of tracing: each once, with type, default and text. Data for config/schema/schema.ts; to add a key, add a
// row here and run `make docs`.

import { isLoopback } from '../../core/base/net/networks.ts';
import { hostOf, maskUrl } from '../../core/base/net/url.ts';
import { checkService, tlsClient } from '../../gateway/config/build/values.ts';
import type { TlsClientConfig } from '../../gateway/config/listeners.ts';
import type { Position } from '../../gateway/config/problem.ts';
import { needRestart, optional, pairs } from '../../gateway/config/schema/blocks.ts';
import { type Effective, effective } from '../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../gateway/config/schema/key.ts';
import { duration, flag, int, masked, real, text } from '../../gateway/config/schema/keys.ts';
import { SECRET_HEADER, TLS_CLIENT } from '../../gateway/config/schema/listeners.ts';
import { PROXY_URL } from '../../gateway/config/schema/outbound.ts';
import type { CheckedRoot } from '../../gateway/config/schema/schema.ts';
import { ALWAYS, HTTPS, isSet } from '../../gateway/config/schema/when.ts';
import type { Sink } from '../../gateway/config/sink.ts';
import { urlHostProblem } from '../../gateway/config/values.ts';

/** All require a restart: they determine which router is used. */
const KEYS = needRestart({
  enable: flag({ default: true, text: 'Whether traces and metrics are exported.', when: ALWAYS }),
  url: masked(
    maskUrl,
    text({
      text: 'Address of the OpenTelemetry collector (OTLP over HTTP); /v1/traces and /v1/metrics are appended.',
      example: 'http://127.0.0.1:4318',
      doubt: urlHostProblem,
      when: ALWAYS,
    }),
  ),
  headers: pairs({
    secret: SECRET_HEADER,
    text: 'Headers to send to the collector.',
    example: { authorization: 'Bearer change-me' },
    when: ALWAYS,
  }),
  service_name: text({ default: 'tidegate', text: 'Name of this gateway, as service.name.', when: ALWAYS }),
  ratio: real({
    default: 0,
    max: 1,
    text: 'Share of the messages without a traceparent that are traced: 0 = none, 0.001 = one in a thousand, 1 = all.',
    when: ALWAYS,
  }),
  parents: flag({
    default: true,
    text: 'Trace messages whose traceparent has the sampled flag.',
    when: ALWAYS,
  }),
  max_rate: int({
    default: 100,
    min: 1,
    max: 100_000,
    text: 'Maximum number of messages traced per second; the others are counted and not traced.',
    when: isSet('ratio', 'parents'),
  }),
  queue: int({
    default: 2048,
    min: 1,
    max: 100_000,
    text: 'Maximum number of spans that wait for the collector; more are dropped and counted.',
    when: isSet('ratio', 'parents'),
  }),
  batch: int({
    default: 512,
    min: 1,
    max: 10_000,
    text: 'Maximum number of spans in one request.',
    when: isSet('ratio', 'parents'),
  }),
  interval: duration({
    default: '5s',
    min: 10,
    text: 'Longest time a span waits for the request to fill.',
    when: isSet('ratio', 'parents'),
  }),
  metrics_interval: duration({
    default: '60s',
    text: 'How often the metrics are exported. 0 = never.',
    when: ALWAYS,
  }),
  timeout: duration({ default: '10s', min: 1, text: 'Timeout of requests to the collector.', when: ALWAYS }),
  proxy_url: PROXY_URL,
  tls: optional(needRestart(TLS_CLIENT), {
    unknown: 'error',
    text: 'TLS settings for a collector with https://.',
    when: HTTPS,
  }),
});

export const TRACING = optional(KEYS, {
  unknown: 'error',
  text: 'Traces of individual messages and metrics for an OpenTelemetry collector. Off without this block.',
});

export type TracingConfig = Omit<NonNullable<Effective<ValueOf<typeof TRACING>>>, 'enable' | 'tls'> & {
  readonly tls: TlsClientConfig | null;
  readonly source: Position;
};

const NOT_TRACED = 'traces no messages (metrics alone: ratio = 0, parents = false)';

export function buildTracing(root: CheckedRoot, sink: Sink): TracingConfig | null {
  const { tracing } = root;
  if (tracing === null || !tracing.enable) return null;
  checkService(tracing, sink);
  const isPlain = tracing.url.startsWith('http:') && URL.canParse(tracing.url);
  if (tracing.headers.length > 0 && isPlain && !isLoopback(hostOf(new URL(tracing.url))))
    sink.doubt(tracing, 'headers', 'headers cross the network in clear; https:// is safer');
  if (root.broker.engine === 'aedes' && (tracing.ratio > 0 || tracing.parents))
    sink.refuse(tracing, 'parents', `engine = aedes ${NOT_TRACED}; engine = native can`);
  const { enable: _, ...keys } = effective(TRACING, tracing);
  return { ...keys, tls: tracing.tls === null ? null : tlsClient(tracing.tls), source: sink.at(tracing) };
}
