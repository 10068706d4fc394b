// The packet ids that the remote's session may still hold, although their messages have left the queue: purged, moved
// or dead letters. At QoS 2, the remote would take a new message with such an id for a duplicate (MQTT 5.0 and 3.1.1
// section 4.3.3), and mosquitto discards all new messages while such ids fill its window. So an id stays out of use,
// also across restarts, until PUBREL and PUBCOMP have ended its exchange.
//
//   held      released on every connection, before the first PUBLISH
//   doubtful  released once, after a PUBREC: a remote that takes no QoS 2 may close the connection on PUBREL too
import type { StateTables } from '../../../core/broker/broker.ts';
import { PUBREL } from '../../../core/mqtt/packet-type.ts';
import type { RemoteConnection } from '../line/connection.ts';

/** Each queue has a table. A row is "<packet id>" -> one of the two values. */
const TABLE = 'orphans:';
const [DOUBTFUL, HELD] = ['1', '2'];
/** A remote that refuses every message of QoS 2 holds none of them, and must not use up the ids. */
export const MOST_ORPHANS = 1000;
/** This many connections in a row that close under a message or a PUBREL are put down to the line. */
export const LINE_BREAKS = 6;

type Link = Pick<RemoteConnection, 'acknowledge' | 'maximumQos'>;

export class OrphanedIds {
  private readonly tables: StateTables;
  private readonly table: string;
  /** The keys of the rows that a PUBREC does not release. */
  private readonly released = new Set<string>();
  /** null also if the remote is known to take no QoS 2. */
  private link: Link | null = null;
  private closes = 0;

  constructor(tables: StateTables, queueName: string) {
    this.tables = tables;
    this.table = TABLE + queueName;
  }

  get size(): number {
    return this.rows?.size ?? 0;
  }

  has(packetId: number): boolean {
    return this.rows?.has(String(packetId)) === true;
  }

  /** @param resumed the remote still has the session */
  attach(link: Link, resumed: boolean): void {
    this.link = link.maximumQos === 2 ? link : null;
    if (!resumed) for (const key of [...(this.rows?.keys() ?? [])]) this.delete(Number(key));
    for (const key of this.held) this.send(key);
  }

  /** Returns whether a PUBREL may be why the remote has `closed` the connection. */
  detach(closed: boolean): boolean {
    const unanswered = closed && this.link !== null ? this.held : [];
    this.link = null;
    if (unanswered.length === 0) return false;
    if (++this.closes <= LINE_BREAKS) return true;
    for (const key of unanswered) {
      this.tables.put(this.table, key, DOUBTFUL);
      this.released.delete(key);
    }
    return true;
  }

  addHeld(packetId: number): void {
    this.tables.put(this.table, String(packetId), HELD);
    this.send(String(packetId));
  }

  addDoubtful(packetId: number): void {
    this.tables.put(this.table, String(packetId), DOUBTFUL);
    const [oldest] = this.rows?.keys() ?? [];
    if (this.size > MOST_ORPHANS) this.delete(Number(oldest));
  }

  /** A PUBREC has come. */
  received(): void {
    if (this.size === this.released.size) return;
    for (const key of this.rows?.keys() ?? []) if (!this.released.has(key)) this.send(key);
  }

  /** A PUBCOMP has come. */
  completed(packetId: number): void {
    this.closes = 0;
    if (this.has(packetId)) this.delete(packetId);
  }

  private send(key: string): void {
    this.released.add(key);
    this.link?.acknowledge(PUBREL, Number(key));
  }

  private delete(packetId: number): void {
    this.released.delete(String(packetId));
    this.tables.delete(this.table, String(packetId));
  }

  private get held(): string[] {
    return [...(this.rows ?? [])].flatMap(([key, value]) => (value === HELD ? key : []));
  }

  private get rows(): ReadonlyMap<string, string> | undefined {
    return this.tables.all.get(this.table);
  }
}
