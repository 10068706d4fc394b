// REST: why messages were dropped: the count of each reason, and the latest cases. Called by routes.ts.
import { DROP_REASONS, type DropCause, isIntended } from '../../base/drops.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, data, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import { arrayOf, FLAG, INT, MILLISECONDS, object, TEXT, type TypeOf } from '../openapi/shape.ts';

const REASON = object({ reason: TEXT, text: TEXT, intended: FLAG, count: INT });
export type DropReasonJson = TypeOf<typeof REASON>;

const DROP = object({
  time: MILLISECONDS,
  topic: TEXT,
  source: TEXT,
  receiver: TEXT,
  reason: TEXT,
  text: TEXT,
  key: TEXT,
  intended: FLAG,
  count: INT,
});
export type DropJson = TypeOf<typeof DROP>;

const DEFAULT_ROWS = 200;

/** For a bridge or the webhook, these keys of its own take the place of those for clients. */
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
  if (party === 'webhook') return party;
  if (party.startsWith('rule:')) return `rules.${name}`;
  if (party.startsWith('mqtt:')) return `bridges.mqtt.${name}`;
  if (!party.startsWith('nng:')) return null;
  const others = isSource ? ['pub', 'push'] : ['sub', 'pull'];
  const named = [...bridges.list()].filter((one) => one.kind === 'nng' && one.name === name);
  const types = named.length > 1 ? named.filter(({ direction }) => !others.includes(String(direction))) : named;
  return `bridges.nng.${types.length === 1 ? types[0].direction : '*'}.${name}`;
}

/** The configuration key that changes a drop; "" if there is none. */
export function keyOf(options: ConsoleOptions, reason: DropCause, source: string, receiver: string): string {
  const section = sectionOf(options, receiver === '' ? source : receiver, receiver === '');
  const own = receiver === '' || section === null ? undefined : QUEUE_KEYS[reason];
  const key: string = own ?? DROP_REASONS[reason].key;
  if (key === 'auth.acl_file') {
    const realms = options.security?.() ?? [];
    return realms.some(({ rules }) => rules) && realms.every(({ aclFile }) => aclFile === null) ? 'auth.acl' : key;
  }
  if (!key.startsWith('.')) return key;
  return section === null ? '' : section + key;
}

/** The start of an unmatched frame may be payload, which viewers do not get. */
export function topicFor({ caller }: Call, reason: DropCause | null, topic: string): string {
  return reason === 'unmatched' && caller.role === 'viewer' ? '' : topic;
}

function latest(options: ConsoleOptions, call: Call): Answer<DropJson[]> {
  const wanted = call.query.get('reason');
  if (wanted !== undefined && !Object.hasOwn(DROP_REASONS, wanted))
    return fail('query', 'reason is not one of those that /api/v4/drops/reasons lists');
  const limit = call.query.get('limit') ?? String(DEFAULT_ROWS);
  if (!/^[1-9]\d{0,8}$/.test(limit)) return fail('query', 'limit must be a positive whole number');
  const search = call.query.get('search')?.toLowerCase() ?? '';
  const rows = options.metrics.drops
    .latest()
    .filter(({ reason }) => wanted === undefined || reason === wanted)
    .map((drop) => ({ ...drop, topic: topicFor(call, drop.reason, drop.topic) }))
    .filter(({ topic, source, receiver }) => [topic, source, receiver].some((x) => x.toLowerCase().includes(search)))
    .slice(0, Number(limit));
  return data(
    rows.map((drop) => ({
      ...drop,
      text: DROP_REASONS[drop.reason].text,
      key: keyOf(options, drop.reason, drop.source, drop.receiver),
      intended: isIntended(drop.reason),
    })),
  );
}

function reasons({ metrics }: ConsoleOptions): Answer<DropReasonJson[]> {
  return data(
    (Object.keys(DROP_REASONS) as DropCause[]).map((reason) => ({
      reason,
      text: DROP_REASONS[reason].text,
      intended: isIntended(reason),
      count: metrics.drops.count(reason),
    })),
  );
}

export function dropRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/drops', {
      text: 'the latest dropped messages, newest first, each with its reason and the key that changes it',
      role: 'viewer',
      query: [
        { name: 'reason', text: 'only this reason', type: 'string' },
        { name: 'search', text: 'part of the topic, source or receiver, case-insensitive', type: 'string' },
        { name: 'limit', text: `maximum number of rows, ${DEFAULT_ROWS} by default`, type: 'integer' },
      ],
      data: arrayOf(DROP),
      handle: (call) => latest(options, call),
    }),
    route('GET', '/api/v4/drops/reasons', {
      text: 'every reason for a drop, with its count since the start',
      role: 'viewer',
      data: arrayOf(REASON),
      handle: () => reasons(options),
    }),
  ];
}
