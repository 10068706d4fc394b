// One end of an MQTT conversation that behaves as real devices and brokers do: it acknowledges what it receives, and
// after a reconnect resends what was not acknowledged. Serves as a client of the gateway and as a remote broker.
import { newFrame } from '../../../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../../../src/core/mqtt/codec/frame.ts';
import { encodePacket } from '../../../../src/core/mqtt/codec/packet.ts';
import { encodePublish } from '../../../../src/core/mqtt/codec/publish.ts';
import type { AckPacket, ControlPacket, Qos, Version } from '../../../../src/core/mqtt/packet.ts';
import * as type from '../../../../src/core/mqtt/packet-type.ts';
import { type AnyPacket, decodeFrame } from '../../../harness/packets.ts';

export interface Copy {
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain: boolean;
}

export interface Outgoing extends Copy {
  /** The reason code of PUBACK or PUBREC; at QoS 0, 0 once it was written to a connection that stayed open. */
  answer?: number;
  /** It was sent again on a new connection. */
  repeated?: boolean;
  readonly expirySeconds?: number;
}

interface Exchange {
  readonly message: Outgoing;
  state: 'new' | 'sent' | 'released';
}

export class Device {
  readonly received: Copy[] = [];
  readonly version: Version;
  /** The reason codes of all SUBACKs. */
  readonly granted: number[] = [];
  /** True once the other end may be sent messages. */
  ready = false;
  private readonly peer: 'client' | 'server';
  private write: ((bytes: Buffer) => void) | null = null;
  private rest = Buffer.alloc(0);
  private readonly exchanges = new Map<number, Exchange>();
  private readonly unreleased = new Set<number>();
  private nextPacketId = 1;
  private subscribed = false;
  private hasSession = false;

  /** @param peer the role of the other end */
  constructor(version: Version, peer: 'client' | 'server') {
    this.version = version;
    this.peer = peer;
  }

  get connected(): boolean {
    return this.write !== null;
  }

  attach(write: (bytes: Buffer) => void): void {
    this.write = write;
    this.rest = Buffer.alloc(0);
  }

  detach(): void {
    this.write = null;
    this.ready = false;
  }

  send(packet: ControlPacket): void {
    this.write?.(encodePacket(this.version, packet));
  }

  /** Sends the messages in one write. Without a connection, those of QoS 0 are lost and the others wait. */
  publish(messages: readonly Outgoing[]): void {
    const packets = messages.map((message) => {
      if (message.qos === 0) return this.encode(message, 0, false);
      this.exchanges.set(this.nextPacketId, { message, state: this.ready ? 'sent' : 'new' });
      return this.encode(message, this.nextPacketId++, false);
    });
    if (this.ready) this.write?.(Buffer.concat(packets));
  }

  take(chunk: Uint8Array): void {
    this.rest = Buffer.concat([this.rest, chunk]);
    const frame = newFrame();
    while (readFrame(this.rest, 0, this.rest.length, frame, Number.POSITIVE_INFINITY) === 1) {
      const packet = decodeFrame(this.version, this.rest, frame, this.peer);
      this.rest = this.rest.subarray(frame.end);
      this.handle(packet);
    }
  }

  private encode({ topic, payload, qos, retain, expirySeconds }: Outgoing, packetId: number, dup: boolean): Buffer {
    const properties = expirySeconds === undefined ? null : { messageExpiryInterval: expirySeconds };
    const content = { topic, payload: Buffer.from(payload), qos, retain, properties };
    return encodePublish(this.version, { ...content, dup, packetId });
  }

  private acknowledge(kind: AckPacket['type'], packetId: number): void {
    this.send({ type: kind, packetId, reasonCode: 0, properties: null });
  }

  private resume(): void {
    this.ready = true;
    for (const [packetId, exchange] of this.exchanges) {
      if (exchange.state === 'released') this.acknowledge(type.PUBREL, packetId);
      else {
        if (exchange.state === 'sent') exchange.message.repeated = true;
        this.write?.(this.encode(exchange.message, packetId, exchange.state === 'sent'));
        exchange.state = 'sent';
      }
    }
  }

  private handle(packet: AnyPacket): void {
    switch (packet.type) {
      case type.CONNECT:
        this.send({ type: type.CONNACK, sessionPresent: this.hasSession, reasonCode: 0, properties: null });
        this.hasSession = true;
        if (this.subscribed) this.resume();
        break;
      case type.SUBSCRIBE:
        this.send({ type: type.SUBACK, packetId: packet.packetId, reasonCodes: [2], properties: null });
        if (!this.subscribed) this.resume();
        this.subscribed = true;
        break;
      case type.CONNACK:
        if (!packet.sessionPresent) this.unreleased.clear();
        if (packet.reasonCode === 0) this.resume();
        break;
      case type.SUBACK:
        this.granted.push(...packet.reasonCodes);
        break;
      case type.PINGREQ:
        this.send({ type: type.PINGRESP });
        break;
      case type.PUBLISH: {
        const { topic, payload, qos, retain, packetId } = packet;
        // A bridge's test for echoes is no message of a user.
        if ((qos < 2 || !this.unreleased.has(packetId)) && !topic.startsWith('$tidegate/echo/'))
          this.received.push({ topic, payload: Buffer.from(payload).toString(), qos, retain });
        if (qos === 2) this.unreleased.add(packetId);
        if (qos > 0) this.acknowledge(qos === 1 ? type.PUBACK : type.PUBREC, packetId);
        break;
      }
      case type.PUBREL:
        this.unreleased.delete(packet.packetId);
        this.acknowledge(type.PUBCOMP, packet.packetId);
        break;
      case type.PUBACK:
      case type.PUBREC:
      case type.PUBCOMP:
        this.answered(packet);
    }
  }

  private answered({ type: kind, packetId, reasonCode }: AckPacket): void {
    const exchange = this.exchanges.get(packetId);
    if (exchange === undefined) return;
    if (kind !== type.PUBCOMP) exchange.message.answer = reasonCode;
    if (kind === type.PUBREC && reasonCode < 0x80) {
      exchange.state = 'released';
      this.acknowledge(type.PUBREL, packetId);
    } else this.exchanges.delete(packetId);
  }
}
