// The part that follows Sparkplug B nodes. Enabling it requires a restart.

import type { PartWiring } from '../../gateway/feature-parts.ts';
import { type Part, type Prepared, startStop, type Transition, touches } from '../../gateway/lifecycle.ts';
import { Sparkplug } from './service.ts';

export function sparkplugPart(wiring: PartWiring): Part {
  const { offers, cluster } = wiring;
  const prepare = (transition: Transition): Prepared => {
    const { sparkplug } = transition.next.config;
    if (transition.before !== null)
      return touches(transition, 'sparkplug') ? { commit: () => offers.sparkplug?.apply(sparkplug) } : {};
    if (!sparkplug.enable || cluster?.role === 'standby') return {};
    const service = new Sparkplug(sparkplug, { ...wiring, broker: wiring.broker() });
    offers.sparkplug = service;
    offers.decoder = service;
    return { commit: () => service.start() };
  };
  return { name: 'sparkplug', prepare };
}

/** The gateway says that it is online only while clients can connect. */
export function statePart({ offers }: PartWiring): Part {
  return startStop(
    'sparkplug state',
    () => offers.sparkplug?.announce(true),
    () => offers.sparkplug?.announce(false),
  );
}
