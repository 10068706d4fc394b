// REST: retained messages: list, read, clear. Called by routes.ts. Clearing publishes an empty retained message, as in
// MQTT. Source: MQTT 5.0 section 3.3.1.3 [MQTT-3.3.1-6].

import type { Message } from '../../mqtt/message.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, data, done, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  nullable,
  OPEN,
  object,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { collect, META, PAGE_QUERY, readPage } from './paging.ts';
import { outcomeAnswer } from './publish.ts';
import { payloadFields } from './text.ts';

/** Largest payload shown in a list, and for a single message, in bytes. */
const SHOWN_IN_LIST = 256;
const SHOWN_ALONE = 1024 * 1024;

const RETAINED = component(
  'Retained',
  object(
    {
      topic: TEXT,
      qos: INT,
      bytes: INT,
      'payload?': TEXT,
      'payload_base64?': TEXT,
      'cut?': FLAG,
      expires_at: nullable(MILLISECONDS),
      from_client_id: nullable(TEXT),
      from_username: nullable(TEXT),
    },
    OPEN,
  ),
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

/** `#` does not match topics that begin with $ [MQTT-4.7.2-1]; they need an explicit filter. */
async function list(options: ConsoleOptions, call: Call): Promise<Answer<RetainedJson[]>> {
  const page = readPage(call.query);
  if ('status' in page) return page;
  const filter = call.query.get('filter') ?? '#';
  const search = call.query.get('search')?.toLowerCase();
  const { rows, meta } = await collect(
    options.broker.retained(filter),
    (message) => search === undefined || message.topic.toLowerCase().includes(search),
    (message) => messageRow(options, message, SHOWN_IN_LIST),
    page,
  );
  return data(rows, { meta });
}

/** A topic is a filter that matches itself, unless it holds wildcards. */
function find({ broker }: ConsoleOptions, topic: string): Message | undefined {
  if (topic === '' || topic.includes('#') || topic.includes('+')) return undefined;
  for (const message of broker.retained(topic)) if (message.topic === topic) return message;
  return undefined;
}

function clear(options: ConsoleOptions, call: Call): Answer {
  const topic = param(call, 'topic');
  if (find(options, topic) === undefined) return fail('topic');
  const client = options.broker.attach({
    clientId: 'tidegate-http',
    username: call.caller.username,
    kind: 'api',
    bridge: null,
    trusted: true,
  });
  const outcome = client.publish(topic, new Uint8Array(0), 0, 0, 0, true);
  client.close();
  return outcomeAnswer(outcome) ?? done();
}

export function retainedRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/retained', {
      text: 'retained messages',
      role: 'viewer',
      query: [
        { name: 'filter', text: 'topic filter, # by default', type: 'string' },
        { name: 'search', text: 'part of the topic, case-insensitive', type: 'string' },
        ...PAGE_QUERY,
      ],
      data: arrayOf(RETAINED),
      meta: META,
      handle: (call) => list(options, call),
    }),
    route('GET', '/api/v4/retained/{topic}', {
      text: 'one retained message with its payload',
      role: 'viewer',
      data: RETAINED,
      handle: (call) => {
        const message = find(options, param(call, 'topic'));
        return message === undefined ? fail('topic') : data(messageRow(options, message, SHOWN_ALONE));
      },
    }),
    route('DELETE', '/api/v4/retained/{topic}', {
      text: 'clears a retained message',
      role: 'operator',
      handle: (call) => clear(options, call),
    }),
  ];
}
