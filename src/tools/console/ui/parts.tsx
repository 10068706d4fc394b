// Basic components of all pages: buttons, badges, fields, panels, notices. They load no data.

import type { ButtonHTMLAttributes, ComponentChildren, FormHTMLAttributes } from 'preact';
import { useEffect, useId, useRef } from 'preact/hooks';
import { textOf } from '../lib/api.ts';
import { rememberFocus } from '../lib/focus.ts';
import { useAction } from '../lib/form.ts';
import { count, fieldsText } from '../lib/format.ts';
import type { StreamState } from '../lib/live.ts';
import { answerText, t } from '../lib/words.ts';
import { Icon } from './icons.tsx';

type Children = { readonly children?: ComponentChildren };

export function Panel({
  title,
  tools,
  children,
  flush = false,
}: Children & { readonly title?: ComponentChildren; readonly tools?: ComponentChildren; readonly flush?: boolean }) {
  return (
    <section class={flush ? 'panel flush' : 'panel'}>
      {(title !== undefined || tools !== undefined) && (
        <header class="panel-head">
          {title !== undefined && <h2>{title}</h2>}
          {tools !== undefined && <div class="tools">{tools}</div>}
        </header>
      )}
      {children}
    </section>
  );
}

/** Colour by state, `calm` by default; a badge always has text as well. */
const TONES: Readonly<Record<string, string>> = {
  connected: 'good',
  stalled: 'bad',
  silent: 'warn',
  retrying: 'warn',
  error: 'bad',
  disabled: 'off',
  disconnected: 'off',
  refused: 'bad',
  dropped: 'warn',
  up: 'good',
  down: 'off',
  draining: 'warn',
  resting: 'warn',
  unhealthy: 'bad',
  failing: 'bad',
  allowed: 'good',
  denied: 'bad',
  debug: 'off',
  warn: 'warn',
  fatal: 'bad',
  good: 'good',
  bad: 'bad',
  off: 'off',
};

export function Badge({ state, text }: { readonly state: string; readonly text?: string }) {
  return <span class={`badge ${TONES[state] ?? 'calm'}`}>{text ?? t(state)}</span>;
}

export function Button({
  icon,
  kind = '',
  children,
  ...rest
}: Children & { readonly icon?: string; readonly kind?: string } & ButtonHTMLAttributes<HTMLButtonElement>) {
  return (
    <button type="button" class={`button ${kind}`} {...rest}>
      {icon !== undefined && <Icon name={icon} />}
      {children !== undefined && <span>{children}</span>}
    </button>
  );
}

/** An icon-only button; its label is the accessible name and tooltip. */
export function IconButton({
  icon,
  label,
  ...rest
}: { readonly icon: string; readonly label: string } & ButtonHTMLAttributes<HTMLButtonElement>) {
  return (
    <button type="button" class="icon-button" aria-label={label} title={label} {...rest}>
      <Icon name={icon} />
    </button>
  );
}

/** A labelled input; `problem` is shown below it and read out with it. */
function Field({
  label,
  hint,
  problem,
  wide = false,
  children,
}: {
  readonly label: string;
  readonly hint?: string;
  readonly problem?: string | null;
  readonly wide?: boolean;
  readonly children: (ids: { id: string; 'aria-describedby'?: string; 'aria-invalid'?: 'true' }) => ComponentChildren;
}) {
  const id = useId();
  const wrong = problem !== undefined && problem !== null && problem !== '';
  const told = wrong || hint !== undefined;
  return (
    <div class={`field${wide ? ' wide' : ''}${wrong ? ' wrong' : ''}`}>
      <label for={id}>{label}</label>
      {children({
        id,
        ...(told ? { 'aria-describedby': `${id}-note` } : {}),
        ...(wrong ? { 'aria-invalid': 'true' as const } : {}),
      })}
      {told && (
        <p class={wrong ? 'note problem' : 'note'} id={`${id}-note`}>
          {wrong ? answerText(problem) : hint}
        </p>
      )}
    </div>
  );
}

/** Props of every input; the page owns the value. */
interface InputProps<T> {
  readonly label: string;
  readonly value: T;
  readonly onValue: (value: T) => void;
}

interface ToggleProps extends InputProps<boolean> {
  readonly disabled?: boolean;
}

/** One of a few labelled values. */
interface ChoiceProps<T extends string> extends InputProps<T> {
  readonly options: readonly (readonly [T, string])[];
}

interface TextProps extends InputProps<string> {
  readonly hint?: string;
  readonly problem?: string | null;
  readonly wide?: boolean;
  readonly mono?: boolean;
  readonly secret?: boolean;
  readonly rows?: number;
  readonly placeholder?: string;
  readonly required?: boolean;
  readonly disabled?: boolean;
  readonly name?: string;
  readonly autocomplete?: string;
}

export function TextField({ label, value, onValue, hint, problem, wide, mono, rows, secret, ...rest }: TextProps) {
  const read = (event: Event): void => onValue((event.currentTarget as HTMLInputElement | HTMLTextAreaElement).value);
  const common = { class: mono === true ? 'mono' : '', value, onInput: read, spellcheck: false, ...rest };
  return (
    <Field label={label} hint={hint} problem={problem} wide={wide}>
      {(ids) => {
        if (rows !== undefined) return <textarea rows={rows} {...common} {...ids} />;
        return secret === true ? <input type="password" {...common} {...ids} /> : <input {...common} {...ids} />;
      }}
    </Field>
  );
}

export function SelectField<T extends string>({
  label,
  value,
  onValue,
  options,
  hint,
  problem,
  wide,
  disabled,
}: ChoiceProps<T> & Pick<TextProps, 'hint' | 'problem' | 'wide' | 'disabled'>) {
  return (
    <Field label={label} hint={hint} problem={problem} wide={wide}>
      {(ids) => (
        <select
          value={value}
          disabled={disabled}
          onChange={(event) => onValue(event.currentTarget.value as T)}
          {...ids}
        >
          {options.map(([key, text]) => (
            <option key={key} value={key}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

export function Check({ label, value, onValue, disabled }: ToggleProps) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={value}
        disabled={disabled}
        onChange={(event) => onValue(event.currentTarget.checked)}
      />
      <span>{label}</span>
    </label>
  );
}

/** A toggle that takes effect immediately. */
export function Switch({ label, value, onValue, disabled }: ToggleProps) {
  return (
    <button
      type="button"
      role="switch"
      class="switch"
      aria-checked={value}
      aria-label={label}
      title={label}
      disabled={disabled}
      onClick={() => onValue(!value)}
    >
      <span />
    </button>
  );
}

/** A segmented control: all options are visible. */
export function Choice<T extends string>({ label, value, onValue, options }: ChoiceProps<T>) {
  return (
    <fieldset class="choice" aria-label={label}>
      {options.map(([key, text]) => (
        <button key={key} type="button" aria-pressed={key === value} onClick={() => onValue(key)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}

export function SearchBox({ label, value, onValue }: InputProps<string>) {
  return (
    <div class="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={value}
        spellcheck={false}
        onInput={(event) => onValue(event.currentTarget.value)}
      />
    </div>
  );
}

/** A keyboard-accessible scroll area. */
export function Scroll({ label, look, children }: Children & { readonly label: string; readonly look: string }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls has to be reached without a mouse
    <section class={look} aria-label={label} tabIndex={0}>
      {children}
    </section>
  );
}

/** A form that the page sends itself. */
export function ActionForm({ onSend, ...rest }: FormHTMLAttributes<HTMLFormElement> & { readonly onSend: () => void }) {
  const submit = (event: Event): void => {
    event.preventDefault();
    onSend();
  };
  return <form onSubmit={submit} {...rest} />;
}

/** Fields within a form that are no part of what it sends, such as those of a test. Enter must not send the form. */
export function Aside({
  look,
  onEnter,
  children,
}: Children & { readonly look?: string; readonly onEnter?: () => void }) {
  const onKeyDown = (event: KeyboardEvent): void => {
    const isField = event.target instanceof HTMLInputElement || event.target instanceof HTMLSelectElement;
    if (event.key !== 'Enter' || event.isComposing || !isField) return;
    event.preventDefault();
    onEnter?.();
  };
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: it only takes the keys of the fields within
    <div class={look} onKeyDown={onKeyDown}>
      {children}
    </div>
  );
}

/** Below a live list that has had to let its oldest entries go. */
export function OnlyNewest({ shown, most }: { readonly shown: number; readonly most: number }) {
  return shown < most ? null : <Empty>{t('Only the newest {n} are shown.', { n: count(most) })}</Empty>;
}

export function Empty({ children }: Children) {
  return <p class="empty">{children}</p>;
}

/** An item of a live list, where that has missed others. */
export function Gap({ missed }: { readonly missed?: number }) {
  return (
    <li class="gap">
      {missed === undefined
        ? t('The page was not connected here, so entries may be missing.')
        : t('Not shown here: {n}', { n: count(missed) })}
    </li>
  );
}

/** The state of a page's own stream. */
export function StreamBadge({ link, isPaused }: { readonly link: StreamState; readonly isPaused: boolean }) {
  if (isPaused) return <Badge state="warn" text={t('Paused')} />;
  if (link === 'open') return <Badge state="good" text={t('Live')} />;
  return link === 'lost' ? (
    <Badge state="bad" text={t('Disconnected')} />
  ) : (
    <Badge state="calm" text={t('Connecting')} />
  );
}

/** An error message that screen readers announce; nothing if there is none. */
export function Alert({ children }: Children) {
  if (children === null || children === undefined) return null;
  return (
    <p class="failed" role="alert">
      {typeof children === 'string' ? answerText(children) : children}
    </p>
  );
}

export function Failed({ error }: { readonly error: unknown }) {
  return error === null || error === undefined ? null : <Alert>{textOf(error)}</Alert>;
}

/** A list of name-value pairs. */
export function Facts({ rows }: { readonly rows: readonly (readonly [string, ComponentChildren])[] }) {
  return (
    <dl class="facts">
      {rows.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A modal dialog. The browser traps the focus and closes it on Escape. The focus then returns to where it was. */
export function Dialog({
  title,
  onClose,
  onDismiss,
  wide = false,
  role,
  children,
}: Children & {
  readonly title: string;
  readonly onClose: () => void;
  /** Called in place of closing it, on Escape and by the button in its head. */
  readonly onDismiss?: () => void;
  readonly wide?: boolean;
  readonly role?: 'alertdialog';
}) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useEffect(() => {
    const dialog = element.current;
    const restoreFocus = rememberFocus();
    if (dialog !== null && !dialog.open) dialog.showModal();
    return restoreFocus;
  }, []);
  const onCancel = (event: Event): void => {
    if (onDismiss === undefined) return;
    event.preventDefault();
    onDismiss();
  };
  // Browsers let a page refuse `cancel` only once in a row, but the key each time.
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === 'Escape' && !event.isComposing) onCancel(event);
  };
  return (
    <dialog
      ref={element}
      role={role}
      class={wide ? 'wide' : ''}
      aria-labelledby={id}
      {...{ onClose, onCancel, onKeyDown }}
    >
      <header class="dialog-head">
        <h2 id={id}>{title}</h2>
        <IconButton icon="close" label={t('Close')} onClick={onDismiss ?? onClose} />
      </header>
      {children}
    </dialog>
  );
}

/** Confirmation for an irreversible action. */
export function Confirm({
  title,
  action,
  onYes,
  onClose,
  children,
}: Children & {
  readonly title: string;
  readonly action: string;
  readonly onYes: () => Promise<void>;
  readonly onClose: () => void;
}) {
  const { busy, error, run } = useAction(() => onYes().then(onClose));
  return (
    <Dialog title={title} onClose={onClose}>
      <div class="dialog-body">{children}</div>
      <Failed error={error} />
      <footer class="dialog-foot">
        <Button onClick={onClose}>{t('Cancel')}</Button>
        <Button kind="danger" onClick={run} disabled={busy}>
          {action}
        </Button>
      </footer>
    </Dialog>
  );
}

/** Download links for a list. @param file its address in a format */
export function ExportLinks({ file }: { readonly file: (format: 'jsonl' | 'csv') => string }) {
  return (
    <>
      <a class="button" href={file('jsonl')} download>
        JSON
      </a>
      <a class="button" href={file('csv')} download>
        CSV
      </a>
    </>
  );
}

/** The text of a log line. It stays in English, so that it can be found in the log file. */
export function LogText({ text, fields }: { readonly text: string; readonly fields: object }) {
  return (
    <>
      <span class="log-text" lang="en">
        {text}
      </span>
      <code class="log-fields">{fieldsText(fields)}</code>
    </>
  );
}
