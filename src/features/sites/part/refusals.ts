// Whether a change can be the cause of a refused CONNECT. Anybody who shares an address with a device, as behind NAT,
// can send its user name with a wrong password, and must not fail a trial by that. So a refusal counts only if settings
// that can lead to its reason code have changed. Pure.

import * as codes from '../../../core/mqtt/reason.ts';
import type { Config } from '../../../gateway/config/config.ts';
import { digestOf } from '../../standby/part/comparison.ts';

/** Digests of the settings that decide on a CONNECT, which can be compared across a restart. */
export interface ConnectDigests {
  /** How credentials are checked. Passwords and anonymous access are compared login by login, in health.ts. */
  readonly credentials: string;
  /** What else a CONNECT must obey, such as the limits on its will. */
  readonly limits: string;
}

const CREDENTIAL_CODES: readonly number[] = [
  codes.BAD_USER_NAME_OR_PASSWORD,
  codes.NOT_AUTHORIZED,
  codes.BAD_AUTHENTICATION_METHOD,
  codes.SERVER_UNAVAILABLE,
  codes.SERVER_BUSY,
];

/** @param started the configuration of the start, which decides the keys that require a restart */
export function connectDigests({ auth, listeners, mqtt, proxy, quotas }: Config, started: Config): ConnectDigests {
  // Leaving keys out, rather than choosing them, lets a future key count.
  const { users, passwordFile, allowAnonymous, acl, aclFile, aclSubscribe, noMatch, denyAction, ...sources } = auth;
  const shared = [sources, proxy, started.plugins, started.broker.engine];
  // These listeners refuse a client from whose certificate or login they cannot take a name.
  const naming = listeners.filter(({ identity, useUsernameAsClientId }) => identity !== null || useUsernameAsClientId);
  // By default, the accounts lie beside the store.
  const accountsPlace = auth.dynamicSecurity && started.persistence;
  return {
    credentials: digestOf([shared, naming, accountsPlace, mqtt.clientIdPrefix]),
    limits: digestOf([shared, listeners, mqtt, quotas]),
  };
}

/** @param before undefined if an older release has begun the trial */
export function mayCause(reasonCode: number, before: ConnectDigests | undefined, now: ConnectDigests): boolean {
  // Only a client that has logged in can find no room, and nearly any change can take up memory or disk.
  if (reasonCode === codes.QUOTA_EXCEEDED) return true;
  const kind = CREDENTIAL_CODES.includes(reasonCode) ? 'credentials' : 'limits';
  return before?.[kind] !== now[kind];
}
