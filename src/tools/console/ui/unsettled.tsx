// Changes that may not stay: the trial, which every page shows, and a mark on whatever a trial or a restart changes.
import { call, can } from '../lib/api.ts';
import { duration } from '../lib/format.ts';
import { node, touches } from '../lib/node.ts';
import { useStore } from '../lib/store.ts';
import { answerText, t } from '../lib/words.ts';
import { Badge, Button } from './parts.tsx';
import { attempt } from './toast.tsx';

export function TrialBanner() {
  const { confirm_in_ms: leftMs = null, trial, on_trial: keys = [] } = useStore(node) ?? {};
  if (leftMs === null) return null;
  const decide = (what: 'confirm' | 'revert', done: string): void =>
    void attempt(() => call(`POST /reload/${what}`, { trial: trial?.id }), done);
  return (
    <ul class="plain alarms" aria-label={t('Trial')}>
      <li>
        <Badge state="warn" text={t('unconfirmed')} />
        <span>
          {trial?.by && `${t('A change by {n} is on trial.', { n: trial.by })} `}
          {t('The previous configuration returns in {n}.', { n: duration(Math.ceil(leftMs / 1000) * 1000) })}{' '}
          {trial?.problem && answerText(trial.problem)}
        </span>
        {can('admin') && (
          <>
            <Button kind="primary" onClick={() => decide('confirm', t('Confirmed.'))}>
              {t('Confirm')}
            </Button>
            <Button onClick={() => decide('revert', t('Reverted.'))}>{t('Revert')}</Button>
          </>
        )}
      </li>
      {keys.length > 0 && (
        <li>
          <span>
            {t('That would take back:')} <code>{keys.map((key) => key.join('.')).join(', ')}</code>
          </span>
        </li>
      )}
    </ul>
  );
}

/** For a dialog, which covers the banner. */
export function TrialNote() {
  if ((useStore(node)?.confirm_in_ms ?? null) === null) return null;
  return <p class="note warn-text">{t('A trial is running. This change joins it, and is taken back with it.')}</p>;
}

/** @param path of a key or block of the configuration */
export function Unsettled({ path }: { readonly path: readonly string[] }) {
  const { on_trial: onTrial, not_kept: notKept, waiting = [] } = useStore(node) ?? {};
  const waits = touches(
    waiting.map(({ key }) => key),
    path,
  );
  if (touches(onTrial, path)) return <Badge state="warn" text={t('on trial')} />;
  // A restart would end a change that is not kept, so it could never take effect.
  if (touches(notKept, path))
    return <Badge state="warn" text={waits ? t('no effect: not kept, and needs a restart') : t('until the restart')} />;
  return waits ? <Badge state="warn" text={t('waits for a restart')} /> : null;
}
