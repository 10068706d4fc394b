// Rows pending for the archive file: written one batch at a time, retried on failure. Used by happenings.ts and
// sampler.ts. Bounded: the oldest are dropped.

export class Unwritten<Row> {
  readonly rows: Row[] = [];
  private readonly most: number;
  private writing = false;

  constructor(most: number) {
    this.most = most;
  }

  push(row: Row): void {
    this.rows.push(row);
    this.trim();
  }

  /** Does nothing while a batch is under way. `write` logs its own failure. */
  async flush(write: (rows: Row[]) => Promise<unknown>): Promise<void> {
    if (this.rows.length === 0 || this.writing) return;
    const batch = this.rows.splice(0);
    this.writing = true;
    try {
      await write(batch);
    } catch {
      this.rows.unshift(...batch);
      this.trim();
    } finally {
      this.writing = false;
    }
  }

  private trim(): void {
    if (this.rows.length > this.most) this.rows.splice(0, this.rows.length - this.most);
  }
}
