// Identifies the publisher of a packet that carries its origin. These are messages from other gateways and wills left
// by a dead gateway. Used by publishing.ts, overrides.ts and rights.ts. Missing fields count as unknown.
import type { Absentees, Identity } from '../../core/auth/auth.ts';
import { publisherOf } from '../../core/broker/session/origin.ts';
import { packArrival, unpackArrival } from '../../core/mqtt/arrival.ts';
import type { Origin } from '../../core/mqtt/message.ts';
import type { EnginePacket } from './parts.ts';

/** The fields with which a will is stored for other gateways. */
export function willFields({ username, arrival }: Origin): Pick<EnginePacket, 'username' | 'arrival'> {
  return { username, arrival: arrival ? packArrival(arrival) : '' };
}

export function foreignOrigin(packet: EnginePacket): Origin {
  const { kind = 'client', clientId = '', username = null, bridge = null, arrival } = packet;
  return { kind, clientId, username, bridge, arrival: typeof arrival === 'string' ? unpackArrival(arrival) : null };
}

/** The client that left this will. */
export function willOwner(packet: EnginePacket, absentees: Absentees): Identity {
  return publisherOf({ ...foreignOrigin(packet), kind: 'client' }, absentees);
}
