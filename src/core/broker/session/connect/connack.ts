// Encodes CONNACK for accepted and refused clients. See MQTT 5.0 and 3.1.1 section 3.2. Makes no decisions.
import { encodeConnack } from '../../../mqtt/codec/connect.ts';
import type { ConnectPacket, Qos, Version } from '../../../mqtt/packet.ts';
import { CONNACK } from '../../../mqtt/packet-type.ts';
import type { Properties } from '../../../mqtt/property.ts';
import {
  QOS_NOT_SUPPORTED,
  RETAIN_NOT_SUPPORTED,
  returnCode,
  SUCCESS,
  TOPIC_NAME_INVALID,
} from '../../../mqtt/reason.ts';
import { VARINT_MAX } from '../../../mqtt/varint.ts';
import type { Refusal } from '../peer.ts';
import type { Core, SessionLimits } from '../session.ts';

export interface Accepted {
  readonly packet: ConnectPacket;
  readonly maxQos: Qos;
  readonly assignedClientId: string | null;
  readonly sessionPresent: boolean;
  readonly expiryInterval: number;
  readonly keepAlive: number;
  readonly authenticationMethod: string | null;
  readonly authenticationData: Uint8Array | null;
}

/** The CONNACK for an accepted client; in 5.0 it lists every limit that differs from the protocol default. */
export function encodeAccepted(core: Core, accepted: Accepted): Buffer {
  const { packet } = accepted;
  return encodeConnack(packet.version, {
    type: CONNACK,
    sessionPresent: accepted.sessionPresent,
    reasonCode: SUCCESS,
    properties: packet.version === 5 ? limitsFor(core.limits, accepted) : null,
  });
}

function limitsFor(limits: SessionLimits, accepted: Accepted): Properties {
  const properties: Properties = {};
  const asked = accepted.packet.properties;
  if (accepted.expiryInterval !== (asked?.sessionExpiryInterval ?? 0))
    properties.sessionExpiryInterval = accepted.expiryInterval;
  if (limits.maxAwaitingRel > 0 && limits.maxAwaitingRel < 65_535) properties.receiveMaximum = limits.maxAwaitingRel;
  if (accepted.maxQos < 2) properties.maximumQos = accepted.maxQos;
  if (!limits.retainAvailable) properties.retainAvailable = false;
  // A packet can be five bytes longer than VARINT_MAX, but paho refuses a CONNACK that says so.
  if (limits.maxPacketSize > 0) properties.maximumPacketSize = Math.min(limits.maxPacketSize, VARINT_MAX);
  // [MQTT-3.1.3-7]
  if (accepted.assignedClientId !== null) properties.assignedClientIdentifier = accepted.assignedClientId;
  if (limits.maxTopicAlias > 0) properties.topicAliasMaximum = limits.maxTopicAlias;
  if (!limits.wildcardAvailable) properties.wildcardSubscriptionAvailable = false;
  if (!limits.sharedAvailable) properties.sharedSubscriptionAvailable = false;
  if (accepted.keepAlive !== accepted.packet.keepAlive) properties.serverKeepAlive = accepted.keepAlive;
  // The prefix for response topics, sent only on request [MQTT-3.1.2-28].
  if (asked?.requestResponseInformation === true)
    properties.responseInformation = responseInformation(accepted.packet.clientId);
  if (accepted.authenticationMethod !== null) properties.authenticationMethod = accepted.authenticationMethod;
  if (accepted.authenticationData !== null) properties.authenticationData = accepted.authenticationData;
  return properties;
}

/** Will errors for which 3.1.1 has no return code. */
const UNTELLABLE: ReadonlySet<number> = new Set([QOS_NOT_SUPPORTED, RETAIN_NOT_SUPPORTED, TOPIC_NAME_INVALID]);

/** The CONNACK for a refused client [MQTT-3.2.2-6]; empty if no return code applies [MQTT-3.2.2-6 of 3.1.1]. */
export function encodeRefused(version: Version, refusal: Refusal): Buffer {
  if (version < 5 && UNTELLABLE.has(refusal.reasonCode)) return Buffer.alloc(0);
  // Bad user, bad password and refused anonymous look the same to the peer.
  const reasonCode = version === 5 ? refusal.reasonCode : returnCode(refusal.reasonCode);
  return encodeConnack(version, { type: CONNACK, sessionPresent: false, reasonCode, properties: null });
}

/** The prefix that a client should use for its Response Topics. */
export function responseInformation(clientId: string): string {
  return `response/${clientId}/`;
}
