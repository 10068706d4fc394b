// What the journal needs of a back end. protocol.ts has the messages between them.
import type { Log } from '../../base/log/log.ts';
import type { StoreContents } from '../sqlite/opening.ts';
import type { StoreBackup } from '../store.ts';
import type { FromWriter, ToWriter } from './protocol.ts';

/** A running writer. */
export interface WriterLink {
  /** A buffer that can be used again for a batch, if there is one. */
  frame(): ArrayBuffer | null;
  post(message: ToWriter): void;
}

export interface ThreadUser {
  message(message: FromWriter): void;
  /** A damaged file was moved away. */
  setAside(): void;
  /** A replacement thread could not open the file and has stopped. */
  refused(): void;
  /** The thread exited unexpectedly; unconfirmed batches may not have been written. */
  died(): void;
}

/** Carries out batches and reads. */
export interface StoreWriter {
  /** Begins a backup after the batches posted so far; absent if that is the business of a database server. */
  backup?(link: WriterLink): Promise<StoreBackup>;
  /** null while it is not running. */
  readonly link: WriterLink | null;
  /** Opens the store and reads everything. Throws STORE-OPEN. */
  load(): Promise<StoreContents>;
  /** Fails any load() in progress. */
  abandon(): void;
  /** Called while `link` is null, to replace a writer that has died. */
  start(load: false): void;
  stop(): Promise<void>;
}
export type MakeWriter = (complain: Log, user: ThreadUser) => StoreWriter;
