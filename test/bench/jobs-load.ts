// The load of jobs.ts: devices that send numbered readings at QoS 1, a worker that answers each, and a subscriber with
// a stored session that takes the results. Paces by polling the clock, like fleet-load.ts.
import { setImmediate as nextRound, setTimeout as pause } from 'node:timers/promises';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { Device, devices, local } from './device.ts';
import { BACK, dial, OUT } from './loop.ts';
import type { Server } from './server.ts';

const DEVICES = 200;
const READING_BYTES = 200;
/** A result is the end of its reading, whose last four bytes are its number. */
const RESULT_BYTES = 64;
/** What is still missing after this long without a result or an acknowledgement is lost. */
const SILENCE_MS = 2000;
const GREETING_MS = 200;
const NO_HEAD = Buffer.alloc(0);

/** Connects a worker, and resolves with a function that cuts its connections. */
export type StartWorker = (server: Server) => Promise<() => unknown>;

function publish(device: Device, topic: string, payload: Buffer, number: number): void {
  const packetId = (number % 65_535) + 1;
  device.wire.write(
    encodePublish(4, { topic, payload, qos: 1, retain: false, dup: false, packetId, properties: null }),
  );
}

export const subWorker: StartWorker = async ({ folder }) => {
  const to = await dial('pub0', `ipc://${folder}/back`);
  const from = await dial('sub0', `ipc://${folder}/out`, (socket) => {
    socket.subscribe(OUT);
    socket.onMessage((buffer, _start, end) => void to.send(BACK, buffer, end - RESULT_BYTES, end));
  });
  // A pub bridge sends nothing until it has read our greeting, and SP does not tell us when that is.
  await pause(GREETING_MS);
  return () => Promise.all([from.stop(0), to.stop(0)]);
};

export const repWorker: StartWorker = async ({ folder }) => {
  const worker = await dial('rep0', `ipc://${folder}/work`, (socket) =>
    socket.onMessage((buffer, _start, end) => void socket.send(NO_HEAD, buffer, end - RESULT_BYTES, end)),
  );
  return () => worker.stop(0);
};

/** It has a stored session, and publishes each result before it acknowledges the reading. */
export const mqttWorker: StartWorker = async ({ port }) => {
  let count = 0;
  const worker = await Device.connect(local(port), 'worker', 300, false, (buffer, end, self) =>
    publish(self, 'result', buffer.subarray(end - RESULT_BYTES, end), count++),
  );
  await worker.subscribe(['plant/#']);
  return () => worker.wire.close();
};

export class JobLoad {
  /** From each reading to its first result, in the order of the results. */
  readonly tookMs: number[] = [];
  lastResultMs = 0;
  /** By number: when the readings without a result were sent, and which of them the broker has acknowledged. */
  private readonly open = new Map<number, number>();
  private readonly owed = new Set<number>();
  /** The numbers that each device has in flight. */
  private inFlight: number[][] = [];
  private sentCount = 0;
  private heardMs = 0;
  private fleet: Device[] = [];
  private subscriber: Device | null = null;

  /** Also after a restart of the broker. Readings that it has not acknowledged are not sent again. */
  async connect({ port }: Server): Promise<void> {
    this.subscriber = await Device.connect(local(port), 'subscriber', 300, false, (buffer, end) =>
      this.answered(buffer.readUInt32BE(end - 4)),
    );
    await this.subscriber.subscribe(['result']);
    this.fleet = await devices(local(port), DEVICES, false);
    this.inFlight = this.fleet.map((device) => {
      const numbers: number[] = [];
      device.onPacket = () => this.acknowledged(numbers.shift() as number);
      return numbers;
    });
  }

  close(): void {
    for (const device of [this.subscriber, ...this.fleet]) device?.wire.close();
  }

  /** Sends `count` readings, `rate` a second. */
  async play(count: number, rate: number): Promise<void> {
    const reading = Buffer.alloc(READING_BYTES, '.');
    const beganMs = performance.now();
    for (let i = 0; i < count; i++) {
      while (performance.now() < beganMs + (1000 * i) / rate) await nextRound();
      const number = this.sentCount++;
      const at = number % DEVICES;
      reading.writeUInt32BE(number, READING_BYTES - 4);
      this.open.set(number, performance.now());
      this.inFlight[at].push(number);
      publish(this.fleet[at], `plant/${at}`, reading, Math.floor(number / DEVICES));
    }
  }

  /** Waits for all acknowledgements. Throws if one stays away. */
  async accepted(): Promise<void> {
    const isOpen = (): boolean => this.inFlight.some((numbers) => numbers.length > 0);
    await this.listenWhile(isOpen);
    if (isOpen()) throw new Error('the broker has not acknowledged every reading');
  }

  /** Waits for the results, and counts the acknowledged readings since the last call that have none. */
  async lostCount(): Promise<number> {
    await this.accepted();
    await this.listenWhile(() => this.owed.size > 0);
    const { size } = this.owed;
    this.owed.clear();
    return size;
  }

  private async listenWhile(holds: () => boolean): Promise<void> {
    this.heardMs = performance.now();
    while (holds() && performance.now() - this.heardMs < SILENCE_MS) await pause(5);
  }

  private acknowledged(number: number): void {
    this.heardMs = performance.now();
    if (this.open.has(number)) this.owed.add(number);
  }

  private answered(number: number): void {
    this.heardMs = this.lastResultMs = performance.now();
    const sentMs = this.open.get(number);
    if (sentMs !== undefined) this.tookMs.push(this.heardMs - sentMs);
    this.open.delete(number);
    this.owed.delete(number);
  }
}
