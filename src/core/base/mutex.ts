// A mutex for asynchronous work: one task at a time, in the order of the calls. Not reentrant.

export class Mutex {
  private last: Promise<unknown> = Promise.resolve();

  /** Runs `work` once all earlier work has settled. Its failure reaches only its own caller. */
  run<T>(work: () => Promise<T>): Promise<T> {
    const result = this.last.then(work);
    this.last = result.catch(() => {});
    return result;
  }

  /** Resolves once all work given so far has settled. */
  async idle(): Promise<void> {
    await this.last;
  }
}
