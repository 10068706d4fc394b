// The entries of a lane that were taken and have left memory again. They stay where they are in the store, so shelving
// writes nothing, and a restart finds them in their old order. Only the ranges of their sequences are kept here.
import type { QueuePage, StoredMessage } from '../store/store.ts';
import type { Entry, ShelvedRun } from './queue.ts';
import { insertSorted, rankIn, removeFrom } from './sorted.ts';

export class Shelf {
  /** The number of entries that are set aside. */
  asideCount = 0;
  /** Whether a run is being read. */
  reading = false;
  /** Runs that the consumer has set aside, and runs that are back in line. Both are in ascending order. */
  private aside: ShelvedRun[] = [];
  private inLine: ShelvedRun[] = [];

  get runs(): ShelvedRun[] {
    return [...this.aside, ...this.inLine].sort((a, b) => a.sequence - b.sequence);
  }

  get nextInLine(): ShelvedRun | undefined {
    return this.inLine[0];
  }

  get oldest(): ShelvedRun | undefined {
    const [aside, inLine] = [this.aside.at(0), this.inLine.at(0)];
    return aside === undefined || (inLine !== undefined && inLine.sequence < aside.sequence) ? inLine : aside;
  }

  has({ priority, sequence }: Entry): boolean {
    return [this.aside, this.inLine].some((runs) => {
      const run: ShelvedRun | undefined = runs[rankIn(runs, { priority, sequence: sequence + 1 }) - 1];
      return run !== undefined && sequence < run.sequence + run.count;
    });
  }

  /** Adds an entry to `onto` if it continues that run, and otherwise to a new one. */
  put({ priority, sequence, size, queuedAt, message }: Entry, onto: ShelvedRun | null): ShelvedRun {
    this.asideCount++;
    if (onto !== null && onto.count > 0 && onto.priority === priority && onto.sequence + onto.count === sequence) {
      onto.count++;
      onto.bytes += size;
      return onto;
    }
    const run = { priority, sequence, count: 1, bytes: size, queuedAt, expiresAt: message.expiresAt };
    insertSorted(this.aside, run);
    return run;
  }

  /** Takes the part of a run that a page covers. What the page lacks of it was damaged. */
  take(run: ShelvedRun, page: QueuePage): { found: StoredMessage[]; lost: number; lostBytes: number } {
    const covered = page.last ? run.count : Math.min(run.count, page.next - run.sequence);
    const runs = this.aside[rankIn(this.aside, run)] === run ? this.aside : this.inLine;
    if (runs === this.aside) this.asideCount -= covered;
    run.sequence += covered;
    run.count -= covered;
    const found = page.entries.filter(({ sequence }) => sequence < run.sequence);
    for (const { size, queuedAt, message } of found) {
      run.bytes -= size;
      run.queuedAt = queuedAt;
      run.expiresAt = message.expiresAt;
    }
    if (run.count === 0) removeFrom(runs, run);
    return { found, lost: covered - found.length, lostBytes: run.count === 0 ? run.bytes : 0 };
  }

  lineUp(): void {
    this.inLine = this.runs;
    this.aside = [];
    this.asideCount = 0;
  }
}
