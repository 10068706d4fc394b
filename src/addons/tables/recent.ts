// The earliest time among the last rows that a writer has written. Without a serial, `keep_rows` orders rows by their
// time, and would otherwise delete the newest ones after a clock has fallen back. Pure.

/** The rows are counted in this many parts, so up to one part more than was asked for is covered. */
const PARTS = 100;

export class RecentTimes {
  private readonly rows: number;
  private readonly partRows: number;
  /** The oldest first. */
  private readonly parts: { rows: number; earliestMs: number }[] = [];
  private covered = 0;

  constructor(rows: number) {
    this.rows = rows;
    this.partRows = Math.ceil(rows / PARTS);
  }

  /** Infinity if none of them has a time. */
  get earliestMs(): number {
    return Math.min(...this.parts.map(({ earliestMs }) => earliestMs));
  }

  /** @param timeMs Infinity for a row without a time */
  add(timeMs: number): void {
    const { parts } = this;
    const last = parts.at(-1);
    if (last === undefined || last.rows === this.partRows) parts.push({ rows: 1, earliestMs: timeMs });
    else [last.rows, last.earliestMs] = [last.rows + 1, Math.min(last.earliestMs, timeMs)];
    if (++this.covered - parts[0].rows >= this.rows) this.covered -= parts.shift()?.rows ?? 0;
  }
}
