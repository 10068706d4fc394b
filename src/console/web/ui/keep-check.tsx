// The checkbox for keeping changes; hidden if they cannot be kept.
import { useEffect } from 'preact/hooks';
import { can } from '../lib/api.ts';
import { findKeeping, keeping } from '../lib/keep.ts';
import { useStore } from '../lib/store.ts';
import { t } from '../lib/words.ts';
import { Check } from './parts.tsx';

export function KeepCheck() {
  const value = useStore(keeping);
  useEffect(() => {
    // The page itself reports an unreachable gateway.
    findKeeping().catch(() => {});
  }, []);
  if (value === null || !can('admin')) return null;
  return <Check label={t('Keep changes after a restart')} value={value} onValue={(on) => keeping.set(on)} />;
}
