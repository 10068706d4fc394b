// What one load of the configuration has found on the disk. A later load that is given it finds the same, whatever has
// become of the files, so other kept changes can be laid over the configuration in force.

export class DiskSnapshot {
  private readonly outcomes = new Map<string, { readonly value: unknown } | { readonly error: unknown }>();

  /** Calls `read` once for each key, and from then on returns or throws what it did. */
  once<T>(key: string, read: () => T): T {
    let outcome = this.outcomes.get(key);
    try {
      outcome ??= { value: read() };
    } catch (error) {
      outcome = { error };
    }
    this.outcomes.set(key, outcome);
    if ('error' in outcome) throw outcome.error;
    return outcome.value as T;
  }
}
