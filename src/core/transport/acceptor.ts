// Accepts, counts and limits the incoming sockets of a listener's port (ports.ts). Must not read from a socket, except
// for a PROXY protocol header. One peer's error never affects another.
import type { Socket } from 'node:net';
import { GatewayError } from '../base/errors.ts';
import { type AddressTest, networkTest } from '../base/net/networks.ts';
import type { PortUser } from './accept-queue.ts';
import { ACCEPT_RESERVE, Descriptors } from './descriptors.ts';
import { Handshake } from './handshake.ts';
import { type Port, type PortAddress, Ports } from './ports.ts';
import { parseProxyHeader } from './proxy-line.ts';
import type { PeerAddress } from './stream.ts';
import { peerOf } from './stream.ts';
import type { ListenerOptions, Occupancy } from './transport.ts';

export interface AcceptorOptions extends Omit<ListenerOptions, 'accept'> {
  readonly ipv6Only?: boolean;
  /** Names the endpoints of a new socket; defaults to its TCP addresses. */
  readonly nameOf?: (socket: Socket) => PeerAddress;
  /** Receives a socket that is ready for use. */
  readonly onSocket: (socket: Socket, peer: PeerAddress, arrivedMs: number) => void;
  /** For listeners with their own handshake: receives the sockets instead of onSocket. */
  readonly onHandshake?: (handshake: Handshake) => void;
}

/** Connections without a handshake that are begun in one round. A handshake costs about as much as all of them. */
const PLAIN_PER_ROUND = 8;
/** A dead peer without MQTT keep alive is detected within minutes. */
const PROBE_AFTER_MS = 60_000;

export class Acceptor {
  private readonly options: AcceptorOptions;
  private port: Port | null = null;
  private readonly user: PortUser;
  private readonly handshakes = new Set<Handshake>();
  /** Whether a peer's PROXY header is trusted; null = all are. */
  private readonly trusts: AddressTest | null;
  private readonly descriptors = new Descriptors();
  private readonly occupancy: Occupancy;
  private readonly left = (): void => {
    this.occupancy.open--;
  };

  constructor(options: AcceptorOptions) {
    this.options = options;
    this.occupancy = options.occupancy ?? { open: 0 };
    this.trusts = trustOf(options);
    this.user = {
      perRound: options.onHandshake === undefined ? PLAIN_PER_ROUND : 1,
      isWanted: isWantedOf(options),
      take: (socket, arrivedMs) => this.take(socket, arrivedMs),
      lost: (reason) => options.reject(reason, ''),
    };
  }

  /**
   * Binds every address that `host` (a name, an address, "*") resolves to, on the same port. Throws TRANSPORT-BIND and
   * leaves nothing bound.
   */
  async bindHost(host: string, port: number): Promise<Port['bound']> {
    return (await this.bind({ host, port, ipv6Only: this.options.ipv6Only })).bound;
  }

  /** Throws TRANSPORT-BIND and leaves nothing bound. */
  async bind(address: PortAddress): Promise<Port> {
    const { ports = new Ports() } = this.options;
    this.port = await ports.take(address, this.user);
    return this.port;
  }

  /** Stops accepting. Sockets already handed over stay open. */
  async close(): Promise<void> {
    this.port?.leave(this.user);
    this.port = null;
    for (const handshake of [...this.handshakes]) handshake.abandon();
    await new Promise<void>((closed) => setImmediate(closed));
  }

  private take(socket: Socket, arrivedMs: number): void {
    const { nameOf = peerOf, reject, onSocket, onHandshake, proxyProtocol } = this.options;
    const peer = nameOf(socket);
    const refusal = this.refusalOf(peer);
    if (refusal !== null) {
      socket.on('error', ignore).destroy();
      reject(refusal, refusal === 'gone' ? '' : peer.remote);
      return;
    }
    this.occupancy.open++;
    socket.setKeepAlive(true, PROBE_AFTER_MS).on('close', this.left);
    if (onHandshake === undefined && !proxyProtocol) onSocket(socket, peer, arrivedMs);
    else this.shakeHands(socket, peer, arrivedMs);
  }

  private refusalOf({ remoteAddress }: PeerAddress): string | null {
    const { nameOf, maxConnections } = this.options;
    // A peer that has already disconnected has no address, and must not bypass address rules.
    if (nameOf === undefined && remoteAddress === '') return 'gone';
    if (this.trusts !== null && !this.trusts(remoteAddress)) return 'proxy-untrusted';
    if (maxConnections > 0 && this.occupancy.open >= maxConnections) return 'full';
    return this.descriptors.short(ACCEPT_RESERVE) ? 'descriptors' : null;
  }

  private shakeHands(socket: Socket, peer: PeerAddress, arrivedMs: number): void {
    const { handshakeTimeoutMs, reject, proxyProtocol } = this.options;
    const handshake = new Handshake(socket, peer, handshakeTimeoutMs, reject, this.handshakes);
    if (proxyProtocol)
      handshake.readProxyHeader(this.options.proxyTls ?? 'ignored', () => this.handOn(handshake, arrivedMs));
    else this.handOn(handshake, arrivedMs);
  }

  private handOn(handshake: Handshake, arrivedMs: number): void {
    const { onHandshake, onSocket, admit } = this.options;
    const refusal = admit?.(handshake.peer.remoteAddress, handshake) ?? null;
    if (refusal !== null) handshake.fail(refusal);
    else if (onHandshake !== undefined) onHandshake(handshake);
    else if (handshake.finish()) onSocket(handshake.socket, handshake.peer, arrivedMs);
  }
}

function ignore(): void {}

/** Extends the listener's `isWanted` to what comes before its own protocol. */
function isWantedOf({ isWanted, onHandshake, proxyProtocol }: AcceptorOptions): PortUser['isWanted'] {
  if (onHandshake !== undefined) return () => false;
  if (isWanted === undefined || !proxyProtocol) return isWanted;
  return (sent, overtaken) => {
    const header = parseProxyHeader(sent);
    return typeof header !== 'string' && isWanted(sent.subarray(header.bytes), overtaken);
  };
}

/** Throws TRANSPORT-BIND on an invalid network: ignoring it would trust every peer. */
function trustOf({ proxyProtocol, proxyProtocolFrom = [] }: AcceptorOptions): AddressTest | null {
  if (!proxyProtocol || proxyProtocolFrom.length === 0) return null;
  const test = networkTest(proxyProtocolFrom);
  if (test === null) {
    throw new GatewayError(
      'TRANSPORT-BIND',
      `${proxyProtocolFrom.join(', ')}: not all of these are addresses or networks`,
    );
  }
  return test;
}
