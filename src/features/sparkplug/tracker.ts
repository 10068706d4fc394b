// Tracks births, data and deaths like a host application. Called by service.ts for each message. Aliases are valid only
// until the next birth or death: a missing value is better than one under the wrong name. Source: Sparkplug 3.0.0
// chapter 5.
import type { Clock } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { Catalog, type Metric, rawBytes } from './catalog.ts';
import type { Entity } from './entity.ts';
import type { Inventory } from './inventory.ts';
import type { SparkplugProblem } from './metrics.ts';
import type { SparkplugOptions } from './options.ts';
import { decodePayload, type Payload } from './payload.ts';
import type { NodeAddress, Shown } from './sparkplug.ts';
import { isBirth, type SparkplugTopic } from './topic.ts';
import { shown, type WireValue } from './value.ts';

/** seq wraps from 255 to 0. */
const SEQUENCE = 256;

export interface TrackerParts {
  readonly inventory: Inventory;
  readonly clock: Clock;
  readonly options: () => SparkplugOptions;
  readonly report: (problem: SparkplugProblem, address: NodeAddress, detail?: string) => void;
  /** Called when only a rebirth of this edge node can resynchronize its state. */
  readonly outOfStep: (node: Entity) => void;
}

/** @param catalog of the birth, whose alias a death may use in place of the name */
function bdSeqOf({ metrics }: Payload, catalog: Catalog | null): Shown {
  const alias = catalog?.aliasOf('bdSeq') ?? null;
  const raw = metrics.find((one) => one.name === 'bdSeq' || (one.name === '' && one.alias === alias))?.raw;
  return typeof raw === 'number' || typeof raw === 'bigint' ? shown(raw) : null;
}

export class Tracker {
  private readonly parts: TrackerParts;

  constructor(parts: TrackerParts) {
    this.parts = parts;
  }

  /** Handles a birth, data or death message. Keeps no view of `bytes` and never throws. */
  take(topic: SparkplugTopic, bytes: Uint8Array): void {
    const { inventory, clock, options, report } = this.parts;
    const entity = inventory.meet(topic);
    if (entity === undefined) {
      const node = inventory.find({ ...topic, device: '' });
      // This message's seq is unknown, so do not report the next one as a gap.
      if (node !== undefined) node.seq = null;
      report('memory', topic);
      return;
    }
    entity.lastMessageAt = clock.now();
    entity.node.lastMessageAt = entity.lastMessageAt;
    try {
      this.follow(entity, topic, decodePayload(bytes, options().maxPayload));
    } catch (error) {
      entity.node.seq = null;
      if (isBirth(topic)) this.failBirth(entity);
      else if (topic.type.endsWith('DEATH')) inventory.setState(entity, 'unknown');
      this.note(entity, 'unreadable', errorText(error));
    }
  }

  private follow(entity: Entity, { type }: SparkplugTopic, payload: Payload): void {
    if (type === 'NBIRTH') {
      entity.bdSeq = bdSeqOf(payload, null);
      entity.seq = payload.seq;
      this.birth(entity, payload);
    } else if (type === 'NDEATH') this.nodeDeath(entity, bdSeqOf(payload, entity.catalog));
    else if (entity.node.state !== 'online') this.miss(entity, 'no-birth');
    else {
      this.checkSequence(entity.node, payload.seq);
      if (type === 'DBIRTH') this.birth(entity, payload);
      else if (type === 'DDEATH') this.parts.inventory.setState(entity, 'offline');
      else this.update(entity, payload);
    }
  }

  private birth(entity: Entity, payload: Payload): void {
    const { inventory } = this.parts;
    if (!inventory.setCatalog(entity, Catalog.of(payload))) {
      this.failBirth(entity);
      this.note(entity, 'memory');
      return;
    }
    entity.bornAt = entity.lastMessageAt;
    entity.birthFailed = false;
    entity.problem = null;
    inventory.setState(entity, 'online');
    this.update(entity, payload);
  }

  private failBirth(entity: Entity): void {
    entity.birthFailed = true;
    this.parts.inventory.setCatalog(entity, null);
    this.parts.inventory.setState(entity, 'unknown');
  }

  /** The will of an earlier connection may arrive after the birth of the next one: bdSeq tells them apart. */
  private nodeDeath(node: Entity, bdSeq: Shown): void {
    const old = node.state === 'online' && bdSeq !== null && node.bdSeq !== null && bdSeq !== node.bdSeq;
    if (old) this.parts.report('old-death', node.address, `bdSeq ${bdSeq}, born with ${node.bdSeq}`);
    else if (node.state !== 'offline') this.parts.inventory.setState(node, 'offline');
  }

  private checkSequence(node: Entity, seq: number | null): void {
    const before = node.seq;
    node.seq = seq;
    if (before !== null && seq !== (before + 1) % SEQUENCE) this.miss(node, 'sequence', `seq ${seq} after ${before}`);
  }

  private update(entity: Entity, payload: Payload): void {
    const { catalog } = entity;
    if (entity.state !== 'online' || catalog === null) {
      this.miss(entity, 'no-birth');
      return;
    }
    let unknown: string | null = null;
    catalog.walk(payload.metrics, (wire, name, metric) => {
      if (metric === undefined) unknown ??= name ?? `alias ${wire.alias}`;
      else if (!wire.historical) {
        catalog.bytes += this.keep(entity, metric, wire.raw);
        metric.quality = wire.quality;
        metric.timestamp = wire.timestamp ?? payload.timestamp;
      }
    });
    if (unknown !== null) this.miss(entity, 'unknown-metric', unknown);
  }

  /** Returns the change in bytes. If the new value does not fit, the old one is discarded too. */
  private keep(entity: Entity, metric: Metric, raw: WireValue): number {
    const { inventory } = this.parts;
    const before = rawBytes(metric.raw);
    inventory.reserve(-before, entity);
    metric.omitted = !inventory.reserve(rawBytes(raw), entity);
    if (metric.omitted) metric.raw = null;
    // Copy, because `raw` is a view into the read buffer.
    else metric.raw = raw instanceof Uint8Array ? new Uint8Array(raw) : raw;
    return rawBytes(metric.raw) - before;
  }

  private miss(entity: Entity, problem: SparkplugProblem, detail?: string): void {
    // Keep showing why its birth failed.
    if (entity.birthFailed || entity.node.birthFailed) this.parts.report(problem, entity.address, detail);
    else {
      this.note(entity, problem, detail);
      this.parts.outOfStep(entity.node);
    }
  }

  private note(entity: Entity, problem: SparkplugProblem, detail?: string): void {
    entity.problem = problem;
    this.parts.report(problem, entity.address, detail);
  }
}
