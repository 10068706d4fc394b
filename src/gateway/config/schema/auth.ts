// The keys of auth, with type, default and description. A typo here could leave the gateway open, so unknown keys in
// the blocks nested in `auth` are errors. Data for schema.ts; to add a key, add a row here and its code name to the
// matching options of auth/, then run `make docs`. Keys shared with NanoMQ keep its names, units and meanings; those
// this gateway does not need are `ignored`.

import { HTTP_AUTH } from '../../../features/logins/http/keys.ts';
import { JWT } from '../../../features/logins/jwt/keys.ts';
import { LDAP } from '../../../features/logins/ldap/keys.ts';
import { checkNetwork } from '../values.ts';
import {
  CLOSES,
  GRANT_LIST,
  LOGINS,
  OPENS,
  OPTIONAL_CHECK,
  ordered,
  RESTRICTION,
  RULE_LIST,
  UPPER_LIMIT,
  USER_SOURCE,
} from './access.ts';
import { block, ignored, list, type NamedBlocks, needless, optional, pairs, withAccess } from './blocks.ts';
import { duration, flag, int, text, word } from './keys.ts';
import { LISTENER_KINDS } from './listeners.ts';
import { ALWAYS, type Condition, guarding, isNot, isOn, where } from './when.ts';

/** In NanoMQ, "#" means everyone. */
function checkWho(value: string): string | null {
  return value === '#' ? null : checkNetwork(value);
}

const ACL_WHO = {
  username: text({ default: null, text: 'The rule is for this username.', example: 'alice', when: ALWAYS }),
  clientid: text({ default: null, text: 'The rule is for this client id.', example: 'sensor-1', when: ALWAYS }),
  group: text({
    default: null,
    text: 'The rule is for members of this LDAP group.',
    example: 'operators',
    when: ALWAYS,
  }),
  ipaddr: text({
    default: null,
    text: 'The rule is for this address or network.',
    example: '10.0.0.0/8',
    check: checkWho,
    when: ALWAYS,
  }),
  ipaddrs: list(text({ text: 'Address or network.', check: checkWho }), {
    text: 'The rule is for these addresses or networks.',
    example: ['127.0.0.1'],
    when: ALWAYS,
  }),
};
/** A mistake here could leave the gateway open, so unknown keys are errors. */
export const ACL_RULE = block(
  {
    permit: word(['allow', 'deny'], { text: 'Verdict for matching clients.', example: 'allow', when: ALWAYS }),
    action: word(['publish', 'subscribe', 'pubsub'], {
      default: 'pubsub',
      text: 'Actions the rule covers.',
      when: ALWAYS,
    }),
    topics: list(text({ text: 'A topic filter.', notation: { fills: [`\${clientid}`] } }), {
      single: true,
      text:
        `Topic filters; \${clientid} and \${username} are replaced by those of the client; ` +
        'after a leading @ the filter is literal. Empty = every topic.',
      example: [`dev/\${clientid}/#`],
      when: ALWAYS,
    }),
    ...ACL_WHO,
    and: list(block(ACL_WHO, { unknown: 'error', text: 'A condition.' }), { text: 'All of these must match.' }),
    or: list(block(ACL_WHO, { unknown: 'error', text: 'A condition.' }), { text: 'At least one of these must match.' }),
  },
  { unknown: 'error', text: 'One rule. The first rule that matches decides.' },
);
const AUTH_LIMITS = block(
  {
    per_user_and_address: int({
      default: 20,
      text:
        'Failed logins of one user from one address before further logins are refused without a check. ' +
        '0 = no limit.',
      when: ALWAYS,
      access: UPPER_LIMIT,
    }),
    per_address: int({
      default: 0,
      text: 'Failed logins from one address, all users together. 0 = no limit.',
      when: ALWAYS,
      access: UPPER_LIMIT,
    }),
    per_user: int({
      default: 0,
      text:
        'Failed logins of one user from all addresses, except those the user has logged in from before. ' +
        '0 = no limit.',
      when: ALWAYS,
      access: UPPER_LIMIT,
    }),
    window: duration({ default: '1m', min: 1, text: 'Failures older than this do not count.', when: ALWAYS }),
    lock: duration({
      default: '10s',
      min: 1,
      text: 'How long logins are refused. Doubles each time, up to max_lock.',
      when: ALWAYS,
    }),
    max_lock: duration({ default: '15m', min: 1, text: 'Longest time logins are refused.', when: ALWAYS }),
    exempt: list(text({ text: 'Address or network.', check: checkNetwork }), {
      default: ['127.0.0.0/8', '::1'],
      text: 'Addresses and networks that are never locked; per_user still applies to them.',
      when: ALWAYS,
      access: GRANT_LIST,
    }),
  },
  { unknown: 'error', text: 'Protection against password guessing.' },
);

const HAS_ACL_FILE: Condition = {
  unmet: 'without acl_file',
  holds: (scope) =>
    isOn(scope.value('acl_file')) ||
    LISTENER_KINDS.some((kind) => {
      const group = scope.value<NamedBlocks<{ readonly acl_file: string | null }>>(`listeners.${kind}`);
      return [group?.own, ...(group?.named.values() ?? [])].some((listener) => listener?.acl_file);
    }),
};

export const AUTH = block(
  {
    allow_anonymous: flag({
      default: null,
      text:
        'Accept clients that send no username. ' +
        'Absent = only while all listeners are on loopback or a Unix socket and no password source is configured.',
      example: false,
      when: ALWAYS,
      access: OPENS,
    }),
    password_file: text({
      file: 'secret',
      default: null,
      text: 'Users and hashed passwords: a file in the format of mosquitto_passwd.',
      example: '/etc/tidegate/passwd',
      when: ALWAYS,
      access: USER_SOURCE,
    }),
    acl_file: text({
      file: 'read',
      default: null,
      text: "Permissions: a file in the format of mosquitto's acl_file.",
      example: '/etc/tidegate/acl',
      when: ALWAYS,
      access: OPTIONAL_CHECK,
    }),
    acl_subscribe: word(['mosquitto', 'truthful'], {
      default: 'mosquitto',
      text:
        'How acl_file applies to SUBSCRIBE. mosquitto: always granted, messages are checked on delivery. ' +
        'truthful: refused if no message could ever be delivered.',
      when: HAS_ACL_FILE,
    }),
    check_retain_source: flag({
      default: true,
      text: 'Deliver a retained message only while its publisher still has permission to write the topic.',
      when: ALWAYS,
      access: CLOSES,
    }),
    session_owner: word(['user', 'client_id'], {
      default: 'user',
      text:
        'Who may take over a session. user: only the user that created it. ' +
        'client_id: any accepted client with the same client id, as in mosquitto.',
      when: ALWAYS,
      access: ordered('user', 'client_id'),
    }),
    password: pairs({
      secret: true,
      text: 'Users and their plain-text passwords.',
      example: { alice: 'change-me' },
      when: ALWAYS,
      access: LOGINS,
    }),
    acl: optional(
      {
        enable: flag({ default: true, text: 'Whether the rules are applied.', when: ALWAYS, access: CLOSES }),
        rules: list(ACL_RULE, { text: 'Rules in order.', access: RULE_LIST }),
      },
      { unknown: 'error', text: 'Permissions as a list of rules.', access: OPTIONAL_CHECK },
    ),
    no_match: word(['allow', 'deny'], {
      default: 'allow',
      text: 'Result when no rule of auth.acl matches. Required if the rules end with an allow rule for some clients.',
      when: guarding(where('acl.enable', 'without auth.acl', Boolean)),
      access: ordered('deny', 'allow'),
    }),
    deny_action: word(['ignore', 'disconnect'], {
      default: 'ignore',
      text: 'Reaction to a denied publish or subscribe: ignore it, or close the connection.',
      when: ALWAYS,
    }),
    scram_file: text({
      file: 'secret',
      default: null,
      text: 'Users for SCRAM-SHA-256; one line per user: username:SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey.',
      example: '/etc/tidegate/scram',
      when: { ...isNot('http_auth.ask', 'all'), advice: 'SCRAM gives the gateway no password for the service' },
      access: USER_SOURCE,
    }),
    dynamic_security: optional(
      {
        enable: flag({ default: true, text: 'Whether these users are enabled.', when: ALWAYS }),
        file: text({
          file: 'store',
          default: null,
          text:
            'File that stores them, in the dynamic-security.json format of mosquitto. ' +
            'Default: dynamic-security.json beside the database, or in tidegate.d when persistence is off.',
          example: '/var/lib/tidegate/dynamic-security.json',
          when: ALWAYS,
        }),
        control_topic: flag({
          default: true,
          text: 'Whether clients with the right to publish $CONTROL/dynamic-security/v1 may manage users over MQTT.',
          when: ALWAYS,
          access: OPENS,
        }),
      },
      {
        unknown: 'error',
        text: 'Users, groups and roles that are managed while the gateway runs.',
        access: RESTRICTION,
      },
    ),
    jwt: optional(JWT, {
      unknown: 'error',
      text: 'Authentication with a token sent as the password.',
      access: USER_SOURCE,
    }),
    ldap: withAccess(USER_SOURCE, LDAP),
    limits: AUTH_LIMITS,
    http_auth: HTTP_AUTH,
    cache: needless('verdicts are cached while they are valid; no effect', 'block'),
    enable: ignored('authentication cannot be switched off as a whole; no effect', 'true | false'),
  },
  { unknown: 'guard', text: 'Authentication and permissions.' },
);
