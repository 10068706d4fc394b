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

/**
 * The rows of a table. Those from the store are read when they are first used. A user who claims a large table has
 * then released it before the next one is read, so a start needs little more memory than the run before it.
 */
class TableRows implements ReadonlyMap<string, string> {
  private restored: RestoredSession | null;
  private readonly rows = new Map<string, string>();

  constructor(restored: RestoredSession | null) {
    this.restored = restored;
  }

  get map(): Map<string, string> {
    if (this.restored === null) return this.rows;
    for (const { topicFilter, asked } of this.restored.subscriptions) this.rows.set(topicFilter, asked ?? '');
    this.restored = null;
    return this.rows;
  }

  get size(): number {
    return this.map.size;
  }

  get(key: string): string | undefined {
    return this.map.get(key);
  }

  has(key: string): boolean {
    return this.map.has(key);
  }

  keys(): MapIterator<string> {
    return this.map.keys();
  }

  values(): MapIterator<string> {
    return this.map.values();
  }

  entries(): MapIterator<[string, string]> {
    return this.map.entries();
  }

  [Symbol.iterator](): MapIterator<[string, string]> {
    return this.entries();
  }

  forEach(each: (value: string, key: string, rows: ReadonlyMap<string, string>) => void): void {
    this.map.forEach(each);
  }
}

export class JournalTables implements StateTables {
  readonly all = new Map<string, TableRows>();
  private readonly journal: TableJournal;

  constructor(journal: TableJournal) {
    this.journal = journal;
  }

  restore(restored: RestoredSession): void {
    this.all.set(restored.session.clientId.slice(TABLE_SESSION.length), new TableRows(restored));
  }

  put(table: string, key: string, value: string): void {
    const clientId = TABLE_SESSION + table;
    if (!this.all.has(table)) {
      this.all.set(table, new TableRows(null));
      this.journal.sessionPut({ ...SESSION, clientId });
    }
    this.all.get(table)?.map.set(key, value);
    this.journal.rowPut(clientId, key, value, 'loose');
  }

  delete(table: string, key: string): void {
    const rows = this.all.get(table)?.map;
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
