// Bare MQTT and SP peers that are cheap enough for bursts at real size, and read only when they are allowed to.
import type { Socket } from 'node:net';
import { newFrame } from '../../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../../src/core/mqtt/codec/frame.ts';
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import * as type from '../../../src/core/mqtt/packet-type.ts';

export abstract class Peer {
  /** The number in the last four bytes of each payload. */
  readonly numbers: number[] = [];
  readonly socket: Socket;
  readBytes = 0;
  private allowedBytes = Number.POSITIVE_INFINITY;
  private rest: Buffer = Buffer.alloc(0);

  constructor(socket: Socket) {
    this.socket = socket.setNoDelay().on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      const bytes = this.rest.length === 0 ? chunk : Buffer.concat([this.rest, chunk]);
      socket.cork();
      this.rest = bytes.subarray(this.parse(bytes));
      socket.uncork();
      this.readBytes += chunk.length;
      if (this.sated) socket.pause();
    });
  }

  get sated(): boolean {
    return this.readBytes >= this.allowedBytes;
  }

  allow(bytes: number): void {
    this.allowedBytes = this.readBytes + bytes;
    if (bytes > 0) this.socket.resume();
    else this.socket.pause();
  }

  abstract encode(topic: string, payload: Buffer, qos: Qos): Buffer;

  /** Returns how many of the bytes it has handled. */
  protected abstract parse(bytes: Buffer): number;
}

function text(value: string): number[] {
  return [0, value.length, ...Buffer.from(value)];
}

/** MQTT 3.1.1, as a client or as a remote broker. */
export class MqttPeer extends Peer {
  connected = false;
  subscribed = false;
  private packetId = 0;

  connect(clientId: string, keepsSession = false, filter?: string): this {
    this.send(0x10, [...text('MQTT'), 4, keepsSession ? 0 : 2, 0, 0, ...text(clientId)]);
    if (filter !== undefined) this.send(0x82, [0, 1, ...text(filter), 2]);
    return this;
  }

  encode(topic: string, payload: Buffer, qos: Qos): Buffer {
    const packetId = qos === 0 ? 0 : (this.packetId++ % 65_535) + 1;
    return encodePublish(4, { topic, payload, qos, retain: false, dup: false, packetId, properties: null });
  }

  protected parse(bytes: Buffer): number {
    const frame = newFrame();
    let at = 0;
    for (; readFrame(bytes, at, bytes.length, frame, Number.POSITIVE_INFINITY) === 1; at = frame.end) {
      const { bodyStart, end } = frame;
      const answer = (first: number, idAt = bodyStart): void => this.send(first, [bytes[idAt], bytes[idAt + 1]]);
      if (frame.type === type.PUBLISH) {
        this.numbers.push(bytes.readInt32BE(end - 4));
        if (bytes[at] & 6) answer(bytes[at] & 2 ? 0x40 : 0x50, bodyStart + 2 + bytes.readUInt16BE(bodyStart));
      } else if (frame.type === type.PUBREC) answer(0x62);
      else if (frame.type === type.PUBREL) answer(0x70);
      else if (frame.type === type.CONNECT) this.send(0x20, [0, 0]);
      else if (frame.type === type.PINGREQ) this.send(0xd0, []);
      else if (frame.type === type.CONNACK) this.connected = bytes[end - 1] === 0;
      else if (frame.type === type.SUBACK) this.subscribed = true;
    }
    return at;
  }

  private send(first: number, body: readonly number[]): void {
    this.socket.write(Buffer.from([first, body.length, ...body]));
  }
}

const REP = 0x31;

/** Answers the gateway's greeting as its counterpart. */
export class SpPeer extends Peer {
  protocol = 0;
  private readonly headBytes: number;

  constructor(socket: Socket, tcp: boolean) {
    super(socket);
    this.headBytes = tcp ? 8 : 9;
  }

  encode(topic: string, payload: Buffer, qos: Qos): Buffer {
    return this.frame(Buffer.from(`${qos}/${topic}|`), payload);
  }

  protected parse(bytes: Buffer): number {
    let at = 0;
    if (this.protocol === 0) {
      if (bytes.length < 8) return 0;
      this.protocol = bytes[5] < 0x20 ? bytes[5] : bytes[5] ^ 1;
      this.socket.write(Buffer.from([0, 0x53, 0x50, 0, 0, this.protocol, 0, 0]));
      at = 8;
    }
    for (let start = at + this.headBytes; start <= bytes.length; start = at + this.headBytes) {
      const end = start + bytes.readUInt32BE(start - 4);
      if (end > bytes.length) break;
      this.numbers.push(bytes.readInt32BE(end - 4));
      if (this.protocol === REP) this.socket.write(this.frame(bytes.subarray(start, start + 4)));
      at = end;
    }
    return at;
  }

  private frame(...parts: Buffer[]): Buffer {
    const frame = Buffer.concat([Buffer.alloc(this.headBytes), ...parts]);
    frame[0] = this.headBytes - 8;
    frame.writeUInt32BE(frame.length - this.headBytes, this.headBytes - 4);
    return frame;
  }
}
