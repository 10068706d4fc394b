// A socket between accept and becoming a Connection: PROXY protocol header, TLS, WebSocket. Made by acceptor.ts if the
// listener needs one; tls/tls.ts and ws/listener.ts finish it. One deadline covers all stages, and a failure is
// reported once, with a stable reason. Reads only the PROXY header and pushes back what follows.
import type { Socket } from 'node:net';
import type { Timer } from '../base/clock.ts';
import { systemClock } from '../base/clock.ts';
import { formatHostPort } from './address.ts';
import { PROXY_HEADER_LONGEST, parseProxyHeader } from './proxy-line.ts';
import type { PeerAddress } from './stream.ts';
import type { CertificateFacts, ProxyTls, Reject } from './transport.ts';

type Stage = 'proxy' | 'tls' | 'ws';

export class Handshake {
  readonly socket: Socket;
  /** The peer's addresses; a PROXY header replaces them. */
  peer: PeerAddress;
  /** The current stage; part of the reason if the peer disconnects. */
  stage: Stage = 'proxy';
  /** Called once when it is over, whatever the outcome, before that is reported. */
  onOver: (() => void) | null = null;
  private state: 'waiting' | 'finished' | 'failed' = 'waiting';
  private failure: Error | null = null;
  private readonly reject: Reject;
  private readonly all: Set<Handshake>;
  private readonly timer: Timer;
  private readonly onError = (error: Error): void => {
    this.failure ??= error;
  };
  private readonly onClose = (): void => {
    // The TLS socket on top closes in this turn too and may have a better reason.
    if (this.stage === 'tls') setImmediate(() => this.fail(this.reasonOfClose()));
    else this.fail(this.reasonOfClose());
  };

  /** Stays in `all` until it is over. `timeoutMs` runs from now until finish(). */
  constructor(socket: Socket, peer: PeerAddress, timeoutMs: number, reject: Reject, all: Set<Handshake>) {
    this.socket = socket;
    this.peer = peer;
    this.reject = reject;
    this.all = all;
    all.add(this);
    this.timer = systemClock.after(timeoutMs, () => this.fail('handshake-timeout'));
    // Never removed: under TLS, the raw socket has no other error listener.
    socket.on('error', ignore);
    socket.on('error', this.onError);
    socket.once('close', this.onClose);
  }

  get over(): boolean {
    return this.state !== 'waiting';
  }

  /**
   * Reads the PROXY protocol header, pushes back what follows and calls `next`. Closes the connection on a bad header,
   * or if `tls` is 'required' and the header reports no verified client certificate.
   */
  readProxyHeader(tls: ProxyTls, next: () => void): void {
    const { socket } = this;
    let held: Buffer = Buffer.alloc(0);
    const onEnd = (): void => this.fail(this.reasonOfClose());
    const onData = (chunk: Buffer): void => {
      // Buffer and parse no more than the longest possible header.
      const rest = Math.max(0, PROXY_HEADER_LONGEST - held.length);
      const bytes = held.length === 0 ? chunk : Buffer.concat([held, chunk.subarray(0, rest)]);
      const header = parseProxyHeader(bytes.subarray(0, PROXY_HEADER_LONGEST));
      if (header === 'bad') {
        this.fail('proxy-header');
        return;
      }
      if (header === 'more') {
        held = bytes;
        return;
      }
      socket.removeListener('data', onData);
      socket.removeListener('end', onEnd);
      socket.pause();
      if (header.source !== null) {
        const { host, port } = header.source;
        this.peer = { remote: formatHostPort(host, port), remoteAddress: host, local: this.peer.local };
      }
      if (tls === 'required' && !header.tls?.peer) {
        this.fail('proxy-certificate');
        return;
      }
      if (tls !== 'ignored') this.peer = { ...this.peer, tls: header.tls };
      const after = chunk.subarray(header.bytes - held.length);
      if (after.length > 0) socket.unshift(after);
      next();
    };
    socket.on('data', onData);
    socket.on('end', onEnd);
  }

  /** Marks the handshake as complete. Returns false if it has already failed. */
  finish(): boolean {
    if (this.state !== 'waiting') return false;
    this.settle('finished');
    return true;
  }

  /** Closes the connection and reports the reason, once. */
  fail(reason: string, certificate?: CertificateFacts, hint?: string): void {
    if (this.state !== 'waiting') return;
    this.settle('failed');
    this.socket.destroy();
    this.reject(reason, this.peer.remote, certificate, hint);
  }

  /** Reports the reason, once, and leaves closing to the caller, which still has a response to send. */
  refuse(reason: string, hint?: string): void {
    if (this.state !== 'waiting') return;
    this.settle('failed');
    this.reject(reason, this.peer.remote, undefined, hint);
  }

  /** Closes the connection because the listener is stopping. Not counted as a failure. */
  abandon(): void {
    if (this.state !== 'waiting') return;
    this.settle('failed');
    this.socket.destroy();
  }

  /** "silent" for a peer that sent nothing at all, as load balancers do to see whether a port is open. */
  reasonOfClose(): string {
    if (this.failure !== null) return 'reset';
    return this.socket.bytesRead === 0 ? 'silent' : `${this.stage}-truncated`;
  }

  private settle(state: 'finished' | 'failed'): void {
    this.state = state;
    this.timer.cancel();
    this.all.delete(this);
    this.onOver?.();
    this.socket.removeListener('close', this.onClose);
    this.socket.removeListener('error', this.onError);
  }
}

function ignore(): void {}
