// What one load of the configuration has found on the disk. A later load that is given it finds the same, whatever has
// become of the files, so other kept changes can be laid over the configuration in force.
import { basename, dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';

type ReadOutcome = { readonly value: unknown } | { readonly error: unknown };

function outcomeOf(read: () => unknown): ReadOutcome {
  try {
    return { value: read() };
  } catch (error) {
    return { error };
  }
}

export class DiskSnapshot {
  private readonly reads = new Map<string, { readonly read: () => unknown; readonly outcome: ReadOutcome }>();
  private readonly derived = new Map<string, WeakRef<object>>();

  /** Calls `make`, which depends only on these files and on `key`, unless its last result is still in use. */
  derive<T extends object>(key: string, make: () => T): T {
    for (const [other, result] of this.derived) if (result.deref() === undefined) this.derived.delete(other);
    const result = (this.derived.get(key)?.deref() as T | undefined) ?? make();
    this.derived.set(key, new WeakRef(result));
    return result;
  }

  /** Calls `read` once for each key, and from then on returns or throws what it did. */
  once<T>(key: string, read: () => T): T {
    const first = this.reads.get(key) ?? { read, outcome: outcomeOf(read) };
    this.reads.set(key, first);
    const { outcome } = first;
    if ('error' in outcome) throw outcome.error;
    return outcome.value as T;
  }

  /** Whether a new load would find the same on the disk. */
  isCurrent(): boolean {
    return [...this.reads.values()].every(({ read, outcome }) => isDeepStrictEqual(outcomeOf(read), outcome));
  }
}

/** A disk that has only these files, by their absolute paths, and no links. */
export class GivenFiles extends DiskSnapshot {
  private readonly files: ReadonlyMap<string, () => Buffer>;

  constructor(files: ReadonlyMap<string, () => Buffer>) {
    super();
    this.files = files;
  }

  override once<T>(key: string, read: () => T): T {
    const [, question, path] = /^(?:(real|list|exists) )?(\/.*)/s.exec(key) ?? [];
    return super.once(key, path === undefined ? read : () => this.answer(question, path) as T);
  }

  private answer(question: string | undefined, path: string): unknown {
    if (question === 'real') return path;
    if (question === 'exists') return this.files.has(path);
    if (question === 'list')
      return [...this.files.keys()].flatMap((file) => (dirname(file) === path ? basename(file) : []));
    const read = this.files.get(path);
    if (read === undefined) throw Object.assign(new Error(`there is no ${path}`), { code: 'ENOENT' });
    return read();
  }
}
