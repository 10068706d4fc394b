// All proxies and pools of a gateway: started, changed on reload and stopped together. A proxy finds its pool by name
// at every connection, so a reload of one does not touch the other.
import { within } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { LogFile } from '../../core/base/log/log-file.ts';
import type { Bound } from '../../core/transport/transport.ts';
import type { UpstreamTest } from './connect/verdict.ts';
import { DatagramEntrance } from './datagrams.ts';
import { Entrance, type EntranceContext } from './entrance.ts';
import { PROXY_METRICS } from './metrics.ts';
import type { ProxyOptions, ProxyParts, UpstreamOptions, UpstreamView } from './proxy.ts';
import { makeRules } from './rules.ts';
import { Pool } from './upstream/pool.ts';

export interface ProxiesOptions {
  readonly proxies: readonly ProxyOptions[];
  readonly upstreams: readonly UpstreamOptions[];
}

export class Proxies {
  private readonly parts: ProxyParts;
  private options: ProxiesOptions = { proxies: [], upstreams: [] };
  private readonly pools = new Map<string, Pool>();
  private readonly entrances = new Map<string, Entrance | DatagramEntrance>();
  /** Removed proxies that still have sessions, with their last options. */
  private readonly retired = new Map<Entrance | DatagramEntrance, ProxyOptions>();
  private readonly logs = new Map<string, LogFile>();

  constructor(parts: ProxyParts) {
    this.parts = parts;
  }

  /** Addresses that are bound. */
  get bound(): Bound[] {
    return [...this.entrances.values()].flatMap((entrance) => [...entrance.addresses]);
  }

  async stop(deadlineMs: number): Promise<void> {
    const { clock } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    const all = [...this.entrances.values(), ...this.retired.keys()];
    await Promise.all(all.map((entrance) => entrance.stop(deadlineMs)));
    for (const { name } of [...this.options.proxies, ...this.retired.values()])
      this.parts.metrics.drop({ proxy: name });
    this.entrances.clear();
    this.retired.clear();
    for (const pool of this.pools.values()) pool.stop();
    this.pools.clear();
    await within(
      clock,
      Math.max(0, endMs - clock.mono()),
      Promise.all([...this.logs.values()].map((log) => log.idle())),
    );
    for (const log of this.logs.values()) log.close();
    this.logs.clear();
  }

  /**
   * Applies new options as far as possible and reopens access logs. Logs failures and returns the names of the proxies
   * that failed.
   */
  async apply(options: ProxiesOptions): Promise<string[]> {
    const failed: string[] = [];
    const before = new Map(this.options.proxies.map((proxy) => [proxy.name, proxy]));
    this.options = options;
    const wanted = new Map(options.proxies.filter((proxy) => proxy.enable).map((proxy) => [proxy.name, proxy]));
    await Promise.all(
      options.upstreams.map((upstream) => {
        const pool = this.pools.get(upstream.name);
        return pool === undefined ? this.addPool(upstream) : pool.update(upstream);
      }),
    );
    for (const [name, entrance] of this.entrances) {
      const protocol = wanted.get(name)?.protocol;
      if (protocol !== undefined && (protocol === 'udp') === entrance instanceof DatagramEntrance) continue;
      this.entrances.delete(name);
      await this.retire(entrance, before.get(name));
    }
    for (const log of this.logs.values()) log.reopen();
    this.openLogs([...wanted.values(), ...this.retired.values()]);
    for (const proxy of wanted.values()) {
      try {
        const entrance = this.entrances.get(proxy.name) ?? this.recall(proxy);
        if (entrance === undefined) await this.addEntrance(proxy);
        else await entrance.update(proxy);
      } catch (error) {
        failed.push(proxy.name);
        this.parts.log('error', 'PXY-FAILED', { proxy: proxy.name, error: errorText(error) });
      }
    }
    this.checkDescriptors([...wanted.values()]);
    const names = new Set(options.upstreams.map((upstream) => upstream.name));
    for (const [name, pool] of this.pools) {
      if (names.has(name)) continue;
      this.pools.delete(name);
      pool.stop();
    }
    return failed;
  }

  /** Existing clients stay connected; the entrance is cleaned up when the last one leaves. */
  private async retire(entrance: Entrance | DatagramEntrance, options: ProxyOptions | undefined): Promise<void> {
    if (options !== undefined) this.retired.set(entrance, options);
    await entrance.retire(() => {
      this.retired.delete(entrance);
      const name = options?.name ?? '';
      if (!this.entrances.has(name)) this.parts.metrics.drop({ proxy: name });
    });
  }

  /** A proxy that returns while its old clients are connected counts them against its limits. */
  private recall({ name, protocol }: ProxyOptions): Entrance | undefined {
    for (const [entrance, options] of this.retired) {
      if (options.name !== name || protocol === 'udp' || !(entrance instanceof Entrance)) continue;
      this.retired.delete(entrance);
      this.entrances.set(name, entrance);
      return entrance;
    }
    return undefined;
  }

  upstreams(): UpstreamView[] {
    return [...this.pools.values()].map((pool) => pool.view());
  }

  /** The connected clients of a proxy that these options would refuse when they connect again. */
  refusedBy(options: ProxyOptions, couldTake: UpstreamTest): string[] {
    const entrance = this.entrances.get(options.name);
    if (!(entrance instanceof Entrance)) return [];
    const rules = makeRules(options, this.parts.env);
    return entrance.served().flatMap((relay) => relay.refusedBy(rules, couldTake) ?? []);
  }

  /** Ends one session of a proxy, so that its client connects again under the present rules. */
  endOne(proxy: string): void {
    const entrance = this.entrances.get(proxy);
    if (entrance instanceof Entrance) void entrance.served().at(0)?.stop();
  }

  /** How many clients have come to a proxy since that monotonic time, and are served now. */
  servedCount(proxy: string, sinceMs = Number.NEGATIVE_INFINITY): number {
    const served = this.entrances.get(proxy)?.served() ?? [];
    return served.filter(({ startMs }) => startMs >= sinceMs).length;
  }

  /** Stops or resumes new connections to a pool's server. False if there is no such pool or server. */
  drain(upstream: string, server: string, on: boolean): boolean {
    return this.pools.get(upstream)?.drain(server, on) ?? false;
  }

  /** Each client needs one descriptor, plus one for its server connection. */
  private checkDescriptors(proxies: readonly ProxyOptions[]): void {
    const { log, transports } = this.parts;
    const limit = transports.descriptorLimit;
    const wanted = proxies.reduce((sum, proxy) => sum + proxy.maxConnections * 2, 0);
    if (limit !== null && wanted > limit) log('warn', 'PXY-LIMIT', { wanted, limit });
  }

  private async addPool(options: UpstreamOptions): Promise<void> {
    const pool = new Pool(options, this.parts);
    this.pools.set(options.name, pool);
    await pool.start();
  }

  private async addEntrance(options: ProxyOptions): Promise<void> {
    const context: EntranceContext = {
      parts: this.parts,
      pool: (name) => this.pools.get(name),
      accessLog: (file) => this.logs.get(file),
    };
    const entrance =
      options.protocol === 'udp' ? new DatagramEntrance(options, context) : new Entrance(options, context);
    this.entrances.set(options.name, entrance);
    // A UDP port cannot be shared, so stop any retired proxy that still holds it.
    if (options.protocol === 'udp')
      for (const [old, { host, port }] of this.retired)
        if (old instanceof DatagramEntrance && host === options.host && port === options.port) await old.stop(0);
    await entrance.start();
  }

  private openLogs(proxies: readonly ProxyOptions[]): void {
    const wanted = new Map(
      proxies.flatMap(({ accessLog }) => (accessLog === null ? [] : [[accessLog.file, accessLog]])),
    );
    for (const [file, log] of this.logs) {
      if (wanted.has(file)) continue;
      this.logs.delete(file);
      log.close();
    }
    const lost = this.parts.metrics.cell(PROXY_METRICS.logLost);
    for (const [file, { rotation }] of wanted) {
      const known = this.logs.get(file);
      if (known !== undefined) {
        known.rotation = rotation;
        continue;
      }
      const log = new LogFile(file, rotation, (error) => this.parts.log('error', 'PXY-LOG', { error }), lost);
      try {
        log.open();
      } catch (error) {
        this.parts.log('error', 'PXY-LOG', { error: errorText(error) });
        continue;
      }
      this.logs.set(file, log);
    }
  }
}
