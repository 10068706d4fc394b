// The journal with SQLite as its back end.
import { DurableJournal } from '../journal/journal.ts';
import type { JournalOptions } from '../journal/options.ts';
import type { Journal } from '../store.ts';
import { WriterThread } from './thread.ts';

export function sqliteJournal(options: JournalOptions): Journal {
  return new DurableJournal(options, (complain, user) => new WriterThread(options, complain, user));
}
