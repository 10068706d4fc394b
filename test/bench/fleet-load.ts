// One run of a fleet against one broker: devices that each send one small reading a write, and one reader of them all.
// Paces by polling the clock, because a timer would send in bursts; that takes a core.
import { setImmediate as nextRound, setTimeout as pause } from 'node:timers/promises';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import type { DialTarget } from '../../src/core/transport/transport.ts';
import { Wire } from '../../src/tools/cli/bench/wire.ts';
import { Device, devices, local, storm } from './device.ts';
import type { Server } from './server.ts';

/** How long messages in flight may take to arrive after the last one was sent. */
const DRAIN_MS = 3000;
/** The payload ends with the time of sending, in milliseconds, and a brace. */
const STAMP_CHARACTERS = 14;
/** The gateway's NNG bridge forwards these topics (server.ts). */
const NNG_ROOT = 'tonng';
/** The greeting of an SP sub0 socket, which is as long as the size field of a frame. */
const SP_GREETING = Buffer.from([0, 0x53, 0x50, 0, 0, 0x21, 0, 0]);

export interface FleetLoad {
  readonly name: string;
  readonly text: string;
  readonly devices: number;
  /** Messages a second in all; 0 = each device sends again when its PUBACK arrives. */
  readonly rate: number;
  readonly qos: 0 | 1;
  /** Of each device; 10 by default. */
  readonly topics?: number;
  readonly tls?: boolean;
  /** Time for V8 to optimise; by default that of 30,000 messages, between 10 and 60 s. */
  readonly warmUpMs?: number;
  /** Further configuration of the gateway. */
  readonly conf?: string;
  /** All devices connect at once. */
  readonly storm?: boolean;
  /** The reader is a clean MQTT session by default. `away`: a stored session that is not connected. */
  readonly reader?: 'nng' | 'stored' | 'away';
}

export interface FleetFigures {
  readonly rate: number;
  /** Processor time of the broker for a message, and for a connection. */
  readonly messageUs: number;
  readonly connectUs: number;
  /** Until the last device was connected. */
  readonly connectSeconds: number;
  readonly peakMb: number;
  /** NaN while the reader is away. */
  readonly p99Us: number;
  readonly lost: number;
}

class Traffic {
  sent = 0;
  received = 0;
  /** null outside the measured time. */
  latencies: number[] | null = null;
  sending = true;
  private readonly load: FleetLoad;
  private readonly root: string;

  constructor(load: FleetLoad) {
    this.load = load;
    this.root = load.reader === 'nng' ? NNG_ROOT : 'site';
  }

  send(device: Device, number: number): void {
    const { qos, topics = 10 } = this.load;
    const topic = `${this.root}/hall${number % 20}/meter${number}/${Math.floor(Math.random() * topics)}`;
    const stamp = performance.now().toFixed(3).padStart(STAMP_CHARACTERS);
    const payload = Buffer.from(`{"kwh":${this.sent % 9973}.25,"phase":"L1","status":"ok","at":${stamp}}`);
    const packetId = qos === 0 ? 0 : (this.sent % 65_535) + 1;
    device.wire.write(encodePublish(4, { topic, payload, qos, retain: false, dup: false, packetId, properties: null }));
    this.sent++;
  }

  /** A message whose payload ends at `end`. */
  arrived(buffer: Buffer, end: number): void {
    this.received++;
    this.latencies?.push(performance.now() - Number(buffer.toString('latin1', end - 1 - STAMP_CHARACTERS, end - 1)));
  }

  async mqttReader(target: DialTarget): Promise<Wire> {
    const reader = await Device.connect(target, 'reader', 300, this.load.reader === undefined);
    await reader.subscribe([`${this.root}/#`]);
    if (this.load.reader === 'away') reader.wire.close();
    reader.receive((buffer, end) => this.arrived(buffer, end));
    return reader.wire;
  }

  nngReader(port: number): Wire {
    const head = SP_GREETING.length;
    let greeted = false;
    const consume = (buffer: Buffer, at: number, end: number): number => {
      while (end - at >= head) {
        const next = at + head + (greeted ? buffer.readUInt32BE(at + 4) : 0);
        if (next > end) break;
        if (greeted) this.arrived(buffer, next);
        greeted = true;
        at = next;
      }
      return at;
    };
    return new Wire(local(port), 65_536, { consume, lost: () => {} }, SP_GREETING);
  }

  /** Sends at the load's rate for `ms`. */
  async run(fleet: readonly Device[], ms: number): Promise<void> {
    const { rate } = this.load;
    if (rate === 0) return pause(ms);
    const [beganMs, before] = [performance.now(), this.sent];
    for (let passedMs = 0; passedMs < ms; passedMs = performance.now() - beganMs) {
      const due = before + (passedMs * rate) / 1000;
      while (this.sent < due) this.send(fleet[this.sent % fleet.length], this.sent % fleet.length);
      await nextRound();
    }
  }

  /** Starts the closed loop of a load without a rate. */
  flood(fleet: readonly Device[]): void {
    for (const [number, device] of fleet.entries()) {
      device.onPacket = () => this.sending && this.send(device, number);
      this.send(device, number);
    }
  }
}

/** `server` must have just been started: its peak memory counts from the start. */
export async function runFleet(
  server: Server,
  target: DialTarget,
  load: FleetLoad,
  seconds: number,
): Promise<FleetFigures> {
  const traffic = new Traffic(load);
  const reader = load.reader === 'nng' ? traffic.nngReader(server.outPort) : await traffic.mqttReader(target);
  const [idleCpu, idleMs] = [server.threadSeconds(), performance.now()];
  const fleet = await (load.storm ? storm(target, load.devices) : devices(target, load.devices, false));
  const connectSeconds = (performance.now() - idleMs) / 1000;
  const connectUs = ((server.threadSeconds() - idleCpu) * 1e6) / load.devices;
  try {
    if (load.rate === 0) traffic.flood(fleet);
    await traffic.run(fleet, load.warmUpMs ?? Math.min(60_000, Math.max(10_000, 30e6 / (load.rate || 30e6))));
    const latencies: number[] = [];
    const [sentBefore, cpuBefore] = [traffic.sent, server.threadSeconds()];
    traffic.latencies = latencies;
    await traffic.run(fleet, seconds * 1000);
    const [messages, cpu] = [traffic.sent - sentBefore, server.threadSeconds() - cpuBefore];
    traffic.latencies = null;
    traffic.sending = false;
    const lost = (): number => (load.reader === 'away' ? 0 : traffic.sent - traffic.received);
    for (const endMs = performance.now() + DRAIN_MS; lost() > 0 && performance.now() < endMs; ) await pause(10);
    const p99Us = 1000 * Float64Array.from(latencies).sort()[Math.floor(latencies.length * 0.99)];
    const [rate, messageUs] = [messages / seconds, (cpu * 1e6) / messages];
    const peakMb = server.rssMb('VmHWM');
    return { rate, messageUs, connectUs, connectSeconds, peakMb, p99Us, lost: lost() };
  } finally {
    for (const wire of [reader, ...fleet.map((device) => device.wire)]) wire.close();
  }
}
