// `?keep=true`: whether a change is written to tidegate.d or lasts only until a restart. Called by the routes that
// change bridges and keys. Keeping a change requires the admin role, even where an operator may make it.
import { type Answer, fail } from '../http/answer.ts';
import type { Call, QueryParameter } from '../http/route.ts';
import { component, OPEN, object, TEXT, type TypeOf } from '../openapi/shape.ts';

export const KEEP: QueryParameter = {
  name: 'keep',
  text: 'true: written to tidegate.d too, so that it survives a restart (admin)',
  type: 'boolean',
};

/** Where a change was written, if it was kept. */
export const KEPT = component('Kept', object({ 'kept?': TEXT, 'note?': TEXT }, OPEN));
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
