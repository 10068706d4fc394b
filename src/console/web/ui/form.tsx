// Parts that the console's forms share: their dialog, removing, and fields that recur.

import type { ComponentChildren, ComponentProps } from 'preact';
import { useState } from 'preact/hooks';
import type { ApiProblem } from '../../../admin/admin.ts';
import type { KeptJson } from '../../../admin/api/keeping.ts';
import { type Binding, literalOptions, problemsOf, useAction } from '../lib/form.ts';
import { t } from '../lib/words.ts';
import { KeepCheck } from './keep-check.tsx';
import { ActionForm, Button, Check, Confirm, Dialog, Failed, SelectField, TextField } from './parts.tsx';
import { tell } from './toast.tsx';

export interface Closing {
  readonly onClose: () => void;
  readonly onSaved: () => void;
}

interface FormDialogProps extends Closing {
  readonly title: string;
  readonly wide?: boolean;
  readonly incomplete?: boolean;
  /** Resolves to the notice to show. If it rejects, the dialog stays open. */
  readonly save: () => Promise<string>;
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
  const { title, wide, incomplete, save, onProblems, enable, keepable, onSaved, onClose, children } = props;
  const { busy, error, run } = useAction(async () => {
    try {
      tell(await save());
    } catch (failure) {
      if (onProblems === undefined) throw failure;
      return onProblems(problemsOf(failure));
    }
    onSaved();
    onClose();
  });
  return (
    <Dialog title={title} onClose={onClose} wide={wide}>
      <ActionForm onSend={run} noValidate autocomplete="off">
        <div class="dialog-body">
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
  );
}

export interface Removing {
  readonly onClose: () => void;
  readonly onRemoved: (kept?: KeptJson) => void;
}

interface RemoveProps extends Removing {
  readonly title: string;
  readonly remove: () => Promise<{ readonly code: number; readonly data?: KeptJson }>;
  /** The consequences. */
  readonly children: ComponentChildren;
}

export function ConfirmRemove({ title, remove, onClose, onRemoved, children }: RemoveProps) {
  return (
    <Confirm title={title} action={t('Remove')} onClose={onClose} onYes={async () => onRemoved((await remove()).data)}>
      <p>{children}</p>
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
