// Configuration page: each effective value with its default and description. Changes are staged, validated and applied
// together, if wanted on probation. A search also finds the keys that are not set.

import { useMemo, useState } from 'preact/hooks';
import { formatDuration, formatSize } from '../../../core/base/text/units.ts';
import type { KeyInfo } from '../../admin/api/settings.ts';
import type { InputOf } from '../../admin/client.ts';
import { call, can } from '../lib/api.ts';
import { change, dryRun } from '../lib/change.ts';
import { useAction } from '../lib/form.ts';
import { kept, useKeeping } from '../lib/keep.ts';
import { listValue } from '../lib/lists.ts';
import { useData, useLoaded } from '../lib/live.ts';
import { node } from '../lib/node.ts';
import { place } from '../lib/route.ts';
import { KeyBook, type Setting, settings, unsetSettings } from '../lib/settings.ts';
import { useStore } from '../lib/store.ts';
import { answerText, language, t } from '../lib/words.ts';
import { Preview, problemsText, tellChange, tellOutcome } from '../ui/changes.tsx';
import { Degraded } from '../ui/degraded.tsx';
import { KeepCheck } from '../ui/keep-check.tsx';
import { Alert, Badge, Button, Check, Empty, Failed, IconButton, Panel, SearchBox } from '../ui/parts.tsx';
import { useProblemFocus } from '../ui/problem-focus.ts';
import { Unsettled } from '../ui/unsettled.tsx';

/** By the path of each key: what is typed, and the setting as it was when the typing began. */
type Staged = ReadonlyMap<string, { readonly text: string; readonly seen: Setting }>;

const LOOK_MS = 5000;
/** Each look makes the gateway read and check its files. */
const FILES_LOOK_MS = 15_000;
/** As in a file, it gives a key its default. */
const UNSET = 'null';
/** To hand one of these back could bring back a login that was taken away. */
const LOGIN_KEY = /^http_server\.(users\.|username$|password$)/;

function written(value: unknown, info: KeyInfo | null): string {
  if (value === null || value === undefined) return t('not set');
  if (typeof value === 'number' && info?.type === 'size') return formatSize(value);
  // Some keys refuse a bare m, which could mean months.
  if (typeof value === 'number' && info?.type === 'duration') return formatDuration(value).replace(/m$/, 'min');
  return typeof value === 'string' ? (value === '' ? '""' : value) : JSON.stringify(value);
}

/** The edit field's initial value, in file syntax. */
function editable(value: unknown, info: KeyInfo | null): string {
  if (value === null || value === undefined || value === '' || info?.secret === true) return '';
  return Array.isArray(value) ? value.join('\n') : written(value, info);
}

function isList(info: KeyInfo | null): boolean {
  return info?.type === 'list of text';
}

/** Only single values and lists of texts can be set; the rest is changed in the file, bridges on their page. */
function canSet({ path, value, info }: Setting): boolean {
  if (info === null || /[*[]/.test(path)) return false;
  return isList(info) || value === null || typeof value !== 'object';
}

/** Null if it stays as it is, as an empty secret does. Throws if a list is wrong. */
function sentText(text: string, { info, value }: Setting): string | null {
  if (text === UNSET) return UNSET;
  if (isList(info)) return listValue(text, Array.isArray(value) ? value : []);
  if (text !== '') return text;
  return info?.secret === true ? null : info?.default === null ? UNSET : text;
}

/** The request for the staged changes. Throws if nothing is left of them. */
function requestFor(staged: Staged, probation = false): InputOf<'POST /config'> {
  const sent = [...staged].flatMap(([path, { text, seen }]) => {
    const value = sentText(text, seen);
    return value === null ? [] : { path, value, seen: seen.value };
  });
  if (sent.length === 0) throw new Error(t('Nothing would change.'));
  const [values, expected] = (['value', 'seen'] as const).map((name) =>
    Object.fromEntries(sent.map((one) => [one.path, one[name]])),
  );
  return {
    keep: kept(),
    confirm_within: confirmWithin(probation),
    body: { values, expected } as InputOf<'POST /config'>['body'],
  };
}

/** Too much for one line. */
function isLarge(value: unknown): boolean {
  return typeof value === 'object' && value !== null && JSON.stringify(value).length > 60;
}

interface RowProps {
  readonly setting: Setting;
  readonly staged: string | undefined;
  /** A kept change sets or resets it, so that an edit of the file has no effect. */
  readonly isKept: boolean;
  readonly onStage: (value: string | null) => void;
  /** Absent if it cannot be handed back to the file. */
  readonly onHandBack?: () => void;
}

function Row({ setting, staged, isKept, onStage, onHandBack }: RowProps) {
  const { path, info, value, differs } = setting;
  const [editing, setEditing] = useState(false);
  const edit = (): void => {
    onStage(editable(value, info));
    setEditing(true);
  };
  const reset = (): void => {
    onStage(UNSET);
    setEditing(false);
  };
  const waits = useStore(node)?.waiting?.find(({ key }) => key.join('.') === path);
  const onInput = (event: Event): void => onStage((event.currentTarget as HTMLInputElement).value);
  const input = { class: 'mono', 'aria-label': path, value: staged, autofocus: editing, spellcheck: false, onInput };
  return (
    <li class={`setting${differs ? ' differs' : ''}${staged === undefined ? '' : ' staged'}`}>
      <div class="setting-head">
        <code class="setting-key">{path}</code>
        {differs && <span class="mini">{t('set')}</span>}
        {isKept && <span class="mini">{t('overrides the file')}</span>}
        {info?.restart === true && <span class="mini warn">{t('requires a restart')}</span>}
        {(differs || value !== null) && <Unsettled path={path.split('.')} />}
        <span class="spring" />
        {staged === undefined ? (
          <>
            {!isLarge(value) && <code class="setting-value">{written(value, info)}</code>}
            {can('admin') && canSet(setting) && (
              <IconButton icon="edit" label={t('Change {n}', { n: path })} onClick={edit} />
            )}
            {can('admin') && canSet(setting) && differs && info !== null && 'default' in info && (
              <IconButton icon="refresh" label={t('Reset {key} to its default', { key: path })} onClick={reset} />
            )}
            {onHandBack && (
              <IconButton icon="out" label={t('Hand {key} back to the file', { key: path })} onClick={onHandBack} />
            )}
          </>
        ) : (
          <>
            {staged === UNSET && !editing ? (
              <code class="setting-value">{written(info?.default, info)}</code>
            ) : isList(info) ? (
              <textarea {...input} rows={3} placeholder={t('one on each line; empty = none')} />
            ) : info?.secret === true ? (
              <input {...input} type="password" autocomplete="new-password" placeholder={t('empty = unchanged')} />
            ) : (
              <input {...input} />
            )}
            <IconButton icon="close" label={t('Undo the change of {n}', { n: path })} onClick={() => onStage(null)} />
          </>
        )}
      </div>
      {waits && <p class="warn-text">{t('Still in force: {n}', { n: written(waits.in_force, info) })}</p>}
      {isLarge(value) && <pre class="setting-block">{JSON.stringify(value, null, 2)}</pre>}
      {info !== null && (
        <p class="note">
          {info.text}{' '}
          <span class="muted">
            ({typeWords(info.type)}
            {info.unit !== null && info.unit !== 'bytes' ? `, ${info.unit}` : ''}
            {differs && 'default' in info ? ` · ${t('default: {n}', { n: written(info.default, info) })}` : ''})
          </span>
        </p>
      )}
    </li>
  );
}

/** The time to confirm a change in, if it is on probation. */
function confirmWithin(probation: boolean): string | undefined {
  return probation ? '2m' : undefined;
}

interface StagedProps {
  readonly staged: Staged;
  readonly probation: boolean;
  readonly onDone: () => void;
  readonly onDrop: () => void;
}

function StagedBar({ staged, probation, onDone, onDrop }: StagedProps) {
  const keep = useKeeping() === true;
  const subject = [...staged].map(([path, { text }]) => [path, text]);
  const {
    value: valid,
    error,
    run: send,
  } = useAction(async (isCheck: boolean) => {
    if (isCheck) return dryRun('POST /config', requestFor(staged));
    const report = await change('POST /config', requestFor(staged, probation));
    tellOutcome(report, keep ? t('Applied and saved.') : t('Applied until the next restart.'));
    onDone();
    return null;
  }, subject);
  return (
    <section class="panel staged-bar" aria-label={t('Changes')} ref={useProblemFocus(error)}>
      <div class="line">
        <b>{t('{n} changes', { n: staged.size })}</b>
        {!keep && <span class="muted">{t('They last until the next restart.')}</span>}
        <KeepCheck />
        <span class="spring" />
        <Button onClick={onDrop}>{t('Discard')}</Button>
        <Button onClick={() => send(true)}>{t('Validate')}</Button>
        <Button kind="primary" onClick={() => send(false)}>
          {t('Apply')}
        </Button>
      </div>
      {error !== null && <Alert>{problemsText(error)}</Alert>}
      {valid !== null && (
        <p class="good-text" role="alert">
          {t('These values are valid.')}
        </p>
      )}
      {valid !== null && <Preview report={valid} />}
    </section>
  );
}

function Unloaded({ warnings = [] }: { readonly warnings?: readonly string[] }) {
  if (warnings.length === 0) return null;
  return (
    <ul class="plain alarms" aria-label={t('Configuration files')}>
      {warnings.map((text) => (
        <li key={text}>
          <Badge state="warn" text={t('not loaded')} />
          <span>{answerText(text)}</span>
        </li>
      ))}
    </ul>
  );
}

/** All keys, with their texts in the language of the page. */
async function loadKeys(): Promise<readonly KeyInfo[]> {
  const { data: rows } = await call('GET /config/keys');
  if (language.get() !== 'zh') return rows;
  const { KEY_TEXTS } = await import('../chinese/keys/keys.ts');
  return rows.map((row) => ({ ...row, text: KEY_TEXTS[row.text] ?? row.text }));
}

/** Translates a type description: "list of text", "a | b". */
function typeWords(type: string): string {
  const [, item] = /^list of (.+)$/.exec(type) ?? [];
  return item === undefined ? t(type) : t('list of {n}', { n: t(item) });
}

export function ConfigurationPage() {
  const config = useData('GET /config', {}, LOOK_MS);
  const keys = useLoaded(loadKeys, 'keys');
  const keptKeys = useData('GET /config/kept/keys', {}, LOOK_MS);
  const files = useData('GET /config/files', {}, FILES_LOOK_MS);
  const canKeep = useKeeping() !== null;
  const refresh = (): void => {
    config.reload();
    keptKeys.reload();
    files.reload();
  };
  // A link may name a key, which may well have its default value.
  const [search, setSearch] = useState(place.get().rest);
  const [only, setOnly] = useState(search === '');
  const [staged, setStaged] = useState<Staged>(new Map());
  const [probation, setProbation] = useState(false);
  const all = useMemo(() => {
    if (config.value === null || keys.value === null) return [];
    const book = new KeyBook(keys.value);
    const present = settings(config.value, book);
    return [...present, ...unsetSettings(present, book)];
  }, [config.value, keys.value]);
  const preview = useAction(
    async () => (staged.size === 0 ? dryRun('POST /reload', {}) : dryRun('POST /config', requestFor(staged))),
    [[...staged.values()].map(({ text }) => text), config.value],
  );
  const reload = (): void => {
    const changing = change('POST /reload', { confirm_within: confirmWithin(probation) });
    void tellChange(changing, t('Configuration file reloaded.')).then(refresh);
  };
  const { on_trial: onTrial = [], not_kept: notKept = [], waiting = [] } = useStore(node) ?? {};
  const [keptPaths, unkeptPaths] = [keptKeys.value ?? [], notKept].map((list) => list.map((key) => key.join('.')));
  const unsettled = [...onTrial, ...waiting.map(({ key }) => key)].map((key) => key.join('.'));
  const changed = [...keptPaths, ...unkeptPaths];
  const handBack = (path: string): void => {
    const changing = change('POST /config/patch', {
      confirm_within: confirmWithin(probation),
      body: { unset: [path] },
    });
    void tellChange(changing, t('The file decides on {key} again.', { key: path })).then(refresh);
  };
  const marked = new Set([...unsettled, ...changed]);
  const part = search.toLowerCase();
  const found = all.filter(
    ({ path, info, differs }) =>
      (part !== '' || differs || staged.has(path) || marked.has(path) || (!only && !/[*[]/.test(path))) &&
      (path.toLowerCase().includes(part) || (info?.text.toLowerCase().includes(part) ?? false)),
  );
  const sections = [...new Set(found.map(({ section }) => section))];
  const stage = (setting: Setting, text: string | null): void => {
    const next = new Map(staged);
    if (text === null) next.delete(setting.path);
    else next.set(setting.path, { text, seen: staged.get(setting.path)?.seen ?? setting });
    setStaged(next);
  };
  const row = (setting: Setting) => (
    <Row
      key={setting.path}
      setting={setting}
      staged={staged.get(setting.path)?.text}
      isKept={keptPaths.includes(setting.path)}
      onStage={(text) => stage(setting, text)}
      onHandBack={
        canKeep && changed.includes(setting.path) && !LOGIN_KEY.test(setting.path)
          ? () => handBack(setting.path)
          : undefined
      }
    />
  );
  return (
    <>
      <div class="bar">
        <SearchBox label={t('Key or text')} value={search} onValue={setSearch} />
        <Check label={t('Only changed from default')} value={only} onValue={setOnly} />
        <span class="spring" />
        {can('admin') && (
          <div class="line">
            <Check label={t('Revert unless confirmed in 2 minutes')} value={probation} onValue={setProbation} />
            <Button onClick={preview.run}>{t('Preview')}</Button>
            <Button icon="refresh" onClick={reload}>
              {t('Reload the file')}
            </Button>
          </div>
        )}
      </div>
      <Degraded />
      <Unloaded warnings={files.value?.warnings} />
      {preview.value !== null && (
        <Panel title={staged.size === 0 ? t('If the file were reloaded now') : t('If these changes were applied')}>
          <Preview report={preview.value} />
        </Panel>
      )}
      {preview.error !== null && <Alert>{problemsText(preview.error)}</Alert>}
      <Failed error={config.error ?? keys.error} />
      {staged.size > 0 && (
        <StagedBar
          staged={staged}
          probation={probation}
          onDrop={() => setStaged(new Map())}
          onDone={() => {
            setStaged(new Map());
            refresh();
          }}
        />
      )}
      {config.value !== null && found.length === 0 && (
        <Empty>{only && part === '' ? t('All keys have their default values.') : t('No matching keys.')}</Empty>
      )}
      {sections.map((section) => (
        <Panel key={section} title={<code>{section}</code>}>
          <ul class="plain settings">{found.filter((setting) => setting.section === section).map(row)}</ul>
        </Panel>
      ))}
    </>
  );
}
