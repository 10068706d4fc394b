// The theme: light, dark or the system setting. Used by main.tsx and the switch in the page header.
import { createStore, remember, remembered } from './store.ts';

export type Theme = 'auto' | 'light' | 'dark';

function first(): Theme {
  const kept = remembered('theme', 'auto');
  return kept === 'light' || kept === 'dark' ? kept : 'auto';
}

export const theme = createStore<Theme>(first());

const system = matchMedia('(prefers-color-scheme: dark)');
/** Whether the effective theme is dark; charts are redrawn when it changes. */
export const dark = createStore(false);

function apply(): void {
  const chosen = theme.get();
  if (chosen === 'auto') delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = chosen;
  dark.set(chosen === 'dark' || (chosen === 'auto' && system.matches));
}

/** Applies the saved choice and follows system changes. */
export function startTheme(): void {
  system.addEventListener('change', apply);
  theme.watch(apply);
  apply();
}

export function setTheme(next: Theme): void {
  remember('theme', next);
  theme.set(next);
}
