// The form for an NNG bridge: addresses and rules, each rule with a tester. Errors from the gateway are shown at their
// field.
import { useState } from 'preact/hooks';
import type { NngDirection } from '../../../../admin/admin.ts';
import {
  type BridgeForm,
  bridgeDocument,
  byField,
  DEFAULT_DELIMITER,
  type Direction,
  emptyBridge,
  emptyRule,
  listsOf,
  presetsOf,
  type RuleForm,
  type RuleList,
} from '../../lib/bridge-doc.ts';
import { type Form, literalOptions } from '../../lib/form.ts';
import { t } from '../../lib/words.ts';
import { FallbackField, QosField } from '../../ui/form.tsx';
import { SelectField, TextField } from '../../ui/parts.tsx';
import { type BridgeFormProps, BridgeFrame, RuleEditors, TraceField } from './frame.tsx';
import { AnswerFields, RequestRules } from './request-fields.tsx';
import { RuleTester } from './rule-tester.tsx';

const RETAIN = { pub: ['any', 'live', 'retained'], sub: ['false', 'true'] };

type RuleProps = Form<RuleForm> & { readonly type: Direction };

/** The topics of a rule, from source to destination. */
function TopicFields({ type, values: rule, field }: RuleProps) {
  const topical = rule.frame !== 'payload';
  const mqtt = (
    <TextField
      label={type === 'pub' ? t('MQTT topic filter') : t('MQTT topic')}
      {...field('local_topic')}
      placeholder={type === 'pub' ? 'sensor/#' : t('same as in the frame')}
      mono
    />
  );
  const nng = (
    <TextField
      label={type === 'pub' ? t('NNG topic') : t('NNG prefix')}
      {...field('remote_topic')}
      placeholder={type === 'pub' ? t('topic of the message') : ''}
      mono
    />
  );
  return (
    <>
      {type === 'pub' ? mqtt : topical && nng}
      {topical && <TextField label={t('Delimiter')} {...field('nng_delimiter')} placeholder={DEFAULT_DELIMITER} mono />}
      {type === 'pub' ? topical && nng : mqtt}
    </>
  );
}

function RuleFields(props: RuleProps) {
  const { type, values: rule, field } = props;
  return (
    <>
      <TopicFields {...props} />
      <SelectField
        label={t('Frame')}
        {...field('frame')}
        options={[
          ['', t('default')],
          ['topic', t('topic, delimiter, payload')],
          ['payload', t('payload only')],
        ]}
      />
      <SelectField
        label={t('Payload')}
        {...field('payload')}
        options={[
          ['', t('default')],
          ['raw', t('unchanged')],
          ['base64', 'Base64'],
          ['json', type === 'pub' ? t('JSON with topic, qos, retain and payload') : t('JSON, its member payload')],
        ]}
      />
      <TraceField {...field('trace')} />
      {type === 'sub' && <FallbackField template={rule.local_topic} {...field('fallback_topic')} />}
      <QosField {...field('qos')} unset={t('default')} />
      <SelectField
        label={type === 'pub' ? t('Retained messages') : 'RETAIN'}
        {...field('retain')}
        value={rule.retain || RETAIN[type][0]}
        options={literalOptions(RETAIN[type])}
      />
      {type === 'sub' && rule.frame !== 'payload' && (
        <SelectField label={t('Match')} {...field('match')} options={literalOptions(['prefix', 'level', 'exact'])} />
      )}
    </>
  );
}

/** All rules of one list, plus the add button. */
function RuleFieldset({ list, field, problems }: Form<BridgeForm> & { readonly list: RuleList }) {
  const type = list === 'forwards' ? 'pub' : 'sub';
  return (
    <RuleEditors
      list={list}
      {...field(list)}
      problems={problems}
      empty={emptyRule}
      words={type === 'pub' ? t('Add a rule MQTT → NNG') : t('Add a rule NNG → MQTT')}
      direction={type === 'pub' ? 'MQTT → NNG' : 'NNG → MQTT'}
      enabled={(rule) => rule.field('enable')}
      tester={(rule) => <RuleTester type={type} rule={rule} />}
    >
      {(rule) => <RuleFields type={type} {...rule} />}
    </RuleEditors>
  );
}

/** The fields that depend on the bridge type. */
function pick(form: BridgeForm): Pick<BridgeForm, 'type' | 'forwards' | 'subscription' | 'requests'> {
  const { type, forwards, subscription, requests } = form;
  return { type, forwards, subscription, requests };
}

function Connection({ values: form, field, set }: Form<BridgeForm>) {
  return (
    <>
      {presetsOf(form.type).length > 0 && (
        <SelectField
          label={t('Preset')}
          {...field('preset')}
          onValue={(preset) => set({ preset, mode: preset === '' ? 'listen' : '' })}
          options={[['', t('none')], ...literalOptions(presetsOf(form.type))]}
          hint={t('Defaults that suit a known peer')}
        />
      )}
      <SelectField
        label={t('Mode')}
        {...field('mode')}
        options={[
          ...(form.preset === '' ? [] : [['', t('as in the preset')] as const]),
          ['listen', t('listen: peers connect to this gateway')],
          ['dial', t('dial: this gateway connects to a peer')],
        ]}
      />
      <TextField
        label={t('Addresses, one per line')}
        {...field('urls')}
        rows={2}
        placeholder={'tcp://127.0.0.1:9900\nipc:///tmp/bridge.ipc'}
        mono
        wide
      />
    </>
  );
}

export function NngBridgeForm({
  type,
  form: initial,
  ...frame
}: BridgeFormProps<BridgeForm> & { readonly type: NngDirection }) {
  const [typed, setValues] = useState(initial ?? emptyBridge(type));
  const values = typed.type === type ? typed : { ...typed, ...pick(emptyBridge(type)) };
  return (
    <BridgeFrame
      type={type}
      values={values}
      onValues={setValues}
      document={() => bridgeDocument(values)}
      byField={byField}
      isNew={initial === null}
      moreHint={t('send_buffer, overflow, recv_max_size, reconnect_max, clientid, driver, tls etc.')}
      connection={Connection}
      {...frame}
    >
      {(form) => (
        <>
          {type === 'req' && <RequestRules {...form} />}
          {type === 'rep' && <AnswerFields {...form} />}
          {listsOf(type).map((list) => (
            <RuleFieldset key={list} list={list} {...form} />
          ))}
        </>
      )}
    </BridgeFrame>
  );
}
