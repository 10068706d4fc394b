// Tries out what only a start would find, for the keys that wait for one: files that cannot be written, plugins that
// do not load, packages that are missing, addresses that are taken. Leaves nothing behind. What it misses, the
// fallback of the start catches.
import { accessSync, constants, existsSync, mkdtempSync, rmdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { errorText } from '../../core/base/errors.ts';
import { isPermissionError, systemErrorText } from '../../core/base/system/system-error.ts';
import { Port } from '../../core/transport/ports.ts';
import { inspectPlugins, tryPlugins } from '../../features/plugins/try-out.ts';
import { refuseDuplicates } from '../addresses.ts';
import type { Loaded } from '../config/config.ts';
import { same } from '../config/keep.ts';
import { isWritten, namedFiles } from '../config/named-files.ts';
import { existingParent, reasonOf } from '../edits/kept.ts';
import { missingPackages } from '../installation/packages.ts';

/** Throws for what would stop a start on `next`, except where `before` or the present start has the same values. */
export async function checkStart(started: Loaded, before: Loaded, next: Loaded): Promise<void> {
  const fresh = <T>(of: (loaded: Loaded) => readonly (readonly [string, T])[]): (readonly [string, T])[] => {
    const known = [started, before].flatMap((loaded) => of(loaded).map(([, value]) => JSON.stringify(value)));
    return of(next).filter(([, value]) => !known.includes(JSON.stringify(value)));
  };
  for (const [key, message] of fresh(packagesOf)) throw new Error(`${key}: ${message}`);
  refuseDuplicates(next.config);
  tryFiles(fresh(filesOf));
  const taken = serversOf(started).map(([, { port }]) => port);
  for (const [key, address] of fresh(serversOf)) {
    if (taken.includes(address.port)) continue;
    const port = new Port(address);
    await port.open().catch((error: unknown) => Promise.reject(new Error(`${key}: ${errorText(error)}`)));
    port.close();
  }
  if (!same(before.config.plugins, next.config.plugins)) await tryPlugins(next);
}

export interface StartProblem {
  readonly message: string;
  /** This process lacks a permission, which another account may have. */
  readonly isDenied: boolean;
}

/** Why a start would fail, as far as that shows without plugins, sockets and the store; null if it does not. */
export async function whyNoStart(loaded: Loaded): Promise<string | null> {
  return (await problemsOf(startChecks(loaded))).at(0)?.message ?? null;
}

/** Like whyNoStart(), for `check`: packages and the files of plugins are examined too. */
export async function firstStartProblems(loaded: Loaded): Promise<StartProblem[]> {
  const [lacking] = packagesOf(loaded);
  if (lacking !== undefined) return [{ message: lacking.join(': '), isDenied: false }];
  return problemsOf([...startChecks(loaded), () => inspectPlugins(loaded)]);
}

function startChecks(loaded: Loaded): (() => unknown)[] {
  return [
    () => refuseDuplicates(loaded.config),
    ...filesOf(loaded).map((file) => () => tryFiles([file])),
    async () => (await import('../installation/dry-start.ts')).tryStart(loaded),
  ];
}

/** Goes on after a denied permission, which must not hide a mistake, and ends at any other problem. */
async function problemsOf(checks: readonly (() => unknown)[]): Promise<StartProblem[]> {
  const problems: StartProblem[] = [];
  for (const check of checks) {
    try {
      await check();
    } catch (error) {
      problems.push({ message: reasonOf(error), isDenied: isPermissionError(error) });
      if (!isPermissionError(error)) break;
    }
  }
  return problems;
}

function tryFiles(files: readonly (readonly [string, string])[]): void {
  for (const [key, file] of files) {
    try {
      tryFile(path.resolve(file));
    } catch (error) {
      throw new Error(`${key}: ${file} cannot be written: ${systemErrorText(error)}`, { cause: error });
    }
  }
}

/** A bridge that lacks its package only fails itself. */
function packagesOf({ config }: Loaded): [string, string][] {
  const missing = config.broker.engine === 'native' ? [] : missingPackages(config);
  return missing.flatMap(({ key, message }) => (key.startsWith('broker.') ? [[key, message]] : []));
}

function filesOf({ tree }: Loaded): [string, string][] {
  const files = namedFiles(tree).filter((file) => file.isUsed && file.needsRestart && isWritten(file));
  return files.map(({ key, path }) => [key, path]);
}

function serversOf({ config: { httpServer, metrics } }: Loaded): [string, { host: string; port: number }][] {
  const servers: ReturnType<typeof serversOf> = [];
  if (httpServer !== null) servers.push(['http_server', { host: httpServer.ipAddr, port: httpServer.port }]);
  if (metrics !== null) servers.push(['metrics.bind', { host: metrics.host, port: metrics.port }]);
  return servers;
}

/** Permissions do not say whether a folder takes new files: /proc does not, even for root. */
function tryFile(file: string): void {
  if (!existsSync(file)) rmdirSync(mkdtempSync(path.join(existingParent(file), '.tidegate-')));
  else if (statSync(file).isDirectory()) throw new Error('this is a folder');
  else accessSync(file, constants.W_OK);
}
