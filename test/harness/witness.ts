// Sits between a proxy and its servers and records the messages as a correct MQTT peer would see them, to distinguish a
// server's duplicates and reordering from the proxy's. Used by topic-crowd.ts; payloads are numbers.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { PacketCutter } from '../../src/core/mqtt/codec/cutter.ts';
import type { Version } from '../../src/core/mqtt/packet.ts';
import { CONNECT, PUBLISH, PUBREL } from '../../src/core/mqtt/packet-type.ts';
import { decodeFrame } from './packets.ts';

/** Traffic in one direction. Messages are named "client topic number". */
class Passed {
  /** A QoS 2 PUBLISH whose identifier is not released yet is a retransmission and does not count [MQTT-4.3.3-10]. */
  readonly copies = new Map<string, number>();
  /** Sent for the first time after a later one. */
  readonly overtaken = new Set<string>();
  readonly unreleased = new Set<string>();
  /** By "client topic", then by connection: the numbers in their order. */
  readonly streams = new Map<string, Map<Socket, number[]>>();

  /** Whether any connection carried a later message of the topic without having carried this one. */
  passedOver(stream: string, number: number): boolean {
    const connections = [...(this.streams.get(stream)?.values() ?? [])];
    return connections.some((numbers) => (numbers.find((other) => other >= number) ?? number) > number);
  }
}

export class Witness {
  readonly toServers = new Passed();
  readonly fromServers = new Passed();
  private readonly listeners: Server[] = [];

  /** Returns the port that leads to `port`. */
  async before(port: number): Promise<number> {
    const listener = createServer({ noDelay: true }, (near) => {
      const far = connect({ host: '127.0.0.1', port, noDelay: true });
      const session = { port, clientId: '', version: 4 as Version };
      this.watch(near, far, 'client', session);
      this.watch(far, near, 'server', session);
    }).listen(0, '127.0.0.1');
    this.listeners.push(listener);
    await once(listener, 'listening');
    return (listener.address() as AddressInfo).port;
  }

  close(): void {
    for (const listener of this.listeners) listener.close();
  }

  private watch(
    from: Socket,
    to: Socket,
    sender: 'client' | 'server',
    session: { port: number; clientId: string; version: Version },
  ): void {
    const record = sender === 'client' ? this.toServers : this.fromServers;
    const cutter = new PacketCutter(65_536);
    const note = (buffer: Buffer): boolean => {
      const packet = decodeFrame(session.version, buffer, cutter.frame, sender);
      if (packet.type === CONNECT) Object.assign(session, { clientId: packet.clientId, version: packet.version });
      if (packet.type !== PUBLISH && packet.type !== PUBREL) return true;
      const exchange = `${session.port} ${session.clientId} ${packet.packetId}`;
      if (packet.type !== PUBLISH) {
        record.unreleased.delete(exchange);
        return true;
      }
      const [stream, number] = [`${session.clientId} ${packet.topic}`, Number(Buffer.from(packet.payload).toString())];
      const message = `${stream} ${number}`;
      if (!record.copies.has(message) && record.passedOver(stream, number)) record.overtaken.add(message);
      const connections = record.streams.get(stream) ?? new Map<Socket, number[]>();
      record.streams.set(stream, connections.set(from, [...(connections.get(from) ?? []), number]));
      if (packet.qos === 2 && record.unreleased.has(exchange)) return true;
      if (packet.qos === 2) record.unreleased.add(exchange);
      record.copies.set(message, (record.copies.get(message) ?? 0) + 1);
      return true;
    };
    from.on('data', (chunk) => cutter.feed(chunk, note)).pipe(to);
    from.on('error', () => to.destroy());
  }
}
