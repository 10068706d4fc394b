// Finds out whether a folder lies on an SD card or eMMC, also through partitions, dm-crypt, LVM, RAID and overlays.
// Sources: sysfs(5), proc_pid_mountinfo(5), and the kernel's Documentation/driver-api/mmc/mmc-dev-attrs.rst.
import { existsSync, readdirSync, readFileSync, realpathSync, statfsSync } from 'node:fs';
import { basename, join } from 'node:path';

interface Mount {
  readonly number: string;
  readonly point: string;
  readonly source: string;
  /** The folder that takes the writes to an overlay; null for any other mount. */
  readonly upper: string | null;
}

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
    const mounts = readFileSync(join(root, 'proc/self/mountinfo'), 'utf8').trim().split('\n').map(parseMount);
    const own = mountOf(realpathSync(folder), mounts);
    if (own.upper === null) return flashOfMount(own, root);
    const below = own.upper.startsWith('/') ? mountOf(own.upper, mounts) : own;
    if (below.upper === null) return flashOfMount(below, root);
    // The upper layer is out of sight, as in a container. An overlay reports that layer's size, which identifies
    // another mount of the same file system. Only flash is asked for its size, as a network mount may hang.
    const twin = mounts.find((mount) => flashOfMount(mount, root) !== null && haveSameSize(mount.point, folder));
    return twin === undefined ? null : flashOfMount(twin, root);
  } catch {
    return null;
  }
}

function parseMount(line: string): Mount {
  const fields = line.split(' ');
  const [, source, options = ''] = fields.slice(fields.indexOf('-') + 1);
  const upper = /(?:^|,)upperdir=([^,]+)/.exec(options)?.[1];
  return {
    number: fields[2],
    point: unescaped(fields[4]),
    source,
    upper: upper === undefined ? null : unescaped(upper),
  };
}

function unescaped(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
}

/** Goes by the name alone, as an upper layer is often readable only by root. Throws if no mount holds the path. */
function mountOf(path: string, mounts: readonly Mount[]): Mount {
  const above = mounts.filter(({ point }) => `${path}/`.startsWith(point.endsWith('/') ? point : `${point}/`));
  return above.reduce((best, one) => (one.point.length >= best.point.length ? one : best));
}

function haveSameSize(one: string, other: string): boolean {
  if (!existsSync(one)) return false;
  const [a, b] = [statfsSync(one), statfsSync(other)];
  return a.blocks === b.blocks && a.bsize === b.bsize;
}

function flashOfMount({ number, source }: Mount, root: string): FlashDevice | null {
  // btrfs has a number of its own, and the root's source is often /dev/root.
  const names = [join(root, 'sys/dev/block', number), join(root, 'sys/class/block', basename(source))];
  const device = names.find((name) => existsSync(name));
  return device === undefined ? null : flashOf(device);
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
