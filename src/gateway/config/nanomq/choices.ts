// Intentional differences between NanoMQ and this gateway, regardless of configuration. Written at the top of old files
// converted by `tidegate convert` and of docs/reference/from-nanomq.md. Data; called by config/converting.ts and
// scripts/docs/moving.ts.

export const NANOMQ_CHOICES: readonly string[] = [
  'Unless configured, listeners and http_server are on loopback, and anonymous clients are refused ' +
    'as soon as one listener is not or there is a source of users; ' +
    '--nanomq-defaults takes the defaults of NanoMQ.',
  'allow_anonymous = true accepts clients without a username; wrong credentials are refused all the same.',
  'allow_anonymous = false without a source of users refuses every client.',
  'In a rule of auth.acl, all conditions must match, and ipaddrs and networks work; ' +
    'check warns where NanoMQ refuses more.',
  'A file that admits more than it seems to is refused, such as one with only allow rules and no no_match.',
  'A space instead of a comma is accepted, with a warning.',
  'max_packet_size also applies to TCP; NanoMQ ignores it there.',
  'max_inflight_window, a number in max_awaiting_rel and enable = false for ws and wss apply; NanoMQ ignores them.',
  'fail_if_no_peer_cert = true also applies without verify_peer, and listeners.ssl opens no wss listener by itself.',
  'deny_action does what it says; NanoMQ 0.25.5 swaps its two values for a PUBLISH.',
  'super_req is sent once, at CONNECT, and %d is a subject in the form of RFC 2253.',
  'A mount_point is placed before a topic as it is written; NanoMQ adds a / to it.',
  'max_send_queue_len = 0 means no limit; NanoMQ then queues nothing in memory.',
  'Keys and certificates come from PEM files; pkcs11: URIs are not supported.',
  'The webhook encoding base62 is that of EMQX, not that of NanoMQ 0.25.',
  'A QoS 2 message that is sent twice is delivered once.',
  'A client whose subscriptions overlap gets one copy of a message.',
  'Access is refused if acl_req does not respond or a source cannot be read.',
  'A message from an NNG sub bridge is not relayed to a pub bridge of the same name; check names such a pair.',
  'Writes to topics below $SYS are refused.',
  'Versions below TLS 1.2 are not supported, and RSA key exchange and CBC are off unless ciphers enables them.',
  'WebSocket listeners accept only pages from the same host; origins = ["*"] accepts any.',
];
