// The room on the file system of a folder, and whether it is a disk at all. Used by the store, the recording, their
// status and `doctor`.
import { mkdtempSync, rmdirSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Values of f_type in statfs(2). */
const TMPFS = 0x01021994;
const RAMFS = 0x858458f6;
const OVERLAY = 0x794c7630;
/** The size that tmpfs, and no file system on a disk, reports for an empty folder. */
const TMPFS_FOLDER_BYTES = 40;

export interface DiskRoom {
  /** What an unprivileged process may still write. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Both are Infinity if the file system has no size, as an unlimited tmpfs, or does not tell it. */
export function roomIn(folder: string): DiskRoom {
  try {
    const { bavail, blocks, bsize } = statfsSync(folder);
    if (blocks > 0) return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
  } catch {
    // A full disk then shows only as a failed write.
  }
  return { freeBytes: Number.POSITIVE_INFINITY, totalBytes: Number.POSITIVE_INFINITY };
}

/** Whether what is written to a folder stays in RAM, so that a reboot loses it. False if that cannot be found out. */
export function isInMemory(folder: string): boolean {
  try {
    const { type, blocks } = statfsSync(folder);
    if (type !== OVERLAY) return type === TMPFS || type === RAMFS;
    // The upper layer is often mounted out of sight, by an initramfs or a container's host. A new folder lies in it.
    const probe = mkdtempSync(join(folder, '.tidegate-'));
    const { size } = statSync(probe);
    rmdirSync(probe);
    return size === TMPFS_FOLDER_BYTES || blocks === 0;
  } catch {
    return false;
  }
}
