// Finds out whether a folder lies on an SD card or eMMC, also through partitions, dm-crypt, LVM and RAID.
// Sources: sysfs(5), proc_pid_mountinfo(5), and the kernel's Documentation/driver-api/mmc/mmc-dev-attrs.rst.
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';

export interface FlashDevice {
  readonly name: string;
  readonly kind: 'an SD card' | 'eMMC';
}

/**
 * Returns null for any other disk, and where the system does not say.
 * @param root where /proc and /sys are
 */
export function flashUnder(folder: string, root = '/'): FlashDevice | null {
  try {
    const path = `${realpathSync(folder)}/`;
    const mounts = readFileSync(join(root, 'proc/self/mountinfo'), 'utf8').trim().split('\n').map(parseMount);
    const above = mounts.filter(({ point }) => path.startsWith(point.endsWith('/') ? point : `${point}/`));
    const { number, source } = above.reduce((best, one) => (one.point.length >= best.point.length ? one : best));
    // btrfs has a number of its own, and the root's source is often /dev/root.
    const names = [join(root, 'sys/dev/block', number), join(root, 'sys/class/block', basename(source))];
    const device = names.find((name) => existsSync(name));
    return device === undefined ? null : flashOf(device);
  } catch {
    return null;
  }
}

function parseMount(line: string): { number: string; point: string; source: string } {
  const fields = line.split(' ');
  const point = fields[4].replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
  return { number: fields[2], point, source: fields[fields.indexOf('-') + 2] };
}

function flashOf(device: string): FlashDevice | null {
  const path = realpathSync(device);
  const [, disk, name] = /^(.*?\/(mmcblk\d+))(?:\/|$)/.exec(path) ?? [];
  if (disk !== undefined)
    return { name, kind: readFileSync(join(disk, 'device/type'), 'utf8').trim() === 'MMC' ? 'eMMC' : 'an SD card' };
  const slaves = join(path, 'slaves');
  const below = existsSync(slaves) ? readdirSync(slaves) : [];
  return below.map((slave) => flashOf(join(slaves, slave))).find((found) => found !== null) ?? null;
}
