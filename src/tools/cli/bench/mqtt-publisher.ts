// The load generator's MQTT publisher: sends prebuilt PUBLISH blocks, tracks their acks. Each block has fixed packet
// ids and is reused once all its messages are acknowledged [MQTT-2.2.1-3].

import { ProtocolError } from '../../../core/base/errors.ts';
import { writeAck } from '../../../core/mqtt/codec/ack.ts';
import { newFrame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnack, encodeConnect } from '../../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { encodePublish } from '../../../core/mqtt/codec/publish.ts';
import { CONNACK, CONNECT, DISCONNECT, PUBACK, PUBCOMP, PUBREC, PUBREL } from '../../../core/mqtt/packet-type.ts';
import { Block, topicDigits } from './block.ts';
import { LoadPublisher } from './client.ts';
import { BLOCK_BYTES, blockCount, type LoadEvents, prefixOf, type WorkloadOptions } from './load.ts';
import { makePayload } from './payload.ts';

/** A publisher expects only CONNACK and acknowledgements, which are short. */
const MAX_PACKET = 65_536;

/** Seconds until an MQTT 5.0 session left behind by a killed run expires. */
const SESSION_EXPIRY = 3600;

/** A load client's CONNECT; `cleanStart` = false resumes and keeps its session. */
export function connectPacket(options: WorkloadOptions, clientId: string, cleanStart = true): Buffer {
  return encodeConnect({
    type: CONNECT,
    version: options.version,
    bridge: false,
    clientId,
    cleanStart,
    keepAlive: 0,
    username: options.username,
    password: options.password === null ? null : Buffer.from(options.password),
    will: null,
    properties: cleanStart || options.version !== 5 ? null : { sessionExpiryInterval: SESSION_EXPIRY },
  });
}

/** Topic of message `n`. Numbers are padded so that all packets are the same size. */
export function topicOf(options: WorkloadOptions, n: number, publisher = 0): string {
  const width = String(Math.max(0, options.topics - 1)).length;
  return prefixOf(options, publisher) + String(n % options.topics).padStart(width, '0');
}

export class MqttPublisher extends LoadPublisher {
  private readonly options: WorkloadOptions;
  private readonly index: number;
  private readonly frame = newFrame();
  private connected = false;

  constructor(options: WorkloadOptions, index: number, clientId: string, events: LoadEvents) {
    super(`publisher ${index}`, events, options.broker, BLOCK_BYTES, connectPacket(options, clientId));
    this.options = options;
    this.index = index;
  }

  consume(buffer: Buffer, start: number, end: number): number {
    let at = start;
    const before = this.acknowledged;
    let release: Buffer | null = null;
    let releaseBytes = 0;
    while (readFrame(buffer, at, end, this.frame, MAX_PACKET) === 1) {
      const { type, bodyStart } = this.frame;
      if (type === PUBACK || type === PUBCOMP) this.done((buffer[bodyStart] << 8) | buffer[bodyStart + 1], buffer);
      else if (type === PUBREC) {
        if (this.refused(buffer)) this.done((buffer[bodyStart] << 8) | buffer[bodyStart + 1], buffer);
        else {
          release ??= Buffer.allocUnsafe(end - start);
          writeAck(release, releaseBytes, PUBREL, (buffer[bodyStart] << 8) | buffer[bodyStart + 1]);
          releaseBytes += 4;
        }
      } else this.control(buffer, type);
      at = this.frame.end;
    }
    if (release !== null) this.wire.write(release.subarray(0, releaseBytes));
    if (this.acknowledged !== before) this.events.progress();
    return at;
  }

  /** A reason code of 0x80 and above in PUBACK, PUBREC or PUBCOMP (5.0). */
  private refused(buffer: Buffer): boolean {
    return this.frame.end - this.frame.bodyStart > 2 && buffer[this.frame.bodyStart + 2] >= 0x80;
  }

  private done(packetId: number, buffer: Buffer): void {
    if (this.refused(buffer)) {
      const code = buffer[this.frame.bodyStart + 2];
      throw new ProtocolError(code, `the broker refused a message: 0x${code.toString(16)}`);
    }
    const block = this.blocks[Math.floor((packetId - 1) / this.blockCount)];
    if (block === undefined || block.pending === 0)
      throw new ProtocolError(0x82, `unexpected acknowledgement ${packetId}`);
    block.pending--;
    this.acknowledged++;
  }

  private control(buffer: Buffer, type: number): void {
    if (type === CONNACK && !this.connected) {
      const { reasonCode, properties } = decodeConnack(buffer, this.frame, this.options.version);
      if (reasonCode !== 0) throw new ProtocolError(reasonCode, `connection refused: code ${reasonCode}`);
      this.connected = true;
      this.build(properties?.receiveMaximum ?? 65_535);
      this.becomeReady();
    } else if (type === DISCONNECT) {
      const code = this.frame.end > this.frame.bodyStart ? buffer[this.frame.bodyStart] : 0;
      throw new ProtocolError(code, `the broker disconnected: 0x${code.toString(16)}`);
    } else throw new ProtocolError(0x82, `unexpected packet of type ${type}`);
  }

  /** Builds the blocks. At QoS 1 and 2 their total stays within the broker's Receive Maximum [MQTT-3.3.4-7]. */
  private build(receiveMaximum: number): void {
    const { qos, version, size, window, rate, publishers, userProperties } = this.options;
    const payload = makePayload(size, this.index);
    const message = (n: number, packetId: number): Buffer =>
      encodePublish(version, {
        topic: topicOf(this.options, n, this.index),
        payload,
        qos,
        retain: false,
        dup: false,
        packetId,
        properties: userProperties.length === 0 ? null : { userProperties },
      });
    const limit = qos === 0 ? window / publishers : Math.min(this.options.inflight, receiveMaximum, window);
    const bytes = message(0, 1).length;
    const digits = topicDigits(this.options.topics, this.index, (n) => message(n, 1));
    this.blockCount = blockCount(bytes, limit, rate / publishers);
    const blocks = qos === 0 ? 8 : Math.max(1, Math.floor(limit / this.blockCount));
    for (let b = 0; b < blocks; b++) {
      const first = b * this.blockCount;
      const messages: Buffer[] = [];
      for (let i = 0; i < this.blockCount; i++) messages.push(message(0, first + i + 1));
      const block = new Block(messages, bytes - size, digits);
      if (qos === 0) this.addUnacknowledged(block);
      else this.blocks.push(block);
    }
  }
}
