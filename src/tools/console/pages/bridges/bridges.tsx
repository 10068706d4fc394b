// Bridges page: flow diagrams with live rates; add, edit, switch, remove; a rule test bench.

import { useState } from 'preact/hooks';
import { ConnectionTest } from '../../../../features/connection-test/console/test.tsx';
import type { BridgeStatusJson } from '../../../admin/api/bridges.ts';
import type { KeyInfo } from '../../../admin/api/settings.ts';
import type { InputOf } from '../../../admin/client.ts';
import { call, can } from '../../lib/api.ts';
import { BlockSchema } from '../../lib/block.ts';
import { change } from '../../lib/change.ts';
import { bindForm, literalOptions, useAction } from '../../lib/form.ts';
import { count, duration } from '../../lib/format.ts';
import { kept, useKeeping } from '../../lib/keep.ts';
import { adoptBridges, bridges as liveBridges, useData, useLoaded } from '../../lib/live.ts';
import { useStore } from '../../lib/store.ts';
import { directionOf, pathOf } from '../../lib/tracks.ts';
import type { Bridge, BridgeActivity, ReqList, Rule } from '../../lib/types.ts';
import { answerText, t } from '../../lib/words.ts';
import { BridgeBadge, BridgeFaults } from '../../ui/bridge-state.tsx';
import { tellChange } from '../../ui/changes.tsx';
import { type DrawnRule, Flow } from '../../ui/flow.tsx';
import { ConfirmRemove, type Removing } from '../../ui/form.tsx';
import { KeepCheck } from '../../ui/keep-check.tsx';
import { Button, Choice, Empty, Failed, IconButton, Panel, SelectField, Switch, TextField } from '../../ui/parts.tsx';
import { Unsettled } from '../../ui/unsettled.tsx';
import { BridgeDialog, writtenOf } from './dialog.tsx';
import { type Direction, RuleTester } from './rule-tester.tsx';

/** The bridge's latest streamed state, falling back to the loaded one. */
function current(bridge: Bridge, live: readonly BridgeActivity[] | null): BridgeActivity {
  const same = ({ kind, type, name }: BridgeActivity): boolean =>
    kind === bridge.kind && type === bridge.type && name === bridge.name;
  return live?.find(same) ?? bridge;
}

/** What a call needs to change a bridge. */
function inputOf({ type, name }: Bridge): InputOf<'DELETE /nng/bridges/{name}'> {
  return { name, type: type ?? undefined, keep: kept() };
}

/** The MQTT-to-peer side: rules, requests, or the topics that requests may access. */
function sendingRules({ forwards, requests, work, topics }: Bridge): readonly DrawnRule[] {
  if (forwards !== undefined) return forwards;
  const listed = (list: ReqList, rules: unknown): DrawnRule[] =>
    (Array.isArray(rules) ? rules : []).map((rule, place) => ({ frame: 'payload', ...rule, list, place }));
  const asked = [...listed('requests', requests), ...listed('work', work)];
  if (asked.length > 0) return asked;
  const filters = typeof topics === 'string' ? [topics] : Array.isArray(topics) ? topics : [];
  return filters.map((filter) => ({ local_topic: String(filter), frame: 'payload' }));
}

/** The configured addresses, even if the bridge is disabled. */
function addressesOf(bridge: Bridge): readonly string[] {
  const found = bridge.type === null ? bridge.server : bridge[`${bridge.type}_url`];
  return (Array.isArray(found) ? found : [found]).filter((one): one is string => typeof one === 'string');
}

interface CardProps {
  readonly bridge: Bridge;
  readonly live: BridgeActivity;
  readonly onEdit: () => void;
  readonly onRemove: () => void;
  readonly onChanged: () => void;
}

function BridgeCard({ bridge, live, onEdit, onRemove, onChanged }: CardProps) {
  const [testing, setTesting] = useState(false);
  const flip = (on: boolean): void => {
    const done = on ? t('Bridge {n} is on.', { n: bridge.name }) : t('Bridge {n} is off.', { n: bridge.name });
    const id = `POST /${bridge.kind}/bridges/{name}/${on ? 'enable' : 'disable'}` as const;
    void tellChange(change(id, inputOf(bridge)), done).then(onChanged);
  };
  return (
    <Panel
      title={
        <>
          {bridge.name} <span class="muted">{directionOf(bridge)}</span> <BridgeBadge bridge={live} />{' '}
          <Unsettled path={pathOf(bridge)} />
        </>
      }
      tools={
        <>
          {can('operator') && (
            <Switch label={t('Bridge {n} on', { n: bridge.name })} value={live.enable} onValue={flip} />
          )}
          {can('admin') && (
            <>
              <Button onClick={() => setTesting(!testing)} aria-expanded={testing}>
                {t('Test connection')}
              </Button>
              <IconButton icon="edit" label={t('Change bridge {n}', { n: bridge.name })} onClick={onEdit} />
              <IconButton icon="trash" label={t('Remove bridge {n}', { n: bridge.name })} onClick={onRemove} />
            </>
          )}
        </>
      }
    >
      {live.last_error !== null && !(live.endpoints ?? []).some((end) => end.last_error !== null) && (
        <p class="failed">{answerText(live.last_error)}</p>
      )}
      <BridgeFaults bridge={live} />
      <Oldest bridge={live} />
      {testing && <ConnectionTest tested={{ type: bridge.type ?? 'mqtt', name: bridge.name, document: null }} />}
      <Flow
        addresses={addressesOf(bridge)}
        bridge={live}
        forwards={sendingRules(bridge)}
        subscription={bridge.subscription ?? []}
      />
      {!live.enable && (
        <p class="small warn-text">
          {t('A disabled bridge queues no new messages, so it will not send what is published meanwhile.')}
        </p>
      )}
      <Dropping bridge={live} />
      <Unmatched bridge={live} />
    </Panel>
  );
}

function Oldest({ bridge: { oldest_age_ms: ms = 0, stalled } }: { readonly bridge: BridgeActivity }) {
  if (ms < 1000) return null;
  return (
    <p class={stalled ? 'failed' : 'note'}>{t('The oldest message has waited {time}.', { time: duration(ms) })}</p>
  );
}

function Unmatched({ bridge: { unmatched = 0, last_unmatched: begins } }: { readonly bridge: BridgeActivity }) {
  if (unmatched === 0) return null;
  return (
    <p class="small warn-text">
      {t('Unmatched by any rule: {n}.', { n: count(unmatched) })}{' '}
      {begins && (
        <>
          {t('Compare the prefix and the delimiter with the last such frame:')} <code>{begins}</code>
        </>
      )}
    </p>
  );
}

/** The topics that give way to others, or to their own newer messages. */
function Dropping({ bridge: { dropping = [], state } }: { readonly bridge: BridgeActivity }) {
  const line = (conflated: boolean, words: (topics: string) => string) => {
    const topics = dropping.filter(({ reason }) => (reason === 'conflated') === conflated).map(({ topic }) => topic);
    return topics.length > 0 && <p class={conflated ? 'note' : 'small warn-text'}>{words(topics.sort().join(', '))}</p>;
  };
  return (
    <>
      {line(false, (topics) =>
        state === 'connected'
          ? t('The receiver is too slow. Dropped in the last minute: {topics}', { topics })
          : t('The receiver is away, and there is no more room. Dropped in the last minute: {topics}', { topics }),
      )}
      {line(true, (topics) => t('Replaced by newer messages in the last minute: {topics}', { topics }))}
    </>
  );
}

/** The test bench's initial rules. */
const SAMPLES = {
  pub: { local_topic: 'sensor/#', remote_topic: 'sensors', nng_delimiter: ':' },
  sub: { local_topic: '', remote_topic: 'result', nng_delimiter: ':' },
};

/** A standalone rule to experiment with. */
function Bench({ keys }: { readonly keys: readonly KeyInfo[] }) {
  const [type, setType] = useState<Direction>('pub');
  const [rule, setRule] = useState(SAMPLES.pub);
  const [match, setMatch] = useState<NonNullable<Rule['match']>>('prefix');
  const matches = new BlockSchema(keys, 'bridges.nng.sub.*.subscription.[].').choices('match') as (typeof match)[];
  const { field } = bindForm(rule, setRule);
  return (
    <Panel title={t('Test a rule')}>
      <p class="note">{t('Shows the frame made from a message, or how a frame is split. Nothing is sent.')}</p>
      <Choice
        label={t('Direction')}
        value={type}
        onValue={(next) => {
          setType(next);
          setRule(next === type ? rule : SAMPLES[next]);
        }}
        options={[
          ['pub', 'MQTT → NNG'],
          ['sub', 'NNG → MQTT'],
        ]}
      />
      <div class="fields">
        <TextField label={type === 'pub' ? t('MQTT topic filter') : t('MQTT topic')} {...field('local_topic')} mono />
        <TextField label={type === 'pub' ? t('NNG topic') : t('NNG prefix')} {...field('remote_topic')} mono />
        <TextField label={t('Delimiter')} {...field('nng_delimiter')} mono />
        {type === 'sub' && (
          <SelectField label={t('Match')} value={match} onValue={setMatch} options={literalOptions(matches)} />
        )}
      </div>
      <RuleTester key={type} type={type} rule={type === 'sub' ? { ...rule, match } : rule} />
    </Panel>
  );
}

/** Fetches the bridges of one kind, including state that the stream has not reported yet. */
async function load(kind: Bridge['kind']): Promise<readonly Bridge[]> {
  const { data: rows } = await call(`GET /${kind}/bridges`);
  const list = rows.map((bridge) => ({ ...bridge, kind, type: bridge.type ?? null }));
  adoptBridges(kind, list);
  return list;
}

function RemoveBridge({ bridge, onClose, onRemoved }: Removing & { readonly bridge: Bridge }) {
  const keep = useKeeping();
  return (
    <ConfirmRemove
      title={t('Remove bridge {n}?', { n: bridge.name })}
      name={bridge.name}
      remove={() => change(`DELETE /${bridge.kind}/bridges/{name}`, inputOf(bridge))}
      joinsTrial
      onClose={onClose}
      onRemoved={onRemoved}
    >
      {keep === true
        ? t('Its connections are closed. A bridge defined in the configuration file stays there, disabled.')
        : t('Its connections are closed. A bridge defined in the configuration file returns at the next restart.')}{' '}
      {t('Messages that wait in its stored queue stay on the Queues page until you delete them there.')}
    </ConfirmRemove>
  );
}

export function BridgesPage() {
  const live = useStore(liveBridges);
  const list = useLoaded(() => load('nng'), 'bridges', 10_000);
  const remote = useLoaded(() => load('mqtt'), 'remote', 10_000);
  const keys = useData('GET /config/keys', {});
  const [editing, setEditing] = useState<{ bridge: Bridge | null; written?: BridgeStatusJson } | null>(null);
  const [removing, setRemoving] = useState<Bridge | null>(null);
  const [bench, setBench] = useState(false);
  const all = [...(list.value ?? []), ...(remote.value ?? [])];
  const reload = (): void => {
    list.reload();
    remote.reload();
  };
  const edit = useAction(async (bridge: Bridge) => setEditing({ bridge, written: await writtenOf(bridge) }));
  return (
    <>
      <div class="bar">
        {can('admin') && (
          <Button kind="primary" icon="plus" onClick={() => setEditing({ bridge: null })}>
            {t('Add a bridge')}
          </Button>
        )}
        <Button onClick={() => setBench(!bench)} aria-expanded={bench}>
          {t('Test a rule')}
        </Button>
        <span class="spring" />
        <KeepCheck />
      </div>
      <Failed error={list.error ?? remote.error ?? keys.error ?? edit.error} />
      {bench && <Bench keys={keys.value ?? []} />}
      {list.value?.length === 0 && remote.value?.length === 0 && (
        <Empty>{t('No bridges yet. A bridge forwards MQTT messages to NNG peers, or NNG frames to MQTT.')}</Empty>
      )}
      {all.map((bridge) => (
        <BridgeCard
          key={`${bridge.kind}/${bridge.type ?? ''}/${bridge.name}`}
          bridge={bridge}
          live={current(bridge, live)}
          onEdit={() => edit.run(bridge)}
          onRemove={() => setRemoving(bridge)}
          onChanged={reload}
        />
      ))}
      {editing !== null && keys.value !== null && (
        <BridgeDialog keys={keys.value} {...editing} onClose={() => setEditing(null)} onSaved={reload} />
      )}
      {removing !== null && <RemoveBridge bridge={removing} onClose={() => setRemoving(null)} onRemoved={reload} />}
    </>
  );
}
