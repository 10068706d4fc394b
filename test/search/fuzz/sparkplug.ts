// Fuzz target: Sparkplug messages, some of them damaged, in any order and with little memory. Invariants: nothing is
// thrown; memory stays within its bound and is all given back; no device is online without its node; everything can be
// shown.

import { Metrics } from '../../../src/core/base/metrics.ts';
import { Entity } from '../../../src/features/sparkplug/entity.ts';
import { Inventory } from '../../../src/features/sparkplug/inventory.ts';
import { preview } from '../../../src/features/sparkplug/reading.ts';
import { Tracker } from '../../../src/features/sparkplug/tracker.ts';
import { FakeClock } from '../../harness/clock.ts';
import type { FuzzTarget } from '../../harness/fuzz.ts';
import type { Random } from '../../harness/random.ts';
import { rawPayload } from '../../harness/sparkplug.ts';

const TYPES = ['NBIRTH', 'NBIRTH', 'DBIRTH', 'DBIRTH', 'NDATA', 'DDATA', 'DDEATH', 'NDEATH'] as const;
const LIMITS = { maxSeries: 3, maxMemory: 6000, maxPayload: 4096 };
const OPTIONS = { hostId: null, requestRebirth: false, certificates: false, exportMetrics: ['*'], ...LIMITS };

function payload(random: Random): Buffer {
  const metrics = Array.from({ length: random.below(4) }, (_, alias) => {
    const value = random.pick([
      { longValue: -random.below(300) },
      { doubleValue: random.pick([1e300, 0.5, Number.NaN]) },
      { stringValue: 'x'.repeat(random.below(1200)) },
      { bytesValue: Buffer.alloc(random.below(17), random.below(256)) },
      { templateValue: { metrics: [{ name: 'inner', intValue: 1 }] } },
    ]);
    return { name: `m${alias}`, alias, datatype: random.below(36), ...value };
  });
  const bytes = rawPayload(random.below(3), metrics);
  if (random.below(4) === 0) bytes[random.below(Math.min(40, bytes.length))] = random.below(256);
  return bytes;
}

export const target: FuzzTarget = {
  once(random: Random): void {
    const [clock, metrics, options] = [new FakeClock(), new Metrics(), () => OPTIONS];
    const inventory = new Inventory(metrics, clock, options);
    const tracker = new Tracker({ inventory, clock, options, report: () => {}, outOfStep: () => {} });
    for (let i = 0; i < 6; i++) {
      const type = random.pick(TYPES);
      const device = type[0] === 'N' ? '' : `d${random.below(3)}`;
      const bytes = payload(random);
      tracker.take({ type, group: 'g', node: `n${random.below(2)}`, device }, bytes);
      JSON.stringify(preview(bytes, null, LIMITS.maxPayload));
      if (inventory.bytes > LIMITS.maxMemory) throw new Error('more than max_memory');
    }
    for (const { series } of metrics.all()) for (const one of series.values()) one.read();
    for (const entity of [...inventory.all()].reverse()) {
      if (entity.state === 'online' && entity.node.state !== 'online') throw new Error('a device outlives its node');
      JSON.stringify([entity, ...entity.listMetrics()].map((one) => one.row()));
      inventory.setState(entity, 'offline');
    }
    const taken = inventory.reserve(LIMITS.maxMemory, new Entity({ group: 'h', node: 'n', device: '' }, null));
    if (!taken || inventory.bytes !== LIMITS.maxMemory) throw new Error('memory is miscounted');
  },
};
