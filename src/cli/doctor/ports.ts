// `tidegate doctor`, ports: checks that each configured address can be bound. Binds each briefly, and identifies the
// owner of a port in use. Source: proc(5), /proc/net/tcp.

import { readlinkSync } from 'node:fs';
import { errorCode } from '../../base/errors.ts';
import { namesOrEmpty, textOrEmpty } from '../../base/optional-files.ts';
import type { Config } from '../../config/config.ts';
import { needsOf } from '../../gateway/addresses.ts';
import { type HostAddress, Port, portText } from '../../transport/ports.ts';
import { type Finding, Findings } from './finding.ts';

type WantedPort = HostAddress & { readonly key: string };

/** TCP addresses that this configuration listens on, except those with port 0. */
function wantedPorts(config: Config): WantedPort[] {
  const { httpServer, metrics } = config;
  const needs = needsOf(config).flatMap(({ owner: key, kind, address }): WantedPort[] =>
    kind !== 'datagram' && 'host' in address ? [{ key, ...address }] : [],
  );
  const wanted = needs.filter(({ key }) => key.startsWith('listeners.'));
  const others = needs.slice(wanted.length);
  if (httpServer !== null) wanted.push({ key: 'http_server', host: httpServer.ipAddr, port: httpServer.port });
  if (metrics !== null) wanted.push({ key: 'metrics', host: metrics.host, port: metrics.port });
  return [...wanted, ...others].filter(({ port }) => port !== 0);
}

/** @param pids running gateways, whose ports do not count as conflicts */
export async function checkPorts(config: Config, pids: readonly number[]): Promise<Finding[]> {
  const found = new Findings('ports');
  for (const { key, ...address } of wantedPorts(config)) {
    const about = `${key}: ${portText(address)}`;
    // Bound as the gateway does it: in the same families, and on every address of a name.
    const trial = new Port(address);
    try {
      await trial.open();
      trial.close();
      found.ok(`${about} is free`);
    } catch (error) {
      const code = errorCode((error as Error).cause);
      const owner = code === 'EADDRINUSE' ? listenerOf(address.port) : null;
      if (owner !== null && (pids.includes(owner.pid) || isGateway(owner.pid)))
        found.ok(`${about} is open, by the running gateway (${owner.pid})`);
      else found.fail(`${key}: ${(error as Error).message}`, adviceFor(code, address.port, owner));
    }
  }
  return found.list;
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

/** The process listening on a port, if visible to this user. */
function listenerOf(port: number): { pid: number; name: string } | null {
  const inodes = new Set(['/proc/net/tcp', '/proc/net/tcp6'].flatMap((file) => listeningInodes(file, port)));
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
function listeningInodes(file: string, port: number): string[] {
  const wanted = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  return textOrEmpty(file)
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((columns) => columns[1]?.endsWith(wanted) && columns[3] === '0A')
    .map((columns) => columns[9]);
}

function linkOf(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}
