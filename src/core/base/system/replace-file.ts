// Replaces a file atomically, even across a power failure: write a new file beside it, sync, rename, sync the folder.
// The new file is readable by its owner only. After an error the old file is unchanged, unless only the last step
// failed. Source: rename(2), fsync(2).
import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { type FileHandle, open, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

const MODE = 0o600;
/** The folder may not be read, or its file system cannot sync folders. */
const NO_FOLDER_SYNC: readonly unknown[] = ['EACCES', 'EPERM', 'EINVAL', 'ENOTSUP'];

export interface ReplaceOptions {
  /** Other processes may replace the file too, so the new one gets a name of its own. */
  readonly shared?: boolean;
  /** Called with the complete new file just before the rename, which it can prevent by throwing. */
  readonly beforeRename?: (handle: FileHandle) => Promise<void>;
}

/** Throws the system's error. */
export async function replaceFile(
  file: string,
  data: string | Uint8Array | AsyncIterable<Uint8Array>,
  options: ReplaceOptions = {},
): Promise<void> {
  const draft = options.shared ? draftOf(file, `.${crypto.randomUUID().slice(0, 8)}`) : draftOf(file);
  await rm(draft, { force: true });
  const handle = await open(draft, 'wx', MODE);
  try {
    try {
      await writeFile(handle, data);
      await handle.sync();
      await options.beforeRename?.(handle);
    } finally {
      await handle.close();
    }
    await rename(draft, file);
  } catch (error) {
    await rm(draft, { force: true });
    throw error;
  }
  await open(dirname(file), 'r')
    .then((folder) => folder.sync().finally(() => folder.close()))
    .catch(rethrowFolderError);
}

/** As replaceFile(), but blocks: for a small file that must be on disk before anything else happens. */
export function replaceFileSync(file: string, text: string): void {
  const draft = draftOf(file);
  rmSync(draft, { force: true });
  writeFileSync(draft, text, { flag: 'wx', mode: MODE });
  syncFile(draft);
  renameSync(draft, file);
  syncFolder(dirname(file));
}

/** Blocks until the names in a folder are on disk, where the system can do that. */
export function syncFolder(folder: string): void {
  try {
    syncFile(folder);
  } catch (error) {
    rethrowFolderError(error);
  }
}

/** Blocks until a file, or the names in a folder, are on disk. */
export function syncFile(path: string): void {
  const fd = openSync(path, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** Hidden, so that it is not loaded as configuration. With a fixed name, the next write removes what a crash left. */
function draftOf(file: string, mark = ''): string {
  return join(dirname(file), `.${basename(file)}${mark}.new`);
}

function rethrowFolderError(error: unknown): void {
  if (!NO_FOLDER_SYNC.includes((error as NodeJS.ErrnoException).code)) throw error;
}
