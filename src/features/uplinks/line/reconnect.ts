// The retry policy for connections: which server to dial, and when.
// Source: docs/reference/mqtt-bridges.md.
//
// After an outage the delay grows to backoff_max. A server that locks the bridge out (lockout.ts) has a longer delay of
// its own, since each attempt costs a handshake. That delay holds up no other server, and new TLS files end it.

import { Backoff } from '../../../core/base/backoff.ts';
import type { Timer } from '../../../core/base/clock.ts';
import { errorCode, errorText, GatewayError } from '../../../core/base/errors.ts';
import { isUntrusted } from '../../../core/base/net/system-tls.ts';
import { stampOf, tlsFiles } from '../../../core/base/net/tls-source.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import type { BridgeState, EndpointStatus } from '../../../core/bridge/bridge.ts';
import type { Connection, DialTarget } from '../../../core/transport/transport.ts';
import type { MqttBridgeOptions, MqttParts } from '../options.ts';
import { remoteTarget } from './connect.ts';
import { certificateDoubt } from './lockout.ts';

const FIRST_MS = 100;
/** A connection that ends sooner than this does not reset the backoff. */
const STABLE_MS = 10_000;
const LOCKOUT = { firstMs: 100, maxMs: 60_000, jitter: 0.2 } as const;
/** A load balancer without a backend looks like a server that refuses a certificate, but rarely for this long. */
const DOUBT_MS = 600_000;
/** How often the TLS files are compared during a lockout. */
const FILES_MS = 1000;

export interface DialEvents {
  dialled(connection: Connection): void;
  /** `error`: a retry is unlikely to help, because the server is untrusted or its address is invalid. */
  undialled(state: 'retrying' | 'error', reason: string): void;
}

interface RemoteServer {
  readonly url: string;
  readonly lockouts: Backoff;
  /** Monotonic time before which it is not dialled. */
  lockedUntilMs: number;
  /** Since when every attempt has ended in what may be a refusal; null after a connection or an outage. */
  doubtedSinceMs: number | null;
}

export class Reconnector {
  private readonly options: MqttBridgeOptions;
  private readonly parts: Pick<MqttParts, 'dial' | 'clock'>;
  private readonly events: DialEvents;
  private readonly servers: readonly RemoteServer[];
  private readonly backoff: Backoff;
  private timer: Timer | null = null;
  private readonly files: readonly string[];
  /** The state of the TLS files at the last attempt, and the timer that compares it. */
  private filesStamp = '';
  private filesTimer: Timer | null = null;
  /** Index of the current server. */
  private index = 0;
  /** When the current connection was accepted; null = it was not. */
  private openedMs: number | null = null;
  private attempt: AbortController | null = null;
  private stopped = false;

  constructor(options: MqttBridgeOptions, parts: Pick<MqttParts, 'dial' | 'random' | 'clock'>, events: DialEvents) {
    this.options = options;
    this.parts = parts;
    this.events = events;
    const urls = [options.server, ...options.hybridServers];
    this.servers = urls.map((url) => ({
      url,
      lockouts: new Backoff({ ...LOCKOUT, random: parts.random }),
      lockedUntilMs: 0,
      doubtedSinceMs: null,
    }));
    this.files = tlsFiles(options.tls ?? {});
    this.backoff = new Backoff({ firstMs: FIRST_MS, maxMs: options.backoffMaxMs, jitter: 0.5, random: parts.random });
  }

  /** The current server; may hold a secret. */
  get url(): string {
    return this.servers[this.index].url;
  }

  dial(): void {
    if (this.stopped) return;
    this.cancelTimers();
    this.filesStamp = stampOf(this.files);
    const { url, options, events } = this;
    const target = remoteTarget(url, options);
    if (target === null) {
      events.undialled('error', `${maskUrl(url)} is not a valid server address`);
      return;
    }
    const attempt = new AbortController();
    this.attempt = attempt;
    this.parts.dial(target, options.cancelTimeoutMs, attempt.signal).then(
      (connection) => {
        this.attempt = null;
        if (this.stopped) connection.destroy();
        else events.dialled(connection);
      },
      (error: unknown) => {
        this.attempt = null;
        if (!this.stopped) this.undialled(target, error);
      },
    );
  }

  private undialled(target: DialTarget, error: unknown): void {
    if (!(error instanceof GatewayError) || error.code !== 'TRANSPORT-TLS') {
      this.servers[this.index].doubtedSinceMs = null;
      this.events.undialled('retrying', errorText(error));
      return;
    }
    const doubt = certificateDoubt(target, errorCode(error.cause), this.parts.clock.now());
    const text = `${isUntrusted(error) ? 'tls_verify_failed: ' : ''}${errorText(error)}`;
    const certain = doubt?.certain === true;
    // Before TLS 1.3, this alert is how a server misses the client's certificate.
    const likely = certain || errorCode(error.cause).endsWith('ALERT_HANDSHAKE_FAILURE');
    this.lockedOut(certain || isUntrusted(error));
    this.events.undialled('error', doubt !== null && likely ? `${text}; ${doubt.text}` : text);
  }

  /**
   * The current server has refused the bridge in a way that needs a person. Call before again().
   * @param certain false if an outage could look the same
   */
  lockedOut(certain: boolean): void {
    const server = this.servers[this.index];
    const nowMs = this.parts.clock.mono();
    server.doubtedSinceMs ??= nowMs;
    if (certain || nowMs - server.doubtedSinceMs >= DOUBT_MS) server.lockedUntilMs = nowMs + server.lockouts.next();
  }

  /** The current server has accepted the bridge. */
  opened(): void {
    const server = this.servers[this.index];
    server.lockouts.reset();
    server.doubtedSinceMs = null;
    this.openedMs = this.parts.clock.mono();
  }

  /** The bridge has ended a sound connection, and needs another to the same server. */
  redial(): void {
    this.openedMs = null;
    this.backoff.reset();
    this.schedule(this.backoff.next());
  }

  /**
   * Schedules the next attempt and returns its delay in ms.
   * @param mended the cause is gone, so there is no reason to wait
   * @param next a plainer form goes to the same server, and a prompt one without a pause
   */
  again(mended: boolean, next: 'later' | 'plainer' | 'prompt'): number {
    if (next === 'prompt') return Math.round(this.schedule(FIRST_MS));
    const { openedMs } = this;
    this.openedMs = null;
    const livedMs = openedMs === null ? 0 : this.parts.clock.mono() - openedMs;
    const stable = mended || livedMs >= Math.max(STABLE_MS, this.options.backoffMaxMs);
    if (stable) this.backoff.reset();
    // A server that accepts and soon disconnects is treated like one that does not answer.
    if (stable) this.index = 0;
    else if (next === 'later') this.index = (this.index + 1) % this.servers.length;
    return Math.round(this.schedule(this.backoff.next()));
  }

  /** Chooses the server that may be dialled first, counting from the current one. Returns the delay. */
  private schedule(leastMs: number): number {
    const { servers, index } = this;
    const { clock } = this.parts;
    const nowMs = clock.mono();
    const inTurn = [...servers.slice(index), ...servers.slice(0, index)];
    const delays = inTurn.map(({ lockedUntilMs }) => Math.max(leastMs, lockedUntilMs - nowMs));
    const delayMs = Math.min(...delays);
    this.index = (index + delays.indexOf(delayMs)) % servers.length;
    this.cancelTimers();
    this.timer = clock.after(delayMs, () => this.dial());
    if (servers.some(({ lockouts }) => lockouts.failures > 0))
      this.filesTimer = clock.every(FILES_MS, () => this.compareFiles());
    return delayMs;
  }

  private compareFiles(): void {
    if (stampOf(this.files) === this.filesStamp) return;
    for (const server of this.servers) {
      server.lockouts.reset();
      server.lockedUntilMs = 0;
    }
    this.backoff.reset();
    this.dial();
  }

  private cancelTimers(): void {
    this.timer?.cancel();
    this.filesTimer?.cancel();
  }

  stop(): void {
    this.stopped = true;
    this.cancelTimers();
    this.attempt?.abort();
  }

  /** The arguments describe the current server; `bound` is its name when connected. */
  endpoints(state: BridgeState, lastError: string | null, bound: string | null): EndpointStatus[] {
    return this.servers.map(({ url }, i) =>
      i === this.index
        ? { url: maskUrl(url), state, bound, lastError }
        : { url: maskUrl(url), state: 'waiting', bound: null, lastError: null },
    );
  }
}
