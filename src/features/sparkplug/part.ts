// The part that follows Sparkplug B nodes. Its code is loaded if it is enabled, which requires a restart.

import type { Engine } from '../../core/broker/broker.ts';
import type { Config } from '../../gateway/config/config.ts';
import { type Common, type Part, type Prepared, type Transition, touches } from '../../gateway/lifecycle.ts';
import type { Sparkplug } from './service.ts';
import type { SparkplugAccess } from './sparkplug.ts';

export class SparkplugPart implements Part {
  readonly name = 'sparkplug';
  service: Sparkplug | null = null;
  private readonly common: Common;
  private readonly broker: () => Engine;

  constructor(common: Common, broker: () => Engine) {
    this.common = common;
    this.broker = broker;
  }

  async prepare(transition: Transition): Promise<Prepared> {
    const { sparkplug } = transition.next.config;
    if (transition.before !== null)
      return touches(transition, 'sparkplug') ? { commit: () => this.service?.apply(sparkplug) } : {};
    if (!sparkplug.enable) return {};
    const { Sparkplug } = await import('./service.ts');
    const service = new Sparkplug(sparkplug, { ...this.common, broker: this.broker() });
    this.service = service;
    return { commit: () => service.start() };
  }

  /** For REST and console. */
  access(config: () => Config): SparkplugAccess {
    return {
      control: this.service,
      preview: async (topic, payload, time) => {
        const { preview } = await import('./reading.ts');
        return preview(payload, this.service?.catalogAt(topic, time) ?? null, config().sparkplug.maxPayload);
      },
    };
  }
}
