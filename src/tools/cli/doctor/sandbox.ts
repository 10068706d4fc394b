// What the service's unit lets it do with a path, whoever owns the file. systemd is asked to run a shell in the same
// sandbox, and that shell looks. Sources: systemd-run(1); systemd.exec(5), "Sandboxing".
import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { shellWord } from '../../../core/base/text/shell.ts';
import { liesIn, SANDBOX_PROPERTIES, type ServiceUnit, wordsOf } from '../service.ts';

/** `hidden`: the service finds nothing there, or something other than everybody else, as in a private /tmp. */
export type PathAccess = 'writable' | 'read-only' | 'hidden';

const MANAGED = {
  StateDirectory: '/var/lib',
  LogsDirectory: '/var/log',
  RuntimeDirectory: '/run',
  CacheDirectory: '/var/cache',
} as const;
const RUN_MS = 15_000;

/** Prints the access to the nearest thing that exists, and its device and inode. Node.js itself may be hidden. */
const LOOK = `look() {
  at=$1
  until [ -e "$at" ]; do at=$(dirname "$at"); done
  if [ -w "$at" ]; then access=writable; else access=read-only; fi
  stat -L -c "$access %d:%i" "$at"
}`;

/** At the start, systemd creates these and gives them to the service's user. */
export function managedFolders(unit: ServiceUnit): string[] {
  return Object.entries(MANAGED).flatMap(([key, base]) => wordsOf(unit, key).map((name) => join(base, name)));
}

/** The access to each of these absolute paths; null if systemd does not answer, as for every user but root. */
export async function accessInSandbox(unit: ServiceUnit, paths: readonly string[]): Promise<PathAccess[] | null> {
  // The shell cannot be given the managed folders: systemd would hand them over to its user.
  const managed = managedFolders(unit).map(realPath);
  const asked = paths.filter((path) => !liesIn(realPath(path), managed));
  const settings = SANDBOX_PROPERTIES.map((key) => [key, wordsOf(unit, key).join(' ')]);
  const properties = settings.filter(([, value]) => value !== '' && value !== 'no').map((pair) => pair.join('='));
  if (asked.length === 0 || properties.length === 0) return paths.map(() => 'writable');
  const lines = await runInSandbox(properties, [LOOK, ...asked.map((path) => `look ${shellWord(path)}`)].join('\n'));
  if (lines.length !== asked.length) return null;
  const bound = boundFolders(unit);
  return paths.map((path) => {
    if (!asked.includes(path)) return 'writable';
    const [access, identity] = lines[asked.indexOf(path)].split(' ');
    const { dev, ino } = statSync(existingFolder(path), { bigint: true });
    return identity === `${dev}:${ino}` || liesIn(realPath(path), bound) ? (access as PathAccess) : 'hidden';
  });
}

/** Where the unit shows the service another folder on purpose. An entry is `source:destination:option`. */
function boundFolders(unit: ServiceUnit): string[] {
  const entries = [...wordsOf(unit, 'BindPaths'), ...wordsOf(unit, 'BindReadOnlyPaths')];
  return entries.flatMap((entry) => entry.split(':')[1] ?? []);
}

/**
 * The script and its output go through files: systemd expands `$` in arguments, and `--pipe` needs D-Bus, which a
 * minimal system lacks. No lines if it fails.
 */
async function runInSandbox(properties: readonly string[], script: string): Promise<string[]> {
  if (process.getuid?.() !== 0) return [];
  const folder = mkdtempSync('/run/tidegate-doctor-');
  const [input, output] = [join(folder, 'script'), join(folder, 'said')];
  const all = [...properties, 'Type=oneshot', `StandardInput=file:${input}`, `StandardOutput=file:${output}`];
  try {
    writeFileSync(input, `${script}\n`);
    const words = ['--quiet', '--collect', ...all.map((property) => `--property=${property}`), '/bin/sh', '-s'];
    await promisify(execFile)('systemd-run', words, { timeout: RUN_MS });
    return readFileSync(output, 'utf8').split('\n').filter(Boolean);
  } catch {
    return [];
  } finally {
    rmSync(folder, { recursive: true });
  }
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
