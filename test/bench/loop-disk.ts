// ext4 on a loop device, whose counters show what a card would be sent, the journal included. Needs root.
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import path from 'node:path';

/** The unit and the fields of /sys/block/DEVICE/stat: Documentation/block/stat.rst of Linux. */
const SECTOR_BYTES = 512;
const WRITTEN_SECTORS = 6;
const FLUSHES = 15;

const run = (program: string, ...words: string[]): string => execFileSync(program, words, { encoding: 'utf8' }).trim();

export class LoopDisk {
  readonly folder: string;
  private readonly device: string;

  /** Mounts a new disk on `folder`. */
  constructor(folder: string) {
    this.folder = folder;
    const image = `${folder}.img`;
    // Otherwise the kernel would initialise the file system during the measurement.
    run('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0,lazy_journal_init=0', image, '2G');
    run('mount', '-o', 'loop', image, folder);
    rmSync(image);
    this.device = path.basename(run('findmnt', '-n', '-o', 'SOURCE', folder));
  }

  /** Includes what was still in the page cache. */
  written(): { bytes: number; flushes: number } {
    run('sync', '-f', this.folder);
    const fields = readFileSync(`/sys/block/${this.device}/stat`, 'utf8').trim().split(/\s+/);
    return { bytes: Number(fields[WRITTEN_SECTORS]) * SECTOR_BYTES, flushes: Number(fields[FLUSHES]) };
  }

  remove(): void {
    run('umount', this.folder);
  }
}
