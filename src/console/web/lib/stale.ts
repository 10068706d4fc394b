// A form saves all that it shows, so it would undo what somebody else has changed since it was filled.
import { ApiError } from '../../../admin/client.ts';
import { outdated } from './live.ts';
import { equal } from './settings.ts';
import { t } from './words.ts';

/**
 * Throws unless an item is still as the form has seen it.
 * @param seen null for a new item, whose name must be free
 * @param now the item as the gateway has it; undefined, or status 404, if there is none
 */
export async function refuseStale(seen: unknown, now: Promise<unknown>): Promise<void> {
  const found = await now.catch((error: unknown) => {
    if (error instanceof ApiError && error.status === 404) return undefined;
    throw error;
  });
  if (equal(found ?? null, seen)) return;
  // The page must have the new state when the form is opened again.
  outdated.set(outdated.get() + 1);
  if (seen === null) throw new ApiError(0, { pointer: '/name', message: t('This name is taken.') });
  if (found === undefined) throw new Error(t('This was removed meanwhile, so nothing is saved.'));
  throw new Error(t('This was changed meanwhile, so nothing is saved. Open it again to see the change.'));
}
