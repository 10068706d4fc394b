// REST: retained messages: list, read, clear. Clearing publishes an empty retained message, as in MQTT. Source: MQTT
// 5.0 section 3.3.1.3 [MQTT-3.3.1-6].

import * as v from 'valibot';
import type { Message } from '../../../core/mqtt/message.ts';
import { isTopicName } from '../../../core/mqtt/topic.ts';
import type { ConsoleOptions } from '../admin.ts';
import { done, fail } from '../http/answer.ts';
import { type RawCall, type RouteParts, route } from '../http/route.ts';
import { component, FLAG, INT, MILLISECONDS, open, parameter, TEXT, type TypeOf } from '../http/schema.ts';
import { collect, PAGE_QUERY, paged, searchIn } from './paging.ts';
import { apiClient, outcomeAnswer } from './publish.ts';
import { payloadFields } from './text.ts';

/** Largest payload shown in a list, and for a single message, in bytes. */
const SHOWN_IN_LIST = 256;
const SHOWN_ALONE = 1024 * 1024;

const RETAINED = component(
  'Retained',
  open({
    topic: TEXT,
    qos: INT,
    bytes: INT,
    payload: v.optional(TEXT),
    payload_base64: v.optional(TEXT),
    cut: v.optional(FLAG),
    expires_at: v.nullable(MILLISECONDS),
    from_client_id: v.nullable(TEXT),
    from_username: v.nullable(TEXT),
  }),
);
export type RetainedJson = TypeOf<typeof RETAINED>;

function messageRow({ clock }: ConsoleOptions, message: Message, shown: number): RetainedJson {
  const { payload } = message;
  return {
    topic: message.topic,
    qos: message.qos,
    bytes: payload.length,
    ...(payload.length <= shown ? payloadFields(payload, 'payload') : { cut: true }),
    expires_at: message.expiresAt === 0 ? null : clock.now() + message.expiresAt - clock.steady(),
    from_client_id: message.origin.clientId,
    from_username: message.origin.username,
  };
}

const OF_TOPIC = {
  errors: ['topic'],
  // A topic is a filter that matches itself, unless it holds wildcards.
  find: ({ broker }: RouteParts, { params: { topic } }: RawCall) => {
    if (isTopicName(topic)) for (const message of broker.retained(topic)) if (message.topic === topic) return message;
    return fail('topic');
  },
} as const;

export const RETAINED_ROUTES = [
  route('GET /retained', {
    text: 'retained messages',
    role: 'viewer',
    // `#` does not match topics that begin with $ [MQTT-4.7.2-1]; they need an explicit filter.
    query: { filter: parameter('topic filter', TEXT, '#'), search: searchIn('the topic'), ...PAGE_QUERY },
    reply: paged(RETAINED),
    handle: ({ query }, parts) =>
      collect(
        parts.broker.retained(query.filter),
        ({ topic }) => query.search(topic),
        (message) => messageRow(parts, message, SHOWN_IN_LIST),
        query,
      ),
  }),
  route('GET /retained/{topic}', {
    text: 'one retained message with its payload',
    role: 'viewer',
    ...OF_TOPIC,
    reply: { data: RETAINED },
    handle: ({ found }, parts) => ({ data: messageRow(parts, found, SHOWN_ALONE) }),
  }),
  route('DELETE /retained/{topic}', {
    text: 'clears a retained message',
    role: 'operator',
    ...OF_TOPIC,
    errors: ['topic', 'denied'],
    handle: ({ params, caller }, { broker }) => {
      const client = apiClient(broker, caller);
      const outcome = client.publish(params.topic, new Uint8Array(0), 0, 0, 0, true);
      client.close();
      return outcomeAnswer(outcome) ?? done();
    },
  }),
];
