// Parts loaded on demand, at start or on reload: webhook, proxies, Sparkplug and history. Built by gateway.ts;
// running.ts reapplies their settings. The code of an unconfigured part is never loaded.
import type { Happenings } from '../addons/archive/happenings.ts';
import type { Sparkplug } from '../addons/sparkplug/service.ts';
import type { SparkplugAccess } from '../addons/sparkplug/sparkplug.ts';
import type { Webhook } from '../addons/webhook/webhook.ts';
import type { AccessControl } from '../auth/chain.ts';
import type { Clock } from '../base/clock.ts';
import type { Ledger } from '../base/ledger.ts';
import type { Log } from '../base/log.ts';
import type { Metrics } from '../base/metrics.ts';
import type { Turn } from '../base/turn.ts';
import type { Engine } from '../broker/broker.ts';
import type { Config, WebhookConfig } from '../config/config.ts';
import type { Proxies } from '../proxy/proxies.ts';
import type { ArchiveWiring } from './archive.ts';
import { proxiesOptions } from './options.ts';
import { proxyTransports } from './transports.ts';

/** Drain time for queued events when a reload replaces the webhook. */
const HOOK_DRAIN_MS = 1000;

export interface OnDemandParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly ledger: Ledger;
  readonly turn: Turn;
  readonly happenings: Happenings;
  /** Throws unless the gateway is running. */
  readonly running: () => { readonly broker: Engine; readonly access: AccessControl };
}

export class OnDemand {
  webhook: Webhook | null = null;
  past: ArchiveWiring | null = null;
  sparkplug: Sparkplug | null = null;
  proxies: Proxies | null = null;
  private readonly parts: OnDemandParts;

  constructor(parts: OnDemandParts) {
    this.parts = parts;
  }

  /** Replaces the webhook; the old one keeps running if the new one is invalid. */
  async applyWebhook(config: Config, broker = this.parts.running().broker): Promise<void> {
    const before = this.webhook;
    const next = config.webhook === null ? null : await this.makeWebhook(config.webhook, broker);
    this.webhook = next;
    // The old one gets no new events, and a moment to drain.
    const stopped = before?.stop(HOOK_DRAIN_MS);
    await next?.start();
    await stopped;
  }

  private async makeWebhook(config: WebhookConfig, broker: Engine): Promise<Webhook> {
    const { Webhook } = await import('../addons/webhook/webhook.ts');
    const { clock, log, metrics } = this.parts;
    const webhook = new Webhook(config, { broker, clock, log, metrics });
    await webhook.prepare();
    return webhook;
  }

  async startPast(config: Config, broker: Engine): Promise<void> {
    const { ArchiveWiring } = await import('./archive.ts');
    const { clock, ledger, log, metrics, happenings } = this.parts;
    const small = config.broker.profile === 'small';
    this.past = new ArchiveWiring(config, { broker, clock, ledger, log, metrics, happenings, small });
    this.past.start();
  }

  async startSparkplug({ sparkplug }: Config, broker: Engine): Promise<void> {
    if (!sparkplug.enable) return;
    const { Sparkplug } = await import('../addons/sparkplug/service.ts');
    this.sparkplug = new Sparkplug(sparkplug, { ...this.parts, broker });
    this.sparkplug.start();
  }

  /** For REST and console. @param current provides the current configuration */
  sparkplugAccess(current: { readonly config: Config }): SparkplugAccess {
    return {
      control: this.sparkplug,
      preview: async (topic, payload, time) => {
        const { preview } = await import('../addons/sparkplug/reading.ts');
        return preview(payload, this.sparkplug?.catalogAt(topic, time) ?? null, current.config.sparkplug.maxPayload);
      },
    };
  }

  async applyRecord(config: Config): Promise<void> {
    if (this.past !== null) this.past.apply(config.record);
    else if (config.record.topics.length > 0) await this.startPast(config, this.parts.running().broker);
  }

  /** At start, a proxy that cannot listen is an error. */
  async startProxies(config: Config): Promise<void> {
    const options = proxiesOptions(config);
    if (options.proxies.some((proxy) => proxy.enable)) await this.makeProxies(options);
  }

  /** Returns the names of the proxies that failed; their errors are logged and the others keep running. */
  async applyProxies(config: Config): Promise<string[]> {
    const options = proxiesOptions(config);
    if (this.proxies === null && !options.proxies.some((proxy) => proxy.enable)) return [];
    const proxies = this.proxies ?? (await this.makeProxies({ proxies: [], upstreams: [] }));
    return proxies.apply(options);
  }

  private async makeProxies(options: ReturnType<typeof proxiesOptions>): Promise<Proxies> {
    const { Proxies } = await import('../proxy/proxies.ts');
    const { clock, log, metrics, running } = this.parts;
    const { broker, access } = running();
    const proxies = new Proxies(
      {
        clock,
        log,
        metrics,
        transports: proxyTransports(),
        local: (connection, proxy, connectTimeoutMs) => {
          const name = `proxy.${proxy}`;
          broker.accept(connection, { name, connectTimeoutMs, access: () => access.access(name) });
        },
        env: process.env,
      },
      options,
    );
    this.proxies = proxies;
    await proxies.start();
    return proxies;
  }
}
