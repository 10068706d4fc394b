// Stand-ins for AWS IoT Core, Azure IoT Hub and Azure Event Grid on loopback, without TLS. They do what the vendors'
// documents say about quotas and refusals (docs/features/cloud.md), and prove nothing beyond those documents.
import { createHmac } from 'node:crypto';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { encodeAck } from '../../src/core/mqtt/codec/ack.ts';
import { PacketCutter } from '../../src/core/mqtt/codec/cutter.ts';
import { decodePacket, encodePacket } from '../../src/core/mqtt/codec/packet.ts';
import { decodePublish, encodePublish, newScan } from '../../src/core/mqtt/codec/publish.ts';
import { Publication } from '../../src/core/mqtt/message.ts';
import type { ConnectPacket, ControlPacket } from '../../src/core/mqtt/packet.ts';
import * as type from '../../src/core/mqtt/packet-type.ts';
import type { Properties } from '../../src/core/mqtt/property.ts';
import { CLIENT } from './stub-broker.ts';

export interface Service {
  /** Properties of a 5.0 CONNACK. */
  readonly limits: Properties | null;
  /** Messages on one connection in one second; more get no answer. */
  readonly perSecond: number;
  /** The return code of CONNACK as in 3.1.1. */
  connect(packet: ConnectPacket): number;
  publish(message: Publication, clientId: string): 'take' | 'ignore' | 'close';
}

export const AWS_IOT: Service = {
  limits: { receiveMaximum: 100, maximumQos: 1, maximumPacketSize: 149_504, subscriptionIdentifiersAvailable: false },
  perSecond: 100,
  connect: ({ will }) => (will?.qos === 2 ? 5 : 0),
  publish: (message) => {
    const { topic, qos } = message;
    const badTopic = topic.startsWith('$') || Buffer.byteLength(topic) > 256 || topic.split('/').length > 8;
    return badTopic || message.payload().length > 131_072 ? 'close' : qos === 2 ? 'ignore' : 'take';
  },
};

export const EVENT_GRID: Service = {
  limits: { maximumQos: 1, maximumPacketSize: 512 * 1024, subscriptionIdentifiersAvailable: false },
  perSecond: 1000,
  connect: ({ bridge }) => (bridge ? 1 : 0),
  publish: ({ qos }) => (qos === 2 ? 'close' : 'take'),
};

/** A hub on `host` whose devices all have this key. */
export function iotHub(host: string, key: string): Service {
  const connect = ({ version, bridge, clientId, username, password }: ConnectPacket): number => {
    if (version !== 4 || bridge) return 1;
    const [scheme, query] = Buffer.from(password ?? [])
      .toString()
      .split(' ');
    const { sr, se, sig } = Object.fromEntries(new URLSearchParams(query));
    const signature = createHmac('sha256', Buffer.from(key, 'base64')).update(`${encodeURIComponent(sr)}\n${se}`);
    const signed = scheme === 'SharedAccessSignature' && sig === signature.digest('base64');
    const named = sr === `${host}/devices/${clientId}` && username?.startsWith(`${host}/${clientId}/?api-version=`);
    return signed && named === true && Number(se) * 1000 > Date.now() ? 0 : 5;
  };
  const publish: Service['publish'] = ({ qos, topic }, clientId) =>
    qos < 2 && topic.startsWith(`devices/${clientId}/messages/events/`) ? 'take' : 'close';
  return { limits: null, perSecond: Number.POSITIVE_INFINITY, connect, publish };
}

export class CloudStandIn {
  readonly taken: { readonly topic: string; readonly payload: string }[] = [];
  /** Connections accepted, and those that the service has closed. */
  connects = 0;
  closes = 0;
  /** The reason codes of the client's acknowledgements. */
  readonly acknowledged: number[] = [];
  private readonly service: Service;
  private readonly sockets = new Map<Socket, ConnectPacket | null>();
  private readonly server = createServer({ noDelay: true }, (socket) => this.serve(socket));

  constructor(service: Service) {
    this.service = service;
  }

  async start(): Promise<number> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return (this.server.address() as AddressInfo).port;
  }

  stop(): void {
    for (const socket of this.sockets.keys()) socket.destroy();
    this.server.close();
  }

  /** Sends a message at QoS 1 to every client. */
  send(topic: string, payload: string, packetId: number): void {
    const message = { topic, payload: Buffer.from(payload), qos: 1, retain: false, dup: false, packetId } as const;
    for (const [socket, client] of this.sockets)
      if (client !== null) socket.write(encodePublish(client.version, { ...message, properties: null }));
  }

  private serve(socket: Socket): void {
    const cutter = new PacketCutter(1 << 24);
    const message = new Publication(CLIENT);
    const times: number[] = [];
    const close = (): void => {
      this.closes++;
      socket.destroy();
    };
    const publish = (buffer: Buffer, { version, clientId }: ConnectPacket): void => {
      decodePublish(buffer, cutter.frame, version, newScan(), message);
      const verdict = this.service.publish(message, clientId);
      if (verdict === 'close') close();
      while (times.length > 0 && times[0] <= performance.now() - 1000) times.shift();
      if (verdict !== 'take' || times.length >= this.service.perSecond) return;
      times.push(performance.now());
      this.taken.push({ topic: message.topic, payload: Buffer.from(message.payload()).toString() });
      if (message.qos === 1) socket.write(encodeAck(version, type.PUBACK, message.packetId, 0));
    };
    this.sockets.set(socket, null);
    socket.on('error', () => {}).on('close', () => this.sockets.delete(socket));
    socket.on('data', (chunk: Buffer) =>
      cutter.feed(chunk, (buffer) => {
        const client = this.sockets.get(socket) ?? null;
        if (client !== null && cutter.frame.type === type.PUBLISH) publish(buffer, client);
        else this.control(socket, decodePacket(client?.version ?? 4, buffer, cutter.frame, 'client'), close);
        return !socket.destroyed;
      }),
    );
  }

  private control(socket: Socket, packet: ControlPacket, close: () => void): void {
    if (packet.type === type.CONNECT) this.sockets.set(socket, packet);
    const send = (answer: ControlPacket) => socket.write(encodePacket(this.sockets.get(socket)?.version ?? 4, answer));
    if (packet.type === type.CONNECT) {
      const code = this.service.connect(packet);
      const properties = packet.version === 5 ? this.service.limits : null;
      if (code !== 0) socket.end(Buffer.from([0x20, 2, 0, code]));
      else if (++this.connects > 0) send({ type: type.CONNACK, sessionPresent: false, reasonCode: 0, properties });
    } else if (packet.type === type.PINGREQ) send({ type: type.PINGRESP });
    else if (packet.type === type.SUBSCRIBE && packet.subscriptions.every(({ qos }) => qos < 2)) {
      const reasonCodes = packet.subscriptions.map(({ qos }) => qos);
      send({ type: type.SUBACK, packetId: packet.packetId, reasonCodes, properties: null });
    } else if (packet.type === type.PUBACK) {
      this.acknowledged.push(packet.reasonCode);
      if (packet.reasonCode >= 0x80 && this.service === EVENT_GRID) close();
    }
  }
}
