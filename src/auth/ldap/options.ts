// What an LDAP source of users is built from: the keys of auth.ldap as plain data. Types alone. The password of the
// service account is in clear here and is never shown.

export interface LdapOptions {
  /** ldap:// or ldaps://; replicas of one directory. */
  readonly url: readonly string[];
  /** Whether ldap:// is upgraded before anything else is sent. */
  readonly startTls: boolean;
  /** Paths or PEM texts; null: the authorities of the system, no certificate of the gateway. */
  readonly cacertfile: string | null;
  readonly certfile: string | null;
  readonly keyfile: string | null;
  /** The account that searches; both null: anonymous. */
  readonly bindDn: string | null;
  readonly bindPassword: string | null;
  readonly baseDn: string;
  readonly usernameAttribute: string;
  /** RFC 4515; what the entry of a user must match beside its name. */
  readonly userFilter: string;
  /** null: groups are not looked up. */
  readonly groupBaseDn: string | null;
  /** RFC 4515, with %d for the DN of the user and %u for its name. */
  readonly groupFilter: string;
  readonly groupAttribute: string;
  /** A user must be in one of these; empty = any user. */
  readonly requireGroups: readonly string[];
  /** For one login, the time in the queue included. */
  readonly timeoutMs: number;
  readonly poolSize: number;
  /** How often users with a session are looked up again; 0 = never. */
  readonly recheckMs: number;
}
