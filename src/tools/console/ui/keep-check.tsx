// The checkbox for keeping changes; hidden if they cannot be kept.
import { keeping, useKeeping } from '../lib/keep.ts';
import { t } from '../lib/words.ts';
import { Check } from './parts.tsx';

export function KeepCheck() {
  const value = useKeeping();
  if (value === null) return null;
  return <Check label={t('Keep changes after a restart')} value={value} onValue={(on) => keeping.set(on)} />;
}
