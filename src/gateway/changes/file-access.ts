// The files that a change over REST or from a desk may name. It can choose what a log or a store contains, so those
// stay in the gateway's folders, apart from every file that is read or run; and no code comes from where they may be.
// Paths are compared with their links resolved. A file that is named already, or by the box's own files, is not judged.
import { lstatSync, readlinkSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { orNull } from '../../core/base/errors.ts';
import type { Loaded } from '../config/config.ts';
import { isWritten, type NamedFile, namedFiles } from '../config/named-files.ts';
import { keptPath } from '../edits/kept.ts';
import { filesBesideStore } from '../options.ts';

/** Both as in Linux. */
const MOST_LINKS = 40;
const LONGEST_PATH = 4096;
/** Below the working directory; the default place of a store. */
const DATA_FOLDER = 'data';
/** systemd.exec(5): the folders that were made for the service. */
const SERVICE_FOLDERS = ['STATE_DIRECTORY', 'LOGS_DIRECTORY'];
/** What may be placed in a folder that the gateway shares with others. */
const PLAIN_NAME = /\/[^./][^/]*\.(log|db)$/;
/** What is added to the name of a log or a store, as in x.log.1 and x.db-wal. */
const COMPANION = /^(\.|-wal|-shm|-journal)/;
/** A plugin or a configuration file may come to import or include these. */
const LOADABLE = /\.([cm]?[jt]s|node|wasm|conf|hocon|toml)$|\/package\.json$|\/node_modules\//i;

/** A file, by its real path. */
type RealFile = Pick<NamedFile, 'key' | 'path' | 'use'>;

/**
 * Throws if `after` names a file that it may not.
 * @param own the configuration without any change from afar
 */
export function checkFileAccess(before: Loaded, after: Loaded, own: () => Loaded): void {
  const newIn = (files: readonly NamedFile[], { tree }: Loaded): NamedFile[] => {
    const known = new Set(namedFiles(tree).map(identity));
    return files.filter((file) => !known.has(identity(file)));
  };
  const judged = namedFiles(after.tree).filter(({ use }) => use !== 'read' && use !== 'secret');
  const changed = newIn(judged, before);
  if (changed.length === 0) return;
  const box = own();
  const access = new FileAccess(box, [before, after]);
  for (const file of newIn(changed, box))
    for (const real of realPaths(file, after)) {
      const why = access.refusal({ ...file, path: real });
      if (why !== null) throw new Error(`${file.key}: ${file.path} ${why}`);
    }
}

function identity({ key, path }: NamedFile): string {
  return `${key}\0${path}`;
}

class FileAccess {
  private readonly listed: readonly string[];
  /** Open with everything below them. */
  private readonly whole: readonly string[];
  /** Open for a PLAIN_NAME. */
  private readonly shared: readonly string[];
  private readonly taken: readonly RealFile[];
  private readonly dropIns: string | null;

  constructor(box: Loaded, others: readonly Loaded[]) {
    const given = SERVICE_FOLDERS.flatMap((name) => process.env[name]?.split(':') ?? []).filter(path.isAbsolute);
    const written = namedFiles(box.tree).filter((file) => file.isUsed && isWritten(file));
    const own = [DATA_FOLDER, ...written.map((file) => path.dirname(file.path))].map(realOf);
    const kept = keptPath(box);
    this.listed = box.config.remoteChanges.folders.filter((folder) => folder !== '').map(realOf);
    this.whole = [...this.listed, ...given.map(realOf), ...own.filter((folder) => !isShared(folder, box))];
    this.shared = [...own, realOf('.')];
    this.taken = [box, ...others].flatMap(filesOf);
    this.dropIns = kept && realOf(path.dirname(kept));
  }

  /** Completes a sentence about the file; null if it may be named. */
  refusal(file: RealFile): string | null {
    const { use, path: real } = file;
    if (use === 'code')
      return this.isOpen(real) || this.taken.some((other) => isWritten(other) && covers(other, real))
        ? 'lies where a change from afar can write, so no code is loaded from there'
        : null;
    if (use === 'sent')
      return this.listed.some((folder) => isWithin(real, folder))
        ? null
        : 'would be sent to a server; name it in the configuration file, or its folder in remote_changes.folders';
    if (use !== 'socket' && !this.isOpen(real))
      return "is outside the gateway's own folders; the configuration file can list more in remote_changes.folders";
    if (LOADABLE.test(real) || (this.dropIns !== null && isWithin(real, this.dropIns)))
      return 'could be taken for code or configuration';
    if (use === 'socket') return null;
    const other = this.taken.find((one) => collides(file, one));
    if (other !== undefined) return `belongs to ${other.key}`;
    return isOrdinary(real) ? null : 'is not an ordinary file with a single name';
  }

  private isOpen(real: string): boolean {
    const isPlain = PLAIN_NAME.test(real) && this.shared.includes(path.dirname(real));
    return isPlain || this.whole.some((folder) => isWithin(real, folder));
  }
}

/** Whether a folder is for more than the gateway's data. */
function isShared(folder: string, { files }: Loaded): boolean {
  const foreign = [...files, homedir(), fileURLToPath(import.meta.url), '/var/log', '/var/lib', '/dev'];
  const mode = orNull(() => statSync(folder).mode) ?? 0;
  // Sticky, as /tmp is.
  return (mode & 0o1000) !== 0 || foreign.some((one) => isWithin(realOf(one), folder));
}

function filesOf(loaded: Loaded): RealFile[] {
  const files: RealFile[] = [
    ...namedFiles(loaded.tree),
    ...filesBesideStore(loaded.config).map(([key, file]) => ({ key, path: file, use: 'store' as const })),
    ...loaded.files.map((file) => ({ key: 'the configuration', path: file, use: 'read' as const })),
  ];
  return files.flatMap((file) => orNull(() => realPaths(file, loaded))?.map((real) => ({ ...file, path: real })) ?? []);
}

/** Logs may share a file, and so may tables. */
function collides(file: RealFile, other: RealFile): boolean {
  if (other.key === file.key || (other.use === 'log' && file.use === 'log')) return false;
  if (other.path === file.path && [file, other].every(({ key }) => /^tables\..*\.path$/.test(key))) return false;
  return covers(other, file.path) || covers(file, other.path);
}

/** A file that is written has companions, and one that is read may be a folder. */
function covers(file: RealFile, real: string): boolean {
  const hasCompanion = isWritten(file) && real.startsWith(file.path) && COMPANION.test(real.slice(file.path.length));
  return hasCompanion || isWithin(real, file.path);
}

/** A device, a pipe or a hard link leads out of its folder. */
function isOrdinary(real: string): boolean {
  const found = orNull(() => lstatSync(real));
  return found === null || (found.isFile() && found.nlink === 1);
}

function isWithin(real: string, folder: string): boolean {
  return real === folder || real.startsWith(path.join(folder, '/'));
}

/** Node.js removes `..` from the text of a path, while the system follows the links before it. Both count. */
function realPaths({ path: file, use }: RealFile, { files }: Loaded): string[] {
  if (use === 'code') return [realOf(path.resolve(path.dirname(files[0] ?? '.'), file))];
  return [...new Set([realOf(path.resolve(file)), realOf(file)])];
}

/** Like realpath(3), but also for a file that does not exist yet, and for a link to one. */
export function realOf(file: string): string {
  if (file.length > LONGEST_PATH) throw new Error(`a path has more than ${LONGEST_PATH} characters`);
  const names = file.split('/');
  let real = path.isAbsolute(file) ? '/' : process.cwd();
  for (let links = 0; names.length > 0; ) {
    const next = path.join(real, names.shift() as string);
    const target = orNull(() => readlinkSync(next));
    if (target === null) real = next;
    else if (++links > MOST_LINKS) throw new Error(`${file}: too many symbolic links`);
    else {
      if (path.isAbsolute(target)) real = '/';
      names.unshift(...target.split('/'));
    }
  }
  return real;
}
