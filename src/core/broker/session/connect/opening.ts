// Opens a client's session: takeover, lookup or creation, and expiry. Called by connect.ts once the client has passed
// every check. Sends nothing.
import { isDeepStrictEqual } from 'node:util';
import type { Identity } from '../../../auth/auth.ts';
import { isFromBridge } from '../../../mqtt/bridge-mark.ts';
import type { ConnectPacket } from '../../../mqtt/packet.ts';
import { capExpiry, NEVER } from '../limits.ts';
import { sameArrival } from '../origin.ts';
import type { ClientLink } from '../peer.ts';
import { enterScopes } from '../quotas.ts';
import type { Registry } from '../registry.ts';
import type { Core, SessionLimits } from '../session.ts';
import type { Session } from '../state.ts';
import { suspendShares } from '../subscribe/subscriptions.ts';

/**
 * The effective Session Expiry Interval in seconds, capped by the limit. Before 5.0, a non-clean session requests no
 * expiry.
 */
export function sessionExpiry(limits: SessionLimits, packet: ConnectPacket): number {
  const asked = packet.version === 5 ? (packet.properties?.sessionExpiryInterval ?? 0) : packet.cleanStart ? 0 : NEVER;
  return capExpiry(limits, asked);
}

/** The effective Keep Alive in seconds; a 5.0 client is notified if it differs [MQTT-3.2.2-21]. */
function keepAliveOf(limits: SessionLimits, packet: ConnectPacket): number {
  const most = limits.maxKeepaliveSeconds;
  if (packet.version < 5 || most === 0 || most >= 65_535) return packet.keepAlive;
  return packet.keepAlive === 0 || packet.keepAlive > most ? most : packet.keepAlive;
}

/**
 * Admits an authenticated client: closes any connection with its client id, then finds or creates the session and
 * attaches the client.
 */
export function openSession(
  core: Core,
  registry: Registry,
  client: ClientLink,
  packet: ConnectPacket,
  identity: Identity,
): Opened {
  takeOver(core, registry, client, packet, identity);
  const isSame = isAsStored(core, registry.get(identity.clientId), packet, identity);
  const { session, present, discarded } = registry.open(identity, packet.version, packet.cleanStart);
  if (present) registry.wills.cancel(session);
  enterScopes(core, session);
  session.client = client;
  // The session outlives the connection, so the closure must not capture the client.
  const { listener } = client;
  session.setAccess(() => listener.access());
  session.since = core.clock.now();
  session.remote = client.connection.remote;
  session.listener = client.listener.name;
  mountAt(core, session, core.policies?.of(identity)?.mount ?? '');
  suspendShares(core, session, false);
  session.will = packet.will;
  registry.weigh(session);
  session.bridge = isFromBridge(packet);
  session.keepAlive = keepAliveOf(core.limits, packet);
  const stored = session.outbox.durable;
  const told = registry.begin(session, sessionExpiry(core.limits, packet));
  session.committed = present && isSame;
  return { session, present, waits: told || discarded, fresh: session.outbox.durable && !stored };
}

/** Whether the store already has all that this CONNECT says about its session. */
function isAsStored(core: Core, known: Session | undefined, packet: ConnectPacket, identity: Identity): boolean {
  if (known?.committed !== true || !known.outbox.durable || core.journal.shared === true) return false;
  // A restored will has no delay of its own.
  const [stored, asked] = [known.pendingWill, packet.will].map((will) => will && { ...will, delayInterval: 0 });
  return (
    known.version === packet.version &&
    known.expiryInterval === sessionExpiry(core.limits, packet) &&
    sameArrival(known.identity, identity) &&
    isDeepStrictEqual(stored, asked)
  );
}

/** Changing the mount point changes which messages match, so cached routes are invalidated. */
function mountAt(core: Core, session: Session, mount: string): void {
  if (session.mount === mount) return;
  session.mount = mount;
  session.moved();
  core.router.invalidate();
}

/** Closes any existing connection with the same client id [MQTT-3.1.4-3]. */
function takeOver(core: Core, registry: Registry, client: ClientLink, packet: ConnectPacket, identity: Identity): void {
  const before = registry.get(identity.clientId);
  if (before === undefined || before.client === null) return;
  core.stats.takeovers++;
  core.log('info', 'SES-TAKEOVER', {
    clientId: identity.clientId,
    remote: client.connection.remote,
    previous: before.client.connection.remote,
  });
  const often = core.contests.note(identity.clientId, core.clock.mono());
  if (often > 0) {
    core.log('warn', 'SES-CONTEST', {
      clientId: identity.clientId,
      remote: client.connection.remote,
      previous: before.client.connection.remote,
      takeovers: often,
    });
  }
  // A session that ends with its connection cannot be continued [MQTT-3.1.2-6 of 3.1.1].
  const continued = !packet.cleanStart && before.expiryInterval > 0;
  before.client.takeOver(continued);
}

/** The result of opening a session. */
export interface Opened {
  readonly session: Session;
  /** An existing session was resumed. */
  readonly present: boolean;
  /** CONNACK must wait for a commit. */
  readonly waits: boolean;
  /** The session is being stored for the first time. */
  readonly fresh: boolean;
}
