// A small text file that is replaced atomically, and never over changes made by another process.

import type { Stats } from 'node:fs';
import { type FileHandle, mkdir, stat } from 'node:fs/promises';
import path from 'node:path';
import { errorCode } from '../../core/base/errors.ts';
import { loadRegularFile } from '../../core/base/system/regular-file.ts';
import { replaceFile } from '../../core/base/system/replace-file.ts';
import { decodeFile } from '../../core/base/text/user-text.ts';

/** Enough for 50,000 users with their roles. */
const LARGEST_BYTES = 64 * 1024 * 1024;

export interface ReadText {
  /** null: there is no such file. */
  readonly text: string | null;
  readonly mode: number;
  /** Identifies this version of the file. */
  readonly mark: string;
}

const NONE: ReadText = { text: null, mode: 0, mark: '' };

export class KeptText {
  private readonly path: string;
  private mark = '';

  constructor(file: string) {
    this.path = file;
  }

  /** Throws on file system errors, and if the file is not a regular file, is too large or cannot be decoded. */
  async read(): Promise<ReadText> {
    try {
      const { bytes, stats } = await loadRegularFile(this.path, LARGEST_BYTES);
      return { text: decodeFile(bytes, 'json'), mode: stats.mode & 0o7777, mark: markOf(stats) };
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return NONE;
      throw error;
    }
  }

  /** Accepts the version that was read as current, so the next write may replace it. */
  take({ mark }: ReadText): void {
    this.mark = mark;
  }

  /** Writes and syncs. Throws on failure; the file is unchanged unless only the final folder sync failed. */
  async write(text: string): Promise<void> {
    // The next start would refuse it.
    if (Buffer.byteLength(text) > LARGEST_BYTES) throw new Error(`it would be larger than ${LARGEST_BYTES} bytes`);
    if ((await this.markOnDisk()) !== this.mark)
      throw new Error('the file was modified by another process; reload the configuration first');
    await mkdir(path.dirname(this.path), { mode: 0o700, recursive: true });
    let written = this.mark;
    const beforeRename = async (handle: FileHandle): Promise<void> => {
      written = markOf(await handle.stat());
    };
    try {
      await replaceFile(this.path, text, { beforeRename });
    } catch (error) {
      if ((await this.markOnDisk()) === written) this.mark = written;
      throw error;
    }
    this.mark = written;
  }

  private markOnDisk(): Promise<string> {
    return stat(this.path).then(markOf, (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return '';
      throw error;
    });
  }
}

function markOf({ ino, size, mtimeMs }: Stats): string {
  return `${ino} ${size} ${mtimeMs}`;
}
