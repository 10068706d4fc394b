// The peers of site.ts: devices that send numbered readings, and a line to the central broker that can be cut.
import net from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { PUBCOMP, PUBREC, PUBREL } from '../../src/core/mqtt/packet-type.ts';
import type { DialTarget } from '../../src/core/transport/transport.ts';
import type { Random } from '../harness/random.ts';
import { Device } from './device.ts';

export const DEVICE_NAMES = Array.from({ length: 20 }, (_, i) => `device-${i}`);
export const PASSWORD = 'a long password';
const PERIOD_MS = 200;
const READING_BYTES = 200;
/** The mean time for which a device stays connected in a rough load. */
const STAY_MS = 10_000;
const PATIENCE_MS = 10_000;

export interface SiteHabits {
  readonly readingBytes?: number;
  readonly topics: number;
  /** At 2, devices have stored sessions, as the guide recommends. */
  readonly qos: 1 | 2;
  /** Devices reconnect, and site.ts causes outages. */
  readonly isRough: boolean;
  /** A device sends nothing while a PUBACK is missing. */
  readonly waits: boolean;
}

/** A reading is its serial number, padded with spaces. */
export class SiteDevices {
  readonly acknowledged: number[] = [];
  private sentCount = 0;
  private readonly target: DialTarget;
  private readonly habits: SiteHabits;
  private readonly random: Random;

  constructor(target: DialTarget, habits: SiteHabits, random: Random) {
    this.target = target;
    this.habits = habits;
    this.random = random;
  }

  /** @param endMs by performance.now() */
  async play(endMs: number): Promise<void> {
    await Promise.all(DEVICE_NAMES.map((name) => this.playOne(name, endMs)));
  }

  private async playOne(name: string, endMs: number): Promise<void> {
    const { topics, qos, isRough, waits } = this.habits;
    const login = { username: name, password: Buffer.from(PASSWORD) };
    let [count, dueMs] = [0, performance.now() + this.random.below(PERIOD_MS)];
    while (performance.now() < endMs) {
      const device = await Device.connect(this.target, name, 300, qos === 1, undefined, login);
      const leaveMs = isRough ? Math.min(endMs, performance.now() + STAY_MS / 2 + this.random.below(STAY_MS)) : endMs;
      const inFlight: number[] = [];
      device.onPacket = (buffer, { type, end }) => {
        if (type === PUBREC) device.wire.write(Buffer.from([(PUBREL << 4) | 2, 2, buffer[end - 2], buffer[end - 1]]));
        if (type !== PUBCOMP) this.acknowledged.push(inFlight.shift() as number);
      };
      const answered = async (): Promise<void> => {
        for (let ms = 0; inFlight.length > 0 && ms < PATIENCE_MS; ms += 10) await pause(10);
      };
      while (performance.now() < leaveMs) {
        await pause(Math.max(0, dueMs - performance.now()));
        if (waits) await answered();
        dueMs = Math.max(dueMs, performance.now() - PERIOD_MS) + PERIOD_MS;
        const topic = `sensor/${name}/${count % (topics / DEVICE_NAMES.length)}`;
        const payload = Buffer.from(String(this.sentCount).padStart(this.habits.readingBytes ?? READING_BYTES));
        const packetId = (count++ % 65_535) + 1;
        inFlight.push(this.sentCount++);
        device.wire.write(
          encodePublish(4, { topic, payload, qos, retain: false, dup: false, packetId, properties: null }),
        );
      }
      if (leaveMs === endMs) await answered();
      device.wire.close();
    }
  }
}

/** Relays TCP connections to a port on this machine, unless it is cut. */
export class SiteLine {
  private isCut = false;
  private readonly sockets = new Set<net.Socket>();
  private readonly server = net.createServer({ noDelay: true });

  /** Resolves with its own port. */
  async open(port: number): Promise<number> {
    this.server.on('connection', (near) => {
      if (this.isCut) return void near.destroy();
      const far = net.connect({ port, host: '127.0.0.1', noDelay: true });
      for (const [from, to] of [
        [near, far],
        [far, near],
      ]) {
        this.sockets.add(from);
        from.on('error', () => {}).on('close', () => this.sockets.delete(from) && to.destroy());
        from.pipe(to);
      }
    });
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return (this.server.address() as net.AddressInfo).port;
  }

  cut(): void {
    this.isCut = true;
    for (const socket of this.sockets) socket.destroy();
  }

  mend(): void {
    this.isCut = false;
  }

  close(): void {
    this.cut();
    this.server.close();
  }
}
