// The form for a bridge to a remote broker: address, credentials and rules. Errors from the gateway are shown at their
// field.
import { useState } from 'preact/hooks';
import { bindForm, type Form, literalOptions } from '../../lib/form.ts';
import {
  durableId,
  emptyRemote,
  emptyRemoteRule,
  presetChange,
  problemsByField,
  REMOTE_PRESETS,
  type RemoteForm,
  type RemoteList,
  type RemoteRule,
  remoteDocument,
} from '../../lib/remote-doc.ts';
import { isSecure } from '../../lib/tls-doc.ts';
import { t } from '../../lib/words.ts';
import { FallbackField, QosField, SecretField } from '../../ui/form.tsx';
import { Check, SelectField, TextField } from '../../ui/parts.tsx';
import { type BridgeFormProps, BridgeFrame, RuleEditors, TraceField } from './frame.tsx';
import { TlsFields } from './tls-fields.tsx';

function RuleFields({ out, values: rule, field }: Form<RemoteRule> & { readonly out: boolean }) {
  const local = (
    <TextField
      label={out ? t('Local MQTT topic filter') : t('Local MQTT topic')}
      {...field('local_topic')}
      placeholder={out ? 'up/#' : t('the same topic')}
      mono
    />
  );
  const remote = (
    <TextField
      label={out ? t('Remote MQTT topic') : t('Remote MQTT topic filter')}
      {...field('remote_topic')}
      placeholder={out ? t('the same topic') : 'down/#'}
      mono
    />
  );
  return (
    <>
      {out ? local : remote}
      {out ? remote : local}
      <QosField {...field('qos')} unset={out ? t('unchanged') : undefined} />
      <SelectField
        label="RETAIN"
        {...field('retain')}
        options={[['', t('unchanged')], ...literalOptions(['false', 'true'])]}
      />
      <TraceField {...field('trace')} />
      <FallbackField template={out ? rule.remote_topic : rule.local_topic} {...field('fallback_topic')} />
    </>
  );
}

/** All rules of one list, plus the add button. */
function RuleFieldset({ list, field, problems }: Form<RemoteForm> & { readonly list: RemoteList }) {
  const out = list === 'forwards';
  return (
    <RuleEditors
      list={list}
      {...field(list)}
      problems={problems}
      empty={() => emptyRemoteRule(list)}
      words={out ? t('Add a rule local → remote') : t('Add a rule remote → local')}
      direction={out ? t('Local → remote') : t('Remote → local')}
    >
      {(rule) => <RuleFields out={out} {...rule} />}
    </RuleEditors>
  );
}

/** The broker's address and the gateway's credentials. */
function Connection({ values: form, field, set }: Form<RemoteForm>) {
  const unset = form.preset === '' ? t('none') : t('as in the preset');
  return (
    <>
      <SelectField
        label={t('Preset')}
        {...field('preset')}
        onValue={(preset) => set(presetChange(form, preset))}
        options={[['', t('none')], ...literalOptions(Object.keys(REMOTE_PRESETS))]}
      />
      <TextField
        label={t('Server')}
        {...field('server')}
        placeholder={REMOTE_PRESETS[form.preset]?.server ?? 'tls+mqtt-tcp://broker.example.org:8883'}
        hint={t('tls+mqtt-tcp://host:8883 over TLS, mqtt-tcp://host:1883 without')}
        mono
      />
      <SelectField
        label={t('MQTT version')}
        {...field('proto_ver')}
        options={[
          ['3', '3.1'],
          ['4', '3.1.1'],
          ['5', '5.0'],
        ]}
      />
      <TextField
        label={t('Client id')}
        {...field('clientid')}
        placeholder={form.durable ? durableId(form) : t('random')}
        mono
      />
      <TextField label={t('User')} {...field('username')} autocomplete="off" mono />
      <SecretField
        label={t('Password')}
        {...field('password')}
        hint={form.hasPassword ? t('empty = unchanged') : undefined}
      />
      {form.preset === 'azure-iot-hub' && (
        <SecretField
          label={t('Device key')}
          {...field('sasKey')}
          hint={form.sas === null ? undefined : t('empty = unchanged')}
        />
      )}
      <TextField label={t('Keep alive')} {...field('keepalive')} mono />
      <TextField label={t('Messages per second, at most')} {...field('max_message_rate')} placeholder={unset} mono />
      <TextField label={t('Bytes per second, at most')} {...field('max_byte_rate')} placeholder={unset} mono />
      <div class="field check-field">
        <Check label={t('Durable session')} {...field('durable')} />
      </div>
      {form.durable && form.proto_ver === '5' && (
        <TextField label={t('Session expiry, seconds')} {...field('expiry')} mono />
      )}
    </>
  );
}

export function RemoteBridgeForm({ form: initial, ...frame }: BridgeFormProps<RemoteForm>) {
  const [values, setValues] = useState(initial ?? emptyRemote());
  return (
    <BridgeFrame
      type="mqtt"
      values={values}
      onValues={setValues}
      document={() => remoteDocument(values)}
      byField={problemsByField}
      isNew={initial === null}
      autocomplete="off"
      moreHint={t('ssl, will, conn_properties, max_send_queue_len, retry_qos_0, hybrid_servers etc.')}
      connection={Connection}
      {...frame}
    >
      {(form) => (
        <>
          {isSecure(values.server) && (
            <TlsFields {...bindForm(values.tls, (tls) => form.set({ tls }), form.problems, 'ssl/')} />
          )}
          <RuleFieldset list="forwards" {...form} />
          <RuleFieldset list="subscription" {...form} />
        </>
      )}
    </BridgeFrame>
  );
}
