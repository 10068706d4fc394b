// What the pages share about changes of the configuration: the preview of one, the second thought before one
// that does harm, its outcome, and a button that switches a feature on.

import type { ComponentChildren } from 'preact';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { ApiError } from '../../admin/client.ts';
import { can, textOf } from '../lib/api.ts';
import { type ChangeReport, change, Declined, question } from '../lib/change.ts';
import { useAction } from '../lib/form.ts';
import { kept } from '../lib/keep.ts';
import { useStore } from '../lib/store.ts';
import { answerText, t } from '../lib/words.ts';
import { KeepCheck } from './keep-check.tsx';
import { Alert, Button, Dialog, Facts } from './parts.tsx';
import { tell } from './toast.tsx';

const NAMED_CLIENTS = 20;

/** Every problem of a refused change, one on each line. */
export function problemsText(error: unknown): string {
  const listed = error instanceof ApiError ? error.problems.map(({ message }) => message) : [];
  return listed.length > 0 ? listed.map(answerText).join('\n') : textOf(error);
}

/** The warning that the files have edits which a change leaves waiting. It is no reason to ask before the change. */
function unloadedOf({ warnings = [] }: ChangeReport): string[] {
  return warnings.filter((text) => text === PHRASES.unloadedEdits || text === PHRASES.unloadedErrors);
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
  const { changed = [], restarts = [], new_need_restart: pending = [], disconnects = [] } = report;
  const { differences = [], cuts = [], new_warnings: warnings = [], clients_dropped: count = 0 } = report;
  const clients = disconnects.slice(0, NAMED_CLIENTS).map(({ client_id }) => client_id);
  const rows: (readonly [string, readonly string[]])[] = [
    [t('Warnings'), [...warnings, ...unloadedOf(report)]],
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

/** The question of lib/change.ts, over whatever the page shows. */
export function SecondThought() {
  const asked = useStore(question);
  if (asked === null) return null;
  const decline = (): void => asked.answer(false);
  return (
    <Dialog title={t('Nothing is changed yet. Is this what you want?')} onClose={decline} role="alertdialog">
      <div class="dialog-body">
        <Preview report={asked.report} />
      </div>
      <footer class="dialog-foot">
        <Button onClick={decline}>{t('Cancel')}</Button>
        <Button kind="danger" onClick={() => asked.answer(true)}>
          {t('Apply anyway')}
        </Button>
      </footer>
    </Dialog>
  );
}

/** Shows what has not taken effect, or else `done`. */
export function tellOutcome(report: ChangeReport, done: string): void {
  const { failed = [], new_need_restart: pending = [], unsaved, confirm_in_ms: leftMs } = report;
  for (const text of unloadedOf(report)) tell(answerText(text), true);
  if (unsaved !== undefined) tell(answerText(unsaved), true);
  if (failed.length > 0) tell(t('Could not be applied: {n}', { n: failed.join(', ') }), true);
  if (pending.length > 0) tell(t('Requires a restart: {n}', { n: pending.join(', ') }), true);
  if (failed.length + pending.length > 0 || unsaved !== undefined) return;
  tell(leftMs === undefined ? done : t('On trial: it is taken back unless you confirm it.'));
}

/** For a control that makes its change at once, such as a switch. Never rejects. */
export function tellChange(changing: Promise<ChangeReport>, done: string): Promise<void> {
  return changing.then(
    (report) => tellOutcome(report, done),
    (error: unknown) => (error instanceof Declined ? undefined : tell(problemsText(error), true)),
  );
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
  const { error, run } = useAction(async () => {
    tellOutcome(await change('POST /config', { keep: kept(), body: { values: values() } }), t('Saved.'));
    onDone();
  }, subject);
  if (!can('admin')) return <p class="muted">{t('An admin can switch this on.')}</p>;
  return (
    <>
      <div class="bar switch-on">
        {children}
        <KeepCheck />
        <Button kind="primary" onClick={run}>
          {label}
        </Button>
      </div>
      {error !== null && <Alert>{problemsText(error)}</Alert>}
    </>
  );
}
