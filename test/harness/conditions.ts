// Lets a test wait for a condition that a helper rechecks after each of its events, without polling.

export class Conditions {
  private readonly waiting = new Map<() => void, () => boolean>();

  /** Resolves at the first check() at which `holds` is true. */
  wait(holds: () => boolean): Promise<void> {
    return new Promise((resolve) => this.waiting.set(resolve, holds));
  }

  check(): void {
    for (const [resolve, holds] of this.waiting) if (holds() && this.waiting.delete(resolve)) resolve();
  }
}
