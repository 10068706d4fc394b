// The query of a change. `keep=true`: it is written to tidegate.d, which requires the admin role even where an operator
// may make it. `dry_run` and `confirm_within`: see Caution. Called by the routes that change bridges and keys.
import type { Caution } from '../admin.ts';
import { type Answer, fail } from '../http/answer.ts';
import type { Call, QueryParameter } from '../http/route.ts';
import { arrayOf, component, FLAG, INT, OPEN, object, TEXT, type TypeOf } from '../openapi/shape.ts';

export const KEEP: QueryParameter = {
  name: 'keep',
  text: 'true: written to tidegate.d too, so that it survives a restart (admin)',
  type: 'boolean',
};

/** Where a change was written, if it was kept; what a dry run found; the time left to confirm it. */
export const KEPT = component(
  'Kept',
  object(
    {
      'kept?': TEXT,
      'note?': TEXT,
      'dry_run?': FLAG,
      'restarts?': arrayOf(TEXT),
      'confirm_in_ms?': INT,
      'warnings?': arrayOf(TEXT),
    },
    OPEN,
  ),
);
export type KeptJson = TypeOf<typeof KEPT>;

/** The query and response of a route whose change can be kept. */
export const KEEPABLE = { query: [KEEP], data: KEPT };

/** The value of `keep`, or an error response. */
export function keepOf(call: Call): boolean | Answer {
  const text = call.query.get('keep') ?? 'false';
  if (text !== 'true' && text !== 'false') return fail('query', 'keep must be true or false');
  if (text === 'false') return false;
  return call.caller.role === 'admin' ? true : fail('role', 'only an admin can keep changes');
}

export const CAUTION: readonly QueryParameter[] = [
  { name: 'dry_run', text: 'true: only says what would restart and who would be disconnected', type: 'boolean' },
  {
    name: 'confirm_within',
    text: 'a duration such as 2m: the previous configuration returns after it, unless POST /reload/confirm comes first',
    type: 'string',
  },
];

/** The query and response of a route whose change can also be tried. */
export const TRIABLE = { query: [KEEP, ...CAUTION], data: KEPT };

/** The last arguments of a change. */
export type ChangeManner = readonly [keep: boolean, caution: Caution];

/** The values of KEEP and CAUTION, or an error response. */
export function mannerOf(call: Call): ChangeManner | Answer {
  const keep = keepOf(call);
  if (typeof keep === 'object') return keep;
  const text = call.query.get('dry_run') ?? 'false';
  if (text !== 'true' && text !== 'false') return fail('query', 'dry_run must be true or false');
  const confirmWithin = call.query.get('confirm_within');
  // The return would also take back what admins change in the meantime.
  if (confirmWithin !== undefined && call.caller.role !== 'admin')
    return fail('role', 'only an admin can use confirm_within');
  return [keep, { dryRun: text === 'true', confirmWithin }];
}
