// CONNECT checks that run before any takeover; each returns a refusal or null. Called by the steps of connect.ts;
// aedes/engine.ts and aedes/sessions.ts call some of them for aedes clients. Changes no session state.
// Sources: MQTT 5.0 section 3.1.4, 3.1.1 section 3.1.4.
import type { Identity } from '../../../auth/auth.ts';
import type { ConnectPacket, Qos } from '../../../mqtt/packet.ts';
import {
  CLIENT_IDENTIFIER_NOT_VALID,
  NOT_AUTHORIZED,
  PACKET_TOO_LARGE,
  QOS_NOT_SUPPORTED,
  QUOTA_EXCEEDED,
  RETAIN_NOT_SUPPORTED,
  TOPIC_NAME_INVALID,
} from '../../../mqtt/reason.ts';
import { exceedsLevels, isTopicName } from '../../../mqtt/topic.ts';
import type { ClientRules } from '../../broker.ts';
import { isOwner, type Owned } from '../origin.ts';
import type { Refusal } from '../peer.ts';
import type { Registry } from '../registry.ts';
import type { Core, SessionLimits } from '../session.ts';
import { sessionBytes } from '../weight.ts';
import { sessionExpiry } from './opening.ts';

/** Stateless checks of the packet. Returns a refusal, or null. */
export function checkLimits(
  limits: SessionLimits,
  packet: ConnectPacket,
  rules: ClientRules | undefined,
): Refusal | null {
  if (packet.clientId === '') {
    if (rules?.allowEmptyClientId === false) return { reasonCode: CLIENT_IDENTIFIER_NOT_VALID, why: 'empty client id' };
    // 3.1 requires 1 to 23 characters, 3.1.1 a clean session [MQTT-3.1.3-8]; 5.0 assigns an id [MQTT-3.1.3-6].
    if (packet.version === 3 || (packet.version === 4 && !packet.cleanStart)) {
      return { reasonCode: CLIENT_IDENTIFIER_NOT_VALID, why: 'empty client id' };
    }
  }
  const will = packet.will;
  if (will === null) return null;
  if (will.qos > mostQos(limits, rules)) return { reasonCode: QOS_NOT_SUPPORTED, why: 'will QoS' }; // [MQTT-3.2.2-12]
  // [MQTT-3.2.2-13]
  if (will.retain && !limits.retainAvailable) return { reasonCode: RETAIN_NOT_SUPPORTED, why: 'will retain' };
  if (limits.maxPayloadSize > 0 && will.payload.length > limits.maxPayloadSize)
    return { reasonCode: PACKET_TOO_LARGE, why: 'will payload' };
  const levels = limits.maxTopicLevels;
  if (!isTopicName(will.topicName) || (levels > 0 && exceedsLevels(will.topicName, levels))) {
    return { reasonCode: TOPIC_NAME_INVALID, why: 'will topic' };
  }
  return null;
}

/** Checks the required prefix of a requested or assigned client id. Runs before authentication, as in mosquitto. */
export function checkPrefix(limits: SessionLimits, clientId: string): Refusal | null {
  if (clientId.startsWith(limits.clientIdPrefix)) return null;
  return { reasonCode: NOT_AUTHORIZED, why: 'the client id lacks the required prefix' };
}

/**
 * Checks that this user may use the client id. A persistent session belongs to one user of one realm, and no one else
 * may resume or end it. A session that ends with its connection can be taken over as usual. Call before any takeover.
 */
export function checkOwner(core: Core, registry: Registry, identity: Identity): Refusal | null {
  const known = registry.get(identity.clientId);
  return known === undefined || registry.isOverdue(known) ? null : foreignOwner(core, known, identity);
}

/**
 * Returns a refusal if the session belongs to another user, otherwise null. The two users are named in the log, but not
 * to the peer.
 */
export function foreignOwner(core: Core, known: Owned, identity: Identity): Refusal | null {
  if (core.limits.sessionOwner === 'client_id' || !known.kept || isOwner(core, known, identity)) return null;
  core.contests.foreign(core.log, core.clock.mono(), {
    clientId: identity.clientId,
    username: identity.username,
    listener: identity.listener,
    owner: known.identity.username,
    ownerListener: known.identity.listener,
  });
  return { reasonCode: CLIENT_IDENTIFIER_NOT_VALID, why: 'the session of this client id belongs to another user' };
}

/** Checks that the client id and user name are valid in the listener's mount point. */
export function checkPlace(core: Core, identity: Identity): Refusal | null {
  const unfit = core.policies?.of(identity)?.unfit ?? null;
  return unfit === null ? null : { reasonCode: CLIENT_IDENTIFIER_NOT_VALID, why: unfit };
}

/** Checks that there is room for the requested session. Call before any takeover. */
export function checkRoom(core: Core, registry: Registry, packet: ConnectPacket, identity: Identity): Refusal | null {
  const { clientId } = identity;
  const { maxSessions } = core.limits;
  const known = registry.get(clientId);
  if (known === undefined && maxSessions > 0 && registry.size >= maxSessions) {
    core.caps.refused('sessions', clientId);
    return { reasonCode: QUOTA_EXCEEDED, why: 'too many sessions' };
  }
  const more = sessionBytes(identity, packet.will, null) - (known?.bytes ?? 0);
  if (!core.ledger.hasRoom('sessions', more)) {
    core.caps.refused('memory', clientId);
    return { reasonCode: QUOTA_EXCEEDED, why: 'no memory for the session' };
  }
  if (!core.journal.durable || core.journal.accepting || sessionExpiry(core.limits, packet) === 0) return null;
  // A stored session may resume, but a new one could not be persisted.
  if (known?.outbox.durable === true && !packet.cleanStart) return null;
  return notStored(core, clientId);
}

/** The refusal for a session that cannot be stored. */
export function notStored(core: Core, clientId: string): Refusal {
  core.caps.refused('store', clientId);
  return { reasonCode: QUOTA_EXCEEDED, why: 'the session cannot be stored' };
}

/** The highest QoS a client may use. */
export function mostQos(limits: SessionLimits, rules: ClientRules | undefined): Qos {
  return rules !== undefined && rules.maxQos < limits.maxQos ? rules.maxQos : limits.maxQos;
}
