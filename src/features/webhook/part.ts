// The part that runs the webhooks. A change replaces only those whose settings differ.

import { isDeepStrictEqual } from 'node:util';
import { NAMED_WEBHOOK_KIND, WEBHOOK_KIND } from '../../core/base/receivers.ts';
import type { Config } from '../../gateway/config/config.ts';
import type { PartWiring } from '../../gateway/feature-parts.ts';
import { type Part, type Prepared, type Transition, touches } from '../../gateway/lifecycle.ts';
import type { NamedWebhookConfig } from './keys.ts';
import { Webhook, type WebhookSettings } from './webhook.ts';

/** Drain time for queued events when a change removes a webhook. */
const DRAIN_MS = 1000;

/** It sends one result at a time, and has no events of its own. */
function namedSettings({ source: _, timeoutMs, ...own }: NamedWebhookConfig): WebhookSettings {
  const batch = { size: 1, intervalMs: 0 };
  return { ...own, cancelTimeoutMs: timeoutMs, poolSize: 1, batch, events: [], body: { encoding: 'plain' } };
}

function settingsIn({ webhook, webhooks }: Config): WebhookSettings[] {
  return [...(webhook === null ? [] : [webhook]), ...webhooks.map(namedSettings)];
}

export class WebhookPart implements Part {
  readonly name = 'webhook';
  private readonly running = new Map<string | null, Webhook>();
  private readonly wiring: PartWiring;

  constructor(wiring: PartWiring) {
    this.wiring = wiring;
    wiring.offers.webhooks = this.running;
    wiring.offers.receivers.set(WEBHOOK_KIND, () => this.running.get(null));
    wiring.offers.receivers.set(NAMED_WEBHOOK_KIND, (name) => this.running.get(name));
  }

  /** Opens nothing and leaves stored events alone, so there is nothing to abort. */
  async prepare(transition: Transition): Promise<Prepared> {
    const { broker, clock, log, metrics } = this.wiring;
    /** null = it is removed. */
    const changed = new Map<string | null, Webhook | null>([...this.running.keys()].map((name) => [name, null]));
    for (const settings of settingsIn(transition.next.config)) {
      const { name = null } = settings;
      const before = this.running.get(name);
      const isSame = name === null ? !touches(transition, 'webhook') : isDeepStrictEqual(before?.settings, settings);
      if (isSame && before !== undefined) changed.delete(name);
      else changed.set(name, new Webhook(settings, { broker: broker(), clock, log, metrics }));
    }
    for (const [name, next] of changed) {
      await next?.prepare();
      const before = this.running.get(name);
      if (before !== undefined) transition.effects.restarts.push(before.section);
    }
    return {
      commit: async () => void (await Promise.all([...changed].map(([name, next]) => this.replace(name, next)))),
    };
  }

  async stop(deadlineMs: number): Promise<void> {
    await Promise.all([...this.running.values()].map((webhook) => webhook.stop(deadlineMs)));
    this.running.clear();
  }

  private async replace(name: string | null, next: Webhook | null): Promise<void> {
    const before = this.running.get(name);
    if (next === null) this.running.delete(name);
    else this.running.set(name, next);
    await (next === null ? before?.stop(DRAIN_MS) : next.start(before));
  }
}
