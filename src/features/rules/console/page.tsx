// Rules page: each rule's source, condition, output, destination and counters. Add, edit, switch, remove, and test on a
// sample or on live messages.
import { useState } from 'preact/hooks';
import { formatDuration } from '../../../core/base/text/units.ts';
import { call, can } from '../../../tools/console/lib/api.ts';
import { BlockSchema, fieldText } from '../../../tools/console/lib/block.ts';
import { type ChangeReport, change } from '../../../tools/console/lib/change.ts';
import type { FeatureConsole } from '../../../tools/console/lib/feature-console.ts';
import { count, date } from '../../../tools/console/lib/format.ts';
import { kept, useKeeping } from '../../../tools/console/lib/keep.ts';
import { useData } from '../../../tools/console/lib/live.ts';
import type { RuleRow } from '../../../tools/console/lib/types.ts';
import { answerText, t } from '../../../tools/console/lib/words.ts';
import { tellChange } from '../../../tools/console/ui/changes.tsx';
import { ConfirmRemove, TestToggle } from '../../../tools/console/ui/form.tsx';
import { KeepCheck } from '../../../tools/console/ui/keep-check.tsx';
import { Badge, Button, Empty, Facts, Failed, IconButton, Panel, Switch } from '../../../tools/console/ui/parts.tsx';
import { Unsettled } from '../../../tools/console/ui/unsettled.tsx';
import { Alarms, SilentTopics } from './alarms.tsx';
import { RuleDialog } from './form.tsx';
import { RuleTrial } from './trial.tsx';

const EVERY_MS = 2000;
/** The reasons for not passing a message on that are no fault. */
const INTENDED = ['filtered', 'unchanged', 'heard', 'repeated', 'lifeless', 'cleared', 'refetched'];

/** NanoMQ's rules.repub rules have no document; they are edited in their file. */
function isForeign(rule: RuleRow): boolean {
  return rule.name.startsWith('repub:');
}

function isOn(duration: unknown): boolean {
  return Number.parseFloat(fieldText(duration)) > 0;
}

function hasWindow({ window }: RuleRow): boolean {
  return Array.isArray(window) || isOn(window);
}

/** A document has its durations in seconds, such as "3600s" for 1h. */
function durationText(value: unknown): string {
  return fieldText(value).replace(/^(\d+)s$/, (_, seconds) => formatDuration(Number(seconds) * 1000));
}

function targetsOf(rule: RuleRow): string {
  const targets = [
    ...(rule.to_nng ? [`nng:${rule.to_nng}${rule.to ? ` (${rule.to})` : ''}`] : rule.to ? [rule.to] : []),
    ...(rule.to_table ? [`table:${rule.to_table}`] : []),
    ...(rule.to_webhook === true ? [t('webhook')] : []),
    ...(typeof rule.to_webhook === 'string' ? [`webhook:${rule.to_webhook}`] : []),
  ];
  return targets.join(', ');
}

function Counters({ rule }: { readonly rule: RuleRow }) {
  const dropped = Object.entries(rule.dropped).filter(([, value]) => value > 0);
  return (
    <div class="rule-counts">
      <span>
        <b>{count(rule.matched)}</b> {t('received')}
      </span>
      <span>
        <b>{count(rule.passed)}</b> {t('sent')}
      </span>
      {dropped.map(([reason, value]) => (
        <span key={reason} class={INTENDED.includes(reason) ? '' : 'warn-text'}>
          <b>{count(value)}</b> {reason}
        </span>
      ))}
      {Boolean(rule.failed_columns) && (
        <span class="warn-text">
          <b>{count(rule.failed_columns ?? 0)}</b> NULL
        </span>
      )}
      {rule.series !== undefined && (
        <span>
          <b>{count(rule.series)}</b> {t('series')}
        </span>
      )}
      {rule.groups !== undefined && (
        <span>
          <b>{count(rule.groups)}</b> {rule.groups === 1 ? t('group of values') : t('groups of values')}
        </span>
      )}
      {rule.active !== undefined && (
        <span class={rule.active === 0 ? '' : 'warn-text'}>
          <b>{count(rule.active)}</b> {rule.active === 1 ? t('active alarm') : t('active alarms')}
        </span>
      )}
      {Boolean(rule.waiting) && (
        <span>
          <b>{count(rule.waiting ?? 0)}</b> {t('waiting')}
        </span>
      )}
      {Boolean(rule.untimed) && (
        <span class="warn-text">
          <b>{count(rule.untimed ?? 0)}</b> {t('without a usable time')}
        </span>
      )}
      {rule.watched !== undefined && (
        <span class={rule.silent === 0 ? '' : 'warn-text'}>
          <b>{count(rule.silent ?? 0)}</b> {t('silent of {n}', { n: count(rule.watched) })}
        </span>
      )}
    </div>
  );
}

/** A rule's settings, omitting defaults. */
function Saying({ rule }: { readonly rule: RuleRow }) {
  const code = (text: string) => <code>{text}</code>;
  const time = (value: unknown) => code([value].flat().map(durationText).join(', '));
  const hold = isOn(rule.hold) ? time(rule.hold) : t('until the next message');
  const set = Object.entries(rule.set ?? {});
  const rows: (readonly [string, preact.ComponentChildren])[] = [
    [t('From'), code([rule.from ?? []].flat().join(', '))],
    ...(rule.each ? [[t('For each item of'), code(rule.each)] as const] : []),
    ...(hasWindow(rule) ? [[t('Sum up in windows of'), time(rule.window)] as const] : []),
    ...(rule.groups === undefined ? [] : [[t('Send the last values every'), time(rule.every)] as const]),
    ...(rule.groups === undefined ? [] : [[t('A value counts for'), hold] as const]),
    ...(rule.active === undefined ? [] : [[t('Alarm when the condition lasts'), time(rule.for)] as const]),
    ...(rule.value ? [[t('Value (CEL)'), code(rule.value)] as const] : []),
    ...(rule.time ? [[t('Time of a reading (CEL)'), code(rule.time)] as const] : []),
    ...(rule.watched === undefined ? [] : [[t('Alarm after silence of'), time(rule.silent_for)] as const]),
    ...(rule.where ? [[t('Where'), code(rule.where)] as const] : []),
    ...(set.length > 0
      ? [[t('New object'), code(set.map(([key, value]) => `${key} = ${value}`).join('; '))] as const]
      : []),
    ...(rule.changed ? [[t('On change of'), code(rule.changed)] as const] : []),
    ...(isOn(rule.throttle) ? [[t('At most one message every'), time(rule.throttle)] as const] : []),
    [t('To'), code(targetsOf(rule))],
  ];
  return <Facts rows={rows} />;
}

function RuleCard({
  rule,
  schema,
  onEdit,
  onRemove,
  onChanged,
}: {
  readonly rule: RuleRow;
  readonly schema: BlockSchema | null;
  readonly onEdit: () => void;
  readonly onRemove: () => void;
  readonly onChanged: () => void;
}) {
  const { name, enable, last_error: error } = rule;
  const alarms = (rule.active ?? 0) + (rule.waiting ?? 0);
  const flip = (on: boolean): void => {
    const done = on ? t('Rule {n} is on.', { n: name }) : t('Rule {n} is off.', { n: name });
    // The page's own copy may be older than somebody's change.
    const send = async (own: BlockSchema): Promise<ChangeReport> => {
      const { data: now } = await call('GET /rules/{name}', { name });
      const body = { ...own.documentOf(own.withoutDefaults(own.draftOf(now))), enable: on };
      return change('PUT /rules/{name}', { name, if_match: now.etag, keep: kept(), body });
    };
    if (schema !== null) void tellChange(send(schema), done).then(onChanged);
  };
  return (
    <Panel
      title={
        <>
          {name} <Badge state={enable ? 'good' : 'off'} text={enable ? t('on') : t('off')} />{' '}
          <Unsettled path={['rules', name]} />
        </>
      }
      tools={
        can('admin') &&
        !isForeign(rule) && (
          <>
            <Switch label={t('Rule {n} on', { n: name })} value={enable} onValue={flip} disabled={schema === null} />
            <IconButton icon="edit" label={t('Change rule {n}', { n: name })} onClick={onEdit} />
            <IconButton icon="trash" label={t('Remove rule {n}', { n: name })} onClick={onRemove} />
          </>
        )
      }
    >
      <Saying rule={rule} />
      <Counters rule={rule} />
      {Boolean(rule.silent) && (
        <SilentTopics name={name} total={rule.silent ?? 0} isOn={enable} onChanged={onChanged} />
      )}
      {alarms > 0 && <Alarms name={name} total={alarms} isOn={enable} onChanged={onChanged} />}
      {error !== null && (
        <p class="failed">
          {t('Last error')} ({date(Date.parse(error.at))}, <code>{error.topic}</code>): {answerText(error.text)}
        </p>
      )}
      {can('operator') && (
        <TestToggle>
          {() => (
            <RuleTrial
              rule={name}
              version={schema?.draftOf(rule)}
              from={fieldText(rule.from)}
              hasWindow={hasWindow(rule)}
            />
          )}
        </TestToggle>
      )}
    </Panel>
  );
}

function RulesPage() {
  const list = useData('GET /rules', {}, EVERY_MS);
  const keys = useData('GET /config/keys', {});
  const schema = keys.value && new BlockSchema(keys.value, 'rules.*.');
  const [editing, setEditing] = useState<{ rule: RuleRow | null } | null>(null);
  const [removing, setRemoving] = useState<RuleRow | null>(null);
  const keep = useKeeping();
  return (
    <>
      <div class="bar">
        {can('admin') && (
          <Button kind="primary" icon="plus" onClick={() => setEditing({ rule: null })}>
            {t('Add a rule')}
          </Button>
        )}
        <span class="spring" />
        <KeepCheck />
      </div>
      <Failed error={list.error ?? keys.error} />
      {list.value?.length === 0 && (
        <Empty>{t('No rules yet. A rule filters messages, builds new JSON from them and sends it on.')}</Empty>
      )}
      {list.value?.map((rule) => (
        <RuleCard
          key={rule.name}
          rule={rule}
          schema={schema}
          onEdit={() => setEditing({ rule })}
          onRemove={() => setRemoving(rule)}
          onChanged={list.reload}
        />
      ))}
      {editing !== null && schema !== null && (
        <RuleDialog rule={editing.rule} schema={schema} onClose={() => setEditing(null)} onSaved={list.reload} />
      )}
      {removing !== null && (
        <ConfirmRemove
          title={t('Remove rule {n}?', { n: removing.name })}
          name={removing.name}
          remove={() => change('DELETE /rules/{name}', { name: removing.name, keep: kept() })}
          onClose={() => setRemoving(null)}
          joinsTrial
          onRemoved={list.reload}
        >
          {keep === true
            ? t('Messages that it holds back are sent first. A rule of the configuration file is only disabled.')
            : t('If the rule is in the configuration file, it returns with the next restart.')}
        </ConfirmRemove>
      )}
    </>
  );
}

export const CONSOLE: FeatureConsole = {
  name: 'rules',
  after: 'bridges',
  title: () => t('Rules'),
  page: RulesPage,
};
