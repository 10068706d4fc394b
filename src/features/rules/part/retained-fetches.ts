// Numbers the occasions on which a bridge brings retained values again: each subscription of one of our MQTT bridges,
// and each connection of another broker's bridge. Rules with `silent_for` or a table need it
// (repeats.ts).

import type { Engine } from '../../../core/broker/broker.ts';
import { isFetchedAgain, type Origin, type Publication } from '../../../core/mqtt/message.ts';
import type { Fetches } from '../repeats.ts';

export class RetainedFetches implements Fetches {
  private readonly broker: () => Pick<Engine, 'bridgeConnection'>;
  private serial = 0;
  /** By the name that Origin.bridge has. */
  private readonly bridges = new Map<string, number>();
  private readonly connections = new WeakMap<object, number>();

  constructor(broker: () => Pick<Engine, 'bridgeConnection'>) {
    this.broker = broker;
  }

  begin(bridge: string): void {
    this.bridges.set(bridge, ++this.serial);
  }

  /** Only for our own bridges: another broker's may send nothing but live messages. */
  repeats(message: Publication): boolean {
    return isFetchedAgain(message);
  }

  /** The number of the latest fetch by this source; 0 if there was none. */
  of(origin: Origin): number {
    if (origin.kind !== 'client') return origin.bridge === null ? 0 : (this.bridges.get(origin.bridge) ?? 0);
    const connection = this.broker().bridgeConnection(origin.clientId);
    if (connection === null) return 0;
    if (!this.connections.has(connection)) this.connections.set(connection, ++this.serial);
    return this.connections.get(connection) ?? 0;
  }
}
