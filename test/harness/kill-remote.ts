// A fake remote broker for a bridge: accepts MQTT 3.1.1 publishes at QoS 1, acknowledges them after a delay and records
// them in order. Used by kill-crew.ts. It outlives gateway kills and can cut the bridge's connection on request.
import net from 'node:net';
import { newFrame } from '../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../src/core/mqtt/codec/frame.ts';
import { decodePacket, encodePacket } from '../../src/core/mqtt/codec/packet.ts';
import { decodePublish, newScan } from '../../src/core/mqtt/codec/publish.ts';
import { Publication } from '../../src/core/mqtt/message.ts';
import {
  CONNACK,
  CONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBLISH,
  SUBACK,
  SUBSCRIBE,
} from '../../src/core/mqtt/packet-type.ts';
import { Conditions } from './wait.ts';

const NOBODY = { kind: 'server', clientId: '', username: null, bridge: null } as const;
const ACK_AFTER_MS = 2;

export class KillRemote {
  /** Payloads in order of arrival, including duplicates. */
  received: string[] = [];
  /** While set, it closes every new connection. */
  away = false;
  private readonly server = net.createServer((socket) => this.accept(socket));
  private readonly sockets = new Set<net.Socket>();
  private known = false;
  private readonly conditions = new Conditions();

  async start(): Promise<number> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return (this.server.address() as net.AddressInfo).port;
  }

  stop(): void {
    this.cut();
    this.server.close();
  }

  cut(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  private accept(socket: net.Socket): void {
    if (this.away) socket.destroy();
    this.sockets.add(socket);
    socket.setNoDelay(true);
    socket.on('error', () => {});
    socket.on('close', () => this.sockets.delete(socket));
    const frame = newFrame();
    let rest: Buffer = Buffer.alloc(0);
    socket.on('data', (chunk) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      let at = 0;
      while (readFrame(rest, at, rest.length, frame, Number.POSITIVE_INFINITY) === 1) {
        const { end } = frame;
        if (frame.type === PUBLISH) this.published(socket, rest, frame);
        else this.packet(socket, rest, frame);
        at = end;
      }
      rest = rest.subarray(at);
    });
  }

  private packet(socket: net.Socket, bytes: Buffer, frame: ReturnType<typeof newFrame>): void {
    const packet = decodePacket(4, bytes, frame);
    if (packet.type === CONNECT) {
      const sessionPresent = this.known;
      this.known = true;
      socket.write(encodePacket(4, { type: CONNACK, sessionPresent, reasonCode: 0, properties: null }));
    } else if (packet.type === PINGREQ) socket.write(encodePacket(4, { type: PINGRESP }));
    else if (packet.type === SUBSCRIBE) {
      const reasonCodes = packet.subscriptions.map((s) => s.qos);
      socket.write(encodePacket(4, { type: SUBACK, packetId: packet.packetId, reasonCodes, properties: null }));
    }
  }

  private published(socket: net.Socket, bytes: Buffer, frame: ReturnType<typeof newFrame>): void {
    const publication = new Publication(NOBODY);
    decodePublish(bytes, frame, 4, newScan(), publication);
    this.received.push(Buffer.from(publication.payload()).toString('latin1'));
    const { packetId, qos } = publication;
    if (qos > 0)
      setTimeout(
        () => socket.write(encodePacket(4, { type: PUBACK, packetId, reasonCode: 0, properties: null })),
        ACK_AFTER_MS,
      );
    this.conditions.check();
  }
}
