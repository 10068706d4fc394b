// The receivers and sources that a configuration itself names: bridges, rules and add-ons. Their rules are matched
// and their topics mapped by their own code. Payloads are not known, so conditions on them are taken to hold.

import { addonReceivers, targetsOf } from '../../core/base/receivers.ts';
import { escapeBytes } from '../../core/bridge/nng/in.ts';
import { Outgoing } from '../../core/bridge/nng/outgoing.ts';
import { ResultTopic } from '../../core/bridge/nng/results.ts';
import { Extractor } from '../../core/bridge/nng/rules.ts';
import { whySkipped } from '../../core/bridge/nng/selection.ts';
import { capturesOf, fillTemplate, parseTemplate, wildcardCount } from '../../core/mqtt/template.ts';
import { matches, parseShare } from '../../core/mqtt/topic.ts';
import type { RuleConfig } from '../../features/rules/keys/config.ts';
import { kindOfRule } from '../../features/rules/keys/schema.ts';
import type { MqttBridgeConfig } from '../../features/uplinks/keys/config.ts';
import { TopicMapper } from '../../features/uplinks/topic.ts';
import type { NngBridgeConfig } from '../config/bridges.ts';
import type { Config, NngReqConfig } from '../config/config.ts';
import { nngBridges } from '../config/nng-bridges.ts';
import type { RoutedCopy } from './routing.ts';
import { groupBy } from './sides.ts';

export type AnyBridge = NngBridgeConfig | MqttBridgeConfig;

/** A message that has been admitted. */
export interface Routed {
  readonly topic: string;
  readonly retain: boolean;
  /** Its source, named as in base/drops.ts. */
  readonly source: string;
}

export type ConfiguredReceiver = (message: Routed) => RoutedCopy[];

export function enabledBridges({ bridges }: Config): AnyBridge[] {
  return [...nngBridges(bridges.nng), ...bridges.mqtt].filter(({ enable }) => enable);
}

/** Its key in the configuration. */
export function bridgeKey(bridge: AnyBridge): string {
  return 'type' in bridge ? `bridges.nng.${bridge.type}.${bridge.name}` : `bridges.mqtt.${bridge.name}`;
}

export function bridgeParty(bridge: AnyBridge): string {
  return `${'type' in bridge ? 'nng' : 'mqtt'}:${bridge.name}`;
}

/** The bridge with the same name, or else a new one with the same far end. */
export function successorOf(bridge: AnyBridge, before: Config, after: Config): AnyBridge | undefined {
  const endsOf = (one: AnyBridge): string[] =>
    'type' in one ? one.urls.map((url) => `${one.type} ${url}`) : [one.server];
  const [known, ends] = [enabledBridges(before).map(bridgeKey), endsOf(bridge)];
  const candidates = enabledBridges(after);
  return (
    candidates.find((one) => bridgeKey(one) === bridgeKey(bridge)) ??
    candidates.find((one) => !known.includes(bridgeKey(one)) && endsOf(one).some((end) => ends.includes(end)))
  );
}

/** @param key for its arrivals */
export function bridgeOutlet(bridge: AnyBridge, key: string): ConfiguredReceiver {
  const party = bridgeParty(bridge);
  const namesOf = 'type' in bridge ? frameHeads(bridge) : remoteTopics(bridge);
  return (message) => (message.source === party ? [] : namesOf(message).map((name) => ({ party, key, name })));
}

function remoteTopics({ forwards, dropTopics, firstMatch }: MqttBridgeConfig): (message: Routed) => string[] {
  const rules = forwards.map(({ localTopic: filter, remoteTopic: target, prefix, suffix }) => ({
    template: prefix + target + suffix,
    mapper: new TopicMapper({ filter, target, prefix, suffix }),
  }));
  return ({ topic }) =>
    rules
      .filter(({ mapper }) => mapper.matches(topic))
      .slice(0, firstMatch ? 1 : undefined)
      .flatMap(({ mapper, template }) => (mapper.json ? template : (mapper.map(topic) ?? [])))
      .filter((mapped) => !dropTopics.some((filter) => matches(filter, mapped)));
}

function frameHeads(bridge: NngBridgeConfig): (message: Routed) => string[] {
  // Its peers can read the retained messages.
  if (bridge.type === 'rep')
    return ({ topic, retain }) => (retain && bridge.topics.some((filter) => matches(filter, topic)) ? [topic] : []);
  const written =
    'forwards' in bridge ? bridge.forwards : 'requests' in bridge ? [...bridge.requests, ...bridge.work] : [];
  const rules = written.map((rule) => [rule, new Outgoing(rule, bridge.compat)] as const);
  const party = bridgeParty(bridge);
  return ({ topic, retain, source }) => {
    const message = { topic, retain, origin: { bridge: /^(?:nng|mqtt):/.test(source) ? source : null } };
    return rules.flatMap(([rule, outgoing]) => {
      if (whySkipped(rule, party, message) !== null) return [];
      const head = outgoing.headOf(topic);
      return escapeBytes(head, 0, head.length);
    });
  };
}

/** Rules and the receivers of add-ons. */
export function addonOutlet(config: Config): ConfiguredReceiver {
  const receivers = addonReceivers(config);
  const parties = [...enabledBridges(config).map(bridgeParty), ...receivers.map(({ party }) => party)];
  const copiesOf = (rule: RuleConfig): RoutedCopy[] => {
    const wanted = targetsOf(rule).map(({ party }) => party);
    const own = `rule:${rule.name}`;
    const found = [own, ...wanted.filter((party) => parties.includes(party))];
    const kind = kindOf(rule);
    return found.map((party) => ({ party, key: `${own} ${party}${party === own ? '' : kind}`, name: '' }));
  };
  return (message) => [
    ...config.rules.flatMap((rule) => (filterOf(rule, message) === undefined ? [] : copiesOf(rule))),
    ...receivers
      .filter(({ filters }) => filters.some((filter) => matches(filter, message.topic)))
      .map(({ party }) => ({ party, key: party, name: message.topic })),
  ];
}

/** The entry of `from` by which the rule takes the message. */
function filterOf({ enable, from, name }: RuleConfig, { topic, source }: Routed): string | undefined {
  if (!enable || chainOf(source).includes(name)) return undefined;
  return from.find((filter) => (filter.startsWith('nng:') ? filter === source : matches(filter, topic)));
}

/** The rules that have made the messages of a source, the last one first. */
export function chainOf(party: string): string[] {
  const names = party.startsWith('rule:') ? party.slice('rule:'.length).split('~') : [];
  return names.map((name) => name.replaceAll('%7E', '~').replaceAll('%25', '%'));
}

function kindOf(rule: RuleConfig): string {
  const kind = kindOfRule(rule);
  return kind === 'messages' ? '' : ` ${kind}`;
}

/** A rule that reports silences or sums up windows does not replace one that forwards messages, nor the other way. */
export function isSameKind(before: RuleConfig, after: RuleConfig): boolean {
  return kindOf(before) === kindOf(after);
}

/** Whether the payload has a part in the topic of the rule's results. */
export function readsTopicFromPayload({ to, each }: RuleConfig): boolean {
  return to.includes('{json:') || (each !== '' && /\{key\}|\{item:/.test(to));
}

/** The topic on which the rule publishes its result; null if it publishes none, undefined if the payload decides. */
export function resultTopic(rule: RuleConfig, message: Routed): string | null | undefined {
  const filter = filterOf(rule, message);
  if (filter === undefined || rule.to === '' || rule.toNng !== '') return null;
  const captures = filter.startsWith('nng:') ? 0 : wildcardCount(filter);
  const template = parseTemplate(rule.to, captures, ['topic', 'json']);
  if (readsTopicFromPayload(rule)) return undefined;
  return fillTemplate(template, message.topic, '', captures > 0 ? capturesOf(filter, message.topic) : []);
}

/**
 * For a topic that a bridge has published: the topics that `after` would make of the same input, with one list for each
 * input that leads to it. There is none if the topic is from an earlier configuration. Where the payload decides, the
 * topic is taken to stay.
 * @param frames the first bytes of recent frames, as latin1
 */
export function inletOf(before: AnyBridge, after: AnyBridge, frames: Iterable<string>): (topic: string) => string[][] {
  if (!('type' in before) && !('type' in after)) return remoteInlet(before, after);
  if ('publish' in before && 'publish' in after) {
    const taken = ({ publish, topics }: typeof after, topic: string): string[] =>
      publish && topics.some((filter) => matches(filter, topic)) ? [topic] : [];
    return (topic) => taken(before, topic).map(() => taken(after, topic));
  }
  const results = new Map<string, string[][]>();
  let isKnown = false;
  if ('type' in before && 'subscription' in before && 'type' in after && 'subscription' in after) {
    const [was, is] = [before, after].map((one) => new Extractor(one.subscription, one.compat, one.type === 'sub'));
    const topicOf = (extractor: Extractor, frame: Buffer): string | null =>
      ['match', 'fallback'].includes(extractor.extract(frame, 0, frame.length)) ? extractor.topic : null;
    for (const text of frames) {
      const [topic, next] = [was, is].map((extractor) => topicOf(extractor, Buffer.from(text, 'latin1')));
      isKnown = true;
      // A topic with fields of the payload is empty here.
      if (topic) results.set(topic, [...(results.get(topic) ?? []), next === null ? [] : [next || topic]]);
    }
  }
  const readsPayload =
    'subscription' in before && before.subscription.some(({ localTopic }) => localTopic.includes('{json:'));
  return (topic) => results.get(topic) ?? (isKnown && !readsPayload ? [] : [[topic]]);
}

/** As inletOf(), for the results and responses of a req bridge. @param topics those that may have been requests */
export function replyInlet(
  before: NngReqConfig,
  after: NngReqConfig,
  topics: Iterable<string>,
): (topic: string) => string[][] {
  const [was, is] = [before, after].map(({ work, requests }) => {
    const responses = requests.map((rule) => ({
      ...rule,
      resultTopic: rule.responseTopic,
      resultQos: rule.qos,
      resultRetain: false,
    }));
    const rules = [...work, ...responses].flatMap((rule) => (rule.enable ? new ResultTopic(rule) : []));
    return (topic: string): string[] =>
      rules.flatMap((one) => (matches(one.rule.localTopic, topic) && one.of(topic)) || []);
  });
  const pairs = [...topics].flatMap((topic) => was(topic).map((reply) => ({ reply, next: is(topic) })));
  const replies = groupBy(pairs, ({ reply }) => reply);
  // Any other topic was chosen by a requester.
  return (topic) => replies.get(topic)?.map(({ next }) => next) ?? [[topic]];
}

/** Every enabled rule, by its list and by what it takes. */
export function ruleNames(config: Config): string[] {
  const ofBridges = enabledBridges(config).flatMap((bridge) => {
    const lists = {
      forwards: 'forwards' in bridge ? bridge.forwards : [],
      subscription: 'subscription' in bridge ? bridge.subscription : [],
      requests: 'requests' in bridge ? bridge.requests : [],
      work: 'work' in bridge ? bridge.work : [],
    };
    return Object.entries(lists).flatMap(([list, rules]) =>
      rules.flatMap((rule) => {
        const taken = list === 'subscription' ? rule.remoteTopic : rule.localTopic;
        return 'enable' in rule && !rule.enable ? [] : `"${taken}" in ${bridgeKey(bridge)}.${list}`;
      }),
    );
  });
  return [
    ...ofBridges,
    ...config.rules.flatMap(({ enable, name, from }) => (enable ? from.map((one) => `"${one}" in rules.${name}`) : [])),
  ];
}

function remoteInlet(before: MqttBridgeConfig, after: MqttBridgeConfig): (topic: string) => string[][] {
  const [was, is] = [before, after].map(({ subscription }) =>
    subscription.map(({ remoteTopic, localTopic: target, prefix, suffix }) => {
      const filter = parseShare(remoteTopic)?.topicFilter ?? remoteTopic;
      return { filter, mapper: new TopicMapper({ filter, target, prefix, suffix }) };
    }),
  );
  return (topic) => {
    // A rule that puts all its messages on one topic does not tell which have come, so its filter stands for them.
    const remote = was.flatMap(
      ({ filter, mapper }) => mapper.sourceOf(topic) ?? (mapper.map(filter) === topic ? filter : []),
    );
    if (remote.length === 0 && before.transparent) return [after.transparent ? [topic] : []];
    if (remote.length === 0)
      return was.flatMap(({ filter, mapper }) =>
        mapper.json ? [is.some((one) => one.filter === filter) ? [topic] : []] : [],
      );
    return remote.map((one) =>
      is
        .filter(({ mapper }) => mapper.matches(one))
        .slice(0, after.firstMatch || after.protoVer !== 5 ? 1 : undefined)
        .flatMap(({ mapper }) => (mapper.json ? topic : (mapper.map(one) ?? []))),
    );
  };
}
