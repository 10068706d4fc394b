// Exports the states and values of edge nodes and devices as metric series. Used by inventory.ts. Publishers control
// the labels, so the series count is bounded and only listed names have their values exported.
import type { Cell, Labels, MetricSpec, Metrics } from '../../core/base/metrics.ts';
import type { Metric } from './catalog.ts';
import type { Entity } from './entity.ts';
import { SPARKPLUG_METRICS } from './metrics.ts';
import type { SparkplugOptions } from './options.ts';
import { BOOLEAN, scalarOf } from './value.ts';

function numberOf({ raw, type }: Metric): number {
  return typeof raw === 'object' || typeof raw === 'string' ? Number.NaN : Number(scalarOf(raw, type));
}

function isNamed(name: string, patterns: readonly string[]): boolean {
  return patterns.some((one) => (one.endsWith('*') ? name.startsWith(one.slice(0, -1)) : name === one));
}

export class SeriesExport {
  private readonly metrics: Metrics;
  private readonly options: () => SparkplugOptions;
  private readonly omitted: Cell;
  private readonly exported = new Map<Entity, (readonly [MetricSpec, Labels])[]>();

  constructor(metrics: Metrics, options: () => SparkplugOptions) {
    this.metrics = metrics;
    this.options = options;
    this.omitted = metrics.cell(SPARKPLUG_METRICS.omitted);
  }

  /** Updates an entity's series to match its state. O(its metrics). */
  update(entity: Entity): void {
    this.remove(entity);
    if (entity.state === 'unknown') return;
    const online = entity.state === 'online';
    this.add(entity, SPARKPLUG_METRICS.online, () => Number(online));
    const { exportMetrics } = this.options();
    if (!online || exportMetrics.length === 0) return;
    for (const metric of entity.listMetrics()) {
      // The types up to Boolean are numeric.
      if (metric.type <= BOOLEAN && isNamed(metric.name, exportMetrics))
        this.add(entity, SPARKPLUG_METRICS.value, () => numberOf(metric), { metric: metric.name });
    }
  }

  remove(entity: Entity): void {
    for (const [spec, labels] of this.exported.get(entity) ?? []) this.metrics.remove(spec, labels);
    this.exported.delete(entity);
  }

  private add(entity: Entity, spec: MetricSpec, read: () => number, more: Labels = {}): void {
    if (this.metrics.count(spec) >= this.options().maxSeries) {
      this.omitted.value++;
      return;
    }
    const labels = { ...entity.address, ...more };
    const own = this.exported.get(entity) ?? [];
    own.push([spec, labels]);
    this.exported.set(entity, own);
    this.metrics.read(spec, read, labels);
  }
}
