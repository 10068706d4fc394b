// Holds the state of machine.ts and makes the disk follow it. This is the only place that writes for trials and starts.
import { NotKept } from '../edits/kept.ts';
import { type KeptDisk, step, type TrialEvent, type TrialsState, writesOf } from './machine.ts';
import type { KeptStorage } from './saved.ts';

export class TrialsRecorder<Previous = unknown> {
  state: TrialsState<Previous> = { disk: { text: '', record: {} }, trial: null };
  private readonly storage: KeptStorage;
  /** What the disk really holds. It lags behind the state while it is full. */
  private written = this.state.disk;

  constructor(storage: KeptStorage) {
    this.storage = storage;
  }

  get lags(): boolean {
    return writesOf(this.written, this.state.disk).length > 0;
  }

  /** Reads what the last process has left. */
  async open(): Promise<void> {
    // The load of the configuration reports a file that cannot be read.
    const text = await this.storage.readText().catch(() => '');
    this.written = { text, record: await this.storage.readRecord(text) };
    this.state = step({ disk: this.written, trial: null }, { kind: 'read', text });
  }

  /** Takes over an edit that a person has made in 50-console.conf. */
  async refresh(): Promise<void> {
    const text = await this.storage.readText().catch(() => this.written.text);
    if (text === this.written.text) return;
    this.written = { ...this.written, text };
    this.note({ kind: 'read', text });
  }

  /** Takes a step that holds even if the disk cannot follow. */
  note(event: TrialEvent<Previous>): void {
    this.state = step(this.state, event);
  }

  /** Lets the disk catch up. Returns the error if it cannot. */
  async flush(): Promise<NotKept | null> {
    await this.refresh();
    return this.write(this.state.disk);
  }

  /** Takes a step only if a start would then run what it promises. Throws NotKept otherwise. */
  async commit(event: TrialEvent<Previous>): Promise<void> {
    await this.refresh();
    const before = this.state.disk;
    const { disk } = step(this.state, event);
    const error = await this.write(disk);
    const holds = (of: (one: KeptDisk) => unknown): boolean => of(disk) === of(before) || of(disk) === of(this.written);
    // A new text voids the rest of the old record.
    const isInForce =
      disk.text === before.text
        ? holds(({ record }) => record.files?.digest) && holds(({ record }) => record.kept?.trial)
        : holds(({ text }) => text);
    if (error !== null && !isInForce) throw error;
    this.note(event);
  }

  private async write(to: KeptDisk): Promise<NotKept | null> {
    for (const write of writesOf(this.written, to)) {
      try {
        await this.storage.write(write);
        this.written = { ...this.written, ...write };
      } catch (error) {
        // The file is in place if only the sync of its folder has failed.
        if ('text' in write && (await this.storage.readText().catch(() => null)) === write.text)
          this.written = { ...this.written, ...write };
        return new NotKept(error);
      }
    }
    return null;
  }
}
