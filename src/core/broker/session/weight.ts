// Memory estimates for sessions and connections, and their limits. Used by registry.ts, connect/checks.ts, reader.ts
// and publish/named.ts. Kept in one place so that nothing a client can grow is overlooked.
import type { Identity } from '../../auth/auth.ts';
import { BUFFER_BYTES, OBJECT_BYTES, textBytes } from '../../base/flow/ledger.ts';
import type { Will } from '../../mqtt/packet.ts';
import { propertiesMemory } from '../../mqtt/property.ts';
import type { TransportKind } from '../../transport/transport.ts';
import type { SessionLimits } from './session.ts';
import type { Session } from './state.ts';

/** A session without a client: its record, outbox, lists and closures. */
const SESSION_BYTES = 1700;
/** A connection: socket, client, reader and writer. */
const CONNECTION_BYTES = 6500;
/** TLS overhead, mostly in OpenSSL. */
const TLS_BYTES = 30_000;
/** A packet identifier of a QoS 2 message that is not released. */
export const EXCHANGE_BYTES = 48;
/** A connection's last topic is charged to the ledger if it is longer than this. */
export const LONG_CHARACTERS = 256;

export function connectionBytes(kind: TransportKind): number {
  return kind === 'tls' || kind === 'wss' ? CONNECTION_BYTES + TLS_BYTES : CONNECTION_BYTES;
}

function willBytes(will: Will | null): number {
  if (will === null) return 0;
  const { topicName, payload, properties } = will;
  return OBJECT_BYTES + textBytes(topicName) + payload.length + BUFFER_BYTES + propertiesMemory(properties);
}

/** Memory of a client's claims and login details. O(claims). */
function claimsBytes({ claims, login }: Identity): number {
  let bytes = login === undefined ? 0 : OBJECT_BYTES + BUFFER_BYTES + login.bytes;
  for (const [name, value] of claims ?? []) bytes += textBytes(name) + 2 * (JSON.stringify(value)?.length ?? 0) + 64;
  return bytes;
}

/** Memory of a session with this identity and will, excluding subscriptions and messages. */
export function sessionBytes(identity: Identity, will: Will | null, pending: Will | null): number {
  const { clientId, username } = identity;
  const names = textBytes(clientId) + (username === null ? 0 : textBytes(username));
  return SESSION_BYTES + names + claimsBytes(identity) + willBytes(will) + (pending === will ? 0 : willBytes(pending));
}

export function bytesOf(session: Session): number {
  return sessionBytes(session.identity, session.will, session.pendingWill);
}

/** Byte limit for partial packets across all connections; halved before admission. 0 = no limit. */
export function inputLimit({ memoryBudget, maxPacketSize }: SessionLimits, letIn: boolean): number {
  if (memoryBudget === 0) return 0;
  return letIn ? Math.max(memoryBudget / 2, 2 * maxPacketSize) : memoryBudget / 4;
}

/** Memory limit for connections in bytes; 0 = no limit. */
export function connectionLimit({ memoryBudget }: SessionLimits): number {
  return 2 * memoryBudget;
}

/** Byte limit for topics and aliases cached by connections; 0 = no limit. */
export function namesLimit({ memoryBudget }: SessionLimits): number {
  return memoryBudget / 2;
}

/** Overall byte limit, which is lower than the sum of the individual limits. */
export function totalLimit({ memoryBudget }: SessionLimits): number {
  return 2.5 * memoryBudget;
}
