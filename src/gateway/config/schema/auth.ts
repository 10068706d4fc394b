// The keys of auth, with type, default and description. A typo here could leave the gateway open, so unknown keys in
// the blocks nested in `auth` are errors. Data for schema.ts; to add a key, add a row here and its code name to the
// matching options of auth/, then run `make docs`. Keys shared with NanoMQ keep its names, units and meanings; those
// this gateway does not need are `ignored`.

import { maskUrl } from '../../../core/base/net/url.ts';
import { LDAP } from '../../../features/ldap/keys.ts';
import { isTree, type TreeValue } from '../tree.ts';
import { checkNetwork, urlHostProblem } from '../values.ts';
import {
  ALLOW_LIST,
  CLOSES,
  CREDENTIALS,
  GRANT_LIST,
  HARMLESS,
  LOGINS,
  OPENS,
  OPTIONAL_CHECK,
  ordered,
  RESTRICTION,
  RULE_LIST,
  restriction,
  UPPER_LIMIT,
  USER_SOURCE,
} from './access.ts';
import { block, ignored, list, type NamedBlocks, needless, only, optional, pairs, withAccess } from './blocks.ts';
import { duration, flag, int, masked, text, word } from './keys.ts';
import { LISTENER_KINDS, SECRET_HEADER } from './listeners.ts';
import { PROXY_URL } from './outbound.ts';
import { ALWAYS, type Condition, demanding, guarding, isNot, isOn, isSet, where } from './when.ts';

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
const HTTP_REQUEST = {
  url: masked(
    maskUrl,
    text({
      text: 'Address of the service.',
      example: 'http://127.0.0.1:8080/mqtt/auth',
      doubt: urlHostProblem,
      when: ALWAYS,
    }),
  ),
  method: word(['post', 'get'], {
    default: 'post',
    text: 'HTTP method. post sends the parameters in the body, get in the URL.',
    when: ALWAYS,
  }),
  headers: pairs({
    secret: SECRET_HEADER,
    text: 'Headers to send.',
    example: { 'content-type': 'application/x-www-form-urlencoded' },
    when: ALWAYS,
  }),
  params: pairs({
    text:
      'Parameters to send: %u username, %c client id, %a address, %P password, %p port, ' +
      '%C and %d subject of the certificate, %t topic, %m mountpoint, %A action, %r protocol.',
    example: { clientid: '%c', username: '%u', password: '%P' },
    notation: { fills: ['%c'] },
    when: ALWAYS,
  }),
  ssl: ignored('TLS settings of this request have no effect', 'block'),
};

/** Whether the service is asked only about clients that nothing else admits. */
function onlyAddsUsers(service: TreeValue): boolean {
  return isTree(service) && service.ask !== 'all' && service.acl_req === null;
}

export const HTTP_AUTH = optional(
  {
    enable: flag({ default: true, text: 'Whether the service is used.', when: ALWAYS }),
    ask: word(['unknown', 'all'], {
      default: null,
      example: 'all',
      text:
        'Which clients auth_req decides on. unknown: those that no other source of users and no allow_anonymous ' +
        'admits. all: every client, after those checks, as in NanoMQ. Absent = unknown; in a nanomq.conf, all.',
      when: isSet('auth_req'),
      access: ordered('all', null, 'unknown'),
    }),
    timeout: duration({
      default: '5s',
      min: 1,
      text: 'Time allowed for an answer; without one the client is refused.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    connect_timeout: duration({
      default: '5s',
      min: 1,
      text: 'Time allowed to connect to the service.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    pool_size: int({
      default: 32,
      min: 1,
      max: 1024,
      text: 'Maximum number of concurrent requests.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    cache_ttl: duration({ default: '0s', text: 'How long permission answers are cached. 0 = no cache.', when: ALWAYS }),
    proxy_url: PROXY_URL,
    auth_req: optional(HTTP_REQUEST, {
      unknown: 'error',
      text: 'Request sent at CONNECT; status 200 accepts the client.',
    }),
    super_req: optional(HTTP_REQUEST, {
      unknown: 'error',
      text: 'Request sent at CONNECT; status 200 allows everything that acl_req would check.',
      when: demanding(
        isSet('acl_req'),
        'every client could publish and subscribe, and in NanoMQ only superusers; add acl_req, or remove this block',
      ),
      access: restriction((a) => a === null),
    }),
    acl_req: optional(HTTP_REQUEST, {
      unknown: 'error',
      text: 'Request sent for a publish or subscribe; status 200 allows it.',
      access: OPTIONAL_CHECK,
    }),
  },
  {
    unknown: 'error',
    text: 'Authentication and permissions from an HTTP service.',
    access: { ...USER_SOURCE, within: (a, b) => a === null && onlyAddsUsers(b) },
  },
);

const FETCHED = isSet('jwks_url', 'issuer_discovery');
const FETCHED_SECURELY = [
  FETCHED,
  where<string | null>('jwks_url', 'with an http:// URL', (url) => url?.startsWith('http:') !== true),
];

/** Settings for fetching token keys. */
export const REMOTE_KEYS = {
  jwks_url: withAccess(
    CREDENTIALS,
    masked(
      maskUrl,
      text({
        default: null,
        text: 'URL of the JWK set with the public keys.',
        example: 'https://login.example/keys',
        doubt: urlHostProblem,
        when: ALWAYS,
      }),
    ),
  ),
  issuer_discovery: flag({
    default: false,
    text: 'Discover the JWK set through /.well-known/openid-configuration below issuer.',
    when: ALWAYS,
    access: CREDENTIALS,
  }),
  jwks_refresh: duration({
    default: '10m',
    min: 1000,
    text: 'Fetched keys older than this are fetched again at the next login.',
    when: FETCHED,
  }),
  jwks_stale: duration({
    default: '1h',
    text: 'How long after jwks_refresh the old keys remain valid if fetching fails; then tokens are refused.',
    when: FETCHED,
  }),
  jwks_timeout: duration({
    default: '5s',
    min: 1,
    max: 60_000,
    text: 'Timeout of each key request.',
    when: FETCHED,
    access: HARMLESS,
  }),
  jwks_proxy_url: only(FETCHED, PROXY_URL),
  jwks_cacertfile: text({
    file: 'read',
    default: null,
    text: 'CA certificates for the key server, PEM; absent = those of the system.',
    example: '/etc/tidegate/certs/login-ca.pem',
    when: FETCHED_SECURELY,
  }),
  jwks_certfile: text({
    file: 'read',
    default: null,
    text: 'Client certificate for the key server, PEM.',
    example: '/etc/tidegate/certs/gateway.pem',
    when: FETCHED_SECURELY,
  }),
  jwks_certkeyfile: text({
    file: 'secret',
    default: null,
    text: 'Key of jwks_certfile, PEM.',
    example: '/etc/tidegate/certs/gateway.key',
    when: FETCHED_SECURELY,
  }),
};

export const JWT = {
  enable: flag({ default: true, text: 'Whether tokens are accepted.', when: ALWAYS, access: USER_SOURCE }),
  secret: text({
    default: null,
    secret: true,
    text:
      'Shared secret of at least 32 bytes, for HS256, HS384 and HS512. ' +
      'Set exactly one of secret, keyfile, jwks_url and issuer_discovery.',
    example: 'change-me-to-a-long-random-text-',
    when: ALWAYS,
    access: CREDENTIALS,
  }),
  keyfile: text({
    file: 'read',
    default: null,
    text: 'Public key or certificate (PEM), or keys (JWK or JWK set, JSON).',
    example: '/etc/tidegate/jwt.pem',
    when: ALWAYS,
    access: CREDENTIALS,
  }),
  ...REMOTE_KEYS,
  algorithms: list(text({ text: 'An algorithm, e.g. ES256.' }), {
    text: 'Accepted algorithms; empty = all that suit the key.',
    example: ['ES256'],
    when: ALWAYS,
    access: ALLOW_LIST,
  }),
  issuer: text({
    default: null,
    text: 'Required value of the claim iss.',
    example: 'https://login.example',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  audience: text({
    default: null,
    text:
      'Value that the claim aud must contain; required with jwks_url or issuer_discovery. ' +
      'Absent = tokens with that claim are refused.',
    example: 'tidegate',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  require_expiry: flag({
    default: true,
    text: 'Refuse tokens without the claim exp, because they never expire.',
    when: ALWAYS,
    access: CLOSES,
  }),
  clock_tolerance: duration({
    default: '5s',
    max: 3_600_000,
    text: 'Maximum clock skew.',
    when: ALWAYS,
    access: restriction((a, b) => Number(a) <= Number(b)),
  }),
  username_claims: list(text({ text: 'A claim.' }), {
    default: ['username', 'sub'],
    text: 'The first of these claims found in the token is the username.',
    when: ALWAYS,
  }),
  clientid_claim: text({
    default: 'clientid',
    text: 'If the token has this claim, the client id must equal it.',
    when: ALWAYS,
  }),
  acl_claim: text({
    default: 'acl',
    text:
      'If the token has this claim, the client has only the permissions it lists: ' +
      '{ "pub": [filters], "sub": [filters], "all": [filters] }.',
    when: ALWAYS,
  }),
};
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
