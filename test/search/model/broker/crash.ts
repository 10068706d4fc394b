// A kill while one packet is being handled. Everything the broker has confirmed by then must have happened; anything
// else may or may not have, atomically for QoS 2 from a stored session [exception 12].
import type { Packet } from 'mqtt-packet';
import type { Entry } from '../trace.ts';
import { excuse } from './routing.ts';
import { expiryMs } from './sessions.ts';
import type { Copy, Flight, Model } from './state.ts';

/** Whether the answer to this packet, or the close that follows a DISCONNECT, confirms something that is stored. */
function isBinding(model: Model, link: string, packet: Packet): boolean {
  if (packet.cmd === 'connect') return expiryMs(model, packet) > 0 || !!model.sessions.get(packet.clientId)?.expiryMs;
  if (packet.cmd !== 'disconnect') return true;
  const session = model.links.get(link)?.session;
  return !!session?.expiryMs && (session.will !== null || packet.properties?.sessionExpiryInterval !== undefined);
}

export class Crash {
  /** The client has a confirmation. */
  private readonly answered: boolean;
  /** False: the entries up to the kill have left nothing behind. */
  readonly stored: boolean;
  /** The packet is a PUBLISH whose id ends with the broker, so nothing can take a second attempt for a duplicate. */
  private readonly forgetsId: boolean;
  private readonly model: Model;
  private readonly before: Set<Copy | Flight | Copy['message']>;

  /** `entries`: from "doomed" to "killed". */
  constructor(model: Model, entries: readonly Entry[]) {
    this.model = model;
    const sessions = [...model.sessions.values()];
    this.before = new Set(sessions.flatMap((one) => [...one.flights, ...one.waiting.map((copy) => copy.message)]));
    const received = entries.flatMap((entry) => (entry.is === 'received' ? [entry] : []));
    const left = entries.some((entry) => entry.is === 'sent' && entry.packet.cmd === 'disconnect');
    const heard =
      received.some(({ packet }) => packet.cmd !== 'publish' && packet.cmd !== 'disconnect') ||
      (left && entries.some((entry) => entry.is === 'closed'));
    this.answered = heard && entries.some((one) => one.is === 'sent' && isBinding(model, one.link, one.packet));
    this.forgetsId = entries.some(
      (one) => one.is === 'sent' && one.packet.cmd === 'publish' && model.links.get(one.link)?.session?.expiryMs === 0,
    );
    const begunOnce = received.some(
      ({ link, packet }) =>
        packet.cmd === 'publish' && packet.qos === 2 && !packet.dup && model.links.get(link)?.session?.expiryMs,
    );
    this.stored = this.answered || begunOnce || model.perhaps();
  }

  /** At the kill. The sending of a QoS 1 message need not be stored yet, so it may be redelivered as a new one. */
  finish(): void {
    for (const session of this.model.sessions.values()) {
      const fresh = session.flights.filter((flight) => flight.awaits === 'puback' && !this.before.has(flight));
      session.flights = session.flights.filter((flight) => !fresh.includes(flight));
      session.waiting.unshift(...fresh.map((flight) => flight.copy));
      if (this.answered) continue;
      for (const copy of session.waiting)
        if ((copy.message.qos < 2 || this.forgetsId) && !this.before.has(copy.message)) excuse(copy);
    }
  }
}
