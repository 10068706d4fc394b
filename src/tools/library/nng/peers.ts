// Opens the driver's socket for one address, and follows its peers. The driver retries every failure for ever. This
// file picks out the mistakes that no retry mends, so that a program gets an error in place of an endless wait.
import { BlockPool } from '../../../core/base/bytes/writer.ts';
import { systemClock, type Timer } from '../../../core/base/clock.ts';
import { GatewayError } from '../../../core/base/errors.ts';
import { Turn } from '../../../core/base/flow/turn.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import { nativeDriver } from '../../../core/sp/native.ts';
import type { SpPeer } from '../../../core/sp/pattern.ts';
import type { EndpointView, PipeView, SpEvent, SpOptions, SpSocket } from '../../../core/sp/sp.ts';
import type { Transports } from '../../../core/sp/transports.ts';
import { spTransports } from '../../../gateway/transports.ts';
import { processNetwork } from '../inproc.ts';
import { nngError, printWarning } from './errors.ts';
import type { NngOptions, NngPattern } from './types.ts';
import { PendingCalls } from './waits.ts';

/** A restart of the gateway usually takes less, and deserves no warning. */
const ABSENT_MS = 10_000;
/** Some listeners set the rights of their socket file only after they have created it. */
const MISTAKES_IN_A_ROW = 3;
const LASTING_CODES = ['EACCES', 'ENOTDIR', 'ENOTSOCK', 'ENAMETOOLONG', 'EPROTOTYPE'];
const WRONG_TYPE = ['wrong-protocol', 'ws-subprotocol'];

export interface PeersUser {
  /** The socket cannot work. */
  failed(error: Error): void;
  report(error: unknown): void;
  /** @param reason absent if the peer has connected */
  peerChanged(pipe: PipeView, reason?: string): void;
  /** Whether the program takes the frames that peers send. */
  readonly receives: boolean;
}

export class SocketPeers {
  readonly socket: SpSocket;
  readonly turn = new Turn();
  readonly pool = new BlockPool();
  readonly pipes = new Set<SpPeer>();
  /** The calls that wait for the outcome of the first attempt, and for a peer. */
  readonly opening = new PendingCalls<void>();
  readonly connecting = new PendingCalls<void>();
  private readonly mode: 'dial' | 'listen';
  private readonly user: PeersUser;
  /** What the current attempt to dial has shown. */
  private mistake: Error | null = null;
  private hasDialed = false;
  private mistakeCount = 0;
  private hangUpCount = 0;
  /** The reasons for refusals that have been reported since a peer last connected. */
  private readonly reported = new Set<string>();
  /** Set from a dialer's first failure until it has a peer, so that each outage gets one warning. */
  private absence: Timer | null = null;

  constructor(pattern: NngPattern, mode: 'dial' | 'listen', options: NngOptions, user: PeersUser) {
    const { listen, dial } = spTransports(processNetwork(), options.transports);
    const watched: Transports['dial'] = async (...target) => {
      const connection = await dial(...target).catch((error) => this.dialFailed(error));
      this.hasDialed = true;
      return connection;
    };
    const transports = { listen, dial: watched };
    const driver = nativeDriver({ transports, clock: systemClock, turn: this.turn, pool: this.pool });
    this.mode = mode;
    this.user = user;
    const readsToEndMs = user.receives ? Number.POSITIVE_INFINITY : 0;
    this.socket = driver.open(pattern, { ...spOptionsOf(mode, options), readsToEndMs });
    this.socket.onEvent((event) => this.happened(event));
  }

  /**
   * Ends all connections in order, and reports those for whose frames the time does not suffice.
   * @param wantsReceipt whether a peer that has not shown that it has read everything is reported too
   * @param isBehind whether frames may wait in the kernel because the program has not read them
   */
  async stop(timeoutMs: number, wantsReceipt: boolean, isBehind: () => boolean): Promise<void> {
    const limit = systemClock.after(timeoutMs, () => {
      for (const pipe of this.pipes) {
        // A peer that also sends gives up its unread frames at its next write, so only its own close is a receipt.
        const isUnread = this.isLoss(pipe.queuedBytes) || (wantsReceipt && this.user.receives && pipe.messagesSent > 0);
        const loss = `${pipe.url}: close() ran out of time, so frames ${isUnread ? 'for' : 'from'} ${pipe.remote}`;
        if (isUnread || isBehind()) this.user.report(nngError('SP-LOST', `${loss} may be lost; raise its timeoutMs`));
      }
      this.pipes.clear();
    });
    await this.socket.stop(timeoutMs);
    limit.cancel();
  }

  /** A request that has not left is sent again, or fails by itself. */
  private isLoss(unsent: number): boolean {
    return unsent > 0 && this.socket.protocol !== 'req0';
  }

  private dialFailed(error: unknown): never {
    if (error instanceof GatewayError) {
      const { code = '', statusCode = 500 } = (error.cause ?? {}) as { code?: string; statusCode?: number };
      const isLasting =
        LASTING_CODES.includes(code) || code.startsWith('ERR_SSL_') || (statusCode < 500 && statusCode !== 429);
      if (isLasting || error.code !== 'TRANSPORT-DIAL') this.mistake = error;
      // Over a WebSocket, the handshake stands for the greeting.
      this.hasDialed = code === 'ECONNRESET';
      if (code === 'EACCES') error.message += "; set the listener's ipc_group to a group of this user";
    }
    throw error;
  }

  private happened(event: SpEvent): void {
    if (event.kind === 'endpoint') this.changed(event.endpoint);
    else if (event.kind === 'refused') this.refused(event);
    else if (event.kind === 'pipe-up') {
      this.pipes.add(event.pipe as SpPeer);
      this.user.peerChanged(event.pipe);
      this.reported.clear();
      this.connecting.resolveAll();
    } else {
      const { pipe, reason = '', unsent = 0 } = event;
      const isNews = this.pipes.delete(pipe as SpPeer);
      this.user.peerChanged(pipe, reason);
      if (isNews && this.isLoss(unsent + pipe.queuedBytes))
        this.user.report(
          nngError('SP-LOST', `${pipe.url}: a connection ended before all its frames were sent (${reason})`),
        );
    }
  }

  private changed({ url, state, lastError }: EndpointView): void {
    if (this.mode === 'dial') this.watchAbsence(state === 'retrying');
    // A server of another protocol hangs up without a greeting, and so does TLS 1.3 if it refuses our certificate.
    this.hangUpCount = this.hasDialed && state === 'retrying' ? this.hangUpCount + 1 : 0;
    this.hasDialed = false;
    const hangsUp = `${url}: the peer hangs up (${lastError}); it may not speak NNG, or may want a certificate`;
    const isSuspect = this.hangUpCount >= MISTAKES_IN_A_ROW;
    // A proxy in front of an absent listener does the same, so the socket goes on.
    if (isSuspect && this.mistake === null) this.warnOnce('hangs-up', nngError('TRANSPORT-DIAL', hangsUp));
    const isAlert = lastError?.startsWith('ERR_SSL_') === true;
    const mistake = isAlert ? new GatewayError('TRANSPORT-TLS', `${url}: ${lastError}`) : this.mistake;
    this.mistake = null;
    this.mistakeCount = mistake === null ? 0 : this.mistakeCount + 1;
    if (this.mode === 'listen' && state === 'retrying')
      this.opening.rejectAll(nngError('TRANSPORT-BIND', lastError ?? url));
    else if (mistake === null) this.opening.resolveAll();
    else if (this.mistakeCount >= MISTAKES_IN_A_ROW) this.user.failed(mistake);
  }

  private watchAbsence(isAbsent: boolean): void {
    if (isAbsent)
      this.absence ??= systemClock.after(ABSENT_MS, () => {
        const [{ url, lastError }] = this.socket.endpoints();
        printWarning('SP-ABSENT', `${url}: no peer for ${ABSENT_MS / 1000} s (${lastError}); the socket keeps trying`);
      });
    else {
      this.absence?.cancel();
      this.absence = null;
    }
  }

  private refused({ url, remote, reason, hint, size, limit }: Extract<SpEvent, { kind: 'refused' }>): void {
    const isStranger = reason === 'bad-greeting';
    const tooLarge = size === undefined ? null : `a frame of ${size} bytes is above recvMaxSize (${limit})`;
    const why = tooLarge ?? hint ?? (isStranger ? 'the peer does not speak NNG' : reason);
    if (this.mode === 'dial' && (isStranger || WRONG_TYPE.includes(reason)))
      this.mistake = new GatewayError('TRANSPORT-DIAL', `${url}: ${why}`);
    else {
      // No peer may end a listener, so only the wait for a peer fails.
      const error = nngError(
        reason.endsWith('too-large') ? 'SP-TOO-LARGE' : 'SP-REFUSED',
        `${url}: ${remote} was disconnected: ${why}`,
      );
      if (WRONG_TYPE.includes(reason)) this.connecting.rejectAll(error);
      this.warnOnce(reason, error);
    }
  }

  private warnOnce(reason: string, error: Error): void {
    if (!this.reported.has(reason)) this.user.report(error);
    this.reported.add(reason);
  }
}

function spOptionsOf(mode: 'dial' | 'listen', options: NngOptions): SpOptions {
  const { overflow = 'block', recvMaxSize, ipcMode, ipcGroup, tls = {} } = options;
  const { ca = null, cert = null, key = null, keyPassword = null, serverName = null } = tls;
  const checks = { cacertfile: ca, crlfile: null, verifyPeer: ca !== null, failIfNoPeerCert: ca !== null };
  return {
    sendBuffer: 4 * 1024 * 1024,
    overflow,
    recvMaxSize: recvMaxSize ?? (mode === 'listen' ? 16 * 1024 * 1024 : 0),
    reconnectMaxMs: 5000,
    resendMs: 0,
    ipcMode: ipcMode ?? null,
    ipcGroup: ipcGroup ?? null,
    interface: null,
    tlsServer:
      cert === null || key === null ? null : { certfile: cert, keyfile: key, keyPassword, alpn: [], ...checks },
    tlsClient: { ...SYSTEM_TLS, ca, cert, key, keyPassword, serverName },
  };
}
