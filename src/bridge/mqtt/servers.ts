// Server selection, dialling and retry scheduling for an MQTT bridge. Made by bridge.ts, which gets a callback for each
// outcome. Knows nothing of MQTT.
import { errorText, GatewayError } from '../../base/errors.ts';
import type { Connection } from '../../transport/transport.ts';
import type { BridgeState, MqttBridgeOptions } from '../bridge.ts';
import { remoteTarget } from './connect.ts';
import type { MqttParts, Retry } from './options.ts';

export interface ServersUser {
  /** The current options. */
  readonly options: MqttBridgeOptions;
  dialled(connection: Connection): void;
  /** `error`: a retry is unlikely to help, because the server is untrusted or its address is invalid. */
  undialled(state: 'retrying' | 'error', reason: string): void;
}

export class Servers {
  private readonly urls: readonly string[];
  private readonly dialOne: MqttParts['dial'];
  private readonly user: ServersUser;
  private readonly retry: Retry;
  /** Index of the current server. */
  private place = 0;
  private attempt: AbortController | null = null;
  private stopped = false;

  constructor(options: MqttBridgeOptions, parts: Pick<MqttParts, 'dial' | 'retry'>, user: ServersUser) {
    this.urls = [options.server, ...options.hybridServers];
    this.dialOne = parts.dial;
    this.retry = parts.retry(options.backoffMaxMs);
    this.user = user;
  }

  get current(): string {
    return this.urls[this.place];
  }

  dial(): void {
    if (this.stopped) return;
    const { current, user } = this;
    const target = remoteTarget(current, user.options);
    if (target === null) {
      user.undialled('error', `${current} is not a valid server address`);
      return;
    }
    const attempt = new AbortController();
    this.attempt = attempt;
    this.dialOne(target, user.options.cancelTimeoutMs, attempt.signal).then(
      (connection) => {
        this.attempt = null;
        if (this.stopped) connection.destroy();
        else user.dialled(connection);
      },
      (error: unknown) => {
        this.attempt = null;
        if (this.stopped) return;
        const distrusted = error instanceof GatewayError && error.code === 'TRANSPORT-TLS';
        const text = `${distrusted ? 'tls_verify_failed: ' : ''}${errorText(error)}`;
        user.undialled(distrusted ? 'error' : 'retrying', text);
      },
    );
  }

  /** Schedules a retry with the next server, or with the first if `served`. Returns the delay in ms. */
  again(served: boolean): number {
    this.place = served ? 0 : (this.place + 1) % this.urls.length;
    if (served) this.retry.reset();
    return Math.round(this.retry.schedule(() => this.dial()));
  }

  stop(): void {
    this.stopped = true;
    this.retry.cancel();
    this.attempt?.abort();
  }

  /** Endpoints for status(). The arguments describe the current server; `bound` is its name when connected. */
  view(state: BridgeState, lastError: string | null, bound: string | null) {
    return this.urls.map((url, i) => {
      const isCurrent = i === this.place;
      return {
        url,
        state: isCurrent ? state : ('waiting' as const),
        bound: isCurrent ? bound : null,
        lastError: isCurrent ? lastError : null,
      };
    });
  }
}
