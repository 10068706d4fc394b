// The ClientView of each kind of session, side by side so that a field means the same in all. Used by both engines.
// Each is one object literal, without spreads: a client list builds a view of every session.
import type { AedesSession } from '../../features/aedes/session.ts';
import type { ClientView } from './broker.ts';
import type { Session } from './session/state.ts';

/** A session of the native engine. */
export function nativeView(session: Session): ClientView {
  const { outbox, client } = session;
  return {
    clientId: session.clientId,
    username: session.identity.username,
    connected: client !== null,
    remote: session.remote,
    listener: session.listener,
    version: session.version,
    cleanStart: session.cleanStart,
    keepAlive: session.keepAlive,
    since: session.since,
    sessionExpiryInterval: session.expiryInterval,
    subscriptions: session.subscriptions.size,
    inflight: outbox.inflightCount,
    queued: outbox.queuedCount,
    queuedBytes: outbox.queuedBytes,
    unsentBytes: (client?.writer.queuedBytes ?? 0) + outbox.backlogBytes,
    messagesIn: session.messagesIn,
    messagesOut: outbox.sent,
    dropped: outbox.dropped,
    willTopic: session.will?.topicName ?? null,
    will: session.will,
    lastError: session.lastError,
  };
}

/** A session of the aedes engine on this gateway. */
export function aedesView(session: AedesSession): ClientView {
  return {
    clientId: session.clientId,
    username: session.identity.username,
    connected: session.client !== null,
    remote: session.remote,
    listener: session.listener,
    version: session.version,
    cleanStart: session.clean,
    keepAlive: session.keepAlive,
    since: session.since,
    sessionExpiryInterval: session.clean ? 0 : 0xffffffff,
    subscriptions: session.subscriptions.size,
    inflight: session.inflight,
    queued: session.client === null ? session.stored : Math.max(0, session.stored - session.inflight),
    queuedBytes: 0,
    unsentBytes: session.unsentBytes,
    messagesIn: session.messagesIn,
    messagesOut: session.messagesOut,
    dropped: session.dropped,
    willTopic: session.willTopic,
    lastError: session.lastError,
  };
}

/** A session of a shared broker that is connected to another `gateway`, or offline; little is known of it. */
export function elsewhereView(clientId: string, gateway: string | undefined, kept: boolean): ClientView {
  return {
    clientId,
    username: null,
    connected: gateway !== undefined,
    remote: '',
    listener: gateway === undefined ? '' : `gateway ${gateway}`,
    version: 4,
    cleanStart: !kept,
    keepAlive: 0,
    since: 0,
    sessionExpiryInterval: kept ? 0xffffffff : 0,
    subscriptions: 0,
    inflight: 0,
    queued: 0,
    queuedBytes: 0,
    unsentBytes: 0,
    messagesIn: 0,
    messagesOut: 0,
    dropped: 0,
    willTopic: null,
    lastError: null,
  };
}
