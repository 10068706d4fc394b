// The archive thread: owns the file and handles writes and queries in order. Prunes by age and size in between. Speaks
// protocol.ts. SQLite errors are returned to the caller; the thread keeps running.
import { uptime } from 'node:os';
import { parentPort, workerData } from 'node:worker_threads';
import type { Database } from '../../core/store/sqlite/driver.ts';
import { ClockSteps } from './clock-steps.ts';
import { ArchiveRefused, Bounds, diskRoom, openArchive, reserveLog } from './file.ts';
import { Past } from './past.ts';
import { pendingBytes, takePending } from './pending.ts';
import type { FromThread, Questions, ThreadOptions, ToThread, Written } from './protocol.ts';
import { Recordings } from './recordings.ts';

const PRUNE_MS = 5000;
const SWEEP_MS = 3_600_000;
/** What a write adds to the log besides its values: the pages of the indexes, and each row's share of them. */
const WRITE_BYTES = 128 << 10;
const ROW_BYTES = 100;
/** What one round of pruning adds to the log at most: the pages it moves and those it changes. */
const PRUNE_BYTES = 3 << 20;

/** An upper estimate. A new topic's name is stored twice. */
function logBytesOf(written: Written): number {
  if (written.what !== 'messages') return WRITE_BYTES + 2 * Buffer.byteLength(JSON.stringify(written.rows));
  const { payloads, topics, extras } = written.batch;
  const rowBytes = topics.reduce((sum, topic, i) => sum + ROW_BYTES + 2 * topic.length + extras[i].length, 0);
  // Rows of a few kilobytes leave half of each page empty.
  return WRITE_BYTES + 2 * (payloads.length + rowBytes);
}

class Thread {
  private readonly db: Database;
  private readonly bounds: Bounds;
  private readonly recordings: Recordings;
  private readonly past: Past;
  private readonly steps: ClockSteps;
  private readonly path: string;

  constructor(db: Database, options: ThreadOptions) {
    this.db = db;
    this.path = options.path;
    this.bounds = new Bounds(db, options, () => this.recordings.forget());
    this.recordings = new Recordings(db);
    this.past = new Past(db);
    this.steps = new ClockSteps(db, () => ({ wallMs: Date.now(), uptimeMs: uptime() * 1000 }));
    this.quietly(() => this.takeOver());
    setInterval(() => this.prune(), PRUNE_MS);
    setInterval(() => this.quietly(() => this.sweep()), SWEEP_MS);
  }

  receive(message: ToThread): FromThread | null {
    if (message.kind === 'limits') {
      this.bounds.limits = message.limits;
      return null;
    }
    const { id } = message;
    try {
      const answer = message.kind === 'write' ? this.write(message.written) : this.answer(message.name, message.asked);
      return { kind: 'done', id, answer };
    } catch (error) {
      return { kind: 'failed', id, text: (error as Error).message };
    }
  }

  /** Returns true if messages were written while disk space was low. */
  private write(written: Written): boolean {
    this.reserve(logBytesOf(written));
    const short = written.what === 'messages' && diskRoom(this.path) < written.batch.payloads.length;
    this.quietly(() => this.steps.notice());
    this.correct(written);
    this.commit([written], short);
    return short;
  }

  /** Moves the pending rows into the archive. */
  private takeOver(): void {
    takePending(this.path, (all) => {
      this.reserve(WRITE_BYTES + 2 * pendingBytes(this.path));
      this.commit(all, false);
    });
  }

  private commit(all: readonly Written[], short: boolean): void {
    this.db.exec('BEGIN IMMEDIATE');
    try {
      for (const written of all) {
        if (written.what === 'messages') this.bounds.add(short, () => this.recordings.write(written.batch));
        else if (written.what === 'figures') this.past.writeFigures(written.rows);
        else this.past.writeEvents(written.rows);
      }
      this.db.exec('COMMIT');
    } catch (error) {
      this.recordings.forget();
      this.quietly(() => this.db.exec('ROLLBACK'));
      throw error;
    }
  }

  private correct(written: Written): void {
    const { steps } = this;
    if (written.what === 'messages') written.batch.times.set(written.batch.times.map((time) => steps.corrected(time)));
    else for (const row of written.rows) Object.assign(row, { time: steps.corrected(row.time) });
  }

  private reserve(bytes: number): void {
    reserveLog(this.db, this.path, bytes, this.bounds.limits.maxBytes);
  }

  private answer(name: keyof Questions, asked: unknown): unknown {
    const { recordings, past, bounds } = this;
    const answers: { [N in keyof Questions]: (asked: Questions[N]['asked']) => Questions[N]['answer'] } = {
      messages: (query) => recordings.messages(query),
      topics: ({ filter, search, limit }) => recordings.topics(filter, search, limit),
      series: (query) => recordings.series(query),
      figures: ({ names, from, to, stepMs }) => past.figures(names, from, to, stepMs),
      events: (query) => past.events(query),
      sizes: () => recordings.sizes(bounds.bytes()),
      older: (ageMs) => recordings.countBefore(Date.now() - ageMs),
    };
    return (answers[name] as (asked: unknown) => unknown)(asked);
  }

  private prune(): void {
    this.quietly(() => {
      const { bounds, steps } = this;
      const { keepMs } = bounds.limits;
      this.quietly(() => steps.notice());
      // In case the disk was full when the thread started.
      this.quietly(() => this.takeOver());
      this.reserve(PRUNE_BYTES);
      // Continue after a short delay, so that queries can run in between.
      if (bounds.prune(steps.ageingMs(keepMs), steps.outlasted(keepMs))) setTimeout(() => this.prune(), 50);
    });
  }

  private sweep(): void {
    this.reserve(PRUNE_BYTES);
    this.bounds.sweepTopics();
    this.recordings.forget();
  }

  /** Ignores errors of periodic work: it is retried next time, and writes report the cause (a full disk). */
  private quietly(work: () => void): void {
    try {
      work();
    } catch {
      // As above.
    }
  }
}

function run(): void {
  const port = parentPort;
  if (port === null) return;
  const send = (message: FromThread): void => port.postMessage(message);
  const options = workerData as ThreadOptions;
  try {
    const { db, note } = openArchive(options.path, options.small);
    const thread = new Thread(db, options);
    port.on('message', (message: ToThread) => {
      const answer = thread.receive(message);
      if (answer !== null) send(answer);
    });
    send({ kind: 'opened', note });
  } catch (error) {
    if (!(error instanceof ArchiveRefused)) throw error;
    send({ kind: 'refused', text: error.message });
  }
}

run();
