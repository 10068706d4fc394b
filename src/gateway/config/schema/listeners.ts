// The keys of listeners and of all TLS blocks, with type, default and description. Data for schema.ts; to add a key,
// add a row here and its code name to the consumer's options: ClientRules of broker/broker.ts, ListenerOptions or TLS
// of transport/transport.ts. Then run `make docs`. Each listener kind is a group in KINDS. Keys shared with NanoMQ keep
// its names, units and meanings; those this gateway does not need are `ignored`.

import { isPemText } from '../../../core/base/net/pem.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { bindHostProblem, checkNetwork, checkTopicName, parseAddress } from '../values.ts';
import {
  ADDRESS,
  ALLOW_LIST,
  CLOSES,
  CREDENTIALS,
  FILE_MODE,
  HARMLESS,
  OPENS,
  OPTIONAL_CHECK,
  ORIGIN_LIST,
  OWN_CERTIFICATE,
  ordered,
  RESTRICTION,
  SERVERS,
} from './access.ts';
import { block, group, ignored, list, withAccess } from './blocks.ts';
import type { FileUse } from './key.ts';
import { digit, duration, flag, int, size, text, word } from './keys.ts';
import {
  ALWAYS,
  anyOf,
  type Condition,
  demanding,
  guarding,
  is,
  isNot,
  isOn,
  isSet,
  isUnset,
  type KeyScope,
  strictly,
  type When,
  WITH_STORE,
  where,
} from './when.ts';

/** An address without a path. */
export function checkBind(value: string): string | null {
  const address = parseAddress(value);
  if (typeof address === 'string') return address;
  return address.path === '' ? null : 'a path is not allowed here';
}

function checkBindPath(value: string): string | null {
  const address = parseAddress(value);
  return typeof address === 'string' ? address : null;
}

const ANY_ORIGIN = '*';
const BARE_HOST = /^(?:\[[0-9a-f:]+\]|[a-z0-9.-]{1,253})(?::\d{1,5})?$/;

/** An origin as browsers send it (scheme, host, non-default port, nothing more), or a bare host. */
function checkOrigin(value: string): string | null {
  if (value === ANY_ORIGIN || BARE_HOST.test(value)) return null;
  try {
    if (value === 'null' || new URL(value).origin === value) return null;
  } catch {
    // falls through to the error message
  }
  return 'an origin such as "https://panel.example:8443" expected, in lower case and without a path';
}

/** Headers whose value is not shown. */
export const SECRET_HEADER = /auth|token|key|cookie|secret|password/i;

/** A mount point is a topic prefix, with at most one client name per level. */
function checkMountPoint(value: string): string | null {
  if (value === '') return null;
  // With "t/%u", the topic "b/x" of user a would be the topic "/x" of user ab.
  if (/%[cu][^/]*(?:$|%[cu])/.test(value))
    return 'end the level of each %c or %u with /, or a client can reach the topics of another client';
  return value.startsWith('$') ? 'a mount point cannot begin with $' : checkTopicName(value);
}

export function checkMode(value: string): string | null {
  return /^0?[0-7]{3}$/.test(value) ? null : PHRASES.fileMode;
}

/** Maximum bytes of inline PEM text: enough for a short certificate chain. */
const MAX_PEM = 65_536;

/** A path, or the PEM text itself; a private key in it is never shown. */
function pem(
  options: { readonly file: FileUse; readonly default: null; readonly text: string; readonly example: string },
  when: When,
) {
  const check = (value: string): string | null => {
    if (!isPemText(value)) return /[\r\n]/.test(value) ? PHRASES.pathOrPem : null;
    return value.length <= MAX_PEM ? null : `a PEM text of at most ${MAX_PEM} characters expected`;
  };
  return text({ ...options, check, trim: true, when });
}

/** A wss listener without a certificate of its own takes the settings of listeners.ssl. */
function ownOrShared(key: string, unmet: string): Condition {
  const shares = (scope: KeyScope): boolean => scope.value('origins') !== undefined && !isOn(scope.value('keyfile'));
  return { unmet, holds: (scope) => isOn(scope.value(key)) || (shares(scope) && isOn(scope.value(`ssl.own.${key}`))) };
}

const ASKS_PEER = demanding(
  anyOf('without verify_peer = true', [ownOrShared('verify_peer', ''), ownOrShared('fail_if_no_peer_cert', '')]),
  'no peer is asked for a certificate; write verify_peer = true, or remove this key',
);

const BY_LOGIN: Condition = {
  unmet: 'where the certificate or key of a client is its login',
  holds: (scope) =>
    !scope.value('use_identity_as_username') &&
    !scope.value('use_subject_as_username') &&
    scope.value('proxy_protocol_certificate') !== 'username',
};

/** Minimum TLS strength, for both client and server. */
const TLS_STRENGTH = {
  min_version: word(['tlsv1.2', 'tlsv1.3'], {
    default: 'tlsv1.2',
    text: 'Lowest TLS version accepted.',
    when: ALWAYS,
    access: ordered('tlsv1.3', 'tlsv1.2'),
  }),
  ciphers: text({
    default: null,
    text:
      'Cipher suites in OpenSSL notation, including those of TLS 1.3. ' +
      'Absent = for servers, suites with forward secrecy and authenticated encryption (no RSA key exchange, no CBC); ' +
      'for clients, the defaults of Node.js.',
    example: 'TLS_AES_256_GCM_SHA384:ECDHE-ECDSA-AES256-GCM-SHA384',
    when: ALWAYS,
    access: RESTRICTION,
  }),
};

/** Server side of TLS, under the names NanoMQ's listeners.ssl uses. */
export const TLS_SERVER = {
  keyfile: text({
    file: 'secret',
    default: null,
    trim: true,
    text: 'Private key, PEM.',
    example: '/etc/tidegate/certs/server.key',
    when: ALWAYS,
    access: OWN_CERTIFICATE,
  }),
  certfile: text({
    file: 'read',
    default: null,
    trim: true,
    text: 'Certificate with its chain, PEM.',
    example: '/etc/tidegate/certs/server.pem',
    when: ALWAYS,
    access: OWN_CERTIFICATE,
  }),
  cacertfile: text({
    file: 'read',
    default: null,
    trim: true,
    text:
      'Certificate authorities, PEM: a file, or a folder prepared with `openssl rehash`. ' +
      'They verify client certificates, and complete the chain of a certfile that has none.',
    example: '/etc/tidegate/certs/ca.pem',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  ocsp_file: text({
    file: 'read',
    default: null,
    trim: true,
    text: 'OCSP response for certfile, DER; stapled until it expires, read again when it changes.',
    example: '/etc/tidegate/certs/server.ocsp',
    when: ALWAYS,
    access: HARMLESS,
  }),
  crlfile: text({
    file: 'read',
    default: null,
    trim: true,
    text: 'Certificate revocation lists, PEM; the issuer of each client certificate needs a current one.',
    example: '/etc/tidegate/certs/ca.crl',
    when: ASKS_PEER,
    access: OPTIONAL_CHECK,
  }),
  key_password: text({
    default: null,
    secret: true,
    text: 'Password of the private key.',
    example: 'change-me',
    when: isUnset('psk_file'),
    access: OWN_CERTIFICATE,
  }),
  verify_peer: flag({
    default: false,
    text: 'Request a client certificate and verify it against cacertfile.',
    when: ALWAYS,
    access: CLOSES,
  }),
  fail_if_no_peer_cert: flag({
    default: false,
    text: 'Refuse clients that send no certificate.',
    when: ALWAYS,
    access: CLOSES,
  }),
  alpn: list(text({ text: 'Protocol name.' }), {
    single: true,
    text: 'ALPN protocol names to offer; empty = no ALPN.',
    example: ['mqtt'],
    when: ALWAYS,
  }),
  max_record_size: size({
    default: null,
    example: '1KB',
    min: 512,
    max: 16_384,
    text: 'Most data in one TLS record sent after the handshake. For devices with small TLS buffers. Absent = 16KB.',
    when: ALWAYS,
    access: HARMLESS,
  }),
  ...TLS_STRENGTH,
};

/** TLS key exchange and session resumption. */
export const TLS_SESSIONS = {
  curves: text({
    default: null,
    text: 'Groups for the key exchange in OpenSSL notation, preferred first. Absent = the defaults of Node.js.',
    example: 'X25519:P-256',
    when: ALWAYS,
  }),
  session_tickets: flag({ default: true, text: 'Whether clients may resume a TLS session.', when: ALWAYS }),
  ticket_keys: text({
    file: 'secret',
    default: null,
    text:
      'File of 48 random bytes that encrypt session tickets: sessions outlive a restart, ' +
      'and can be resumed at other gateways with the same file. Absent = new keys at each start and renewal.',
    example: '/etc/tidegate/certs/ticket.key',
    when: strictly(is('session_tickets', true)),
  }),
};

/** Additional certificates, for any TLS server. */
export const CERTIFICATES = {
  certificates: list(
    block(
      {
        servername: text({
          text: 'Server name requested by clients (SNI); "*.example.org" matches exactly one level.',
          example: 'mqtt.example.org',
          when: ALWAYS,
        }),
        keyfile: text({
          file: 'secret',
          text: 'Private key, PEM.',
          example: '/etc/tidegate/certs/other.key',
          when: ALWAYS,
        }),
        certfile: text({
          file: 'read',
          text: 'Certificate with its chain, PEM.',
          example: '/etc/tidegate/certs/other.pem',
          when: ALWAYS,
        }),
        key_password: text({
          default: null,
          secret: true,
          text: 'Password of the private key.',
          example: 'change-me',
          when: ALWAYS,
        }),
      },
      { unknown: 'error', text: 'One certificate.' },
    ),
    { text: 'Further certificates, selected by the server name that clients request (SNI).', access: OWN_CERTIFICATE },
  ),
};

/** Client-side TLS, for upstreams; the names of listeners.ssl are also accepted. */
export const TLS_CLIENT = {
  ca: pem(
    {
      file: 'read',
      default: null,
      text:
        'Trusted certificate authorities, PEM: a file, a folder prepared with `openssl rehash`, ' +
        'or the PEM text itself. Absent = those of the system.',
      example: '/etc/tidegate/certs/ca.pem',
    },
    guarding(is('verify', true)),
  ),
  cert: withAccess(
    OWN_CERTIFICATE,
    pem(
      {
        file: 'read',
        default: null,
        text: 'Client certificate, PEM: a file, or the text itself.',
        example: '/etc/tidegate/certs/client.pem',
      },
      ALWAYS,
    ),
  ),
  key: withAccess(
    OWN_CERTIFICATE,
    pem(
      {
        file: 'secret',
        default: null,
        text: 'Private key of the client certificate, PEM: a file, or the text itself, which is then shown as "***".',
        example: '/etc/tidegate/certs/client.key',
      },
      ALWAYS,
    ),
  ),
  key_password: text({
    default: null,
    secret: true,
    text: 'Password of the private key.',
    example: 'change-me',
    when: isSet('key'),
    access: OWN_CERTIFICATE,
  }),
  verify: flag({ default: true, text: 'Verify the certificate and name of the server.', when: ALWAYS, access: CLOSES }),
  servername: text({
    default: null,
    trim: true,
    text: 'Server name to request (SNI) and to verify. Absent = the host of the address.',
    example: 'broker.example.org',
    when: ALWAYS,
  }),
  verify_name: flag({
    default: true,
    text:
      'With verify: whether the certificate must match that name. ' +
      'false = any certificate from a trusted authority is accepted.',
    when: is('verify', true),
    access: CLOSES,
  }),
  ...TLS_STRENGTH,
};

/** On every kind of listener. */
export const LISTENER = {
  enable: flag({ default: true, text: 'Whether the listener is opened.', when: ALWAYS, access: OPENS }),
  max_connections: int({
    default: 0,
    text: 'Maximum number of connections on this listener; further ones are closed. 0 = no limit.',
    when: ALWAYS,
    access: HARMLESS,
  }),
  connect_timeout: duration({
    default: '10s',
    min: 100,
    text: 'Time allowed for TLS, WebSocket handshake and CONNECT together.',
    when: ALWAYS,
    access: HARMLESS,
  }),
  max_qos: digit([0, 1, 2], {
    default: 2,
    text: 'Highest QoS of publishes and subscriptions on this listener; mqtt.max_qos also applies.',
    when: ALWAYS,
    access: HARMLESS,
  }),
  delay_acks: word(['auto', 'always'], {
    default: 'auto',
    text:
      'Which publishers may have their acknowledgements delayed by persistence.ack_delay. auto: those that do not ' +
      'wait for them. always: all, which spares flash memory and slows down a publisher that waits for each.',
    when: [WITH_STORE, is('persistence.sync', 'ack'), isSet('persistence.ack_delay')],
    access: HARMLESS,
  }),
  allow_empty_clientid: flag({
    default: true,
    text: 'Accept clients without a client id and assign one.',
    when: ALWAYS,
    access: OPENS,
  }),
  auto_clientid_prefix: text({
    default: 'auto-',
    text: 'Prefix of assigned client ids.',
    check: (value) => (Buffer.byteLength(value) <= 50 ? null : 'at most 50 bytes expected'),
    when: [is('allow_empty_clientid', true), isNot('use_username_as_clientid', true)],
    access: HARMLESS,
  }),
  use_username_as_clientid: flag({
    default: false,
    text: 'Use the username as client id and ignore the one sent. Clients without a username are refused.',
    when: ALWAYS,
    access: CLOSES,
  }),
  proxy_protocol: flag({
    default: false,
    text: 'Expect a PROXY protocol header (version 1 or 2) on every connection.',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  allow_anonymous: flag({
    default: null,
    text: 'Replaces auth.allow_anonymous on this listener.',
    example: false,
    when: anyOf(BY_LOGIN.unmet, [BY_LOGIN, is('allow_anonymous', false)]),
    access: { ...OPENS, replaces: ['allow_anonymous'] },
  }),
  password_file: text({
    file: 'secret',
    default: null,
    text: 'Replaces auth.password_file and auth.password on this listener.',
    example: '/etc/tidegate/passwd',
    when: guarding(BY_LOGIN),
    access: { ...CREDENTIALS, replaces: ['password_file', 'password'] },
  }),
  acl_file: text({
    file: 'read',
    default: null,
    text: 'Replaces auth.acl_file and auth.acl on this listener.',
    example: '/etc/tidegate/acl',
    when: ALWAYS,
    access: { ...RESTRICTION, replaces: ['acl_file', 'acl'] },
  }),
  mount_point: text({
    default: '',
    text:
      'Placed before every topic and filter of clients on this listener and removed from what they receive, ' +
      'so they see only topics below it; rights are checked against the full topic. %c = client id, %u = username.',
    example: 'tenants/%u/',
    check: checkMountPoint,
    notation: { fills: ['%c'] },
    when: ALWAYS,
    access: OPTIONAL_CHECK,
  }),
};
/** Peers that may identify the client with a PROXY header. Not for Unix sockets, whose peers have no address. */
export const PROXY_FROM = {
  proxy_protocol_from: list(text({ text: 'Address or network.', check: checkNetwork }), {
    single: true,
    text:
      'Addresses and networks that may connect with that header; ' +
      'other connections are closed before anything is read. Empty = any.',
    example: ['10.0.0.0/8'],
    when: demanding(is('proxy_protocol', true), 'every address could connect; write that, or remove this key'),
    access: ALLOW_LIST,
  }),
};
/** For listeners that do not terminate TLS. */
const WITHOUT_TLS = {
  proxy_protocol_certificate: word(['off', 'required', 'username'], {
    default: 'off',
    text:
      'Client certificate in the PROXY header (version 2): ' +
      'required = connections whose header does not report a verified one are closed; ' +
      'username = required, its common name is the username, and passwords are not checked.',
    when: ALWAYS,
    access: ordered('required', 'off'),
  }),
  trusted_network: flag({
    default: false,
    text:
      'Do not warn that passwords cross the network in clear. ' +
      'Set it if no stranger can listen in, as in a VPN or behind a proxy that terminates TLS.',
    when: ALWAYS,
    access: HARMLESS,
  }),
};
const IDENTITY = {
  use_identity_as_username: flag({
    default: false,
    text: 'Use the common name of the verified client certificate as username; passwords are not checked.',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  use_subject_as_username: flag({
    default: false,
    text: 'Use the whole subject of the verified client certificate as username, as in "CN=sensor-1,O=Plant".',
    when: ALWAYS,
    access: RESTRICTION,
  }),
};
const PSK = {
  psk_file: text({
    file: 'secret',
    default: null,
    text:
      'Pre-shared keys instead of certificates: lines of identity:key, the key in hexadecimal. ' +
      'With use_identity_as_username the identity is the username.',
    example: '/etc/tidegate/psk',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  psk_hint: text({
    default: null,
    text: 'With psk_file: hint sent to clients in TLS 1.2.',
    example: 'plant',
    when: ownOrShared('psk_file', 'without psk_file'),
    access: HARMLESS,
  }),
};
export const ORIGINS = {
  origins: list(text({ text: 'Origin.', check: checkOrigin }), {
    single: true,
    text:
      'Origins of web pages that may connect. Empty = the same host, any port; without a login, ' +
      'a page that comes to loopback must be named by an address, localhost or the host name. "*" = any origin; ' +
      'a bare host = http and https on any port. Non-browser clients send no Origin header and are not checked.',
    example: ['https://panel.example'],
    when: ALWAYS,
    access: ORIGIN_LIST,
  }),
};
export const WS_PATH = {
  path: text({
    file: false,
    default: null,
    text:
      'Path of the WebSocket request; replaces the path in bind. ' +
      'any = every path. With neither, /mqtt and / are accepted.',
    example: 'any',
    check: (value) =>
      value === 'any' || /^\/\S{0,1000}$/.test(value) ? null : 'any, or a path such as /mqtt expected',
    when: ALWAYS,
  }),
};
const IPV6_ONLY = {
  ipv6_only: flag({
    default: false,
    text: 'With an IPv6 address such as [::]: accept no IPv4 connections.',
    when: where<string>('bind', 'without an IPv6 address such as [::] in bind', (bind) => /^(?:\*|\[)/.test(bind)),
    access: CLOSES,
  }),
};
function bind(fallback: string, path: boolean) {
  return {
    bind: text({
      default: fallback,
      text: path
        ? 'Address, port and path to listen on; * or [::] = IPv4 and IPv6.'
        : 'Address and port to listen on; * or [::] = IPv4 and IPv6, port 0 = any free port.',
      check: path ? checkBindPath : checkBind,
      doubt: bindHostProblem,
      when: ALWAYS,
      access: ADDRESS,
    }),
    url: ignored('has no effect: write the address as bind = "HOST:PORT"', 'text'),
  };
}

/** Keys that NanoMQ's files have in a block `ssl`. */
export const NANOMQ_SSL = {
  sni: ignored('has no effect on a listener: its clients choose the name', 'text'),
  encrypt_method: ignored('has no effect: an encrypted key needs only key_password', 'text'),
  encrypted_key: ignored('has no effect: an encrypted key needs only key_password', 'text'),
};

export const TCP = { ...bind('127.0.0.1:1883', false), ...IPV6_ONLY, ...LISTENER, ...PROXY_FROM, ...WITHOUT_TLS };
export const SSL = {
  ...bind('0.0.0.0:8883', false),
  ...IPV6_ONLY,
  ...LISTENER,
  ...PROXY_FROM,
  ...TLS_SERVER,
  ...CERTIFICATES,
  ...PSK,
  ...IDENTITY,
  ...NANOMQ_SSL,
};
export const WS = {
  ...bind('127.0.0.1:8083/mqtt', true),
  ...WS_PATH,
  ...IPV6_ONLY,
  ...LISTENER,
  ...PROXY_FROM,
  ...WITHOUT_TLS,
  ...ORIGINS,
};
export const WSS = {
  ...bind('127.0.0.1:8084/mqtt', true),
  ...WS_PATH,
  ...IPV6_ONLY,
  ...LISTENER,
  ...PROXY_FROM,
  ...ORIGINS,
  ...TLS_SERVER,
  ...CERTIFICATES,
  ...PSK,
  ...IDENTITY,
  ...NANOMQ_SSL,
};
export const UNIX = {
  path: text({
    file: 'socket',
    default: null,
    text: 'Path of the socket; required.',
    example: '/run/tidegate/mqtt.sock',
    when: ALWAYS,
  }),
  mode: text({
    default: '0660',
    text: 'Permissions of the socket, octal.',
    check: checkMode,
    when: ALWAYS,
    access: FILE_MODE,
  }),
  group: text({
    default: null,
    text: 'Group of the socket, a name or number.',
    example: 'tidegate',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  ...LISTENER,
};
const KINDS = {
  tcp: group(TCP, { unknown: 'guard', example: 'second', text: 'MQTT over TCP.', access: SERVERS }),
  ssl: group(SSL, {
    unknown: 'guard',
    example: 'second',
    text: 'MQTT over TLS; requires keyfile and certfile.',
    access: SERVERS,
  }),
  ws: group(WS, { unknown: 'guard', example: 'second', text: 'MQTT over WebSocket.', access: SERVERS }),
  wss: group(WSS, {
    unknown: 'guard',
    example: 'second',
    text: 'MQTT over WebSocket and TLS; without keyfile and certfile, those of listeners.ssl are used.',
    access: SERVERS,
  }),
  unix: group(UNIX, { unknown: 'guard', example: 'second', text: 'MQTT over a Unix socket.', access: SERVERS }),
};
export const LISTENER_KINDS = Object.freeze(Object.keys(KINDS)) as readonly (keyof typeof KINDS)[];

export const LISTENERS = block(
  { ...KINDS, quic: ignored('QUIC listeners are not supported', 'block') },
  {
    unknown: 'guard',
    text: 'MQTT listeners. Without this block, tcp on 127.0.0.1:1883; with it, only the listeners it lists.',
  },
);
