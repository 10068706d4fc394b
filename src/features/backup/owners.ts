// The owners and modes of files. Users and groups travel by name, since their ids differ between machines.
// Source: getent(1).
import { fchmodSync, fchownSync, fstatSync, type Stats } from 'node:fs';
import { errorCode } from '../../core/base/errors.ts';
import { askSystem } from '../../tools/cli/ask-system.ts';
import type { FileRights } from './manifest.ts';

/** A backup must not make a set-user-id program. A folder keeps its set-group-id and sticky bits. */
const [FILE_BITS, FOLDER_BITS] = [0o777, 0o3777];
const GROUP_BITS = 0o070;
/** For chown(2). */
const UNCHANGED = -1;

export class Owners {
  /** The users and groups that apply() could not give a file to. */
  readonly missed = new Set<string>();
  private readonly entries = new Map<string, string[]>();

  async rightsOf({ uid, gid, mode }: Stats): Promise<FileRights> {
    const [[user = String(uid)], [group = String(gid)]] = [
      await this.entry('passwd', uid),
      await this.entry('group', gid),
    ];
    return { user, group, mode: (mode & 0o7777).toString(8).padStart(4, '0') };
  }

  /** Sets as much as this process may. What a missing group was allowed is not passed to another. */
  async apply(fd: number, { user, group, mode }: FileRights): Promise<void> {
    const [uid, gid] = [await this.idOf('passwd', user), await this.idOf('group', group)];
    const hasGroup = gid !== null && isAllowed(() => fchownSync(fd, UNCHANGED, gid));
    const bits = (fstatSync(fd).isDirectory() ? FOLDER_BITS : FILE_BITS) & ~(hasGroup ? 0 : GROUP_BITS);
    isAllowed(() => fchmodSync(fd, Number.parseInt(mode, 8) & bits));
    if (uid === null || !isAllowed(() => fchownSync(fd, uid, UNCHANGED))) this.missed.add(`the user ${user}`);
    if (!hasGroup) this.missed.add(`the group ${group}`);
  }

  private async idOf(database: string, name: string): Promise<number | null> {
    const id = /^\d{1,10}$/.test(name) ? name : (await this.entry(database, name))[2];
    return id === undefined ? null : Number(id);
  }

  /** Name, password and id; empty if there is none. */
  private async entry(database: string, key: string | number): Promise<string[]> {
    const words = [database, String(key)];
    const entry = this.entries.get(words.join()) ?? (await askSystem('getent', words))?.split(':') ?? [];
    this.entries.set(words.join(), entry);
    return entry;
  }
}

/** Those of the paths that have an access control list, which `ls` marks with a plus. Node.js cannot read one. */
export async function withAccessLists(paths: readonly string[]): Promise<string[]> {
  const marked: string[] = [];
  for (const path of paths) if ((await askSystem('ls', ['-ldn', '--', path]))?.[10] === '+') marked.push(path);
  return marked;
}

/** False if the user or the file system may not. EINVAL: the id does not exist in this container. */
function isAllowed(change: () => void): boolean {
  try {
    change();
    return true;
  } catch (error) {
    if (['EPERM', 'EINVAL', 'ENOTSUP', 'ENOSYS'].includes(errorCode(error))) return false;
    throw error;
  }
}
