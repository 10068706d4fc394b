// REST: quotas with their limits, violation counts and usage per scope.
import { snakeKeys } from '../../../core/base/text/snake-keys.ts';
import { route } from '../http/route.ts';
import { ANY_OBJECT, arrayOf, INT, mapOf, NUMBER, open, TEXT, type TypeOf } from '../http/schema.ts';

const QUOTA = open({
  name: TEXT,
  per: TEXT,
  action: TEXT,
  limits: mapOf(NUMBER),
  counts: mapOf(INT),
  scopes: INT,
  rows: arrayOf(ANY_OBJECT),
});
export type QuotaJson = TypeOf<typeof QUOTA>;

export const QUOTA_ROUTES = [
  route('GET /quotas', {
    text: 'quotas: limits, how often each was exceeded, what their scopes use',
    role: 'viewer',
    reply: { data: arrayOf(QUOTA) },
    handle: (_, { broker }) => ({
      data: (broker.quotas?.() ?? []).map((quota) => ({
        ...quota,
        limits: snakeKeys(quota.limits) as Record<string, number>,
        counts: snakeKeys(quota.counts) as Record<string, number>,
      })),
    }),
  }),
];
