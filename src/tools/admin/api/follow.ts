// REST: the paths of live messages, as server-sent events. A stream is bounded in time, in messages and in rate, and
// shows payloads and frames to operators only.
import type { MessagePath, PathStep } from '../../../core/broker/admission/admission.ts';
import type { ConsoleOptions } from '../admin.ts';
import { fail } from '../http/answer.ts';
import { eventStream, type StreamLimits } from '../http/event-stream.ts';
import { type Caller, route } from '../http/route.ts';
import { parameter, TEXT, TOPIC_FILTER, whole } from '../http/schema.ts';
import { keyOf, topicFor } from './drops.ts';
import { payloadFields } from './text.ts';

const LIMITS: StreamLimits = { kind: 'follow', streams: 8, rate: 100 };

export interface PathStepJson {
  readonly stage: PathStep['stage'];
  readonly result: PathStep['result'];
  readonly party: string;
  readonly detail: string;
  readonly reason?: string;
  readonly text?: string;
  readonly key?: string;
  readonly frame_base64?: string;
}

/** The data of a `path` event. A drop that is seen on its own has no `qos`, `retain`, `bytes` or payload. */
export interface PathJson {
  readonly time: number;
  readonly source: string;
  readonly topic: string;
  readonly outcome: MessagePath['outcome'];
  readonly qos?: number;
  readonly retain?: boolean;
  readonly bytes?: number;
  /** The first bytes. */
  readonly payload?: string;
  readonly payload_base64?: string;
  readonly steps: readonly PathStepJson[];
  /** Receivers that are not listed. */
  readonly omitted: number;
}

function pathJson(options: ConsoleOptions, caller: Caller, path: MessagePath): PathJson {
  const { time, source, topic, outcome, message, steps, omitted } = path;
  const reads = caller.role !== 'viewer';
  return {
    time,
    source,
    topic: topicFor(caller, steps[0]?.reason ?? null, topic),
    outcome,
    ...(message !== null && { qos: message.qos, retain: message.retain, bytes: message.bytes }),
    ...(message !== null && reads && payloadFields(message.start, 'payload', message.bytes > message.start.length)),
    steps: steps.map(({ stage, result, party, detail, reason, frame }) => ({
      stage,
      result,
      party,
      detail,
      ...(reason !== null && {
        reason,
        text: options.metrics.drops.explain(reason).text,
        key: keyOf(options, reason, source, party),
      }),
      ...(frame !== null && reads && { frame_base64: Buffer.from(frame).toString('base64') }),
    })),
    omitted,
  };
}

export const FOLLOW_ROUTES = [
  route('GET /follow', {
    text: 'server-sent paths of live messages: rights, rewriting, checks, rules and each receiver',
    role: 'viewer',
    query: {
      topic: parameter('a topic filter', TOPIC_FILTER),
      client: parameter('a client id, as publisher or receiver', TEXT),
      bridge: parameter('the name of a bridge, as source or receiver', TEXT),
      seconds: parameter('ends after this time', whole(1, 600), 60),
      limit: parameter('ends after this many', whole(1, 10_000), 1000),
    },
    produces: 'text/event-stream',
    errors: ['bridge', 'readers'],
    handle: ({ query: { topic, client, bridge, seconds, limit }, caller }, parts) => {
      const parties = [...parts.bridges.list()]
        .filter(({ kind, name }) => bridge === name || bridge === `${kind}:${name}`)
        .map(({ kind, name }) => `${kind}:${name}`);
      if (bridge !== undefined && parties.length === 0) return fail('bridge');
      if (client !== undefined) parties.push(`client:${client}`, `api:${client}`);
      return eventStream(parts, LIMITS, (stream) => {
        let left = limit;
        stream.send('open', { seconds, limit });
        stream.endAfter(seconds * 1000, { why: 'time' });
        return parts.broker.follow?.({
          topicFilter: topic ?? null,
          parties: parties.length === 0 ? null : parties,
          hasRoom: () => stream.hasRoom(),
          take: (path) => {
            stream.take('path', pathJson(parts, caller, path));
            if (--left === 0) stream.end({ why: 'limit' });
          },
        });
      });
    },
  }),
];
