// An uplink behind a tunnel, on the fake clock. The tunnel takes any amount at once and passes it on at its rate, and
// the remote broker behind it may drop or delay its answers.

import { encodePacket } from '../../../../src/core/mqtt/codec/packet.ts';
import type { ControlPacket, Qos } from '../../../../src/core/mqtt/packet.ts';
import * as types from '../../../../src/core/mqtt/packet-type.ts';
import type { MqttBridgeOptions } from '../../../../src/features/uplinks/options.ts';
import { MqttBench, mqttForward, type Received, type RemoteCall } from '../../../harness/mqtt-remote.ts';
import { turns } from '../../../harness/wait.ts';

const STEP_MS = 20;
const [CAMERA, READING] = [mqttForward('cam'), mqttForward('reading')];

/** The configurations that treat the line differently. */
export const UPLINKS = {
  plain: { forwards: [CAMERA, READING, mqttForward('alarm')] },
  priority: { forwards: [CAMERA, READING, mqttForward('alarm', '', { priority: 9 })] },
  conflate: { forwards: [CAMERA, READING, mqttForward('alarm'), mqttForward('idle', '', { conflate: true })] },
  site: { forwards: [CAMERA, READING, mqttForward('alarm')], channel: { online: 's/o', request: 's/q', reply: 's/r' } },
} satisfies Record<string, Partial<MqttBridgeOptions>>;

export interface TunnelLine {
  bytesPerSecond: number;
  roundTripMs: number;
  readonly loginMs?: number;
  /** The remote closes the connection on a larger payload. */
  readonly mostBytes?: number;
}

export interface Journey {
  readonly topic: string;
  readonly qos: Qos;
  readonly sentMs: number;
  /** Infinity until it has entered the tunnel. */
  arrivedMs: number;
}

export class Tunnel {
  readonly bench: MqttBench;
  readonly line: TunnelLine;
  readonly journeys: Journey[] = [];
  /** How much later the remote sends an answer of this type, and all behind it; Infinity = it drops this one. */
  delayOf: (type: number) => number = () => 0;
  largestBytes = 0;
  private call: RemoteCall | null = null;
  private freeMs = 0;

  static async open(options: Partial<MqttBridgeOptions>, line: TunnelLine): Promise<Tunnel> {
    const tunnel = new Tunnel(options, line);
    const { bench } = tunnel;
    bench.onCall = (call) => tunnel.serve(call);
    bench.bridge.take();
    await bench.bridge.start();
    await tunnel.run((line.loginMs ?? 0) + 3 * line.roundTripMs + 200);
    return tunnel;
  }

  private constructor(options: Partial<MqttBridgeOptions>, line: TunnelLine) {
    this.bench = new MqttBench({ maxSendQueueLen: null, ...options }, [], true);
    this.line = { ...line };
  }

  get nowMs(): number {
    return this.bench.clock.mono();
  }

  publish(topic: string, bytes = 10, qos: Qos = 0, count = 1): Journey[] {
    for (let left = count; left > 0; left--) {
      const number = this.journeys.push({ topic, qos, sentMs: this.nowMs, arrivedMs: Number.POSITIVE_INFINITY }) - 1;
      this.bench.publish(topic, String(number).padEnd(bytes), qos);
    }
    return this.journeys.slice(-count);
  }

  /** Ends the connection. */
  cut(): void {
    this.call?.drop();
  }

  async run(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= STEP_MS) {
      this.bench.clock.advance(STEP_MS);
      await turns(2);
    }
  }

  /** Returns how long it takes until the bridge and the tunnel are empty; Infinity if that exceeds `mostMs`. */
  async drain(mostMs: number): Promise<number> {
    const fromMs = this.nowMs;
    do await this.run(100);
    while ((this.bench.outbox.length > 0 || this.freeMs > this.nowMs) && this.nowMs - fromMs <= mostMs);
    return this.nowMs - fromMs > mostMs ? Number.POSITIVE_INFINITY : this.nowMs - fromMs;
  }

  /** The greatest age on arrival of the messages on a topic that were sent from `fromMs` on. */
  worstAgeMs(topic: string, fromMs = 0): number {
    const chosen = this.journeys.filter((one) => one.topic === topic && one.sentMs >= fromMs);
    if (chosen.length === 0) throw new Error(`nothing was sent on ${topic}`);
    return chosen.reduce((worst, { sentMs, arrivedMs }) => Math.max(worst, arrivedMs - sentMs), 0);
  }

  private serve(call: RemoteCall): void {
    const { line } = this;
    const { clock } = this.bench;
    const present = this.call !== null && !call.connect.cleanStart;
    this.call = call;
    let answeredMs = 0;
    clock.after(line.roundTripMs + (line.loginMs ?? 0), () => call.accept(null, present));
    call.script = (packet) => {
      const { topic = '', payload = '' } = packet as Received;
      if (payload.length > (line.mostBytes ?? payload.length)) {
        call.script = () => {};
        call.drop();
        return;
      }
      this.largestBytes = Math.max(this.largestBytes, payload.length);
      this.freeMs = Math.max(this.freeMs, this.nowMs) + (payload.length * 1000) / line.bytesPerSecond;
      const journey = this.journeys[Number.parseInt(payload, 10)];
      if (journey?.topic === topic) journey.arrivedMs = Math.min(journey.arrivedMs, this.freeMs + line.roundTripMs / 2);
      const answer = answerTo(packet);
      const delayMs = answer === null ? 0 : this.delayOf(answer.type);
      if (answer === null || !Number.isFinite(delayMs)) return;
      answeredMs = Math.max(answeredMs, Math.ceil(this.freeMs + line.roundTripMs + delayMs));
      clock.after(answeredMs - this.nowMs, () => call.send(encodePacket(call.version, answer)));
    };
  }
}

function answerTo(packet: ControlPacket | Received): ControlPacket | null {
  const { type, qos, packetId } = packet as Received;
  const ack = { packetId, reasonCode: 0, properties: null };
  if (type === types.PINGREQ) return { type: types.PINGRESP };
  if (type === types.SUBSCRIBE) return { type: types.SUBACK, packetId, reasonCodes: [0], properties: null };
  if (type === types.PUBREL) return { type: types.PUBCOMP, ...ack };
  return type === types.PUBLISH && qos > 0 ? { type: qos === 1 ? types.PUBACK : types.PUBREC, ...ack } : null;
}
