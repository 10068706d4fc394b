// The writer thread: owns the database file and applies batches in order. Does maintenance while idle. Run as a thread
// of link.ts with WriterOptions; speaks journal/protocol.ts. Must never exit on an SQLite error: it reports it and
// waits. Sources: https://www.sqlite.org/wal.html (checkpoints), /pragma.html (incremental_vacuum).
import { resolve } from 'node:path';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { type BlockPage, packPage } from '../format/block.ts';
import type { FromWriter, ToWriter, WriterOptions } from '../journal/protocol.ts';
import { type Noted, resumedMs } from '../journal/time.ts';
import { Applier } from './apply.ts';
import { BackupSource, refuseBackup } from './backup-source.ts';
import { Converter } from './convert.ts';
import { forgetIdsOfCopy } from './copy-mark.ts';
import { rollBack, SQLITE_CORRUPT, SQLITE_FULL, SQLITE_IOERR, SqliteError } from './driver.ts';
import { LogFlusher } from './flusher.ts';
import { readNote, writeNote } from './note.ts';
import { checkPages, diskFaultAt, type OpenDatabase, OpenError, openStore, readFaultAt, refusal } from './open.ts';
import { Place } from './place.ts';
import { readPacks, sweep } from './restore.ts';
import { salvage } from './salvage.ts';
import { FORMAT_VERSION, migrate } from './schema.ts';
import { Upkeep } from './upkeep.ts';

/** How often an idle writer checks that its files still exist. */
const LOOK_MS = 2000;
/** The pause after a salvage has failed, as it does on a full disk. */
const SALVAGE_PAUSE_MS = 60_000;

class Writer {
  private readonly options: WriterOptions;
  private readonly send: (message: FromWriter, transfer?: ArrayBuffer[]) => void;
  private opened: OpenDatabase | null = null;
  private applier: Applier | null = null;
  private upkeep: Upkeep | null = null;
  private place: Place | null = null;
  private backups: BackupSource | null = null;
  /** The startup writes, each step through `run`; null once they are committed. */
  private preparation: ((run: (step: () => void) => void) => void) | null = null;
  /** The startup writes are in an open transaction, only to be read. */
  private rehearsing = false;
  /** Rows of an older format that could not be read. */
  private skipped = 0;
  /** SQLite reports a failed read (EIO) as damage too, so only the second report in a row counts. */
  private suspect = false;
  private salvageAtMs = 0;
  /** failed: batches are refused until the main thread has put its events in order again. */
  private state: 'running' | 'failed' = 'running';
  /** The connection must no longer be used. */
  private ended = false;

  constructor(options: WriterOptions, send: (message: FromWriter, transfer?: ArrayBuffer[]) => void) {
    this.options = options;
    this.send = send;
  }

  start(): void {
    try {
      const opened = openStore(this.options);
      this.opened = opened;
      this.applier = new Applier(opened.db);
      // A file that cannot be mended now is used as far as it can be read.
      if (this.options.load && opened.readOnly === undefined) checkPages(opened);
      const steadyMs = this.load(opened, this.applier);
      setInterval(() => this.look(), LOOK_MS).unref();
      this.upkeep = new Upkeep(opened, this.options, {
        reportSpace: (space) => this.send({ kind: 'space', space }),
        isPrepared: () => this.preparation === null,
        commitStartupWrites: () => this.commitStartupWrites(),
      });
      const migrated = opened.version > 0 && opened.version < FORMAT_VERSION && this.preparation === null;
      this.send({ kind: 'opened', driver: opened.db.driver, migratedFrom: migrated ? opened.version : undefined });
      this.send({ kind: 'space', space: this.upkeep.space() });
      if (this.options.load) this.send({ kind: 'loaded', steadyMs, skipped: this.skipped });
    } catch (error) {
      this.send(this.unopened(error));
    }
  }

  private unopened(error: unknown): FromWriter {
    const path = resolve(this.options.path);
    const fault = this.options.load ? readFaultAt(path, error) : null;
    if (fault !== null) return { kind: 'unreadable', text: fault };
    // Damage that quick_check does not see shows when the rows are read.
    const { message, damaged, full } = refusal(path, error);
    if (damaged && this.options.salvage) this.trySalvage();
    return { kind: 'refused', text: message, damaged, full };
  }

  /**
   * Migrates the tables and sends their contents. On a full disk the data is still read; the writes are retried later.
   * Returns the current steady time.
   */
  private load(opened: OpenDatabase, applier: Applier): number {
    const { db, version, readOnly } = opened;
    const steadyMs = resumedMs(readNote(db, version), this.options.now);
    if (readOnly === undefined) this.prepare(opened, applier, steadyMs);
    else this.send({ kind: 'unwritten', text: readOnly });
    if (this.options.load) for (const pack of readPacks(db)) this.send({ kind: 'pack', pack }, [pack.buffer]);
    return steadyMs;
  }

  private prepare({ db, version }: OpenDatabase, applier: Applier, steadyMs: number): void {
    const { load, now, path } = this.options;
    let format = version;
    this.preparation = (run) => {
      if (format < FORMAT_VERSION) run(() => migrate(db, version, now.wallMs));
      if (!this.rehearsing) format = FORMAT_VERSION;
      const converter = new Converter(db, applier, steadyMs);
      while (converter.pending) run(() => converter.step());
      this.skipped = converter.skipped;
      run(() => {
        forgetIdsOfCopy(db);
        if (load) sweep(db, applier, steadyMs);
        else applier.queues.sweepEmptySessions();
        writeNote(db, { ...now, steadyMs });
      });
    };
    try {
      this.commitStartupWrites();
    } catch (error) {
      const code = codeOf(error);
      if (code !== SQLITE_FULL && code !== SQLITE_IOERR) throw error;
      if (version === 0) throw new OpenError(`${path} cannot be created: no room`, error, false, true);
      this.send({ kind: 'unwritten', text: (error as Error).message });
      this.rehearse();
    }
  }

  /** Commits the startup writes that are left. Throws SqliteError if they fail. */
  private commitStartupWrites(): void {
    const { preparation, applier, opened, options } = this;
    if (preparation === null || applier === null || opened === null) return;
    this.endRehearsal();
    preparation((step) => applier.transact(step));
    // Only now, since a migration whose flush has failed could not be repeated.
    if (options.synchronous === 'full') applier.flusher = new LogFlusher(opened.db, options.path);
    this.preparation = null;
    this.place = new Place(options.path);
  }

  /** Makes the startup writes in memory only, so that a store on a full disk can be read. */
  private rehearse(): void {
    const { preparation, opened } = this;
    if (preparation === null || opened === null || this.rehearsing) return;
    opened.db.exec('PRAGMA cache_spill = OFF');
    opened.db.exec('BEGIN IMMEDIATE');
    this.rehearsing = true;
    try {
      preparation((step) => step());
    } catch (error) {
      this.endRehearsal();
      throw error;
    }
  }

  private endRehearsal(): void {
    if (!this.rehearsing || this.opened === null) return;
    this.rehearsing = false;
    rollBack(this.opened.db);
    this.applier?.reset();
    this.opened.db.exec('PRAGMA cache_spill = ON');
  }

  handle(message: ToWriter): void {
    switch (message.kind) {
      case 'batch':
        this.batch(message);
        return;
      case 'read':
        this.read(message);
        return;
      case 'note':
        this.note(message.note);
        return;
      case 'backup':
        this.backup(message.port);
        return;
      case 'resume':
        this.state = 'running';
        return;
      case 'close':
        this.note(message.note);
        this.close();
        return;
    }
  }

  private batch({ serial, buffer, bytes, note }: Extract<ToWriter, { kind: 'batch' }>): void {
    const { applier, upkeep } = this;
    if (applier === null || upkeep === null || this.state === 'failed') {
      this.send({ kind: 'failed', serial, code: 0, text: 'an earlier batch failed' });
      return;
    }
    try {
      if (this.opened?.readOnly !== undefined) this.refuseWrite();
      this.commitStartupWrites();
      const start = performance.now();
      const commitMs = applier.apply(buffer, bytes, note);
      const applyMs = performance.now() - start - commitMs;
      this.putBack();
      upkeep.worked(bytes);
      this.suspect = false;
      this.send({ kind: 'done', serial, buffer, applyMs, commitMs, space: upkeep.space() }, [buffer]);
    } catch (error) {
      // Exit, so that a new writer opens the restored files.
      if (this.ended) throw error;
      this.state = 'failed';
      // The store may need a checkpoint to recover.
      this.backups?.end('the store cannot write');
      this.mendDamage(error);
      upkeep.failed();
      this.send({ kind: 'failed', serial, code: codeOf(error), text: (error as Error).message });
    }
  }

  /** A store that is open only for reading needs a new writer once its disk is back. */
  private refuseWrite(): never {
    const fault = diskFaultAt(resolve(this.options.path));
    this.ended = fault === null;
    throw new Error(fault ?? 'the disk can be written again, so the store is reopened');
  }

  private read({ serial, slot, from, maxBytes }: Extract<ToWriter, { kind: 'read' }>): void {
    const { applier } = this;
    if (applier === null || this.upkeep === null) return;
    for (let attempt = 1; ; attempt++) {
      try {
        this.rehearse();
        const { page, damaged } = applier.queues.read(slot, from, maxBytes);
        if (damaged.length > 0) this.discard(applier, slot, damaged, page);
        const { packed, buffer } = packPage(page);
        this.send({ kind: 'page', serial, page: packed }, [buffer]);
        return;
      } catch (error) {
        this.mendDamage(error);
        if (attempt === 1 && codeOf(error) === SQLITE_CORRUPT) continue;
        this.send({ kind: 'unread', text: (error as Error).message });
        return;
      }
    }
  }

  private backup(port: MessagePort): void {
    const { opened, upkeep, place } = this;
    if (opened === null || upkeep === null || place === null || place.lost || this.state === 'failed') {
      refuseBackup(port, 'the store cannot write');
      return;
    }
    this.backups ??= new BackupSource(resolve(this.options.path), upkeep);
    this.backups.serve(port, opened.db);
  }

  private discard(applier: Applier, slot: number, damaged: readonly number[], page: BlockPage): void {
    try {
      if (!this.rehearsing) applier.transact(() => applier.queues.discard(slot, damaged, page));
    } catch {
      // They are skipped again after the next start.
    }
  }

  /** If SQLite keeps finding damage: copies what can be read and throws, so that a new writer goes on with the copy. */
  private mendDamage(error: unknown): void {
    const again = this.suspect;
    this.suspect = codeOf(error) === SQLITE_CORRUPT;
    if (!this.suspect || !again || performance.now() < this.salvageAtMs) return;
    this.salvageAtMs = performance.now() + SALVAGE_PAUSE_MS;
    this.ended = this.trySalvage();
    if (this.ended) throw error;
  }

  private trySalvage(): boolean {
    try {
      this.endRehearsal();
      return this.opened !== null && salvage(this.opened.db, resolve(this.options.path));
    } catch {
      return false;
    }
  }

  /** Records the time; a failure only leaves the record stale. */
  private note(note: Noted): void {
    const { opened } = this;
    if (opened === null || this.state === 'failed' || this.preparation !== null || this.ended) return;
    try {
      writeNote(opened.db, note);
    } catch {
      // The next batch will report the error.
    }
  }

  /**
   * Restores deleted or replaced files before anything is confirmed. Throws if that fails; on success it also throws,
   * to end this thread.
   */
  private putBack(): void {
    const { place, opened } = this;
    if (place === null || opened === null || !place.lost) return;
    place.restore(opened.db, Date.now());
    this.ended = true;
    throw new Error('the files of the store were removed while they were in use; they have been recreated');
  }

  private look(): void {
    if (this.state === 'failed') return;
    try {
      this.putBack();
      this.upkeep?.checkSpace();
    } catch (error) {
      if (this.ended) throw error;
      // The next batch will detect it again and fail.
    }
  }

  private close(): void {
    try {
      this.backups?.end('the gateway is stopping');
      this.putBack();
    } catch {
      // Whether or not the files were restored, there is nothing more to do.
    }
    try {
      this.endRehearsal();
      if (!this.ended) this.upkeep?.finish();
      this.opened?.db.close();
    } catch {
      // What is committed is safe in the write-ahead log; the next start reads it from there.
    }
    this.send({ kind: 'closed' });
    parentPort?.close();
  }
}

function codeOf(error: unknown): number {
  return error instanceof SqliteError ? error.code : 0;
}

if (parentPort !== null) {
  const port = parentPort;
  const writer = new Writer(workerData as WriterOptions, (message, transfer) => port.postMessage(message, transfer));
  port.on('message', (message: ToWriter) => writer.handle(message));
  writer.start();
}
