// Persists console sessions across restarts: token hashes in a 0600 file next to the store. A read or write failure
// only means that users must log in again.
import { readFile } from 'node:fs/promises';
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { Mutex } from '../../../core/base/mutex.ts';
import { replaceFile } from '../../../core/base/system/replace-file.ts';
import type { KeptLogins } from './login.ts';

/** Of the file's format. A file without it is of version 1. */
const VERSION = 1;
/** More than 256 sessions with long names need. */
const MOST_BYTES = 1 << 20;

export class LoginFile {
  private readonly file: string;
  private readonly log: Log;
  private written = '';
  private readonly writing = new Mutex();

  constructor(file: string, log: Log) {
    this.file = file;
    this.log = log;
  }

  /** null if the file is missing or unusable. */
  async read(): Promise<KeptLogins | null> {
    try {
      const text = await readFile(this.file, 'utf8');
      return text.length > MOST_BYTES ? null : asLogins(JSON.parse(text));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.failed(error);
      return null;
    }
  }

  /** Writes are serialized and skipped if nothing changed. Never rejects. */
  write(logins: KeptLogins): Promise<void> {
    const text = JSON.stringify({ version: VERSION, ...logins });
    return this.writing.run(async () => {
      if (text === this.written) return;
      try {
        await replaceFile(this.file, text);
        this.written = text;
      } catch (error) {
        this.failed(error);
      }
    });
  }

  private failed(error: unknown): void {
    this.log('warn', 'WEB-NOT-KEPT', { file: this.file, error: errorText(error) });
  }
}

function isTexts(value: unknown, names: readonly string[]): value is Record<string, string> {
  return (
    typeof value === 'object' && value !== null && names.every((name) => typeof Reflect.get(value, name) === 'string')
  );
}

/** Accepts only the shape that write() produces. Throws for a later version, which may restrict a login in new ways. */
function asLogins(value: unknown): KeptLogins | null {
  if (Object(value).version > VERSION) throw new Error('a newer Tidegate wrote it');
  if (!isTexts(value, ['pepper'])) return null;
  const found: unknown = Reflect.get(value, 'sessions');
  if (!Array.isArray(found)) return null;
  const sessions: KeptLogins['sessions'][number][] = [];
  for (const one of found as unknown[]) {
    if (!isTexts(one, ['key', 'username', 'csrf', 'credentials', 'role'])) continue;
    const { key, username, csrf, credentials, role } = one;
    const [endsAt, usedAt]: unknown[] = [Reflect.get(one, 'endsAt'), Reflect.get(one, 'usedAt')];
    if (typeof endsAt !== 'number' || typeof usedAt !== 'number') continue;
    if (role !== 'viewer' && role !== 'operator' && role !== 'admin') continue;
    sessions.push({ key, username, csrf, credentials, role, endsAt, usedAt });
  }
  return { pepper: value.pepper, sessions };
}
