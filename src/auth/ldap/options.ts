// What an LDAP source of users is built from: the keys of auth.ldap as plain data. Types alone. The password of the
// service account is in clear here and is never shown.
import type { AuthConfig } from '../../config/config.ts';

export type LdapOptions = Omit<NonNullable<AuthConfig['ldap']>, 'enable'>;
