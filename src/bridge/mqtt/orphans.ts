// The packet ids of dead letters that the remote's session may still hold. At QoS 2, the remote would take a new
// message with such an id for a duplicate, and acknowledge it without delivering it (MQTT 5.0 and 3.1.1 section 4.3.3).
// So an id stays out of use, also across restarts, until PUBREL and PUBCOMP have ended its exchange.
import type { StateTables } from '../../broker/broker.ts';

/** Each queue has a table. The key of a row is the packet id, and its value is not used. */
const TABLE = 'orphans:';
/** A remote that refuses every message of QoS 2 holds none of them, and must not use up the ids. */
export const MOST_ORPHANS = 1000;

export class OrphanedIds {
  private readonly tables: StateTables;
  private readonly table: string;
  /** The keys of the rows for which PUBREL has been sent. */
  private readonly released = new Set<string>();

  constructor(tables: StateTables, queueName: string) {
    this.tables = tables;
    this.table = TABLE + queueName;
  }

  has(packetId: number): boolean {
    return this.rows?.has(String(packetId)) === true;
  }

  add(packetId: number): void {
    this.tables.put(this.table, String(packetId), '1');
    const [oldest] = this.rows?.keys() ?? [];
    if ((this.rows?.size ?? 0) > MOST_ORPHANS) this.delete(Number(oldest));
  }

  /** Returns an id that needs a PUBREL, and each only once: the remote may close the connection on it. */
  nextToRelease(): number | undefined {
    const { rows, released } = this;
    if (rows === undefined || rows.size === released.size) return undefined;
    for (const key of rows.keys()) {
      if (released.has(key)) continue;
      released.add(key);
      return Number(key);
    }
    return undefined;
  }

  delete(packetId: number): void {
    this.released.delete(String(packetId));
    this.tables.delete(this.table, String(packetId));
  }

  clear(): void {
    for (const key of [...(this.rows?.keys() ?? [])]) this.delete(Number(key));
  }

  private get rows(): ReadonlyMap<string, string> | undefined {
    return this.tables.all.get(this.table);
  }
}
