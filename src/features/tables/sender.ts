// Passes what the dispatcher hands it to a table's writer, one batch at a time, which keeps the order. The database's
// error code says whose fault a failure is, so a refused row becomes a dead letter without the dispatcher's probes.
// Those are needed only for a server that rejects a whole batch without saying so (influx.ts).
import { Backoff } from '../../core/base/backoff.ts';
import { type Clock, type Timer, within } from '../../core/base/clock.ts';
import type { Cell } from '../../core/base/metrics.ts';
import { cutText } from '../../core/base/text/cut.ts';
import type { Delivery, FailureHints } from '../../core/queue/delivery.ts';
import type { Entry, Queue } from '../../core/queue/queue.ts';
import { BATCH_BYTES, SinkSender } from '../../core/sink/sender.ts';
import type { Ageing } from './ageing.ts';
import { SERVER_LIMITS } from './database.ts';
import type { TableNotice } from './notices.ts';
import type { RowTimes } from './times.ts';
import type { RowBatch, RowWriter, WriteOutcome } from './writer.ts';

const BATCH_ROWS = 1000;
/** After a batch that was written within this time, one of twice the size would be in time too. */
const QUICK_MS = 0.4 * SERVER_LIMITS.answerMs;
const REASON_CHARACTERS = 300;
/** Between the attempts to reach a database for which no row waits. */
const RETRY = { firstMs: 500, maxMs: 30_000 } as const;
/** Old rows are looked for whenever this part of `keep` has passed. */
const AGEING = { part: 0.01, leastMs: 1000, maxMs: 3_600_000 } as const;
/**
 * Without `commit_interval`. Each commit wears the disk of an SQLite file, so its rows wait for `longestMs`, unless the
 * store would have to write one of them before that. Such a batch is to be written `marginMs` before the store's time.
 * If that leaves less than `leastMs` to gather rows, the store's commit is the cheaper one.
 */
const INTERVAL = { plainMs: 100, longestMs: 800, marginMs: 20, leastMs: 50 } as const;

export interface TableSenderSettings {
  readonly commitIntervalMs: number | null;
  /** null for an SQLite file. */
  readonly server: string | null;
  readonly keepMs: number;
}

export interface TableSenderParts {
  readonly queue: Queue;
  readonly writer: RowWriter;
  /** As in Journal. */
  readonly ackDelayMs: number;
  readonly times: RowTimes;
  readonly ageing: Ageing;
  /** As in TrimOrder. */
  readonly filled: () => readonly string[];
  readonly clock: Clock;
  readonly written: Cell;
  readonly failures: Cell;
  readonly skipped: Cell;
  readonly notice: (notice: TableNotice) => void;
}

export class TableSender extends SinkSender {
  /** See WriteOutcome. */
  warning: string | null = null;
  /** Why the database could not be used at the last attempt. */
  private failure: string | null = null;
  private readonly settings: TableSenderSettings;
  private readonly parts: TableSenderParts;
  private readonly backoff = new Backoff(RETRY);
  /** The batch that is being filled or written. */
  private batch: Delivery[] = [];
  private batchBytes = 0;
  /** Lowered by failures: with a slow trigger, a whole batch would never be written within the time limit. */
  private maxRows: number;
  private readonly fullRows: number;
  /** The call of the writer that is under way. */
  private call: Promise<void> | null = null;
  /** Whether it times its commits by those of the store: see INTERVAL. */
  private readonly followsStore: boolean;
  /** How long a batch usually takes. */
  private writeMs = 0;
  private needsTrim = false;
  /** It is time to look for rows that are older than `keep`. */
  private hasAged = false;
  private ageing: Timer | null = null;
  private retrying: Timer | null = null;
  /** The store has all entries up to this sequence; null while we wait for its commit. */
  private committed: number | null = -1;

  constructor(settings: TableSenderSettings, parts: TableSenderParts) {
    const size = parts.writer.batchRows ?? BATCH_ROWS;
    super(parts.queue, parts.clock, { size, intervalMs: settings.commitIntervalMs ?? INTERVAL.plainMs });
    this.followsStore = settings.commitIntervalMs === null && settings.server === null && parts.ackDelayMs > 0;
    this.fullRows = size;
    this.maxRows = size;
    this.settings = settings;
    this.parts = parts;
  }

  /** Connects at once, so that a mistake in the settings shows before the first row. */
  override start(): void {
    this.parts.ageing.start();
    if (this.settings.keepMs > 0) this.age();
    this.write();
    super.start();
  }

  protected async finish(deadlineMs: number): Promise<void> {
    const { clock, queue, writer } = this.parts;
    this.retrying?.cancel();
    this.ageing?.cancel();
    if (this.call !== null && this.batch.length > 0) await within(clock, deadlineMs, this.call);
    if (!this.dispatcherHasLeft) queue.online = false;
    this.dispatcher.stop();
    await writer.close();
  }

  readable(): void {
    if (this.isDue) this.dispatcher.pump();
    else this.awaitInterval();
  }

  /** A row has been queued, which the store will write in `delayMs` unless the table has it by then. */
  queued(delayMs: number): void {
    if (!this.followsStore) return;
    const spareMs = Math.min(delayMs, this.parts.ackDelayMs) - 2 * this.writeMs - INTERVAL.marginMs;
    if (spareMs >= INTERVAL.leastMs) this.sendWithin(spareMs);
  }

  // ---- from the dispatcher

  /** While rows wait, the dispatcher reports the failure, and keeps quiet about a short one. */
  get problem(): string | null {
    return this.parts.queue.depth === 0 ? this.failure : null;
  }

  accepts(entry: Entry, together: number): boolean {
    if (this.call !== null || this.state === 'finishing' || this.awaitsCommit(entry)) return false;
    const { batch, batchBytes } = this;
    if (batch.length === 0) return together === 1 || this.isDue;
    return batch.length < Math.min(together, this.maxRows) && batchBytes + entry.message.payloadBytes <= BATCH_BYTES;
  }

  send(delivery: Delivery): boolean {
    this.batch.push(delivery);
    this.batchBytes += delivery.entry.message.payloadBytes;
    return true;
  }

  cancel(): void {
    // The call under way has the same list, and must not report on it.
    this.batch.length = 0;
    this.batchBytes = 0;
  }

  pumped(): void {
    if (this.call !== null || this.state === 'finishing') return;
    const { queue } = this.parts;
    if (queue.length === 0) this.isOverdue = false;
    else this.awaitInterval();
    if (this.batch.length > 0) this.write();
    else if (this.trims) this.trim();
    else if (queue.length === 0 || !this.dispatcher.ready) this.onIdle?.();
  }

  // ---- when to write

  /** Rows may wait long only where that costs neither room in the queue, nor the time of their publishers. */
  protected override get intervalMs(): number {
    const { queue } = this.parts;
    const mayWait = this.followsStore && queue.accepting && !queue.diskFails && queue.roomBytes >= 2 * BATCH_BYTES;
    return mayWait ? INTERVAL.longestMs : super.intervalMs;
  }

  private get trims(): boolean {
    return this.state === 'running' && (this.needsTrim || (this.hasAged && this.failure === null));
  }

  private age(): void {
    this.hasAged = true;
    const delayMs = Math.min(AGEING.maxMs, Math.max(AGEING.leastMs, AGEING.part * this.settings.keepMs));
    this.ageing = this.parts.clock.after(delayMs, () => {
      this.age();
      this.dispatcher.pump();
    });
  }

  /**
   * Whether a row of QoS 2 has to wait until the store has it, and if so, starts the commit. After a crash before that,
   * its publisher would send it again, and it would get a second job id. If the disk fails, the wait ends anyway.
   */
  private awaitsCommit(entry: Entry): boolean {
    const { queue } = this.parts;
    if (entry.message.qos < 2 || queue.isCommitted(entry)) return false;
    if (this.committed !== null && entry.sequence > this.committed) {
      const sequence = queue.lastSequence(entry.priority);
      this.committed = null;
      const stored = (): void => {
        this.committed = sequence;
        this.dispatcher.pump();
      };
      queue.whenStored(stored, true, true);
    }
    return this.committed === null;
  }

  // ---- calls of the writer

  private write(): void {
    const { batch } = this;
    const { clock, writer } = this.parts;
    const beganMs = clock.mono();
    this.retrying?.cancel();
    this.call = writer.write(this.rowsOf(batch)).then((outcome) => {
      const tookMs = clock.mono() - beganMs;
      this.resize(batch.length, outcome, tookMs);
      if (batch.length > 0 && outcome.problem === null) this.writeMs += (tookMs - this.writeMs) / 8;
      this.batch = [];
      this.batchBytes = 0;
      this.noteAges(outcome);
      if (this.dispatcherHasLeft) return;
      this.report(batch, outcome);
      this.needsTrim = outcome.needsTrim;
      // Deleting takes turns with writing, or a flood would keep it from ever happening.
      if (this.trims) this.trim();
      else this.ended(outcome);
    });
  }

  private resize(rows: number, { problem }: WriteOutcome, tookMs: number): void {
    if (problem !== null && rows > 1) this.maxRows = Math.ceil(rows / 4);
    else if (problem === null && rows >= this.maxRows && tookMs < QUICK_MS)
      this.maxRows = Math.min(this.fullRows, 2 * rows);
  }

  private trim(): void {
    const { ageing, writer, filled } = this.parts;
    if (this.hasAged) ageing.advance();
    const limit = this.hasAged ? ageing.limit() : null;
    this.hasAged = false;
    this.call = writer.trim({ limit, filled: filled() }).then((outcome) => {
      if (this.state === 'running') this.noteAges(outcome);
      for (const notice of outcome.notices) if (this.state === 'running') this.parts.notice(notice);
      this.ended(outcome);
    });
  }

  private noteAges({ mark, written = [] }: WriteOutcome): void {
    if (mark !== undefined) this.parts.ageing.mark(mark);
    this.parts.ageing.wrote(written);
  }

  private ended({ needsTrim }: WriteOutcome): void {
    this.call = null;
    this.needsTrim = needsTrim;
    this.dispatcher.pump();
  }

  /** The queue may belong to a successor by now. */
  private get dispatcherHasLeft(): boolean {
    return this.parts.queue.consumer !== this.dispatcher;
  }

  private rowsOf(batch: readonly Delivery[]): RowBatch {
    const { queue, times, clock } = this.parts;
    return {
      rows: batch.map(({ entry: { message } }) => {
        const { buffer, byteOffset } = message.buffer;
        return Buffer.from(buffer, byteOffset + message.payloadStart, message.payloadBytes).toString();
      }),
      ...times.read(batch.map(({ entry }) => entry.label)),
      nowMs: clock.now(),
      mayWait: this.state !== 'draining' && queue.roomBytes > queue.depthBytes,
    };
  }

  private report(batch: readonly Delivery[], outcome: WriteOutcome): void {
    const { settled, problem, warning, rejection, askedMs = 0 } = outcome;
    const { dispatcher } = this;
    const { queue, failures, notice } = this.parts;
    for (const one of outcome.notices) notice(one);
    if (rejection !== undefined) {
      this.rejected(batch, cutText(problem ?? '', REASON_CHARACTERS), rejection);
      return;
    }
    this.settle(batch.slice(0, settled), outcome);
    if (warning !== null && this.warning === null) notice({ id: 'TAB-READERS', fields: { warning } });
    this.warning = warning;
    const rest = batch.slice(settled);
    const hadFailed = this.failure !== null;
    this.failure = problem && cutText(problem, REASON_CHARACTERS);
    queue.online = problem === null;
    if (this.failure === null) {
      dispatcher.lost(rest);
      if (warning === null) this.backoff.reset();
      // A refused row has not closed the breaker, although it shows that the database is back.
      if (hadFailed) dispatcher.retryNow(false);
      if (warning !== null) this.retryWhileEmpty();
      return;
    }
    failures.value++;
    this.isOverdue = true;
    if (rest.length > 0) dispatcher.unavailable(rest, this.failure, askedMs);
    this.retryWhileEmpty(askedMs);
  }

  private settle(deliveries: readonly Delivery[], outcome: WriteOutcome): void {
    const { queue, written, skipped } = this.parts;
    for (const [i, delivery] of deliveries.entries()) {
      const reason = outcome.refused.get(i);
      if (reason !== undefined) {
        queue.deadLetter(delivery.entry, cutText(reason, REASON_CHARACTERS));
        continue;
      }
      // The server has not seen a skipped row, so that must not pass for a witness.
      const isWritten = outcome.skipped?.has(i) !== true;
      (isWritten ? written : skipped).value++;
      this.dispatcher.delivered(delivery, isWritten);
    }
  }

  private rejected(batch: readonly Delivery[], reason: string, hints: FailureHints): void {
    this.failure = null;
    this.isOverdue = true;
    this.parts.queue.online = true;
    if (batch.length === 1) this.dispatcher.failed(batch[0], 'rejected', reason, hints);
    else if (batch.length > 1) this.dispatcher.batchFailed(batch, 'rejected', reason);
  }

  /** The dispatcher probes only with rows. Without any, the status would never learn that the database is back. */
  private retryWhileEmpty(askedMs = 0): void {
    if (this.state !== 'running') return;
    this.retrying = this.parts.clock.after(Math.max(askedMs, this.backoff.next()), () => {
      if (this.call === null && this.parts.queue.depth === 0) this.write();
      else this.retryWhileEmpty();
    });
  }
}
