// The form for a rule: source, expressions, destination, and a test of the draft. Errors from the gateway are shown at
// their field.
import { useState } from 'preact/hooks';
import { call } from '../../lib/api.ts';
import { bindForm, type Form, type Problems, problemsOf } from '../../lib/form.ts';
import { kept } from '../../lib/keep.ts';
import { draftDocument, emptyDraft, type RuleDraft, ruleProblems, type SetRow } from '../../lib/rule-doc.ts';
import { t } from '../../lib/words.ts';
import { BlockFooter, type Closing, FallbackField, QosField, TestToggle, useSave } from '../../ui/form.tsx';
import { Alert, Button, Check, Dialog, IconButton, SelectField, TextField } from '../../ui/parts.tsx';
import { RuleTrial } from './trial.tsx';

/** Keys of the new object with their expressions. */
function SetFields({ values: draft, problems, set }: Form<RuleDraft>) {
  const change = (index: number, more: Partial<SetRow>): void =>
    set({ set: draft.set.map((row, i) => (i === index ? { ...row, ...more } : row)) });
  return (
    <fieldset class="rule">
      <legend>{t('New JSON object')}</legend>
      <p class="note">
        {draft.set.length === 0
          ? t('None: the payload is sent unchanged.')
          : t('Each key with a CEL expression. The key * copies all fields of an object.')}
      </p>
      {draft.set.map((row, i) => (
        <div key={i} class="fields set-row">
          <TextField label={t('Key {n}', { n: i + 1 })} value={row.key} onValue={(key) => change(i, { key })} mono />
          <TextField
            label={t('Expression {n}', { n: i + 1 })}
            value={row.expression}
            onValue={(expression) => change(i, { expression })}
            problem={problems.get(`set/${row.key}`)}
            placeholder="payload.temp"
            mono
          />
          <IconButton
            icon="trash"
            label={t('Remove key {n}', { n: i + 1 })}
            onClick={() => set({ set: draft.set.filter((_, other) => other !== i) })}
          />
        </div>
      ))}
      <Alert>{problems.get('set')}</Alert>
      <Button icon="plus" onClick={() => set({ set: [...draft.set, { key: '', expression: '' }] })}>
        {t('Add a key')}
      </Button>
    </fieldset>
  );
}

function SourceFields({ field }: Form<RuleDraft>) {
  return (
    <>
      <TextField
        label={t('From: topic filters, one per line')}
        {...field('from')}
        hint={t('nng:<bridge> = messages received by that NNG bridge')}
        placeholder="sensor/+/data"
        rows={2}
        mono
        wide
      />
      <TextField
        label={t('Where (CEL)')}
        {...field('where')}
        hint={t('Empty = every message. topic, payload, qos, retain, clientId, username, properties, now')}
        placeholder="payload.temp > 20"
        mono
        wide
      />
    </>
  );
}

function TargetFields({ values: draft, field }: Form<RuleDraft>) {
  return (
    <div class="fields">
      <TextField label={t('To: topic')} {...field('to')} hint={'{1} {topic} {json:a.b}'} placeholder="alarm/{1}" mono />
      <FallbackField template={draft.to} {...field('fallback_topic')} />
      <TextField label={t('To: NNG bridge')} {...field('to_nng')} placeholder={t('none')} mono />
      <QosField {...field('qos')} unset={t('unchanged')} />
      <div class="field check-field">
        <Check label="RETAIN" {...field('retain')} />
        <Check label={t('to the webhook')} {...field('to_webhook')} />
      </div>
    </div>
  );
}

function PaceFields({ values: draft, field, problems }: Form<RuleDraft>) {
  const open = ['changed', 'by', 'throttle', 'payload'].some((key) => problems.has(key));
  const used = draft.changed !== '' || draft.by !== '' || draft.throttle !== '' || draft.payload !== 'auto';
  return (
    <details open={open || used}>
      <summary>{t('Only changes, rate, payload type')}</summary>
      <div class="fields">
        <TextField label={t('Only when this changes (CEL)')} {...field('changed')} placeholder="payload.temp" mono />
        <TextField label={t('by at least')} {...field('by')} placeholder="0" mono />
        <TextField label={t('At most one message per topic in')} {...field('throttle')} placeholder="10s" mono />
        <SelectField
          label={t('Payload type in expressions')}
          {...field('payload')}
          options={[
            ['auto', t('JSON, else text, else bytes')],
            ['json', 'JSON'],
            ['text', t('Text')],
            ['bytes', t('bytes')],
          ]}
        />
      </div>
    </details>
  );
}

/**
 * @param draft the initial values; null for a new rule
 * @param taken names that a new rule cannot have
 */
export function RuleDialog({
  draft: initial,
  taken,
  ...closing
}: Closing & { readonly draft: RuleDraft | null; readonly taken: readonly string[] }) {
  const { onClose } = closing;
  const isNew = initial === null;
  const [draft, setDraft] = useState<RuleDraft>(initial ?? emptyDraft());
  const [problems, setProblems] = useState<Problems>(new Map());
  const { busy, save } = useSave(closing, (error) => setProblems(problemsOf(error, ruleProblems)));
  const change = (next: RuleDraft): void => {
    setDraft(next);
    const changed: string[] = (Object.keys(next) as (keyof RuleDraft)[]).filter((key) => next[key] !== draft[key]);
    // Editing a field clears its error.
    setProblems(new Map([...problems].filter(([key]) => !changed.includes(key))));
  };
  const part = bindForm(draft, change, problems);
  const { field } = part;
  const submit = (event: Event): void => {
    event.preventDefault();
    const name = draft.name.trim();
    const wrong =
      name === '' ? t('A name is required.') : isNew && taken.includes(name) ? t('This name is taken.') : '';
    if (wrong !== '') {
      setProblems(new Map([['name', wrong]]));
      return;
    }
    const notice = isNew ? t('Rule {n} added.', { n: name }) : t('Rule {n} changed.', { n: name });
    save(call('PUT /rules/{name}', { name, keep: kept(), body: draftDocument(draft) }), notice);
  };
  return (
    <Dialog title={isNew ? t('Add a rule') : t('Rule {n}', { n: draft.name })} onClose={onClose} wide>
      <form class="bridge-form" onSubmit={submit} noValidate autocomplete="off">
        <div class="dialog-body">
          <div class="fields">
            <TextField label={t('Name')} {...field('name')} disabled={!isNew} mono />
            <SourceFields {...part} />
          </div>
          <SetFields {...part} />
          <TargetFields {...part} />
          <PaceFields {...part} />
          <Alert>{problems.get('')}</Alert>
          <TestToggle>{() => <RuleTrial rule={draftDocument(draft)} from={draft.from} />}</TestToggle>
        </div>
        <BlockFooter disabled={busy} onClose={onClose} enable={field('enable')} />
      </form>
    </Dialog>
  );
}
