// What the pages share about changes of the configuration: the preview of one, the second thought before one
// that does harm, and a button that switches a feature on.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { ReloadReportJson } from '../../../admin/api/configuration.ts';
import { ApiError } from '../../../admin/client.ts';
import { call, can, textOf } from '../lib/api.ts';
import { useAction } from '../lib/form.ts';
import { kept } from '../lib/keep.ts';
import { answerText, t } from '../lib/words.ts';
import { KeepCheck } from './keep-check.tsx';
import { Alert, Button, Facts } from './parts.tsx';
import { tell } from './toast.tsx';

export type ChangeReport = Partial<ReloadReportJson>;

const NAMED_CLIENTS = 20;

/** Every problem of a refused change, one on each line. */
export function problemsText(error: unknown): string {
  const listed = error instanceof ApiError ? error.problems.map(({ message }) => message) : [];
  return listed.length > 0 ? listed.map(answerText).join('\n') : textOf(error);
}

function Lines({ lines }: { readonly lines: readonly string[] }) {
  return (
    <ul class="plain">
      {lines.map((text) => (
        <li key={text}>{answerText(text)}</li>
      ))}
    </ul>
  );
}

/** What a change would do. */
export function Preview({ report }: { readonly report: ChangeReport }) {
  const { changed = [], restarts = [], need_restart: pending = [], disconnects = [] } = report;
  const { differences = [], cuts = [], new_warnings: warnings = [], clients_dropped: count = 0 } = report;
  const clients = disconnects.slice(0, NAMED_CLIENTS).map(({ client_id }) => client_id);
  const rows: (readonly [string, readonly string[]])[] = [
    [t('Warnings'), warnings],
    [t('Would disconnect'), count > clients.length ? [...clients, `… (${count})`] : clients],
    [t('Would cut'), cuts.map(({ text }) => text)],
    [t('Would change'), changed],
    ...differences.map(({ key, before, after }) => [key, [`${before ?? '–'} → ${after ?? '–'}`]] as const),
    [t('Would restart'), restarts],
    [t('Waits for a restart'), pending],
  ];
  const filled = rows.filter(([, lines]) => lines.length > 0);
  if (filled.length === 0) return <p>{t('Nothing would change.')}</p>;
  return (
    <div class="preview">
      <Facts rows={filled.map(([name, lines]) => [name, <Lines key={name} lines={lines} />])} />
    </div>
  );
}

/** Sends a change, or its dry run. */
export type SendChange = (query: { dry_run?: true }) => Promise<{ readonly data?: ChangeReport }>;

/**
 * Makes a change after its dry run. If that warns, disconnects clients or cuts traffic, the first attempt only gives
 * the `doubts`, and resolves to null.
 * @param subject what is changed; after an edit of that, the doubts are asked for anew
 */
export function useSecondThought(subject: unknown) {
  const asked = JSON.stringify(subject);
  const [shown, setShown] = useState<{ readonly asked: string; readonly report: ChangeReport } | null>(null);
  const doubts = shown?.asked === asked ? shown.report : null;
  const change = async (send: SendChange): Promise<ChangeReport | null> => {
    const { data: report = {} } = await send({ dry_run: true });
    const { new_warnings: warnings = [], cuts = [], clients_dropped: dropped = 0 } = report;
    if (doubts !== null || warnings.length + cuts.length + dropped === 0) return (await send({})).data ?? {};
    setShown({ asked, report });
    return null;
  };
  return { doubts, change };
}

/** Why a change waits for a second click. */
export function Doubts({ report }: { readonly report: ChangeReport | null }) {
  if (report === null) return null;
  return (
    <div class="doubts" role="alert">
      <b class="warn-text">{t('Nothing is changed yet. Is this what you want?')}</b>
      <Preview report={report} />
    </div>
  );
}

/** Shows what has not taken effect, or else `done`. */
export function tellOutcome(report: ChangeReport, done: string): void {
  const { failed = [], need_restart: pending = [], unsaved, confirm_in_ms: leftMs } = report;
  if (unsaved !== undefined) tell(unsaved, true);
  if (failed.length > 0) tell(t('Could not be applied: {n}', { n: failed.join(', ') }), true);
  if (pending.length > 0) tell(t('Requires a restart: {n}', { n: pending.join(', ') }), true);
  if (failed.length + pending.length > 0 || unsaved !== undefined) return;
  tell(leftMs === undefined ? done : t('On trial: it is taken back unless you confirm it.'));
}

interface SwitchOnProps {
  readonly label: string;
  /** It may throw, if the inputs are wrong. */
  readonly values: () => Readonly<Record<string, string | boolean>>;
  /** What the user has typed. */
  readonly subject?: unknown;
  readonly onDone: () => void;
  /** Inputs for the values. */
  readonly children?: ComponentChildren;
}

export function SwitchOn({ label, values, subject = null, onDone, children }: SwitchOnProps) {
  const { doubts, change } = useSecondThought(subject);
  const { error, run } = useAction(async () => {
    const report = await change((query) =>
      call('POST /config', { ...query, keep: kept(), body: { values: values() } }),
    );
    if (report === null) return;
    tellOutcome(report, t('Saved.'));
    onDone();
  }, subject);
  if (!can('admin')) return <p class="muted">{t('An admin can switch this on.')}</p>;
  return (
    <>
      <div class="bar switch-on">
        {children}
        <KeepCheck />
        <Button kind="primary" onClick={run}>
          {doubts === null ? label : t('Apply anyway')}
        </Button>
      </div>
      <Doubts report={doubts} />
      {error !== null && <Alert>{problemsText(error)}</Alert>}
    </>
  );
}
