// Finds local gateways by their control sockets, for `tidegate ctl` without an address. To prevent spoofing, a socket
// and its folder must have the same owner, and the folder must not be writable by others.
import { lstatSync, readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { runFolders, SERVICE_FOLDER, SOCKET_NAME } from '../../../core/base/system/run-folder.ts';

export interface LocalGateway {
  readonly pid: number;
  readonly path: string;
  /** Of its main file (markOf); absent if it has an http_server. */
  readonly mark?: string;
  /** Whether this user may connect. */
  readonly open: boolean;
  /** Whether secrets may be sent there. Root also finds the sockets of other users, who could pose as a gateway. */
  readonly trusted: boolean;
}

export type Env = Readonly<Record<string, string | undefined>>;

const PROBE_MS = 2000;

/** Running gateways, sorted by process id. @param wanted only those with this mark */
export async function localGateways(
  env: Env,
  uid: number = process.getuid?.() ?? -1,
  wanted?: string,
  folders: readonly string[] = runFolders(env, uid),
): Promise<LocalGateway[]> {
  const found: LocalGateway[] = [];
  for (const folder of folders) {
    const chosen = folder === SERVICE_FOLDER || folder === env.TIDEGATE_RUN;
    for (const { name, owner } of socketsIn(folder, uid)) {
      const trusted = chosen || owner === uid || owner === 0 || String(owner) === env.SUDO_UID;
      const path = join(folder, name);
      const [, pid, mark] = SOCKET_NAME.exec(name) ?? [];
      if (wanted !== undefined && mark !== wanted) continue;
      const outcome = await probe(path);
      if (outcome !== 'gone') found.push({ pid: Number(pid), path, mark, open: outcome === 'open', trusted });
    }
  }
  return found.sort((a, b) => a.pid - b.pid);
}

function socketsIn(folder: string, uid: number): { name: string; owner: number }[] {
  try {
    const stats = lstatSync(folder);
    // The service's folder belongs to the service user, and only root can create it.
    const eligible = stats.uid === uid || stats.uid === 0 || uid === 0 || folder.startsWith('/run/');
    if (!stats.isDirectory() || !eligible || (stats.mode & 0o022) !== 0) return [];
    const names = readdirSync(folder).filter((name) => {
      if (!SOCKET_NAME.test(name)) return false;
      const socket = lstatSync(join(folder, name), { throwIfNoEntry: false });
      return socket?.isSocket() === true && socket.uid === stats.uid;
    });
    return names.map((name) => ({ name, owner: stats.uid }));
  } catch {
    return [];
  }
}

function probe(path: string): Promise<'open' | 'forbidden' | 'gone'> {
  return new Promise((resolve) => {
    const socket = connect({ path });
    const finish = (outcome: 'open' | 'forbidden' | 'gone'): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(outcome);
    };
    const timer = setTimeout(() => finish('gone'), PROBE_MS);
    socket.once('connect', () => finish('open'));
    socket.once('error', ({ code }: NodeJS.ErrnoException) => finish(code === 'EACCES' ? 'forbidden' : 'gone'));
  });
}
