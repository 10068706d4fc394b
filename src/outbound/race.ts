// Connects to the first address of a host that answers. A further address joins the race every 250 ms, or as soon as
// one fails, and earlier ones keep trying. Node's own autoSelectFamily abandons each after 250 ms, so it never connects
// on a line with a longer round trip unless the last address works. Source: RFC 8305 sections 3 to 5.
import { connect, isIP, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { systemClock, type Timer } from '../base/clock.ts';
import type { Attempt } from './attempt.ts';
import { lookupHost } from './lookup.ts';
import type { Destination } from './outbound.ts';

const HEAD_START_MS = 250;
const KEEP_ALIVE_DELAY_MS = 60_000;
/** This machine cannot use the address at all, which explains less than the failure of any other address. */
const UNUSABLE: readonly string[] = ['ENETUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT'];
/** Known without a lookup (RFC 6761 section 6.3), so local services never wait for one. */
const LOOPBACK: readonly string[] = ['127.0.0.1', '::1'];

/** Connects without a proxy. The socket allows half-open and ignores errors until its user listens for them. */
export function connectDirect(destination: Destination, attempt: Attempt): Promise<Socket> {
  const race = new Race(destination, attempt);
  return attempt.within(race, race.run(), () => (race.state === 'resolving' ? ' from the name servers' : ''));
}

class Race {
  state: 'resolving' | 'connecting' | 'over' = 'resolving';
  private readonly destination: Destination;
  private readonly attempt: Attempt;
  private readonly untried: string[] = [];
  private readonly connecting = new Set<Socket>();
  private lookup: AbortController | null = null;
  private headStart: Timer | null = null;
  private lastFamily = 0;
  private failure: NodeJS.ErrnoException | null = null;
  private win: (socket: Socket) => void = ignore;
  private lose: (error: unknown) => void = ignore;

  constructor(destination: Destination, attempt: Attempt) {
    this.destination = destination;
    this.attempt = attempt;
  }

  run(): Promise<Socket> {
    return new Promise((resolve, reject) => {
      this.win = resolve;
      this.lose = reject;
      const { host } = this.destination;
      if (isIP(host) !== 0) this.start([host]);
      else if (host === 'localhost') this.start(LOOPBACK);
      else {
        this.lookup = new AbortController();
        lookupHost(host, { signal: this.lookup.signal }).then((addresses) => this.start(addresses), reject);
      }
    });
  }

  destroy(): void {
    if (this.state === 'resolving') this.lookup?.abort();
    this.state = 'over';
    this.headStart?.cancel();
    for (const socket of this.connecting) socket.destroy();
    this.connecting.clear();
  }

  private start(addresses: readonly string[]): void {
    if (this.state === 'over') return;
    this.state = 'connecting';
    this.untried.push(...addresses);
    this.next();
  }

  /** Starts the next address, of the other family if there is one. */
  private next(): void {
    this.headStart?.cancel();
    this.headStart = null;
    if (this.state === 'over') return;
    const other = this.untried.findIndex((address) => isIP(address) !== this.lastFamily);
    const [address] = this.untried.splice(Math.max(0, other), 1);
    if (address === undefined) {
      if (this.connecting.size === 0) this.lose(this.failure);
      return;
    }
    this.lastFamily = isIP(address);
    try {
      this.open(address);
    } catch (error) {
      this.failed(error as Error);
    }
  }

  private open(address: string): void {
    const { port, interface: local } = this.destination;
    const socket = connect({
      host: address,
      port,
      localAddress: local === undefined ? undefined : interfaceAddress(local, isIP(address)),
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: this.attempt.options.keepAliveDelayMs ?? KEEP_ALIVE_DELAY_MS,
    });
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

/** A network interface's address of that family. A literal address is returned unchanged. */
function interfaceAddress(name: string, family: number): string {
  if (isIP(name) !== 0) return name;
  const addresses = new Map(Object.entries(networkInterfaces())).get(name) ?? [];
  const found = addresses.find((entry) => entry.family === `IPv${family}`);
  if (found === undefined) throw new Error(`no IPv${family} address on interface "${name}"`);
  return found.address;
}

function ignore(): void {}
