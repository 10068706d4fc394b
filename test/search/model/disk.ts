// The store's writer thread without a thread: the real tables, Applier and restore on an SQLite in memory, one turn of
// the event loop away. A seed thus repeats every commit, and a kill can fall between any two turns. Stands in for
// store/sqlite/worker.ts; real files and real kills are covered by test/core/store and test/search/chaos.
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import threads from 'node:worker_threads';
import type { FromWriter, Space, ToWriter, WriterOptions } from '../../../src/core/store/journal/protocol.ts';
import { resumedMs } from '../../../src/core/store/journal/time.ts';
import { Applier } from '../../../src/core/store/sqlite/apply.ts';
import { type Database, openDatabase, SQLITE_IOERR, type Statement } from '../../../src/core/store/sqlite/driver.ts';
import { readNote, writeNote } from '../../../src/core/store/sqlite/note.ts';
import { readPacks, sweep, TABLES } from '../../../src/core/store/sqlite/restore.ts';
import { FORMAT_VERSION, migrate } from '../../../src/core/store/sqlite/schema.ts';
import type { DiskState } from './trace.ts';

class Writer extends EventEmitter {
  /**
   * dead: its gateway has been killed; it confirms everything and writes nothing, so that the old instance can shut
   * down.
   */
  state: 'running' | 'failed' | 'dead' = 'running';
  private readonly disk: Disk;
  private readonly applier: Applier;

  constructor(disk: Disk, { now }: WriterOptions) {
    super();
    this.disk = disk;
    const { db } = disk;
    const steadyMs = resumedMs(readNote(db, FORMAT_VERSION), now);
    this.applier = new Applier(db);
    sweep(db, this.applier, steadyMs);
    writeNote(db, { ...now, steadyMs });
    for (const pack of readPacks(db)) this.send({ kind: 'pack', pack });
    this.send({ kind: 'opened', driver: db.driver });
    this.send({ kind: 'space', space: disk.space });
    this.send({ kind: 'loaded', steadyMs, skipped: 0 });
  }

  send(message: FromWriter): void {
    setImmediate(() => this.emit('message', message));
  }

  /** Slower than a connection, so that an answer that does not wait for its commit arrives before it. */
  postMessage(message: ToWriter): void {
    const handle = (): unknown => setImmediate(() => setImmediate(() => this.handle(message)));
    this.disk.inTurn(message.kind === 'batch', handle);
  }

  async terminate(): Promise<void> {
    this.emit('exit');
  }

  private handle(message: ToWriter): void {
    if (message.kind === 'resume' && this.state === 'failed') this.state = 'running';
    if ('note' in message && message.note && this.state === 'running') writeNote(this.disk.db, message.note);
    if (message.kind === 'close') this.send({ kind: 'closed' });
    if (message.kind === 'read' && this.state !== 'dead') {
      const { page } = this.applier.queues.read(message.slot, message.from, message.maxBytes);
      this.send({ kind: 'page', serial: message.serial, page });
    }
    if (message.kind !== 'batch') return;
    const { serial, buffer, bytes } = message;
    if (this.disk.state === 'failing' && this.state === 'running') this.state = 'failed';
    if (this.state === 'running') this.applier.apply(buffer, bytes);
    if (this.state === 'failed') this.send({ kind: 'failed', serial, code: SQLITE_IOERR, text: 'fault on demand' });
    else this.send({ kind: 'done', serial, buffer, applyMs: 0, commitMs: 0, space: this.disk.space });
  }
}

/** Opening a database and preparing its statements costs more than a short script: both are reused. */
const spare: Database[] = [];

function newDatabase(): Database {
  const db = openDatabase(':memory:');
  migrate(db, 0, 0);
  const statements = new Map<string, Statement>();
  const prepare = (sql: string, rows: boolean): Statement => {
    const statement = statements.get(sql) ?? db.prepare(sql, rows);
    statements.set(sql, statement);
    return statement;
  };
  return { ...db, prepare };
}

export class Disk {
  readonly db = spare.pop() ?? newDatabase();
  state: DiskState = 'ok';
  roomBytes = 2 ** 40;
  /** Whether `full` means the disk, and not persistence.max_size. */
  fillsDisk = false;
  /** Runs the writer's steps in order. Replace it to let commits take time. */
  inTurn: (commits: boolean, step: () => void) => void = (_, step) => step();
  private writer: Writer | null = null;

  close(): void {
    this.cut();
    for (const table of [...TABLES, 'block', 'progress', 'body', 'holders', 'clock'])
      this.db.exec(`DELETE FROM ${table}`);
    spare.push(this.db);
  }

  get space(): Space {
    return {
      databaseBytes: 0,
      freeBytes: 0,
      roomBytes: this.roomBytes,
      walBytes: 0,
      writtenBytes: 0,
      checkpoints: 0,
      full: this.state === 'full',
      diskFull: this.state === 'full' && this.fillsDisk,
      diskLimits: this.state === 'full' && this.fillsDisk,
    };
  }

  set(state: DiskState): void {
    this.state = state;
    this.writer?.send({ kind: 'space', space: this.space });
  }

  /** Stops all writes of the current writer. */
  cut(): void {
    if (this.writer !== null) this.writer.state = 'dead';
  }

  /** A store that is opened during `start` gets this disk. */
  async mount(start: () => Promise<void>): Promise<void> {
    const { Worker } = threads;
    threads.Worker = new Proxy(Worker, {
      construct: (Real, [code, options]) => {
        if (options?.name !== 'tidegate-store') return new Real(code, options);
        this.writer = new Writer(this, options.workerData);
        return this.writer;
      },
    });
    syncBuiltinESMExports();
    try {
      await start();
    } finally {
      threads.Worker = Worker;
      syncBuiltinESMExports();
    }
  }
}
