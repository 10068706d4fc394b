// The keys of webhook and webhooks, with type, default and description. To add a key, add a row here and its code name
// to WebhookSettings of webhook.ts, then run `make docs`. Keys shared with NanoMQ keep its names, units and meanings;
// those this gateway does not need are `ignored`.
import { maskPath, maskUrl } from '../../core/base/net/url.ts';
import { checkService, tlsClient } from '../../gateway/config/build/values.ts';
import type { TlsClientConfig } from '../../gateway/config/listeners.ts';
import type { Position } from '../../gateway/config/problem.ts';
import { block, ignored, list, named, optional, pairs } from '../../gateway/config/schema/blocks.ts';
import { type Effective, effective } from '../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../gateway/config/schema/key.ts';
import { duration, flag, int, masked, parseFlag, text, word } from '../../gateway/config/schema/keys.ts';
import { SECRET_HEADER, TLS_CLIENT } from '../../gateway/config/schema/listeners.ts';
import { PROXY_URL } from '../../gateway/config/schema/outbound.ts';
import { QUEUE } from '../../gateway/config/schema/queue.ts';
import type { CheckedRoot } from '../../gateway/config/schema/schema.ts';
import { ALWAYS, anyOf, HTTPS, is, isNot, where } from '../../gateway/config/schema/when.ts';
import type { Sink } from '../../gateway/config/sink.ts';
import { checkTopicFilter, urlHostProblem } from '../../gateway/config/values.ts';

/** NanoMQ, too, accepts more names than it sends. */
const SENT: readonly string[] = [
  'on_client_connack',
  'on_client_connected',
  'on_client_disconnected',
  'on_message_publish',
];
const IS_SENT = where<string>('event', `here: only ${SENT.join(', ')} are sent`, (event) => SENT.includes(event));
const HAS_PAYLOADS = anyOf('without the event on_message_publish', [
  where<readonly { readonly event: string }[]>('events', '', (events) =>
    events.some(({ event }) => event === 'on_message_publish'),
  ),
  where<ReadonlyMap<string, { readonly to_webhook: boolean | string }>>('rules.named', '', (rules) =>
    [...rules.values()].some((rule) => rule.to_webhook === true),
  ),
]);

const EVENT = block(
  {
    event: word(
      [
        'on_client_connect',
        'on_client_connack',
        'on_client_connected',
        'on_client_disconnected',
        'on_client_subscribe',
        'on_client_unsubscribe',
        'on_session_subscribed',
        'on_session_unsubscribed',
        'on_session_terminated',
        'on_message_publish',
        'on_message_delivered',
        'on_message_acked',
      ],
      { text: 'Event to report.', example: 'on_message_publish', when: IS_SENT },
    ),
    topic: text({
      default: null,
      text: 'For on_message_publish: topic filter of the messages.',
      check: checkTopicFilter,
      example: 'a/#',
      when: is('event', 'on_message_publish'),
    }),
  },
  { unknown: 'warn', text: 'One event.' },
);

const TLS = optional(TLS_CLIENT, { unknown: 'error', text: 'TLS settings for https:// URLs.', when: HTTPS });

export const WEBHOOK = optional(
  {
    enable: flag({ default: true, text: 'Whether events are sent.', when: ALWAYS }),
    url: masked(
      maskUrl,
      text({
        text: 'URL that receives the events as POST requests.',
        example: 'http://127.0.0.1:8080/events',
        doubt: urlHostProblem,
        when: ALWAYS,
      }),
    ),
    headers: pairs({
      secret: SECRET_HEADER,
      text: 'Headers to send.',
      example: { 'content-type': 'application/json' },
      when: ALWAYS,
    }),
    body: block(
      {
        encoding: word(['plain', 'base64', 'base62'], {
          default: 'plain',
          text: 'Encoding of payloads.',
          when: HAS_PAYLOADS,
        }),
      },
      { unknown: 'warn', text: 'Format of the request body.' },
    ),
    pool_size: int({ default: 32, min: 1, max: 1024, text: 'Maximum number of concurrent requests.', when: ALWAYS }),
    cancel_timeout: duration({ default: '5s', unit: 'ms', text: 'Time allowed for an answer.', when: ALWAYS }),
    batch: block(
      {
        size: int({
          default: 1,
          min: 1,
          max: 1000,
          text:
            'Maximum number of events in one request. ' +
            '1 = one event per request, as NanoMQ sends them; more = always a JSON array of events.',
          when: ALWAYS,
        }),
        interval: duration({
          default: '100ms',
          unit: 'ms',
          text: 'Longest time an event waits for the request to fill.',
          when: isNot('size', 1),
        }),
      },
      { unknown: 'error', text: 'Sending several events in one request.' },
    ),
    events: list(EVENT, { text: 'Events to send.' }),
    queue: QUEUE,
    proxy_url: PROXY_URL,
    tls: TLS,
    ssl: ignored('NanoMQ reads these and does not use them; use the block tls', 'block'),
  },
  { unknown: 'warn', text: 'Events sent to an HTTP service. Off without this block.' },
);

const NAMED_WEBHOOK = block(
  {
    enable: flag({ default: true, text: 'Whether messages are sent. If not, new ones are dropped.', when: ALWAYS }),
    url: masked(
      (url) => maskPath(maskUrl(url)),
      text({
        text: 'URL that receives each result as a POST request. Its path and its query are never shown.',
        example: 'https://chat.example.com/hooks/change-me',
        doubt: urlHostProblem,
        when: ALWAYS,
      }),
    ),
    headers: pairs({
      secret: true,
      text: 'Headers to send. Without content-type, the type is JSON or plain text, as the result is.',
      example: { authorization: 'Bearer change-me' },
      when: ALWAYS,
    }),
    timeout: duration({
      default: '10s',
      min: 1,
      text: 'Time allowed for an answer. After it the message is sent again.',
      when: ALWAYS,
    }),
    queue: QUEUE,
    proxy_url: PROXY_URL,
    tls: TLS,
  },
  { unknown: 'error', text: 'An HTTP service, such as a chat, that gets the results of rules as they are.' },
);

export const WEBHOOKS = named(NAMED_WEBHOOK, {
  text: 'HTTP services to which rules send with to_webhook = NAME.',
  example: 'chat',
});

export type NamedWebhookConfig = Omit<Effective<ValueOf<typeof NAMED_WEBHOOK>>, 'enable' | 'tls'> &
  Pick<WebhookConfig, 'tls' | 'source'> & { readonly name: string };

export type WebhookConfig = Omit<NonNullable<Effective<ValueOf<typeof WEBHOOK>>>, 'enable' | 'tls'> & {
  /** null = system CAs, no client certificate. */
  readonly tls: TlsClientConfig | null;
  readonly source: Position;
};

export function buildWebhook(root: CheckedRoot, sink: Sink): WebhookConfig | null {
  const { webhook } = root;
  if (webhook === null || !webhook.enable) return null;
  checkService(webhook, sink);
  const own = effective(WEBHOOK, webhook);
  return { ...own, tls: webhook.tls === null ? null : tlsClient(webhook.tls), source: sink.at(webhook) };
}

/** Only the enabled ones. */
export function buildNamedWebhooks(root: CheckedRoot, sink: Sink): NamedWebhookConfig[] {
  return [...root.webhooks].flatMap(([name, block]) => {
    const source = sink.at(block);
    if (!/^\w[\w.-]{0,63}$/.test(name) || parseFlag(name) !== undefined)
      sink.problem(
        source,
        `webhooks.${name}`,
        'a name has up to 64 letters, digits, _ . or -, and is not true or false',
      );
    if (!block.enable) return [];
    checkService(block, sink);
    for (const [header, value] of block.headers)
      if (!/^[\w!#$%&'*+.^`|~-]+$/.test(header) || !/^[\t\x20-\x7e]*$/.test(value))
        sink.refuse(block, 'headers', `${JSON.stringify(header)} cannot be sent; a header takes only printable ASCII`);
    return { ...effective(NAMED_WEBHOOK, block), name, tls: block.tls === null ? null : tlsClient(block.tls), source };
  });
}
