// Small tables of text that survive a restart, for state that has no records of its own in the store. A table is
// stored as a pseudo-session and each row as one of its subscriptions, so rows are committed in order with messages,
// and backups, exports and a standby have them too.
import { TABLE_SESSION } from '../mqtt/client-id.ts';
import type { Journal, RestoredSession } from '../store/store.ts';
import type { ClaimedTable, StateTables } from './broker.ts';

const SESSION = {
  username: null,
  expiresAt: Number.POSITIVE_INFINITY,
  expiryInterval: 0xffff_ffff,
  version: 5,
} as const;

type TableJournal = Pick<Journal, 'sessionPut' | 'sessionDelete' | 'rowPut'>;

export class JournalTables implements StateTables {
  readonly all = new Map<string, Map<string, string>>();
  private readonly journal: TableJournal;

  constructor(journal: TableJournal) {
    this.journal = journal;
  }

  restore({ session, subscriptions }: RestoredSession): void {
    const rows = new Map(subscriptions.map(({ topicFilter, asked }) => [topicFilter, asked ?? '']));
    this.all.set(session.clientId.slice(TABLE_SESSION.length), rows);
  }

  put(table: string, key: string, value: string): void {
    const clientId = TABLE_SESSION + table;
    if (!this.all.has(table)) {
      this.all.set(table, new Map());
      this.journal.sessionPut({ ...SESSION, clientId });
    }
    this.all.get(table)?.set(key, value);
    this.journal.rowPut(clientId, key, value, 'loose');
  }

  delete(table: string, key: string): void {
    const rows = this.all.get(table);
    if (rows?.delete(key) !== true) return;
    if (rows.size > 0) this.journal.rowPut(TABLE_SESSION + table, key, null, 'loose');
    else this.clear(table);
  }

  clear(table: string): void {
    if (this.all.delete(table)) this.journal.sessionDelete(TABLE_SESSION + table);
  }

  claim(table: string): ClaimedTable {
    const { journal } = this;
    const clientId = TABLE_SESSION + table;
    let exists = this.all.delete(table);
    return {
      put: (key, row, isAwaited) => {
        if (!exists) journal.sessionPut({ ...SESSION, clientId });
        exists = true;
        journal.rowPut(clientId, key, row, isAwaited === true ? 'awaited' : 'joined');
      },
      delete: (key) => {
        if (exists) journal.rowPut(clientId, key, null, 'joined');
      },
      clear: () => {
        if (exists) journal.sessionDelete(clientId, true);
        exists = false;
      },
    };
  }
}
