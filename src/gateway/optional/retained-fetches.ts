// Numbers the occasions on which a bridge brings retained values again: each subscription of one of our MQTT bridges,
// and each connection of another broker's bridge. Rules with `silent_for` or a table need it
// (addons/rules/repeats.ts).
import type { Fetches } from '../../addons/rules/repeats.ts';
import type { Clock } from '../../base/clock.ts';
import type { Engine } from '../../broker/broker.ts';
import type { Message, Origin, Publication } from '../../mqtt/message.ts';

/** A remote sends its retained values at once. If it had none for a topic, a later equal value is a new reading. */
const FETCH_MS = 60_000;

export class RetainedFetches implements Fetches {
  private readonly clock: Clock;
  private readonly broker: () => Pick<Engine, 'bridgeConnection'>;
  private serial = 0;
  /** By the name that Origin.bridge has. */
  private readonly bridges = new Map<string, { readonly serial: number; readonly beganMs: number }>();
  /** The fetch during which each retained message came. Only the first of its topic can be a fetched one. */
  private readonly brought = new WeakMap<Message, number>();
  private readonly connections = new WeakMap<object, number>();

  constructor(broker: () => Pick<Engine, 'bridgeConnection'>, clock: Clock) {
    this.clock = clock;
    this.broker = broker;
  }

  begin(bridge: string): void {
    this.bridges.set(bridge, { serial: ++this.serial, beganMs: this.clock.mono() });
  }

  /** Only for our own bridges: another broker's may send nothing but live messages. */
  repeats(message: Publication): boolean {
    const { retain, origin, replaces } = message;
    const fetch = retain && origin.bridge !== null ? this.bridges.get(origin.bridge) : undefined;
    if (fetch === undefined || this.clock.mono() - fetch.beganMs > FETCH_MS) return false;
    this.brought.set(message.message(), fetch.serial);
    if (replaces === null || this.brought.get(replaces) === fetch.serial) return false;
    return Buffer.compare(replaces.payload, message.payload()) === 0;
  }

  /** The number of the latest fetch by this source; 0 if there was none. */
  of(origin: Origin): number {
    if (origin.kind !== 'client') return origin.bridge === null ? 0 : (this.bridges.get(origin.bridge)?.serial ?? 0);
    const connection = this.broker().bridgeConnection(origin.clientId);
    if (connection === null) return 0;
    if (!this.connections.has(connection)) this.connections.set(connection, ++this.serial);
    return this.connections.get(connection) ?? 0;
  }
}
