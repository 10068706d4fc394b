// The SP driver `nanomsg`: the C library, through the optional npm package of that name. Loaded on demand. Useful for
// sharing inproc:// with other libnanomsg users in the process. The library does not expose its peers, and drops
// messages for peers that are not ready. Passes test/contract/sp.ts, except as noted in that file's capability list.

import { chmodSync } from 'node:fs';
import { isIP } from 'node:net';
import { backoffMs } from '../base/backoff.ts';
import { copyBytes } from '../base/bytes/writer.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { errorText, GatewayError } from '../base/errors.ts';
import type { Turn } from '../base/flow/turn.ts';
import { parseSpUrl, type SpUrl } from '../base/net/sp-url.ts';
import { maskUrl, urlHost } from '../base/net/url.ts';
import { lookupHost } from '../outbound/lookup.ts';
import { BasicSocket } from './basic-socket.ts';
import { hasProtocol, type Library, loadLibrary, protocolNumber } from './libnanomsg.ts';
import { Prefixes } from './prefixes.ts';
import { PROTOCOLS } from './protocol.ts';
import type { EndpointState, EndpointView, PipeView, Protocol, Receipt, SpDriver, SpOptions, SpSocket } from './sp.ts';

const SCHEMES: readonly string[] = ['tcp', 'ipc', 'inproc', 'ws'];
const FIRST_RETRY_MS = 100;
/** Messages read per readiness event, so that a busy publisher cannot starve the event loop. */
const RECEIVE_AT_ONCE = 1000;
/** Grace period between the last send and close: libnanomsg cannot report when everything has been sent. */
const SETTLE_MS = 100;

export interface NanomsgParts {
  readonly clock: Clock;
  readonly turn: Turn;
}

/** Loads the package. Rejects with SP-DRIVER and a one-line hint if it is missing or built for another Node. */
export async function nanomsgDriver(parts: NanomsgParts): Promise<SpDriver> {
  const nn = await loadLibrary();
  return {
    name: 'nanomsg',
    open: (protocol, options) => new NanomsgSocket(protocol, options, nn, parts),
    supports: (scheme, protocol) => SCHEMES.includes(scheme) && hasProtocol(protocol),
  };
}

/** One URL. The library redials by itself; failed binds are retried here. */
class NanomsgEndpoint implements EndpointView {
  readonly url: string;
  readonly mode: 'listen' | 'dial';
  state: EndpointState = 'starting';
  bound: string | null = null;
  lastError: string | null = null;
  /** The library's endpoint ids, one per resolved address. */
  ids: number[] = [];
  timer: Timer | null = null;
  failures = 0;
  readonly parsed: SpUrl;

  constructor(url: string, mode: 'listen' | 'dial', parsed: SpUrl) {
    this.url = url;
    this.mode = mode;
    this.parsed = parsed;
  }

  view(): EndpointView {
    const { url, mode, state, bound, lastError } = this;
    return { url, mode, state, bound, lastError };
  }
}

class NanomsgSocket extends BasicSocket implements SpSocket {
  readonly protocol: Protocol;
  readonly knowsPeers = false;
  private readonly nn: Library;
  private readonly parts: NanomsgParts;
  private readonly options: SpOptions;
  private readonly socket: number;
  private state: 'open' | 'stopped' = 'open';
  private readonly byUrl = new Map<string, NanomsgEndpoint>();
  /** sub0 only; other protocols do not filter. */
  private readonly prefixes: Prefixes | null;
  private reading: unknown = null;
  private roomPoll: unknown = null;
  private lastSentMs = Number.NEGATIVE_INFINITY;
  private readonly pipe: PipeView;

  constructor(protocol: Protocol, options: SpOptions, nn: Library, parts: NanomsgParts) {
    super();
    this.protocol = protocol;
    this.options = options;
    this.prefixes = protocol === 'sub0' ? new Prefixes() : null;
    this.nn = nn;
    this.parts = parts;
    this.socket = nn.Socket(nn.AF_SP, protocolNumber(nn, protocol));
    if (this.socket < 0) throw new GatewayError('SP-DRIVER', `nanomsg: ${nn.Err()}`);
    const { recvMaxSize, reconnectMaxMs } = options;
    this.set(nn.NN_RCVMAXSIZE, recvMaxSize > 0 ? Math.min(recvMaxSize, 0x7fffffff) : -1);
    this.set(nn.NN_RECONNECT_IVL, Math.min(FIRST_RETRY_MS, reconnectMaxMs));
    this.set(nn.NN_RECONNECT_IVL_MAX, reconnectMaxMs);
    // The binding passes prefixes as text, which would corrupt bytes: subscribe to everything and filter here.
    if (protocol === 'sub0') this.check(nn.Chan(this.socket, nn.NN_SUB_SUBSCRIBE, ''));
    this.pipe = this.anyPeer();
    this.resume();
  }

  subscribe(prefix: Uint8Array): void {
    this.prefixes?.add(prefix);
  }

  unsubscribe(prefix: Uint8Array): void {
    this.prefixes?.remove(prefix);
  }

  listen(url: string): void {
    this.add(url, 'listen');
  }

  dial(url: string): void {
    this.add(url, 'dial');
  }

  close(url: string): Promise<void> {
    const endpoint = this.byUrl.get(url);
    if (endpoint !== undefined) {
      this.byUrl.delete(url);
      endpoint.timer?.cancel();
      for (const id of endpoint.ids) this.nn.Shutdown(this.socket, id);
      endpoint.ids = [];
      this.enter(endpoint, 'stopped', null);
    }
    return Promise.resolve();
  }

  send(head: Uint8Array, body: Uint8Array, start: number, end: number): boolean {
    if (this.state !== 'open' || !PROTOCOLS[this.protocol].sends) return true;
    const message = Buffer.allocUnsafe(head.length + end - start);
    copyBytes(head, 0, message, 0, head.length);
    copyBytes(body, start, message, head.length, end - start);
    if (this.nn.Send(this.socket, message, this.nn.NN_DONTWAIT) >= 0) {
      this.stats.messagesSent++;
      this.stats.bytesSent += message.length;
      this.lastSentMs = this.parts.clock.mono();
      return true;
    }
    if (this.nn.Errno() === this.nn.EAGAIN && this.options.overflow === 'block') {
      this.waitForRoom();
      return false;
    }
    this.stats.dropped++;
    return true;
  }

  /** The library does not report readiness; with overflow = block, send() returns false instead. */
  ready(): boolean {
    return true;
  }

  /** The library does not report delivery. */
  receipt(): Receipt {
    return { state: () => 'taken' };
  }

  pause(): void {
    if (this.reading !== null) this.nn.PollStop(this.reading);
    this.reading = null;
  }

  resume(): void {
    if (this.state !== 'open' || this.reading !== null || !PROTOCOLS[this.protocol].receives) return;
    this.reading = this.nn.PollSocket(this.socket, false, () => this.receive());
  }

  /** The library does not report its peers. */
  pipes(): PipeView[] {
    return [];
  }

  endpoints(): EndpointView[] {
    return [...this.byUrl.values()].map((endpoint) => endpoint.view());
  }

  async stop(deadlineMs: number): Promise<void> {
    if (this.state === 'stopped') return;
    this.state = 'stopped';
    for (const endpoint of this.byUrl.values()) endpoint.timer?.cancel();
    this.pause();
    this.stopRoomPoll();
    const settleMs = Math.min(deadlineMs, this.lastSentMs + SETTLE_MS - this.parts.clock.mono());
    if (settleMs > 0) await new Promise<void>((resolve) => setTimeout(resolve, settleMs));
    this.nn.Close(this.socket);
    this.byUrl.clear();
  }

  private set(option: number, value: number): void {
    this.check(this.nn.Setopt(this.socket, this.nn.NN_SOL_SOCKET, option, value));
  }

  private check(result: number): void {
    if (result < 0) throw new GatewayError('SP-DRIVER', `nanomsg: ${this.nn.Err()}`);
  }

  private add(url: string, mode: 'listen' | 'dial'): void {
    if (this.state !== 'open' || this.byUrl.has(url)) return;
    const parsed = parseSpUrl(url);
    if (!SCHEMES.includes(parsed.scheme))
      throw new GatewayError(
        'SP-DRIVER',
        `the nanomsg driver does not support ${parsed.scheme}://, use driver = native`,
      );
    if (this.options.ipcGroup !== null && parsed.scheme === 'ipc')
      throw new GatewayError('SP-DRIVER', 'ipc_group needs driver = native');
    // The library aborts the process when it connects with IPv6 switched on (an assertion in usock_posix.inc).
    if (mode === 'dial' && 'host' in parsed && isIP(parsed.host) === 6)
      throw new GatewayError('SP-DRIVER', 'the driver nanomsg dials IPv4 only, use driver = native');
    const endpoint = new NanomsgEndpoint(url, mode, parsed);
    this.byUrl.set(url, endpoint);
    this.begin(endpoint);
  }

  private begin(endpoint: NanomsgEndpoint): void {
    this.open(endpoint).catch((error: unknown) => {
      for (const id of endpoint.ids) this.nn.Shutdown(this.socket, id);
      endpoint.ids = [];
      if (this.gone(endpoint)) return;
      const delayMs = backoffMs(endpoint.failures++, { firstMs: FIRST_RETRY_MS, maxMs: this.options.reconnectMaxMs });
      endpoint.timer = this.parts.clock.after(delayMs, () => this.begin(endpoint));
      this.enter(endpoint, 'retrying', errorText(error));
    });
  }

  private async open(endpoint: NanomsgEndpoint): Promise<void> {
    const urls = await addressesOf(endpoint);
    if (this.gone(endpoint)) return;
    for (const url of urls) {
      const id = endpoint.mode === 'dial' ? this.nn.Connect(this.socket, url) : this.bind(url, endpoint.parsed);
      if (id < 0) throw new Error(`${maskUrl(url)}: ${this.nn.Err()}`);
      endpoint.ids.push(id);
    }
    endpoint.bound = endpoint.url;
    // The library does not report whether a dial has succeeded.
    this.enter(endpoint, endpoint.mode === 'dial' ? 'starting' : 'listening', null);
  }

  private bind(url: string, parsed: SpUrl): number {
    const six = 'host' in parsed && url.includes('[');
    if (six) this.set(this.nn.NN_IPV4ONLY, 0);
    const id = this.nn.Bind(this.socket, url);
    if (six) this.set(this.nn.NN_IPV4ONLY, 1);
    if (id >= 0 && parsed.scheme === 'ipc' && this.options.ipcMode !== null)
      chmodSync(parsed.path, Number.parseInt(this.options.ipcMode, 8));
    return id;
  }

  private gone(endpoint: NanomsgEndpoint): boolean {
    return this.state !== 'open' || this.byUrl.get(endpoint.url) !== endpoint;
  }

  private enter(endpoint: NanomsgEndpoint, state: EndpointState, error: string | null): void {
    endpoint.state = state;
    endpoint.lastError = error;
    this.tell({ kind: 'endpoint', endpoint: endpoint.view() });
  }

  private receive(): void {
    const { turn } = this.parts;
    const outside = turn.enter();
    try {
      this.deliver();
      turn.leave();
    } catch (error) {
      turn.unwind(outside);
      this.handlerFailed(this.pipe, error);
    }
  }

  private deliver(): void {
    const { nn } = this;
    for (let i = 0; i < RECEIVE_AT_ONCE && this.reading !== null; i++) {
      const body = nn.Recv(this.socket, nn.NN_DONTWAIT);
      if (typeof body === 'number') break;
      this.stats.messagesReceived++;
      this.stats.bytesReceived += body.length;
      if (this.prefixes === null || this.prefixes.matches(body, 0, body.length))
        this.handler(body, 0, body.length, this.pipe);
    }
  }

  private waitForRoom(): void {
    this.roomPoll ??= this.nn.PollSocket(this.socket, true, () => {
      this.stopRoomPoll();
      if (this.state === 'open') this.room();
    });
  }

  private stopRoomPoll(): void {
    if (this.roomPoll !== null) this.nn.PollStop(this.roomPoll);
    this.roomPoll = null;
  }

  /** A placeholder for the unknown peer that a message came from. */
  private anyPeer(): PipeView {
    const { stats } = this;
    return {
      id: 0,
      url: '',
      remote: 'nanomsg',
      since: this.parts.clock.now(),
      queuedBytes: 0,
      messagesSent: 0,
      dropped: 0,
      get messagesReceived() {
        return stats.messagesReceived;
      },
    };
  }
}

/** URLs for the library, which binds only addresses and "*": a host name expands to all its addresses. */
async function addressesOf(endpoint: NanomsgEndpoint): Promise<string[]> {
  const { parsed, mode } = endpoint;
  if (!('port' in parsed)) return [`${parsed.scheme}://${'path' in parsed ? parsed.path : parsed.name}`];
  const { scheme, host, family } = parsed;
  const asWritten = mode === 'dial' || host === '*' || isIP(host) !== 0;
  const hosts = asWritten ? [host] : await lookupHost(host, { family });
  const rest = `${parsed.port}${'path' in parsed ? parsed.path : ''}`;
  return [...new Set(hosts)].map((one) => `${scheme}://${urlHost(one)}:${rest}`);
}
