// The journal's writer for PostgreSQL: speaks store/journal/protocol.ts like the SQLite thread, but runs in the main
// thread, since the server does the work. Invariants:
//   1. Batches and reads are carried out one at a time, in order.
//   2. A batch is one statement, conditional on the tenure and on the number of the batch before it.
//   3. No answer is not a failure: a batch in doubt is sent again, unchanged, until it commits cleanly or the tenure
//      ends. Its holds wait meanwhile.

import { sleep } from '../../core/base/clock.ts';
import { errorText, GatewayError } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import { Mutex } from '../../core/base/mutex.ts';
import { DurableJournal } from '../../core/store/journal/journal.ts';
import type { JournalOptions } from '../../core/store/journal/options.ts';
import { REOPEN_PART, type Space, type ToWriter } from '../../core/store/journal/protocol.ts';
import { readBatch } from '../../core/store/journal/write-batch.ts';
import type { StoreWriter, ThreadUser, WriterLink } from '../../core/store/journal/writer.ts';
import type { StoreContents } from '../../core/store/sqlite/opening.ts';
import { BatchChanges, type Extent } from './changes.ts';
import { PostgresConnection, PostgresError, type PostgresOptions } from './connection.ts';
import { READ_MS, readContents, readHeads, readPage } from './contents.ts';
import { HeadCache } from './head-cache.ts';
import type { Tenure } from './lease.ts';

export interface PostgresWriterOptions {
  readonly connection: PostgresOptions;
  readonly tenure: Tenure;
  /** A statement without an answer after this time is in doubt; the limit doubles with each such attempt. */
  readonly limitMs: number;
  /** The database has refused a batch because the tenure is over. */
  readonly deposed: () => void;
}

const APPLY = `SELECT tidegate.apply(${Array.from({ length: 30 }, (_, i) => `$${i + 1}`).join()}) AS used`;
const RETRY_MS = 100;
/** A larger frame is not kept for reuse. */
const KEPT_BYTES = 1024 * 1024;

/** `path` of the options only names the store in the log. */
export class PostgresJournal extends DurableJournal {
  readonly shared = true;
  readonly writer: PostgresWriter;

  constructor(options: JournalOptions, postgres: PostgresWriterOptions) {
    const writer = new PostgresWriter(postgres, options.maxSize);
    super({ ...options, remote: true }, (complain, user) => writer.serve(complain, user));
    this.writer = writer;
  }
}

export class PostgresWriter implements StoreWriter, WriterLink {
  link: WriterLink | null = null;
  readonly db: PostgresConnection;
  private readonly options: PostgresWriterOptions;
  private readonly maxSize: number;
  private complain: Log = () => {};
  private user: Pick<ThreadUser, 'message'> = { message: () => {} };
  /** failed: batches are refused until the journal has put its events in order again. ended: for good. */
  private state: 'running' | 'failed' | 'ended' = 'running';
  private readonly requests = new Mutex();
  private extents = new Map<number, Extent>();
  private readonly cache = new HeadCache();
  private lastBody = 0;
  private usedBytes = 0;
  private writtenBytes = 0;
  private full = false;
  private spare: ArrayBuffer | null = null;

  constructor(options: PostgresWriterOptions, maxSize: number) {
    this.options = options;
    this.maxSize = maxSize === 0 ? Number.MAX_SAFE_INTEGER : maxSize;
    this.db = new PostgresConnection(options.connection);
  }

  serve(complain: Log, user: ThreadUser): this {
    this.complain = complain;
    this.user = user;
    return this;
  }

  async load(): Promise<StoreContents> {
    try {
      const contents = await readContents(this.db, this.options.tenure.broker);
      this.extents = contents.extents;
      this.lastBody = contents.lastBody;
      const sweep = this.newChanges();
      for (const topic of contents.expiredTopics) sweep.unretain(topic);
      for (const slot of contents.unusedSlots) {
        sweep.queues.delete(slot);
        sweep.removeSession(slot);
      }
      // Also when it is empty: what the last owner left visible is certain only after one more clean commit.
      await this.write(sweep);
      this.link = this;
      this.user.message({ kind: 'opened', driver: 'pg' });
      this.user.message({ kind: 'space', space: this.space() });
      return { restorer: contents.restorer, steadyMs: contents.nowMs };
    } catch (error) {
      this.abandon();
      throw new GatewayError('STORE-OPEN', errorText(error), error);
    }
  }

  /** Fails whatever is under way or still comes. */
  abandon(): void {
    this.state = 'ended';
    this.db.close();
  }

  /** This writer never dies, so it is never replaced. */
  start(): void {}

  async stop(): Promise<void> {
    this.link = null;
    this.abandon();
    await this.requests.idle();
  }

  frame(): ArrayBuffer | null {
    const { spare } = this;
    this.spare = null;
    return spare;
  }

  post(message: ToWriter): void {
    // A promise of its own, so that a failure is not swallowed.
    void this.requests.run(() => this.handle(message)).then();
  }

  /** Stores a file that moves with the owner; null deletes it. Throws PostgresError. */
  putFile(name: string, text: string | null): Promise<void> {
    return this.requests.run(() => {
      const changes = this.newChanges();
      changes.record('file', 0, name, text === null ? null : [name, text]);
      return this.write(changes);
    });
  }

  private async handle(message: ToWriter): Promise<void> {
    if (message.kind === 'batch') await this.batch(message);
    else if (message.kind === 'read') await this.read(message);
    else if (message.kind === 'close') this.user.message({ kind: 'closed' });
    else if (message.kind === 'resume' && this.state === 'failed') this.state = 'running';
  }

  private async batch({ serial, buffer, bytes }: Extract<ToWriter, { kind: 'batch' }>): Promise<void> {
    const startMs = performance.now();
    let commitMs: number;
    try {
      if (this.state !== 'running') throw new Error('an earlier batch failed, or the lease has ended');
      const changes = this.newChanges();
      readBatch(buffer, bytes, changes);
      await this.settle(changes);
      const sentMs = performance.now();
      await this.commit(changes);
      commitMs = performance.now() - sentMs;
    } catch (error) {
      if (this.state === 'running') this.state = 'failed';
      this.user.message({ kind: 'failed', serial, code: 0, text: errorText(error) });
      return;
    }
    this.writtenBytes += bytes;
    if (buffer.byteLength <= KEPT_BYTES) this.spare = buffer;
    const applyMs = performance.now() - startMs - commitMs;
    this.user.message({ kind: 'done', serial, buffer, applyMs, commitMs, space: this.space() });
  }

  private async read({ serial, slot, from, maxBytes }: Extract<ToWriter, { kind: 'read' }>): Promise<void> {
    const request = { slot, from, maxBytes, top: this.extents.get(slot)?.top ?? -1 };
    let found: Awaited<ReturnType<typeof readPage>>;
    try {
      found = await this.persist((limitMs) => readPage(this.db, this.options.tenure.broker, request, limitMs));
    } catch (error) {
      this.user.message({ kind: 'unread', text: errorText(error) });
      return;
    }
    for (const head of found.heads) this.cache.put(head);
    if (found.damaged.length > 0) {
      const changes = this.newChanges();
      for (const head of found.damaged) changes.discard(head);
      // Otherwise they are skipped again after the next start.
      await this.commit(changes).catch(() => {});
    }
    this.user.message({ kind: 'page', serial, page: found.page });
  }

  private newChanges(): BatchChanges {
    return new BatchChanges(this.extents, () => ++this.lastBody);
  }

  private async write(changes: BatchChanges): Promise<void> {
    await this.settle(changes);
    await this.commit(changes);
  }

  private async settle(changes: BatchChanges): Promise<void> {
    const ranges = changes.ranges(this.cache);
    const read = (limitMs: number) => readHeads(this.db, this.options.tenure.broker, ranges, limitMs);
    changes.settle(ranges[0].length === 0 ? [] : await this.persist(read));
  }

  private async commit(changes: BatchChanges): Promise<void> {
    const { tenure, deposed } = this.options;
    const values = [tenure.broker, tenure.epoch, tenure.instance, tenure.batch + 1, ...changes.values()];
    const [{ used }] = await this.persist((limitMs) =>
      this.db.query<{ used: number | null }>(APPLY, values, limitMs, 'apply'),
    );
    if (used === null) {
      this.abandon();
      deposed();
      throw new PostgresError('unusable', 'this gateway no longer owns the broker');
    }
    tenure.batch++;
    this.usedBytes = used;
    for (const head of changes.heads) this.cache.put(head);
    for (const [slot, extent] of changes.extents) {
      if (extent.blocks > 0) this.extents.set(slot, extent);
      else this.extents.delete(slot);
    }
  }

  /** Repeats `attempt` until it succeeds or the writer ends. Gives up only if the very first is rolled back. */
  private async persist<T>(attempt: (limitMs: number) => Promise<T>): Promise<T> {
    const { clock } = this.options.connection;
    for (let { limitMs } = this.options, first = true; ; first = false) {
      const startMs = clock.mono();
      try {
        return await attempt(limitMs);
      } catch (error) {
        if (this.state === 'ended' || !(error instanceof PostgresError)) throw error;
        if (first && error.fault !== 'doubt') throw error;
        this.complain('error', 'STO-FAILED', { reason: error.message });
      }
      if (clock.mono() - startMs >= limitMs) limitMs = Math.min(READ_MS, 2 * limitMs);
      await sleep(clock, RETRY_MS);
    }
  }

  /** Full at the limit, until usage drops to 95 %. The server's disk shows only as a failed batch. */
  private space(): Space {
    const { usedBytes, maxSize, writtenBytes } = this;
    this.full = usedBytes >= maxSize * (this.full ? REOPEN_PART : 1);
    const roomBytes = Math.max(0, maxSize - usedBytes);
    const { full } = this;
    return { databaseBytes: usedBytes, freeBytes: 0, roomBytes, walBytes: 0, writtenBytes, checkpoints: 0, full };
  }
}
