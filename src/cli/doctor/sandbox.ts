// What the service's unit lets it do with a path, whoever owns the file. Source: systemd.exec(5), "Sandboxing".
import { existsSync, realpathSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { liesIn, type ServiceUnit, wordsOf } from '../service.ts';

export interface Mount {
  readonly folder: string;
  readonly access: 'writable' | 'read-only' | 'hidden';
  /** The key of the unit that decides this. */
  readonly setting: string;
}

const HOMES = ['/home', '/root', '/run/user'];
const SYSTEM = ['/usr', '/boot', '/efi'];
/** By the value of ProtectSystem. */
const PROTECTED: Readonly<Record<string, readonly string[]>> = {
  yes: SYSTEM,
  full: [...SYSTEM, '/etc'],
  strict: ['/'],
};
const MANAGED = {
  StateDirectory: '/var/lib',
  LogsDirectory: '/var/log',
  RuntimeDirectory: '/run',
  CacheDirectory: '/var/cache',
} as const;

/** At the start, systemd creates these and gives them to the service's user. */
export function managedFolders(unit: ServiceUnit): string[] {
  return Object.entries(MANAGED).flatMap(([key, base]) => wordsOf(unit, key).map((name) => join(base, name)));
}

/** The innermost mount that holds `path`; null if the unit says nothing about it. */
export function mountOf(unit: ServiceUnit, path: string): Mount | null {
  const real = realPath(path);
  const around = mountsOf(unit).filter(({ folder }) => folder === '/' || liesIn(real, [folder]));
  return around.sort((a, b) => b.folder.length - a.folder.length)[0] ?? null;
}

/** Of two mounts of the same folder, the earlier one counts. */
function mountsOf(unit: ServiceUnit): Mount[] {
  const mounts = (setting: string, access: Mount['access'], folders: readonly string[]): Mount[] =>
    folders.map((folder) => ({ folder: realPath(folder), access, setting }));
  // A leading "-" lets systemd skip a path that is missing.
  const listed = (key: string, access: Mount['access']): Mount[] => {
    const paths = wordsOf(unit, key).map((word) => word.replace(/^[-+]+/, ''));
    return mounts(key, access, paths.filter(existsSync));
  };
  const home = unit.get('ProtectHome') ?? 'no';
  const bound = wordsOf(unit, 'BindPaths').flatMap((word) => word.split(':')[1] ?? []);
  const temporary = (unit.get('PrivateTmp') ?? 'no') === 'no' ? [] : ['/tmp', '/var/tmp'];
  return [
    ...listed('InaccessiblePaths', 'hidden'),
    ...mounts('ProtectHome', home === 'read-only' ? home : 'hidden', home === 'no' ? [] : HOMES),
    ...listed('ReadOnlyPaths', 'read-only'),
    ...listed('ReadWritePaths', 'writable'),
    ...mounts('', 'writable', [...managedFolders(unit), ...bound, ...temporary, '/dev']),
    ...mounts('ProtectSystem', 'read-only', PROTECTED[unit.get('ProtectSystem') ?? ''] ?? []),
  ];
}

/** The nearest folder that exists. */
export function existingFolder(folder: string): string {
  let at = folder;
  while (!existsSync(at) && dirname(at) !== at) at = dirname(at);
  return at;
}

/** Follows the links in the part that exists. */
function realPath(path: string): string {
  const known = existingFolder(path);
  return join(realpathSync(known), relative(known, path));
}
