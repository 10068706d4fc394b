// Listening sockets, held apart from the listeners that serve them. A change of the configuration reserves every socket
// it needs before anything is closed, and can take that back; a socket that it keeps stays open while one listener
// replaces another.
import type { AddressInfo, ListenOptions, Server, Socket } from 'node:net';
import { createServer, isIP } from 'node:net';
import { systemClock, type Timer } from '../base/clock.ts';
import { GatewayError } from '../base/errors.ts';
import { DISK_ERRORS, listenErrorText } from '../base/system/system-error.ts';
import { lookupHost } from '../outbound/lookup.ts';
import { AcceptQueue, type PortUser, SOCKET_OPTIONS } from './accept-queue.ts';
import { formatHostPort } from './address.ts';
import { errorName } from './socket.ts';
import { type PathAddress, SocketFile } from './socket-file.ts';

export interface HostAddress {
  /** A name (bound on each address it resolves to), an address without brackets, or "*" for all. */
  readonly host: string;
  /** 0 picks a free one, the same for every address of a name. */
  readonly port: number;
  readonly ipv6Only?: boolean;
}

export type PortAddress = HostAddress | PathAddress;

/**
 * The kernel caps it at net.core.somaxconn. A device that finds the queue full tries again after pauses that double,
 * so the last of a burst would come long after there is room.
 */
const BACKLOG = 65_535;
/** A port picked for the first address of a name may be taken on the next one. */
const PORT_TRIES = 8;
/** How often a socket file is checked for still being there. */
const WATCH_MS = 1000;

/** The listening sockets of one address. */
export class Port {
  readonly address: PortAddress;
  /** One entry for each IP address; none for a Unix socket. */
  bound: { address: string; port: number }[] = [];
  /** Reserved by a change: stays open without a user, and keeps new connections for the next one. */
  reserved = false;
  /** Reserved for another owner, who may take it from its present user. */
  changesHands = false;
  user: PortUser | null = null;
  /** As in ListenerOptions. */
  changed: ((problem: string | null) => void) | null = null;
  readonly arrivals = new AcceptQueue();
  private servers: Server[] = [];
  private file: SocketFile | null = null;
  private watch: Timer | null = null;
  private restoring = false;
  private problem: string | null = null;

  constructor(address: PortAddress) {
    this.address = address;
  }

  get isOpen(): boolean {
    return this.servers.length > 0;
  }

  /** Throws TRANSPORT-BIND and leaves nothing bound. */
  async open(): Promise<void> {
    const { address } = this;
    try {
      if ('path' in address) {
        this.file = new SocketFile(address);
        await this.file.bind((where) => this.listen(where), BACKLOG);
        if (!address.path.startsWith('\0')) this.watch = systemClock.every(WATCH_MS, () => void this.restoreFile());
      } else await this.bindHost(address);
    } catch (error) {
      this.close();
      throw bindError(portText(address), error);
    }
  }

  /** Frees the address at once. Connections that were handed over stay open. */
  close(): void {
    // Unlink first, so new dialers find no file rather than a dead socket.
    this.watch?.cancel();
    this.file?.remove();
    this.file = null;
    for (const server of this.servers.splice(0)) server.close();
    this.arrivals.close();
  }

  serve(user: PortUser): void {
    this.user = user;
    this.changesHands = false;
    this.arrivals.serve(user);
  }

  /** Does nothing if the port has another user by now. */
  leave(user: PortUser): void {
    if (this.user !== user) return;
    this.user = null;
    this.arrivals.serve(null);
    if (!this.reserved) this.close();
  }

  /** Creates the socket file again if it is gone. Connections through the old one stay open. */
  private async restoreFile(): Promise<void> {
    const { file } = this;
    if (file === null || this.restoring || !file.isLost()) return;
    const where = portText(this.address);
    if (this.problem === null) this.report(`${where}: the socket file was removed or replaced`);
    this.restoring = true;
    const old = [...this.servers];
    let server: Server | null = null;
    let problem: string | null = null;
    try {
      await file.restore(async (place) => {
        server = await this.listen(place);
      });
    } catch (error) {
      problem = bindError(where, error).message;
    }
    this.restoring = false;
    const closed = this.file !== file;
    if (closed) file.remove();
    const unused = this.servers.filter((one) => (closed || problem !== null ? one === server : old.includes(one)));
    this.servers = this.servers.filter((one) => !unused.includes(one));
    for (const one of unused) one.close();
    if (!closed) this.report(problem);
  }

  private report(problem: string | null): void {
    if (problem === this.problem) return;
    this.problem = problem;
    this.changed?.(problem);
  }

  private async bindHost({ host, port, ipv6Only = false }: HostAddress): Promise<void> {
    const addresses = await resolve(host);
    for (let tries = 1; ; tries++) {
      try {
        this.bound = await this.bindAll(addresses, port, ipv6Only || addresses.length > 1);
        return;
      } catch (error) {
        this.close();
        if (port !== 0 || addresses.length === 1 || tries === PORT_TRIES || !isInUse(error)) throw error;
      }
    }
  }

  private async bindAll(addresses: readonly string[], wanted: number, ipv6Only: boolean): Promise<Port['bound']> {
    const bound: Port['bound'] = [];
    let skipped: unknown = null;
    for (const host of addresses) {
      const port = bound[0]?.port ?? wanted;
      try {
        // Without a host Node binds "::" for both families, or 0.0.0.0 where there is no IPv6.
        const where = host === '*' ? { port } : { host, port, ipv6Only: ipv6Only && isIP(host) === 6 };
        const info = (await this.listen(where)).address() as AddressInfo;
        bound.push({ address: info.address, port: info.port });
      } catch (error) {
        // A name such as localhost may resolve to an address family that is disabled on this machine.
        if (!hasCode(error, 'EADDRNOTAVAIL', 'EAFNOSUPPORT')) throw error;
        skipped = error;
      }
    }
    if (bound.length === 0) throw skipped;
    return bound;
  }

  private async listen(where: ListenOptions | { readonly fd: number }): Promise<Server> {
    const server = createServer(SOCKET_OPTIONS);
    await new Promise<void>((bound, failed) => {
      server.once('error', failed);
      server.listen({ backlog: BACKLOG, ...where }, () => {
        server.removeListener('error', failed);
        bound();
      });
    });
    server.on('error', (error) => this.user?.lost(`accept-${errorName(error)}`));
    server.on('connection', (socket: Socket) => this.arrivals.add(socket, server));
    this.servers.push(server);
    return server;
  }
}

/** The ports of one gateway that have a fixed address. */
export class Ports {
  private readonly held = new Map<string, Port>();
  /** Closed to make room for a reserved port; abort() opens them again. */
  private displaced: Port[] = [];

  /** The addresses at which connections have to wait for long, with their number. */
  late(): { address: string; count: number }[] {
    const ports = [...this.held.values()].filter(({ arrivals }) => arrivals.lateCount > 0);
    return ports.map(({ address, arrivals }) => ({ address: portText(address), count: arrivals.lateCount }));
  }

  /** Gives `user` the reserved port of this address, or else a new one. Throws TRANSPORT-BIND. */
  async take(address: PortAddress, user: PortUser): Promise<Port> {
    let port = this.held.get(portKey(address));
    if (!port?.isOpen || (port.user !== null && !port.changesHands)) {
      port = new Port(address);
      await port.open();
      if (isFixed(address)) this.held.set(portKey(address), port);
    }
    port.serve(user);
    return port;
  }

  /**
   * Keeps a port open until commit() or abort(). Throws TRANSPORT-BIND. One of our own that is in the way, as
   * 127.0.0.1:1883 is for 0.0.0.0:1883, is closed for it, unless `isNeeded` holds for its address.
   */
  async reserve(address: PortAddress, changesHands: boolean, isNeeded: (other: PortAddress) => boolean): Promise<void> {
    const port = this.held.get(portKey(address)) ?? new Port(address);
    try {
      if (!port.isOpen) await port.open();
    } catch (error) {
      const rivals = [...this.held.values()].filter(
        (other) => other.isOpen && overlap(other.address, address) && !isNeeded(other.address),
      );
      if (rivals.length === 0 || !isInUse(error)) throw error;
      for (const rival of rivals) rival.close();
      this.displaced.push(...rivals);
      await port.open();
    }
    port.reserved = true;
    port.changesHands = changesHands;
    this.held.set(portKey(address), port);
  }

  /** Ends the reservations; closes the ports that nobody took. */
  commit(): void {
    this.displaced = [];
    for (const [key, port] of this.held) {
      port.reserved = false;
      port.changesHands = false;
      if (port.user !== null) continue;
      port.close();
      this.held.delete(key);
    }
  }

  /** Undoes the reservations. A port that cannot be opened again stays closed until it is reserved the next time. */
  async abort(): Promise<void> {
    const { displaced } = this;
    this.commit();
    await Promise.allSettled(displaced.map((port) => port.open()));
  }
}

/** False if the system picks the port. */
export function isFixed(address: PortAddress): boolean {
  return 'path' in address || address.port !== 0;
}

/** Equal for addresses that one socket can serve. */
export function portKey(address: PortAddress): string {
  if ('path' in address) return `${address.mode} ${address.group} ${address.path}`;
  return `${address.port} ${address.host} ${address.ipv6Only === true}`;
}

/** Whether a socket on one address may prevent binding the other. */
export function overlap(a: PortAddress, b: PortAddress): boolean {
  return 'path' in a ? 'path' in b && a.path === b.path : 'port' in b && a.port === b.port;
}

/** "127.0.0.1:1883", "/run/x.sock". */
export function portText(address: PortAddress): string {
  return 'path' in address ? address.path.replace(/^\0/, '@') : formatHostPort(address.host, address.port);
}

/** A TRANSPORT-BIND error with the address and the system's reason. */
export function bindError(where: string, cause: unknown): GatewayError {
  if (cause instanceof GatewayError) return cause;
  return new GatewayError('TRANSPORT-BIND', `${where}: ${listenErrorText(cause)}`, cause);
}

export function isInUse(error: unknown): boolean {
  return hasCode(error, 'EADDRINUSE');
}

/** Whether binding failed for want of something that may yet come: an address, a name, or a disk that works. */
export function isAbsent(error: unknown): boolean {
  return hasCode(error, 'EADDRNOTAVAIL', 'EAI_AGAIN', ...DISK_ERRORS);
}

/** Looks at the error and its causes. */
function hasCode(error: unknown, ...codes: string[]): boolean {
  if (typeof error !== 'object' || error === null) return false;
  return codes.includes(Reflect.get(error, 'code')) || hasCode(Reflect.get(error, 'cause'), ...codes);
}

async function resolve(host: string): Promise<string[]> {
  return host === '*' ? [host] : lookupHost(host);
}
