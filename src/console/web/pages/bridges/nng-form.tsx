// The form for an NNG bridge: addresses and rules, each rule with a tester.

import type { NngDirection } from '../../../../admin/admin.ts';
import type * as schema from '../../../../config/schema/nng.ts';
import type { KeysOf } from '../../lib/block.ts';
import type { NngBridgeKey } from '../../lib/types.ts';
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

/** The topics go from source to destination. */
function ruleFields(
  type: Direction,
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
    { key: 'qos', label: 'QoS', words: QOS_WORDS },
    { key: 'retain', label: out ? t('Retained messages') : 'RETAIN' },
    { key: 'match', label: t('Match'), hidden },
  ];
}

function requestFields(): KeyField<KeysOf<typeof schema.REQUEST>>[] {
  return [
    { key: 'local_topic', label: t('Topic filter of requests'), placeholder: 'rpc/+/ask' },
    { key: 'response_topic', label: t('Topic of replies without Response Topic'), placeholder: 'rpc/{1}/answer' },
    { key: 'timeout', label: t('Time limit') },
    { key: 'qos', label: t('QoS of replies'), words: QOS_WORDS },
  ];
}

function ruleList(type: Direction, bridge: NngDirection): RuleListLook {
  const out = type === 'pub';
  return {
    key: out ? 'forwards' : 'subscription',
    words: out ? t('Add a rule MQTT → NNG') : t('Add a rule NNG → MQTT'),
    direction: out ? 'MQTT → NNG' : 'NNG → MQTT',
    // The frames of a new rule carry the topic of their message, which may contain a colon but never a "#".
    starter: { nng_delimiter: '#' },
    fields: (rule) => ruleFields(type, rule),
    tester: (rule) => <RuleTester type={type} bridge={bridge} rule={rule} />,
  };
}

export function nngLook(type: NngDirection): BridgeLook {
  const lists = [
    ruleList('pub', type),
    ruleList('sub', type),
    { key: 'requests', words: t('Add a rule'), starter: {}, fields: requestFields },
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
    { key: 'topics', label: t('Topics that requests may use, one filter per line'), placeholder: 'state/#' },
    { key: 'publish', label: t('requests may publish') },
  ];
  return { starter: Object.fromEntries(lists.map(({ key, starter }) => [key, [starter]])), fields, lists };
}
