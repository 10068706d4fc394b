// Real file systems in temporary folders, which a test can fill, break and restore. Root only.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder } from './folders.ts';

export function canMount(): boolean {
  return existsSync('/dev/loop-control') && spawnSync('unshare', ['-m', 'mkfs.ext4', '-V']).status === 0;
}

/** An ext4 on a loop device. */
export class TestDisk {
  readonly folder: string;
  private readonly home: string;
  private readonly image: string;

  /** @param home an empty folder for its image */
  constructor(megabytes = 96, home = tempFolder()) {
    const image = join(home, 'image');
    [this.home, this.image, this.folder] = [home, image, join(home, 'mounted')];
    writeFileSync(image, '');
    truncateSync(image, megabytes << 20);
    mkdirSync(this.folder);
    execFileSync('mkfs.ext4', ['-q', '-m', '0', image]);
    execFileSync('mount', ['-o', 'loop,nobarrier', image, this.folder]);
  }

  /** Another program takes all the room, or all but `leftBytes`. */
  fill(leftBytes = 0): void {
    const script = `head -c ${leftBytes} /dev/zero > left; fallocate -l 1G filler; cat /dev/zero >> filler; rm left`;
    spawnSync('sh', ['-c', script], { cwd: this.folder });
  }

  /** Every write to the store fails, also through descriptors that are open. */
  fail(): void {
    execFileSync('sh', ['-c', 'chattr +i data/t.db*'], { cwd: this.folder });
  }

  /** The kernel allows this only while no file is open for writing. */
  readOnly(): void {
    this.restore();
    execFileSync('mount', ['-o', 'remount,ro', this.folder]);
  }

  /** Sets a field of a file's inode, as debugfs names it. No file may be open. */
  setInode(file: string, field: string, value: string): void {
    // Another program's mount namespace may keep the image mounted, and would hide the change. So a copy gets it.
    execFileSync('mount', ['-o', 'remount,ro', this.folder]);
    execFileSync('umount', [this.folder]);
    execFileSync('sh', ['-c', 'cp image copy && mv copy image'], { cwd: this.home });
    execFileSync('debugfs', ['-w', '-n', '-R', `set_inode_field ${file} ${field} ${value}`, this.image], {
      stdio: 'ignore',
    });
    execFileSync('mount', ['-o', 'loop,nobarrier', this.image, this.folder]);
  }

  /** Loses what the device has not been sent. No file may be open. */
  cutPower(): void {
    execFileSync('cp', ['image', 'copy'], { cwd: this.home });
    execFileSync('umount', ['-l', this.folder]);
    execFileSync('mv', ['copy', 'image'], { cwd: this.home });
    execFileSync('mount', ['-o', 'loop,nobarrier', this.image, this.folder]);
  }

  /** Whether the device fails every write. Its image must lie on another TestDisk. */
  breakDevice(isBroken: boolean): void {
    execFileSync('chattr', [isBroken ? '+i' : '-i', this.image]);
  }

  restore(): void {
    execFileSync('mount', ['-o', 'remount,rw', this.folder]);
    spawnSync('sh', ['-c', 'chattr -i data/t.db*; rm -f filler'], { cwd: this.folder });
  }

  remove(): void {
    execFileSync('umount', ['-l', this.folder]);
    rmSync(this.home, { recursive: true });
  }
}
