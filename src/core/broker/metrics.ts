// Exposes the counters of session/, router/ and delivery/ as metrics. Declared once by broker/base.ts; read on demand.

import { DROP_REASONS, type DropCause } from '../base/drops.ts';
import { KINDS } from '../base/flow/ledger.ts';
import type { Labels, Metrics } from '../base/metrics.ts';
import type { Core } from './session/session.ts';
import { subscriptionTotal } from './session/subscribe/subscriptions.ts';

type Declare = (
  name: string,
  text: string,
  unit: 'messages' | 'bytes' | 'connections' | 'sessions' | 'items',
  read: () => number,
  labels?: Labels,
) => void;
type SessionCounts = () => { total: number; connected: number };

export function declareBrokerMetrics(metrics: Metrics, core: Core, sessions: SessionCounts): void {
  const counter: Declare = (name, text, unit, read, labels) =>
    metrics.read({ name: `tidegate_${name}_total`, text, type: 'counter', unit }, read, labels);
  const gauge: Declare = (name, text, unit, read, labels) =>
    metrics.read({ name: `tidegate_${name}`, text, type: 'gauge', unit }, read, labels);
  declareTraffic(counter, core);
  declareRefusals(counter, core);
  declareLoad(counter, gauge, core);
  declareTopicPolicies(counter, gauge, core);
  declareHoldings(gauge, core, sessions);
}

/** The books of all sessions, which only the native engine keeps. */
export function declareSessionBooks(metrics: Metrics, { delivery: { books } }: Core): void {
  for (const [column, text] of [
    ['offered', 'Messages offered to sessions: delivered + waiting + dropped'],
    ['delivered', 'Messages delivered to sessions, without resends'],
    ['dropped', 'Messages dropped by sessions, including what ended sessions had queued'],
  ] as const)
    metrics.read(
      { name: `tidegate_session_${column}_total`, text, type: 'counter', unit: 'messages' },
      () => books[column],
    );
  const text = 'Messages that sessions have neither delivered nor dropped yet';
  metrics.read({ name: 'tidegate_session_waiting', text, type: 'gauge', unit: 'messages' }, () => books.waiting);
}

function declareTraffic(counter: Declare, { stats, delivery }: Core): void {
  counter('publish_received', 'Messages published by clients', 'messages', () => stats.received);
  counter('api_received', 'Messages published through REST or the library', 'messages', () => stats.receivedApi);
  counter('publish_received_bytes', 'Bytes of PUBLISH packets received', 'bytes', () => stats.receivedBytes);
  counter('publish_sent', 'Messages sent to clients', 'messages', () => delivery.sent);
  counter('publish_sent_bytes', 'Bytes of PUBLISH packets sent', 'bytes', () => delivery.sentBytes);
  counter('received_bytes', 'Bytes read from MQTT connections', 'bytes', () => stats.bytesIn);
  counter('connections', 'Clients accepted', 'connections', () => stats.connects);
  counter('connections_refused', 'Connections refused before they became clients', 'connections', () => stats.refused);
  counter('disconnects', 'Clients that disconnected', 'connections', () => stats.disconnects);
  counter(
    'takeovers',
    'Connections closed because another one had the same client id',
    'connections',
    () => stats.takeovers,
  );
  counter('protocol_errors', 'Connections closed for a protocol error', 'connections', () => stats.protocolErrors);
  counter('sessions_expired', 'Sessions that expired', 'sessions', () => stats.expiredSessions);
  counter(
    'qos2_duplicates',
    'QoS 2 publishes received again and not delivered again',
    'messages',
    () => stats.duplicatesQos2,
  );
  counter(
    'publish_oversized',
    'Publishes acknowledged without effect: their payload is larger than mqtt.max_payload_size',
    'messages',
    () => stats.tooLargePublish,
  );
}

function declareRefusals(counter: Declare, core: Core): void {
  const { stats, delivery } = core;
  const DENIED = 'Requests denied by access control';
  counter('denied', DENIED, 'messages', () => stats.deniedPublish, { action: 'publish' });
  counter('denied', DENIED, 'messages', () => stats.deniedSubscribe, { action: 'subscribe' });
  counter('denied', DENIED, 'messages', () => stats.deniedWill, { action: 'will' });
  const DROPPED = 'Messages not delivered to one receiver, by reason';
  const reasons: [string, () => number][] = [
    ['queue_full', () => delivery.droppedQueueFull],
    ['slow_reader', () => delivery.droppedSlow],
    ['offline', () => delivery.droppedOffline],
    ['too_large', () => delivery.droppedTooLarge],
    ['expired', () => delivery.droppedExpired],
    ['forbidden', () => delivery.droppedForbidden],
    ['hook', () => delivery.droppedByHook],
    ['store_full', () => delivery.refusedStore],
  ];
  for (const [reason, read] of reasons) counter('publish_dropped', DROPPED, 'messages', read, { reason });
  const ALL = 'Messages dropped anywhere in the gateway, by reason';
  for (const reason of Object.keys(DROP_REASONS) as DropCause[])
    counter('dropped', ALL, 'messages', () => core.drops.count(reason), { reason });
  const LIMITED = 'Client requests refused because a limit was reached, by limit';
  for (const limit of [
    'sessions',
    'subscriptions',
    'retained',
    'store',
    'memory',
    'matching',
    'exclusive',
    'delayed',
    'quota',
  ] as const)
    counter('limited', LIMITED, 'items', () => core.caps.counts[limit], { limit });
}

function declareLoad(counter: Declare, gauge: Declare, core: Core): void {
  const COUNTED = 'Memory held for clients and peers, by kind';
  for (const kind of KINDS) gauge('memory_counted_bytes', COUNTED, 'bytes', () => core.ledger.of(kind), { kind });
  counter(
    'loop_held',
    'Times the input of one client held the event loop for more than 50 ms',
    'items',
    () => core.stats.held,
  );
  counter(
    'work_put_off',
    'Times a client used up its share of the event loop and was postponed',
    'items',
    () => core.pace.deferredCount,
  );
}

function declareTopicPolicies(counter: Declare, gauge: Declare, core: Core): void {
  const { stats } = core;
  const REWRITTEN = 'Topics and filters that a rewrite rule has changed';
  counter('topics_rewritten', REWRITTEN, 'items', () => stats.rewrittenPublish, { action: 'publish' });
  counter('topics_rewritten', REWRITTEN, 'items', () => stats.rewrittenSubscribe, { action: 'subscribe' });
  counter(
    'publish_misplaced',
    'Publishes discarded because the resulting topic was invalid',
    'messages',
    () => stats.misplacedPublish,
  );
  const DELAYED = 'Delayed messages, by outcome';
  for (const outcome of ['accepted', 'refused', 'published', 'denied', 'expired', 'removed'] as const)
    counter('delayed', DELAYED, 'messages', () => core.delayed.counts[outcome], { outcome });
  gauge('delayed_messages', 'Pending delayed messages', 'messages', () => core.delayed.count);
  gauge('delayed_bytes', 'Bytes of pending delayed messages', 'bytes', () => core.delayed.bytes);
  gauge('exclusive_subscriptions', 'Exclusive subscriptions', 'items', () => core.exclusives.count);
}

function declareHoldings(gauge: Declare, core: Core, sessions: SessionCounts): void {
  const { delivery } = core;
  gauge('clients_connected', 'Clients connected now', 'connections', () => sessions().connected);
  gauge('sessions', 'Sessions, connected or not', 'sessions', () => sessions().total);
  gauge('subscriptions', 'Subscriptions, shared ones included', 'items', () => subscriptionTotal(core));
  gauge('topics', 'Distinct subscribed topic filters', 'items', () => core.router.filterCount);
  gauge('retained_messages', 'Retained messages', 'messages', () => core.router.retainedCount);
  gauge('retained_bytes', 'Memory of retained messages', 'bytes', () => core.router.retainedBytes);
  gauge('queued_messages', 'Messages queued or in flight for sessions', 'messages', () => delivery.queuedMessages);
  gauge('queued_bytes', 'Memory of messages queued or in flight', 'bytes', () => delivery.queuedBytes);
}
