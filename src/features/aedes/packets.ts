// Converts messages to aedes packets, with publisher details for other gateways. Used by engine.ts, router.ts,
// publishing.ts and sharing.ts. Sends only broadcasts between gateways.
import { packArrival } from '../../core/mqtt/arrival.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import type { AedesInstance, EnginePacket } from './parts.ts';

export class Packets {
  /** null until the broker has started. */
  aedes: AedesInstance | null = null;
  /** Other gateways share the broker. */
  shared = false;

  get brokerId(): string {
    return this.aedes?.id ?? '';
  }

  /** The packet of a publication, at QoS 0. */
  of(publication: Publication): EnginePacket {
    const { aedes } = this;
    const { kind, clientId, username, bridge, arrival } = publication.origin;
    const packet: EnginePacket = {
      cmd: 'publish',
      topic: publication.topic,
      payload: asBuffer(publication.message().payload),
      qos: 0,
      retain: false,
      dup: false,
      brokerId: this.brokerId,
      brokerCounter: aedes === null ? 0 : ++aedes.counter,
      clientId,
    };
    if (kind !== 'server') packet.kind = kind;
    if (username !== null) packet.username = username;
    if (bridge !== null) packet.bridge = bridge;
    // Other gateways need this only for messages that outlive their publisher.
    if (arrival && publication.retain && this.shared) packet.arrival = packArrival(arrival);
    return packet;
  }
}

/** Notifies all gateways, including this one. Rejects if Redis fails. */
export function tell(aedes: AedesInstance, topic: string, payload: Buffer): Promise<void> {
  const brokerId = aedes.id;
  const brokerCounter = ++aedes.counter;
  return broadcast(aedes, {
    cmd: 'publish',
    topic,
    payload,
    qos: 0,
    retain: false,
    dup: false,
    brokerId,
    brokerCounter,
  });
}

/** Sends a packet to all gateways. Rejects if Redis fails. */
export function broadcast(aedes: AedesInstance, packet: EnginePacket): Promise<void> {
  return new Promise((resolve, reject) => {
    aedes.mq.emit(packet, (error) => (error ? reject(error) : resolve()));
  });
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
