// Configuration page: each effective value with its default and description. Changes are staged, validated and applied
// together, if wanted on probation. A search also finds the keys that are not set.

import { useMemo, useState } from 'preact/hooks';
import type { KeyInfo } from '../../../admin/api/settings.ts';
import type { ReplyOf } from '../../../admin/client.ts';
import { call, can } from '../lib/api.ts';
import { useAction } from '../lib/form.ts';
import { bytes, duration } from '../lib/format.ts';
import { kept, useKeeping } from '../lib/keep.ts';
import { useData, useLoaded } from '../lib/live.ts';
import { place } from '../lib/route.ts';
import { KeyBook, type Setting, settings, unsetSettings } from '../lib/settings.ts';
import { language, t } from '../lib/words.ts';
import { type ChangeReport, GatewayAlarms, Preview, problemsText } from '../ui/changes.tsx';
import { KeepCheck } from '../ui/keep-check.tsx';
import { Alert, Button, Check, Empty, Failed, IconButton, Panel, SearchBox } from '../ui/parts.tsx';
import { tell } from '../ui/toast.tsx';

type Staged = ReadonlyMap<string, string>;

function written(value: unknown, info: KeyInfo | null): string {
  if (value === null || value === undefined) return t('not set');
  if (typeof value === 'number' && info?.type === 'size') return value === 0 ? '0' : bytes(value);
  if (typeof value === 'number' && info?.type === 'duration') return duration(value);
  return typeof value === 'string' ? (value === '' ? '""' : value) : JSON.stringify(value);
}

/** The edit field's initial value, in file syntax. */
function editable(value: unknown, info: KeyInfo | null): string {
  if (value === null || value === undefined || info?.secret === true) return '';
  if (typeof value === 'number' && info?.type === 'duration')
    return value % 1000 === 0 ? `${value / 1000}s` : `${value}ms`;
  return String(value);
}

/** Only single values can be set, also as a list of one; the rest is changed in the file, bridges on their page. */
function canSet({ path, value, info }: Setting): boolean {
  if (info === null || /[*[]/.test(path)) return false;
  if (Array.isArray(value)) return info.type === 'list of text' && value.length <= 1;
  return value === null || typeof value !== 'object';
}

/** Too much for one line. */
function isLarge(value: unknown): boolean {
  return typeof value === 'object' && value !== null && JSON.stringify(value).length > 60;
}

interface RowProps {
  readonly setting: Setting;
  readonly staged: string | undefined;
  readonly onStage: (value: string | null) => void;
}

function Row({ setting, staged, onStage }: RowProps) {
  const { path, info, value, differs } = setting;
  const [editing, setEditing] = useState(false);
  const edit = (): void => {
    onStage(editable(value, info));
    setEditing(true);
  };
  return (
    <li class={`setting${differs ? ' differs' : ''}${staged === undefined ? '' : ' staged'}`}>
      <div class="setting-head">
        <code class="setting-key">{path}</code>
        {differs && <span class="mini">{t('set')}</span>}
        {info?.restart === true && <span class="mini warn">{t('requires a restart')}</span>}
        <span class="spring" />
        {staged === undefined ? (
          <>
            {!isLarge(value) && <code class="setting-value">{written(value, info)}</code>}
            {can('admin') && canSet(setting) && (
              <IconButton icon="edit" label={t('Change {n}', { n: path })} onClick={edit} />
            )}
          </>
        ) : (
          <>
            <input
              class="mono"
              aria-label={path}
              value={staged}
              autofocus={editing}
              spellcheck={false}
              onInput={(event) => onStage(event.currentTarget.value)}
            />
            <IconButton icon="close" label={t('Undo the change of {n}', { n: path })} onClick={() => onStage(null)} />
          </>
        )}
      </div>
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

/** Shows what has not taken effect, or `done` if everything has. */
function tellApplied({ data }: ReplyOf<'POST /reload'>, done: string): void {
  const { failed = [], need_restart: pending = [], unsaved } = data ?? {};
  if (unsaved !== undefined) tell(unsaved, true);
  if (failed.length > 0) tell(t('Could not be applied: {n}', { n: failed.join(', ') }), true);
  if (pending.length > 0) tell(t('Requires a restart: {n}', { n: pending.join(', ') }), true);
  if (failed.length + pending.length === 0 && unsaved === undefined) tell(done);
}

interface StagedProps {
  readonly staged: Staged;
  readonly probation: boolean;
  readonly onDone: () => void;
  readonly onDrop: () => void;
}

function StagedBar({ staged, probation, onDone, onDrop }: StagedProps) {
  const keep = useKeeping() === true;
  const {
    value: valid,
    error,
    run: send,
  } = useAction(async (check: boolean) => {
    const query = check ? {} : { keep: kept(), confirm_within: confirmWithin(probation) };
    const reply = await call('POST /config', { ...query, body: { values: Object.fromEntries(staged), check } });
    if (check) return reply;
    tellApplied(reply, keep ? t('Applied and saved.') : t('Applied until the next restart.'));
    onDone();
    return null;
  });
  return (
    <section class="panel staged-bar" aria-label={t('Changes')}>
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
      {valid?.data !== undefined && <Preview report={valid.data} />}
    </section>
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

function reloadFile(probation: boolean): Promise<void> {
  return call('POST /reload', { confirm_within: confirmWithin(probation) }).then(
    (reply) => tellApplied(reply, t('Configuration file reloaded.')),
    (error: unknown) => tell(problemsText(error), true),
  );
}

export function ConfigurationPage() {
  const config = useData('GET /config', {});
  const keys = useLoaded(loadKeys, 'keys');
  // A link may name a key, which may well have its default value.
  const [search, setSearch] = useState(place.get().rest);
  const [only, setOnly] = useState(search === '');
  const [staged, setStaged] = useState<Staged>(new Map());
  const [probation, setProbation] = useState(false);
  const [preview, setPreview] = useState<ChangeReport | null>(null);
  const all = useMemo(() => {
    if (config.value === null || keys.value === null) return [];
    const book = new KeyBook(keys.value);
    const present = settings(config.value, book);
    return [...present, ...unsetSettings(present, book)];
  }, [config.value, keys.value]);
  const previewFile = (): void =>
    void call('POST /reload', { dry_run: true }).then(
      ({ data }) => setPreview(data ?? {}),
      (error: unknown) => tell(problemsText(error), true),
    );
  const reload = (): void => {
    setPreview(null);
    void reloadFile(probation).then(config.reload);
  };
  const part = search.toLowerCase();
  const found = all.filter(
    ({ path, info, differs }) =>
      (part !== '' || differs || staged.has(path) || (!only && !/[*[]/.test(path))) &&
      (path.toLowerCase().includes(part) || (info?.text.toLowerCase().includes(part) ?? false)),
  );
  const sections = [...new Set(found.map(({ section }) => section))];
  const stage = (path: string, value: string | null): void => {
    const next = new Map(staged);
    if (value === null) next.delete(path);
    else next.set(path, value);
    setStaged(next);
  };
  const row = (setting: Setting) => (
    <Row
      key={setting.path}
      setting={setting}
      staged={staged.get(setting.path)}
      onStage={(value) => stage(setting.path, value)}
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
            <Button onClick={previewFile}>{t('Preview')}</Button>
            <Button icon="refresh" onClick={reload}>
              {t('Reload the file')}
            </Button>
          </div>
        )}
      </div>
      <GatewayAlarms onReverted={config.reload} />
      {preview !== null && (
        <Panel title={t('If the file were reloaded now')}>
          <Preview report={preview} />
        </Panel>
      )}
      <Failed error={config.error ?? keys.error} />
      {staged.size > 0 && (
        <StagedBar
          staged={staged}
          probation={probation}
          onDrop={() => setStaged(new Map())}
          onDone={() => {
            setStaged(new Map());
            config.reload();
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
