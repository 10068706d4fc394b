// Parts shared by all bridge forms: rule list, other keys, errors and buttons.
import type { ComponentChildren, ComponentType } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../lib/api.ts';
import { type Binding, type ByField, bindForm, type Form, type Problems, problemsOf } from '../../lib/form.ts';
import { kept } from '../../lib/keep.ts';
import { t } from '../../lib/words.ts';
import { BlockFooter, type Closing, TestToggle, useSave } from '../../ui/form.tsx';
import { Alert, Button, Check, IconButton, SelectField, TextField } from '../../ui/parts.tsx';
import { ConnectionTest, type Tested } from './connection-test.tsx';

/** Trace header handling; "" = the default. */
export function TraceField(binding: Binding<string>) {
  return (
    <SelectField
      label={t('Trace header')}
      {...binding}
      options={[
        ['', t('default')],
        ['keep', t('leave unchanged')],
        ['strip', t('remove')],
        ['add', t('add')],
      ]}
    />
  );
}

interface RuleListProps<Rule> extends Binding<readonly Rule[]> {
  /** The key of the list in the bridge's document. */
  readonly list: string;
  readonly problems: Problems;
  readonly empty: () => Rule;
  /** The label of the button that adds a rule. */
  readonly words: string;
  readonly direction?: string;
  /** Binds the switch of a rule that can be disabled. */
  readonly enabled?: (rule: Form<Rule>) => Binding<boolean>;
  readonly tester?: (rule: Rule) => ComponentChildren;
  /** The fields of one rule. */
  readonly children: (rule: Form<Rule>) => ComponentChildren;
}

/** All rules of one list, plus the add button. */
export function RuleEditors<Rule>({ list, value: rules, onValue, problem, problems, ...look }: RuleListProps<Rule>) {
  const editor = (values: Rule, i: number) => {
    const rule = bindForm(
      values,
      (next) => onValue(rules.map((old, at) => (at === i ? next : old))),
      problems,
      `${list}/${i}/`,
    );
    const n = i + 1;
    return (
      <fieldset key={i} class="rule">
        <legend>
          {t('Rule {n}', { n })} {look.direction}
        </legend>
        <div class="rule-tools">
          {look.enabled && <Check label={t('on')} {...look.enabled(rule)} />}
          <IconButton
            icon="trash"
            label={t('Remove rule {n}', { n })}
            onClick={() => onValue(rules.filter((_, at) => at !== i))}
          />
        </div>
        <div class="fields">{look.children(rule)}</div>
        <Alert>{problems.get(`${list}/${i}`)}</Alert>
        {look.tester && <TestToggle>{() => look.tester?.(values)}</TestToggle>}
      </fieldset>
    );
  };
  return (
    <>
      {rules.map(editor)}
      <Alert>{problem}</Alert>
      <Button icon="plus" onClick={() => onValue([...rules, look.empty()])}>
        {look.words}
      </Button>
    </>
  );
}

/** Fields that both kinds of bridges have. */
interface Framed {
  readonly name: string;
  readonly more: string;
  readonly enable: boolean;
}

export interface BridgeFormProps<T> extends Closing {
  /** The initial values; null for a new bridge. */
  readonly form: T | null;
  /** The field that selects the kind of bridge. */
  readonly direction: ComponentChildren;
}

interface FrameProps<T> extends Omit<BridgeFormProps<T>, 'form'> {
  readonly type: Tested['type'];
  readonly values: T;
  readonly onValues: (values: T) => void;
  readonly document: NonNullable<Tested['document']>;
  readonly byField: ByField;
  readonly isNew: boolean;
  readonly moreHint: string;
  readonly autocomplete?: 'off';
  /** The fields beside the name. */
  readonly connection: ComponentType<Form<T>>;
  readonly children: (form: Form<T>) => ComponentChildren;
}

export function BridgeFrame<T extends Framed>(props: FrameProps<T>) {
  const { type, values, document, byField, isNew, moreHint, autocomplete, onClose, children } = props;
  const [problems, setProblems] = useState<Problems>(new Map());
  const { busy, save } = useSave(props, (error) => setProblems(problemsOf(error, byField)));
  const form = bindForm(values, props.onValues, problems);
  const { field } = form;
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    const made = document();
    if ('problem' in made) {
      setProblems(byField([made.problem]));
      return;
    }
    const kind = type === 'mqtt' ? type : 'nng';
    const change = { keep: kept(), body: made.document };
    const which = { name: values.name, type: type === 'mqtt' ? undefined : type };
    const n = values.name;
    if (isNew) save(call(`POST /${kind}/bridges`, change), t('Bridge {n} added.', { n }));
    else save(call(`PUT /${kind}/bridges/{name}`, { ...which, ...change }), t('Bridge {n} changed.', { n }));
  };
  return (
    <form class="bridge-form" onSubmit={onSubmit} noValidate autocomplete={autocomplete}>
      <div class="dialog-body">
        <div class="fields">
          {props.direction}
          <TextField label={t('Name')} {...field('name')} disabled={!isNew} mono />
          <props.connection {...form} />
        </div>
        {children(form)}
        <ConnectionTest
          tested={{ type, name: values.name.trim(), document }}
          onProblems={(list) => setProblems(byField(list))}
        />
        <details open={problems.has('more')}>
          <summary>{t('More keys')}</summary>
          <TextField label={t('Other keys as JSON')} hint={moreHint} {...field('more')} rows={6} mono wide />
        </details>
        <Alert>{problems.get('')}</Alert>
      </div>
      <BlockFooter disabled={busy} onClose={onClose} enable={field('enable')} />
    </form>
  );
}
