// The client identity stored with messages and sessions, for offline authorization. Pure. Used by state.ts (each
// connection), subscribe/subscribe.ts (retained messages) and the aedes engine. Must not depend on who is currently
// connected.

import type { Absentees, Identity, Verdict } from '../../auth/auth.ts';
import type { DropCause, Drops } from '../../base/drops.ts';
import type { Arrival, Message, Origin } from '../../mqtt/message.ts';
import type { Submitter } from '../admission/admission.ts';
import type { SessionLimits } from './limits.ts';

/** The Origin stored with a client's messages; one object per connection. */
export function originOf(identity: Identity): Origin {
  const { clientId, username, listener, remoteAddress, realm, via, claims, login, partial } = identity;
  const arrival: Arrival | null =
    partial === true
      ? null
      : { listener, remoteAddress, realm: realm ?? '', ...(via && { via }), claims, ...(login && { login }) };
  return { kind: 'client', clientId, username, bridge: null, arrival };
}

/** Whether a client connected the same way as before. Claims are compared by reference: a new token may differ. */
export function sameArrival(a: Identity, b: Identity): boolean {
  return (
    a.partial === b.partial &&
    a.listener === b.listener &&
    a.remoteAddress === b.remoteAddress &&
    a.username === b.username &&
    a.realm === b.realm &&
    a.via === b.via &&
    a.claims === b.claims &&
    a.login?.digest === b.login?.digest
  );
}

/** The identity without its expiry time, since a client's data may outlive its token. */
export function lasting(identity: Identity): Identity {
  if (identity.validUntil === undefined) return identity;
  const { validUntil: _, ...rest } = identity;
  return rest;
}

/** The identity for authorizing a stored or foreign message. Missing details stay unknown. */
export function publisherOf(origin: Origin, absentees: Absentees): Identity {
  const { kind, clientId, username, arrival } = origin;
  if (arrival) return absentees.current({ ...arrival, clientId, username, internal: false });
  const unknown = { clientId, username, remoteAddress: '', listener: '', claims: null } as const;
  if (kind === 'bridge') return { ...unknown, internal: true };
  return { ...unknown, internal: false, partial: true };
}

/** The publisher of a stored message, to be judged by the rights it has now. */
export function absentPublisher(origin: Origin, absentees: Absentees): Submitter {
  const identity = publisherOf(origin, absentees);
  const own = origin.kind === 'server' || origin.kind === 'api';
  return { identity, access: () => (own ? null : absentees.access(identity)), policy: null, absent: true };
}

/** What releasable() needs of the broker. */
interface Releaser {
  readonly absentees: Absentees;
  readonly drops: Drops;
  readonly limits: SessionLimits;
}

/**
 * The one check of a retained message on its way out, to a client, a bridge or the embedding program: its publisher
 * must still be allowed to write the topic, under its original listener's permissions. The gateway's own values always
 * pass. Reports a denial. The promise never rejects.
 */
export function releasable({ absentees, drops, limits }: Releaser, message: Message, receiver: string): Verdict {
  const { origin, topic, qos } = message;
  if (!limits.checkRetainSource || origin.kind === 'server' || origin.kind === 'api') return true;
  const identity = publisherOf(origin, absentees);
  const verdict = absentees.access(identity).authorizer.publish(identity, topic, qos, true);
  if (verdict === true) return true;
  const withhold = (reason: DropCause): false => {
    drops.report(reason, topic, origin, receiver);
    return false;
  };
  if (verdict === false) return withhold('source-denied');
  return verdict.then(
    (may) => may || withhold('source-denied'),
    () => withhold('undecided'),
  );
}

/** A session, whichever engine keeps it. */
export interface Owned {
  readonly identity: Identity;
  /** It outlives its connection. */
  readonly kept: boolean;
  /** Its first user becomes its owner. */
  readonly unclaimed?: boolean;
}

/** Whether a client may resume this session: same user and same realm. */
export function isOwner({ absentees }: { readonly absentees: Absentees }, session: Owned, client: Identity): boolean {
  return session.unclaimed === true || absentees.isSameUser(session.identity, client);
}
