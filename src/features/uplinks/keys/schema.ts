// The keys of bridges.mqtt (remote MQTT brokers), with type, default and description. Data for
// config/schema/bridges.ts; to add a key, add a row here and its code name to options.ts, then run `make docs`.
// Sources: NanoMQ's bridge documentation, whose names, units and defaults are kept.

import { isIP } from 'node:net';
import { maskUrl } from '../../../core/base/net/url.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { block, ignored, list, needless, only, optional, pairs } from '../../../gateway/config/schema/blocks.ts';
import { checkRuleFilter, FALLBACK, QOS, TRACE } from '../../../gateway/config/schema/bridge-rule.ts';
import { digit, duration, flag, int, masked, seconds, size, text, word } from '../../../gateway/config/schema/keys.ts';
import { NANOMQ_SSL, TLS_CLIENT } from '../../../gateway/config/schema/listeners.ts';
import { PROXY_URL } from '../../../gateway/config/schema/outbound.ts';
import { REMOTE_PRESET_NAMES, withRemotePreset } from '../../../gateway/config/schema/preset.ts';
import { CONFLATE, PRIORITY, QUEUE } from '../../../gateway/config/schema/queue.ts';
import {
  ALWAYS,
  anyOf,
  demanding,
  guarding,
  is,
  isNot,
  isSet,
  isUnset,
  never,
  where,
} from '../../../gateway/config/schema/when.ts';
import { checkTopicFilter, checkTopicName, urlHostProblem } from '../../../gateway/config/values.ts';

const HEX = /^(?:[0-9a-f]{2}){1,256}$/i;
const BASE64 = /^[A-Za-z0-9+/]{16,}={0,2}$/;
const EXPIRY = 'conn_properties.session_expiry_interval';
const MQTT_5 = where<number | null>('proto_ver', 'with proto_ver = 3 or 4', (version) => (version ?? 5) === 5);
const isSecure = (server: string): boolean => /^(?:tls\+|mqtts:|wss:|mqtt-quic:)/.test(server);
const SECURE_SERVER = where(
  'server',
  'without a server that begins with tls+mqtt-tcp://, mqtts:// or wss://',
  isSecure,
);
const IN_CLEAR = 'everything would be sent in clear; change the scheme of server, or write ssl.enable = false';
const CERTIFICATES = isUnset('psk');
const VERIFIES = [CERTIFICATES, guarding(is('verify_peer', true))];
const ALWAYS_ON = never('here: it is always on');
/** Under MQTT 5, a session with the expiry interval 0 ends with its connection (line/connect.ts). */
const KEEPS_SESSION = anyOf('with proto_ver = 5 and a session_expiry_interval of 0, its default without a clientid', [
  isNot('proto_ver', 5),
  isSet(EXPIRY),
  { unmet: '', holds: (scope) => isSet('clientid').holds(scope) && isUnset(EXPIRY).holds(scope) },
]);

function checkInterface(name: string): string | null {
  const isPlausible = isIP(name) !== 0 || /^\p{L}[\w.@-]{0,14}(?::\w{1,3})?$/u.test(name);
  return isPlausible ? null : 'the name of an interface, such as wwan0, or an IP address without a port expected';
}

function checkAffix(text: string): string | null {
  return /[#+]/.test(text) ? PHRASES.wildcardInTopic : null;
}

const LEVEL = (what: string) =>
  digit([0, 1, 2], { default: null, text: `QoS; absent = ${what}.`, example: 1, when: ALWAYS });
const AFFIXES = {
  prefix: text({ default: '', text: 'Prefix added to the topic.', doubt: checkAffix, when: ALWAYS }),
  suffix: text({ default: '', text: 'Suffix added to the topic.', doubt: checkAffix, when: ALWAYS }),
};
export const MQTT_FORWARD = block(
  {
    local_topic: text({
      text: 'MQTT topic filter of the messages to send.',
      check: (value) => (value === '' ? null : checkRuleFilter(value)),
      example: 'up/#',
      when: ALWAYS,
    }),
    remote_topic: text({
      default: '',
      text: 'Topic at the remote broker; may contain {json:field}. Empty = unchanged.',
      notation: { fills: ['+', '{json:}'], filter: 'local_topic' },
      when: ALWAYS,
    }),
    qos: LEVEL('as published'),
    max_qos: digit([0, 1, 2], {
      default: 2,
      text: 'Highest QoS used for sending; messages with a higher QoS are sent with this one.',
      when: ALWAYS,
    }),
    retain: flag({ default: null, text: 'RETAIN flag; absent = as published.', example: false, when: ALWAYS }),
    stored: flag({
      default: false,
      text: 'Also send the matching retained messages each time the bridge connects.',
      when: ALWAYS,
    }),
    priority: PRIORITY,
    conflate: CONFLATE,
    fallback_topic: FALLBACK('remote_topic', 'message'),
    trace: TRACE('insert one with the ids of the User Property traceparent, or with new ids'),
    ...AFFIXES,
  },
  { unknown: 'warn', text: 'One rule.' },
);
export const MQTT_SUBSCRIPTION = block(
  {
    remote_topic: text({
      text: 'Topic filter at the remote broker.',
      check: checkTopicFilter,
      example: 'down/#',
      when: ALWAYS,
    }),
    local_topic: text({
      default: '',
      text: 'Local topic to publish to; may contain {json:field}. Empty = unchanged.',
      notation: { fills: ['+', '{json:}'], filter: 'remote_topic' },
      when: ALWAYS,
    }),
    qos: QOS('QoS of the subscription.'),
    retain: flag({
      default: null,
      text: 'RETAIN flag; absent = as received. Before MQTT 5, write false for commands and true for setpoints.',
      example: false,
      when: ALWAYS,
    }),
    stored: flag({
      default: null,
      text:
        'Subscribe again in a kept session too, to get the retained messages. ' +
        'Absent = at QoS 0, or if the bridge has neither clean_start nor a preset.',
      example: true,
      when: is('clean_start', false),
    }),
    retain_as_published: flag({ default: true, text: 'Retain As Published (MQTT 5).', when: MQTT_5 }),
    retain_handling: digit([0, 1, 2], {
      default: 0,
      text: 'Retain Handling (MQTT 5). With 1 or 2, NNG workers get no repeat of a fetched value, in any version.',
      when: ALWAYS,
    }),
    nolocal: flag({ default: true, text: 'No Local (MQTT 5): excludes messages sent by this bridge.', when: MQTT_5 }),
    fallback_topic: FALLBACK('local_topic', 'message'),
    trace: TRACE('insert one where there is none. A header removed by strip becomes the User Property traceparent'),
    stream_id: needless('QUIC streams are not supported', 'number'),
    ...AFFIXES,
  },
  { unknown: 'warn', text: 'One rule.' },
);

const QUIC = Object.fromEntries(
  [
    'quic_keepalive',
    'quic_idle_timeout',
    'quic_discon_timeout',
    'quic_handshake_timeout',
    'quic_send_idle_timeout',
    'quic_initial_rtt_ms',
    'quic_max_ack_delay_ms',
    'quic_multi_stream',
    'quic_qos_priority',
    'quic_0rtt',
  ].map((key) => [key, needless('QUIC is not supported', 'anything')]),
);
const SECONDS = (what: string) => seconds({ default: 0, max: 0xffffffff, text: what, when: MQTT_5 });
const USER_PROPERTY = pairs({ text: 'User properties (MQTT 5).', example: { site: 'north' }, when: MQTT_5 });

const BRIDGE = block(
  {
    enable: flag({ default: true, text: 'Whether the bridge runs.', when: ALWAYS }),
    preset: word(REMOTE_PRESET_NAMES, {
      default: 'none',
      text: 'Defaults and limits for a known kind of remote broker. Keys that are set take precedence.',
      when: ALWAYS,
    }),
    server: masked(
      maskUrl,
      text({
        text: 'Remote broker: mqtt-tcp://host:port or tls+mqtt-tcp://host:port.',
        example: 'mqtt-tcp://broker.example.org:1883',
        doubt: urlHostProblem,
        when: ALWAYS,
      }),
    ),
    proxy_url: PROXY_URL,
    proto_ver: digit([3, 4, 5], {
      default: null,
      text: 'MQTT version: 3, 4 (3.1.1) or 5. Absent = 5, or 4 if the remote broker does not take 5.',
      example: 5,
      when: ALWAYS,
    }),
    clientid: text({
      default: null,
      text: 'Client id at the remote broker. Absent = a random one.',
      example: 'gateway-1',
      when: ALWAYS,
    }),
    username: text({ default: null, text: 'Username at the remote broker.', example: 'gateway', when: ALWAYS }),
    password: text({
      default: null,
      secret: true,
      text: 'Password at the remote broker.',
      example: 'change-me',
      when: isUnset('sas'),
    }),
    sas: optional(
      {
        key: text({
          trim: true,
          secret: true,
          text: 'Shared access key of the device, in base64.',
          example: 'Y2hhbmdlLW1lLWNoYW5nZS1tZQ==',
          check: (value) => (BASE64.test(value) ? null : PHRASES.deviceKey),
          when: ALWAYS,
        }),
        policy: text({
          default: null,
          text: 'Name of the access policy, if the key belongs to one.',
          example: 'device',
          when: ALWAYS,
        }),
        lifetime: duration({ default: '1h', min: 10_000, text: 'How long a token is valid.', when: ALWAYS }),
      },
      { unknown: 'error', text: 'With preset azure-iot-hub: makes SAS tokens for the password and renews them.' },
    ),
    keepalive: duration({ default: '60s', text: 'Keep alive. 0 = none.', when: ALWAYS }),
    backoff_max: duration({
      default: '5s',
      min: 100,
      text: 'Longest delay between two attempts to connect. After a refused password or certificate: up to a minute.',
      when: ALWAYS,
    }),
    clean_start: flag({
      default: true,
      text: 'Start a clean session at the remote broker. With a clientid and one server, the default is false.',
      when: KEEPS_SESSION,
    }),
    transparent: flag({
      default: false,
      text: 'Also make the subscriptions of local clients at the remote broker.',
      when: ALWAYS,
    }),
    queue_offline: flag({
      default: true,
      text: 'Queue messages while the remote broker is unreachable.',
      when: ALWAYS,
    }),
    retry_qos_0: flag({
      default: false,
      text: 'Keep QoS 0 messages while the remote broker is unreachable.',
      when: is('queue_offline', true),
    }),
    no_local_v4: flag({
      default: true,
      text:
        'Identify as a bridge to the remote broker (bit 0x80 of ' +
        'the protocol version), so that it sends nothing back. ' +
        'If it refuses or ignores that, the bridge filters echoes itself.',
      when: isNot('proto_ver', 5),
    }),
    loop_guard: flag({
      default: true,
      text:
        'With MQTT 5: mark forwarded messages (User Property tidegate-via), ' +
        'and do not forward messages that carry this mark.',
      when: ALWAYS,
    }),
    conn_properties: block(
      {
        session_expiry_interval: seconds({
          default: null,
          max: 0xffffffff,
          text: 'Session Expiry Interval. Absent = a session that is kept never expires.',
          example: 86400,
          when: MQTT_5,
        }),
        receive_maximum: int({ default: 65535, min: 1, max: 65535, text: 'Receive Maximum.', when: MQTT_5 }),
        topic_alias_maximum: int({ default: 0, max: 65535, text: 'Topic Alias Maximum.', when: MQTT_5 }),
        maximum_packet_size: int({
          default: 0,
          max: 268_435_460,
          text: 'Maximum Packet Size. 0 = no limit.',
          when: ALWAYS,
        }),
        request_problem_infomation: flag({
          default: true,
          text: 'Request Problem Information (NanoMQ spells the key this way).',
          when: MQTT_5,
        }),
        request_response_infomation: flag({
          default: false,
          text: 'Request Response Information (NanoMQ spells the key this way).',
          when: MQTT_5,
        }),
        user_property: USER_PROPERTY,
      },
      { unknown: 'warn', text: 'CONNECT properties (MQTT 5).' },
    ),
    will: optional(
      {
        topic: text({ text: 'Topic.', check: checkTopicName, example: 'gateway/gone', when: ALWAYS }),
        payload: text({ default: '', text: 'Payload.', when: ALWAYS }),
        qos: QOS('QoS.'),
        retain: flag({ default: false, text: 'RETAIN flag.', when: ALWAYS }),
        properties: block(
          {
            payload_format_indicator: int({ default: 0, max: 1, text: 'Payload Format Indicator.', when: ALWAYS }),
            message_expiry_interval: SECONDS('Message Expiry Interval. 0 = none.'),
            will_delay_interval: SECONDS('Will Delay Interval.'),
            content_type: text({ default: null, text: 'Content Type.', example: 'text/plain', when: ALWAYS }),
            response_topic: text({
              default: null,
              text: 'Response Topic.',
              check: checkTopicName,
              example: 'answers',
              when: ALWAYS,
            }),
            correlation_data: text({ default: null, text: 'Correlation Data.', example: '1', when: ALWAYS }),
            user_property: USER_PROPERTY,
          },
          { unknown: 'warn', text: 'Will properties (MQTT 5).', when: MQTT_5 },
        ),
      },
      { unknown: 'warn', text: 'Will at the remote broker.' },
    ),
    ssl: optional(
      {
        enable: flag({
          default: true,
          text: 'Whether these settings are used. The scheme of server decides on TLS.',
          when: ALWAYS,
        }),
        key_password: only(isSet('keyfile'), TLS_CLIENT.key_password),
        keyfile: TLS_CLIENT.key,
        certfile: TLS_CLIENT.cert,
        cacertfile: only(VERIFIES, TLS_CLIENT.ca),
        verify_peer: only(CERTIFICATES, TLS_CLIENT.verify),
        servername: TLS_CLIENT.servername,
        verify_name: only(VERIFIES, TLS_CLIENT.verify_name),
        min_version: TLS_CLIENT.min_version,
        ciphers: TLS_CLIENT.ciphers,
        psk: text({
          default: null,
          secret: true,
          text: 'Pre-shared key in hexadecimal, instead of certificates. Requires psk_identity.',
          example: '6c6f6e672d72616e646f6d2d6b6579',
          check: (value) => (HEX.test(value) ? null : PHRASES.hexKey),
          when: ALWAYS,
        }),
        psk_identity: text({
          default: null,
          text: 'Identity that psk belongs to.',
          example: 'gateway-1',
          when: ALWAYS,
        }),
        alpn: list(text({ text: 'Protocol name.' }), {
          single: true,
          text: 'ALPN protocol names to request; empty = no ALPN.',
          example: ['mqtt'],
          when: where<string>('server', 'with wss://', (server) => !server.startsWith('wss:')),
        }),
        ...NANOMQ_SSL,
        sni: text({
          default: null,
          trim: true,
          text: "NanoMQ's name for servername.",
          example: 'broker.example.org',
          when: isUnset('servername'),
        }),
        fail_if_no_peer_cert: needless('a server always sends a certificate, which verify_peer checks', 'true | false'),
      },
      { unknown: 'guard', text: 'TLS to the remote broker.', when: demanding(SECURE_SERVER, IN_CLEAR) },
    ),
    tcp: block(
      {
        nodelay: flag({ default: true, text: 'TCP_NODELAY; always on.', when: ALWAYS_ON }),
        keepalive: flag({ default: true, text: 'TCP keep-alive; always on.', when: ALWAYS_ON }),
        bind_interface: text({
          default: null,
          text:
            'Interface through which the connection leaves; ' +
            'or a local address to connect from, and the routes decide.',
          example: '192.0.2.1',
          doubt: checkInterface,
          when: ALWAYS,
        }),
        ...Object.fromEntries(
          ['quickack', 'keepidle', 'keepintvl', 'keepcnt', 'sendtimeo', 'recvtimeo'].map((key) => [
            key,
            needless('this TCP option keeps the default of the system; no effect', 'anything'),
          ]),
        ),
      },
      { unknown: 'warn', text: 'TCP options.' },
    ),
    max_packet_size: size({
      default: '0B',
      text: 'Largest packet to send; larger messages become dead letters. 0 = the limit of the remote broker.',
      when: ALWAYS,
    }),
    max_qos: digit([0, 1, 2], {
      default: 2,
      text: 'Highest QoS that the remote broker takes, in all rules and the will.',
      when: ALWAYS,
    }),
    retain_available: flag({
      default: true,
      text: 'Whether the remote broker takes RETAIN; if not, it is cleared.',
      when: ALWAYS,
    }),
    max_message_rate: int({
      default: 0,
      text: 'Messages sent per second; the rest waits. 0 = no limit.',
      when: ALWAYS,
    }),
    max_byte_rate: size({
      default: '0B',
      text: 'Bytes of messages sent per second; the rest waits. 0 = no limit.',
      when: ALWAYS,
    }),
    drop_topics: list(text({ text: 'A topic filter.', check: checkTopicFilter }), {
      text: 'Topic filters. Messages to these remote topics are dropped and counted, even if already queued.',
      example: ['up/forbidden/#'],
      when: ALWAYS,
    }),
    notifications: optional(
      {
        topic: text({
          default: null,
          check: checkTopicName,
          text: 'Topic. Absent = $SYS/broker/connection/<clientid>/state.',
          example: 'gateway/up',
          when: ALWAYS,
        }),
        local_only: flag({
          default: false,
          text: 'Publish the state only locally, not at the remote broker.',
          when: ALWAYS,
        }),
        remote_retain: flag({
          default: true,
          text: 'Whether the state is retained at the remote broker.',
          when: [is('local_only', false), is('retain_available', true)],
        }),
      },
      {
        unknown: 'warn',
        text:
          'Publishes the state of the bridge (1 or 0) as a retained message, ' +
          'locally and at the remote broker, there also as will. Off without this block.',
      },
    ),
    batch: optional(
      {
        topic: text({
          text: 'Topic of the batches at the remote broker. Give each gateway its own.',
          check: checkTopicName,
          example: 'batches/gateway-1',
          when: ALWAYS,
        }),
        max_delay: duration({
          default: '1s',
          text: 'How long a message without a priority waits for others. 0 = only what already waits is packed.',
          when: ALWAYS,
        }),
        max_size: size({
          default: '128KB',
          min: 1024,
          max: 1024 * 1024,
          text: 'Size of a batch before compression. A larger message is a batch of its own.',
          when: ALWAYS,
        }),
      },
      {
        unknown: 'error',
        text: 'Sends messages in compressed batches, for a gateway with topics.unpack. Off without this block.',
      },
    ),
    timestamps: flag({
      default: false,
      text: 'Add the time when a message was taken, as User Property tidegate-time (MQTT 5). Batches have it anyway.',
      when: anyOf(MQTT_5.unmet, [MQTT_5, isSet('batch')]),
    }),
    forwards: list(MQTT_FORWARD, { text: 'Rules for messages sent to the remote broker.' }),
    subscription: list(MQTT_SUBSCRIPTION, { text: 'Rules for messages received from the remote broker.' }),
    first_match: flag({ default: false, text: 'Apply only the first matching rule to a message.', when: ALWAYS }),
    sub_properties: block(
      {
        identifier: int({
          default: null,
          min: 1,
          max: 268_435_455,
          text: 'Subscription Identifier.',
          example: 1,
          when: ALWAYS,
        }),
        user_property: USER_PROPERTY,
      },
      { unknown: 'warn', text: 'SUBSCRIBE properties (MQTT 5).', when: MQTT_5 },
    ),
    max_inflight: int({
      default: 0,
      max: 65_000,
      text:
        'Maximum number of unacknowledged QoS 1 and 2 messages. 0 = the Receive Maximum of the remote ' +
        'broker with MQTT 5, else as many as fill the line; around QoS 2 from 1 to 19, as needed.',
      when: ALWAYS,
    }),
    max_send_queue_len: int({
      default: null,
      example: 1024,
      text:
        'Messages kept while the remote broker is unreachable. 0 = no limit. ' +
        'Absent = its share of the disk with persistence, otherwise a quarter of mqtt.memory_budget.',
      when: isUnset('queue.max_count'),
    }),
    queue: QUEUE,
    max_recv_queue_len: int({
      default: 1024,
      text: 'Messages received and not yet published. 0 = no limit.',
      when: isSet('subscription', 'transparent'),
    }),
    resend_interval: duration({
      default: '5s',
      unit: 'ms',
      text: 'After this time without an acknowledgement, the bridge pings the remote broker.',
      when: ALWAYS,
    }),
    ack_timeout: duration({
      default: '20s',
      min: 100,
      text: 'Time allowed for acknowledging a PUBLISH or SUBSCRIBE that the remote broker has read.',
      when: ALWAYS,
    }),
    cancel_timeout: duration({
      default: '10s',
      unit: 'ms',
      text: 'Time allowed for the CONNACK and for the answer to a ping.',
      when: ALWAYS,
    }),
    hybrid_bridging: flag({
      default: false,
      text: 'Whether hybrid_servers are tried as well.',
      when: isSet('hybrid_servers'),
    }),
    hybrid_servers: list(masked(maskUrl, text({ text: 'A server.', doubt: urlHostProblem })), {
      text: 'Further servers, tried in order after server.',
      example: ['mqtt-tcp://backup.example.org:1883'],
      when: is('hybrid_bridging', true),
    }),
    max_parallel_processes: needless('one connection keeps the order; no effect', 'number'),
    cache: ignored('a cache for one bridge is not supported; persistence.path keeps its queue on disk', 'block'),
    resend_wait: needless('no effect', 'number'),
    ...QUIC,
  },
  { unknown: 'warn', text: 'A remote MQTT broker.' },
);

export const MQTT_BRIDGE: typeof BRIDGE = withRemotePreset({
  ...BRIDGE,
  read(node, path, sink) {
    const bridge = BRIDGE.read(node, path, sink);
    if (bridge === undefined) return bridge;
    const isHub = bridge.preset === 'azure-iot-hub';
    if (isHub && bridge.clientid === null)
      sink.refuse(bridge, 'clientid', 'is required with this preset: the device id');
    if (bridge.sas !== null && !isHub) sink.refuse(bridge, 'sas', PHRASES.needsAzure);
    return bridge;
  },
});
