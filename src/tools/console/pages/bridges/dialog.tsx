// The dialog for adding or editing a bridge: NNG (nng-form.tsx) or MQTT (uplinks/console/form.tsx). Keys that have no
// field are edited as JSON. Errors from the gateway are shown at their field.
import { useState } from 'preact/hooks';
import { ConnectionTest } from '../../../../features/connection-test/console/test.tsx';
import { mqttLook } from '../../../../features/uplinks/console/form.tsx';
import type { ApiProblem, NngDirection } from '../../../admin/admin.ts';
import type { BridgeStatusJson } from '../../../admin/api/bridges.ts';
import type { KeyInfo } from '../../../admin/api/settings.ts';
import { ApiError } from '../../../admin/client.ts';
import { call } from '../../lib/api.ts';
import { BlockSchema, type Draft, fieldText, pick, problemsBeside } from '../../lib/block.ts';
import { type ChangeReport, change } from '../../lib/change.ts';
import { kept } from '../../lib/keep.ts';
import type { Bridge } from '../../lib/types.ts';
import { t } from '../../lib/words.ts';
import { type BridgeLook, type FormBlock, flagOf, KeyFields, NameField, RuleEditors } from '../../ui/block.tsx';
import { type Closing, FormDialog } from '../../ui/form.tsx';
import { Alert, SelectField, TextField } from '../../ui/parts.tsx';
import { nngLook } from './nng-form.tsx';

type Kind = NngDirection | 'mqtt';

/** The bridge kinds; NNG ones use their SP names. */
const KINDS: readonly (readonly [Kind, string])[] = [
  ['pub', 'MQTT → NNG (pub)'],
  ['sub', 'NNG → MQTT (sub)'],
  ['push', 'MQTT → NNG (push)'],
  ['pull', 'NNG → MQTT (pull)'],
  ['pair', 'MQTT ↔ NNG (pair)'],
  ['req', 'MQTT → NNG → MQTT (req)'],
  ['rep', 'NNG → MQTT → NNG (rep)'],
  ['mqtt', 'MQTT ↔ MQTT'],
];

/** The pointer of a problem in the JSON of other keys. */
const MORE = '/more';

function formOf(keys: readonly KeyInfo[], kind: Kind): { schema: BlockSchema; look: BridgeLook } {
  const schema = new BlockSchema(keys, kind === 'mqtt' ? 'bridges.mqtt.*.' : `bridges.nng.${kind}.*.`);
  const look = kind === 'mqtt' ? mqttLook() : nngLook(kind);
  return { schema, look: { ...look, lists: look.lists.filter(({ key }) => schema.names().includes(key)) } };
}

function jsonText(keys: object): string {
  return Object.keys(keys).length === 0 ? '' : JSON.stringify(keys, null, 2);
}

function readJson(text: string): { document: Record<string, unknown> } | { problem: ApiProblem } {
  try {
    const document = JSON.parse(text.trim() || '{}');
    if (typeof document === 'object' && document !== null && !Array.isArray(document)) return { document };
    return { problem: { pointer: MORE, message: 'JSON object' } };
  } catch (error) {
    return { problem: { pointer: MORE, message: (error as Error).message } };
  }
}

/** The last section of the form would open behind the footer. */
function reveal({ currentTarget: section }: { readonly currentTarget: HTMLDetailsElement }): void {
  if (section.open) section.scrollIntoView({ block: 'nearest' });
}

/** A bridge as the gateway has it now: its status, and only the keys that its user has set. */
export async function writtenOf({ kind, name, type }: Bridge): Promise<BridgeStatusJson> {
  return (await call(`GET /${kind}/bridges/{name}`, { name, type: type ?? undefined, written: true })).data;
}

interface DialogProps extends Closing {
  readonly keys: readonly KeyInfo[];
  /** null for a new one. */
  readonly bridge: Bridge | null;
  /** See writtenOf(). The form starts with these keys, and saves no others. */
  readonly written?: BridgeStatusJson;
}

export function BridgeDialog({ keys, bridge, written, ...closing }: DialogProps) {
  const [kind, setKind] = useState<Kind>(bridge === null ? 'pub' : (bridge.type ?? 'mqtt'));
  const { schema, look } = formOf(keys, kind);
  const [initial] = useState<Draft>(() =>
    bridge === null ? { ...look.starter, enable: true } : { ...schema.draftOf(written ?? {}), name: bridge.name },
  );
  const [values, setValues] = useState(initial);
  const [problems, setProblems] = useState<readonly ApiProblem[]>([]);
  const set = (edit: Draft): void => {
    if (typeof edit.preset === 'string') choosePreset(edit.preset);
    else setValues({ ...values, ...edit });
  };
  const preset = { ...look.implied?.(values), ...schema.preset(values.preset) };
  const block: FormBlock = { schema, values, initial, preset, problems, set };
  const fields = look.fields(block);
  const shown = [
    'name',
    'enable',
    ...[...fields, ...(look.section?.fields() ?? []), ...look.lists].map(({ key }) => key),
  ];
  const [more, setMore] = useState(() =>
    jsonText(schema.documentOf(pick(bridge === null ? {} : initial, (key) => !shown.includes(key)))),
  );
  const name = fieldText(values.name).trim();

  function choosePreset(preset: string): void {
    const others = readJson(more);
    if ('document' in others) setMore(jsonText(schema.givingWay(others.document, values.preset, preset)));
    const starter = pick(look.starter, (key) => bridge === null && !(key in schema.preset(preset)));
    setValues({ ...starter, ...schema.givingWay(values, values.preset, preset), preset });
  }
  const chooseKind = (next: Kind): void => {
    const carried = {
      ...pick(values, (key) => ['name', 'enable', 'mode'].includes(key)),
      [`${next}_url`]: values[`${kind}_url`],
    };
    setValues({ ...formOf(keys, next).look.starter, ...carried });
    setKind(next);
    setProblems([]);
  };
  const document = (): ReturnType<typeof readJson> => {
    const made = readJson(more);
    if ('problem' in made) return made;
    schema.documentOf(
      pick(values, (key) => shown.includes(key)),
      made.document,
    );
    // A block whose last field was cleared stays. Its removal would also hide the keys that a file gives it later.
    for (const key of Object.keys(initial))
      if (key.includes('.') && shown.includes(key)) made.document[key.split('.')[0]] ??= {};
    look.finish?.(made.document, block);
    return { document: { ...made.document, name, type: kind === 'mqtt' ? undefined : kind } };
  };
  const save = async (): Promise<ChangeReport> => {
    const made = document();
    if ('problem' in made) throw new ApiError(0, made.problem);
    const [list, type] = kind === 'mqtt' ? ([kind, undefined] as const) : (['nng', kind] as const);
    const input = { keep: kept(), body: made.document };
    if (bridge === null) return change(`POST /${list}/bridges`, input);
    return change(`PUT /${list}/bridges/{name}`, { name, type, if_match: written?.etag, ...input });
  };
  const done = bridge === null ? t('Bridge {n} added.', { n: name }) : t('Bridge {n} changed.', { n: name });

  const others = problemsBeside(problems, shown);
  const inMore = others.find(({ pointer }) => pointer !== '')?.message;
  const title = bridge === null ? t('Add a bridge') : t('Bridge {n}', { n: name });
  return (
    <FormDialog
      {...{ title, save, done }}
      {...closing}
      onProblems={setProblems}
      enable={flagOf(block, 'enable')}
      keepable
      wide
    >
      <KeyFields block={block} fields={fields}>
        <SelectField
          label={t('Direction')}
          value={kind}
          onValue={chooseKind}
          options={KINDS}
          disabled={bridge !== null}
        />
        <NameField block={block} disabled={bridge !== null} />
      </KeyFields>
      {look.section && <look.section.view {...block} />}
      {look.lists.map((list) => (
        <RuleEditors key={list.key} block={block} look={list} />
      ))}
      <ConnectionTest key={kind} tested={{ type: kind, name, document }} onProblems={setProblems} />
      <details open={inMore !== undefined} onToggle={reveal}>
        <summary>{t('More keys')}</summary>
        <TextField
          label={t('Other keys as JSON')}
          hint={schema
            .names()
            .filter((key) => !shown.includes(key))
            .join(', ')}
          value={more}
          onValue={setMore}
          problem={inMore}
          rows={6}
          mono
          wide
        />
      </details>
      <Alert>{others.find(({ pointer }) => pointer === '')?.message}</Alert>
    </FormDialog>
  );
}
