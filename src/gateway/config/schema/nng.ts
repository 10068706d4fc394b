// The keys of bridges.nng (Scalability Protocols peers), with type, default and description. Data for bridges.ts; to
// add a key, add a row here, use it by its code name in bridge/nng/ (max_frame_rate: maxFrameRate) and run `make docs`.
// Sources: NanoMQ's bridge documentation, whose names, units and defaults are kept.

import { spScheme } from '../../../core/base/net/sp-url.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { bindHostProblem, checkNngUrl, checkTopicName } from '../values.ts';
import { ADDRESS, FILE_MODE, GRANT_LIST, HARMLESS, OPENS, ordered, RESTRICTION, SERVERS } from './access.ts';
import { allOnly, block, list, named, only, optional, withAccess } from './blocks.ts';
import { checkRuleFilter, DELIMITER, FALLBACK, FRAME, HAS_TOPIC, QOS, TAG, TRACE } from './bridge-rule.ts';
import type { Key } from './key.ts';
import { digit, duration, flag, int, masked, size, text, word } from './keys.ts';
import { checkMode, ORIGINS, TLS_CLIENT, TLS_SERVER } from './listeners.ts';
import type { Notation } from './notation.ts';
import { PROXY_URL } from './outbound.ts';
import { withPreset } from './preset.ts';
import { CONFLATE, PRIORITY, QUEUE, queueWith } from './queue.ts';
import {
  ALWAYS,
  anyOf,
  type Condition,
  conditionsOf,
  demanding,
  guarding,
  is,
  isNot,
  isSet,
  isUnset,
  type KeyScope,
  where,
} from './when.ts';

/** local_topic of a subscription: a Topic Name once its placeholders are filled in. */
function checkTemplate(topic: string): string | null {
  if (topic === '') return null;
  const unknown = /\{(?!(?:topic|suffix|json:[^{}]+)\})[^}]*\}/.exec(topic);
  if (unknown !== null) return 'only {topic}, {suffix} and {json:field} can be filled in';
  // Substituted values contain no wildcards, but field names may.
  return checkTopicName(topic.replace(/\{json:[^{}]+\}/g, 'x'));
}

/** A topic made from a request's: {topic}, and {1}, {2} ... for what the wildcards matched. */
function checkReplyTopic(topic: string): string | null {
  return topic === '' ? null : checkTopicName(topic.replace(/\{(?:topic|[1-9][0-9]{0,2})\}/g, 'x'));
}

const SORT_BY_TAG = 'for a prefix without a delimiter, use frame = tag';
const DOCUMENTED = is('compat', 'documented');
const FRAME_TOPIC: Notation = { fills: ['{1}', '{topic}', '{time}'], filter: 'local_topic', when: DOCUMENTED };
const REPLY_TOPIC: Notation = { fills: ['{1}', '{topic}'], filter: 'local_topic' };

const FORWARD_KEYS = {
  enable: flag({ default: true, text: 'Whether the rule is active.', when: ALWAYS }),
  local_topic: text({
    text: 'MQTT topic filter of the messages to send.',
    check: checkRuleFilter,
    example: 'sensor/#',
    when: ALWAYS,
  }),
  remote_topic: text({
    default: '',
    text: 'Topic at the start of the frame; may contain {topic}, {1} and {time}. Empty = the topic of the message.',
    notation: FRAME_TOPIC,
    when: HAS_TOPIC,
  }),
  nng_delimiter: DELIMITER,
  qos: digit([0, 1, 2], {
    default: null,
    example: 1,
    text:
      'Highest QoS used by the rule. ' +
      'Above 0, the publisher is acknowledged only once the frame is queued for every peer. ' +
      'Absent = as published if the bridge has a spool. Without one, no publisher waits for a peer, ' +
      'and a push or pair with a store keeps each message of QoS 1 and 2 until the process has read it.',
    when: ALWAYS,
  }),
  retain: word(['any', 'live', 'retained'], {
    default: 'any',
    text:
      'any: also publishes with RETAIN. live: only publishes without RETAIN. ' +
      'retained: as any, and the stored messages to each new peer (push: to the first).',
    when: ALWAYS,
  }),
  from: word(['any', 'mqtt'], {
    default: 'any',
    text: 'Origin of the messages. mqtt: excludes messages from other bridges.',
    when: ALWAYS,
  }),
  payload: word(['raw', 'base64', 'json'], {
    default: 'raw',
    text:
      'Encoding of the payload. raw: unchanged. base64: as Base64 text. ' +
      'json: an object with topic, qos, retain and payload.',
    when: ALWAYS,
  }),
  metadata: flag({
    default: false,
    text: 'Whether the JSON also has the time of arrival and the MQTT 5 properties of the message.',
    when: is('payload', 'json'),
  }),
  frame: FRAME,
  tag: TAG,
  trace: TRACE('insert one with the ids of the User Property traceparent, or with new ids'),
  rate_limit: int({
    default: 0,
    max: 1_000_000_000,
    text: 'Maximum rate of the rule, messages per second; further ones are dropped and counted. 0 = no limit.',
    when: ALWAYS,
  }),
  priority: PRIORITY,
  conflate: CONFLATE,
};
export const FORWARD = block(FORWARD_KEYS, { unknown: 'error', text: 'One rule.' });

export const SUBSCRIPTION = block(
  {
    enable: flag({ default: true, text: 'Whether the rule is active.', when: ALWAYS }),
    remote_topic: text({
      default: '',
      text: 'Required start of a frame.',
      notation: { fills: [], filter: 'remote_topic', isPrefix: true },
      when: HAS_TOPIC.map((condition) => ({ ...condition, advice: SORT_BY_TAG })),
    }),
    nng_delimiter: DELIMITER,
    local_topic: text({
      default: '',
      text:
        'MQTT topic to publish to; may contain {topic}, {suffix} and {json:field}. ' +
        'Empty = the topic found in the frame.',
      check: checkTemplate,
      notation: { fills: ['{topic}', '{suffix}', '{json:}'], when: DOCUMENTED },
      when: ALWAYS,
    }),
    qos: QOS('QoS of the publish.'),
    retain: flag({ default: false, text: 'Whether the publish is retained.', when: ALWAYS }),
    match: word(['prefix', 'level', 'exact'], {
      default: 'prefix',
      text:
        'What may follow remote_topic before the delimiter. ' +
        'prefix: anything. level: further topic levels only. exact: nothing.',
      when: [
        ...HAS_TOPIC,
        where<string>('nng_delimiter', 'with the delimiter "/"', (text) => text !== '/' && text !== ''),
        DOCUMENTED,
      ],
    }),
    payload: word(['raw', 'base64', 'json'], {
      default: 'raw',
      text: 'Encoding of the payload. raw: unchanged. base64: is decoded. json: the member payload of an object.',
      when: ALWAYS,
    }),
    metadata: flag({
      default: false,
      text: 'Whether the members qos, retain, time and properties of the JSON apply, and topic if the frame has none.',
      when: is('payload', 'json'),
    }),
    frame: FRAME,
    tag: TAG,
    keep_tag: flag({
      default: false,
      text: 'Whether the tag stays at the start of the payload.',
      when: is('frame', 'tag'),
    }),
    trace: TRACE('insert one where there is none. A header removed by strip becomes the User Property traceparent'),
    fallback_topic: FALLBACK('local_topic', 'frame'),
    rate_limit: int({
      default: 0,
      max: 1_000_000_000,
      text: 'Maximum rate of the rule, messages per second; further ones are dropped and counted. 0 = no limit.',
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'One rule.' },
);

function hasScheme(...schemes: readonly string[]): Condition {
  const urlsOf = (scope: KeyScope): readonly string[] =>
    ['pub', 'sub', 'push', 'pull', 'pair', 'req', 'rep'].flatMap((type) => scope.value<string[]>(`${type}_url`) ?? []);
  return {
    unmet: `without a URL that begins with ${schemes.map((scheme) => `${scheme}://`).join(' or ')}`,
    holds: (scope) => urlsOf(scope).some((url) => schemes.includes(spScheme(url))),
  };
}

const LISTENS_ON_IPC = [isNot('mode', 'dial'), hasScheme('ipc')].map((one) => guarding(one));
const RECEIVES: Condition = {
  unmet: 'on a bridge that only sends',
  holds: (scope) => (scope.value('pub_url') ?? scope.value('push_url')) === undefined,
};
const LISTENS = guarding(
  isNot('mode', 'dial'),
  'a bridge that dials checks its peer with ca, verify and servername, and shows cert and key',
);
const PEER_CHECK = 'a bridge that listens checks its peers with cacertfile and verify_peer = true';
const DIALS = guarding(isNot('mode', 'listen'), PEER_CHECK);
/** `verify = false` shows that nobody relies on a check. */
const CHECKS_PEER = demanding(
  anyOf(DIALS.unmet, [DIALS, isSet('verify_peer', 'fail_if_no_peer_cert'), is('verify', false)]),
  PEER_CHECK,
);

/** A bridge that dials also takes the server's name for a file, unless it has the client's. */
function eitherName(key: keyof typeof TLS_SERVER, other: string): Key<string | null> {
  const isListening = is('mode', 'listen');
  const own = TLS_SERVER[key] as Key<string | null>;
  const whenListening = conditionsOf(own.doc.when).map((one) => ({
    ...one,
    holds: anyOf('', [one, is('mode', 'dial')]).holds,
  }));
  return {
    ...own,
    doc: {
      ...own.doc,
      when: [anyOf(`with mode = dial and ${other}`, [isListening, isUnset(other)]), ...whenListening],
    },
  };
}

const TLS = {
  ...allOnly(DIALS, TLS_CLIENT),
  ...allOnly(LISTENS, TLS_SERVER),
  verify_peer: only({ ...LISTENS, evenAtDefault: true }, TLS_SERVER.verify_peer),
  ca: only([CHECKS_PEER, DIALS], TLS_CLIENT.ca),
  verify: only([{ ...CHECKS_PEER, evenAtDefault: true }, DIALS], TLS_CLIENT.verify),
  // An NNG peer has no other login.
  fail_if_no_peer_cert: flag({
    default: null,
    text: 'Refuse peers that send no certificate. Absent = as verify_peer.',
    example: true,
    when: LISTENS,
    access: ordered(true, null, false),
  }),
  keyfile: eitherName('keyfile', 'key'),
  certfile: eitherName('certfile', 'cert'),
  cacertfile: eitherName('cacertfile', 'ca'),
  key_password: TLS_SERVER.key_password,
  min_version: TLS_SERVER.min_version,
  ciphers: TLS_SERVER.ciphers,
};

function minPeers(max: number): Key<number> {
  return int({
    default: 0,
    max,
    text: 'Number of peers that the bridge expects. With fewer for 30 s, the gateway is degraded.',
    when: is('driver', 'native'),
    access: HARMLESS,
  });
}

const NNG_COMMON = {
  enable: flag({
    default: null,
    text: 'Whether the bridge runs. Absent = off (on if compat names a release).',
    example: true,
    when: ALWAYS,
    access: OPENS,
  }),
  preset: word(['none', 'ekuiper', 'neuron', 'nngproxy'], {
    default: 'none',
    text: 'Defaults that suit a known peer: URL, mode, frame, trace, overflow, spool and qos.',
    when: ALWAYS,
  }),
  mode: word(['listen', 'dial'], {
    default: 'listen',
    text: 'listen: wait for peers. dial: connect to a peer and keep retrying.',
    when: ALWAYS,
  }),
  clientid: text({
    default: null,
    text: 'Client id used for permissions and loop detection. Absent = a random one.',
    example: 'nng-bridge',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  driver: word(['native', 'nanomsg'], {
    default: 'native',
    text: 'SP implementation: native, or the C library of the package nanomsg.',
    when: ALWAYS,
    access: HARMLESS,
  }),
  recv_max_size: size({
    default: '16MB',
    text: 'Largest frame accepted; a peer that announces a larger one is disconnected. 0 = no limit.',
    when: RECEIVES,
    access: HARMLESS,
  }),
  reconnect_max: duration({
    default: '30s',
    min: 10,
    text: 'Longest delay between two attempts to connect or listen.',
    when: ALWAYS,
    access: HARMLESS,
  }),
  min_peers: minPeers(10_000),
  proxy_url: only([isNot('mode', 'listen'), hasScheme('tcp', 'tls+tcp', 'ws', 'wss')], PROXY_URL),
  ipc_mode: text({
    default: null,
    text: 'Permissions of ipc sockets, octal.',
    check: checkMode,
    example: '0660',
    when: LISTENS_ON_IPC,
    access: FILE_MODE,
  }),
  ipc_group: text({
    default: null,
    text: 'Group of ipc sockets, a name or number. Its members may connect, unless ipc_mode says otherwise.',
    example: 'tidegate',
    when: LISTENS_ON_IPC,
    access: RESTRICTION,
  }),
  origins: only([isNot('mode', 'dial'), hasScheme('ws', 'wss')], ORIGINS.origins),
  tls: optional(TLS, {
    unknown: 'error',
    text:
      'TLS for tls+tcp and wss URLs. With mode listen: keyfile, certfile, cacertfile, verify_peer. ' +
      'With mode dial: ca, cert, key, verify, servername.',
    when: demanding(hasScheme('tls+tcp', 'wss'), 'frames would be sent in clear; change the URL, or remove this block'),
  }),
};
function socketFile(url: string, scope: KeyScope): string | null {
  return spScheme(url) === 'ipc' && scope.value('mode') !== 'dial' ? url.slice(url.indexOf('://') + 3) : null;
}

function urls(direction: string) {
  return list(
    masked(
      maskUrl,
      text({ file: 'socket', fileOf: socketFile, text: 'A URL.', doubt: bindHostProblem, check: checkNngUrl }),
    ),
    {
      min: 1,
      single: true,
      text: `URLs on which the ${direction} socket listens or which it dials: one or several.`,
      example: 'tcp://127.0.0.1:9900',
      when: ALWAYS,
      access: ADDRESS,
    },
  );
}

type Rules = readonly { readonly enable: boolean; readonly qos: number | null; readonly retain: string }[];
/** Without forwards, a bridge carries only the results of rules, which may have any QoS. */
const SPOOLED_RULE = where<Rules>(
  'forwards',
  'while all rules have qos 0: nothing is kept',
  (rules) => rules.length === 0 || rules.some(({ enable, qos }) => enable && qos !== 0),
);
const HAS_SPOOL = isSet('spool', 'queue.max_size', 'queue.max_count', 'queue.max_age');
const REPLAYS = anyOf('without a spool or a rule with retain = retained', [
  HAS_SPOOL,
  where<Rules>('forwards', '', (rules) => rules.some(({ retain }) => retain === 'retained')),
]);
const SPOOL_QUEUE = queueWith({
  max_size: SPOOLED_RULE,
  max_count: SPOOLED_RULE,
  overflow: anyOf('without a spool', [
    HAS_SPOOL,
    { unmet: '', holds: (scope) => scope.value('pub_url') === undefined },
  ]),
  dead_letters: anyOf('without a spool', [HAS_SPOOL]),
});

function sending(overflow: 'drop_oldest' | 'block') {
  return {
    send_buffer: size({
      default: '4MB',
      min: 1,
      text: 'Maximum size of the send queue of one peer, in bytes.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    overflow: word(['drop_oldest', 'drop_newest', 'block'], {
      default: overflow,
      text: 'When the queue of a peer is full: drop messages for that peer, or slow down publishers of QoS 1 and 2.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    spool: size({
      default: '0',
      text:
        'Bytes of frames kept while no peer is connected, except for rules with qos 0; ' +
        'with persistence also across restarts. 0 = none.',
      when: SPOOLED_RULE,
      access: HARMLESS,
    }),
    queue: withAccess(HARMLESS, SPOOL_QUEUE),
    forwards: list(FORWARD, { text: 'Rules MQTT to NNG. Every rule that matches sends.', access: HARMLESS }),
  };
}
const RECEIVING = {
  subscription: list(SUBSCRIPTION, {
    text: 'Rules NNG to MQTT. Of the rules that match, the one with the longest remote_topic or tag publishes.',
    access: HARMLESS,
  }),
};

export const NNG_PUB = withPreset(
  block(
    {
      ...NNG_COMMON,
      pub_url: urls('publisher'),
      ...sending('drop_oldest'),
      replay_rate: int({
        default: null,
        max: 1_000_000_000,
        example: 1000,
        text:
          'Messages per second at which a new subscriber gets the spool and retained messages. 0 = no limit. ' +
          'Absent = 1000, or as many as it takes to send the spool in a minute.',
        when: REPLAYS,
        access: HARMLESS,
      }),
    },
    { unknown: 'error', text: 'MQTT to NNG: an SP publisher (pub0).' },
  ),
);
export const NNG_SUB = withPreset(
  block(
    { ...NNG_COMMON, sub_url: urls('subscriber'), ...RECEIVING },
    { unknown: 'error', text: 'NNG to MQTT: an SP subscriber (sub0).' },
  ),
);
export const NNG_PUSH = withPreset(
  block(
    { ...NNG_COMMON, push_url: urls('push'), ...sending('block') },
    { unknown: 'error', text: 'MQTT to NNG: an SP pipeline (push0). Each frame goes to one peer that is ready.' },
  ),
);
export const NNG_PULL = withPreset(
  block(
    { ...NNG_COMMON, pull_url: urls('pull'), ...RECEIVING },
    { unknown: 'error', text: 'NNG to MQTT: the receiving end of an SP pipeline (pull0).' },
  ),
);
export const NNG_PAIR = withPreset(
  block(
    {
      ...NNG_COMMON,
      min_peers: minPeers(1),
      pair_url: urls('pair'),
      protocol: word(['pair0', 'pair1'], {
        default: 'pair0',
        text: 'SP protocol; the peer must use the same.',
        when: ALWAYS,
      }),
      ...sending('block'),
      ...RECEIVING,
    },
    { unknown: 'error', text: 'Both directions with one peer (pair0, pair1).' },
  ),
);

/** The frame of a request, which is the payload alone unless the rule says otherwise. */
const REQUEST_FRAME = {
  frame: word(['topic', 'payload', 'tag'], {
    default: 'payload',
    text:
      'Content of a frame. payload: only the payload. topic: topic, delimiter and payload. ' +
      'tag: the bytes of `tag`, then the payload.',
    when: ALWAYS,
  }),
  remote_topic: text({
    default: '',
    text: 'With frame = topic: topic at the start of the frame; empty = the topic of the message.',
    notation: FRAME_TOPIC,
    when: HAS_TOPIC,
  }),
  nng_delimiter: DELIMITER,
  tag: TAG,
};

export const WORK = block(
  {
    enable: FORWARD_KEYS.enable,
    local_topic: FORWARD_KEYS.local_topic,
    ...REQUEST_FRAME,
    remote_topic: text({
      default: '',
      text:
        'Topic at the start of the frame; may contain {topic}, {1}, {time} and {job_id}. ' +
        'Empty = the topic of the message.',
      notation: { ...FRAME_TOPIC, fills: [...FRAME_TOPIC.fills, '{job_id}'] },
      when: HAS_TOPIC,
    }),
    payload: FORWARD_KEYS.payload,
    metadata: FORWARD_KEYS.metadata,
    from: FORWARD_KEYS.from,
    priority: PRIORITY,
    conflate: CONFLATE,
    result_topic: text({
      default: '',
      text:
        'Topic for replies that are not empty; {topic} is the topic of the message, ' +
        '{1} the level matched by the first wildcard. Empty = replies only acknowledge.',
      check: checkReplyTopic,
      example: 'result/{1}',
      notation: REPLY_TOPIC,
      when: ALWAYS,
    }),
    result_qos: digit([0, 1, 2], {
      default: 2,
      text: 'QoS of the result. At 2, a subscriber can get it exactly once.',
      when: isSet('result_topic'),
    }),
    result_retain: flag({ default: false, text: 'Whether the result is retained.', when: isSet('result_topic') }),
  },
  { unknown: 'error', text: 'One rule.' },
);

export const REQUEST = block(
  {
    enable: flag({ default: true, text: 'Whether the rule is active.', when: ALWAYS }),
    local_topic: text({
      text: 'MQTT topic filter of the requests.',
      check: checkRuleFilter,
      example: 'rpc/+/request',
      when: ALWAYS,
    }),
    ...REQUEST_FRAME,
    payload: FORWARD_KEYS.payload,
    metadata: FORWARD_KEYS.metadata,
    timeout: duration({
      default: '5s',
      min: 1,
      text: 'Time allowed for the reply; after that, the requester gets an error.',
      when: ALWAYS,
    }),
    response_topic: text({
      default: '',
      text:
        'Topic for replies to requests without Response Topic; ' +
        '{1} is the level matched by the first wildcard. Empty = such requests are dropped.',
      check: checkReplyTopic,
      example: 'rpc/{1}/response',
      notation: REPLY_TOPIC,
      when: ALWAYS,
    }),
    response_filter: text({
      default: null,
      text:
        'Topic filter that the Response Topic of a request must match; other requests are dropped. ' +
        'If unset, the rights of the requester decide.',
      check: checkRuleFilter,
      example: 'response/#',
      when: ALWAYS,
    }),
    qos: QOS('QoS of the reply.'),
  },
  { unknown: 'error', text: 'One rule.' },
);
const { preset: _, ...NNG_PLAIN } = NNG_COMMON;
export const NNG_REQ = block(
  {
    ...NNG_PLAIN,
    req_url: urls('req'),
    send_buffer: size({
      default: '4MB',
      min: 1,
      text: 'Maximum size of the requests awaiting a reply, in bytes.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    requests: list(REQUEST, { text: 'Rules for MQTT requests answered by a peer.', access: HARMLESS }),
    resend_after: duration({
      default: '0s',
      text: 'Send an unanswered request of `requests` again after this time. 0 = only if its peer disconnects.',
      when: isSet('requests'),
      access: HARMLESS,
    }),
    window: int({
      default: null,
      min: 1,
      max: 65_535,
      example: 16,
      text: 'Requests that one peer may have open; further ones wait. Absent = 16 for work, no limit for requests.',
      when: ALWAYS,
      access: HARMLESS,
    }),
    work: list(WORK, { text: 'Rules for messages that stay in the queue until a peer has replied.', access: HARMLESS }),
    order: word(['none', 'topic'], {
      default: 'none',
      text: 'topic: the messages of one topic are worked on one at a time, in order.',
      when: isSet('work'),
      access: HARMLESS,
    }),
    affinity: word(['none', 'topic'], {
      default: 'none',
      text: 'topic: each topic stays with one worker while the workers are the same. Implies order = topic.',
      when: isSet('work'),
      access: HARMLESS,
    }),
    work_timeout: duration({
      default: '60s',
      text: 'Time that a peer may take for one message before it is given to another. 0 = no limit.',
      when: isSet('work'),
      access: HARMLESS,
    }),
    max_attempts: int({
      default: 3,
      text: 'Crashes or timeouts of peers over one message until it becomes a dead letter. 0 = no limit.',
      when: isSet('work'),
      access: HARMLESS,
    }),
    later_reply: text({
      default: '',
      text: 'A reply that begins with this is no result: the message is offered again after a pause. Empty = none.',
      example: '!later',
      when: isSet('work'),
      access: HARMLESS,
    }),
    failed_reply: text({
      default: '',
      text:
        'A reply that begins with this is no result, and its rest is the reason: the message becomes a dead letter. ' +
        'If all messages fail, the queue pauses. Empty = none.',
      example: '!failed',
      when: isSet('work'),
      access: HARMLESS,
    }),
    queue: withAccess(HARMLESS, only(isSet('work'), QUEUE)),
  },
  { unknown: 'error', text: 'Requests from MQTT clients, answered by a local process (req0).' },
);
export const NNG_REP = block(
  {
    ...NNG_PLAIN,
    rep_url: urls('rep'),
    topics: list(text({ text: 'A topic filter.', check: checkRuleFilter }), {
      min: 1,
      single: true,
      text: 'Topics that requests may read or publish to.',
      example: ['state/#'],
      when: ALWAYS,
      access: GRANT_LIST,
    }),
    publish: flag({ default: false, text: 'Whether requests may publish.', when: ALWAYS, access: OPENS }),
  },
  { unknown: 'error', text: 'Requests from local processes (rep0): read retained messages, or publish.' },
);

export const NNG = block(
  {
    compat: word(['documented', '0.25.5', '0.25.6', '0.25.7'], {
      default: 'documented',
      text: "Which behaviour to follow where they differ: NanoMQ's documentation, or one of its releases.",
      when: ALWAYS,
    }),
    pub: named(NNG_PUB, { example: 'name', text: 'MQTT to NNG.', access: SERVERS }),
    sub: named(NNG_SUB, { example: 'name', text: 'NNG to MQTT.', access: SERVERS }),
    push: named(NNG_PUSH, { example: 'name', text: 'MQTT to NNG. Each frame goes to one peer.', access: SERVERS }),
    pull: named(NNG_PULL, { example: 'name', text: 'NNG to MQTT, from a pipeline.', access: SERVERS }),
    pair: named(NNG_PAIR, { example: 'name', text: 'Both directions with one peer.', access: SERVERS }),
    req: named(NNG_REQ, {
      example: 'name',
      text: 'Requests from MQTT clients, answered by a local process.',
      access: SERVERS,
    }),
    rep: named(NNG_REP, { example: 'name', text: 'Requests from local processes.', access: SERVERS }),
  },
  { unknown: 'error', text: 'Bridges between MQTT and NNG (Scalability Protocols).' },
);
