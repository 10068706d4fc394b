// `tidegate backup FOLDER`: copies the files of a gateway (places.ts), running or stopped, and lists them (manifest.ts)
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
  writeFileSync,
} from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { errorCode, errorText } from '../../base/errors.ts';
import { maskUrl } from '../../base/net/url.ts';
import { roomIn } from '../../base/system/disk-room.ts';
import { sizeOrZero, textOrEmpty } from '../../base/system/optional-files.ts';
import { replaceFileSync, syncFile, syncFolder } from '../../base/system/replace-file.ts';
import { spawnThread } from '../../base/system/thread.ts';
import { withNoun } from '../../base/text/plural.ts';
import { version } from '../../base/version.ts';
import type { Loaded, Tree } from '../../config/config.ts';
import { loadConfig } from '../../config/load.ts';
import { namedFiles } from '../../config/named-files.ts';
import { variableFor } from '../../config/overrides.ts';
import { importsOf } from '../../gateway/features/plugins/trust.ts';
import { SQLITE_CORRUPT, SQLITE_NOTADB } from '../../store/sqlite/driver.ts';
import { isInUse } from '../../store/sqlite/open.ts';
import { askSystem } from '../ask-system.ts';
import type { Context, Io } from '../command.ts';
import { CtlClient } from '../ctl/client.ts';
import { sizeText } from '../ctl/table.ts';
import { isForService, serviceUnit, workingFolder } from '../service.ts';
import { configOptions, type StartOptions } from '../start.ts';
import { cannot, clearingUp, failed, piecesOf, printLine, sha256Of, withProgress } from './copying.ts';
import { copyName, MANIFEST, type Manifest, manifestText, type SavedFile } from './manifest.ts';
import { Owners } from './owners.ts';
import { type GatewayFile, gatewayFiles } from './places.ts';
import { gatewaysOf, type RunningGateway } from './running.ts';
import type { CopyTask } from './worker.ts';

const PRIVATE_MODE = 0o600;

interface SourceFile extends GatewayFile {
  readonly real: string;
  readonly stats: Stats;
}

interface Origin {
  readonly loaded: Loaded;
  readonly workdir: string;
  /** False if it is just the folder in which this command was run. */
  readonly isWorkdirKnown: boolean;
  /** Of the running gateway, if its control socket was found. */
  readonly client: CtlClient | null;
}

async function backup(folder: string, options: StartOptions, io: Io): Promise<void> {
  const target = resolve(folder);
  if (lstatSync(target, { throwIfNoEntry: false })) throw failed(`${folder} exists; give each backup a new name`);
  const origin = await originOf(options);
  const { sources, absent } = sourcesOf(origin);
  const omitted = [...absent, ...(await keptElsewhere(origin, sources)), ...overridesIn(origin.loaded, options)];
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
        const sha256 = await copyTo(join(draft, name), source, origin, io);
        const bytes = sizeOrZero(join(draft, name));
        files.push({ name, path, real, bytes, sha256, ...(await owners.rightsOf(stats)) });
        printLine(io.stdout, `${sizeText(bytes).padStart(9)}  ${path}`);
      }
      const { workdir } = origin;
      const folders = await foldersOf(files, workdir, owners);
      const contents = { time, version, workdir, nanomq_defaults: options.nanomqDefaults === true, files, folders };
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

async function originOf({ config: file, set, nanomqDefaults }: StartOptions): Promise<Origin> {
  const loaded = loadConfig({ file, set, nanomqDefaults, env: process.env });
  const [main] = loaded.files;
  if (main === undefined) throw failed('no configuration file was found; name it with -c');
  const cwd = process.cwd();
  // Root also finds the sockets of strangers, who could pose as the gateway. Its own user gains nothing by that.
  const users = [main, loaded.config.persistence.path].filter(existsSync).map((file) => statSync(file).uid);
  const isGenuine = ({ trusted, path }: RunningGateway): boolean => trusted || users.includes(lstatSync(path).uid);
  const all = (await gatewaysOf(main, process.env)).filter((gateway) => gateway.open && isGenuine(gateway));
  const running = all.length === 1 ? all[0] : all.find(({ workdir }) => workdir === cwd);
  const unit = await serviceUnit(askSystem);
  const ofService = isForService(unit, main) ? workingFolder({ unit }) : null;
  const known = running?.workdir ?? (ofService !== null && existsSync(ofService) ? ofService : null);
  const client = running === undefined ? null : CtlClient.local(running.path);
  return { loaded, workdir: known ?? cwd, isWorkdirKnown: known !== null || dirname(main) === cwd, client };
}

/** The files that exist, and a line for each that should. Throws if one cannot be read. */
function sourcesOf({ loaded, workdir, isWorkdirKnown }: Origin): { sources: SourceFile[]; absent: string[] } {
  const [sources, absent]: [SourceFile[], string[]] = [[], []];
  const lacking = new Set<GatewayFile['kind']>();
  const look = (file: GatewayFile, mayBeFolder: boolean): void => {
    const { key, path, kind, isExpected } = file;
    try {
      const real = realpathSync(resolve(workdir, path));
      const stats = statSync(real);
      accessSync(real, constants.R_OK);
      if (stats.isFile()) sources.push({ ...file, real, stats });
      else if (stats.isDirectory() && mayBeFolder)
        for (const name of readdirSync(real).sort()) look({ ...file, path: join(path, name) }, false);
      else absent.push(`${path} (${key}), which is not a plain file`);
    } catch (error) {
      // A block that is switched off may name any file.
      if (errorCode(error) !== 'ENOENT' && (isExpected || kind !== 'input')) throw cannot(`read ${path}`, error);
      if (isExpected && !isWorkdirKnown && !isAbsolute(path))
        throw failed(`there is no ${path} (${key}) in ${workdir}; run backup in the gateway's working folder`);
      if (isExpected) absent.push(`${path} (${key}), which does not exist`);
      if (isExpected) lacking.add(kind);
    }
  };
  for (const file of gatewayFiles(loaded, workdir)) look(file, file.kind === 'input');
  if (sources[0]?.key !== 'configuration') throw failed(`${loaded.file} is not a plain file`);
  if (lacking.has('store') && lacking.has('input'))
    throw failed(`no gateway has run with ${loaded.file}: ${absent[0]}, nor does its store; name another file with -c`);
  return { sources, absent };
}

/** What the gateway needs beside the files of this configuration. */
async function keptElsewhere({ loaded, client }: Origin, sources: readonly SourceFile[]): Promise<string[]> {
  const { persistence, broker, tables } = loaded.config;
  const servers = [
    ['persistence.url', persistence.url],
    ['broker.redis', broker.redis ?? ''],
    ...tables.map(({ name, url }) => [`tables.${name}.url`, url]),
  ].filter(([, url]) => url !== '');
  const own = new Set(namedFiles(loaded.tree).map(({ path }) => path));
  const inForce = client === null ? [] : namedFiles((await client.call('GET /config')).data as Tree);
  const plugins = sources.filter(({ key }) => key === 'plugins');
  return [
    ...servers.map(([key, url]) => `${maskUrl(url)} (${key}); use the tools of that server`),
    ...plugins.flatMap(({ path, real }) =>
      importsOf(textOrEmpty(real)).map((name) => `${name}, which ${path} imports`),
    ),
    ...inForce
      .filter(({ path, use, isUsed }) => isUsed && use === 'store' && !own.has(path))
      .map(({ key, path }) => `${path} (${key}), which only the running gateway names; use its --set and variables`),
  ];
}

/** Without their values, which are often secrets. */
function overridesIn({ variables: read = [] }: Loaded, { set = [] }: StartOptions): string[] {
  const variables = Object.keys(process.env).filter((name) => name.startsWith(variableFor([])));
  const names = [...read, ...variables, ...set.map((one) => `--set ${one.split('=')[0]}`)];
  return names.length === 0 ? [] : [`${names.join(', ')}; give restore the same`];
}

/** Returns the checksum of the copy, which is then on the disk. */
function copyTo(copy: string, source: SourceFile, origin: Origin, { stdout }: Io): Promise<string> {
  const { kind, path, real, stats } = source;
  const progress = { totalBytes: stats.size, doneBytes: () => sizeOrZero(copy) };
  return withProgress(stdout, `copy ${path}`, progress, async () => {
    if (kind === 'input' || kind === 'state') await write(piecesOf(real), copy);
    else if (kind === 'database' && existsSync(`${real}-shm`)) {
      writeFileSync(copy, '', { mode: PRIVATE_MODE });
      await inThread({ source: real, copy });
    } else {
      const isStore = kind === 'store';
      await (isStore && isInUse(real) ? write(await liveStore(origin), copy) : copyAtRest(real, copy));
      await inThread({ copy, isStore });
    }
    syncFile(copy);
    return sha256Of(copy);
  });
}

function write(pieces: AsyncIterable<Buffer>, copy: string): Promise<void> {
  return writeFile(copy, pieces, { flag: 'wx', mode: PRIVATE_MODE });
}

/** Takes no lock, which would keep a gateway from starting. */
async function copyAtRest(database: string, copy: string): Promise<void> {
  const parts = (): string[] => ['', '-wal', '-journal'].filter((ending) => existsSync(database + ending));
  const state = (): string => String(parts().map((ending) => statSync(database + ending, { bigint: true }).mtimeNs));
  const before = state();
  for (const ending of parts()) await write(piecesOf(database + ending), copy + ending);
  if (state() !== before) throw new Error('it has changed meanwhile; run backup again');
}

async function liveStore({ loaded, client }: Origin): Promise<AsyncIterable<Buffer>> {
  const [main] = loaded.files;
  if (client === null && loaded.config.httpServer === null)
    throw new Error("it is in use, and the gateway's control socket was not found; use its user and its TIDEGATE_RUN");
  // The gateway of another user or session may still be reached at its http_server, but TIDEGATE_URL may be any.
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

async function foldersOf(files: readonly SavedFile[], workdir: string, owners: Owners): Promise<Manifest['folders']> {
  const folders: Manifest['folders'] = {};
  for (const file of files.flatMap(({ path, real }) => [resolve(workdir, path), real]))
    for (let at = dirname(file); !(at in folders); at = dirname(at))
      folders[at] = { real: realpathSync(at), ...(await owners.rightsOf(statSync(at))) };
  return folders;
}

export function registerBackup(program: Command, { io }: Context): void {
  configOptions(program.command('backup'))
    .argument('<folder>')
    .description('copy a running or stopped gateway into a new folder')
    .action((folder: string, options: StartOptions) => backup(folder, options, io));
}
