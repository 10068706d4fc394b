// The installed service: its unit, its user and its folders. Root may read and write every file, so a command that
// root runs for the service has to create and judge files with that user in mind.
// Sources: systemctl(1), systemd.exec(5), getent(1).
import { closeSync, fchmodSync, fchownSync, lstatSync, openSync, realpathSync, writeFileSync } from 'node:fs';
import { basename, dirname, resolve, sep } from 'node:path';
import { parseEnv } from 'node:util';
import { orNull } from '../../core/base/errors.ts';
import { textOrEmpty } from '../../core/base/system/optional-files.ts';
import { type Ask, askSystem } from './ask-system.ts';

/** What the packages and the image set up. It applies where systemd does not know the unit. */
const PACKAGED = { user: 'tidegate', configuration: '/etc/tidegate', state: '/var/lib/tidegate' } as const;

const PRIVATE_MODE = 0o600;
/** The owner reads and writes, and the group reads. */
const SHARED_MODE = 0o640;

/** The keys that decide which files the service sees. */
export const SANDBOX_PROPERTIES: readonly string[] = [
  ...['ProtectHome', 'ProtectSystem', 'PrivateTmp', 'PrivateDevices', 'TemporaryFileSystem', 'RootDirectory'],
  ...['ReadWritePaths', 'ReadOnlyPaths', 'InaccessiblePaths', 'BindPaths', 'BindReadOnlyPaths'],
];

const PROPERTIES = [
  ...['LoadState', 'ActiveState', 'SubState', 'Result', 'LimitNOFILE', 'MemoryMax', 'TasksMax', 'ExecStart'],
  ...['User', 'Group', 'SupplementaryGroups', 'WorkingDirectory', 'StateDirectory', 'LogsDirectory'],
  ...['RuntimeDirectory', 'CacheDirectory', 'Environment', 'EnvironmentFiles'],
  ...SANDBOX_PROPERTIES,
];

/** The properties of tidegate.service; empty if systemd gives no answer. */
export type ServiceUnit = ReadonlyMap<string, string>;

export interface ServiceUser {
  readonly name: string;
  readonly uid: number;
  readonly group: string;
  readonly gid: number;
  /** The groups that the unit adds to those of the user. */
  readonly moreGroups: readonly string[];
  /** The folders of the service's configuration and data. */
  readonly folders: readonly string[];
  readonly unit: ServiceUnit;
}

export async function serviceUnit(ask: Ask): Promise<ServiceUnit> {
  const answer = await ask('systemctl', ['show', 'tidegate.service', `--property=${PROPERTIES.join(',')}`]);
  const lines = [...(answer ?? '').matchAll(/^(\w+)=(.*)$/gm)];
  const unit = new Map<string, string>();
  // A list such as EnvironmentFiles has a line for each entry.
  for (const [, name, value] of lines) unit.set(name, unit.has(name) ? `${unit.get(name)}\n${value}` : value);
  return unit;
}

export function wordsOf(unit: ServiceUnit, property: string): string[] {
  return unit.get(property)?.match(/\S+/g) ?? [];
}

/** Returns null unless this process is root's and the service runs as another user. */
export async function serviceUser(ask: Ask = askSystem): Promise<ServiceUser | null> {
  if (process.getuid?.() !== 0) return null;
  const answer = await serviceUnit(ask);
  const unit: ServiceUnit = answer.get('LoadState') === 'loaded' ? answer : new Map();
  const entry = async (database: string, key = ''): Promise<string[]> =>
    key === '' ? [] : ((await ask('getent', [database, key]))?.split(':') ?? []);
  const [name, , uid, ownGid] = await entry('passwd', unit.size === 0 ? PACKAGED.user : unit.get('User'));
  if (!(Number(uid) > 0)) return null;
  const [group = ownGid, , gid = ownGid] = await entry('group', unit.get('Group') || ownGid);
  const folders = [PACKAGED.configuration, PACKAGED.state, configurationFolder(unit) ?? []].flat();
  const moreGroups = wordsOf(unit, 'SupplementaryGroups');
  return { name, uid: Number(uid), group, gid: Number(gid), moreGroups, folders, unit };
}

/** The variables and the `--set` options with which the unit starts the gateway. */
export function serviceSettings(unit: ServiceUnit): { env: NodeJS.Dict<string>; set: string[] } {
  const assignments = [...(unit.get('Environment') ?? '').matchAll(/"(\w+)=((?:[^"\\]|\\.)*)"|(\w+)=(\S*)/g)];
  const own = assignments.map(([, quoted, text, name, value]) => [
    quoted ?? name,
    text?.replace(/\\(.)/g, '$1') ?? value,
  ]);
  const files = [...(unit.get('EnvironmentFiles') ?? '').matchAll(/^(.+) \(ignore_errors=\w+\)$/gm)];
  const env = Object.assign(Object.fromEntries(own), ...files.map(([, file]) => parseEnv(textOrEmpty(file))));
  return { env, set: [...(unit.get('ExecStart') ?? '').matchAll(/\s--set[ =](\S+=\S*)/g)].map(([, pair]) => pair) };
}

/** The file that the unit starts the gateway with, as its command has it. */
function namedFile(unit: ServiceUnit): string | undefined {
  return /\s(?:-c|--conf(?:ig)?)[ =]([^\s;]+)/.exec(unit.get('ExecStart') ?? '')?.[1];
}

/** The folder of that file; null if the command does not show it. */
function configurationFolder(unit: ServiceUnit): string | null {
  const file = namedFile(unit);
  if (file === undefined || file.includes('$')) return null;
  const base = file.startsWith('/') ? '/' : workingFolder({ unit });
  return base === null ? null : dirname(resolve(base, file));
}

/** Whether a main file is the service's, or lies beside it. Without a file, the gateway runs on its defaults. */
export function isForService(unit: ServiceUnit, file: string | undefined): boolean {
  if (file === undefined) return false;
  const isIn = (folder: string | null): boolean => folder !== null && realFolder(dirname(file)) === realFolder(folder);
  if (isIn(configurationFolder(unit) ?? PACKAGED.configuration)) return true;
  // A gateway that is given no file looks in its working folder first.
  const searches = unit.size > 0 && namedFile(unit) === undefined;
  return searches && /^tidegate\.(?:conf|toml)$/.test(basename(file)) && isIn(workingFolder({ unit }));
}

/** Where the service's relative paths begin; null if that is unknown. */
export function workingFolder({ unit }: Pick<ServiceUser, 'unit'>): string | null {
  // A leading "!" or "-" says that the folder may be missing.
  const folder = unit.size === 0 ? PACKAGED.state : unit.get('WorkingDirectory')?.replace(/^[!-]/, '');
  return folder?.startsWith('/') ? folder : null;
}

export function liesIn(path: string, folders: readonly string[]): boolean {
  return folders.some((folder) => (path + sep).startsWith(folder + sep));
}

export function isServiceFile({ folders }: ServiceUser, file: string): boolean {
  return liesIn(realFolder(dirname(file)), folders.map(realFolder));
}

/**
 * Lets the service read a new private file, if that lies in one of its folders. Throws the system's error.
 * @param fd the open file. The service may write in these folders, so the name could be a link by now.
 */
export function shareWithService(user: ServiceUser | null, file: string, fd: number): void {
  if (user === null || !isServiceFile(user, file)) return;
  fchownSync(fd, -1, user.gid);
  fchmodSync(fd, SHARED_MODE);
}

/** Writes a file that may hold passwords. One that exists keeps its owner and mode. Throws the system's error. */
export function writePrivateFile(file: string, text: string, user: ServiceUser | null, overwrite: boolean): void {
  if (overwrite && lstatSync(file, { throwIfNoEntry: false }) !== undefined) {
    writeFileSync(file, text, { mode: PRIVATE_MODE });
    return;
  }
  const fd = openSync(file, 'wx', PRIVATE_MODE);
  try {
    writeFileSync(fd, text);
    shareWithService(user, file, fd);
  } finally {
    closeSync(fd);
  }
}

function realFolder(folder: string): string {
  return orNull(() => realpathSync(folder)) ?? resolve(folder);
}
