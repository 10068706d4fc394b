// One configured table: takes the rows of rules into its queue, from which sender.ts writes them. The queue outlives
// this object, so its rows survive a reload, and with persistence a crash.
import type { Clock } from '../../base/clock.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import type { MetricSpec, Metrics } from '../../base/metrics.ts';
import { receiverParty, TABLE_KIND } from '../../base/receivers.ts';
import type { Engine } from '../../broker/broker.ts';
import type { TableConfig } from '../../config/config.ts';
import { Message, type Origin, type Publication } from '../../mqtt/message.ts';
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import { limitsOf, newEnvelope, type Queue, type QueueDrop } from '../../queue/queue.ts';
import { Ageing } from './ageing.ts';
import { TableSender } from './sender.ts';
import { RowTimes } from './times.ts';
import type { RowWriter, TableNotice } from './writer.ts';

export type TableSettings = Omit<TableConfig, 'source'>;

export interface TableParts {
  readonly broker: Pick<Engine, 'queues' | 'times' | 'tables'>;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  /** A row gets a time from a clock that is not confirmed. */
  readonly unconfirmed: () => void;
}

export const TABLE_METRICS = {
  written: {
    name: TABLE_KIND.deliveredMetric,
    text: 'Rows written to a table',
    type: 'counter',
    unit: 'items',
  },
  dropped: {
    name: TABLE_KIND.droppedMetric,
    text: 'Rows that did not reach a table, by reason',
    type: 'counter',
    unit: 'items',
  },
  failures: {
    name: 'tidegate_table_failures_total',
    text: 'Attempts at which the database of a table was unavailable',
    type: 'counter',
    unit: 'items',
  },
} as const satisfies Record<string, MetricSpec>;

/** Created up front: a rate needs a value before the first drop. */
const USUAL_DROPS: readonly QueueDrop[] = ['evicted', 'dead-letter'];
const WARN_EVERY_MS = 10_000;
/** How long a stop goes on writing rows that the store would keep anyway. */
const STORED_DRAIN_MS = 1000;
/** Longer than any write may take. One that is given up could come again, and not every table can tell. */
const HANDOVER_MS = 120_000;

export class RunningTable {
  readonly settings: TableSettings;
  private readonly parts: TableParts;
  private readonly queue: Queue;
  private readonly sender: TableSender;
  private readonly times: RowTimes;
  private readonly warn: Log;
  private readonly envelope = newEnvelope(1);
  /** Resolves when the tables before it no longer use the queue. */
  private readonly started: Promise<void>;
  /** The table that it replaces, while that finishes its batch. */
  private before: RunningTable | null;
  private isLeaving = false;

  /** Takes rows at once, and begins to write them when `before` has handed over the queue. */
  constructor(settings: TableSettings, writer: RowWriter, before: RunningTable | null, parts: TableParts) {
    const { broker, clock, log, metrics } = parts;
    const labels = { table: settings.name };
    this.settings = settings;
    this.parts = parts;
    this.before = before;
    this.warn = limitLog(log, () => clock.mono(), WARN_EVERY_MS);
    this.queue = broker.queues.open(
      receiverParty(TABLE_KIND, settings.name),
      limitsOf(settings.queue, { withTaken: true }),
    );
    this.times = new RowTimes(broker.times, clock, parts.unconfirmed);
    this.sender = new TableSender(settings, {
      queue: this.queue,
      writer,
      times: this.times,
      ageing: new Ageing(settings.name, settings.keepMs, clock, broker.tables),
      clock,
      written: metrics.cell(TABLE_METRICS.written, labels),
      failures: metrics.cell(TABLE_METRICS.failures, labels),
      notice: (notice) => this.notice(notice),
    });
    this.queue.user = { readable: () => this.sender.readable(), dropped: (reason, n) => this.dropped(reason, n) };
    for (const reason of USUAL_DROPS) metrics.cell(TABLE_METRICS.dropped, { ...labels, reason });
    this.started = this.start();
  }

  /** The output of a rule. Its acknowledgement waits for the store, or for the database if that is sooner. */
  receive(output: Publication): void {
    const { queue, envelope } = this;
    const { topic, qos, origin } = output;
    // Its publisher was told that there is room, and is acknowledged once the row is safe.
    const promised = qos > 0 && output.promised && this.refusal() !== null;
    // A full store must not keep rows from a database that is up: at QoS 0 they pass through memory.
    envelope.qos = queue.accepting || promised ? 1 : 0;
    envelope.label = this.times.labelOf(output);
    const hold = qos > 0 && queue.limits.overflow === 'block' ? output.hold() : null;
    const outcome = queue.append(rowMessage(topic, output.payload(), qos, origin), envelope, hold, promised);
    if (outcome === 'refused') {
      hold?.add();
      hold?.done(QUOTA_EXCEEDED);
    } else if (outcome === 'queued') {
      output.stored ||= qos > 0 && envelope.qos > 0 && queue.durable;
      this.sender.readable();
    }
  }

  get warning(): string | null {
    return this.sender.warning;
  }

  /** While the disk fails, only the database itself can make a row safe. */
  refusal(): 'store-full' | null {
    const { queue } = this;
    return !queue.accepting && (queue.diskFails || queue.limits.overflow === 'block') ? 'store-full' : null;
  }

  /** Writes what it can until the deadline. The rest stays in the store, or is dropped without one. */
  async stop(deadlineMs: number): Promise<void> {
    const { queue, sender } = this;
    const { clock } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    const { user } = queue;
    queue.releasePublishers();
    await sender.drain(queue.durable ? Math.min(deadlineMs, STORED_DRAIN_MS) : deadlineMs);
    await this.leave(Math.max(0, endMs - clock.mono()));
    // It was configured again meanwhile.
    if (queue.user !== user) return;
    if (!queue.durable) queue.purge('stopped');
    queue.user = null;
    queue.resetCarry();
  }

  private async start(): Promise<void> {
    await this.before?.leave(HANDOVER_MS);
    this.before = null;
    if (!this.isLeaving) this.sender.start();
  }

  private async leave(deadlineMs: number): Promise<void> {
    this.isLeaving = true;
    await Promise.all([this.before?.leave(deadlineMs), this.sender.stop(deadlineMs)]);
    await this.started;
  }

  private dropped(reason: QueueDrop, rows: number): void {
    const { name: table } = this.settings;
    this.parts.metrics.cell(TABLE_METRICS.dropped, { table, reason }).value += rows;
    // The queue logs these itself.
    if (reason === 'dead-letter' || reason === 'purged') return;
    this.warn('warn', 'TAB-DROPPED', { table, reason, rows, queued: this.queue.length });
  }

  private notice({ id, fields }: TableNotice): void {
    const level = id === 'TAB-CREATED' || id === 'TAB-COLUMN' ? 'info' : 'warn';
    this.parts.log(level, id, { table: this.settings.name, ...fields });
  }
}

/** A row is a record of what has happened, so it does not expire with its message. */
function rowMessage(topic: string, row: Uint8Array, qos: Message['qos'], origin: Origin): Message {
  return new Message(topic, Buffer.from(row), qos, false, null, 0, origin);
}
