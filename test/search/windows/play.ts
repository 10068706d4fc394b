// Plays one drawn story against a whole gateway on the fake clock: meters send readings at every QoS while the gateway
// is killed, loses power, reloads and has its clock set, and while its disk fails. Returns what the clients have seen.
import { setImmediate as turn } from 'node:timers/promises';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { Plant, upTo } from '../../harness/plant.ts';
import { Random } from '../../harness/random.ts';
import { Device, type Outgoing } from '../model/flows/device.ts';
import { BASE, type Observed, RULES, type RuleName, type SentReading, WINDOW_MS } from './judge.ts';

const METERS = 3;
/** More readings of a series would not fit into the digits of a sum. */
const MAX_READINGS = 17;
const STEPS = 45;
/** Longer than any story, so that only later readings close the windows of `timed`, until the end. */
const WAIT_MS = 3_600_000;

class Story {
  readonly plant = new Plant();
  readonly readings: SentReading[] = [];
  readonly desk = new Device(5, 'server');
  readonly steps: string[] = [];
  readonly resultQos: 1 | 2;
  /** Whether it may do what closes windows early: change `value`, or set the clock back by more than a window. */
  readonly isRough: boolean;
  /** One rule's commit would hide that another does not wait for its own, so most stories have only some. */
  readonly rules: readonly RuleName[];
  private readonly random: Random;
  private readonly commitMs: number;
  private readonly meters = upTo(METERS).map(() => new Device(5, 'server'));
  private readonly isDeskAway: boolean;
  private readonly timesMs: number[];
  private backMs = 0;
  private revision = 0;
  private value = 'payload.v';

  constructor(seed: number) {
    this.random = new Random(seed);
    this.resultQos = this.random.pick([1, 2] as const);
    this.isRough = this.random.below(3) === 0;
    this.isDeskAway = this.random.below(3) === 0;
    this.rules = this.random.pick<readonly RuleName[]>([
      RULES,
      ['timed'],
      ['arrival'],
      ['arrival', 'second'],
      ['slow'],
    ]);
    this.commitMs = this.random.pick([0, 10, 400]);
    // The first meter begins with the buffer of an outage.
    this.timesMs = upTo(METERS).map((meter) => this.plant.clock.now() - (meter === 0 ? 120_000 : 0));
  }

  async play(): Promise<void> {
    const { plant, random } = this;
    this.write();
    await plant.start();
    await this.connectDesk();
    await plant.run(1000);
    if (this.commitMs > 0) plant.disk.inTurn = (_, step) => plant.clock.after(this.commitMs, step);
    if (this.isDeskAway) plant.hangUp(this.desk);
    await this.connect();
    const faults = [this.kill, this.cutPower, this.restart, this.reload, this.setClock, this.failDisk];
    for (const _ of upTo(STEPS)) {
      for (const _reading of upTo(random.below(3))) this.send();
      await this.pass();
      this.noteArrivals();
      if (random.below(3) > 0) continue;
      const fault = random.pick(faults);
      this.steps.push(`${fault.name} after ${this.readings.length}`);
      await fault.call(this);
      this.noteArrivals();
    }
    await this.connect();
    await plant.run(10_000);
    for (const _ of upTo(2)) {
      plant.clock.jump(WAIT_MS + 60_000);
      await plant.run(5000);
    }
    if (!this.desk.connected) await this.connectDesk();
    await plant.run(5000);
  }

  private write(): void {
    const set = `{ key = key, start = "millis(start)", count = count, sum = sum, min = min, max = max, last = last }`;
    const common = `window = ${WINDOW_MS}ms, set = ${set}, max_values = ${100 + this.revision}`;
    const ofMeters = `${common}, from = "in/+", qos = ${this.resultQos}`;
    const keys: Record<RuleName, string> = {
      timed: `${ofMeters}, value = "${this.value}", time = "payload.t", wait = ${WAIT_MS}ms`,
      arrival: `${ofMeters}, each = "{'v': ${this.value}}"`,
      second: `${common}, from = "out/arrival/+", qos = 2, value = "payload.sum"`,
      slow: `from = "in/+", throttle = 7s, qos = 1, max_values = ${100 + this.revision}`,
    };
    // Every other revision renames the rules.
    const suffix = this.revision >> 1;
    this.plant.write(
      this.rules.map((name) => `rules.${name}${suffix} { ${keys[name]}, to = "out/${name}/{1}" }`).join('\n'),
    );
  }

  private send(): void {
    const { random, plant } = this;
    const meter = random.below(METERS);
    const number = this.readings.filter((one) => one.meter === meter).length;
    if (number === MAX_READINGS) return;
    const nowMs = plant.clock.now();
    this.timesMs[meter] = Math.min(nowMs, this.timesMs[meter] + random.pick([0, 1, 2000, 5000, 10_000, 40_000]));
    const timeMs = this.timesMs[meter] - random.pick([0, 0, 0, 0, 3000, 15_000]);
    // Two readings without a time could close a window of the present, and so could one that is repeated.
    const isUntimed = random.below(8) === 0 && !this.readings.some((one) => one.meter === meter && one.isUntimed);
    const qos = isUntimed ? 2 : random.pick<Qos>([0, 1, 1, 2, 2]);
    const payload = JSON.stringify({ v: BASE ** number, t: isUntimed ? 8 : timeMs });
    const message: Outgoing = { topic: `in/${meter}`, payload, qos, retain: false };
    this.readings.push({
      meter,
      number,
      timeMs,
      isUntimed,
      sentMs: nowMs - 1,
      fromMs: plant.clock.mono(),
      untilMs: Infinity,
      message,
      sends: 1,
    });
    this.meters[meter].publish([message]);
  }

  private noteArrivals(): void {
    for (const reading of this.readings)
      if (reading.message.qos === 0 || reading.message.answer !== undefined)
        reading.untilMs = Math.min(reading.untilMs, this.plant.clock.mono() + (reading.message.qos === 0 ? 1000 : 0));
  }

  /** Often stops in the middle of a commit, or just after the end of a window. */
  private async pass(): Promise<void> {
    const { plant, random } = this;
    const ms = random.pick([0, 0, 0, 300, 3000, WINDOW_MS - (plant.clock.now() % WINDOW_MS)]);
    // In whole milliseconds, as a real clock.
    if (ms >= 10) await plant.run(ms - (ms % 10));
    for (const _ of upTo(random.below(30))) {
      plant.clock.advance(1);
      await turn();
    }
  }

  private connectDesk(): Promise<unknown> {
    return this.plant.rejoin(this.desk, 'desk', 'out/#');
  }

  private async connect(): Promise<void> {
    for (const [meter, device] of this.meters.entries())
      if (!device.connected) await this.plant.rejoin(device, `meter${meter}`);
    if (!this.isDeskAway && !this.desk.connected) await this.connectDesk();
    // A device keeps its session only if it has had its CONNACK.
    while (this.meters.some(({ ready }) => !ready)) await this.plant.run(100);
  }

  private hangUp(): void {
    for (const device of [...this.meters, this.desk]) this.plant.hangUp(device);
    for (const reading of this.readings) if (reading.message.answer === undefined) reading.sends++;
  }

  /** The disk finishes the write that is under way. */
  private async kill(): Promise<void> {
    this.hangUp();
    this.plant.clock.advance(this.commitMs);
    for (const _ of upTo(3)) await turn();
    await this.plant.crash();
    await this.startAfter([0, 2000]);
  }

  private async cutPower(): Promise<void> {
    this.hangUp();
    await this.plant.crash();
    await this.startAfter([5000, 60_000]);
  }

  private async restart(): Promise<void> {
    this.hangUp();
    await this.plant.stop(5000);
    this.change();
    await this.startAfter([0, 30_000]);
  }

  private async startAfter(downsMs: readonly number[]): Promise<void> {
    this.plant.clock.advance(this.random.pick(downsMs));
    await this.plant.start();
    await this.connect();
  }

  private change(): void {
    this.revision++;
    if (this.isRough && this.random.below(2) === 0) this.value = `payload.v + 0 * ${this.revision}`;
    this.write();
  }

  private async reload(): Promise<void> {
    this.change();
    await this.plant.reload();
  }

  private async setClock(): Promise<void> {
    const { clock } = this.plant;
    const stepMs = this.random.pick([4000, 25_000, 600_000, -1000, -4000, -25_000]);
    // Beyond a minute, the time of a reading that is under way would count as ahead.
    if (this.backMs - stepMs >= (this.isRough ? 55_000 : WINDOW_MS) && stepMs < 0) return;
    this.backMs += Math.max(0, -stepMs);
    clock.setWall(clock.now() + stepMs);
    for (const reading of this.readings) reading.sentMs += Math.min(0, stepMs);
  }

  private async failDisk(): Promise<void> {
    const { plant } = this;
    plant.disk.set('failing');
    for (const _ of upTo(3)) {
      this.send();
      await this.pass();
    }
    plant.disk.set('ok');
    await plant.run(6000);
  }
}

export async function play(seed: number): Promise<Observed & { readonly steps: readonly string[] }> {
  const story = new Story(seed);
  try {
    await story.play();
  } finally {
    await story.plant.crash();
    story.plant.disk.close();
  }
  const { readings, desk, resultQos, isRough, rules, steps } = story;
  return { readings, results: desk.received, resultQos, mayRepeatStart: isRough, rules, steps };
}
