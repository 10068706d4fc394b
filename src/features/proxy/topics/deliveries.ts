// Maps the packet identifiers of several servers into the client's single identifier space. QoS 2 mappings outlive the
// connection: split-sessions.ts keeps them for the next one. Source: MQTT 5.0 sections 2.2.1 and 4.3.3.
import type { Qos } from '../../../core/mqtt/packet.ts';

/** An unfinished exchange. */
export interface OpenDelivery {
  /** Index of the upstream. */
  readonly upstream: number;
  /** The packet identifier on the server side. */
  readonly serverId: number;
  /** The packet identifier on the client side; 0 for a message that the client published. */
  readonly clientId: number;
  readonly qos: Qos;
}

const ID_MAX = 65_535;
const QOS_2 = 0x1000000;

/** Packs upstream and identifier into one numeric key. */
function keyOf(upstream: number, serverId: number): number {
  return upstream * 65_536 + serverId;
}

export class Deliveries {
  /** Client-side identifier to server key plus QoS flag, and the reverse. */
  private readonly byClient = new Map<number, number>();
  private readonly byServer = new Map<number, number>();
  private last = 0;

  get size(): number {
    return this.byClient.size;
  }

  /** The client's identifier for a server's, 0 when it has none. */
  known(upstream: number, serverId: number): number {
    return this.byServer.get(keyOf(upstream, serverId)) ?? 0;
  }

  /** Allocates an identifier for a new delivery, the server's own if it is free; 0 = all are in use. */
  take(upstream: number, serverId: number, qos: Qos): number {
    let id = serverId;
    if (this.byClient.has(id)) {
      if (this.byClient.size >= ID_MAX) return 0;
      do this.last = this.last === 0 ? ID_MAX : this.last - 1;
      while (this.last === 0 || this.byClient.has(this.last));
      id = this.last;
    }
    this.put(upstream, serverId, id, qos);
    return id;
  }

  /** The upstream of client-side identifier `id`; -1 if unknown. */
  upstreamOf(id: number): number {
    const found = this.byClient.get(id);
    return found === undefined ? -1 : Math.floor((found % QOS_2) / 65_536);
  }

  /** The server-side identifier for `id`. */
  serverIdOf(id: number): number {
    return (this.byClient.get(id) ?? 0) % 65_536;
  }

  /** Frees the identifier of a completed delivery. */
  free(id: number): void {
    const found = this.byClient.get(id);
    if (found === undefined) return;
    this.byClient.delete(id);
    this.byServer.delete(found % QOS_2);
  }

  /** Drops an upstream's deliveries after its server has lost the session. */
  forget(upstream: number): void {
    for (const id of [...this.byClient.keys()]) if (this.upstreamOf(id) === upstream) this.free(id);
  }

  hasQos2(upstream: number): boolean {
    for (const [id, found] of this.byClient) if (found >= QOS_2 && this.upstreamOf(id) === upstream) return true;
    return false;
  }

  /** The QoS 2 deliveries, which must keep their identifiers when the client reconnects. */
  unfinished(): OpenDelivery[] {
    const list: OpenDelivery[] = [];
    for (const [clientId, found] of this.byClient)
      if (found >= QOS_2)
        list.push({ upstream: this.upstreamOf(clientId), serverId: found % 65_536, clientId, qos: 2 });
    return list;
  }

  restore(list: readonly OpenDelivery[]): void {
    for (const { upstream, serverId, clientId, qos } of list) this.put(upstream, serverId, clientId, qos);
  }

  private put(upstream: number, serverId: number, clientId: number, qos: Qos): void {
    const key = keyOf(upstream, serverId);
    this.byClient.set(clientId, key + (qos === 2 ? QOS_2 : 0));
    this.byServer.set(key, clientId);
  }
}
