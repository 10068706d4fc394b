// Bridge metric declarations and per-rule counters. Called by the workers. Names, texts and types appear in /metrics,
// REST and the console.
import type { Cell, MetricSpec, Metrics } from '../base/metrics.ts';
import type { BridgeType, RuleView } from './bridge.ts';

export const BRIDGE_METRICS = {
  matched: {
    name: 'tidegate_bridge_matched_total',
    text: 'Messages that matched a rule',
    type: 'counter',
    unit: 'messages',
  },
  forwarded: {
    name: 'tidegate_bridge_forwarded_total',
    text: 'Messages forwarded by a rule',
    type: 'counter',
    unit: 'messages',
  },
  bytes: {
    name: 'tidegate_bridge_forwarded_bytes_total',
    text: 'Payload bytes forwarded by a rule',
    type: 'counter',
    unit: 'bytes',
  },
  dropped: {
    name: 'tidegate_bridge_dropped_total',
    text: 'Messages that matched a rule but were not forwarded, by reason',
    type: 'counter',
    unit: 'messages',
  },
  unmatched: {
    name: 'tidegate_bridge_unmatched_total',
    text: 'Incoming messages that matched no rule',
    type: 'counter',
    unit: 'messages',
  },
  refused: {
    name: 'tidegate_bridge_peers_refused_total',
    text: 'SP peers disconnected for invalid input, by reason',
    type: 'counter',
    unit: 'connections',
  },
  queueDropped: {
    name: 'tidegate_bridge_queue_dropped_total',
    text: 'Messages dropped from the queues of slow SP peers',
    type: 'counter',
    unit: 'messages',
  },
  peers: {
    name: 'tidegate_bridge_peers',
    text: 'SP peers connected and not silent',
    type: 'gauge',
    unit: 'connections',
  },
  disconnects: {
    name: 'tidegate_bridge_peer_disconnects_total',
    text: 'SP peers that have gone, such as a process that ended or crashed',
    type: 'counter',
    unit: 'connections',
  },
  queued: {
    name: 'tidegate_bridge_queued_bytes',
    text: 'Bytes queued for SP peers or the remote broker',
    type: 'gauge',
    unit: 'bytes',
  },
  queuedMessages: {
    name: 'tidegate_bridge_queued_messages',
    text: 'Messages waiting for the remote broker or its acknowledgement',
    type: 'gauge',
    unit: 'messages',
  },
  openRequests: {
    name: 'tidegate_bridge_open_requests',
    text: 'MQTT requests that wait for the reply of an SP peer',
    type: 'gauge',
    unit: 'messages',
  },
  replies: {
    name: 'tidegate_bridge_worker_replies_total',
    text: 'Replies of workers that were no result, by kind: empty, later or failed',
    type: 'counter',
    unit: 'messages',
  },
  connected: {
    name: 'tidegate_bridge_connected',
    text: 'Whether the bridge is connected to the remote broker (1) or not (0)',
    type: 'gauge',
    unit: 'none',
  },
  loops: {
    name: 'tidegate_bridge_loops_suspected_total',
    text: 'Messages that were forwarded so often within a second that a loop is suspected',
    type: 'counter',
    unit: 'messages',
  },
  connects: {
    name: 'tidegate_bridge_connects_total',
    text: 'Connections that the remote broker has accepted',
    type: 'counter',
    unit: 'connections',
  },
  stalled: {
    name: 'tidegate_bridge_stalled',
    text: 'Whether the remote broker has stopped taking the messages of the bridge (1) or not (0)',
    type: 'gauge',
    unit: 'none',
  },
  wireSent: {
    name: 'tidegate_bridge_wire_sent_bytes_total',
    text: 'Bytes sent to the remote broker, with the overhead of MQTT, WebSocket and TLS',
    type: 'counter',
    unit: 'bytes',
  },
  wireReceived: {
    name: 'tidegate_bridge_wire_received_bytes_total',
    text: 'Bytes received from the remote broker, with the overhead of MQTT, WebSocket and TLS',
    type: 'counter',
    unit: 'bytes',
  },
} as const satisfies Record<string, MetricSpec>;

/** Why a rule did not forward a message. */
export type DropReason =
  | 'loop'
  | 'rate'
  | 'no-peer'
  | 'overflow'
  | 'conflated'
  | 'stopped'
  | 'purged'
  | 'dead-letter'
  | 'denied'
  | 'invalid-topic'
  | 'refused'
  | 'empty-payload'
  | 'payload-form'
  | 'missing-field'
  | 'no-response-topic'
  | 'timeout'
  | 'away'
  | 'slow'
  | 'queue-full'
  | 'store-full'
  | 'expired'
  | 'too-large'
  | 'excluded'
  | 'refused-by-remote';

/** Drop reasons per kind of rule. Their series are created up front, at 0. */
export const DROPS = {
  /** MQTT to NNG. */
  out: ['loop', 'rate', 'no-peer', 'overflow', 'conflated', 'store-full', 'stopped', 'expired', 'refused'],
  /** NNG to MQTT. */
  in: ['rate', 'denied', 'invalid-topic', 'refused', 'empty-payload', 'payload-form', 'missing-field'],
  /** Requests to a local process. */
  ask: ['no-response-topic', 'timeout', 'stopped', 'queue-full', 'denied', 'invalid-topic', 'refused'],
  /** Requests from a local process. */
  answer: ['no-peer', 'queue-full', 'refused'],
  /** To a remote broker. */
  forward: [
    ...(['loop', 'invalid-topic', 'missing-field', 'slow', 'away', 'queue-full', 'store-full', 'expired'] as const),
    ...(['too-large', 'excluded', 'conflated', 'refused-by-remote', 'stopped'] as const),
  ],
  /** From a remote broker. */
  fetch: ['loop', 'denied', 'refused', 'invalid-topic', 'missing-field', 'too-large'],
} as const satisfies Record<string, readonly DropReason[]>;

/** Counters of one rule. A new rule at the same index of the same bridge continues the counts. */
export class RuleCounters {
  readonly matched: Cell;
  readonly forwarded: Cell;
  readonly bytes: Cell;
  private readonly metrics: Metrics;
  private readonly labels: { readonly bridge: string; readonly type: BridgeType; readonly rule: string };
  private readonly drops = new Map<DropReason, Cell>();

  /**
   * @param rule index in the configuration, or a label for traffic outside any rule
   * @param reasons its possible drop reasons, a row of DROPS
   */
  constructor(metrics: Metrics, bridge: string, type: BridgeType, rule: string, reasons: readonly DropReason[]) {
    this.metrics = metrics;
    this.labels = { bridge, type, rule };
    this.matched = metrics.cell(BRIDGE_METRICS.matched, this.labels);
    this.forwarded = metrics.cell(BRIDGE_METRICS.forwarded, this.labels);
    this.bytes = metrics.cell(BRIDGE_METRICS.bytes, this.labels);
    for (const reason of reasons) this.cellOf(reason);
  }

  drop(reason: DropReason, count = 1): void {
    const cell = this.drops.get(reason) ?? this.cellOf(reason);
    cell.value += count;
  }

  view(index: number): RuleView {
    const dropped: Record<string, number> = {};
    for (const [reason, cell] of this.drops) if (cell.value > 0) dropped[reason] = cell.value;
    return { index, matched: this.matched.value, forwarded: this.forwarded.value, bytes: this.bytes.value, dropped };
  }

  private cellOf(reason: DropReason): Cell {
    const cell = this.metrics.cell(BRIDGE_METRICS.dropped, { ...this.labels, reason });
    this.drops.set(reason, cell);
    return cell;
  }
}
