// What a table's writer has for the log. It may run in a thread, so its notices travel with its next outcome.

type NoticeName =
  | 'CREATED'
  | 'COLUMN'
  | 'REPEATS'
  | 'ROUNDED'
  | 'MIXED'
  | 'KEEP'
  | 'READERS'
  | 'EMPTY'
  | 'OLDER'
  | 'BESIDE'
  | 'FIELDS'
  | 'QUOTED';

export interface TableNotice {
  readonly id: `TAB-${NoticeName}`;
  readonly fields: Readonly<Record<string, string>>;
}

export class Notices {
  private waiting: TableNotice[] = [];
  private readonly given = new Set<string>();

  add(id: TableNotice['id'], fields: TableNotice['fields']): void {
    this.waiting.push({ id, fields });
  }

  once(id: TableNotice['id'], fields: TableNotice['fields']): void {
    const key = `${id} ${Object.values(fields)}`;
    if (!this.given.has(key)) this.add(id, fields);
    this.given.add(key);
  }

  take(): TableNotice[] {
    const { waiting } = this;
    this.waiting = [];
    return waiting;
  }
}
