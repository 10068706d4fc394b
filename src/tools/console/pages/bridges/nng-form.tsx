// The form for an NNG bridge: addresses and rules, each rule with a tester.

import type * as schema from '../../../../gateway/config/schema/nng.ts';
import type { NngDirection } from '../../../admin/admin.ts';
import { type Draft, type KeysOf, pick } from '../../lib/block.ts';
import { node } from '../../lib/node.ts';
import type { NngBridgeKey, ReqList, Rule } from '../../lib/types.ts';
import { t } from '../../lib/words.ts';
import {
  type BridgeLook,
  effective,
  type FormBlock,
  fallbackField,
  type KeyField,
  QOS_WORDS,
  type RuleListLook,
  traceField,
} from '../../ui/block.tsx';
import { type Direction, RuleTester } from './rule-tester.tsx';

function qosField(type: Direction, bridge: NngDirection): KeyField<'qos'> {
  const field = { key: 'qos', label: 'QoS', words: QOS_WORDS } as const;
  if (type === 'sub') return field;
  if (bridge !== 'push' && bridge !== 'pair')
    return { ...field, unset: t('unchanged with a spool, else 0'), wide: true };
  const waits = t('publishers wait');
  const hasStore = node.get()?.has_store === true;
  return {
    ...field,
    wide: true,
    unset: hasStore ? t('default: keep until read') : t('default: keep in memory while there is room'),
    words: { 0: t('0: do not keep'), 1: `1: ${waits}`, 2: `2: ${waits}` },
    hint: [
      hasStore
        ? t('By default, the store keeps each message of QoS 1 or 2 until the process has read it.')
        : t('This gateway has no store, so a restart loses the messages that wait.'),
      t('With 1 or 2 and no spool, publishers wait while the process is away or busy.'),
    ].join(' '),
  };
}

/** The topics go from source to destination. */
function ruleFields(
  type: Direction,
  bridge: NngDirection,
  rule: FormBlock,
): KeyField<KeysOf<typeof schema.FORWARD | typeof schema.SUBSCRIPTION>>[] {
  const out = type === 'pub';
  const frame = effective(rule, 'frame');
  const hidden = frame !== 'topic';
  const frames = { topic: t('topic, delimiter, payload'), payload: t('payload only'), tag: t('tag, payload') };
  const topics = [
    {
      key: 'local_topic',
      label: out ? t('MQTT topic filter') : t('MQTT topic'),
      placeholder: out ? 'sensor/#' : t('same as in the frame'),
    },
    { key: 'nng_delimiter', label: t('Delimiter'), hidden },
    {
      key: 'remote_topic',
      label: out ? t('NNG topic') : t('NNG prefix'),
      placeholder: out ? t('topic of the message') : '',
      hidden,
    },
  ] as const;
  const json = out ? t('JSON with topic, qos, retain and payload') : t('JSON, its member payload');
  return [
    ...(out ? topics : topics.toReversed()),
    { key: 'frame', label: t('Frame'), words: frames },
    { key: 'tag', label: t('Tag'), hint: t('Text, or bytes such as 0x01ff'), hidden: frame !== 'tag' },
    { key: 'keep_tag', label: t('keep the tag in the payload'), hidden: frame !== 'tag' },
    { key: 'payload', label: t('Payload'), words: { raw: t('unchanged'), base64: 'Base64', json } },
    { key: 'metadata', label: t('with time and properties'), hidden: effective(rule, 'payload') !== 'json' },
    traceField(),
    fallbackField(rule, 'local_topic'),
    qosField(type, bridge),
    { key: 'retain', label: out ? t('Retained messages') : 'RETAIN' },
    { key: 'match', label: t('Match'), hidden },
  ];
}

/** What a worker receives, under a rule of `work` or `requests`. */
function reqFrameFields(rule: FormBlock): KeyField<KeysOf<typeof schema.WORK> & KeysOf<typeof schema.REQUEST>>[] {
  const keys = ['frame', 'remote_topic', 'nng_delimiter', 'tag', 'payload', 'metadata'] as const;
  const all = ruleFields('pub', 'req', rule);
  return keys.flatMap((key) => all.filter((field) => field.key === key).map((field) => ({ ...field, key })));
}

function workFields(rule: FormBlock): KeyField<KeysOf<typeof schema.WORK>>[] {
  const hidden = effective(rule, 'result_topic') === '';
  return [
    { key: 'local_topic', label: t('Topic filter of jobs'), placeholder: 'sensor/#' },
    { key: 'result_topic', label: t('Topic of results'), placeholder: t('none'), hint: t('Such as result/{1}') },
    { key: 'result_qos', label: t('QoS of results'), words: QOS_WORDS, hidden },
    { key: 'result_retain', label: t('retain results'), hidden },
    ...reqFrameFields(rule),
    { key: 'priority', label: t('Priority') },
    { key: 'conflate', label: t('newest job per topic') },
  ];
}

function requestFields(rule: FormBlock): KeyField<KeysOf<typeof schema.REQUEST>>[] {
  return [
    { key: 'local_topic', label: t('Topic filter of requests'), placeholder: 'rpc/+/ask' },
    { key: 'response_topic', label: t('Topic of replies without Response Topic'), placeholder: 'rpc/{1}/answer' },
    { key: 'timeout', label: t('Time limit') },
    { key: 'qos', label: t('QoS of replies'), words: QOS_WORDS },
    ...reqFrameFields(rule),
  ];
}

/** The frames of a new rule carry the topic of their message, which may contain a colon but never a "#". */
const DELIMITER = '#';

/** The keys that have an effect with only one kind of frame. Their fields are hidden for the other kinds. */
const FRAME_KEYS: Readonly<Record<string, readonly string[]>> = {
  topic: ['nng_delimiter', 'remote_topic', 'match'],
  tag: ['tag', 'keep_tag'],
};

/**
 * Sets the keys of the previous kind of frame aside, so that they are not saved, but return with that kind. A rule that
 * carries the topic for the first time needs a delimiter at which its frames can be split.
 */
function followFrame(rule: FormBlock, { frame }: Draft): Draft {
  if (typeof frame !== 'string') return {};
  const { values } = rule;
  const previous = effective(rule, 'frame');
  const setAside = {
    ...Object(values.setAside),
    [previous]: pick(values, (key) => FRAME_KEYS[previous]?.includes(key)),
  };
  const idle = Object.entries(FRAME_KEYS).flatMap(([kind, keys]) => (kind === frame ? [] : keys));
  const first = frame === 'topic' ? { nng_delimiter: values.nng_delimiter ?? DELIMITER } : {};
  return { ...Object.fromEntries(idle.map((key) => [key, undefined])), ...(setAside[frame] ?? first), setAside };
}

/** A new rule starts with a delimiter, for which the frames of a preset may have no use. */
function withoutIdleDelimiter(rule: Rule, frame = rule.frame ?? 'topic'): Rule {
  return frame !== 'topic' && rule.nng_delimiter === DELIMITER ? { ...rule, nng_delimiter: undefined } : rule;
}

function finish(document: Record<string, unknown>, { schema, values }: FormBlock): void {
  for (const list of ['forwards', 'subscription']) {
    const { frame } = schema.preset(values.preset, list) as Rule;
    const rules = document[list] as Rule[] | undefined;
    document[list] = rules?.map((rule) => withoutIdleDelimiter(rule, rule.frame ?? frame));
  }
}

function ruleList(type: Direction, bridge: NngDirection): RuleListLook {
  const out = type === 'pub';
  return {
    key: out ? 'forwards' : 'subscription',
    words: out ? t('Add a rule MQTT → NNG') : t('Add a rule NNG → MQTT'),
    direction: out ? 'MQTT → NNG' : 'NNG → MQTT',
    starter: { nng_delimiter: DELIMITER },
    follow: followFrame,
    fields: (rule) => ruleFields(type, bridge, rule),
    tester: (rule) => <RuleTester type={type} bridge={bridge} rule={withoutIdleDelimiter(rule)} />,
  };
}

function reqList(key: ReqList, look: Pick<RuleListLook, 'words' | 'note' | 'fields'>): RuleListLook {
  const tester = (rule: Rule) => <RuleTester type="pub" bridge="req" list={key} rule={{ frame: 'payload', ...rule }} />;
  return { key, direction: key, starter: {}, follow: followFrame, tester, ...look };
}

export function nngLook(type: NngDirection): BridgeLook {
  const lists = [
    ruleList('pub', type),
    ruleList('sub', type),
    reqList('work', {
      words: t('Add a work rule'),
      note: t('A message stays in the queue until a worker has replied.'),
      fields: workFields,
    }),
    reqList('requests', {
      words: t('Add a request rule'),
      note: t('A client waits for the reply. A request that no worker answers in time is lost.'),
      fields: requestFields,
    }),
  ];
  const fields = (bridge: FormBlock): KeyField<NngBridgeKey>[] => [
    {
      key: 'preset',
      label: t('Preset'),
      hint: t('Defaults that suit a known peer'),
      words: { none: t('none') },
      hidden: bridge.schema.choices('preset').length === 0,
    },
    {
      key: 'mode',
      label: t('Mode'),
      words: { listen: t('listen: peers connect to this gateway'), dial: t('dial: this gateway connects to a peer') },
    },
    {
      key: `${type}_url`,
      label: t('Addresses, one per line'),
      placeholder: 'tcp://127.0.0.1:9900\nipc:///tmp/bridge.ipc',
    },
    { key: 'min_peers', label: t('Peers required'), hint: t('With fewer, the gateway reports a fault.') },
    { key: 'topics', label: t('Topics that requests may use, one filter per line'), placeholder: 'state/#' },
    { key: 'publish', label: t('requests may publish') },
  ];
  // A new req bridge starts with the kind of rule that loses nothing.
  const started = lists.filter(({ key }) => key !== 'requests');
  return { starter: Object.fromEntries(started.map(({ key, starter }) => [key, [starter]])), fields, lists, finish };
}
