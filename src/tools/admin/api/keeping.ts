// The query of a change. `keep=true`: it is written to tidegate.d, which requires the admin role even where an operator
// may make it. For the other parameters, see Caution.

import * as v from 'valibot';
import type { Caution } from '../admin.ts';
import { type Caller, forAdmins } from '../http/route.ts';
import { arrayOf, component, FLAG, INT, open, parameter, TEXT, type TypeOf, type ValuesOf } from '../http/schema.ts';

export const KEEP = forAdmins(
  parameter('written to tidegate.d too, so that it survives a restart (admin)', FLAG, false),
);

/** One key that a dry run would change, with its values as in a file; null = there is no such key. */
export const DIFFERENCE = component(
  'Difference',
  v.object({ key: TEXT, before: v.nullable(TEXT), after: v.nullable(TEXT) }),
);
export type DifferenceJson = TypeOf<typeof DIFFERENCE>;

/** Something that works now and would not after a change. Its lists are shortened to 20 entries. */
export const CUT = component(
  'Cut',
  v.object({
    /** The same for as long as the text names the same things. */
    id: TEXT,
    /** trial: it could not be computed, and has made the last trial fail. */
    kind: v.picklist(['lockout', 'lost', 'renamed', 'subscription', 'rate', 'store', 'trial', 'more']),
    text: TEXT,
    /** As they are published, or the filters of a subscription. */
    topics: arrayOf(TEXT),
    /** These two are named as in the list of drops. For a lockout, `sources` could not connect. */
    sources: arrayOf(TEXT),
    receivers: arrayOf(TEXT),
  }),
);
export type CutJson = TypeOf<typeof CUT>;

/** A console login has been revoked, but a restart would bring it back. The text says which file to edit. */
export const UNSAVED = v.optional(TEXT);

/** Where a change was written, if it was kept; what a dry run found; the time left to confirm it. */
export const KEPT = component(
  'Kept',
  open({
    kept: v.optional(TEXT),
    note: v.optional(TEXT),
    unsaved: UNSAVED,
    dry_run: v.optional(FLAG),
    differences: v.optional(arrayOf(DIFFERENCE)),
    cuts: v.optional(arrayOf(CUT)),
    restarts: v.optional(arrayOf(TEXT)),
    clients_dropped: v.optional(INT),
    disconnects: v.optional(arrayOf(v.object({ client_id: TEXT, reason: TEXT }))),
    confirm_in_ms: v.optional(INT),
    /** The id of the trial that it is part of. */
    trial: v.optional(TEXT),
    warnings: v.optional(arrayOf(TEXT)),
    /** The warnings that only this change brings. */
    new_warnings: v.optional(arrayOf(TEXT)),
  }),
);
export type KeptJson = TypeOf<typeof KEPT>;

/** The query of a change that is always kept, and of a restart. */
export const TRIAL_QUERY = {
  dry_run: parameter('only says what would change, what would restart and what would be cut', FLAG, false),
  // A trial keeps everyone else from making changes for that long.
  confirm_within: forAdmins(
    parameter(
      'a duration such as 2m: the previous configuration returns after it, unless POST /reload/confirm comes first',
      TEXT,
    ),
  ),
  trial: forAdmins(
    parameter(
      'an id of your choice: only requests with the same id can add to the trial or confirm it',
      v.pipe(TEXT, v.regex(/^[\w-]{1,40}$/, 'up to 40 letters, digits, _ and -')),
    ),
  ),
  allow_lockout: parameter('over the uplink of a site: accept what the dry run lists as cut', FLAG, false),
  accept: parameter('limits allow_lockout to these ids of cuts (traffic that would stop), separated by commas', TEXT),
};

export const CHANGE_QUERY = { keep: KEEP, ...TRIAL_QUERY };

/** The query and response of a route whose change can be kept and tried. */
export const CHANGE = { query: CHANGE_QUERY, reply: { data: v.optional(KEPT) } };

interface ChangeCall {
  readonly query: Partial<ValuesOf<typeof CHANGE_QUERY>>;
  readonly caller: Caller;
}

export function cautionOf({ query, caller }: ChangeCall): Caution {
  const { dry_run: dryRun, confirm_within: confirmWithin, trial, allow_lockout: allowLockout } = query;
  const via = caller.via === 'key' ? 'uplink' : caller.via === 'socket' ? 'socket' : 'http';
  return {
    dryRun,
    confirmWithin,
    trial,
    allowLockout,
    accept: query.accept?.split(','),
    by: { name: caller.username, role: caller.role, via },
  };
}

/** The last arguments of a change. */
export function caution(call: ChangeCall, precondition?: Caution['precondition']): [keep: boolean, caution: Caution] {
  return [call.query.keep === true, { ...cautionOf(call), precondition }];
}
