// The part that runs the webhook.

import { WEBHOOK_KIND } from '../../core/base/receivers.ts';
import type { PartWiring } from '../../gateway/feature-parts.ts';
import { type Part, type Prepared, type Transition, touches } from '../../gateway/lifecycle.ts';
import type { WebhookConfig } from './keys.ts';
import { Webhook } from './webhook.ts';

/** Drain time for queued events when a change removes the webhook. */
const DRAIN_MS = 1000;

export class WebhookPart implements Part {
  readonly name = 'webhook';
  private webhook: Webhook | null = null;
  private readonly wiring: PartWiring;

  constructor(wiring: PartWiring) {
    this.wiring = wiring;
    wiring.offers.receivers.set(WEBHOOK_KIND, () => this.webhook ?? undefined);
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
    const { broker, clock, log, metrics } = this.wiring;
    const webhook = new Webhook(config, { broker: broker(), clock, log, metrics });
    await webhook.prepare();
    return webhook;
  }
}
