// The retry policy for connections: which server to dial, when, and whether to identify as a bridge.
// Source: docs/concepts/mqtt-bridges.md.
import { Backoff } from '../../base/backoff.ts';
import type { Timer } from '../../base/clock.ts';
import { errorText, GatewayError } from '../../base/errors.ts';
import { isUntrusted } from '../../base/system-tls.ts';
import { maskUrl } from '../../base/url.ts';
import type { Connection } from '../../transport/transport.ts';
import type { BridgeState, EndpointStatus } from '../bridge.ts';
import { remoteTarget, wantsBridgeBit } from './connect.ts';
import type { ConnectionEnd } from './connection.ts';
import type { MqttBridgeOptions, MqttParts } from './options.ts';

/** A connection that ends sooner than this does not reset the backoff. */
const STABLE_MS = 10_000;

export interface DialEvents {
  dialled(connection: Connection): void;
  /** `error`: a retry is unlikely to help, because the server is untrusted or its address is invalid. */
  undialled(state: 'retrying' | 'error', reason: string): void;
}

/**
 * Every how many attempts that end without CONNACK one goes without the bridge bit. Some brokers close on the bit, but
 * so does a load balancer without a backend; the bit is given up for good only when that has happened twice.
 */
const PLAIN_EVERY = { untested: 3, accepted: 8, suspected: 2, refused: 1 } as const;

/** Whether one server takes bit 0x80 of the protocol level. */
class BridgeBit {
  private state: keyof typeof PLAIN_EVERY;
  private closes = 0;

  constructor(wanted: boolean) {
    this.state = wanted ? 'untested' : 'refused';
  }

  get set(): boolean {
    return (this.closes + 1) % PLAIN_EVERY[this.state] !== 0;
  }

  opened(): void {
    if (this.set) this.state = 'accepted';
    else this.state = this.state === 'suspected' || this.state === 'refused' ? 'refused' : 'suspected';
    this.closes = 0;
  }

  /** An attempt has ended without a session. */
  failed(kind: ConnectionEnd['kind']): void {
    if (kind === 'version') this.state = 'refused';
    else if (kind === 'closed') this.closes++;
  }
}

export class Reconnector {
  private readonly options: MqttBridgeOptions;
  private readonly parts: Pick<MqttParts, 'dial' | 'clock'>;
  private readonly events: DialEvents;
  private readonly servers: readonly { readonly url: string; readonly bit: BridgeBit }[];
  private readonly backoff: Backoff;
  private timer: Timer | null = null;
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
    this.servers = urls.map((url) => ({ url, bit: new BridgeBit(wantsBridgeBit(options)) }));
    this.backoff = new Backoff({ firstMs: 100, maxMs: options.backoffMaxMs, jitter: 0.5, random: parts.random });
  }

  /** The current server; may hold a secret. */
  get url(): string {
    return this.servers[this.index].url;
  }

  /** Whether the current attempt identifies as a bridge. */
  get bridgeBit(): boolean {
    return this.servers[this.index].bit.set;
  }

  dial(): void {
    if (this.stopped) return;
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
        if (this.stopped) return;
        const state = error instanceof GatewayError && error.code === 'TRANSPORT-TLS' ? 'error' : 'retrying';
        events.undialled(state, `${isUntrusted(error) ? 'tls_verify_failed: ' : ''}${errorText(error)}`);
      },
    );
  }

  opened(): void {
    this.openedMs = this.parts.clock.mono();
    this.servers[this.index].bit.opened();
  }

  /**
   * Schedules the next attempt and returns its delay in ms.
   * @param kind how the last one ended; null = it was not dialled
   * @param mended the cause is gone, so there is no reason to wait
   */
  again(kind: ConnectionEnd['kind'] | null, mended = false): number {
    const { openedMs, bridgeBit } = this;
    this.openedMs = null;
    if (openedMs === null && kind !== null) this.servers[this.index].bit.failed(kind);
    const livedMs = openedMs === null ? 0 : this.parts.clock.mono() - openedMs;
    const stable = mended || livedMs >= Math.max(STABLE_MS, this.options.backoffMaxMs);
    if (stable) this.backoff.reset();
    // A server that accepts and soon disconnects is treated like one that does not answer.
    if (stable) this.index = 0;
    else if (!bridgeBit || this.bridgeBit) this.index = (this.index + 1) % this.servers.length;
    const delayMs = this.backoff.next();
    this.timer?.cancel();
    this.timer = this.parts.clock.after(delayMs, () => this.dial());
    return Math.round(delayMs);
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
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
