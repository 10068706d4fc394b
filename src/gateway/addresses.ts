// The part that makes sure of every address the configuration listens on, before any listener is touched: those of MQTT
// listeners, proxies and NNG bridges. It prepares last, so a working socket is closed for a new one only when nothing
// else can refuse the change. An address that cannot be had refuses a change; a start waits for one that does not exist
// yet or that only a kept change asks for, and an NNG bridge that did not listen before waits for any.
import { errorText, GatewayError } from '../core/base/errors.ts';
import type { Log } from '../core/base/log/log.ts';
import { parseSpUrl } from '../core/base/net/sp-url.ts';
import {
  isAbsent,
  isFixed,
  isInUse,
  overlap,
  Port,
  type PortAddress,
  Ports,
  portKey,
  portText,
} from '../core/transport/ports.ts';
import { bareHost } from '../core/transport/tcp.ts';
import type { NngBridgeConfig } from './config/bridges.ts';
import type { Config } from './config/config.ts';
import { nngBridges } from './config/nng-bridges.ts';
import type { Degradation, Part, Prepared, Transition } from './lifecycle.ts';
import { octal } from './transports.ts';

interface Need {
  /** Its key in the configuration: "listeners.tcp". */
  readonly owner: string;
  readonly address: PortAddress;
  /** held: reserved for its owner. The others bind their own socket, so the address can only be tried. */
  readonly kind: 'held' | 'stream' | 'datagram';
  /** Its owner keeps trying, and reports that itself. */
  readonly retries: boolean;
}

const keyOf = ({ kind, address }: Need): string => `${kind === 'datagram' ? 'udp' : 'tcp'} ${portKey(address)}`;

export class Addresses implements Part {
  readonly name = 'addresses';
  readonly reads = ['listeners', 'proxy', 'bridges'] as const;
  readonly ports = new Ports();
  private readonly log: Log;
  private readonly spared: readonly string[];
  private readonly ownConfig: () => Config | null;
  private needs: readonly Need[] = [];
  /** The owners that wait for an address, and why. Valid for the change that is being committed. */
  private waiting: ReadonlyMap<string, string> = new Map();

  /**
   * @param spared addressKeys() that a dry run takes for free
   * @param ownConfig the configuration without the kept changes; null if there are none
   */
  constructor(log: Log, spared: readonly string[] = [], ownConfig: () => Config | null = () => null) {
    this.ownConfig = ownConfig;
    this.log = log;
    this.spared = spared;
  }

  /** Whether this listener or proxy must stay closed for now. */
  waits(owner: string): boolean {
    return this.waiting.has(owner);
  }

  pending(): Degradation[] {
    return [...this.waiting].map(([part, problem]) => ({ part, problem }));
  }

  async prepare(transition: Transition): Promise<Prepared> {
    const needs = needsOf(transition.next.config);
    const [waited, waiting] = [this.waiting, new Map<string, string>()];
    for (const need of needs) {
      try {
        refuseTwice(need, needs);
        await this.secure(need, needs, transition.dryRun);
      } catch (error) {
        const had = this.needs.filter((old) => old.owner === need.owner);
        const isNewBridge = need.retries && had.length === 0 && !shared(need, needs);
        const mayWait =
          isNewBridge ||
          (transition.before === null
            ? isAbsent(error) || this.isKept(need)
            : had.some((old) => keyOf(old) === keyOf(need)));
        if (!mayWait) {
          await this.ports.abort();
          throw transition.before === null ? error : new Error(`${need.owner}: ${errorText(error)}`, { cause: error });
        }
        if (need.retries) transition.effects.warnings.push(`${need.owner} waits for its address: ${errorText(error)}`);
        else waiting.set(need.owner, errorText(error));
      }
    }
    this.waiting = waiting;
    return {
      commit: () => {
        this.needs = needs;
        this.ports.commit();
        for (const [part, error] of waiting) if (!waited.has(part)) this.log('error', 'LSN-WAITING', { part, error });
      },
      abort: () => {
        this.waiting = waited;
        return this.ports.abort();
      },
    };
  }

  /** Nobody may be there to correct a kept change, and the desk needs a gateway that runs. */
  private isKept(need: Need): boolean {
    const own = this.ownConfig();
    return own !== null && !addressKeys(own).includes(keyOf(need));
  }

  private async secure(need: Need, needs: readonly Need[], dryRun: boolean): Promise<void> {
    const { address, owner } = need;
    const old = this.needs.find((other) => keyOf(other) === keyOf(need) && (isFixed(address) || other.owner === owner));
    const isNeeded = (other: PortAddress): boolean => needs.some((one) => portKey(one.address) === portKey(other));
    if (need.kind === 'held' && !dryRun) return this.ports.reserve(address, old?.owner !== owner, isNeeded);
    if ((old !== undefined && !this.waits(old.owner)) || this.spared.includes(keyOf(need))) return;
    try {
      await tryOut(need);
    } catch (error) {
      const freed = this.needs.some((other) => overlap(other.address, address) && !isNeeded(other.address));
      if (!freed || !isInUse(error)) throw error;
    }
  }
}

/** Binds the address and frees it again. */
async function tryOut({ kind, address }: Need): Promise<void> {
  if (kind === 'datagram' && 'host' in address) {
    const { bindUdp } = await import('../core/transport/udp.ts');
    (await bindUdp(address.host, address.port)).close();
    return;
  }
  const port = new Port(address);
  await port.open();
  port.close();
}

/** Whether a listener or proxy needs the same address. */
function shared(need: Need, needs: readonly Need[]): boolean {
  return needs.some((other) => !other.retries && keyOf(other) === keyOf(need));
}

function refuseTwice(need: Need, needs: readonly Need[]): void {
  const first = needs.find((other) => keyOf(other) === keyOf(need));
  if (first === undefined || first === need || !isFixed(need.address)) return;
  const text = `${portText(need.address)}: address already in use (EADDRINUSE), by ${first.owner}`;
  throw new GatewayError('TRANSPORT-BIND', text);
}

/** Throws if a start would fail because two owners ask for one address. */
export function refuseDuplicates(config: Config): void {
  const needs = needsOf(config);
  for (const need of needs) if (!need.retries || shared(need, needs)) refuseTwice(need, needs);
}

/** Identifies each address that a configuration listens on. */
export function addressKeys(config: Config): string[] {
  return needsOf(config).map(keyOf);
}

/** The addresses of listeners, proxies and NNG bridges. */
export function needsOf({ listeners, proxy, bridges }: Config): Need[] {
  const needs: Need[] = [];
  const add = (owner: string, address: PortAddress, kind: Need['kind'] = 'held', retries = false): void => {
    needs.push({ owner, address, kind: kind === 'held' && !isFixed(address) ? 'stream' : kind, retries });
  };
  for (const { name, kind, host, port, ipv6Only, path, mode, group } of listeners)
    add(`listeners.${name}`, kind === 'unix' ? { path, mode: octal(mode), group } : { host, port, ipv6Only });
  for (const { name, enable, protocol, otherBinds, ...first } of proxy)
    for (const { host, port } of enable ? [first, ...otherBinds] : [])
      add(`proxy.${name}`, { host: bareHost(host), port }, protocol === 'udp' ? 'datagram' : 'held');
  for (const bridge of nngBridges(bridges.nng)) {
    const kind = bridge.driver === 'native' ? 'held' : 'stream';
    for (const address of addressesOf(bridge)) add(`bridges.nng.${bridge.type}.${bridge.name}`, address, kind, true);
  }
  return needs;
}

function addressesOf({ enable, mode, urls, ipcMode, ipcGroup }: NngBridgeConfig): PortAddress[] {
  if (!enable || mode !== 'listen') return [];
  return urls.map(parseSpUrl).flatMap((url): PortAddress[] => {
    if ('port' in url) return [{ host: url.host, port: url.port }];
    if (url.scheme === 'ipc') return [{ path: url.path, mode: octal(ipcMode), group: ipcGroup }];
    return url.scheme === 'abstract' ? [{ path: `\0${url.name}`, mode: null, group: null }] : [];
  });
}
