// Whether console changes are written to tidegate.d, so that they survive a restart. One setting for all pages, on by
// default if the gateway supports it and the user is allowed to.

import { me } from './api.ts';
import { createStore, useStore } from './store.ts';

/** What the user has chosen. */
export const keeping = createStore(true);

/** Whether changes are kept; null if that is not possible here. */
export function useKeeping(): boolean | null {
  const isChosen = useStore(keeping);
  return me.get()?.can_keep ? isChosen : null;
}

/** The parameter `keep` of a change. */
export function kept(): true | undefined {
  return (keeping.get() && me.get()?.can_keep) || undefined;
}
