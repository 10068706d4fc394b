// The keys of auth.ldap, with type, default and description. Data for config/schema/auth.ts; to add a key, add a row
// here and its code name to options.ts, then run `make docs`.

import { ALLOW_LIST, CLOSES, HARMLESS, USER_SOURCE } from '../../../gateway/config/schema/access.ts';
import { list, optional } from '../../../gateway/config/schema/blocks.ts';
import { duration, flag, int, text } from '../../../gateway/config/schema/keys.ts';
import { OWN_LANGUAGE } from '../../../gateway/config/schema/notation.ts';
import { PROXY_URL } from '../../../gateway/config/schema/outbound.ts';
import { ALWAYS, anyOf, is, isSet, where } from '../../../gateway/config/schema/when.ts';
import { urlHostProblem } from '../../../gateway/config/values.ts';

function checkUrl(url: string): string | null {
  const valid = /^ldaps?:\/\/[^\s/?#@]+\/?$/.test(url) && URL.canParse(url);
  return valid ? null : 'ldap://host[:port] or ldaps://host[:port] expected';
}

function checkAttribute(name: string): string | null {
  return /^[A-Za-z][A-Za-z0-9-]*$/.test(name) ? null : 'the name of an attribute expected';
}

function checkDn(dn: string): string | null {
  return dn.includes('=') ? null : 'a distinguished name expected, such as ou=people,dc=example,dc=com';
}

const isPlain = (url: string): boolean => url.startsWith('ldap:');
const SECURED = anyOf('without start_tls or an ldaps:// URL', [
  is('start_tls', true),
  where<readonly string[]>('url', '', (urls) => !urls.every(isPlain)),
]);

export const LDAP = optional(
  {
    enable: flag({ default: true, text: 'Whether the directory is used.', when: ALWAYS, access: USER_SOURCE }),
    url: list(text({ text: 'Address of an LDAP server.', doubt: urlHostProblem, check: checkUrl }), {
      min: 1,
      single: true,
      text: 'Servers of the directory, ldap:// or ldaps://. If one fails, the next is tried.',
      example: ['ldaps://ldap.example.com'],
      when: ALWAYS,
    }),
    proxy_url: PROXY_URL,
    start_tls: flag({
      default: true,
      text: 'Require StartTLS on ldap://. With false, passwords are sent unencrypted.',
      when: where<readonly string[]>('url', 'without an ldap:// URL', (urls) => urls.some(isPlain)),
      access: CLOSES,
    }),
    cacertfile: text({
      file: 'read',
      default: null,
      text: 'CA certificates for the LDAP servers, PEM; absent = those of the system.',
      example: '/etc/tidegate/certs/ldap-ca.pem',
      when: SECURED,
    }),
    certfile: text({
      file: 'read',
      default: null,
      text: 'Client certificate for the LDAP servers, PEM.',
      example: '/etc/tidegate/certs/gateway.pem',
      when: SECURED,
    }),
    keyfile: text({
      file: 'secret',
      default: null,
      text: 'File with the key of that certificate, PEM.',
      example: '/etc/tidegate/certs/gateway.key',
      check: (path) => (path.includes('-----BEGIN') ? 'the path of a file expected' : null),
      when: SECURED,
    }),
    bind_dn: text({
      default: null,
      text: 'Account that searches for users and groups. Absent = search anonymously.',
      example: 'cn=tidegate,dc=example,dc=com',
      when: ALWAYS,
    }),
    bind_password: text({
      default: null,
      secret: true,
      text: 'Password of bind_dn.',
      example: 'change-me',
      when: ALWAYS,
    }),
    base_dn: text({
      text: 'Users are searched below this entry.',
      example: 'ou=people,dc=example,dc=com',
      check: checkDn,
      when: ALWAYS,
    }),
    username_attribute: text({
      default: 'uid',
      text: 'Attribute that holds the username; sAMAccountName in Active Directory.',
      check: checkAttribute,
      when: ALWAYS,
    }),
    user_filter: text({
      default: '(objectClass=*)',
      text: 'LDAP filter that the entry of a user must also match.',
      check: (filter) => (filter.includes('%u') ? '%u has no meaning here: set username_attribute' : null),
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    group_base_dn: text({
      default: null,
      text: 'Groups are searched below this entry. Absent = users have no groups.',
      example: 'ou=groups,dc=example,dc=com',
      check: checkDn,
      when: ALWAYS,
    }),
    group_filter: text({
      default: '(|(member=%d)(uniqueMember=%d)(memberUid=%u))',
      text: 'LDAP filter for the groups of a user: %d is its DN, %u its username.',
      check: (filter) => (/%[du]/.test(filter) ? null : 'without %d or %u, every user would be in every group'),
      notation: OWN_LANGUAGE,
      when: isSet('group_base_dn'),
    }),
    group_attribute: text({
      default: 'cn',
      text: 'Attribute that holds the name of a group.',
      check: checkAttribute,
      when: isSet('group_base_dn'),
    }),
    require_groups: list(text({ text: 'Name of a group.' }), {
      single: true,
      text: 'Only members of one of these groups may connect. Empty = all users.',
      example: ['mqtt'],
      when: ALWAYS,
      access: ALLOW_LIST,
    }),
    timeout: duration({
      default: '5s',
      min: 1,
      max: 60_000,
      text: 'Time allowed for an answer; without one the client is refused.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    pool_size: int({
      default: 8,
      min: 1,
      max: 256,
      text: 'Maximum number of concurrent requests.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    recheck: duration({
      default: '5m',
      text: 'How often users with a session, and their groups, are looked up again. 0 = only at login.',
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'Users and groups from an LDAP directory.' },
);
