// The fields of a configuration block. A form names a key and labels it; the schema decides whether the block has that
// key, which input it gets, and what its choices and its default are (lib/block.ts).
import type { ComponentChildren, ComponentProps, ComponentType } from 'preact';
import type { ApiProblem } from '../../admin/admin.ts';
import { type BlockSchema, type Draft, fieldText, problemsAt, problemsBeside } from '../lib/block.ts';
import type { Binding } from '../lib/form.ts';
import type { Rule } from '../lib/types.ts';
import { t } from '../lib/words.ts';
import { SecretField, TestToggle } from './form.tsx';
import { Alert, Button, Check, IconButton, SelectField, TextField } from './parts.tsx';

const MASK = '***';

export const QOS_WORDS = { 0: '0', 1: '1', 2: '2' };

/** A block while it is edited. */
export interface FormBlock {
  readonly schema: BlockSchema;
  readonly values: Draft;
  /** The values when the form was opened. */
  readonly initial: Draft;
  /** The defaults of the chosen preset, and those that follow from it. */
  readonly preset: Draft;
  /** With pointers relative to the block. */
  readonly problems: readonly ApiProblem[];
  set(change: Draft): void;
}

type TextProps = ComponentProps<typeof TextField>;

export interface KeyField<Key = string>
  extends Pick<TextProps, 'label' | 'hint' | 'placeholder' | 'wide' | 'autocomplete'> {
  readonly key: Key;
  /** Labels of choices. They are the choices of a key that takes numbers. */
  readonly words?: Readonly<Record<string, string>>;
  /** The label for leaving out a choice that has no default. */
  readonly unset?: string;
  /** The box is checked for false. */
  readonly inverted?: boolean;
  /** Not shown, unless it has a problem. */
  readonly hidden?: boolean;
  readonly input?: ComponentType<TextProps>;
}

/** The value of a key, or else its default. */
export function effective({ values, preset, schema }: FormBlock, key: string): string {
  return fieldText(values[key] ?? preset[key] ?? schema.defaultOf(key));
}

export function flagOf(block: FormBlock, key: string, inverted = false): Binding<boolean> {
  return {
    value: (effective(block, key) === 'true') !== inverted,
    onValue: (on) => block.set({ [key]: on !== inverted }),
    problem: undefined,
  };
}

function KeyInput({ block, field }: { readonly block: FormBlock; readonly field: KeyField }) {
  const { key, words = {}, unset, inverted, hidden, input, ...look } = field;
  const info = block.schema.info(key);
  const problem = problemsAt(block.problems, key).at(0)?.message;
  if (info === undefined || (hidden === true && problem === undefined)) return null;
  // The gateway shows a secret as the mask, and keeps it when it gets the mask back.
  const masked = block.initial[key] === MASK;
  const onValue = (text: string): void => block.set({ [key]: text || (masked ? MASK : undefined) });
  if (info.type === 'true | false' && unset === undefined)
    return (
      <div class="field check-field">
        <Check label={look.label} {...flagOf(block, key, inverted)} />
        <Alert>{problem}</Alert>
      </div>
    );
  const known = block.schema.choices(key);
  const choices = (known.length > 0 ? known : Object.keys(words)).map((word) => [word, words[word] ?? word] as const);
  if (choices.length > 0) {
    const options = unset !== undefined && info.default === null ? [['', unset] as const, ...choices] : choices;
    return <SelectField {...look} {...{ onValue, problem, options }} value={effective(block, key)} />;
  }
  const Input = input ?? (info.secret ? SecretField : TextField);
  const value = fieldText(block.values[key]);
  return (
    <Input
      {...look}
      {...{ onValue, problem }}
      {...(info.type === 'list of text' && { rows: 2, wide: true })}
      value={masked && value === MASK ? '' : value}
      placeholder={fieldText(block.preset[key]) || (look.placeholder ?? block.schema.defaultOf(key))}
      hint={masked ? t('empty = unchanged') : look.hint}
      mono
    />
  );
}

export function KeyFields({
  block,
  fields,
  children,
}: {
  readonly block: FormBlock;
  readonly fields: readonly KeyField[];
  readonly children?: ComponentChildren;
}) {
  return (
    <div class="fields">
      {children}
      {fields.map((field) => (
        <KeyInput key={field.key} block={block} field={field} />
      ))}
    </div>
  );
}

/** The name of a bridge or rule, which is not a key of its block. */
export function NameField({ block, disabled }: { readonly block: FormBlock; readonly disabled: boolean }) {
  const problem = problemsAt(block.problems, 'name').at(0)?.message;
  const onValue = (name: string): void => block.set({ name });
  return <TextField label={t('Name')} value={fieldText(block.values.name)} {...{ onValue, problem, disabled }} mono />;
}

/** The fallback topic of a rule: shown if it is set, or if the topic `template` takes fields from the payload. */
export function fallbackField(rule: FormBlock, template: string): KeyField<'fallback_topic'> {
  const hidden = !effective(rule, template).includes('{json:') && effective(rule, 'fallback_topic') === '';
  return { key: 'fallback_topic', label: t('Topic if a field is missing'), placeholder: t('dropped'), hidden };
}

export function traceField(): KeyField<'trace'> {
  return {
    key: 'trace',
    label: t('Trace header'),
    words: { keep: t('leave unchanged'), strip: t('remove'), add: t('add') },
  };
}

/** A list of rules in a bridge. */
export interface RuleListLook {
  readonly key: string;
  /** The label of the button that adds a rule. */
  readonly words: string;
  /** Beside the button: what such a rule does. */
  readonly note?: string;
  readonly direction?: string;
  /** The values of a new rule. */
  readonly starter: Draft;
  readonly fields: (rule: FormBlock) => readonly KeyField[];
  /** Adds to a user's change of a rule what has to change with it. */
  readonly follow?: (rule: FormBlock, change: Draft) => Draft;
  readonly tester?: (rule: Rule) => ComponentChildren;
}

/** All rules of one list, plus the add button. */
export function RuleEditors({ block, look }: { readonly block: FormBlock; readonly look: RuleListLook }) {
  const schema = block.schema.list(look.key);
  const preset = block.schema.preset(block.values.preset, look.key);
  const rules = (block.values[look.key] ?? []) as readonly Draft[];
  const problems = problemsAt(block.problems, look.key);
  const setRules = (next: readonly Draft[]): void => block.set({ [look.key]: next });
  const editor = (values: Draft, i: number) => {
    const set = (change: Draft): void =>
      setRules(rules.with(i, { ...values, ...change, ...look.follow?.(rule, change) }));
    const rule: FormBlock = { schema, values, initial: {}, preset, problems: problemsAt(problems, String(i)), set };
    const fields = look.fields(rule);
    const n = i + 1;
    return (
      <fieldset key={i} class="rule">
        <legend>
          {t('Rule {n}', { n })} {look.direction}
        </legend>
        <div class="rule-tools">
          {schema.info('enable') && <Check label={t('on')} {...flagOf(rule, 'enable')} />}
          <IconButton
            icon="trash"
            label={t('Remove rule {n}', { n })}
            onClick={() => setRules(rules.toSpliced(i, 1))}
          />
        </div>
        <KeyFields block={rule} fields={fields} />
        <Alert>
          {
            problemsBeside(
              rule.problems,
              fields.map(({ key }) => key),
            ).at(0)?.message
          }
        </Alert>
        {look.tester && (
          <TestToggle>{() => look.tester?.(schema.documentOf(values, schema.documentOf(preset)))}</TestToggle>
        )}
      </fieldset>
    );
  };
  return (
    <>
      {rules.map(editor)}
      <Alert>{problems.find(({ pointer }) => pointer === '')?.message}</Alert>
      <div class="line">
        <Button icon="plus" onClick={() => setRules([...rules, look.starter])}>
          {look.words}
        </Button>
        {look.note && <span class="muted">{look.note}</span>}
      </div>
    </>
  );
}

/** What the form of one kind of bridge consists of. */
export interface BridgeLook {
  /** The values of a new bridge. */
  readonly starter: Draft;
  /** The defaults of the chosen preset that depend on other values. */
  readonly implied?: (values: Draft) => Draft;
  /** The fields beside the name. */
  readonly fields: (bridge: FormBlock) => readonly KeyField[];
  /** Further fields, and what frames them. */
  readonly section?: { readonly fields: () => readonly KeyField[]; readonly view: ComponentType<FormBlock> };
  readonly lists: readonly RuleListLook[];
  /** Amends the document before it is sent. */
  readonly finish?: (document: Record<string, unknown>, bridge: FormBlock) => void;
}
