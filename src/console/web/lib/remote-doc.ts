// Converts between an MQTT bridge's document and form state, and maps problems to fields. Pure; used by the form.

import type { ApiProblem } from '../../../admin/admin.ts';
import { firstByField, numberOrText, otherKeys, otherKeysText, without } from './form-doc.ts';
import { emptyTls, isSecure, TLS_FIELDS, type TlsForm, tlsBlock, tlsForm } from './tls-doc.ts';
import type { Bridge, Rule } from './types.ts';

/** A rule being edited, with values as text; "" = same as the message. */
export interface RemoteRule {
  readonly local_topic: string;
  readonly remote_topic: string;
  readonly qos: string;
  readonly retain: string;
  /** strip, keep or add. */
  readonly trace: string;
  readonly fallback_topic: string;
  /** Keys that the form has no field for. */
  readonly more: Readonly<Record<string, unknown>>;
}

export type RemoteList = 'forwards' | 'subscription';

export interface RemoteForm {
  readonly name: string;
  readonly enable: boolean;
  /** "" = none. */
  readonly preset: string;
  readonly server: string;
  readonly proto_ver: string;
  readonly clientid: string;
  readonly username: string;
  /** "" = keep the current password, if any. */
  readonly password: string;
  readonly hasPassword: boolean;
  /** The device key of Azure IoT Hub; "" = keep the current one, if any. */
  readonly sasKey: string;
  /** The other keys of the block `sas`; null if there is none. */
  readonly sas: Readonly<Record<string, unknown>> | null;
  /** Limits a second; "" = the default. */
  readonly max_message_rate: string;
  readonly max_byte_rate: string;
  readonly keepalive: string;
  /** The remote broker keeps the session while the link is down: clean_start = false. */
  readonly durable: boolean;
  /** Session expiry in seconds (MQTT 5). */
  readonly expiry: string;
  readonly tls: TlsForm;
  readonly forwards: readonly RemoteRule[];
  readonly subscription: readonly RemoteRule[];
  /** JSON object with all other keys. */
  readonly more: string;
}

export function emptyRemoteRule(list: RemoteList): RemoteRule {
  const qos = list === 'forwards' ? '' : '1';
  return { local_topic: '', remote_topic: '', qos, retain: '', trace: '', fallback_topic: '', more: {} };
}

/** Seconds. */
const DAY = '86400';

export function emptyRemote(): RemoteForm {
  return {
    ...{ name: '', enable: true, server: '', proto_ver: '5', clientid: '', username: '', password: '' },
    ...{ hasPassword: false, keepalive: '60s', durable: true, expiry: DAY, more: '', subscription: [] },
    ...{ preset: '', sasKey: '', sas: null, max_message_rate: '', max_byte_rate: '' },
    tls: emptyTls(),
    forwards: [emptyRemoteRule('forwards')],
  };
}

const RULE_KEYS = ['local_topic', 'remote_topic', 'qos', 'retain', 'trace', 'fallback_topic'];
const RATES = ['max_message_rate', 'max_byte_rate'] as const;
const FIELDS = ['name', 'preset', 'server', 'proto_ver', 'clientid', 'username', 'password', 'keepalive', ...RATES];
/** Excluded from the JSON of other keys: these have their own fields or are status only. */
const SHOWN_KEYS = [
  ...[
    ...FIELDS,
    'enable',
    'clean_start',
    'ssl',
    'sas',
    'conn_properties',
    'forwards',
    'subscription',
    'kind',
    'type',
    'state',
    'last_error',
  ],
  ...['clientId', 'endpoints', 'peers', 'rules', 'taking', 'waiting', 'remote', 'refused', 'unmatched', 'dropped'],
  ...['queuedBytes'],
];

/** The MQTT version of each preset, and an example of its server. */
export const REMOTE_PRESETS: Readonly<Record<string, { readonly version: string; readonly server: string }>> = {
  'aws-iot': { version: '5', server: 'tls+mqtt-tcp://ID-ats.iot.REGION.amazonaws.com:8883' },
  'azure-iot-hub': { version: '4', server: 'tls+mqtt-tcp://HUB.azure-devices.net:8883' },
  'azure-event-grid': { version: '5', server: 'tls+mqtt-tcp://NAME.REGION-1.ts.eventgrid.azure.net:8883' },
  rabbitmq: { version: '4', server: 'tls+mqtt-tcp://rabbitmq.example.org:8883' },
  nats: { version: '4', server: 'tls+mqtt-tcp://nats.example.org:8883' },
};
/** The other keys that presets have defaults for. */
const PRESET_KEYS = ['max_qos', 'backoff_max', 'max_packet_size'];

/** The changes that choosing a preset makes: values that it has defaults for give way to them. */
export function presetChange(form: RemoteForm, preset: string): Partial<RemoteForm> {
  const other = otherKeys(form.more);
  return {
    preset,
    proto_ver: REMOTE_PRESETS[preset]?.version ?? form.proto_ver,
    max_message_rate: '',
    max_byte_rate: '',
    more: 'problem' in other ? form.more : otherKeysText(without(other.more, PRESET_KEYS)),
  };
}

function word(value: unknown): string {
  return value === null || value === undefined ? '' : String(value);
}

function ruleForm(rule: Rule): RemoteRule {
  const { local_topic, remote_topic, qos, retain, trace, fallback_topic } = rule;
  return {
    local_topic: word(local_topic),
    remote_topic: word(remote_topic),
    qos: word(qos),
    retain: word(retain),
    trace: word(trace),
    fallback_topic: word(fallback_topic),
    more: without(rule, RULE_KEYS),
  };
}

function propertiesOf(bridge: Bridge): Readonly<Record<string, unknown>> {
  const found: unknown = bridge.conn_properties;
  return typeof found === 'object' && found !== null ? (found as Record<string, unknown>) : {};
}

export function remoteForm(bridge: Bridge): RemoteForm {
  const { session_expiry_interval: expiry, ...connect } = propertiesOf(bridge);
  const properties = without(connect, []);
  const connects = Object.keys(properties).length === 0 ? {} : { conn_properties: properties };
  const more = { ...without(bridge, SHOWN_KEYS), ...connects };
  return {
    name: bridge.name,
    enable: bridge.enable,
    preset: bridge.preset === 'none' ? '' : word(bridge.preset),
    sasKey: '',
    sas: typeof bridge.sas === 'object' ? (bridge.sas as RemoteForm['sas']) : null,
    max_message_rate: word(bridge.max_message_rate),
    max_byte_rate: word(bridge.max_byte_rate),
    server: word(bridge.server),
    proto_ver: word(bridge.proto_ver),
    clientid: word(bridge.clientid),
    username: word(bridge.username),
    password: '',
    hasPassword: word(bridge.password) !== '',
    keepalive: word(bridge.keepalive),
    durable: bridge.clean_start === false,
    expiry: word(expiry),
    tls: tlsForm(bridge.ssl),
    forwards: (bridge.forwards ?? []).map(ruleForm),
    subscription: (bridge.subscription ?? []).map(ruleForm),
    more: otherKeysText(more),
  };
}

function ruleDocument(rule: RemoteRule): Record<string, unknown> {
  const { local_topic, remote_topic, qos, retain, trace, fallback_topic, more } = rule;
  return {
    ...more,
    local_topic,
    remote_topic,
    ...(qos === '' ? {} : { qos: numberOrText(qos) }),
    ...(retain === '' ? {} : { retain: retain === 'true' }),
    ...(trace === '' ? {} : { trace }),
    ...(fallback_topic === '' ? {} : { fallback_topic }),
  };
}

/** The password to send: a new one, "***" to keep the current one, or null without a user. */
function passwordOf({ username, password, hasPassword }: RemoteForm): string | null {
  if (password !== '') return password;
  return hasPassword && username !== '' ? '***' : null;
}

/** A persistent session needs a stable client id: a random one would orphan it. */
export function durableId({ name }: Pick<RemoteForm, 'name'>): string {
  return `tidegate-${name.trim()}`;
}

function connectBlock({ durable, expiry, proto_ver }: RemoteForm, other: unknown): Record<string, unknown> {
  const more = typeof other === 'object' && other !== null ? (other as Record<string, unknown>) : {};
  const seconds = durable && proto_ver === '5' && expiry.trim() !== '' ? numberOrText(expiry.trim()) : undefined;
  const block = { ...more, ...(seconds === undefined ? {} : { session_expiry_interval: seconds }) };
  return Object.keys(block).length === 0 ? {} : { conn_properties: block };
}

/** The gateway shows the current key as "***", which keeps it. */
function sasBlock({ preset, sas, sasKey }: RemoteForm): Record<string, unknown> {
  if (preset !== 'azure-iot-hub' || (sas === null && sasKey === '')) return {};
  return { sas: { ...sas, ...(sasKey === '' ? {} : { key: sasKey.trim() }) } };
}

function sslBlock({ tls }: RemoteForm): Record<string, unknown> {
  const block = tlsBlock(tls);
  return block === undefined ? {} : { ssl: block };
}

/** The document to send, or a problem that prevents sending it. */
export function remoteDocument(form: RemoteForm): { document: Record<string, unknown> } | { problem: ApiProblem } {
  const other = otherKeys(form.more);
  if ('problem' in other) return other;
  const clientid = form.clientid.trim() || (form.durable ? durableId(form) : '');
  const rates = Object.fromEntries(RATES.map((key) => [key, form[key].trim() && numberOrText(form[key].trim())]));
  const optional = { preset: form.preset, clientid, username: form.username, password: passwordOf(form), ...rates };
  const document = {
    ...other.more,
    name: form.name.trim(),
    enable: form.enable,
    server: form.server.trim(),
    proto_ver: numberOrText(form.proto_ver),
    keepalive: form.keepalive.trim(),
    clean_start: !form.durable,
    ...connectBlock(form, other.more.conn_properties),
    ...sasBlock(form),
    ...(isSecure(form.server) ? sslBlock(form) : {}),
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => value !== '' && value !== null)),
    forwards: form.forwards.map(ruleDocument),
    subscription: form.subscription.map(ruleDocument),
  };
  return { document };
}

/** Maps the gateway's JSON pointer to a form field. */
function fieldOf(pointer: string): string {
  const [first, index, key] = pointer.split('/').slice(1);
  if (first === undefined || first === '') return '';
  if (first === 'forwards' || first === 'subscription') {
    if (index === undefined) return first;
    return key !== undefined && RULE_KEYS.includes(key) ? `${first}/${index}/${key}` : `${first}/${index}`;
  }
  if (first === 'sas') return 'sasKey';
  if (first === 'ssl') return index === undefined ? 'ssl' : (TLS_FIELDS[index] ?? 'ssl');
  if (first === 'conn_properties' && index === 'session_expiry_interval') return 'expiry';
  return FIELDS.includes(first) ? first : 'more';
}

/** The first problem of each field. */
export function problemsByField(problems: readonly ApiProblem[]): ReadonlyMap<string, string> {
  return firstByField(problems, fieldOf);
}
