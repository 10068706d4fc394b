// The query of a change. `keep=true`: it is written to tidegate.d, which requires the admin role even where an operator
// may make it. `dry_run` and `confirm_within`: see Caution.

import * as v from 'valibot';
import type { Caution } from '../admin.ts';
import { forAdmins } from '../http/route.ts';
import { arrayOf, component, FLAG, INT, open, parameter, TEXT, type TypeOf, type ValuesOf } from '../http/schema.ts';

export const KEEP = forAdmins(
  parameter('written to tidegate.d too, so that it survives a restart (admin)', FLAG, false),
);

/** Where a change was written, if it was kept; what a dry run found; the time left to confirm it. */
export const KEPT = component(
  'Kept',
  open({
    kept: v.optional(TEXT),
    note: v.optional(TEXT),
    dry_run: v.optional(FLAG),
    restarts: v.optional(arrayOf(TEXT)),
    confirm_in_ms: v.optional(INT),
    warnings: v.optional(arrayOf(TEXT)),
  }),
);
export type KeptJson = TypeOf<typeof KEPT>;

export const CHANGE_QUERY = {
  keep: KEEP,
  dry_run: parameter('only says what would restart and who would be disconnected', FLAG, false),
  // The return would also take back what admins change in the meantime.
  confirm_within: forAdmins(
    parameter(
      'a duration such as 2m: the previous configuration returns after it, unless POST /reload/confirm comes first',
      TEXT,
    ),
  ),
};

/** The query and response of a route whose change can be kept and tried. */
export const CHANGE = { query: CHANGE_QUERY, reply: { data: v.optional(KEPT) } };

/** The last arguments of a change. */
export function caution(query: ValuesOf<typeof CHANGE_QUERY>): [keep: boolean, caution: Caution] {
  return [query.keep, { dryRun: query.dry_run, confirmWithin: query.confirm_within }];
}
