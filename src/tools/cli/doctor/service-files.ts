// `tidegate doctor` and `check`: finds the files that the service cannot use. Its unit may forbid a path. And if root
// runs the command, a child process becomes the service's user and asks the system, so groups, access control lists and
// the folders on the way all count.
import { execFile } from 'node:child_process';
import { constants, existsSync, readdirSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { promisify } from 'node:util';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { shellWord } from '../../../core/base/text/shell.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import { isRead, namedFiles } from '../../../gateway/config/named-files.ts';
import type { FileUse } from '../../../gateway/config/schema/key.ts';
import type { Ask } from '../ask-system.ts';
import {
  isForService,
  isServiceFile,
  liesIn,
  type ServiceUnit,
  type ServiceUser,
  serviceUnit,
  serviceUser,
  workingFolder,
} from '../service.ts';
import { accessInSandbox, existingFolder, managedFolders, type PathAccess } from './sandbox.ts';

const { R_OK, W_OK, X_OK } = constants;

/** Prints an error code or null for each path. */
const AS_USER = `
const { name, uid, gid, moreGroups, needs } = JSON.parse(require('fs').readFileSync(0, 'utf8'));
process.initgroups(name, gid);
for (const group of moreGroups)
  try { process.setgroups([...process.getgroups(), /^\\d+$/.test(group) ? Number(group) : group]); } catch {}
process.setgid(gid);
process.setuid(uid);
const tried = ({ path, mode }) => { try { require('fs').accessSync(path, mode); } catch ({ code }) { return code; } };
console.log(JSON.stringify(needs.map(tried)));`;

interface UsedFile {
  readonly key: string;
  readonly path: string;
  readonly use: 'read' | 'write' | 'socket';
}

interface FileNeed {
  readonly file: UsedFile;
  /** The file, or the nearest folder above it that exists. */
  readonly path: string;
  /** As for access(2). */
  readonly mode: number;
}

export interface DeniedFile {
  readonly key: string;
  readonly problem: string;
  readonly advice: string;
}

export interface ServiceView {
  /** The folder in which the relative paths of this configuration begin. */
  readonly cwd: string;
  readonly denied: readonly DeniedFile[];
  /** False if the unit has a sandbox, and systemd has not said what that allows. */
  readonly isSandboxKnown: boolean;
}

/** Of a configuration that is not the service's, only the files in the service's folders are judged. */
export async function serviceView(ask: Ask, loaded: Loaded, ownCwd: string): Promise<ServiceView> {
  const user = await serviceUser(ask);
  const unit = user?.unit ?? (await serviceUnit(ask));
  const isOwn = isForService(unit, loaded.files[0]);
  const folder = isOwn ? workingFolder({ unit }) : null;
  const cwd = user !== null && folder !== null && existsSync(folder) ? folder : ownCwd;
  const files = usedFiles(loaded, user === null ? (folder ?? cwd) : cwd);
  // What is written needs its folder, for a journal, a rotation or a new socket.
  const places = files.map(({ path, use }) => (use === 'read' ? path : dirname(path)));
  const access = isOwn ? await accessInSandbox(unit, places) : [];
  const denied = (access ?? []).flatMap((one, i) => forbiddenByUnit(unit, files[i], one) ?? []);
  const isSandboxKnown = access !== null;
  if (user === null) return { cwd, denied, isSandboxKnown };
  const judged = files.filter(({ path }) => isOwn || isServiceFile(user, path));
  const open = judged.filter((file) => !denied.some(({ key }) => key === file.key));
  return { cwd, denied: [...denied, ...(await deniedToUser(user, open))], isSandboxKnown };
}

const USES: Readonly<Record<FileUse, UsedFile['use']>> = {
  read: 'read',
  secret: 'read',
  sent: 'read',
  code: 'read',
  log: 'write',
  store: 'write',
  socket: 'socket',
};

function usedFiles({ config: { persistence }, tree, files }: Loaded, cwd: string): UsedFile[] {
  const used: UsedFile[] = files.map((path) => ({ key: 'configuration', path, use: 'read' }));
  for (const file of namedFiles(tree).filter(({ isUsed }) => isUsed)) {
    // The store follows below, since it has a path even if no key names one.
    if (!isRead(file) && ['persistence', 'sqlite'].includes(file.keyPath[0])) continue;
    const base = file.use === 'code' ? dirname(files[0] ?? '.') : '';
    const key = file.keyPath[0] === 'log' ? 'log.dir' : file.key;
    // The users of dynamic_security can log in even if their file cannot be changed.
    const use = file.keyPath[0] === 'auth' ? 'read' : USES[file.use];
    used.push({ key, path: resolve(cwd, base, file.path), use });
  }
  if (persistence.enable && persistence.url === '')
    used.push({ key: 'persistence.path', path: resolve(cwd, persistence.path), use: 'write' });
  return used;
}

function forbiddenByUnit(unit: ServiceUnit, { key, path, use }: UsedFile, access: PathAccess): DeniedFile | null {
  if (access === 'writable' || (access === 'read-only' && use === 'read')) return null;
  const effect = access === 'hidden' ? 'hides that place, or gives it a private one' : 'makes that place read-only';
  const problem = `the service cannot ${use === 'read' ? use : 'write'} ${path}: its unit ${effect}`;
  const move = use === 'read' ? 'move it to the folder of the configuration' : otherPlace(unit, use);
  return { key, problem, advice: `${move}, or see \`systemctl cat tidegate\`` };
}

function otherPlace(unit: ServiceUnit, use: UsedFile['use']): string {
  const own = managedFolders(unit).find((folder) => folder.startsWith(use === 'socket' ? '/run/' : '/var/lib/'));
  return `choose a path in ${own ?? workingFolder({ unit }) ?? "a folder of the service's own"}`;
}

async function deniedToUser(user: ServiceUser, files: readonly UsedFile[]): Promise<DeniedFile[]> {
  // Root notices a missing file too.
  const needs = files.flatMap((file) => needsOf(user.unit, file)).filter(({ path }) => existsSync(path));
  const codes = needs.length === 0 ? [] : await tryAs(user, needs);
  return needs.flatMap((need, i) => {
    if (!codes[i]) return [];
    const reason = systemErrorText(Object.assign(new Error(codes[i]), { code: codes[i] }));
    const cannot = `the service cannot ${need.mode & W_OK ? 'write' : 'read'} ${need.path}`;
    return { key: need.file.key, problem: `${cannot} as user ${user.name}: ${reason}`, advice: adviceFor(user, need) };
  });
}

function needsOf(unit: ServiceUnit, file: UsedFile): FileNeed[] {
  const { path, use } = file;
  // The folder of a socket may be made by its peer, or at the next boot.
  if (use === 'socket') return [];
  if (use === 'read') return [{ file, path, mode: R_OK }];
  const folder = existingFolder(dirname(path));
  const isManaged = managedFolders(unit).some((one) => liesIn(path, [one]) && liesIn(one, [folder]));
  return [...(isManaged ? [] : [{ file, path: folder, mode: W_OK | X_OK }]), { file, path, mode: R_OK | W_OK }];
}

/** The owner of a folder can replace every file in it, so the service is only given a folder that has no others. */
function adviceFor({ name, group, unit }: ServiceUser, { file, path, mode }: FileNeed): string {
  const run = (command: string): string => `run \`${command}\`, and let that user enter the folders above it`;
  const folder = dirname(file.path);
  if (!(mode & W_OK)) return run(`chgrp ${group} ${shellWord(path)}; chmod g+r ${shellWord(path)}`);
  if (path === file.path) return run(`chown ${name} ${shellWord(path)}`);
  if (path !== folder) return run(`install -d -o ${name} -g ${group} ${shellWord(folder)}`);
  const isShared = dirname(folder) === '/' || readdirSync(folder).some((one) => !one.startsWith(basename(file.path)));
  return isShared ? `${otherPlace(unit, file.use)}, or in a new folder` : run(`chown ${name} ${shellWord(folder)}`);
}

/** Finds nothing where root may not change its user, as in a container without that capability. */
async function tryAs(user: ServiceUser, needs: readonly FileNeed[]): Promise<(string | null)[]> {
  const running = promisify(execFile)(process.execPath, ['-e', AS_USER], { env: {} });
  running.child.stdin?.on('error', () => {}).end(JSON.stringify({ ...user, needs }));
  return running.then(({ stdout }) => JSON.parse(stdout)).catch(() => []);
}
