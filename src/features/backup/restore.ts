// `tidegate restore FOLDER`: puts the files of a backup (backup.ts) back. It plans one step for each place of the
// gateway (layout.ts), and checks the copies. It then writes drafts beside their places, and only when all are on the
// disk, renames the old files aside and the drafts into place. No file is deleted or overwritten, so after a kill the
// same command completes the work. It does not depend on the configuration, which a later release may refuse.
import {
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { Command } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { syncFolder } from '../../core/base/system/replace-file.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import { withNoun } from '../../core/base/text/plural.ts';
import { isInUse } from '../../core/store/sqlite/open.ts';
import { realOf } from '../../gateway/changes/file-access.ts';
import { dropInNames, FOLDER } from '../../gateway/config/drop-ins.ts';
import { DiskSnapshot } from '../../gateway/config/snapshot.ts';
import type { GatewayFile } from '../../tools/admin/admin.ts';
import type { Context, Io } from '../../tools/cli/command.ts';
import { liesIn } from '../../tools/cli/service.ts';
import { collect } from '../../tools/cli/usage.ts';
import { COMPANIONS, cannot, clearingUp, failed, printLine, sha256Of, withProgress } from './copying.ts';
import { Custody, isTrustedLink, type Layout, layoutOf } from './layout.ts';
import { type Manifest, readManifest, type SavedFile } from './manifest.ts';
import { Owners } from './owners.ts';
import { gatewaysOf } from './running.ts';

interface RestoreOptions {
  readonly dryRun?: boolean;
  readonly force?: boolean;
  readonly table?: readonly string[];
  readonly workdir?: string;
  readonly set?: readonly string[];
}

interface RestoreStep {
  /** Absolute, and without links on the way. */
  readonly path: string;
  /** Absent = the backup has no such file, so the one that is here does not belong to it. */
  readonly saved?: SavedFile;
  /** The endings of the files that belong to this place. */
  readonly endings: readonly string[];
  /** Why the file that is there stays, if it does. */
  readonly left?: string;
}

type Rename = readonly [from: string, to: string];

class Restoration {
  private readonly folder: string;
  private readonly io: Io;
  private readonly manifest: Manifest;
  private readonly workdir: string;
  private readonly main: string;
  private readonly owners = new Owners();

  constructor(folder: string, manifest: Manifest, workdir: string | undefined, io: Io) {
    this.folder = folder;
    this.io = io;
    this.manifest = manifest;
    this.workdir = workdir === undefined ? manifest.workdir : realOf(resolve(workdir));
    this.main = this.placeOf(manifest.files[0]);
  }

  async run({ dryRun, force, table, set }: RestoreOptions): Promise<void> {
    const { io, manifest } = this;
    const saved = (path: string): boolean => manifest.files.some((one) => this.placeOf(one) === path);
    if (table !== undefined && !isThere(this.main))
      throw failed(`there is no ${this.main}; if the gateway's folder has moved, name it with --workdir`);
    const { places, tables } = layoutOf(manifest, this.folder, this.workdir, set);
    const only = table && this.filesOfTables(tables, table, saved);
    for (const one of manifest.files)
      if (only?.includes(this.placeOf(one)) !== false) await this.read(one, `use ${this.copyOf(one)}`);
    const all = this.stepsFor(places, only);
    const differing: RestoreStep[] = [];
    for (const step of all) if (!(await this.isInPlace(step))) differing.push(step);
    const steps = differing.filter(({ left }) => left === undefined);
    const obstacle = (await this.whoRuns(places)) ?? (force ? null : whatIsInTheWay(steps));
    if (obstacle !== null && !dryRun) throw failed(obstacle);
    const lostLinks = table === undefined ? this.lostLinks(steps) : [];
    const lines = all.map((step) => (differing.includes(step) ? lineOf(step) : `unchanged  ${step.path}`));
    if (!dryRun && steps.length > 0) await this.carryOut(steps, places, table ? undefined : all[0]);
    if (!dryRun && table === undefined) await this.makeBareFolders(places);
    for (const line of lines) printLine(io.stdout, line);
    for (const text of lostLinks) printLine(io.stderr, `warning: ${text}`);
    for (const text of (table ? [] : manifest.omitted) ?? []) printLine(io.stderr, `not in the backup: ${text}`);
    if (obstacle !== null) printLine(io.stderr, `warning: ${obstacle}`);
    for (const owner of this.owners.missed)
      printLine(io.stderr, `warning: ${owner} has not got its files: it does not exist here, or this takes root`);
    printLine(io.stdout, `the backup of ${manifest.time} is ${dryRun ? 'intact; this was a dry run' : 'restored'}`);
  }

  private carryOut(steps: readonly RestoreStep[], places: readonly GatewayFile[], main?: RestoreStep): Promise<void> {
    const clear = (): void => {
      for (const { path } of steps) if (existsSync(draftOf(path))) rmSync(draftOf(path));
    };
    return clearingUp(clear, async () => {
      for (const { path, saved } of steps) if (saved !== undefined) await this.writeDraft(path, saved);
      // Writing may have taken minutes.
      const started = await this.whoRuns(places);
      if (started !== null) throw failed(started);
      swap(steps, main);
    });
  }

  private placeOf({ path }: { readonly path: string }): string {
    return resolve(this.workdir, path);
  }

  private copyOf({ name }: SavedFile): string {
    return join(this.folder, name);
  }

  /** Throws unless the copy is what the list says. @param take gets its contents on the way */
  private read(saved: SavedFile, action: string, take?: (piece: Buffer) => void): Promise<void> {
    let doneBytes = 0;
    return withProgress(this.io.stdout, action, { totalBytes: saved.bytes, doneBytes: () => doneBytes }, async () => {
      const sha256 = await sha256Of(this.copyOf(saved), (piece) => {
        doneBytes += piece.length;
        take?.(piece);
      });
      if (sha256 !== saved.sha256 || doneBytes !== saved.bytes) throw new Error('the copy is damaged');
    });
  }

  /** A file is restored whole, so no table in it may be overlooked. */
  private filesOfTables(
    tables: Layout['tables'],
    names: readonly string[],
    isSaved: (path: string) => boolean,
  ): string[] {
    const files = new Map(Object.entries(tables).map(([name, path]) => [name, this.placeOf({ path })]));
    return names.map((name) => {
      const path = files.get(name);
      if (path === undefined || !isSaved(path))
        throw failed(`the backup has no table ${name}; it has ${[...files.keys()].join(', ') || 'none'}`);
      const [other] = [...files].find(([one, file]) => file === path && !names.includes(one)) ?? [];
      if (other !== undefined) throw failed(`the table ${other} is in ${path} too; add --table ${other}`);
      return path;
    });
  }

  /** Throws if the backup has a file for any other place. @param only absent = all */
  private stepsFor(places: readonly GatewayFile[], only?: readonly string[]): RestoreStep[] {
    const files = places.filter(({ kind }) => kind !== 'folder');
    const kinds = new Map(files.map((place) => [this.placeOf(place), place.kind]));
    const keys = new Map(files.map((place) => [this.placeOf(place), place.key]));
    const written = [...kinds].flatMap(([path, kind]) => (kind === 'input' ? [] : path));
    const custody = new Custody(this.workdir, [this.main, ...written]);
    const wanted = new Map<string, SavedFile | undefined>();
    for (const saved of this.manifest.files) {
      const path = this.placeOf(saved);
      if (!kinds.has(path) && kinds.get(dirname(path)) !== 'input')
        throw failed(`the backup has a file for ${path}, which its configuration does not name`);
      wanted.set(path, saved);
    }
    // These would mix with what is restored.
    const dropIns = join(dirname(this.main), FOLDER);
    const others = [
      ...dropInNames(dropIns, undefined, new DiskSnapshot()).map((name) => join(dropIns, name)),
      ...written.filter(isThere),
    ];
    for (const path of others) if (!wanted.has(path)) wanted.set(path, undefined);
    const steps = new Map<string, RestoreStep>();
    for (const [named, saved] of wanted) {
      if (only?.includes(named) === false) continue;
      const place = kinds.has(named) ? named : dirname(named);
      const isConfiguration = named === this.main || keys.get(place) === 'configuration';
      const left = saved && kinds.get(place) === 'input' ? custody.whyLeft(named, saved, place, isConfiguration) : null;
      if (left !== null) {
        steps.set(named, { path: named, saved, endings: [''], left });
        continue;
      }
      const path = this.withoutLinks(named, saved);
      if (statSync(path, { throwIfNoEntry: false })?.isFile() === false) throw failed(`${path} is not a plain file`);
      const isDatabase = kinds.get(named) === 'store' || kinds.get(named) === 'database';
      if (!steps.has(path)) steps.set(path, { path, saved, endings: isDatabase ? [...COMPANIONS, ''] : [''] });
    }
    return [...steps.values()];
  }

  /**
   * A link in the file's own place counts only if it leads where it did at the backup; any other is in the way. A link
   * to a folder is the user's choice of a disk.
   */
  private withoutLinks(path: string, saved: SavedFile | undefined): string {
    if (realOf(path) === saved?.real) return saved.real;
    for (let at = dirname(path); at !== dirname(at); at = dirname(at)) {
      const real = realOf(at);
      if (!lstatSync(at, { throwIfNoEntry: false })?.isSymbolicLink() || this.savedFolder(at)?.real === real) continue;
      if (!existsSync(at)) throw failed(`${at} leads to ${real}, which does not exist; mount its disk, or create it`);
      if (!isTrustedLink(at)) throw failed(`${at} leads to ${real} through a link of another user; make it yourself`);
    }
    return join(realOf(dirname(path)), basename(path));
  }

  /** The links on the way to the restored files that the gateway had, and that are not there. */
  private lostLinks(steps: readonly RestoreStep[]): string[] {
    const { folders, workdir } = this.manifest;
    const ways = steps.flatMap(({ saved }): [string, string][] => {
      if (saved === undefined) return [];
      const path = resolve(workdir, saved.path);
      const above = Object.entries(folders).filter(([folder]) => liesIn(path, [folder]));
      return [[path, saved.real], ...above.map(([folder, { real }]): [string, string] => [folder, real])];
    });
    return [...new Map(ways)].flatMap(([was, real]) => {
      const wasLink = real !== join(folders[dirname(was)]?.real ?? dirname(was), basename(was));
      const path = liesIn(was, [workdir]) ? join(this.workdir, relative(workdir, was)) : was;
      if (!wasLink || lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()) return [];
      return `${path} was a link to ${real}, and is restored without it; to keep it there, make the link first`;
    });
  }

  private savedFolder(folder: string): Manifest['folders'][string] | undefined {
    const { workdir, folders } = this.manifest;
    return folders[liesIn(folder, [this.workdir]) ? join(workdir, relative(this.workdir, folder)) : folder];
  }

  /** The folders of sockets and logs. The data is back by now, so a folder that cannot be made is only named. */
  private async makeBareFolders(places: readonly GatewayFile[]): Promise<void> {
    for (const folder of places.filter(({ kind }) => kind === 'folder').map((place) => this.placeOf(place))) {
      if (this.savedFolder(folder) === undefined) continue;
      await this.makeFolder(folder).catch((error: unknown) =>
        printLine(this.io.stderr, `warning: cannot create ${folder}: ${systemErrorText(error)}`),
      );
    }
  }

  private async isInPlace({ path, saved, endings, left }: RestoreStep): Promise<boolean> {
    if (left !== undefined) return (await sha256Of(realOf(path)).catch(() => null)) === saved?.sha256;
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (saved === undefined || !stats?.isFile() || stats.size !== saved.bytes) return false;
    if (endings.some((ending) => ending !== '' && isThere(path + ending))) return false;
    const { user, group, mode } = await this.owners.rightsOf(stats);
    const hasOwners = process.getuid?.() !== 0 || (user === saved.user && group === saved.group);
    return hasOwners && mode === saved.mode && (await sha256Of(path).catch(() => null)) === saved.sha256;
  }

  private async whoRuns(places: readonly GatewayFile[]): Promise<string | null> {
    const [running] = await gatewaysOf(this.main, process.env);
    if (running !== undefined) return `the gateway is running as process ${running.pid}; stop it first`;
    const store = places.find((place) => place.kind === 'store' && isInUse(this.placeOf(place)));
    return store === undefined ? null : `${this.placeOf(store)} is in use; stop the gateway first`;
  }

  private async writeDraft(path: string, saved: SavedFile): Promise<void> {
    let fd: number | undefined;
    try {
      await this.makeFolder(dirname(path));
      rmSync(draftOf(path), { force: true });
      const draft = openSync(draftOf(path), 'wx', 0o600);
      fd = draft;
      await this.read(saved, `restore ${path}`, (piece) => writeFileSync(draft, piece));
      await this.owners.apply(fd, saved);
      fsyncSync(fd);
    } catch (error) {
      throw error instanceof GatewayError ? error : cannot(`restore ${path}`, error);
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  /** A folder that exists stays as it is, so a new one gets its name only with its owner. */
  private async makeFolder(folder: string): Promise<void> {
    if (existsSync(folder)) return;
    await this.makeFolder(dirname(folder));
    const rights = this.savedFolder(folder);
    const draft = draftOf(folder);
    if (!isThere(draft)) mkdirSync(draft);
    const fd = openSync(draft, constants.O_DIRECTORY | constants.O_NOFOLLOW);
    try {
      if (rights !== undefined) await this.owners.apply(fd, rights);
    } finally {
      closeSync(fd);
    }
    renameSync(draft, folder);
    syncFolder(dirname(folder));
  }
}

/** Also a link that leads nowhere. */
function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Hidden, so that it is not read as a drop-in. The next run removes what a kill has left. */
function draftOf(path: string): string {
  return join(dirname(path), `.${basename(path)}.restoring`);
}

/** The name depends on no clock, so a database joins its log again if a kill has come between the two. */
function asideOf({ path, endings }: RestoreStep): Rename[] {
  const present = endings.filter((ending) => isThere(path + ending));
  let aside = `${path}.old`;
  for (let n = 2; ['', ...present].some((ending) => isThere(aside + ending)); n++) aside = `${path}.old-${n}`;
  return present.map((ending) => [path + ending, aside + ending]);
}

function lineOf(step: RestoreStep): string {
  const { path, saved, left } = step;
  if (left !== undefined) return `left alone ${path}: ${left}; its copy in the backup is ${saved?.name}`;
  const aside = asideOf(step).at(-1)?.[1];
  if (saved === undefined) return `set aside  ${path} as ${basename(aside ?? '')}`;
  const rights = `${path} (${saved.user}:${saved.group} ${saved.mode})`;
  return aside === undefined ? `create     ${rights}` : `replace    ${rights}, keeping ${basename(aside)}`;
}

function whatIsInTheWay(steps: readonly RestoreStep[]): string | null {
  const [first, ...more] = steps.flatMap((step) => asideOf(step).slice(-1));
  if (first === undefined) return null;
  const files = more.length === 0 ? `${first[0]} is` : `${first[0]} and ${withNoun(more.length, 'other file')} are`;
  return `${files} in the way; --force sets the old files aside, and --dry-run lists them`;
}

/**
 * All or nothing, unless it is killed.
 * @param main the main file leaves first and returns last, so that no gateway can start on a mixture
 */
function swap(steps: readonly RestoreStep[], main?: RestoreStep): void {
  const arrivals = steps.filter(({ saved }) => saved).map(({ path }): Rename => [draftOf(path), path]);
  const renames = [...steps.flatMap(asideOf), ...arrivals.reverse()];
  const undoing: Rename[] = [];
  const rename = ([from, to]: Rename): void => {
    renameSync(from, to);
    undoing.unshift([to, from]);
    syncFolder(dirname(to));
  };
  if (main !== undefined && !steps.includes(main)) {
    try {
      rename([main.path, draftOf(main.path)]);
    } catch {
      // It is read-only, as in a container.
    }
    renames.push(...undoing);
  }
  for (const one of renames) {
    try {
      rename(one);
    } catch (error) {
      for (const [from, to] of undoing) renameSync(from, to);
      throw cannot(`rename ${one[0]}`, error);
    }
  }
}

export function registerRestore(program: Command, { io }: Context): void {
  program
    .command('restore')
    .argument('<folder>')
    .description('check a backup, and put its files back')
    .option('--dry-run', 'only check it, and list the places')
    .option('--force', 'rename existing files to NAME.old')
    .option('--table <name>', 'restore only this table; may be repeated', collect)
    .option('--workdir <folder>', 'where relative paths begin (default: as at the backup)')
    .option('--set <key=value>', 'as given to the backup, if 1.4.0 has made it', collect)
    .action((folder: string, options: RestoreOptions) =>
      new Restoration(folder, readManifest(folder), options.workdir, io).run(options),
    );
}
