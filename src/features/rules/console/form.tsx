// The form for a rule: source, expressions, destination, and a test of the draft. Errors from the gateway are shown at
// their field.
import { useState } from 'preact/hooks';
import type { ApiProblem } from '../../../tools/admin/admin.ts';
import { ApiError } from '../../../tools/admin/client.ts';
import {
  type BlockSchema,
  type Draft,
  fieldText,
  type KeysOf,
  problemsAt,
  problemsBeside,
} from '../../../tools/console/lib/block.ts';
import { type ChangeReport, change } from '../../../tools/console/lib/change.ts';
import { kept } from '../../../tools/console/lib/keep.ts';
import { useData } from '../../../tools/console/lib/live.ts';
import type { ConfigTree, RuleRow } from '../../../tools/console/lib/types.ts';
import { t } from '../../../tools/console/lib/words.ts';
import {
  effective,
  type FormBlock,
  fallbackField,
  flagOf,
  type KeyField,
  KeyFields,
  NameField,
  QOS_WORDS,
} from '../../../tools/console/ui/block.tsx';
import { type Closing, FormDialog, TestToggle } from '../../../tools/console/ui/form.tsx';
import { Alert, Button, IconButton, TextField } from '../../../tools/console/ui/parts.tsx';
import type { RULE } from '../keys/schema.ts';
import { RuleTrial } from './trial.tsx';

/** The placeholders of `to`, by what the rule sends. */
const PLACEHOLDERS = {
  messages: '{1} {topic} {json:a.b}',
  items: '{1} {topic} {json:a.b} {key} {item:a.b}',
  alarms: '{1} {topic}',
  windows: '{1} {topic} {key}',
  samples: '{1} {topic} {key}',
  conditions: '{1} {topic}',
};

function kindOf(rule: FormBlock): keyof typeof PLACEHOLDERS {
  const isOn = (key: string): boolean => /[1-9:]/.test(effective(rule, key));
  if (isOn('silent_for')) return 'alarms';
  if (isOn('window')) return 'windows';
  if (isOn('every')) return 'samples';
  if (isOn('for')) return 'conditions';
  return effective(rule, 'each') === '' ? 'messages' : 'items';
}

/** What is sent without `set`. */
function plainResult(rule: FormBlock): string {
  const kind = kindOf(rule);
  if (kind === 'alarms') return t('None: the alarm has topic, silent and last.');
  if (kind === 'conditions') return t('None: the alarm has topic, active and since.');
  if (kind === 'samples' && effective(rule, 'to_table') === '') return t('None: the sample has the last values.');
  if (kind === 'windows')
    return effective(rule, 'to_table') === ''
      ? t('None: the result has time, count, mean, min, max and last.')
      : t('None: the columns are topic, key, count, mean, min, max and last.');
  if (effective(rule, 'to_table') !== '')
    return kind === 'items'
      ? t('None: the columns are topic, key, payload and value.')
      : t('None: the columns are topic and payload.');
  if (effective(rule, 'value') !== '') return t('None: the value is the whole result.');
  return kind === 'items' ? t('None: each item is sent as it is.') : t('None: the payload is sent unchanged.');
}

/** Keys of the new object with their expressions. */
function SetFields(rule: FormBlock) {
  const { set: value = {} } = rule.values;
  const rows: readonly (readonly [key: string, expression: string])[] = Array.isArray(value)
    ? value
    : Object.entries(Object(value));
  const setRows = (set: typeof rows): void => rule.set({ set });
  const isRow = effective(rule, 'to_table') !== '';
  const problemAt = (pointer: string) => rule.problems.find((one) => one.pointer === pointer)?.message;
  return (
    <fieldset class="rule">
      <legend>{isRow ? t('Columns') : t('New JSON object')}</legend>
      <p class="note">
        {rows.length === 0
          ? plainResult(rule)
          : isRow
            ? t('Each key is a column, with a CEL expression.')
            : t('Each key with a CEL expression. The key * copies all fields of an object.')}
      </p>
      {rows.map(([key, expression], i) => (
        <div key={i} class="fields set-row">
          <TextField
            label={t('Key {n}', { n: i + 1 })}
            value={key}
            onValue={(text) => setRows(rows.with(i, [text, expression]))}
            mono
          />
          <TextField
            label={t('Expression {n}', { n: i + 1 })}
            value={expression}
            onValue={(text) => setRows(rows.with(i, [key, text]))}
            problem={problemAt(`/set/${key.replaceAll('~', '~0').replaceAll('/', '~1')}`)}
            placeholder="payload.temp"
            mono
          />
          <IconButton
            icon="trash"
            label={t('Remove key {n}', { n: i + 1 })}
            onClick={() => setRows(rows.toSpliced(i, 1))}
          />
        </div>
      ))}
      <Alert>{problemAt('/set')}</Alert>
      <Button icon="plus" onClick={() => setRows([...rows, ['', '']])}>
        {t('Add a key')}
      </Button>
    </fieldset>
  );
}

/** A choice among the configured tables. A name that is not among them is kept. */
function tableField(rule: FormBlock, tables: readonly string[]): KeyField<'to_table'> {
  const chosen = effective(rule, 'to_table');
  const names = [...new Set(['', ...tables, chosen])];
  const words = Object.fromEntries(names.map((name) => [name, name || t('none')]));
  return { key: 'to_table', label: t('To: table'), words, hint: t('Tables are declared in the configuration file.') };
}

/** The same for the webhooks. `true` chooses the one without a name. */
function webhookField(rule: FormBlock, webhooks: readonly string[]): KeyField<'to_webhook'> {
  const names = Object.fromEntries([...webhooks, effective(rule, 'to_webhook')].map((name) => [name, name]));
  return { key: 'to_webhook', label: t('to the webhook'), words: { ...names, false: t('none'), true: t('webhook') } };
}

/** The keys that only some kinds use. One that is filled in stays visible, so that it can be cleared. */
function dependentFields(rule: FormBlock): KeyField<'hold' | 'value' | 'time' | 'wait'>[] {
  const kind = kindOf(rule);
  const ofOthers = kind === 'messages' || kind === 'items' ? ['value'] : [];
  const used = kind === 'windows' ? ['value', 'time', 'wait'] : kind === 'samples' ? ['hold', 'value'] : ofOthers;
  const fields = [
    { key: 'hold', label: t('A value counts for'), hint: t('0 = until the next one.'), placeholder: '5m' },
    {
      key: 'value',
      label: t('Value (CEL)'),
      hint: t('Empty = the item, or the payload.'),
      placeholder: 'payload.temp',
    },
    {
      key: 'time',
      label: t('Time of a reading (CEL)'),
      hint: t('Empty = the time of arrival.'),
      placeholder: 'payload.time',
    },
    { key: 'wait', label: t('Wait for late readings'), placeholder: t('default') },
  ] as const;
  return fields.map((field) => ({ ...field, hidden: !used.includes(field.key) && !rule.values[field.key] }));
}

function fieldsOf(
  rule: FormBlock,
  config: ConfigTree | null,
): Record<'source' | 'target' | 'pace', KeyField<KeysOf<typeof RULE>>[]> {
  const kind = kindOf(rule);
  return {
    source: [
      {
        key: 'from',
        label: t('From: topic filters, one per line'),
        hint: t('nng:<bridge> = messages received by that NNG bridge'),
        placeholder: 'sensor/+/data',
      },
      {
        key: 'each',
        label: t('Split into items (CEL)'),
        hint: t('A map or a list. The other expressions then have key and item.'),
        placeholder: 'payload.values',
      },
      {
        key: 'silent_for',
        label: t('Alarm after silence of'),
        hint: t('Nothing is forwarded. The new object can use topic, silent and last.'),
        placeholder: '10m',
      },
      {
        key: 'window',
        label: t('Sum up in windows of'),
        hint: t('The new object can use topic, key, start, count, sum, mean, min, max, last and increase.'),
        placeholder: t('1m, or shifts: 06:00, 14:00, 22:00'),
      },
      {
        key: 'every',
        label: t('Send the last values every'),
        hint: t('Topics with the same target form one sample.'),
        placeholder: '10s',
      },
      {
        key: 'for',
        label: t('Alarm when the condition lasts'),
        hint: t('Nothing is forwarded. The new object can also use active and since.'),
        placeholder: '1m',
      },
      ...dependentFields(rule),
      {
        key: 'where',
        label: t('Where (CEL)'),
        hint: t('Empty = every message. topic, payload, qos, retain, clientId, username, properties, now'),
        placeholder: 'payload.temp > 20',
        wide: true,
      },
    ],
    target: [
      { key: 'to', label: t('To: topic'), hint: PLACEHOLDERS[kind], placeholder: 'alarm/{1}' },
      { ...fallbackField(rule, 'to'), ...(kind === 'items' && { hidden: false }) },
      { key: 'to_nng', label: t('To: NNG bridge'), placeholder: t('none') },
      tableField(rule, Object.keys(config?.tables ?? {})),
      webhookField(rule, Object.keys(config?.webhooks ?? {})),
      {
        key: 'qos',
        label: 'QoS',
        words: QOS_WORDS,
        unset: kind === 'messages' || kind === 'items' ? t('unchanged') : t('default'),
      },
      { key: 'retain', label: 'RETAIN' },
    ],
    pace: [
      { key: 'changed', label: t('Only when this changes (CEL)'), placeholder: 'payload.temp' },
      { key: 'by', label: t('by at least') },
      { key: 'throttle', label: t('At most one message per topic in'), placeholder: '10s' },
      {
        key: 'payload',
        label: t('Payload type in expressions'),
        words: { auto: t('JSON, else text, else bytes'), json: 'JSON', text: t('Text'), bytes: t('bytes') },
      },
    ],
  };
}

/** In an object, the later of two rows with one key would replace the earlier. */
function repeatedKey(rows: unknown): string | undefined {
  const keys: string[] = Array.isArray(rows) ? rows.filter((row) => row.join('') !== '').map(([key]) => key) : [];
  return keys.find((key, i) => keys.indexOf(key) < i);
}

interface DialogProps extends Closing {
  readonly schema: BlockSchema;
  /** null for a new one. */
  readonly rule: RuleRow | null;
}

export function RuleDialog({ schema, rule, ...closing }: DialogProps) {
  const isNew = rule === null;
  const [values, setValues] = useState<Draft>(
    isNew ? {} : { ...schema.withoutDefaults(schema.draftOf(rule)), name: rule.name },
  );
  const [problems, setProblems] = useState<readonly ApiProblem[]>([]);
  const set = (edit: Draft): void => {
    setValues({ ...values, ...edit });
    // Editing a field clears its error.
    setProblems(problemsBeside(problems, Object.keys(edit)));
  };
  const block: FormBlock = { schema, values, initial: {}, preset: {}, problems, set };
  const config = useData('GET /config', {}).value as ConfigTree | null;
  const { source, target, pace } = fieldsOf(block, config);
  const shown = ['name', 'set', ...[...source, ...target, ...pace].map(({ key }) => key)];
  const name = fieldText(values.name).trim();
  const body = schema.documentOf(values);
  const save = async (): Promise<ChangeReport> => {
    if (name === '') throw new ApiError(0, { pointer: '/name', message: t('A name is required.') });
    const twice = repeatedKey(values.set);
    if (twice !== undefined)
      throw new ApiError(0, { pointer: '/set', message: t('The key {n} comes twice.', { n: twice }) });
    return change('PUT /rules/{name}', { name, if_match: rule?.etag ?? 'new', keep: kept(), body });
  };
  const done = isNew ? t('Rule {n} added.', { n: name }) : t('Rule {n} changed.', { n: name });
  const title = isNew ? t('Add a rule') : t('Rule {n}', { n: name });
  return (
    <FormDialog
      {...{ title, save, done }}
      {...closing}
      onProblems={setProblems}
      enable={flagOf(block, 'enable')}
      keepable
      wide
    >
      <KeyFields block={block} fields={source}>
        <NameField block={block} disabled={!isNew} />
      </KeyFields>
      <SetFields {...block} />
      <KeyFields block={block} fields={target} />
      <details open={pace.some(({ key }) => key in values || problemsAt(problems, key).length > 0)}>
        <summary>{t('Only changes, rate, payload type')}</summary>
        <KeyFields block={block} fields={pace} />
      </details>
      <Alert>{problemsBeside(problems, shown).at(0)?.message}</Alert>
      <TestToggle>
        {() => <RuleTrial rule={body} from={fieldText(values.from)} hasWindow={kindOf(block) === 'windows'} />}
      </TestToggle>
    </FormDialog>
  );
}
