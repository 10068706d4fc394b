// Builds the CONNECT for each server and merges their CONNACKs into one for the client. Sources: MQTT 5.0 sections 3.1
// and 3.2. Servers may not use topic aliases, because their numbers would collide.
import type { ConnackPacket, ConnectPacket } from '../../../core/mqtt/packet.ts';
import { CONNACK } from '../../../core/mqtt/packet-type.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import { VARINT_MAX } from '../../../core/mqtt/varint.ts';

const NEVER = 0;

/** Whether the servers keep the session when the connection ends. */
export function outlives(packet: ConnectPacket): boolean {
  if (packet.version < 5) return !packet.cleanStart;
  return (packet.properties?.sessionExpiryInterval ?? NEVER) > 0;
}

export interface ConnectFor {
  /** Whether this is the route's upstream, the only one that exchanges AUTH packets. */
  readonly home: boolean;
  readonly clientId: string;
  /** Whether this server publishes the will. */
  readonly will: boolean;
  /** Maximum size of a forwarded packet. */
  readonly maxPacketBytes: number;
}

export function connectFor(packet: ConnectPacket, { home, clientId, will, maxPacketBytes }: ConnectFor): ConnectPacket {
  return {
    ...packet,
    clientId,
    will: will ? packet.will : null,
    properties: packet.version === 5 ? propertiesFor(packet.properties, home, maxPacketBytes) : null,
  };
}

function propertiesFor(properties: Properties | null, home: boolean, maxPacketBytes: number): Properties {
  const made: Properties = { ...properties };
  delete made.topicAliasMaximum;
  if (!home) {
    delete made.authenticationMethod;
    delete made.authenticationData;
  }
  made.maximumPacketSize = Math.min(properties?.maximumPacketSize ?? maxPacketBytes, maxPacketBytes, VARINT_MAX);
  return made;
}

/** Limits that may differ between servers; the client gets the lowest. */
const LEAST = [
  'receiveMaximum',
  'maximumPacketSize',
  'maximumQos',
  'serverKeepAlive',
  'sessionExpiryInterval',
] as const;
const FLAGS = [
  'retainAvailable',
  'wildcardSubscriptionAvailable',
  'subscriptionIdentifiersAvailable',
  'sharedSubscriptionAvailable',
] as const;

/** Narrows `properties` to what another server also supports. */
function narrow(properties: Properties, other: Properties | null): void {
  if (other === null) return;
  for (const key of LEAST) {
    const value = other[key];
    if (value !== undefined) properties[key] = Math.min(properties[key] ?? value, value);
  }
  for (const key of FLAGS) if (other[key] === false) properties[key] = false;
}

/**
 * The merged CONNACK: that of the route's upstream, narrowed by the others. `answers` has null for an unreachable
 * upstream; `known` holds the cached properties of upstreams not dialed yet.
 */
export function mergeConnacks(
  first: ConnackPacket,
  answers: readonly (ConnackPacket | null)[],
  known: readonly Properties[],
  maxPacketBytes: number,
): ConnackPacket {
  const properties: Properties = { ...first.properties };
  for (const answer of answers) narrow(properties, answer?.properties ?? null);
  for (const one of known) narrow(properties, { ...one, serverKeepAlive: undefined, sessionExpiryInterval: undefined });
  // paho refuses a limit above VARINT_MAX.
  narrow(properties, { maximumPacketSize: Math.min(maxPacketBytes, VARINT_MAX) });
  // Assume an unreachable server has the session, or the client would discard its state for the others too.
  const sessionPresent = answers.every((answer) => answer === null || answer.sessionPresent);
  return { type: CONNACK, sessionPresent, reasonCode: first.reasonCode, properties };
}
