// The books of the whole gateway: for each receiver, offered = delivered + queued + dropped. Read from the metrics and
// the queues, so that Prometheus, REST and the console agree.

import { isForwarder } from '../../../core/base/drops.ts';
import type { Labels } from '../../../core/base/metrics.ts';
import { RECEIVER_KINDS, type ReceiverKind, receiverKindOf, receiverParty } from '../../../core/base/receivers.ts';
import type { ConsoleOptions } from '../admin.ts';

type Column = 'offered' | 'delivered' | 'queued' | 'dropped';
export type ReceiverBookJson = { receiver: string } & Record<Column, number>;
export type BooksJson = Record<'received' | 'kept' | Exclude<Column, 'offered'>, number> & {
  receivers: readonly ReceiverBookJson[];
};

/** Whether a series counts what a bridge takes in rather than what it is offered. */
function isInbound({ type, rule = '' }: Labels): boolean {
  return ['sub', 'pull', 'rep'].includes(type) || rule.startsWith('subscription');
}

function bridgeOf(labels: Labels): string | null {
  return isInbound(labels) ? null : `${labels.type === 'mqtt' ? 'mqtt' : 'nng'}:${labels.bridge}`;
}

const clients = (): string => 'clients';
const rule = (labels: Labels): string => `rule:${labels.rule}`;

/** The metrics of each column, and whose row a series belongs to. */
type Entries = Readonly<Record<string, readonly [(labels: Labels) => string | null, ...Column[]]>>;

function entriesOf(kind: ReceiverKind): Entries {
  // The webhook without a name shares its metrics with the named ones, and has no label.
  const whose = (labels: Labels): string => (kind.word in labels ? receiverParty(kind, labels[kind.word]) : kind.word);
  return {
    [kind.deliveredMetric]: [whose, 'offered', 'delivered'],
    [kind.droppedMetric]: [whose, 'offered', 'dropped'],
  };
}

const ENTRIES: Entries = {
  tidegate_session_offered_total: [clients, 'offered'],
  tidegate_session_delivered_total: [clients, 'delivered'],
  tidegate_session_waiting: [clients, 'queued'],
  tidegate_session_dropped_total: [clients, 'dropped'],
  tidegate_bridge_matched_total: [bridgeOf, 'offered'],
  tidegate_bridge_forwarded_total: [bridgeOf, 'delivered'],
  tidegate_bridge_open_requests: [bridgeOf, 'queued'],
  tidegate_bridge_dropped_total: [bridgeOf, 'dropped'],
  ...Object.fromEntries(RECEIVER_KINDS.flatMap((kind) => Object.entries(entriesOf(kind)))),
  tidegate_rule_matched_total: [rule, 'offered'],
  tidegate_rule_alarms_total: [rule, 'offered'],
  tidegate_rule_windows_total: [rule, 'offered'],
  tidegate_rule_samples_total: [rule, 'offered'],
  tidegate_rule_readings_total: [rule, 'delivered'],
  tidegate_rule_passed_total: [rule, 'delivered'],
  tidegate_rule_held_messages: [rule, 'queued'],
  tidegate_rule_dropped_total: [rule, 'dropped'],
};

/** The aedes engine keeps no books of its sessions, whose queues are inside aedes. */
const AEDES_ENTRIES: Entries = {
  ...ENTRIES,
  tidegate_publish_sent_total: [clients, 'offered', 'delivered'],
  tidegate_publish_dropped_total: [clients, 'offered', 'dropped'],
};

const HEARD: readonly Column[] = ['delivered'];

/** Whether a series counts messages that came into the gateway. */
function isIntake(name: string, labels: Labels): boolean {
  if (name === 'tidegate_bridge_matched_total') return isInbound(labels);
  return INTAKE.includes(name);
}
const INTAKE = ['tidegate_publish_received_total', 'tidegate_api_received_total', 'tidegate_bridge_unmatched_total'];

/** Drops that are not among the matched messages: a bridge's own echo, and a rule's second output. */
function isUnmatchedDrop(name: string, { reason }: Labels): boolean {
  return reason === (name === 'tidegate_bridge_dropped_total' ? 'loop' : 'no-webhook');
}

export function booksOf({ metrics, broker }: Pick<ConsoleOptions, 'metrics' | 'broker'>): BooksJson {
  const entries = metrics.value('tidegate_session_waiting') === undefined ? AEDES_ENTRIES : ENTRIES;
  const rows = new Map<string, ReceiverBookJson>();
  const rowOf = (receiver: string) => {
    const row = rows.get(receiver) ?? { receiver, offered: 0, delivered: 0, queued: 0, dropped: 0 };
    rows.set(receiver, row);
    return row;
  };
  let received = 0;
  let deliveredByRemoved = 0;
  for (const { spec, series, retired } of metrics.all()) {
    const [whose, ...columns] = entries[spec.name] ?? [() => null];
    for (const one of series.values()) {
      if (isIntake(spec.name, one.labels)) received += one.read();
      const receiver = whose(one.labels);
      if (receiver === null) continue;
      // A reading that a rule with silent_for has heard is where it was meant to go.
      for (const column of one.labels.reason === 'heard' ? HEARD : columns) rowOf(receiver)[column] += one.read();
      if (isUnmatchedDrop(spec.name, one.labels)) rowOf(receiver).offered += one.read();
    }
    for (const { labels, value } of retired.values()) {
      if (isIntake(spec.name, labels)) received += value;
      if (whose(labels) !== null && columns.includes('delivered')) deliveredByRemoved += value;
    }
  }
  for (const { party, length, taken, carry, user } of broker.queues?.all() ?? []) {
    if (!isForwarder(party)) continue;
    const row = rowOf(party);
    const queued = length + taken - (user?.countedEarly ?? 0);
    // An add-on counts only outcomes.
    row.offered += receiverKindOf(party) === undefined ? carry.offered : queued + carry.dropped;
    row.queued += queued;
    row.dropped += carry.dropped;
  }
  const receivers = [...rows.values()].sort((a, b) => (a.receiver < b.receiver ? -1 : 1));
  // What a rule passes on is offered to other receivers, and counted there.
  const ends = receivers.filter(({ receiver }) => !receiver.startsWith('rule:'));
  const sum = (column: Column): number => ends.reduce((total, row) => total + row[column], 0);
  const delivered = sum('delivered') + deliveredByRemoved;
  const { lost: dropped, keptCount: kept } = metrics.drops;
  return { received, delivered, queued: sum('queued'), dropped, kept, receivers };
}

/** The payload bytes of the messages that bridges have taken in and passed on, including removed bridges. */
export function bridgeBytes({ metrics }: Pick<ConsoleOptions, 'metrics'>): { received: number; sent: number } {
  const bytes = { received: 0, sent: 0 };
  for (const { spec, series, retired } of metrics.all()) {
    if (spec.name !== 'tidegate_bridge_forwarded_bytes_total') continue;
    for (const one of series.values()) bytes[isInbound(one.labels) ? 'received' : 'sent'] += one.read();
    for (const { labels, value } of retired.values()) bytes[isInbound(labels) ? 'received' : 'sent'] += value;
  }
  return bytes;
}
