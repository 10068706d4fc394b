// Whether console changes are written to tidegate.d, so that they survive a restart. One setting for all pages, on by
// default if the gateway supports it and the user is allowed to.

import type { KeptFileJson } from '../../../admin/api/settings.ts';
import { can, fetchData } from './api.ts';
import { createStore } from './store.ts';

/** null: not known yet, or not possible here. */
export const keeping = createStore<boolean | null>(null);

/** Asks the gateway once after each login. */
export async function findKeeping(): Promise<void> {
  if (keeping.get() !== null || !can('admin')) return;
  const { file } = await fetchData<KeptFileJson>('/config/kept');
  if (keeping.get() === null && file !== null) keeping.set(true);
}

/** Adds keep=true to the path of a write, if enabled. */
export function kept(path: string): string {
  if (keeping.get() !== true || !can('admin')) return path;
  return `${path}${path.includes('?') ? '&' : '?'}keep=true`;
}
