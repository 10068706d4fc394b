// Options of an LDAP user source: the keys of auth.ldap as plain data. Types only. The service account's password is in
// plain text here and is never shown.
import type { AuthConfig } from '../../../gateway/config/config.ts';

export type LdapOptions = Omit<NonNullable<AuthConfig['ldap']>, 'enable'>;
