// REST: quotas with their limits, violation counts and usage per scope. Called by routes.ts.
import { snakeKeys } from '../../base/snake-keys.ts';
import type { ConsoleOptions, JsonObject } from '../console.ts';
import { data } from '../http/answer.ts';
import { type ApiRoute, get } from '../http/route.ts';

export function quotaRoutes({ broker }: ConsoleOptions): ApiRoute[] {
  return [
    get('/api/v4/quotas', 'quotas: limits, how often each was exceeded, what their scopes use', () =>
      data(
        (broker.quotas?.() ?? []).map(
          ({ name, per, action, limits, counts, scopes, rows }): JsonObject => ({
            name,
            per,
            action,
            limits: snakeKeys(limits) as JsonObject,
            counts: snakeKeys(counts) as JsonObject,
            scopes,
            rows: rows.map((row) => ({ ...row })),
          }),
        ),
      ),
    ),
  ];
}
