// One attempt to open the store: collects packs until the writer thread reports a result. The caller decides how to
// handle a damaged file.
import type { Pack } from './restore.ts';
import { Restorer } from './restore.ts';

/** The result of loading the store. */
export interface StoreContents {
  readonly restorer: Restorer;
  /** The current steady time; null if nothing is stored and there is no room for a file. */
  readonly steadyMs: number | null;
}

export class Opening {
  /** The loaded data, or null if the file is damaged. */
  readonly answer: Promise<StoreContents | null>;
  private readonly restorer = new Restorer();
  private resolve: (found: StoreContents | null) => void = () => {};
  private reject: (error: unknown) => void = () => {};

  constructor() {
    this.answer = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }

  add(pack: Pack): void {
    this.restorer.add(pack);
  }

  /** `skipped`: rows of an older format that could not be read. */
  loaded(steadyMs: number, skipped: number): void {
    this.restorer.skipped += skipped;
    this.resolve({ restorer: this.restorer, steadyMs });
  }

  /** There is no file, and no room for one. */
  nothing(): void {
    this.resolve({ restorer: this.restorer, steadyMs: null });
  }

  damaged(): void {
    this.resolve(null);
  }

  fail(error: unknown): void {
    this.reject(error);
  }
}
