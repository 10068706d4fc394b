// The verdicts on the keys that the manual calls "carried". Whatever scenes.ts looks at and this file does not name is
// the same on the wire as in NanoMQ 0.25.5.

export interface WireVerdict {
  /** Matched against "<scene>: <value>: <aspect>". */
  readonly about: RegExp;
  /** What peers see here. */
  readonly here: unknown;
  /** The key of the warning with which `check` announces it, or else why none is needed. */
  readonly warning?: RegExp;
  readonly why?: string;
}

export const VERDICTS: readonly WireVerdict[] = [
  { about: /^mqtt\.max_packet_size: 1KB/, here: 'closed', warning: /max_packet_size/ },
  { about: /^mqtt\.max_inflight_window: 2:/, here: 2, warning: /max_inflight_window/ },
  {
    about: /^mqtt\.max_topic_alias: 2: alias 3/,
    here: 'closed',
    why: 'MQTT 5 forbids an alias above the announced one',
  },
  { about: /verify_peer = false, fail_if_no_peer_cert = true: without/, here: 'out', warning: /fail_if_no_peer_cert/ },
  { about: /^listeners\.wss?: .*enable = false: \/mqtt/, here: false, warning: /\.enable/ },
  { about: /^auth\.allow_anonymous: true: wrong password/, here: 'out', warning: /allow_anonymous/ },
  {
    about: /^auth\.(no_match|acl\.enable|deny_action: ignore).*: after a publish/,
    here: 'open',
    why: 'NanoMQ swaps the two values of deny_action for a PUBLISH, against its manual',
  },
  { about: /^auth\.deny_action: disconnect: after a publish to shut/, here: 'closed', why: 'the same swap' },
  { about: /: super %[tA]$/, here: '', warning: /super_req\.params/ },
  { about: / %d$/, here: 'CN=device,O=Plant', warning: /_req\.params/ },
  { about: /base62: message_publish\.payload/, here: 'aGk9BPD', warning: /encoding/ },
  { about: /shipped: CONNECT\.properties\.receiveMaximum/, here: 1024, why: 'max_recv_queue_len is announced too' },
  {
    about: /shipped: CONNECT\.will\.properties\.(contentType|correlationData|responseTopic)/,
    here: undefined,
    why: 'an empty text means none, and an empty Response Topic is not valid',
  },
  { about: /other values: .*requestProblemInformation/, here: false, why: 'NanoMQ overlooks the 0 in the file' },
  { about: /retry_qos_0 = false: kept/, here: ['QoS 1'], why: 'NanoMQ loses what comes before the first CONNACK' },
  { about: /retry_qos_0 = true.*: kept/, here: ['QoS 0', 'QoS 1'], why: 'the same loss' },
];

/** Keys without a scene, and why. */
export const NOT_COMPARED: readonly (readonly [RegExp, string])[] = [
  [/^log\./, 'no peer sees the log'],
  [
    /keepalive_multiplier|backoff_max|resend_interval|cancel_timeout|connect_timeout/,
    'only the time of an event changes',
  ],
  [/pool_size|max_recv_queue_len/, 'only the speed changes'],
  [/^bridges\.nng\./, 'their differences are chosen with bridges.nng.compat, which has tests of its own'],
  [/peer_cert_as_username|_req\.enable|^http_server\.users/, 'newer than the recorded build; see nanomq-keys.test.ts'],
  [/^preset\./, 'NanoMQ 0.25.5 delivered nothing to a preset session in this set-up'],
  [/^sqlite\.|\.cache$|^bridges\.aws$|^rules$|jwt/, 'needs an option that the recorded build of NanoMQ lacks'],
  [/^webhook\.enable|^bridges\.mqtt\.<name>\.(enable|transparent|ssl|tcp|hybrid)/, 'no scene'],
];
