// Builds an MQTT bridge's dial target and its CONNECT and SUBSCRIBE packets. Sources:
// MQTT 5.0 and 3.1.1 sections 3.1, 3.8; the bridge bit 0x80 of the Protocol Level.

import { randomBytes } from 'node:crypto';
import { parseBrokerUrl } from '../../../core/base/net/broker-url.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import { cutText } from '../../../core/base/text/cut.ts';
import { BRIDGE_MARK, ORDERED_MARK } from '../../../core/mqtt/bridge-mark.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import type {
  ConnackPacket,
  ConnectPacket,
  Qos,
  SubscribePacket,
  SubscriptionRequest,
  Version,
  Will,
} from '../../../core/mqtt/packet.ts';
import { CONNACK, CONNECT, SUBSCRIBE } from '../../../core/mqtt/packet-type.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import {
  NOT_AUTHORIZED,
  QOS_NOT_SUPPORTED,
  RETAIN_NOT_SUPPORTED,
  TOPIC_NAME_INVALID,
  UNSUPPORTED_PROTOCOL_VERSION,
} from '../../../core/mqtt/reason.ts';
import { VARINT_MAX } from '../../../core/mqtt/varint.ts';
import type { DialTarget } from '../../../core/transport/transport.ts';
import type { MqttBridgeOptions, UserProperties } from '../options.ts';
import type { CertificateDoubt } from './lockout.ts';
import { notificationWill } from './notifications.ts';
import { serviceTopic } from './presets.ts';

/** MQTT's maximum packet size, used if no other limit is set. */
const MAX_PACKET = 268_435_460;
export const NEVER_EXPIRES = 0xffff_ffff;

export interface ConnectForm {
  readonly version: Version;
  readonly bridgeBit: boolean;
}

/** The dial target for a server URL; null if the URL is invalid or unsupported. */
export function remoteTarget(
  server: string,
  options: Pick<MqttBridgeOptions, 'tls' | 'alpn' | 'proxyUrl'> & {
    readonly tcp: { readonly bindInterface: string | null };
  },
): DialTarget | null {
  const tls = options.tls ?? SYSTEM_TLS;
  const alpn = options.alpn === undefined || options.alpn.length === 0 ? undefined : options.alpn;
  const url = parseBrokerUrl(server);
  if (typeof url === 'string' || url.kind === 'quic') return null;
  const { kind, host, port } = url;
  const way = { proxy: options.proxyUrl ?? undefined, interface: options.tcp.bindInterface ?? undefined };
  if (kind === 'ws') return { kind, url: server, subprotocol: 'mqtt', ...way };
  if (kind === 'wss') return { kind, url: server, subprotocol: 'mqtt', tls, ...way };
  const place = { host, port, ...way };
  return kind === 'tcp' ? { kind, ...place } : { kind, ...place, tls, alpn };
}

function pairs(userProperty: UserProperties): [string, string][] | undefined {
  return userProperty.length === 0 ? undefined : userProperty.map(([name, value]) => [name, value]);
}

/** Removes undefined properties; returns null if none remain. */
function present(properties: Properties): Properties | null {
  const entries = Object.entries(properties).filter(([, value]) => value !== undefined);
  return entries.length === 0 ? null : Object.fromEntries(entries);
}

function orAbsent(value: number): number | undefined {
  return value === 0 ? undefined : value;
}

/** Without `proto_ver`, a kept session must last as it would with 3.1.1, so only an interval above 0 limits it. */
function sessionExpiry({ connProperties, cleanStart, protoVer, clientId }: MqttBridgeOptions): number {
  const written = connProperties.sessionExpiryIntervalSeconds;
  if (cleanStart) return written ?? 0;
  if (protoVer === null) return written || NEVER_EXPIRES;
  // Nobody would resume the session of a random client id after a restart.
  return written ?? (clientId ? NEVER_EXPIRES : 0);
}

/**
 * Event Grid refuses a CONNECT with a User Property. A bridge that cannot step down to 3.1.1 therefore has the mark
 * only if it sends retained messages again, which is what a hub needs the mark for.
 */
function isMarked({ preset, protoVer, forwards }: MqttBridgeOptions): boolean {
  return preset === 'none' && (protoVer === null || forwards.some(({ stored }) => stored === true));
}

function connectProperties(options: MqttBridgeOptions, maxPacketBytes: number): Properties | null {
  const { connProperties: conn, maxRecvQueueLen } = options;
  // Advertise both limits, so the remote does not send what we cannot accept.
  const receiveMaximum = maxRecvQueueLen > 0 ? Math.min(conn.receiveMaximum, maxRecvQueueLen) : conn.receiveMaximum;
  // Batches keep their order by themselves.
  const mark = options.protoVer === null && !options.batch ? ORDERED_MARK : BRIDGE_MARK;
  return present({
    sessionExpiryInterval: orAbsent(sessionExpiry(options)),
    receiveMaximum: receiveMaximum === 65_535 ? undefined : receiveMaximum,
    topicAliasMaximum: orAbsent(conn.topicAliasMaximum),
    maximumPacketSize: orAbsent(Math.min(maxPacketBytes, VARINT_MAX)),
    requestProblemInformation: conn.requestProblemInformation ? undefined : false,
    requestResponseInformation: conn.requestResponseInformation ? true : undefined,
    userProperties: pairs(isMarked(options) ? [...conn.userProperty, mark] : conn.userProperty),
  });
}

function willOf(options: MqttBridgeOptions, clientId: string, five: boolean): Will | null {
  const { will } = options;
  const topicName = will === null ? null : serviceTopic(options, will.topic, clientId);
  if (will === null || topicName === null) return notificationWill(options, clientId);
  const properties = present({
    payloadFormatIndicator: orAbsent(will.payloadFormatIndicator),
    messageExpiryInterval: orAbsent(will.messageExpiryIntervalSeconds),
    contentType: will.contentType ?? undefined,
    responseTopic: will.responseTopic ?? undefined,
    correlationData: will.correlationData === null ? undefined : Buffer.from(will.correlationData),
    userProperties: pairs(will.userProperty),
  });
  return {
    topicName,
    payload: Buffer.from(will.payload),
    qos: will.qos,
    retain: will.retain,
    properties: five ? properties : null,
    delayInterval: five ? will.willDelayIntervalSeconds : 0,
  };
}

/** A client id distinct from any bridge's, and short enough for the protocol version. */
export function standInId({ clientId, protoVer }: Pick<MqttBridgeOptions, 'clientId' | 'protoVer'>): string {
  const end = `-test-${randomBytes(3).toString('hex')}`;
  const begin = clientId ?? 'tidegate';
  return `${protoVer !== 5 ? cutText(begin, 23 - end.length) : begin}${end}`;
}

/** Largest packet accepted from the remote, as advertised in CONNECT. */
export function maxIncomingBytes({ connProperties, gatewayPacketSize }: MqttBridgeOptions): number {
  return Math.min(connProperties.maximumPacketSize || MAX_PACKET, gatewayPacketSize || MAX_PACKET);
}

/** CONNECT of this bridge. @param maxPacketBytes 0 = no limit */
export function connectPacket(
  options: MqttBridgeOptions,
  clientId: string,
  maxPacketBytes: number,
  { version, bridgeBit: bridge }: ConnectForm,
): ConnectPacket {
  const { username, password, maxQos, retainAvailable } = options;
  const will = willOf(options, clientId, version === 5);
  return {
    type: CONNECT,
    version,
    bridge,
    clientId,
    cleanStart: options.cleanStart,
    keepAlive: Math.min(65_535, Math.ceil(options.keepaliveMs / 1000)),
    // Before 5.0 a password needs a user name [MQTT-3.1.2-22].
    username: username ?? (password !== null && version < 5 ? '' : null),
    password: password === null ? null : Buffer.from(password),
    will: will && { ...will, qos: Math.min(will.qos, maxQos) as Qos, retain: will.retain && retainAvailable },
    properties: version === 5 ? connectProperties(options, maxPacketBytes) : null,
  };
}

/** SUBSCRIBE for one filter. @param identifier Subscription Identifier, 0 = none */
export function subscribePacket(
  options: MqttBridgeOptions,
  version: Version,
  packetId: number,
  request: SubscriptionRequest,
  identifier: number,
): SubscribePacket {
  const properties = present({
    subscriptionIdentifiers: identifier === 0 ? undefined : [identifier],
    userProperties: pairs(options.subProperties.userProperty),
  });
  return {
    type: SUBSCRIBE,
    packetId,
    subscriptions: [request],
    properties: version === 5 ? properties : null,
  };
}

const RETURN_CODES = [
  '',
  'protocol version not supported',
  'client id refused',
  'server unavailable',
  'wrong user name or password',
  'not authorised',
];

/** The same for MQTT 5 (section 3.2.2.2). */
const REFUSALS: ReadonlyMap<number, string> = new Map([
  [0x81, 'malformed packet'],
  [0x82, 'protocol error'],
  [0x85, RETURN_CODES[2]],
  [0x86, RETURN_CODES[4]],
  [0x87, RETURN_CODES[5]],
  [0x88, RETURN_CODES[3]],
  [0x89, 'server busy'],
  [0x8a, 'banned'],
  [0x8c, 'authentication method not supported'],
  [0x90, 'topic name not valid'],
  [0x95, 'packet too large'],
  [0x97, 'quota exceeded'],
  [0x9a, 'RETAIN not supported'],
  [0x9b, 'QoS not supported'],
  [0x9c, 'use another server'],
  [0x9d, 'server moved'],
  [0x9f, 'too many connections'],
]);

/** Describes why the remote broker refused the connection. */
export function connackText(version: number, { reasonCode, properties }: ConnackPacket): string {
  if (version < 5) return RETURN_CODES[reasonCode] ?? `return code ${reasonCode}`;
  const text = properties?.reasonString === undefined ? '' : `: ${properties.reasonString}`;
  const words = REFUSALS.get(reasonCode) ?? 'for a reason of its own';
  return `${words} (reason code 0x${reasonCode.toString(16)})${text}`;
}

/** Whether this is a CONNACK that refuses the protocol level, in the form of any version: the remote uses its own. */
export function refusesVersion(buffer: Buffer, { type, bodyStart, end }: Frame): boolean {
  const code = type === CONNACK && end - bodyStart >= 2 ? buffer[bodyStart + 1] : 0;
  return code === 1 || code === UNSUPPORTED_PROTOCOL_VERSION;
}

const VERSIONS = { 3: '3.1', 4: '3.1.1', 5: '5.0' } as const;

/** Explains an attempt that has ended without a session. */
export function unansweredText(
  { kind, reason }: { kind: string; reason: string },
  { protoVer }: Pick<MqttBridgeOptions, 'protoVer'>,
  { version, bridgeBit }: ConnectForm,
  doubt: CertificateDoubt | null = null,
): string {
  const advice = `MQTT ${VERSIONS[version]}: set proto_ver = ${version === 4 ? 5 : 4}`;
  if (kind === 'version' && version === 5 && protoVer === null) return `${reason}; trying MQTT 3.1.1`;
  if (kind === 'version') return `${reason}; it does not ${bridgeBit ? 'take the bridge bit' : `speak ${advice}`}`;
  if (kind !== 'closed') return reason;
  const text = `${reason} before CONNACK${doubt === null ? '' : `; ${doubt.text}`}`;
  // Nearly every broker speaks 3.1.1, but some close on any other version.
  return (protoVer ?? 4) === 4 || doubt?.certain === true ? text : `${text}; perhaps it does not speak ${advice}`;
}

/** What to try if the remote closes before CONNACK; "" if the will asks nothing that a broker may lack. */
export function willAdvice({ will }: ConnectPacket, { channel }: Pick<MqttBridgeOptions, 'channel'>): string {
  // A site cannot do without retained messages, and its will is at QoS 1.
  if (channel !== undefined)
    return `; it may not take the will on ${channel.online}: see site.name, site.topic_prefix and the bridge's rights`;
  const keys = [will?.retain ? 'retain_available = false' : '', will?.qos === 2 ? 'max_qos = 1' : ''].filter(Boolean);
  return keys.length === 0 ? '' : `; if it does not take the bridge's will, set ${keys.join(' or ')}`;
}

/** What the will may have to do with a CONNACK that refuses the bridge; "" = nothing. */
export function refusedWillAdvice({ will, version }: ConnectPacket, reasonCode: number): string {
  if (will === null) return '';
  if (reasonCode === RETAIN_NOT_SUPPORTED) return "; the bridge's will is retained: set retain_available = false";
  if (reasonCode === QOS_NOT_SUPPORTED) return `; the bridge's will has QoS ${will.qos}: lower max_qos`;
  if (reasonCode === TOPIC_NAME_INVALID) return `; it does not take the topic of the bridge's will, ${will.topicName}`;
  if (reasonCode !== (version < 5 ? 5 : NOT_AUTHORIZED)) return '';
  return `; if the login is right, its user may lack the right to publish the bridge's will on ${will.topicName}`;
}

const LIVE_KEYS = [
  ...['source', 'forwards', 'subscription', 'firstMatch', 'dropTopics'],
  ...['maxSendQueueLen', 'queue', 'queueOffline', 'maxMessageRate', 'maxByteRate'],
  // A document that is read over REST and sent back has `clean_start` written out.
  'impliedSession',
];

/** True if only the rules, the rates or the limits of the queue differ, so no reconnect is needed. */
export function sameConnection(a: MqttBridgeOptions, b: MqttBridgeOptions): boolean {
  const plain = (options: MqttBridgeOptions): string =>
    JSON.stringify(options, (key, value: unknown) => (LIVE_KEYS.includes(key) ? undefined : value));
  return plain(a) === plain(b);
}
