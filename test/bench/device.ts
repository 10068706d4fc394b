// An MQTT 3.1.1 client light enough for 14,000 instances; it counts received packets. Used by crowds.ts, variants.ts,
// rest.ts and the files of loads.
import { setImmediate as nextRound, setTimeout as pause } from 'node:timers/promises';
import { type Frame, newFrame } from '../../src/core/mqtt/codec/codec.ts';
import { encodeConnect } from '../../src/core/mqtt/codec/connect.ts';
import { readFrame } from '../../src/core/mqtt/codec/frame.ts';
import { encodeSubscribe } from '../../src/core/mqtt/codec/subscribe.ts';
import { CONNACK, CONNECT, PUBACK, PUBLISH, SUBACK, SUBSCRIBE } from '../../src/core/mqtt/packet-type.ts';
import type { DialTarget } from '../../src/core/transport/transport.ts';
import { Wire } from '../../src/tools/cli/bench/wire.ts';

const PINGREQ_BYTES = Buffer.from([0xc0, 0]);
const RETRY_MS = 1000;
const MOST_TRIES = 20;

export function local(port: number): DialTarget {
  return { kind: 'tcp', host: '127.0.0.1', port };
}

/** Takes a message whose payload ends at `end`. */
type TakeMessage = (buffer: Buffer, end: number, device: Device) => void;

export class Device {
  readonly wire: Wire;
  /** Called for every packet that arrives. */
  onPacket: ((buffer: Buffer, frame: Frame) => void) | null = null;
  private readonly frame = newFrame();
  private missing = 0;
  private failure: Error | null = null;
  private wake = (): void => {};

  private constructor(target: DialTarget, connect: Buffer) {
    this.wire = new Wire(target, 4096, this, connect);
  }

  /**
   * Resolves with CONNACK; rejects when it is refused or lost.
   * @param take as in receive(), for the messages of a stored session, which follow CONNACK at once
   */
  static async connect(
    target: DialTarget,
    clientId: string,
    keepAlive = 300,
    cleanStart = true,
    take?: TakeMessage,
    login?: { username: string; password: Buffer },
  ): Promise<Device> {
    const nothing = { bridge: false, username: null, password: null, will: null, properties: null };
    const device = new Device(
      target,
      encodeConnect({ type: CONNECT, version: 4, clientId, cleanStart, keepAlive, ...nothing, ...login }),
    );
    if (take !== undefined) device.receive(take);
    await device.packets(1);
    return device;
  }

  /** Resolves after SUBACK and the `retained` messages that follow it. */
  subscribe(filters: readonly string[], retained = 0): Promise<void> {
    const options = { qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    const subscriptions = filters.map((topicFilter) => ({ topicFilter, ...options }));
    this.wire.write(encodeSubscribe(4, { type: SUBSCRIBE, packetId: 1, subscriptions, properties: null }));
    return this.packets(1 + retained);
  }

  /** Passes each message to `take`, and then acknowledges those of one read with one write. */
  receive(take: TakeMessage): void {
    const acks: number[] = [];
    const acknowledge = (): void => this.wire.write(Buffer.from(acks.splice(0)));
    this.onPacket = (buffer, { type, packetStart, bodyStart, end }) => {
      if (type !== PUBLISH) return;
      take(buffer, end, this);
      if ((buffer[packetStart] & 6) === 0) return;
      if (acks.length === 0) queueMicrotask(acknowledge);
      const idAt = bodyStart + 2 + buffer.readUInt16BE(bodyStart);
      acks.push(PUBACK << 4, 2, buffer[idAt], buffer[idAt + 1]);
    };
  }

  ping(): Promise<void> {
    this.wire.write(PINGREQ_BYTES);
    return this.packets(1);
  }

  consume(buffer: Buffer, at: number, end: number): number {
    const { frame } = this;
    for (; readFrame(buffer, at, end, frame, 65_536) === 1; at = frame.end) {
      const code = buffer[frame.end - 1];
      if ((frame.type === CONNACK && code !== 0) || (frame.type === SUBACK && code > 2))
        throw new Error(`refused: ${code}`);
      this.onPacket?.(buffer, frame);
      if (--this.missing === 0) this.wake();
    }
    return at;
  }

  lost(why: string): void {
    this.failure = new Error(why);
    this.wake();
  }

  private async packets(count: number): Promise<void> {
    this.missing = count;
    if (this.failure === null) await new Promise<void>((resolve) => (this.wake = resolve));
    if (this.failure !== null) throw this.failure;
  }
}

function clientIdOf(number: number): string {
  return `device-${String(number).padStart(6, '0')}`;
}

/** Connects `count` devices, `atOnce` at a time; with `subscribed` each subscribes to its own topic. */
export async function devices(target: DialTarget, count: number, subscribed: boolean, atOnce = 20): Promise<Device[]> {
  const all: Device[] = [];
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) {
      const clientId = clientIdOf(next++);
      const device = await Device.connect(target, clientId);
      all.push(device);
      if (subscribed) await device.subscribe([`device/${clientId}/set`]);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, lane));
  return all;
}

/**
 * Connects `count` devices without waiting for any. As real ones do, each tries again when it is cut off. One starts in
 * each round of the loop: started together, they would leave the broker's answers unread for many seconds.
 */
export async function storm(target: DialTarget, count: number): Promise<Device[]> {
  const insist = async (clientId: string): Promise<Device> => {
    for (let tries = 1; ; tries++) {
      try {
        return await Device.connect(target, clientId);
      } catch (error) {
        if (tries === MOST_TRIES) throw error;
        await pause(RETRY_MS);
      }
    }
  };
  const all: Promise<Device>[] = [];
  while (all.length < count) {
    all.push(insist(clientIdOf(all.length)));
    await nextRound();
  }
  return Promise.all(all);
}
