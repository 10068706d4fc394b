// Whether console changes are written to tidegate.d, so that they survive a restart. One setting for all pages, on by
// default if the gateway supports it and the user is allowed to.

import { call, can } from './api.ts';
import { createStore } from './store.ts';

/** null: not known yet, or not possible here. */
export const keeping = createStore<boolean | null>(null);

/** Asks the gateway once after each login. */
export async function findKeeping(): Promise<void> {
  if (keeping.get() !== null || !can('admin')) return;
  const { file } = (await call('GET /config/kept')).data;
  if (keeping.get() === null && file !== null) keeping.set(true);
}

/** The parameter `keep` of a change. */
export function kept(): true | undefined {
  return (keeping.get() === true && can('admin')) || undefined;
}
