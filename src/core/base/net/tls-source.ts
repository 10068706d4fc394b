// The source of TLS material for every client and server: what was built from a tls block, rebuilt when its files
// change. The files are compared at each use, so a renewal needs no signal and no watcher, however it is made: written
// in place, renamed, or by swapping a symbolic link. While the files are unusable, as they are halfway through a
// renewal, the last good material stays in use; gateway/certificates.ts reports that.
import { statSync } from 'node:fs';
import { isPemText } from './pem.ts';

/** The keys of a client's or server's tls block that name a file. */
const FILE_KEYS: ReadonlySet<string> = new Set([
  ...['ca', 'cert', 'key'],
  ...['cacertfile', 'certfile', 'keyfile', 'crlfile', 'ocspFile', 'ticketKeys'],
  // psk.file
  'file',
]);

/** The files that TLS settings name, at any depth. Inline PEM is left out. */
export function tlsFiles(settings: object): string[] {
  return Object.entries(settings).flatMap(([key, value]: [string, unknown]) => {
    if (typeof value === 'object' && value !== null) return tlsFiles(value);
    return typeof value === 'string' && value !== '' && FILE_KEYS.has(key) && !isPemText(value) ? [value] : [];
  });
}

/** A text that changes whenever one of the files does. Follows symbolic links. */
export function stampOf(files: readonly string[]): string {
  const stamps = files.map((file) => {
    try {
      const { dev, ino, size, mtimeNs, ctimeNs } = statSync(file, { bigint: true });
      return `${dev}:${ino}:${size}:${mtimeNs}:${ctimeNs}`;
    } catch {
      return 'unreadable';
    }
  });
  return stamps.join(' ');
}

export class TlsSource<Material> {
  private readonly files: readonly string[];
  private readonly build: () => Material;
  private good: { readonly material: Material; readonly stamp: string } | null = null;
  private bad: { readonly error: unknown; readonly stamp: string } | null = null;

  /** @param build reads the files that `settings` name; throws if they are unusable */
  constructor(settings: object, build: () => Material) {
    this.files = tlsFiles(settings);
    this.build = build;
  }

  /** Why the files were unusable at the last current(); null if they were fine. */
  get error(): unknown {
    return this.bad?.error ?? null;
  }

  /** The same object until the files change. Throws what `build` throws if they have never been usable. */
  current(): Material {
    // Taken first, so that a file that changes while it is read is read again next time.
    const stamp = stampOf(this.files);
    if (stamp === this.good?.stamp) this.bad = null;
    else if (this.good === null || stamp !== this.bad?.stamp || isTransient(this.bad.error)) this.renew(stamp);
    if (this.good === null) throw this.error;
    return this.good.material;
  }

  private renew(stamp: string): void {
    try {
      this.good = { material: this.build(), stamp };
      this.bad = null;
    } catch (error) {
      this.bad = { error, stamp };
    }
  }
}

/** Whether reading may succeed next time although the files stay as they are. */
function isTransient(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return ['EMFILE', 'ENFILE', 'ENOMEM', 'EIO'].includes(String(Reflect.get(error, 'code'))) || isTransient(error.cause);
}
