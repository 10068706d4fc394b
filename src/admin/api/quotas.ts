// REST: quotas with their limits, violation counts and usage per scope. Called by routes.ts.
import { snakeKeys } from '../../base/snake-keys.ts';
import type { ConsoleOptions } from '../admin.ts';
import { data } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import type { TypeOf } from '../openapi/shape.ts';
import { ANY_OBJECT, arrayOf, INT, mapOf, NUMBER, OPEN, object, TEXT } from '../openapi/shape.ts';

const QUOTA = object(
  {
    name: TEXT,
    per: TEXT,
    action: TEXT,
    limits: mapOf(NUMBER),
    counts: mapOf(INT),
    scopes: INT,
    rows: arrayOf(ANY_OBJECT),
  },
  OPEN,
);
export type QuotaJson = TypeOf<typeof QUOTA>;

export function quotaRoutes({ broker }: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/quotas', {
      text: 'quotas: limits, how often each was exceeded, what their scopes use',
      role: 'viewer',
      data: arrayOf(QUOTA),
      handle: () =>
        data(
          (broker.quotas?.() ?? []).map(
            ({ name, per, action, limits, counts, scopes, rows }): QuotaJson => ({
              name,
              per,
              action,
              limits: snakeKeys(limits) as Record<string, number>,
              counts: snakeKeys(counts) as Record<string, number>,
              scopes,
              rows,
            }),
          ),
        ),
    }),
  ];
}
