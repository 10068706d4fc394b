// Keeps the audit trail over restarts, as lines of JSON beside the store. Entries are appended, and the file
// is written again from memory when it has grown. Best effort: a full disk must not keep a request from working.
import { appendFile } from 'node:fs/promises';
import { Mutex } from '../../../core/base/mutex.ts';
import { textOrEmpty } from '../../../core/base/system/optional-files.ts';
import { replaceFile } from '../../../core/base/system/replace-file.ts';
import { AUDIT_KINDS, type Audit, type KeptEntry, UPLINK } from './audit.ts';

/** Twice what memory holds. */
const MOST_LINES = 4000;

export class AuditFile {
  private readonly file: string;
  private readonly audit: Audit;
  private readonly inOrder = new Mutex();
  private lines = 0;
  private hasUnwritten = false;

  constructor(file: string, audit: Audit) {
    this.file = file;
    this.audit = audit;
  }

  start(): void {
    const lines = textOrEmpty(this.file).split('\n');
    this.lines = lines.length;
    this.audit.restore(lines.flatMap(entryOf));
    this.audit.onEntry = (kept) => this.add(kept);
  }

  async stop(): Promise<void> {
    await (this.hasUnwritten ? this.write(() => this.rewrite()) : this.inOrder.idle());
  }

  private add(kept: KeptEntry): void {
    // Strangers and local scripts can make entries fast enough to wear out the disk, so theirs wait for the stop.
    if (kept.kind === 'refused' || (kept.kind === 'use' && kept.entry.remote !== UPLINK)) this.hasUnwritten = true;
    else if (++this.lines > MOST_LINES) void this.write(() => this.rewrite());
    else void this.write(() => appendFile(this.file, lineOf(kept), { mode: 0o600 }));
  }

  private rewrite(): Promise<void> {
    const all = this.audit.all();
    this.lines = all.length;
    this.hasUnwritten = false;
    return replaceFile(this.file, all.map(lineOf).join(''));
  }

  private write(work: () => Promise<void>): Promise<void> {
    return this.inOrder.run(work).catch(() => {
      this.hasUnwritten = true;
    });
  }
}

/** Nothing for a line that a power cut has damaged. */
function entryOf(line: string): KeptEntry[] {
  try {
    const kept: KeptEntry = JSON.parse(line);
    return AUDIT_KINDS.includes(kept.kind) && Number.isFinite(kept.entry.time) ? [kept] : [];
  } catch {
    return [];
  }
}

/** The leading newline ends a line that a power cut has left incomplete. */
function lineOf(kept: KeptEntry): string {
  return `\n${JSON.stringify(kept)}`;
}
