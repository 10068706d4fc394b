// `tidegate backup FOLDER`: copies the files of a gateway (origin.ts), running or stopped, and lists them (manifest.ts)
// for restore.ts. It never keeps the gateway from working or starting. The copies are made in a folder beside FOLDER,
// which is renamed once all of them are on the disk.
import { once } from 'node:events';
import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
} from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { errorCode, errorText } from '../../core/base/errors.ts';
import { roomIn } from '../../core/base/system/disk-room.ts';
import { sizeOrZero, textOrEmpty } from '../../core/base/system/optional-files.ts';
import { replaceFileSync, syncFile, syncFolder } from '../../core/base/system/replace-file.ts';
import { spawnThread } from '../../core/base/system/thread.ts';
import { withNoun } from '../../core/base/text/plural.ts';
import { version } from '../../core/base/version.ts';
import { SQLITE_CORRUPT, SQLITE_NOTADB } from '../../core/store/sqlite/driver.ts';
import { isInUse } from '../../core/store/sqlite/open.ts';
import { realOf } from '../../gateway/changes/file-access.ts';
import { dropInNames, FOLDER } from '../../gateway/config/drop-ins.ts';
import { DiskSnapshot } from '../../gateway/config/snapshot.ts';
import type { GatewayFile } from '../../tools/admin/admin.ts';
import type { Context, Io } from '../../tools/cli/command.ts';
import { CtlClient } from '../../tools/cli/ctl/client.ts';
import { sizeText } from '../../tools/cli/ctl/table.ts';
import { configOptions, type StartOptions } from '../../tools/cli/start.ts';
import { importsOf } from '../plugins/trust.ts';
import {
  cannot,
  clearingUp,
  failed,
  logHeaderOf,
  piecesOf,
  printLine,
  sha256Of,
  withProgress,
  writeCopy,
} from './copying.ts';
import { copyName, MANIFEST, type Manifest, manifestText, type SavedFile } from './manifest.ts';
import { type BackupOrigin, originOf } from './origin.ts';
import { Owners, withAccessLists } from './owners.ts';
import type { CopyTask } from './worker.ts';

interface SourceFile extends GatewayFile {
  readonly real: string;
  readonly stats: Stats;
}

async function backup(folder: string, options: StartOptions, io: Io): Promise<void> {
  const target = resolve(folder);
  if (lstatSync(target, { throwIfNoEntry: false })) throw failed(`${folder} exists; give each backup a new name`);
  const origin = await originOf(options);
  const { sources, absent } = sourcesOf(origin);
  const omitted = [...absent, ...origin.omitted, ...importsIn(sources), ...unfinishedEdits(origin, sources)];
  const neededBytes = sources.reduce((sum, { stats }) => sum + stats.size, 0);
  const { freeBytes } = roomIn(dirname(target));
  // The disk may be the gateway's own.
  if (neededBytes > freeBytes)
    throw failed(`${folder} needs ${sizeText(neededBytes)}, but its disk has only ${sizeText(freeBytes)} free`);
  const draft = inFolder(folder, () => mkdtempSync(`${target}.incomplete-`));
  const [owners, time] = [new Owners(), new Date().toISOString()];
  const files: SavedFile[] = [];
  await clearingUp(
    () => rmSync(draft, { recursive: true, force: true }),
    async () => {
      for (const [i, source] of sources.entries()) {
        const { path, real, stats } = source;
        const name = copyName(i, path);
        const sha256 = await copyTo(join(draft, name), source, origin, io).catch((error: unknown) => {
          // The gateway deletes some files when it is done with them.
          if (source.expected || existsSync(real)) throw error;
        });
        if (sha256 === undefined) continue;
        const bytes = sizeOrZero(join(draft, name));
        files.push({ name, path, real, bytes, sha256, ...(await owners.rightsOf(stats)) });
        printLine(io.stdout, `${sizeText(bytes).padStart(9)}  ${path}`);
      }
      const { workdir, places, tables } = origin;
      const folders = await foldersOf(files, origin, owners);
      const listed = await withAccessLists(
        [...new Set([...files, ...Object.values(folders)].map(({ real }) => real))].filter(existsSync),
      );
      omitted.push(...listed.map((path) => `the access control list of ${path}; save it with getfacl`));
      const about = { time, version, workdir, nanomq_defaults: options.nanomqDefaults === true };
      const contents = { ...about, files, folders, layout: { places, tables }, omitted };
      inFolder(folder, () => {
        replaceFileSync(join(draft, MANIFEST), manifestText(contents));
        renameSync(draft, target);
        syncFolder(dirname(target));
      });
    },
  );
  for (const text of omitted) printLine(io.stderr, `not in the backup: ${text}`);
  if (statSync(target).mode & 0o077)
    printLine(io.stderr, `warning: the disk of ${folder} keeps no modes, so others may read the keys and passwords`);
  printLine(io.stdout, `${withNoun(files.length, 'file')} saved in ${folder}`);
}

function inFolder<T>(folder: string, write: () => T): T {
  try {
    return write();
  } catch (error) {
    throw cannot(`write ${folder}`, error);
  }
}

/** The files that exist, and a line for each that should. Throws if one cannot be read. */
function sourcesOf({ main, places, workdir, isWorkdirKnown, texts }: BackupOrigin): {
  sources: SourceFile[];
  absent: string[];
} {
  const [sources, absent]: [SourceFile[], string[]] = [[], []];
  const lacking = new Set<GatewayFile['kind']>();
  const look = (file: GatewayFile, mayBeFolder: boolean): void => {
    const { key, path, kind, expected } = file;
    const named = resolve(workdir, path);
    try {
      // The gateway still runs a file that has been renamed or deleted. It gets the rights of the main file.
      if (named in texts && !existsSync(named) && sources.length > 0)
        return void sources.push({ ...file, real: realOf(named), stats: sources[0].stats });
      const real = realpathSync(named);
      const stats = statSync(real);
      accessSync(real, constants.R_OK);
      if (stats.isFile()) sources.push({ ...file, real, stats });
      else if (stats.isDirectory() && mayBeFolder)
        for (const name of readdirSync(real).sort()) look({ ...file, path: join(path, name) }, false);
      else absent.push(`${path} (${key}), which is not a plain file`);
    } catch (error) {
      // A block that is switched off may name any file.
      if (errorCode(error) !== 'ENOENT' && (expected || kind !== 'input')) throw cannot(`read ${path}`, error);
      if (expected && !isWorkdirKnown && !isAbsolute(path))
        throw failed(`there is no ${path} (${key}) in ${workdir}; run backup in the gateway's working folder`);
      if (expected) absent.push(`${path} (${key}), which does not exist`);
      if (expected) lacking.add(kind);
    }
  };
  for (const file of places) if (file.kind !== 'folder') look(file, file.kind === 'input');
  if (sources[0]?.key !== 'configuration') throw failed(`${main} is not a plain file`);
  if (lacking.has('store') && lacking.has('input'))
    throw failed(`no gateway has run with ${main}: ${absent[0]}, nor does its store; name another file with -c`);
  return { sources, absent };
}

function importsIn(sources: readonly SourceFile[]): string[] {
  const plugins = sources.filter(({ key }) => key === 'plugins');
  return plugins.flatMap(({ path, real }) =>
    importsOf(textOrEmpty(real)).map((name) => `${name}, which ${path} imports`),
  );
}

function unfinishedEdits({ texts, main }: BackupOrigin, sources: readonly SourceFile[]): string[] {
  if (Object.keys(texts).length === 0) return [];
  const folder = join(dirname(main), FOLDER);
  const added = dropInNames(folder, undefined, new DiskSnapshot())
    .map((name) => join(folder, name))
    .filter((file) => !sources.some(({ real }) => real === realOf(file)));
  const edited = Object.keys(texts).filter(
    (file) => textOrEmpty(file) !== Buffer.from(texts[file], 'base64').toString(),
  );
  return [
    ...edited.map(
      (file) => `the edit of ${file}, with which the gateway would not start; the backup has the text that it runs`,
    ),
    ...added.map((file) => `${file}, which the gateway has not loaded; it would not start with its files as they are`),
  ];
}

/** Returns the checksum of the copy, which is then on the disk. */
function copyTo(copy: string, source: SourceFile, origin: BackupOrigin, { stdout }: Io): Promise<string> {
  const { kind, path, real, stats } = source;
  const progress = { totalBytes: stats.size, doneBytes: () => sizeOrZero(copy) };
  return withProgress(stdout, `copy ${path}`, progress, async () => {
    const inForce = origin.texts[resolve(origin.workdir, path)];
    if (inForce !== undefined) await writeCopy([Buffer.from(inForce, 'base64')], copy);
    else if (kind === 'input' || kind === 'state') await writeCopy(piecesOf(real), copy);
    else {
      const isStore = kind === 'store';
      if (kind === 'database' && existsSync(`${real}-shm`)) await inThread({ source: real, copy });
      else await (isStore && isInUse(real) ? copyLiveStore(origin, real, copy) : copyFiles(real, copy));
      await inThread({ copy, isStore });
    }
    syncFile(copy);
    return sha256Of(copy);
  });
}

/**
 * Copies a database and then its log, and takes no lock, which would keep a gateway from starting. Whatever SQLite
 * writes to the database meanwhile is also in the log, unless the log starts over, which changes its header.
 */
async function copyFiles(database: string, copy: string): Promise<void> {
  const parts = (): string[] => ['', '-wal', '-journal'].filter((ending) => existsSync(database + ending));
  const state = async (): Promise<string> =>
    (await logHeaderOf(database)) ??
    String(parts().map((ending) => statSync(database + ending, { bigint: true }).mtimeNs));
  const before = await state();
  for (const ending of parts()) await writeCopy(piecesOf(database + ending), copy + ending);
  if ((await state()) !== before) throw new Error('it has changed meanwhile; run backup again');
}

/** Only the gateway can hold a busy store still. Where it cannot be asked, or its disk is full, the files may do. */
async function copyLiveStore(origin: BackupOrigin, store: string, copy: string): Promise<void> {
  try {
    await writeCopy(await servedStore(origin), copy);
  } catch (error) {
    rmSync(copy, { force: true });
    await copyFiles(store, copy).catch(() => Promise.reject(error));
  }
}

async function servedStore({ main, client }: BackupOrigin): Promise<AsyncIterable<Buffer>> {
  // The gateway of another user may still be reached at its http_server, but TIDEGATE_URL may be any.
  const gateway = client ?? (await CtlClient.open({ config: main }, { ...process.env, TIDEGATE_URL: undefined }));
  if (!(await gateway.runs(main))) throw new Error(`it is in use, but not by the gateway at ${gateway.address}`);
  return gateway.stream('POST /store/backup');
}

async function inThread(task: CopyTask): Promise<void> {
  const url = new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './backup-worker.js', import.meta.url);
  const options = { task, small: false };
  await once(spawnThread('tidegate-backup', url, options), 'exit').catch((error: unknown) => {
    if (!isDamage(error)) throw error;
    throw new Error(`${errorText(error)}; restore it from an earlier backup, or move it away to save the rest`);
  });
}

/** Only the code of an error crosses from a thread, not its class. */
function isDamage(error: unknown): boolean {
  const { code } = error as { code?: unknown };
  return code === SQLITE_CORRUPT || code === SQLITE_NOTADB;
}

async function foldersOf(
  files: readonly SavedFile[],
  origin: BackupOrigin,
  owners: Owners,
): Promise<Manifest['folders']> {
  const { workdir, places } = origin;
  const folders: Manifest['folders'] = {};
  const bare = places.flatMap(({ kind, path }) => (kind === 'folder' ? resolve(workdir, path) : [])).filter(existsSync);
  const filled = files.flatMap(({ path, real }) => [resolve(workdir, path), real].map(dirname));
  for (const folder of [...filled, ...bare])
    for (let at = folder; !(at in folders); at = dirname(at))
      if (existsSync(at)) folders[at] = { real: realpathSync(at), ...(await owners.rightsOf(statSync(at))) };
  return folders;
}

export function registerBackup(program: Command, { io }: Context): void {
  configOptions(program.command('backup'))
    .argument('<folder>')
    .description('copy a running or stopped gateway into a new folder')
    .action((folder: string, options: StartOptions) => backup(folder, options, io));
}
