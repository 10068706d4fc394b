// The times of the last rows that a writer has written. Without a serial, `keep_rows` orders rows by their
// time, and would otherwise delete the newest ones after a clock has fallen back. Pure.
import { merged, spansOf, type TimeSpan } from './spans.ts';

/** The rows are counted in this many parts, so up to one part more than was asked for is covered. */
const PARTS = 100;

export class RecentTimes {
  private readonly rows: number;
  private readonly partRows: number;
  /** The oldest first. */
  private readonly parts: { rows: number; spans: TimeSpan[] }[] = [];
  private covered = 0;

  constructor(rows: number) {
    this.rows = rows;
    this.partRows = Math.ceil(rows / PARTS);
  }

  get spans(): TimeSpan[] {
    return merged(this.parts.flatMap(({ spans }) => spans));
  }

  /** @param timesMs as for spansOf() */
  add(timesMs: readonly number[]): void {
    const { parts, partRows } = this;
    for (let at = 0; at < timesMs.length; ) {
      if ((parts.at(-1)?.rows ?? partRows) === partRows) parts.push({ rows: 0, spans: [] });
      const last = parts[parts.length - 1];
      const taken = timesMs.slice(at, at + partRows - last.rows);
      last.spans = merged([...last.spans, ...spansOf(taken)]);
      last.rows += taken.length;
      at += taken.length;
      this.covered += taken.length;
      while (this.covered - parts[0].rows >= this.rows) this.covered -= parts.shift()?.rows ?? 0;
    }
  }
}
