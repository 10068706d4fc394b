// What the pages share about changes of the configuration: the preview of one, a button that switches a feature on,
// and the alarms for what is degraded or waits for a confirmation.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { ReloadReportJson } from '../../../admin/api/configuration.ts';
import { ApiError } from '../../../admin/client.ts';
import { call, can, textOf } from '../lib/api.ts';
import { useAction } from '../lib/form.ts';
import { duration } from '../lib/format.ts';
import { kept } from '../lib/keep.ts';
import { useData } from '../lib/live.ts';
import { hrefOf } from '../lib/route.ts';
import { answerText, t } from '../lib/words.ts';
import { KeepCheck } from './keep-check.tsx';
import { Alert, Badge, Button, Facts } from './parts.tsx';
import { attempt, tell } from './toast.tsx';

export type ChangeReport = Partial<ReloadReportJson>;

const LOOK_MS = 2000;
const NAMED_CLIENTS = 20;

/** Every problem of a refused change, one on each line. */
export function problemsText(error: unknown): string {
  const listed = error instanceof ApiError ? error.problems.map(({ message }) => message) : [];
  return listed.length > 0 ? listed.map(answerText).join('\n') : textOf(error);
}

function CutList({ cuts }: { readonly cuts: NonNullable<ChangeReport['cuts']> }) {
  return (
    <ul class="plain">
      {cuts.map(({ text }) => (
        <li key={text}>{answerText(text)}</li>
      ))}
    </ul>
  );
}

/** What a change would do. */
export function Preview({ report }: { readonly report: ChangeReport }) {
  const { changed, restarts, need_restart: pending, disconnects = [], clients_dropped: count = 0 } = report;
  const { differences = [], cuts = [] } = report;
  const list = (names: readonly string[] = []): string => (names.length > 0 ? names.join(', ') : '–');
  const clients = disconnects.slice(0, NAMED_CLIENTS).map(({ client_id }) => client_id);
  return (
    <Facts
      rows={[
        [t('Would change'), list(changed)],
        ...differences.map(({ key, before, after }): [string, string] => [key, `${before ?? '–'} → ${after ?? '–'}`]),
        [t('Would restart'), list(restarts)],
        [t('Would disconnect'), count > clients.length ? `${list(clients)} … (${count})` : list(clients)],
        [t('Would cut'), cuts.length === 0 ? '–' : <CutList key="cuts" cuts={cuts} />],
        [t('Waits for a restart'), list(pending)],
      ]}
    />
  );
}

interface SwitchOnProps {
  readonly label: string;
  readonly values: Readonly<Record<string, string | boolean>>;
  readonly onDone: () => void;
  /** Inputs for the values. */
  readonly children?: ComponentChildren;
}

/** Sets keys. If that would disconnect clients or cut traffic, it shows that and waits for a second click. */
export function SwitchOn({ label, values, onDone, children }: SwitchOnProps) {
  const asked = JSON.stringify(values);
  const [shown, setShown] = useState<{ readonly asked: string; readonly report: ChangeReport } | null>(null);
  const warned = shown?.asked === asked ? shown.report : null;
  const post = async (query: { dry_run?: true; keep?: true }): Promise<ChangeReport> =>
    (await call('POST /config', { ...query, body: { values } })).data ?? {};
  const { error, run } = useAction(async () => {
    const report = await post({ dry_run: true });
    if (warned === null && (report.clients_dropped ?? 0) + (report.cuts?.length ?? 0) > 0)
      return setShown({ asked, report });
    const { need_restart: pending = [] } = await post({ keep: kept() });
    if (pending.length > 0) tell(t('Requires a restart: {n}', { n: pending.join(', ') }), true);
    onDone();
  });
  if (!can('admin')) return <p class="muted">{t('An admin can switch this on.')}</p>;
  return (
    <>
      <div class="bar switch-on">
        {children}
        <KeepCheck />
        <Button kind="primary" onClick={run}>
          {warned === null ? label : t('Apply anyway')}
        </Button>
      </div>
      {warned !== null && <Preview report={warned} />}
      {error !== null && <Alert>{problemsText(error)}</Alert>}
    </>
  );
}

/** Renders nothing while all is well. `onReverted` is called when changes have been taken back from here. */
export function GatewayAlarms({ onReverted }: { readonly onReverted?: () => void }) {
  const nodes = useData('GET /nodes', {}, LOOK_MS);
  const { degraded = [], confirm_in_ms: leftMs = null, trial } = nodes.value?.[0] ?? {};
  const decide = (what: 'confirm' | 'revert', done: string): void =>
    void attempt(() => call(`POST /reload/${what}`, { trial: trial?.id }), done).then(() => {
      nodes.reload();
      if (what === 'revert') onReverted?.();
    });
  if (degraded.length === 0 && leftMs === null) return null;
  return (
    <ul class="plain alarms" aria-label={t('Gateway alarms')}>
      {leftMs !== null && (
        <li>
          <Badge state="warn" text={t('unconfirmed')} />
          <span>
            {trial?.by && `${t('A change by {n} is on trial.', { n: trial.by })} `}
            {t('The previous configuration returns in {n}.', { n: duration(Math.ceil(leftMs / 1000) * 1000) })}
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
      )}
      {degraded.map(({ part, problem }) => (
        <li key={`${part} ${problem}`}>
          <Badge state="bad" text={t('degraded')} />
          <span>
            {part.startsWith('queues.') ? (
              <a href={hrefOf('queues')}>{part.slice('queues.'.length)}</a>
            ) : (
              <code>{part}</code>
            )}{' '}
            {answerText(problem)}
          </span>
        </li>
      ))}
    </ul>
  );
}
