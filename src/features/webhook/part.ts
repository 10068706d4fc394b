// The part that runs the webhook. Its code is loaded when one is configured, at a start or by a later change.

import { WEBHOOK_KIND } from '../../core/base/receivers.ts';
import type { Engine } from '../../core/broker/broker.ts';
import type { WebhookConfig } from '../../gateway/config/config.ts';
import { type Common, type Part, type Prepared, type Transition, touches } from '../../gateway/lifecycle.ts';
import type { Webhook } from './webhook.ts';

/** Drain time for queued events when a change removes the webhook. */
const DRAIN_MS = 1000;

export class WebhookPart implements Part {
  readonly name = 'webhook';
  readonly kind = WEBHOOK_KIND;
  private webhook: Webhook | null = null;
  private readonly common: Common;
  private readonly broker: () => Engine;

  constructor(common: Common, broker: () => Engine) {
    this.common = common;
    this.broker = broker;
  }

  find(): Webhook | undefined {
    return this.webhook ?? undefined;
  }

  async prepare(transition: Transition): Promise<Prepared> {
    if (!touches(transition, 'webhook')) return {};
    const config = transition.next.config.webhook;
    const next = config === null ? null : await this.make(config);
    if (this.webhook !== null) transition.effects.restarts.push('webhook');
    return {
      commit: async () => {
        const before = this.webhook;
        this.webhook = next;
        await (next === null ? before?.stop(DRAIN_MS) : next.start(before));
      },
    };
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.webhook?.stop(deadlineMs);
    this.webhook = null;
  }

  /** Opens nothing and leaves stored events alone, so there is nothing to abort. */
  private async make(config: WebhookConfig): Promise<Webhook> {
    const { Webhook } = await import('./webhook.ts');
    const { clock, log, metrics } = this.common;
    const webhook = new Webhook(config, { broker: this.broker(), clock, log, metrics });
    await webhook.prepare();
    return webhook;
  }
}
