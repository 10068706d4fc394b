// The part that follows Sparkplug B nodes. Its code is loaded if it is enabled, which requires a restart.
import type { Sparkplug } from '../../addons/sparkplug/service.ts';
import type { SparkplugAccess } from '../../addons/sparkplug/sparkplug.ts';
import type { Engine } from '../../broker/broker.ts';
import type { Config } from '../../config/config.ts';
import { type Common, type Part, type Prepared, type Transition, touches } from '../lifecycle.ts';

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
    const { Sparkplug } = await import('../../addons/sparkplug/service.ts');
    const service = new Sparkplug(sparkplug, { ...this.common, broker: this.broker() });
    this.service = service;
    return { commit: () => service.start() };
  }

  /** For REST and console. */
  access(config: () => Config): SparkplugAccess {
    return {
      control: this.service,
      preview: async (topic, payload, time) => {
        const { preview } = await import('../../addons/sparkplug/reading.ts');
        return preview(payload, this.service?.catalogAt(topic, time) ?? null, config().sparkplug.maxPayload);
      },
    };
  }
}
