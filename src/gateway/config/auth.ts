// Types of the effective auth configuration, as exported by config.ts. Made by config/build/auth.ts; gateway/options.ts
// passes it to auth/ unchanged. Keys, their types and descriptions are in config/schema/auth.ts; this file adds only
// derived fields.

import type { REMOTE_KEYS } from '../../features/logins/jwt/keys.ts';
import type { Position } from './problem.ts';
import type { AUTH } from './schema/auth.ts';
import type { Effective } from './schema/effective.ts';
import type { Checked, ValueOf } from './schema/key.ts';

type AuthKeys = Effective<ValueOf<typeof AUTH>>;
type AclKeys = NonNullable<AuthKeys['acl']>['rules'][number];
type JwtKeys = NonNullable<AuthKeys['jwt']>;
type RemoteKeys = Effective<Checked<typeof REMOTE_KEYS>>;

/** The clients an ACL rule applies to: every field that is set must match. `ipaddr` is merged into ipaddrs. */
export type AclWho = Omit<AclKeys['and'][number], 'ipaddr'>;

/** One rule of auth.acl.rules; the first match decides. */
export type AclRule = AclWho &
  Omit<AclKeys, 'ipaddr' | 'and' | 'or'> & {
    /** All of these must also match; empty = no further condition. */
    readonly and: readonly AclWho[];
    /** One of these must also match; empty = no further condition. */
    readonly or: readonly AclWho[];
    readonly source: Position;
  };

export type HttpAuthConfig = NonNullable<AuthKeys['httpAuth']>;

/** Token keys fetched from jwksUrl, or from the URL in the issuer's discovery document. */
export type RemoteKeysConfig = Omit<RemoteKeys, 'issuerDiscovery'> & Pick<JwtKeys, 'issuer'>;

/** Exactly one of secret, keyfile and remote is given. */
export type JwtConfig = JwtKeys & { readonly remote: RemoteKeysConfig | null };

/** The blocks are null when absent or not enabled. */
export type AuthConfig = Omit<AuthKeys, 'allowAnonymous' | 'password' | 'acl' | 'jwt'> & {
  /** The effective default for listeners that do not set it. */
  readonly allowAnonymous: boolean;
  /** auth.password, in file order. */
  readonly users: readonly { readonly username: string; readonly password: string }[];
  /** auth.acl.rules; if null, noMatch has no effect. */
  readonly acl: readonly AclRule[] | null;
  readonly jwt: JwtConfig | null;
};
