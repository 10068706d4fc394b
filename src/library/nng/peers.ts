// Opens the driver's socket for one address, and follows its peers. The driver retries every failure for ever. This
// file picks out the mistakes that no retry mends, so that a program gets an error in place of an endless wait.
import { BlockPool } from '../../base/bytes/writer.ts';
import { systemClock } from '../../base/clock.ts';
import { GatewayError } from '../../base/errors.ts';
import { Turn } from '../../base/flow/turn.ts';
import { SYSTEM_TLS } from '../../base/net/system-tls.ts';
import { spTransports } from '../../gateway/transports.ts';
import { nativeDriver } from '../../sp/native.ts';
import type { EndpointView, PipeView, SpEvent, SpOptions, SpSocket } from '../../sp/sp.ts';
import type { Transports } from '../../sp/transports.ts';
import { processNetwork } from '../inproc.ts';
import type { NngOptions, NngPattern } from './types.ts';
import { PendingCalls } from './waits.ts';

/** The reason with which a rep0 socket disconnects the peer of a failed job. */
export const JOB_FAILED = 'job-failed';
/** Some listeners set the rights of their socket file only after they have created it. */
const MISTAKES_IN_A_ROW = 3;
const LASTING_CODES = ['EACCES', 'ENOTDIR', 'ENOTSOCK', 'ENAMETOOLONG', 'EPROTOTYPE'];
const WRONG_TYPE = ['wrong-protocol', 'ws-subprotocol'];

export interface PeersUser {
  /** The socket cannot work. */
  failed(error: Error): void;
  report(error: unknown): void;
}

export class SocketPeers {
  readonly socket: SpSocket;
  readonly turn = new Turn();
  readonly pool = new BlockPool();
  readonly pipes = new Set<PipeView>();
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
    this.socket = driver.open(pattern, spOptionsOf(mode, options));
    this.socket.onEvent((event) => this.happened(event));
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
      this.pipes.add(event.pipe);
      this.reported.clear();
      this.connecting.resolveAll();
    } else {
      const { pipe, reason } = event;
      this.pipes.delete(pipe);
      if (pipe.dropped + pipe.queuedBytes > 0 && this.socket.protocol !== 'req0')
        this.user.report(new Error(`${pipe.url}: a connection ended before all its frames were sent (${reason})`));
    }
  }

  private changed({ url, state, lastError }: EndpointView): void {
    // A server of another protocol hangs up without a greeting, and so does TLS 1.3 if it refuses our certificate.
    this.hangUpCount = this.hasDialed && state === 'retrying' ? this.hangUpCount + 1 : 0;
    this.hasDialed = false;
    const hangsUp = `${url}: the peer hangs up (${lastError}); it may not speak NNG, or may want a certificate`;
    const isSuspect = this.hangUpCount >= MISTAKES_IN_A_ROW;
    // A proxy in front of an absent listener does the same, so the socket goes on.
    if (isSuspect && this.mistake === null) this.warnOnce('hangs-up', new Error(hangsUp));
    const isAlert = lastError?.startsWith('ERR_SSL_') === true;
    const mistake = isAlert ? new GatewayError('TRANSPORT-TLS', `${url}: ${lastError}`) : this.mistake;
    this.mistake = null;
    this.mistakeCount = mistake === null ? 0 : this.mistakeCount + 1;
    if (this.mode === 'listen' && state === 'retrying') this.opening.rejectAll(new Error(lastError ?? url));
    else if (mistake === null) this.opening.resolveAll();
    else if (this.mistakeCount >= MISTAKES_IN_A_ROW) this.user.failed(mistake);
  }

  private refused({ url, remote, reason, hint, size, limit }: Extract<SpEvent, { kind: 'refused' }>): void {
    const isStranger = reason === 'bad-greeting';
    const tooLarge = size === undefined ? null : `a frame of ${size} bytes is above recvMaxSize (${limit})`;
    const why = tooLarge ?? hint ?? (isStranger ? 'the peer does not speak NNG' : reason);
    if (this.mode === 'dial' && (isStranger || WRONG_TYPE.includes(reason)))
      this.mistake = new GatewayError('TRANSPORT-DIAL', `${url}: ${why}`);
    else if (reason !== JOB_FAILED) {
      // No peer may end a listener, so only the wait for a peer fails.
      const error = new Error(`${url}: ${remote} was disconnected: ${why}`);
      if (WRONG_TYPE.includes(reason)) this.connecting.rejectAll(error);
      this.warnOnce(reason, error);
    }
  }

  private warnOnce(reason: string, error: Error): void {
    if (!this.reported.has(reason)) this.user.report(error);
    this.reported.add(reason);
  }
}

function spOptionsOf(mode: 'dial' | 'listen', { recvMaxSize, ipcMode, ipcGroup, tls = {} }: NngOptions): SpOptions {
  const { ca = null, cert = null, key = null, keyPassword = null, serverName = null } = tls;
  const checks = { cacertfile: ca, crlfile: null, verifyPeer: ca !== null, failIfNoPeerCert: ca !== null };
  return {
    sendBuffer: 4 * 1024 * 1024,
    overflow: 'block',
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
