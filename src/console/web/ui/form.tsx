// Parts that the console's forms share: saving, removing, the dialog footer, and fields that recur.
import type { ComponentChildren, ComponentProps } from 'preact';
import { useState } from 'preact/hooks';
import type { KeptJson } from '../../../admin/api/keeping.ts';
import { type Binding, literalOptions } from '../lib/form.ts';
import { t } from '../lib/words.ts';
import { KeepCheck } from './keep-check.tsx';
import { Button, Check, Confirm, SelectField, TextField } from './parts.tsx';
import { tell } from './toast.tsx';

export interface Closing {
  readonly onClose: () => void;
  readonly onSaved: () => void;
}

/** `save` awaits a request, then shows `notice` and closes the dialog. After a failure the dialog stays open. */
export function useSave({ onSaved, onClose }: Closing, onError: (error: unknown) => void) {
  const [busy, setBusy] = useState(false);
  const save = (request: Promise<unknown>, notice: string): void => {
    setBusy(true);
    request.then(
      () => {
        tell(notice);
        onSaved();
        onClose();
      },
      (error: unknown) => {
        onError(error);
        setBusy(false);
      },
    );
  };
  return { busy, save };
}

export function SaveFooter({
  disabled,
  onClose,
  children,
}: {
  readonly disabled: boolean;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}) {
  return (
    <footer class="dialog-foot">
      {children}
      <span class="spring" />
      <Button onClick={onClose}>{t('Cancel')}</Button>
      <Button kind="primary" type="submit" disabled={disabled}>
        {t('Save')}
      </Button>
    </footer>
  );
}

/** The footer of a bridge's or rule's form. */
export function BlockFooter({ enable, ...footer }: ComponentProps<typeof SaveFooter> & { enable: Binding<boolean> }) {
  return (
    <SaveFooter {...footer}>
      <Check label={t('Enabled')} {...enable} />
      <KeepCheck />
    </SaveFooter>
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
