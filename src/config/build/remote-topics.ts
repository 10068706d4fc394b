// Holds every topic that an MQTT bridge uses at its remote broker against the rules of its preset. Pure.
import { topicCaveat, topicObjection } from '../../mqtt/service-topics.ts';
import { isShared, sharedFilter } from '../../mqtt/topic.ts';
import type { ValueOf } from '../schema/key.ts';
import type { MQTT_BRIDGE } from '../schema/remote.ts';
import type { Sink } from '../sink.ts';

type BridgeKeys = ValueOf<typeof MQTT_BRIDGE>;
/** A topic, or the shortest one that a rule can make, and the key that it comes from. */
type Use = readonly [block: object, key: string, topic: string];

export function checkRemoteTopics(bridge: BridgeKeys, sink: Sink): void {
  if (!bridge.enable) return;
  for (const [block, key, topic] of usesOf(bridge)) {
    const why = topicObjection(bridge.preset, topic) ?? topicCaveat(bridge.preset, topic);
    if (why !== null) sink.doubt(block, key, `with preset = ${bridge.preset}: ${why}`);
  }
}

function* usesOf({ will, notifications, batch, forwards, subscription, clientid }: BridgeKeys): Generator<Use> {
  if (will !== null) yield [will, 'topic', will.topic];
  if (notifications?.local_only === false)
    yield [notifications, 'topic', notifications.topic ?? `$SYS/broker/connection/${clientid}/state`];
  if (batch !== null) yield [batch, 'topic', batch.topic];
  // Inside a batch, topics are none of the remote's business.
  for (const rule of batch === null ? forwards : []) {
    const key = rule.remote_topic === '' ? 'local_topic' : 'remote_topic';
    const shortest = rule[key].replace(/\{json:[^{}]+\}/g, 'x').replace(/\/#$/, '/x');
    yield [rule, key, rule.prefix + shortest + rule.suffix];
    if (rule.fallback_topic !== '') yield [rule, 'fallback_topic', rule.fallback_topic];
  }
  for (const rule of subscription)
    yield [rule, 'remote_topic', isShared(rule.remote_topic) ? sharedFilter(rule.remote_topic) : rule.remote_topic];
}
