// Plays machines that publish changes against rules with `every` and `for`, while the gateway is killed, loses power,
// reloads and has its clock set. All times are those of the monotonic clock, which also runs while the gateway is down.
import { Plant, upTo } from '../../harness/plant.ts';
import { Random } from '../../harness/random.ts';
import { Device, type Outgoing } from '../model/flows/device.ts';
import { EVERY_MS, FOR_MS, type HeldStory, HOLD_MS, HOT } from './held-judge.ts';

const MACHINES = 2;
const STEPS = 40;

class Story {
  readonly plant = new Plant();
  readonly seen: HeldStory = { changes: [], results: [], uptimes: [], clockSteps: [], powerCutsMs: [] };
  private readonly random: Random;
  private readonly machines = upTo(MACHINES).map(() => new Device(5, 'server'));
  private readonly desk = new Device(5, 'server');
  private readonly messages: Outgoing[] = [];
  private revision = 0;

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  async play(): Promise<void> {
    const { plant, random } = this;
    const commitMs = random.pick([0, 10, 400]);
    plant.clock.bootId = 'boot0';
    this.write();
    await this.start();
    // It is never cleared, so that each tick shows.
    this.send(0, 'beat', 1);
    await this.pass(1000);
    this.seen.uptimes[0].fromMs = plant.clock.mono();
    if (commitMs > 0) plant.disk.inTurn = (_, step) => plant.clock.after(commitMs, step);
    for (const _ of upTo(STEPS)) {
      for (const _change of upTo(random.below(3))) this.change();
      await this.pass(random.pick([0, 10, 500, 3000, 6000, 11_000]));
      if (random.below(3) === 0)
        await random.pick([this.kill, this.cutPower, this.restart, this.reload, this.setClock]).call(this);
    }
    await this.pass(2 * FOR_MS);
    this.endUptime();
    await this.pass(2000);
  }

  private write(): void {
    const every = `from = "line/+/+", every = ${EVERY_MS}ms, qos = 0`;
    const keys = {
      lasting: `${every}, hold = 0`,
      brief: `${every}, hold = ${HOLD_MS}ms`,
      hot: `from = "line/+/temp", where = "payload >= ${HOT}", for = ${FOR_MS}ms, qos = 2, set { active = active, n = payload }`,
    };
    // Every other revision renames the rules.
    const { revision } = this;
    const rules = Object.entries(keys).map(
      ([name, own]) =>
        `rules.${name}${revision >> 1} { ${own}, max_values = ${100 + revision}, to = "out/${name}/{1}" }`,
    );
    this.plant.write(rules.join('\n'));
  }

  private change(): void {
    const n = this.messages.length;
    const value = this.random.pick([n, n, HOT + n, HOT + n, HOT + n, `broken${n}`, null]);
    this.send(this.random.below(MACHINES), this.random.pick(['temp', 'temp', 'state']), value);
  }

  private send(machine: number, field: string, value: number | string | null): void {
    const qos = this.random.pick([1, 2] as const);
    const message = { topic: `line/${machine}/${field}`, payload: JSON.stringify(value), qos, retain: false };
    this.messages.push(message);
    const sentMs = this.plant.clock.mono();
    this.seen.changes.push({ machine, field, value, qos, sentMs, ackedMs: Infinity, isRepeated: false });
    this.machines[machine].publish([message]);
  }

  private async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 500) {
      await this.plant.run(Math.min(left, 500));
      this.look();
    }
  }

  private look(): void {
    const atMs = this.plant.clock.mono();
    for (const [i, change] of this.seen.changes.entries()) {
      if ((this.messages[i].answer ?? 0x80) < 0x80) change.ackedMs = Math.min(change.ackedMs, atMs);
      change.isRepeated = this.messages[i].repeated === true;
    }
    for (const { topic, payload } of this.desk.received.splice(0))
      this.seen.results.push({ topic, fields: JSON.parse(payload), atMs });
  }

  private async start(): Promise<void> {
    const { plant, machines, desk } = this;
    await plant.start();
    await plant.rejoin(desk, 'desk', 'out/#');
    for (const [i, machine] of machines.entries()) await plant.rejoin(machine, `machine${i}`);
    while ([desk, ...machines].some(({ ready }) => !ready)) await this.pass(100);
    this.look();
    this.seen.uptimes.push({ fromMs: plant.clock.mono(), untilMs: Infinity });
  }

  private endUptime(): void {
    for (const uptime of this.seen.uptimes.slice(-1)) uptime.untilMs = this.plant.clock.mono();
  }

  private hangUp(): void {
    this.look();
    this.endUptime();
    for (const device of [...this.machines, this.desk]) this.plant.hangUp(device);
  }

  private async kill(): Promise<void> {
    this.hangUp();
    await this.plant.crash();
    this.plant.clock.advance(this.random.pick([0, 2000]));
    await this.start();
  }

  private async cutPower(): Promise<void> {
    const { clock } = this.plant;
    this.hangUp();
    await this.plant.crash();
    this.seen.powerCutsMs.push(clock.mono());
    clock.advance(this.random.pick([5000, 60_000]));
    clock.bootId = `boot${this.seen.powerCutsMs.length}`;
    clock.bootedMs = -clock.mono();
    await this.start();
  }

  private async restart(): Promise<void> {
    this.hangUp();
    await this.plant.stop(5000);
    this.revision++;
    this.write();
    await this.start();
  }

  private async reload(): Promise<void> {
    this.revision++;
    this.write();
    // The clock runs on while the file is read.
    const looking = this.plant.clock.every(100, () => this.look());
    await this.plant.reload();
    looking.cancel();
    this.look();
  }

  private async setClock(): Promise<void> {
    const { clock } = this.plant;
    clock.setWall(clock.now() + this.random.pick([1500, 25_000, 3_600_000, -1000, -3000, -EVERY_MS, -3_600_000]));
    this.seen.clockSteps.push(clock.mono());
  }
}

export async function playHeld(seed: number): Promise<HeldStory> {
  const story = new Story(seed);
  try {
    await story.play();
  } finally {
    await story.plant.crash();
    story.plant.disk.close();
  }
  return story.seen;
}
