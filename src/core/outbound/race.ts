// Connects to the first address of a host that answers. A further address joins the race every 250 ms, or as soon as
// one fails, and earlier ones keep trying. Node's own autoSelectFamily abandons each after 250 ms, so it never connects
// on a line with a longer round trip unless the last address works. Addresses that the lookup finds late join the race,
// and so do the name's last addresses once it has taken half of the attempt's time. Source: RFC 8305 sections 3 to 6.
import { isIP, Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { systemClock, type Timer } from '../base/clock.ts';
import type { Attempt } from './attempt.ts';
import type { DeviceSockets } from './device.ts';
import { lastAddresses, lookupHost } from './lookup.ts';
import type { Destination } from './outbound.ts';

const HEAD_START_MS = 250;
const KEEP_ALIVE_DELAY_MS = 60_000;
/** This machine cannot use the address at all, which explains less than the failure of any other address. */
const UNUSABLE: readonly string[] = ['ENETUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT'];
/** Known without a lookup (RFC 6761 section 6.3), so local services never wait for one. */
const LOOPBACK: readonly string[] = ['127.0.0.1', '::1'];
const LINK_LOCAL = /^(?:169\.254\.|fe[89ab].:)/;

/** Connects without a proxy. The socket allows half-open and ignores errors until its user listens for them. */
export async function connectDirect(destination: Destination, attempt: Attempt): Promise<Socket> {
  const isDevice = destination.interface !== undefined && isIP(destination.interface) === 0;
  const devices = isDevice ? await (await import('./device.ts')).deviceSockets() : null;
  // Without them the interface's address is only the source address; `check` gives the routing rule for that case.
  const race = new Race(destination, attempt, typeof devices === 'function' ? devices : null);
  return attempt.within(race, race.run(), () => (race.state === 'resolving' ? ' from the name servers' : ''));
}

class Race {
  state: 'resolving' | 'connecting' | 'over' = 'resolving';
  private readonly destination: Destination;
  private readonly attempt: Attempt;
  private readonly devices: DeviceSockets | null;
  private readonly untried: string[] = [];
  private readonly connecting = new Set<Socket>();
  private readonly known = new Set<string>();
  /** Set while the lookup may bring more addresses. */
  private lookup: AbortController | null = null;
  private halfTime: Timer | null = null;
  private headStart: Timer | null = null;
  private lastFamily = 0;
  private failure: NodeJS.ErrnoException | null = null;
  private win: (socket: Socket) => void = ignore;
  private lose: (error: unknown) => void = ignore;

  constructor(destination: Destination, attempt: Attempt, devices: DeviceSockets | null) {
    this.devices = devices;
    this.destination = destination;
    this.attempt = attempt;
  }

  run(): Promise<Socket> {
    return new Promise((resolve, reject) => {
      this.win = resolve;
      this.lose = reject;
      const { host } = this.destination;
      if (isIP(host) !== 0) this.add([host]);
      else if (host === 'localhost') this.add(LOOPBACK);
      else void this.resolve(host);
    });
  }

  destroy(): void {
    this.state = 'over';
    this.lookup?.abort();
    this.halfTime?.cancel();
    this.headStart?.cancel();
    for (const socket of this.connecting) socket.destroy();
    this.connecting.clear();
  }

  private async resolve(host: string): Promise<void> {
    this.lookup = new AbortController();
    this.halfTime = systemClock.after(this.attempt.leftMs / 2, () => this.add(lastAddresses(host)));
    let addresses: readonly string[] = [];
    try {
      addresses = await lookupHost(host, { signal: this.lookup.signal, early: (ipv4) => this.add(ipv4) });
    } catch (error) {
      this.failure = error as Error;
    }
    this.lookup = null;
    this.halfTime.cancel();
    this.add(addresses);
  }

  private add(addresses: readonly string[]): void {
    this.untried.push(...addresses.filter((address) => !this.known.has(address)));
    for (const address of addresses) this.known.add(address);
    if (this.headStart === null) this.next();
  }

  /** Starts the next address, of the other family if there is one. */
  private next(): void {
    this.headStart?.cancel();
    this.headStart = null;
    if (this.state === 'over') return;
    const other = this.untried.findIndex((address) => isIP(address) !== this.lastFamily);
    const [address] = this.untried.splice(Math.max(0, other), 1);
    if (address === undefined) {
      if (this.connecting.size > 0) return;
      if (this.lookup === null) this.lose(this.failure);
      else this.state = 'resolving';
      return;
    }
    this.state = 'connecting';
    this.lastFamily = isIP(address);
    try {
      this.open(address);
    } catch (error) {
      this.failed(error as Error);
    }
  }

  private open(address: string): void {
    const { port, interface: local } = this.destination;
    const own = local === undefined ? undefined : interfaceAddress(local, isIP(address));
    // For a socket that is bound to an interface, the kernel chooses by the route. An alias such as eth0:1 names one.
    const localAddress = this.devices === null || local?.includes(':') ? own : undefined;
    const options = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_DELAY_MS,
    };
    const socket = this.devices?.(local ?? '', isIP(address), options) ?? new Socket(options);
    socket.connect({ host: address, port, localAddress });
    this.connecting.add(socket);
    const onError = (error: Error): void => {
      if (this.connecting.delete(socket)) this.failed(error);
    };
    socket.on('error', ignore).once('error', onError);
    socket.once('connect', () => {
      socket.removeListener('error', onError);
      this.connecting.delete(socket);
      this.destroy();
      this.win(socket);
    });
    if (this.untried.length > 0) this.headStart = systemClock.after(HEAD_START_MS, () => this.next());
  }

  private failed(error: Error): void {
    if (this.failure === null || UNUSABLE.includes(this.failure.code ?? '')) this.failure = error;
    this.next();
  }
}

/** An interface's address of that family, link-local only if it has no other. A literal address is unchanged. */
function interfaceAddress(name: string, family: number): string {
  if (isIP(name) !== 0) return name;
  const addresses = new Map(Object.entries(networkInterfaces())).get(name) ?? [];
  const ofFamily = addresses.filter((entry) => entry.family === `IPv${family}`);
  const found = ofFamily.find((entry) => !LINK_LOCAL.test(entry.address)) ?? ofFamily.at(0);
  if (found === undefined) throw new Error(`no IPv${family} address on interface "${name}"`);
  return found.address;
}

function ignore(): void {}
