// The gateway's own state, which every page shows: a trial, and the changes that a restart would end.
import { useEffect } from 'preact/hooks';
import type { NodeJson } from '../../admin/api/status.ts';
import { call, changes } from './api.ts';
import { outdated } from './live.ts';
import { equal } from './settings.ts';
import { createStore } from './store.ts';

const LOOK_MS = 2000;

export const node = createStore<NodeJson | null>(null);

async function look(): Promise<void> {
  const [before, [now]] = [node.get(), (await call('GET /nodes')).data];
  node.set(now);
  const unsettled = (one: NodeJson): unknown => [one.trial?.id, one.on_trial, one.not_kept];
  if (before !== null && !equal(unsettled(before), unsettled(now))) outdated.set(outdated.get() + 1);
}

/** Keeps `node` current while somebody is logged in. */
export function useNodeWatch(isActive: boolean): void {
  useEffect(() => {
    if (!isActive) return;
    // The banner of a gateway that does not answer has its own source.
    const refresh = (): void => void (document.hidden || look().catch(() => {}));
    const timer = setInterval(refresh, LOOK_MS);
    const unwatch = changes.watch(refresh);
    refresh();
    return () => {
      clearInterval(timer);
      unwatch();
    };
  }, [isActive]);
}

/** Whether one of these keys lies at, below or above `path`. */
export function touches(keys: readonly (readonly string[])[] = [], path: readonly string[]): boolean {
  return keys.some((key) => key.every((name, i) => i >= path.length || name === path[i]));
}
