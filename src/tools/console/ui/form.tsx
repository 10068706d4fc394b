// Parts that the console's forms share: their dialog, removing, and fields that recur.

import type { ComponentChildren, ComponentProps } from 'preact';
import { useState } from 'preact/hooks';
import type { ApiProblem } from '../../admin/admin.ts';
import { type ChangeReport, Declined } from '../lib/change.ts';
import { type Binding, literalOptions, problemsOf, useAction } from '../lib/form.ts';
import { t } from '../lib/words.ts';
import { tellOutcome } from './changes.tsx';
import { KeepCheck } from './keep-check.tsx';
import { ActionForm, Button, Check, Choice, Confirm, Dialog, Failed, SelectField, TextField } from './parts.tsx';
import { useProblemFocus } from './problem-focus.ts';
import { TrialNote } from './unsettled.tsx';

export interface Closing {
  readonly onClose: () => void;
  readonly onSaved: () => void;
}

interface FormDialogProps extends Closing {
  readonly title: string;
  readonly wide?: boolean;
  readonly incomplete?: boolean;
  /** If it rejects, the dialog stays open. */
  readonly save: () => Promise<ChangeReport>;
  /** The notice once it is saved. */
  readonly done: string;
  /** Takes a failure, to show it at its fields. By default it is shown below them. */
  readonly onProblems?: (problems: readonly ApiProblem[]) => void;
  /** Whether the bridge or rule is enabled. */
  readonly enable?: Binding<boolean>;
  /** The change can be written to tidegate.d. */
  readonly keepable?: boolean;
  readonly children: ComponentChildren;
}

/** A dialog that adds or changes something. */
export function FormDialog(props: FormDialogProps) {
  const { title, wide, incomplete, save, done, onProblems, enable, keepable, onSaved, onClose, children } = props;
  const {
    busy,
    value: problems,
    error,
    run,
  } = useAction(async () => {
    try {
      tellOutcome(await save(), done);
    } catch (failure) {
      const found = failure instanceof Declined ? [] : problemsOf(failure);
      if (onProblems === undefined && found.length > 0) throw failure;
      onProblems?.(found);
      return found;
    }
    onSaved();
    onClose();
    return null;
  });
  const body = useProblemFocus<HTMLDivElement>(problems ?? error);
  const [isFilled, setFilled] = useState(false);
  const [asking, setAsking] = useState(false);
  return (
    <>
      <Dialog title={title} onClose={onClose} onDismiss={isFilled ? () => setAsking(true) : undefined} wide={wide}>
        <ActionForm onSend={run} onInput={() => setFilled(true)} noValidate autocomplete="off">
          <div class="dialog-body" ref={body}>
            {keepable && <TrialNote />}
            {children}
            <Failed error={error} />
          </div>
          <footer class="dialog-foot">
            {enable && <Check label={t('Enabled')} {...enable} />}
            {keepable && <KeepCheck />}
            <span class="spring" />
            <Button onClick={onClose}>{t('Cancel')}</Button>
            <Button kind="primary" type="submit" disabled={busy || incomplete}>
              {t('Save')}
            </Button>
          </footer>
        </ActionForm>
      </Dialog>
      {asking && (
        <Confirm
          title={t('Discard your changes?')}
          action={t('Discard')}
          onYes={async () => onClose()}
          onClose={() => setAsking(false)}
        >
          <p>{t('What you have entered is not saved yet.')}</p>
        </Confirm>
      )}
    </>
  );
}

export interface Removing {
  readonly onClose: () => void;
  readonly onRemoved: () => void;
}

interface RemoveProps extends Removing {
  readonly title: string;
  readonly name: string;
  readonly remove: () => Promise<ChangeReport>;
  /** It is a block of the configuration, which a trial covers. */
  readonly joinsTrial?: boolean;
  /** The consequences. */
  readonly children: ComponentChildren;
}

export function ConfirmRemove({ title, name: n, remove, joinsTrial, onClose, onRemoved, children }: RemoveProps) {
  const onYes = async (): Promise<void> => {
    const report = await remove();
    const stays = t('{n} is defined in other files, so it is kept but disabled.', { n });
    tellOutcome(report, report.note === undefined ? t('{n} removed.', { n }) : stays);
    onRemoved();
  };
  return (
    <Confirm title={title} action={t('Remove')} onClose={onClose} onYes={onYes}>
      <p>{children}</p>
      {joinsTrial && <TrialNote />}
    </Confirm>
  );
}

/** A password to store; the browser must not fill in the user's own. */
export function SecretField(props: ComponentProps<typeof TextField>) {
  return <TextField {...props} autocomplete="new-password" secret mono />;
}

export function QosField(binding: Binding<string>) {
  return <SelectField label="QoS" {...binding} options={literalOptions(['0', '1', '2'])} />;
}

/** How the sample of a rule's tester is written. */
export function SampleFormat(binding: Binding<'text' | 'hex'>) {
  const options = [
    ['text', t('Text')],
    ['hex', 'Hex'],
  ] as const;
  return <Choice label={t('Input format')} {...binding} options={options} />;
}

/** A link that shows and hides the tester of a rule. */
export function TestToggle({ children }: { readonly children: () => ComponentChildren }) {
  const [open, setOpen] = useState(false);
  return (
    <>
      <button type="button" class="link" aria-expanded={open} onClick={() => setOpen(!open)}>
        {open ? t('Hide the test') : t('Test this rule')}
      </button>
      {open && children()}
    </>
  );
}
