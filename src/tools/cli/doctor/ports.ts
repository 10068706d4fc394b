// `tidegate doctor`, ports: checks that each configured address can be bound. Binds each briefly, and identifies the
// owner of a port or socket file in use. Source: proc(5), /proc/net/tcp and /proc/net/unix.

import { constants, readlinkSync } from 'node:fs';
import { dirname } from 'node:path';
import { errorCode, orNull } from '../../../core/base/errors.ts';
import { isLoopback } from '../../../core/base/net/networks.ts';
import { namesOrEmpty, textOrEmpty } from '../../../core/base/system/optional-files.ts';
import { isInUse, Port, type PortAddress, portText } from '../../../core/transport/ports.ts';
import { needsOf } from '../../../gateway/addresses.ts';
import type { Config } from '../../../gateway/config/config.ts';
import { may } from './files.ts';
import { type Finding, Findings } from './finding.ts';

const SOCKET_ADVICE = 'remove a file that is left there, let the gateway user write the folder, or choose another path';
const OTHER_GATEWAY_ADVICE = 'stop that gateway before you start this one, or choose another address';

type WantedPort = PortAddress & { readonly key: string };

/** TCP and Unix addresses that this configuration listens on, except those with port 0. */
function wantedPorts(config: Config): WantedPort[] {
  const { httpServer, metrics } = config;
  const needs = needsOf(config).flatMap(({ owner: key, kind, address }): WantedPort[] =>
    kind !== 'datagram' ? [{ key, ...address }] : [],
  );
  const wanted = needs.filter(({ key }) => key.startsWith('listeners.'));
  const others = needs.slice(wanted.length);
  if (httpServer !== null) wanted.push({ key: 'http_server', host: httpServer.ipAddr, port: httpServer.port });
  if (metrics !== null) wanted.push({ key: 'metrics', host: metrics.host, port: metrics.port });
  return [...wanted, ...others].filter((one) => 'path' in one || one.port !== 0);
}

/**
 * @param pids running gateways, whose ports do not count as conflicts
 * @param others those of them that run another file, which this one may be meant to replace
 */
export async function checkPorts(
  config: Config,
  pids: readonly number[],
  others: readonly number[] = [],
): Promise<Finding[]> {
  const found = new Findings('ports');
  for (const { key, ...address } of wantedPorts(config)) {
    const about = `${key}: ${portText(address)}`;
    const reach = 'host' in address && isLoopback(address.host) ? '; only this machine can connect to it' : '';
    // Bound as the gateway does it: in the same families, and on every address of a name.
    const trial = new Port(address);
    try {
      await trial.open();
      trial.close();
      found.ok(`${about} is free${reach}`);
    } catch (error) {
      const code = errorCode((error as Error).cause);
      const problem = `${key}: ${(error as Error).message}`;
      const owner = isInUse(error) ? listenerOf(address) : null;
      if (isInUse(error) && pids.length > 0 && namesOrEmpty('/proc/self/fd').length === 0) {
        // A gateway that lacks one of its addresses is degraded or differs from its files, which running.ts reports.
        const guess = (who: string): string => `${about} is in use, probably by ${who}; only /proc could tell`;
        if (pids.length > others.length) found.skip(guess('the running gateway'));
        else found.warn(guess('a gateway that runs another file'), OTHER_GATEWAY_ADVICE);
      } else if (owner !== null && others.includes(owner.pid))
        found.warn(`${about} is in use by a gateway that runs another file (${owner.pid})`, OTHER_GATEWAY_ADVICE);
      else if (owner !== null && (pids.includes(owner.pid) || isGateway(owner.pid)))
        found.ok(`${about} is open, by the running gateway (${owner.pid})${reach}`);
      else if ('port' in address) found.fail(problem, adviceFor(code, address.port, owner));
      else if (code === 'ENOENT') found.warn(problem, 'create the folder, unless the service does that at its start');
      else if (owner === null) found.fail(problem, SOCKET_ADVICE);
      else found.fail(problem, `stop that program or choose another path: ${owner.name} (${owner.pid}) has it`);
    }
  }
  return found.list;
}

/** Whether a gateway other than these has an address of this configuration. */
export function hasUnknownGateway(config: Config, pids: readonly number[]): boolean {
  return wantedPorts(config).some((address) => {
    const owner = listenerOf(address);
    return owner !== null && !pids.includes(owner.pid) && isGateway(owner.pid);
  });
}

function adviceFor(code: string, port: number, owner: { pid: number; name: string } | null): string {
  if (code === 'EADDRINUSE') {
    const who =
      owner === null
        ? `\`ss -ltnp 'sport = :${port}'\` as root shows the process`
        : `${owner.name} (${owner.pid}) has it`;
    return `stop that program or choose another port: ${who}`;
  }
  if (code === 'EACCES')
    return 'ports below 1024 need CAP_NET_BIND_SERVICE: etc/systemd/tidegate.service says how; or choose a higher port';
  if (code === 'EADDRNOTAVAIL') return '`ip address` shows the addresses of this machine; 0.0.0.0 is all of them';
  return 'choose another address';
}

/** A gateway whose control socket is missing or out of reach is known by its command line. */
function isGateway(pid: number): boolean {
  const words = textOrEmpty(`/proc/${pid}/cmdline`).split('\0');
  return words.some((word, i) => /(?:^|\/)(?:tidegate|dist\/main\.js)$/.test(word) && words[i + 1] === 'start');
}

/** The process listening on an address, if visible to this user. */
function listenerOf(address: PortAddress): { pid: number; name: string } | null {
  const inodes = new Set('path' in address ? unixInodes(portText(address)) : tcpInodes(address.port));
  if (inodes.size === 0) return null;
  for (const pid of namesOrEmpty('/proc').filter((name) => /^\d+$/.test(name))) {
    for (const fd of namesOrEmpty(`/proc/${pid}/fd`)) {
      const inode = /^socket:\[(\d+)\]$/.exec(linkOf(`/proc/${pid}/fd/${fd}`))?.[1];
      if (inode !== undefined && inodes.has(inode))
        return { pid: Number(pid), name: textOrEmpty(`/proc/${pid}/comm`).trim() };
    }
  }
  return null;
}

/** Lines of /proc/net/tcp: number, local address, remote address, state (0A = listening) ... the tenth is the inode. */
function tcpInodes(port: number): string[] {
  const wanted = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  return ['/proc/net/tcp', '/proc/net/tcp6']
    .flatMap(rowsOf)
    .filter((columns) => columns[1]?.endsWith(wanted) && columns[3] === '0A')
    .map((columns) => columns[9]);
}

/**
 * Lines of /proc/net/unix end with the inode and the path at the time of binding. A gateway binds in a private folder
 * beside the path (transport/socket-file.ts), and this user's gateway makes no file that this user cannot write.
 */
function unixInodes(path: string): string[] {
  const inodesOf = (fits: (bound: string) => boolean): string[] =>
    rowsOf('/proc/net/unix').flatMap((columns) => (fits(columns.slice(7).join(' ')) ? columns[6] : []));
  const exact = inodesOf((bound) => bound === path);
  if (exact.length > 0 || may(path, constants.W_OK) !== null) return exact;
  return inodesOf((bound) => bound.endsWith('/s') && dirname(dirname(bound)) === dirname(path));
}

function rowsOf(file: string): string[][] {
  return textOrEmpty(file)
    .split('\n')
    .map((line) => line.trim().split(/\s+/));
}

function linkOf(path: string): string {
  return orNull(() => readlinkSync(path)) ?? '';
}
