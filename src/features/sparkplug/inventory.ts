// All known edge nodes and devices, bounded by max_memory. Used by tracker.ts. Those not online are evicted, oldest
// first; online ones are never evicted.
import type { Clock } from '../../core/base/clock.ts';
import { textBytes } from '../../core/base/flow/ledger.ts';
import type { Cell, Metrics } from '../../core/base/metrics.ts';
import type { Catalog } from './catalog.ts';
import { Entity, nameOf } from './entity.ts';
import { SPARKPLUG_METRICS } from './metrics.ts';
import type { SparkplugOptions } from './options.ts';
import { SeriesExport } from './series.ts';
import type { NodeAddress } from './sparkplug.ts';

/** The object, its sets, an empty catalog, and its entries here. */
const ENTITY_BYTES = 1300;

/** Its ids are slices that keep the original topic string alive. */
function ownBytes({ name }: Entity): number {
  return ENTITY_BYTES + 2 * textBytes(name);
}

export class Inventory {
  bytes = 0;
  private readonly clock: Clock;
  private readonly options: () => SparkplugOptions;
  private readonly series: SeriesExport;
  private readonly evicted: Cell;
  private readonly counts: Readonly<Record<'node' | 'device', Readonly<Record<Entity['state'], Cell>>>>;
  private readonly entities = new Map<string, Entity>();
  private readonly evictable = new Set<Entity>();

  constructor(metrics: Metrics, clock: Clock, options: () => SparkplugOptions) {
    this.clock = clock;
    this.options = options;
    this.series = new SeriesExport(metrics, options);
    this.evicted = metrics.cell(SPARKPLUG_METRICS.evicted);
    const cells = (kind: string): Record<Entity['state'], Cell> => {
      const cell = (state: string): Cell => metrics.cell(SPARKPLUG_METRICS.known, { kind, state });
      return { online: cell('online'), offline: cell('offline'), unknown: cell('unknown') };
    };
    this.counts = { node: cells('node'), device: cells('device') };
  }

  find(address: NodeAddress): Entity | undefined {
    return this.entities.get(nameOf(address));
  }

  /** Each edge node, followed by its devices. */
  *all(): Generator<Entity> {
    for (const entity of this.entities.values()) {
      if (entity.node !== entity) continue;
      yield entity;
      yield* entity.devices;
    }
  }

  /** Finds or creates an entity; undefined if there is no room. */
  meet(address: NodeAddress): Entity | undefined {
    const known = this.find(address);
    if (known !== undefined) return known;
    const parent = address.device === '' ? null : this.meet({ ...address, device: '' });
    if (parent === undefined) return undefined;
    const entity = new Entity(address, parent);
    if (!this.reserve(ownBytes(entity), entity)) return undefined;
    entity.since = this.clock.now();
    parent?.devices.add(entity);
    this.entities.set(entity.name, entity);
    this.evictable.add(entity);
    this.countOf(entity).value++;
    return entity;
  }

  /** Any state change of an edge node, even a new birth, invalidates its devices until they are reborn. */
  setState(entity: Entity, state: Entity['state']): void {
    for (const device of entity.onlineDevices) this.setState(device, state === 'unknown' ? state : 'offline');
    this.countOf(entity).value--;
    entity.state = state;
    entity.since = this.clock.now();
    this.countOf(entity).value++;
    this.evictable.delete(entity);
    entity.node.onlineDevices.delete(entity);
    if (state !== 'online') this.evictable.add(entity);
    else if (entity.node !== entity) entity.node.onlineDevices.add(entity);
    this.series.update(entity);
  }

  /** Returns false if there is no room, leaving the entity without a catalog. */
  setCatalog(entity: Entity, catalog: Catalog | null): boolean {
    this.bytes -= entity.catalog?.bytes ?? 0;
    const fits = this.reserve(catalog?.bytes ?? 0, entity);
    entity.catalog = fits ? catalog : null;
    return fits;
  }

  /** Charges (or releases) bytes for an entity. Returns false, charging nothing, if there is no room. */
  reserve(bytes: number, entity: Entity): boolean {
    if (bytes > 0 && !this.shrinkTo(this.options().maxMemory - bytes, entity)) return false;
    this.bytes += bytes;
    return true;
  }

  /** Rebuilds the series after an options change. O(metrics). */
  exportAgain(): void {
    for (const entity of this.entities.values()) this.series.remove(entity);
    for (const entity of this.entities.values()) this.series.update(entity);
  }

  private shrinkTo(bytes: number, spared: Entity): boolean {
    if (bytes < 0) return false;
    for (const entity of this.evictable) {
      if (this.bytes <= bytes) break;
      if (entity !== spared && entity !== spared.node) this.evict(entity);
    }
    return this.bytes <= bytes;
  }

  private evict(entity: Entity): void {
    for (const device of entity.devices) this.evict(device);
    entity.node.devices.delete(entity);
    this.entities.delete(entity.name);
    this.evictable.delete(entity);
    this.series.remove(entity);
    this.bytes -= ownBytes(entity) + (entity.catalog?.bytes ?? 0);
    this.countOf(entity).value--;
    this.evicted.value++;
  }

  private countOf(entity: Entity): Cell {
    return this.counts[entity.node === entity ? 'node' : 'device'][entity.state];
  }
}
