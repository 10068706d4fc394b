// The state of one edge node or device. Kept by inventory.ts, updated by tracker.ts.
import type { Catalog, Metric } from './catalog.ts';
import type { SparkplugProblem } from './metrics.ts';
import type { Listed, NodeAddress, NodeRow, Shown } from './sparkplug.ts';

export function nameOf({ group, node, device }: NodeAddress): string {
  return device === '' ? `${group}/${node}` : `${group}/${node}/${device}`;
}

export class Entity implements Listed<NodeRow> {
  readonly name: string;
  readonly address: NodeAddress;
  /** A device's edge node; an edge node refers to itself. */
  readonly node: Entity;
  state: NodeRow['state'] = 'unknown';
  /** Wall-clock milliseconds of the last state change, birth and message. */
  since = 0;
  bornAt = 0;
  lastMessageAt = 0;
  /** From its last birth; kept after its death. */
  catalog: Catalog | null = null;
  problem: SparkplugProblem | null = null;
  /** Its last birth could not be parsed or stored, so requesting a rebirth would not help. */
  birthFailed = false;

  // Edge nodes only.
  readonly devices = new Set<Entity>();
  /** The devices to update when the node dies. */
  readonly onlineDevices = new Set<Entity>();
  bdSeq: Shown = null;
  seq: number | null = null;
  /** Monotonic milliseconds. */
  rebirthAskedMs = Number.NEGATIVE_INFINITY;

  constructor({ group, node, device }: NodeAddress, parent: Entity | null) {
    this.address = { group, node, device };
    this.name = nameOf(this.address);
    this.node = parent ?? this;
  }

  listMetrics(): Iterable<Metric> {
    return this.catalog?.metrics() ?? [];
  }

  row(): NodeRow {
    const { address, state, since, seq, problem } = this;
    const metrics = this.catalog?.size ?? 0;
    return { ...address, state, since, last_message_at: this.lastMessageAt, metrics, bd_seq: this.bdSeq, seq, problem };
  }
}
