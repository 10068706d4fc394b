// What the presets of MQTT bridges do beyond their defaults (config/schema/preset.ts): the topics that a service takes,
// its quirks, and the credentials of Azure IoT Hub. Pure. Sources: the vendors' documents; see
// docs/features/cloud.md.
import { createHmac } from 'node:crypto';
import { parseBrokerUrl } from '../../../core/base/net/broker-url.ts';
import { topicObjection } from '../../../core/mqtt/service-topics.ts';
import type { MqttBridgeOptions } from '../options.ts';

type PresetOptions = Pick<MqttBridgeOptions, 'preset'>;

export interface RemoteDialect {
  /** Whether bit 0x80 of the protocol level is worth trying. */
  readonly bridgeBit: boolean;
  /** Whether an acknowledgement may carry a failure code. */
  readonly failureCodes: boolean;
  /** Whether rights are bound to the client id, so that a connection test must use the bridge's own. */
  readonly boundId: boolean;
  /** Whether a filter with a wildcard fetches retained values. If not, a fetch does not show which are missing. */
  readonly fetchesTrees: boolean;
  /** The least time between two SUBSCRIBE or UNSUBSCRIBE packets. */
  readonly subscribeIntervalMs: number;
  /** The most bytes of PUBLISH packets that may be unacknowledged. */
  readonly maxInflightBytes: number;
  /** The topic to publish to for a rule's result. */
  topic(mapped: string, clientId: string): string;
  /** Why the service would not take a topic; null = it would. */
  objection(topic: string): string | null;
}

const STANDARD: RemoteDialect = {
  bridgeBit: true,
  failureCodes: true,
  boundId: false,
  fetchesTrees: true,
  subscribeIntervalMs: 0,
  maxInflightBytes: Number.POSITIVE_INFINITY,
  topic: (mapped) => mapped,
  objection: () => null,
};
const PLAIN: RemoteDialect = { ...STANDARD, bridgeBit: false };

/** `device/module` names a module of a device. */
function hubIdentity(clientId: string): string {
  return `devices/${clientId.replace('/', '/modules/')}`;
}

/** The hub has one topic for telemetry; any other travels behind it, as a property of the message. */
function hubTopic(mapped: string, clientId: string): string {
  const events = `${hubIdentity(clientId)}/messages/events`;
  if (mapped === events) return `${events}/`;
  if (mapped.startsWith(`${events}/`) || mapped.startsWith('$iothub/')) return mapped;
  return `${events}/topic=${encodeURIComponent(mapped)}`;
}

const DIALECTS: Readonly<Record<MqttBridgeOptions['preset'], RemoteDialect>> = {
  none: STANDARD,
  'aws-iot': { ...PLAIN, boundId: true, objection: (topic) => topicObjection('aws-iot', topic) },
  'azure-iot-hub': { ...PLAIN, boundId: true, topic: hubTopic },
  // It allows five SUBSCRIBE packets a second, and the line may bunch them.
  'azure-event-grid': {
    ...PLAIN,
    boundId: true,
    failureCodes: false,
    subscribeIntervalMs: 240,
    maxInflightBytes: 64_000,
  },
  rabbitmq: { ...PLAIN, fetchesTrees: false },
  nats: { ...PLAIN, objection: (topic) => topicObjection('nats', topic) },
};

export function dialectOf({ preset }: PresetOptions): RemoteDialect {
  return DIALECTS[preset];
}

/** The topic under which the service takes a will or a notification; null if it would close the connection. */
export function serviceTopic(options: PresetOptions, topic: string, clientId: string): string | null {
  const dialect = dialectOf(options);
  return dialect.objection(topic) === null ? dialect.topic(topic, clientId) : null;
}

export interface RemoteCredentials {
  readonly username: string | null;
  readonly password: string | null;
  /** After how long to connect again with new ones; null = never. */
  readonly renewMs: number | null;
}

const HUB_API = '2021-04-12';
/** The part of its lifetime after which a token is replaced. */
const RENEW_PART = 0.85;

/** The credentials for a connection to `server` that is opened at the wall-clock time `nowMs`. */
export function credentialsOf(options: MqttBridgeOptions, server: string, nowMs: number): RemoteCredentials {
  const { username, password, clientId, preset, sas } = options;
  const url = parseBrokerUrl(server);
  if (preset !== 'azure-iot-hub' || clientId === null || typeof url === 'string')
    return { username, password, renewMs: null };
  const user = username ?? `${url.host}/${clientId}/?api-version=${HUB_API}`;
  if (sas === null) return { username: user, password, renewMs: null };
  const resource = encodeURIComponent(`${url.host}/${hubIdentity(clientId)}`);
  const expiry = Math.ceil((nowMs + sas.lifetimeMs) / 1000);
  const hmac = createHmac('sha256', Buffer.from(sas.key, 'base64')).update(`${resource}\n${expiry}`);
  const policy = sas.policy === null ? '' : `&skn=${encodeURIComponent(sas.policy)}`;
  const token = `sr=${resource}&sig=${encodeURIComponent(hmac.digest('base64'))}&se=${expiry}${policy}`;
  return { username: user, password: `SharedAccessSignature ${token}`, renewMs: sas.lifetimeMs * RENEW_PART };
}
