// REST: published messages as server-sent events. Streams expire, so that rights are rechecked.
import { FilterReceiver } from '../../../core/mqtt/filter-receiver.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import { writeProperties } from '../../../core/mqtt/message-json.ts';
import { fail } from '../http/answer.ts';
import { eventStream, type StreamLimits } from '../http/event-stream.ts';
import { route } from '../http/route.ts';
import { commaList, FLAG, parameter, TOPIC_FILTER } from '../http/schema.ts';
import { apiClient } from './publish.ts';
import { payloadStart } from './text.ts';

/** More messages a second would be unreadable, and each costs about 10 us. */
const LIMITS: StreamLimits = { kind: 'messages', streams: 16, rate: 200 };
const MAX_FILTERS = 32;
/** Bytes of a payload that are shown. */
const MAX_PAYLOAD = 16 * 1024;
/** After this the page reopens the stream, with its user's current rights. */
const LIFE_MS = 10 * 60_000;

/** The data of a `message` event. */
export interface LiveMessage {
  readonly time: number;
  readonly topic: string;
  readonly qos: number;
  readonly retain: boolean;
  readonly from: string;
  readonly bridge: string | null;
  readonly content_type: string | null;
  readonly properties: Readonly<Record<string, unknown>>;
  readonly bytes: number;
  readonly cut?: boolean;
  readonly payload?: string;
  readonly payload_base64: string;
}

function liveMessage(publication: Publication, time: number): LiveMessage {
  const { origin, buffer } = publication;
  return {
    time,
    topic: publication.topic,
    qos: publication.qos,
    retain: publication.retain,
    from: origin.clientId,
    bridge: origin.bridge,
    content_type: publication.properties?.contentType ?? null,
    properties: writeProperties(publication.properties),
    ...payloadStart(buffer.subarray(publication.payloadStart, publication.payloadEnd), MAX_PAYLOAD),
  };
}

export const MESSAGE_ROUTES = [
  route('GET /mqtt/messages', {
    text: 'server-sent messages of topic filters, live',
    role: 'operator',
    query: {
      topic: parameter('one topic filter', TOPIC_FILTER),
      topics: parameter(`comma-separated topic filters, at most ${MAX_FILTERS}`, commaList(TOPIC_FILTER, MAX_FILTERS)),
      retained: parameter('the retained messages come first', FLAG, false),
    },
    produces: 'text/event-stream',
    errors: ['readers'],
    handle: ({ query: { topic, topics = [], retained }, caller }, parts) => {
      const filters = topic === undefined ? topics : [topic, ...topics];
      if (filters.length === 0) return fail('missing', 'the query parameter topic');
      if (filters.length > MAX_FILTERS) return fail('query', `more than ${MAX_FILTERS} topic filters`);
      return eventStream(parts, LIMITS, (stream) => {
        const client = apiClient(parts.broker, caller);
        let id = 0;
        const receive = (publication: Publication): void => {
          if (stream.hasRoom()) stream.take('message', liveMessage(publication, parts.clock.now()), `id: ${++id}\n`);
        };
        stream.send('open', {}, 'retry: 2000\n');
        stream.endAfter(LIFE_MS);
        for (const [i, topicFilter] of filters.entries()) {
          const receiver = new FilterReceiver(receive, filters.slice(0, i));
          client.subscribe({ topicFilter, qos: 0, receiver, retainHandling: retained ? 0 : 2 });
        }
        return () => client.close();
      });
    },
  }),
];
