// What the steps of a comparison share: the running gateway, and the two configurations.

import type { Metrics } from '../../core/base/metrics.ts';
import type { BridgeStatus } from '../../core/bridge/bridge.ts';
import type { QueueControl } from '../../tools/admin/admin.ts';
import type { Config, Loaded } from '../config/config.ts';
import type { Routing } from './routing.ts';
import type { RecentTraffic, TrafficParts } from './traffic.ts';

export interface CompareParts extends TrafficParts {
  readonly metrics: Metrics;
  readonly current: {
    readonly config: Config;
    readonly started: Loaded;
    readonly folder: string | null;
  };
  readonly bridges: () => readonly BridgeStatus[];
  readonly queues: QueueControl;
}

export interface ComparedSides {
  readonly parts: CompareParts;
  /** Null on a gateway that records none. */
  readonly traffic: RecentTraffic | null;
  readonly before: Routing;
  readonly after: Routing;
  /** Lets messages pass from time to time. */
  pause(): Promise<void>;
}

export function groupBy<Item, Key>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}
