// What a realm would say to a client that has logged in before, for comparing two configurations. Asks no server and
// no hook, and needs no password.

import type { Authorizer, Identity } from '../../core/auth/auth.ts';
import { ChainAuthorizer } from '../../core/auth/authorizer.ts';
import { couldKnow, isUser, type Realm, revoked } from '../../core/auth/realm.ts';
import type { Rights } from '../../core/auth/source.ts';
import type { Clock } from '../../core/base/clock.ts';

/** A web server is taken to allow everything. */
export function localAuthorizer(realm: Realm, clock: Clock): Authorizer {
  const unasked = (server: Rights): Rights => ({
    governs: (identity, action) => server.governs(identity, action),
    publish: () => true,
    subscribe: () => true,
    deliver: () => true,
    explain: () => null,
  });
  const local = { ...realm, rights: realm.rights.map((source) => ('authorizes' in source ? unasked(source) : source)) };
  return new ChainAuthorizer(() => local, { current: 0 }, clock);
}

/** Why the same login would certainly fail under `after`; null if it would not, or only a new login can tell. */
export function loginRefusal(before: Realm, after: Realm, { username, via }: Identity): string | null {
  if (before.identity !== after.identity || !revoked(before, after, username, via)) return null;
  if (!couldKnow(before, username)) return null;
  // A token may come without a user name, but this client has shown none.
  if (!couldKnow(via === 'anonymous' ? { ...after, token: null } : after, username))
    return username === null ? 'anonymous clients would be refused' : 'the user name would be unknown';
  return isUser(before, username) && isUser(after, username) ? 'the password would change' : null;
}
