// The client identity stored with messages and sessions, for offline authorization. Pure. Used by state.ts (each
// connection), subscribe/subscribe.ts (retained messages) and the aedes engine. Must not depend on who is currently
// connected.
import type { Absentees, Identity, Verdict } from '../../auth/auth.ts';
import type { Arrival, Message, Origin } from '../../mqtt/message.ts';

/** The Origin stored with a client's messages; one object per connection. */
export function originOf(identity: Identity): Origin {
  const { clientId, username, listener, remoteAddress, realm, via, claims, partial } = identity;
  const arrival: Arrival | null =
    partial === true ? null : { listener, remoteAddress, realm: realm ?? '', ...(via && { via }), claims };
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
    a.claims === b.claims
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
  if (arrival) return { ...arrival, clientId, username, internal: false };
  const unknown = { clientId, username, remoteAddress: '', listener: '', claims: null } as const;
  if (kind === 'bridge') return { ...unknown, internal: true };
  return { ...unknown, realm: absentees.realmOf(username), internal: false, partial: true };
}

/**
 * Whether a stored message's publisher may still write its topic, under its original listener's permissions. The
 * gateway's own values always pass; checks that need unknown details are denied.
 */
export function sourceMayWrite(absentees: Absentees, { origin, topic, qos }: Message): Verdict {
  if (origin.kind === 'server' || origin.kind === 'api') return true;
  const identity = publisherOf(origin, absentees);
  return absentees.access(identity).authorizer.publish(identity, topic, qos, true);
}
