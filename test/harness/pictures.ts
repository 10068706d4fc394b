// Distinct pictures of drawn sizes, sent to a gateway over MQTT and SP in pieces that are cut at drawn places.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeAny } from './packets.ts';
import type { Random } from './random.ts';
import { HELLO, RawSp } from './raw-sp.ts';

/** Around the limits at which a message is shared, read directly, or larger than a read buffer. */
const SIZES = [8, 16_300, 65_500, 262_000, 262_000, 262_000, 1_048_500];
const SIZES_VARY_BY = 200;
const MOST_CUTS = 4;
const IPC_HEAD_BYTES = 9;

export interface Picture {
  readonly topic: string;
  /** Begins with the number of the picture. */
  readonly bytes: Buffer;
}

export function drawPicture(random: Random, number: number, topic: string): Picture {
  const outputLength = random.pick(SIZES) + random.below(SIZES_VARY_BY);
  const bytes = createHash('shake128', { outputLength }).update(String(random.next())).digest();
  bytes.writeUInt32BE(number);
  return { topic, bytes };
}

/** Sends every other picture as a device would, and the others as a local process would. */
export class Cameras {
  private readonly device: Socket;
  private readonly process: RawSp;

  constructor(mqttPort: number, pullPath: string) {
    this.device = connect(mqttPort, '127.0.0.1').setNoDelay(true).resume();
    this.process = new RawSp(pullPath);
  }

  async send(pictures: readonly Picture[], random: Random): Promise<void> {
    this.device.write(Buffer.from('100c00044d515454040200000000', 'hex'));
    this.process.write(HELLO.push);
    await this.process.take(HELLO.push.length / 2);
    const packets = pictures.filter((_, i) => i % 2 === 0).map(publishOf);
    const frames = pictures.filter((_, i) => i % 2 === 1).map(frameOf);
    const [overMqtt, overSp] = [cut(packets, random), cut(frames, random)];
    await Promise.all([writeApart(this.device, overMqtt), writeApart(this.process.socket, overSp)]);
  }

  end(): void {
    this.device.destroy();
    this.process.destroy();
  }
}

/** The bodies of the whole frames that a peer over ipc has received after the handshake. */
export function framesOf({ bytes }: RawSp): Buffer[] {
  const bodies: Buffer[] = [];
  for (let at = 0; at + IPC_HEAD_BYTES <= bytes.length; ) {
    const end = at + IPC_HEAD_BYTES + Number(bytes.readBigUInt64BE(at + 1));
    if (end <= bytes.length) bodies.push(bytes.subarray(at + IPC_HEAD_BYTES, end));
    at = end;
  }
  return bodies;
}

function publishOf({ topic, bytes }: Picture, i: number): Buffer {
  const flags = { qos: 1, retain: topic.startsWith('retained/'), dup: false, packetId: i + 1 } as const;
  return encodeAny(4, { type: 3, topic, payload: bytes, properties: {}, ...flags });
}

function frameOf({ topic, bytes }: Picture): Buffer {
  const head = Buffer.alloc(IPC_HEAD_BYTES, 1);
  head.writeBigUInt64BE(BigInt(topic.length + 1 + bytes.length), 1);
  return Buffer.concat([head, Buffer.from(`${topic}:`), bytes]);
}

/** Half of the cuts lie in a head. The end of a message shares its piece with the start of the next. */
function cut(messages: readonly Buffer[], random: Random): Buffer[] {
  const stream = Buffer.concat(messages);
  const places = [0, stream.length];
  let start = 0;
  for (const { length } of messages) {
    for (let cuts = random.below(MOST_CUTS); cuts > 0; cuts--)
      places.push(start + random.below(random.pick([IPC_HEAD_BYTES + 1, length])));
    start += length;
  }
  places.sort((a, b) => a - b);
  return places.slice(1).map((end, i) => stream.subarray(places[i], end));
}

async function writeApart(socket: Socket, pieces: readonly Buffer[]): Promise<void> {
  for (const piece of pieces) {
    if (!socket.write(piece)) await once(socket, 'drain');
    await pause(1);
  }
}
