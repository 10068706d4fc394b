// REST: why messages were dropped: the count of each reason, the latest cases, and the books.

import * as v from 'valibot';
import { DROP_REASONS, type DropCause, type DropExplanation, isIntended } from '../../../core/base/drops.ts';
import { receiverBlockOf } from '../../../core/base/receivers.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Caller, route } from '../http/route.ts';
import { arrayOf, FLAG, INT, MILLISECONDS, parameter, TEXT, type TypeOf, whole } from '../http/schema.ts';
import { booksOf } from './books.ts';
import { searchIn } from './paging.ts';

/** `kept`, here and below: how many of those counted were attempts whose message is in its queue again. */
const REASON = v.object({ reason: TEXT, text: TEXT, intended: FLAG, count: INT, kept: INT });

const DROP = v.object({
  time: MILLISECONDS,
  topic: TEXT,
  source: TEXT,
  receiver: TEXT,
  reason: TEXT,
  text: TEXT,
  key: TEXT,
  intended: FLAG,
  count: INT,
  kept: INT,
});
export type DropJson = TypeOf<typeof DROP>;

const RECEIVER_BOOK = v.object({ receiver: TEXT, offered: INT, delivered: INT, queued: INT, dropped: INT });
const BOOKS = v.object({
  received: INT,
  delivered: INT,
  queued: INT,
  dropped: INT,
  kept: INT,
  receivers: arrayOf(RECEIVER_BOOK),
});

const CAUSES = Object.keys(DROP_REASONS) as DropCause[];

/** For a bridge or an add-on, these keys of its own take the place of those for clients. */
const QUEUE_KEYS: Partial<Record<DropCause, string>> = {
  'queue-full': '.queue',
  evicted: '.queue',
  slow: '.queue',
  away: '.retry_qos_0',
  'max-age': '.queue.max_age',
};

/** Where a party is configured; null for clients and the API. A sending and a receiving bridge may share a name. */
function sectionOf({ bridges }: ConsoleOptions, party: string, isSource: boolean): string | null {
  const name = party.slice(party.indexOf(':') + 1);
  if (party.startsWith('rule:')) return `rules.${name}`;
  if (party.startsWith('mqtt:')) return `bridges.mqtt.${name}`;
  if (!party.startsWith('nng:')) return receiverBlockOf(party);
  const others = isSource ? ['pub', 'push'] : ['sub', 'pull'];
  const named = [...bridges.list()].filter((one) => one.kind === 'nng' && one.name === name);
  const types = named.length > 1 ? named.filter(({ direction }) => !others.includes(String(direction))) : named;
  return `bridges.nng.${types.length === 1 ? types[0].direction : '*'}.${name}`;
}

/** The configuration key that changes a drop; "" if there is none. */
export function keyOf(
  options: ConsoleOptions,
  reason: DropCause,
  source: string,
  receiver: string,
  explanation: DropExplanation = options.metrics.drops.explain(reason),
): string {
  const section = sectionOf(options, receiver === '' ? source : receiver, receiver === '');
  const own = receiver === '' || section === null ? undefined : QUEUE_KEYS[reason];
  const key: string = own ?? explanation.key;
  if (key === 'auth.acl_file') {
    const realms = options.security?.() ?? [];
    return realms.some(({ rules }) => rules) && realms.every(({ aclFile }) => aclFile === null) ? 'auth.acl' : key;
  }
  if (!key.startsWith('.')) return key;
  return section === null ? '' : section + key;
}

/** The start of an unmatched frame may be payload, which viewers do not get. */
export function topicFor(caller: Caller, reason: DropCause | null, topic: string): string {
  return reason === 'unmatched' && caller.role === 'viewer' ? '' : topic;
}

export const DROP_ROUTES = [
  route('GET /drops', {
    text: 'the latest dropped messages, newest first, each with its reason and the key that changes it',
    role: 'viewer',
    query: {
      reason: parameter(
        'only this reason',
        v.pipe(
          TEXT,
          v.check((reason) => Object.hasOwn(DROP_REASONS, reason), 'one that /api/v4/drops/reasons lists'),
        ),
      ),
      search: searchIn('the topic, source or receiver'),
      limit: parameter('maximum number of rows', whole(1, 999_999_999), 200),
    },
    reply: { data: arrayOf(DROP) },
    handle: ({ query, caller }, parts) => ({
      data: parts.metrics.drops
        .latest()
        .filter(({ reason }) => query.reason === undefined || reason === query.reason)
        .map((drop) => ({ ...drop, topic: topicFor(caller, drop.reason, drop.topic) }))
        .filter(({ topic, source, receiver }) => query.search(topic, source, receiver))
        .slice(0, query.limit)
        .map(({ detail, ...drop }) => {
          const { reason, source, receiver } = drop;
          const explanation = detail ?? DROP_REASONS[reason];
          const key = keyOf(parts, reason, source, receiver, explanation);
          return { ...drop, text: explanation.text, key, intended: isIntended(reason) };
        }),
    }),
  }),
  route('GET /drops/reasons', {
    text: 'every reason for a drop, with its count since the start',
    role: 'viewer',
    reply: { data: arrayOf(REASON) },
    handle: (_, { metrics }) => ({
      data: CAUSES.map((reason) => ({
        reason,
        text: metrics.drops.explain(reason).text,
        intended: isIntended(reason),
        count: metrics.drops.count(reason),
        kept: metrics.drops.kept(reason),
      })),
    }),
  }),
  route('GET /books', {
    text: 'messages received, delivered, queued and dropped, in total and for each receiver',
    role: 'viewer',
    reply: { data: BOOKS },
    handle: (_, parts) => ({ data: booksOf(parts) }),
  }),
];
