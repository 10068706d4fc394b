// Fetches an issuer's public keys by URL, directly or through its discovery document. Keys are cached, and refetched
// when old or when a key id is unknown. While the server is down, stale keys stay in use for a limited time. Without
// keys, every token is refused. jose selects the key; its own remote key set is not used because it ignores the
// gateway's limits and clock. Sources: RFC 7517 section 5, RFC 8414 section 3, OpenID Connect Discovery 1.0 section 4.

import type { JWTVerifyGetKey } from 'jose';
import type { Clock } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import { TokenBucket } from '../../../core/base/flow/token-bucket.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { shownUrl } from '../../../core/base/net/url.ts';
import { isRecord } from '../../../core/base/text/json.ts';
import type { RemoteKeysConfig } from '../../../gateway/config/config.ts';
import { SourceHealth } from '../source-health.ts';

export type RemoteKeyOptions = RemoteKeysConfig;

export interface KeyRequest {
  readonly timeoutMs: number;
  readonly maxBytes: number;
  readonly caFile: string | null;
  readonly certFile: string | null;
  readonly certKeyFile: string | null;
  readonly proxyUrl: string | null;
  readonly signal: AbortSignal;
}

/** One GET, bounded in time and bytes, with redirects only within the origin. Rejects with the reason. */
export type FetchKeys = (
  url: string,
  request: KeyRequest,
) => Promise<{ readonly status: number; readonly body: Buffer }>;

export interface RemoteKeyDeps {
  readonly fetch: FetchKeys;
  readonly clock: Clock;
  readonly log: Log;
}

/** No usable keys, so a token cannot be verified either way. */
export class KeysUnavailable extends Error {}

/** Enough for several hundred keys; no real key set is larger. */
const LARGEST_ANSWER_BYTES = 256 * 1024;
/** Unknown key ids may trigger this many fetches in a burst, then one per period: an attacker can invent ids. */
const UNKNOWN_BURST = 3;
const UNKNOWN_PERIOD_MS = 10_000;
/** Minimum delay after a failed fetch. */
const RETRY_MS = 2000;

type Jose = typeof import('jose');

export class RemoteKeys {
  private readonly options: RemoteKeyOptions;
  private readonly deps: RemoteKeyDeps;
  private readonly health: SourceHealth;
  private readonly ended = new AbortController();
  private readonly jose: Jose;
  private keys: JWTVerifyGetKey | null = null;
  private fetchedAtMs = 0;
  private failedAtMs = -RETRY_MS;
  private pending: Promise<boolean> | null = null;
  private readonly refetches = new TokenBucket(1000 / UNKNOWN_PERIOD_MS, 0, UNKNOWN_BURST);

  constructor(options: RemoteKeyOptions, deps: RemoteKeyDeps, jose: Jose) {
    this.options = options;
    this.deps = deps;
    this.jose = jose;
    this.health = new SourceHealth(deps.log, deps.clock);
  }

  /** The key for a token. Rejects with KeysUnavailable when there are no keys, with jose's error when none fits. */
  readonly find: JWTVerifyGetKey = async (header, token) => {
    let keys = await this.current();
    try {
      return await keys(header, token);
    } catch (error) {
      if (!(error instanceof this.jose.errors.JWKSNoMatchingKey)) throw error;
      if (!(await this.renew())) throw error;
      keys = this.keys ?? keys;
      return keys(header, token);
    }
  };

  /**
   * Fetches the keys because none fits a token: the issuer may have begun to sign with another. False if that was tried
   * too often lately. Rejects with KeysUnavailable.
   */
  async renew(): Promise<boolean> {
    if (this.pending === null && !this.refetches.tryTake(this.deps.clock.mono())) return false;
    if (await this.refresh()) return true;
    throw new KeysUnavailable('the key is not known and keys cannot be fetched');
  }

  /** Fetches the keys, or joins a pending fetch. False if it failed or a retry is not due yet. Never rejects. */
  refresh(): Promise<boolean> {
    if (this.pending !== null) return this.pending;
    if (this.deps.clock.mono() - this.failedAtMs < RETRY_MS) return Promise.resolve(false);
    const fetching = this.fetch().then(
      (keys) => this.took(keys),
      (error: unknown) => this.failed(error),
    );
    this.pending = fetching.finally(() => {
      this.pending = null;
    });
    return this.pending;
  }

  /** Aborts the pending fetch and all future ones. */
  close(): void {
    this.ended.abort();
  }

  private async current(): Promise<JWTVerifyGetKey> {
    const { jwksRefreshMs: refreshMs, jwksStaleMs: staleMs } = this.options;
    const ageMs = this.deps.clock.mono() - this.fetchedAtMs;
    if (this.keys === null || ageMs > refreshMs + staleMs) {
      if (!(await this.refresh()) || this.keys === null) throw new KeysUnavailable('keys cannot be fetched');
    } else if (ageMs > refreshMs) {
      // Use the cached keys meanwhile; refresh() logs failures.
      void this.refresh();
    }
    return this.keys;
  }

  private took(keys: JWTVerifyGetKey): boolean {
    this.keys = keys;
    this.fetchedAtMs = this.deps.clock.mono();
    this.failedAtMs = -RETRY_MS;
    this.health.answered('auth.jwt');
    return true;
  }

  private failed(error: unknown): boolean {
    this.failedAtMs = this.deps.clock.mono();
    if (!this.ended.signal.aborted) this.health.failed('auth.jwt', errorText(error));
    return false;
  }

  private async fetch(): Promise<JWTVerifyGetKey> {
    const url = this.options.jwksUrl ?? (await this.discover());
    const { keys } = await this.get(url);
    if (!Array.isArray(keys)) throw new Error(`${shownUrl(url)}: not a key set`);
    // Skip symmetric keys: anyone who can read the set could sign with them.
    const usable = keys.filter((key: unknown) => isRecord(key) && typeof key.kty === 'string' && key.kty !== 'oct');
    if (usable.length === 0) throw new Error(`${shownUrl(url)}: no public key in it`);
    return this.jose.createLocalJWKSet({ keys: usable });
  }

  private async discover(): Promise<string> {
    const issuer = this.options.issuer ?? '';
    const at = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
    const document = await this.get(at);
    // Another issuer's document would install that issuer's keys.
    if (document.issuer !== issuer) throw new Error(`${shownUrl(at)}: the document belongs to another issuer`);
    const uri = document.jwks_uri;
    if (typeof uri !== 'string' || !/^https?:\/\//.test(uri) || !URL.canParse(uri))
      throw new Error(`${shownUrl(at)}: jwks_uri is missing or not a web address`);
    if (at.startsWith('https:') && !uri.startsWith('https:'))
      throw new Error(`${shownUrl(at)}: jwks_uri does not use TLS; keys are not fetched over http`);
    return uri;
  }

  private async get(url: string): Promise<Record<string, unknown>> {
    const {
      jwksTimeoutMs,
      jwksCacertfile: caFile,
      jwksCertfile: certFile,
      jwksCertkeyfile,
      jwksProxyUrl,
    } = this.options;
    const bounds = { timeoutMs: jwksTimeoutMs, maxBytes: LARGEST_ANSWER_BYTES, signal: this.ended.signal };
    const files = { caFile, certFile, certKeyFile: jwksCertkeyfile };
    try {
      const { status, body } = await this.deps.fetch(url, { ...bounds, ...files, proxyUrl: jwksProxyUrl });
      if (status !== 200) throw new Error(`status ${status}`);
      const json: unknown = JSON.parse(body.toString('utf8'));
      if (isRecord(json)) return json;
    } catch (error) {
      throw new Error(`${shownUrl(url)}: ${error instanceof SyntaxError ? 'not JSON' : errorText(error)}`);
    }
    throw new Error(`${shownUrl(url)}: not a JSON object`);
  }
}
