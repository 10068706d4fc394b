// The form for a bridge to a remote broker: address, credentials, TLS and rules.

import type { ComponentProps } from 'preact';
import { isCompeting } from '../../../core/mqtt/competing.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import { type Draft, fieldText, type KeysOf, problemsAt } from '../../../tools/console/lib/block.ts';
import { t } from '../../../tools/console/lib/words.ts';
import {
  type BridgeLook,
  effective,
  type FormBlock,
  fallbackField,
  type KeyField,
  KeyFields,
  QOS_WORDS,
  traceField,
} from '../../../tools/console/ui/block.tsx';
import { TextField } from '../../../tools/console/ui/parts.tsx';
import type { MQTT_BRIDGE } from '../keys/schema.ts';

type BridgeField = KeyField<KeysOf<typeof MQTT_BRIDGE>>;
type RuleField = KeyField<keyof ValueOf<typeof MQTT_BRIDGE>['forwards'][number] | 'retain_as_published'>;

const EXPIRY = 'conn_properties.session_expiry_interval';
const DAY_SECONDS = 86_400;

/** Examples, by preset. */
const SERVERS: Readonly<Record<string, string>> = {
  'aws-iot': 'ID-ats.iot.REGION.amazonaws.com',
  'azure-iot-hub': 'HUB.azure-devices.net',
  'azure-event-grid': 'NAME.REGION-1.ts.eventgrid.azure.net',
};

function isSecure(server: unknown): boolean {
  return /^\s*(?:tls\+mqtt-tcp|mqtts|wss):/.test(String(server));
}

function isDurable(bridge: FormBlock): boolean {
  return effective(bridge, 'clean_start') === 'false';
}

function isEdited({ values, initial }: FormBlock, ...keys: string[]): boolean {
  return keys.some((key) => values[key] !== initial[key]);
}

/** A persistent session needs a stable client id: a random one would orphan it. An edit of other keys adds none. */
function durableId(bridge: FormBlock): string | undefined {
  const isWanted = isDurable(bridge) && isEdited(bridge, 'name', 'clientid', 'clean_start', 'preset');
  return isWanted ? `tidegate-${fieldText(bridge.values.name).trim()}` : undefined;
}

/** A bridge keeps its session if it has a client id, or gets one when it is saved. A preset limits its time. */
function implied({ preset = 'none', clientid, clean_start: isClean, subscription = [] }: Draft): Draft {
  const competes = (subscription as Draft[]).some((rule) => isCompeting(fieldText(rule.remote_topic)));
  if (isClean !== false && (fieldText(clientid).trim() === '' || (preset === 'none' && competes))) return {};
  return preset === 'none' ? { clean_start: 'false' } : { clean_start: 'false', [EXPIRY]: '3600' };
}

function hasExpiry(bridge: FormBlock): boolean {
  return isDurable(bridge) && !['3', '4'].includes(effective(bridge, 'proto_ver'));
}

function connectionFields(bridge: FormBlock): BridgeField[] {
  const preset = effective(bridge, 'preset');
  return [
    { key: 'preset', label: t('Preset'), words: { none: t('none') } },
    {
      key: 'server',
      label: t('Server'),
      placeholder: `tls+mqtt-tcp://${SERVERS[preset] ?? 'broker.example.org'}:8883`,
      hint: t('tls+mqtt-tcp://host:8883 over TLS, mqtt-tcp://host:1883 without'),
    },
    { key: 'proto_ver', label: t('MQTT version'), words: { 3: '3.1', 4: '3.1.1', 5: '5.0' }, unset: t('automatic') },
    { key: 'clientid', label: t('Client id'), placeholder: durableId(bridge) ?? t('random') },
    { key: 'username', label: t('User'), autocomplete: 'off' },
    { key: 'password', label: t('Password') },
    { key: 'sas.key', label: t('Device key'), hidden: preset !== 'azure-iot-hub' },
    { key: 'keepalive', label: t('Keep alive') },
    { key: 'max_message_rate', label: t('Messages per second, at most'), placeholder: t('none') },
    { key: 'max_byte_rate', label: t('Bytes per second, at most'), placeholder: t('none') },
    { key: 'clean_start', label: t('Durable session'), inverted: true },
    { key: EXPIRY, label: t('Session expiry, seconds'), hidden: !hasExpiry(bridge) },
  ];
}

/** Maximum bytes of a PEM file: enough for a short certificate chain. */
const MAX_FILE = 65_536;

/** Takes a path on the gateway, or PEM text that is pasted or loaded from a local file. */
function PemField(props: ComponentProps<typeof TextField>) {
  const { label, value, onValue } = props;
  const read = (event: Event): void => {
    const input = event.currentTarget as HTMLInputElement;
    const file = input.files?.[0];
    if (file !== undefined && file.size <= MAX_FILE) void file.text().then(onValue);
    input.value = '';
  };
  return (
    <div class="pem">
      <TextField {...props} rows={value.includes('\n') ? 5 : 2} mono wide />
      <label class="pem-file">
        {t('Read a file')}
        <input
          type="file"
          accept=".pem,.crt,.cer,.key"
          onChange={read}
          aria-label={t('Read a file: {n}', { n: label })}
        />
      </label>
    </div>
  );
}

function tlsFields(): BridgeField[] {
  return [
    {
      key: 'ssl.cacertfile',
      label: t('Certificate authority'),
      placeholder: t('empty = those of the system'),
      input: PemField,
    },
    {
      key: 'ssl.certfile',
      label: t('Client certificate'),
      placeholder: t('if the broker requires one'),
      input: PemField,
    },
    { key: 'ssl.keyfile', label: t('Private key'), placeholder: t('of the client certificate'), input: PemField },
    { key: 'ssl.key_password', label: t('Key password') },
    { key: 'ssl.servername', label: t('Name in the certificate'), placeholder: t('the host of the server') },
    { key: 'ssl.verify_peer', label: t('Verify the certificate') },
  ];
}

function TlsSection(bridge: FormBlock) {
  if (!isSecure(bridge.values.server) && problemsAt(bridge.problems, 'ssl').length === 0) return null;
  return (
    <fieldset class="rule">
      <legend>TLS</legend>
      <p class="note">{t('Certificates: a path on the gateway, or the PEM text itself.')}</p>
      <KeyFields block={bridge} fields={tlsFields()} />
      {effective(bridge, 'ssl.verify_peer') === 'false' && (
        <p class="warn-text">{t('Without verification anyone can pretend to be the broker.')}</p>
      )}
    </fieldset>
  );
}

function ruleFields(out: boolean, rule: FormBlock): RuleField[] {
  const same = t('the same topic');
  const topics = [
    {
      key: 'local_topic',
      label: out ? t('Local MQTT topic filter') : t('Local MQTT topic'),
      placeholder: out ? 'up/#' : same,
    },
    {
      key: 'remote_topic',
      label: out ? t('Remote MQTT topic') : t('Remote MQTT topic filter'),
      placeholder: out ? same : 'down/#',
    },
  ] as const;
  return [
    ...(out ? topics : topics.toReversed()),
    { key: 'qos', label: 'QoS', words: QOS_WORDS, unset: t('unchanged') },
    { key: 'retain', label: 'RETAIN', unset: t('unchanged') },
    { key: 'retain_as_published', label: t('follow retained values (MQTT 5)') },
    traceField(),
    fallbackField(rule, out ? 'remote_topic' : 'local_topic'),
  ];
}

/** Fills in the client id, and leaves out what an edit has made meaningless. */
function finish(document: Record<string, unknown>, bridge: FormBlock): void {
  const trimmed = (key: string): string | undefined => fieldText(document[key]).trim() || undefined;
  document.server = trimmed('server');
  if (isEdited(bridge, 'clientid')) document.clientid = trimmed('clientid');
  document.clientid ??= durableId(bridge);
  if (isEdited(bridge, 'username') && document.username === undefined && document.password === '***')
    document.password = undefined;
  if (document.preset !== 'azure-iot-hub' && bridge.values['sas.key'] !== undefined) document.sas = undefined;
  if (isSecure(bridge.initial.server) && !isSecure(document.server)) document.ssl = undefined;
  // An expiry that the form has never shown is not the form's to remove.
  const wasHidden = EXPIRY in bridge.initial && !hasExpiry({ ...bridge, values: bridge.initial });
  if (!hasExpiry(bridge) && !wasHidden) delete Object(document.conn_properties).session_expiry_interval;
}

export function mqttLook(): BridgeLook {
  return {
    starter: { proto_ver: 5, clean_start: false, [EXPIRY]: DAY_SECONDS, forwards: [{}] },
    implied,
    fields: connectionFields,
    section: { fields: tlsFields, view: TlsSection },
    lists: [
      {
        key: 'forwards',
        words: t('Add a rule local → remote'),
        direction: t('Local → remote'),
        starter: {},
        fields: (rule) => ruleFields(true, rule),
      },
      {
        key: 'subscription',
        words: t('Add a rule remote → local'),
        direction: t('Remote → local'),
        starter: { qos: 1 },
        fields: (rule) => ruleFields(false, rule),
      },
    ],
    finish,
  };
}
