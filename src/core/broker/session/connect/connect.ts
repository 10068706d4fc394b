// CONNECT as an array of named steps: read CONNECT_STEPS from top to bottom. A step returns null (continue), a refusal,
// a promise of either, or BY_AUTH to wait for an AUTH exchange. A refused client has no side effects: authentication
// precedes takeover, and the will applies only after CONNACK 0. Sources: MQTT 5.0 sections 3.1.4 and 4.12, 3.1.1
// section 3.1.4.
import { randomBytes } from 'node:crypto';
import type { AuthResult, Credentials } from '../../../auth/auth.ts';
import { within } from '../../../base/clock.ts';
import { Hold } from '../../../mqtt/message.ts';
import type { ConnectPacket } from '../../../mqtt/packet.ts';
import { NOT_AUTHORIZED, PACKET_TOO_LARGE } from '../../../mqtt/reason.ts';
import type { Connection } from '../../../transport/transport.ts';
import type { Refusal } from '../peer.ts';
import { checkSessions, throttleConnect } from '../quotas.ts';
import { checkLimits, checkOwner, checkPlace, checkPrefix, checkRoom, mostQos, notStored } from './checks.ts';
import { encodeAccepted } from './connack.ts';
import { openSession } from './opening.ts';
import type { ConnectPhase } from './phase.ts';

/** Suspends admission until the AUTH exchange completes. */
export const BY_AUTH = 'by AUTH packets';

/** For a session that is stored as it is, the commit only stops its expiry. That is worth no longer wait than this. */
const UNCHANGED_MS = 250;

export type Outcome = Refusal | null;
export type Step = (phase: ConnectPhase) => Outcome | Promise<Outcome> | typeof BY_AUTH;

export const CONNECT_STEPS: readonly Step[] = [
  keepLimits,
  assignClientId,
  matchPrefix,
  throttleByPlace,
  authenticate,
  nameByUsername,
  throttleByName,
  refuseRevoked,
  fitMountPoint,
  ownClientId,
  findRoom,
  keepOrder,
  // This step closes any older connection with the same client id.
  open,
  encodeAnswer,
  store,
];

/** Stateless limits on client id and will. */
function keepLimits({ core, packet, listener }: ConnectPhase): Outcome {
  return checkLimits(core.limits, packet, listener.rules);
}

/** A client that has no client id gets one: a prefix and 16 unguessable characters [MQTT-3.1.3-6]. */
function assignClientId(phase: ConnectPhase): null {
  const { packet, listener } = phase;
  if (packet.clientId !== '') return null;
  const prefix = listener.rules?.autoClientIdPrefix ?? 'auto-';
  phase.assignedClientId = prefix + randomBytes(12).toString('base64url');
  packet.clientId = phase.assignedClientId;
  return null;
}

/** Runs before authentication, as in mosquitto. */
function matchPrefix({ core, packet }: ConnectPhase): Outcome {
  return checkPrefix(core.limits, packet.clientId);
}

/** Applies the connect rate limits of address and listener, before the expensive password check. */
function throttleByPlace({ core, packet, listener, client }: ConnectPhase): ReturnType<Step> {
  if (core.quotas === null) return null;
  const { clientId, username } = packet;
  const whose = { clientId, username, listener: listener.name, remoteAddress: client.connection.remoteAddress };
  return throttleConnect(core, core.quotas.ofPlace(whose, core.clock.mono()));
}

/** Applies the connect rate limits of client id and user, after authentication. */
function throttleByName({ core, identity }: ConnectPhase): ReturnType<Step> {
  return core.quotas === null ? null : throttleConnect(core, core.quotas.ofName(identity, core.clock.mono()));
}

/** Authenticates by username and password, certificate, or AUTH exchange. */
function authenticate(phase: ConnectPhase): ReturnType<Step> {
  const { core, packet, listener, client } = phase;
  const credentials = credentialsOf(packet, client.connection, listener.name, () => client.isClosed());
  const isRevoked = listener.access().watchLogin(packet.username);
  // An account is bound to the client id in CONNECT, which nameByUsername may replace.
  const { clientId } = packet;
  phase.isRevoked = () => isRevoked({ ...phase.identity, clientId });
  const method = packet.properties?.authenticationMethod;
  if (method !== undefined) {
    phase.exchangeAuth(method, credentials);
    return BY_AUTH;
  }
  const result = core.attempts.inOrder(client, clientId, listener.access().authenticator.authenticate(credentials));
  return result instanceof Promise ? result.then((known) => judge(phase, known)) : judge(phase, result);
}

/** No step between this one and `open` may wait. */
function refuseRevoked({ isRevoked }: ConnectPhase): Outcome {
  return isRevoked?.() ? { reasonCode: NOT_AUTHORIZED, why: 'changed' } : null;
}

function judge(phase: ConnectPhase, result: AuthResult): Outcome {
  if (!result.accepted) return { reasonCode: result.reasonCode, why: result.why };
  phase.identity = result.identity;
  return null;
}

/** The listener may make the username the client id. */
function nameByUsername(phase: ConnectPhase): Outcome {
  const { identity, packet, listener } = phase;
  if (listener.rules?.useUsernameAsClientId !== true) return null;
  const clientId = identity.username ?? '';
  if (clientId === '') return { reasonCode: NOT_AUTHORIZED, why: 'no username for a client id' };
  phase.identity = { ...identity, clientId };
  // A 5.0 client is notified only if it sent no client id.
  if (phase.assignedClientId !== null) phase.assignedClientId = clientId;
  packet.clientId = clientId;
  return null;
}

/** The client id and user name may become part of every topic. */
function fitMountPoint({ core, identity }: ConnectPhase): Outcome {
  return checkPlace(core, identity);
}

function ownClientId({ core, registry, identity }: ConnectPhase): Outcome {
  return checkOwner(core, registry, identity);
}

function findRoom({ core, registry, packet, identity }: ConnectPhase): Outcome {
  const known = registry.get(identity.clientId);
  return checkSessions(core, known, identity) ?? checkRoom(core, registry, packet, identity);
}

function keepOrder({ core, client, identity, assignedClientId }: ConnectPhase): Outcome {
  return core.attempts.admit(client, identity, assignedClientId === null || assignedClientId === identity.username);
}

/** Closes any older connection and finds or creates the session [MQTT-3.1.4-3]. */
function open(phase: ConnectPhase): null {
  const { core, registry, client, packet, identity } = phase;
  phase.opened = openSession(core, registry, client, packet, identity);
  return null;
}

function encodeAnswer(phase: ConnectPhase): Outcome {
  const { core, packet, listener, opened } = phase;
  phase.connack = encodeAccepted(core, {
    packet,
    maxQos: mostQos(core.limits, listener.rules),
    assignedClientId: phase.assignedClientId,
    sessionPresent: opened.present,
    expiryInterval: opened.session.expiryInterval,
    keepAlive: opened.session.keepAlive,
    authenticationMethod: phase.enhanced?.method ?? null,
    authenticationData: phase.authenticationData,
  });
  if (phase.connack.length <= phase.maximumPacketSize) return null;
  const why = 'the CONNACK is larger than the client accepts'; // [MQTT-3.1.2-24]
  return { reasonCode: PACKET_TOO_LARGE, why, silent: true };
}

/** CONNACK confirms a stored session, its will, or the end of an older one, so it waits for the commit. */
function store(phase: ConnectPhase): null | Promise<Outcome> {
  const { core, opened } = phase;
  if (!opened.waits) return null;
  const hold = new Hold(core.newConnections.delayMs);
  core.journal.barrierAll(hold);
  core.newConnections.add(hold);
  const { session } = opened;
  const stored = new Promise<number>((resolve) => hold.whenDone(resolve));
  if (session.committed) return within(core.clock, UNCHANGED_MS, stored).then(() => null);
  return stored.then((code) => {
    if (code < 0x80 && session.client === phase.client) session.committed = true;
    // An already stored session resumes anyway; its changes are written when the disk recovers.
    if (code < 0x80 || !opened.fresh) return null;
    phase.takeBack();
    return notStored(core, session.clientId);
  });
}

/** @param gone whether the connection has closed, so the result is no longer needed */
export function credentialsOf(
  packet: ConnectPacket,
  connection: Connection,
  listener: string,
  gone: () => boolean,
): Credentials {
  const { clientId, username, password, version } = packet;
  const { remote, remoteAddress, tls } = connection;
  return { clientId, username, password, remoteAddress, listener, tls, version, gone, connection: { remote } };
}
