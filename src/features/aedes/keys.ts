// Refuses settings that the aedes engine does not support, at their position. Called by config/build/build.ts. Data and
// predicates; knows only the engine's limits.
import { listenerBlocks } from '../../gateway/config/build/listeners.ts';
import type { CheckedRoot } from '../../gateway/config/schema/schema.ts';
import type { Sink } from '../../gateway/config/sink.ts';

/** aedes cannot match topics or filters with more levels. */
const MOST_LEVELS = 100;
const KEEPALIVE_MULTIPLIER = 1.5;
/** The native engine's limits on state that clients create. */
const BOUNDS = [
  'max_sessions',
  'max_subscriptions',
  'max_total_subscriptions',
  'max_retained_messages',
  'max_retained_bytes',
] as const;

interface ListenerKeys {
  readonly max_qos: number;
  readonly auto_clientid_prefix: string;
  readonly use_username_as_clientid: boolean;
  readonly mount_point: string;
}

function checkListener(listener: ListenerKeys, cannot: (block: object, key: string, what: string) => void): void {
  if (listener.max_qos < 2) cannot(listener, 'max_qos', 'cannot lower QoS');
  if (listener.auto_clientid_prefix !== 'auto-') cannot(listener, 'auto_clientid_prefix', 'names such clients itself');
  if (listener.mount_point !== '') cannot(listener, 'mount_point', 'passes topics on as they are');
  if (listener.use_username_as_clientid) cannot(listener, 'use_username_as_clientid', 'takes the client id as it is');
}

function checkTopics(
  { topics, validation, quotas }: CheckedRoot,
  cannot: (block: object, key: string, what: string) => void,
): void {
  if (topics.rewrite.length > 0) cannot(topics, 'rewrite', 'passes topics on as they are');
  if (topics.auto_subscribe.length > 0) cannot(topics, 'auto_subscribe', 'has no automatic subscriptions');
  if (topics.exclusive_subscriptions) cannot(topics, 'exclusive_subscriptions', 'has no exclusive subscriptions');
  if (topics.unpack.length > 0) cannot(topics, 'unpack', 'unpacks no batches');
  if (topics.delayed.enable) cannot(topics.delayed, 'enable', 'delays no messages');
  for (const quota of quotas.values()) if (quota.enable) cannot(quota, 'per', 'has no quotas');
  for (const rule of validation.values()) if (rule.enable) cannot(rule, 'topics', 'does not inspect payloads');
}

export function checkEngine(root: CheckedRoot, persists: boolean, sink: Sink): void {
  const { broker, mqtt, persistence, sqlite, auth, preset } = root;
  if (broker.engine !== 'aedes') return;
  if (broker.redis !== null)
    sink.doubt(
      broker,
      'redis',
      'acknowledged means kept by this Redis (appendfsync always), for kept sessions; ' +
        'bridges and clean sessions may miss messages while Redis is unreachable: docs/features/broker-engines.md',
    );
  const cannot = (block: object, key: string, what: string): void =>
    sink.refuse(block, key, `engine = aedes ${what}; engine = native can`);
  if (persists && sqlite !== null && persistence.path === '' && persistence.url === '')
    cannot(sqlite, 'enable', 'keeps nothing on disk, only in the Redis of broker.redis');
  else if (persists)
    cannot(
      persistence,
      ['url', 'path'].find((key) => sink.written(persistence, key)) ?? 'enable',
      'keeps nothing on disk, only in the Redis of broker.redis',
    );
  if (mqtt.max_qos < 2) cannot(mqtt, 'max_qos', 'cannot lower QoS for all clients');
  if (mqtt.queue_qos0) cannot(mqtt, 'queue_qos0', 'keeps no QoS 0 messages for sessions that are offline');
  if (mqtt.keepalive_multiplier !== KEEPALIVE_MULTIPLIER)
    cannot(mqtt, 'keepalive_multiplier', `always waits ${KEEPALIVE_MULTIPLIER} times the Keep Alive`);
  if (sink.written(mqtt, 'max_topic_levels') && (mqtt.max_topic_levels === 0 || mqtt.max_topic_levels > MOST_LEVELS))
    cannot(mqtt, 'max_topic_levels', `has topics of ${MOST_LEVELS} levels at most`);
  if (sink.written(mqtt, 'shared_available') && mqtt.shared_available)
    cannot(mqtt, 'shared_available', 'has no shared subscriptions');
  for (const key of BOUNDS)
    if (sink.written(mqtt, key) && mqtt[key] !== 0)
      cannot(mqtt, key, 'does not limit sessions, subscriptions or retained messages');
  if (mqtt.max_payload_size > 0) cannot(mqtt, 'max_payload_size', 'does not limit the payload size');
  if (mqtt.clientid_prefix !== '') cannot(mqtt, 'clientid_prefix', 'takes every client id');
  for (const { block } of listenerBlocks(root)) checkListener(block, cannot);
  checkTopics(root, cannot);
  if (preset !== null && preset.session.size > 0) cannot(preset, 'session', 'has no preset sessions');
  if (auth.scram_file !== null)
    cannot(auth, 'scram_file', 'does not support MQTT 5.0, which enhanced authentication needs');
}
