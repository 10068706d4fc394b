// A whole gateway with one bridge to the remote of remote.ts, and a device, on the fake clock.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { LocalClient, LocalSubscription } from '../../../src/core/broker/broker.ts';
import type { Gateway } from '../../../src/gateway/gateway.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { type Build, loadBuild } from '../chains/build.ts';
import { Disk } from '../model/disk.ts';
import { type Make, ModelRemote, type Sent } from './remote.ts';

const STEP_MS = 25;

export interface BoxFile {
  /** Of the bridge. */
  readonly keys: string;
  readonly stores: boolean;
}

export class Box {
  readonly clock: FakeClock;
  readonly remote: ModelRemote;
  /** What a subscriber of all topics gets from the bridge. */
  readonly got: Sent[] = [];
  readonly log: { id: string; fields?: object }[] = [];
  declare gateway: Gateway;
  declare private subscription: LocalSubscription;
  declare private device: LocalClient;
  /** By topic: the payload that the same subscriber has got last, from any source. */
  private readonly last = new Map<string, string>();
  declare private file: BoxFile;
  private readonly folder = tempFolder();
  private readonly disk = new Disk();
  private readonly build: Build;

  private constructor(clock: FakeClock, remote: ModelRemote, build: Build) {
    this.clock = clock;
    this.remote = remote;
    this.build = build;
  }

  /** Plays a story, which begins with start(). */
  static async play<T>(make: Make, file: BoxFile, story: (box: Box) => Promise<T>, tree?: string): Promise<T> {
    const clock = new FakeClock();
    const remote = new ModelRemote(clock, make);
    await remote.start();
    return new Box(clock, remote, await loadBuild(tree)).live(file, story).finally(() => remote.stop());
  }

  /** The same for a second box at this remote. */
  twin<T>(file: BoxFile, story: (box: Box) => Promise<T>): Promise<T> {
    return new Box(this.clock, this.remote, this.build).live(file, story);
  }

  private write(file: BoxFile): void {
    const bridge = `server = "mqtt-tcp://127.0.0.1:${this.remote.port}"\n${file.keys}`;
    const store = file.stores ? 'persistence.path = t.db' : '';
    this.file = file;
    writeFileSync(
      join(this.folder, 'c.conf'),
      `listeners.tcp.bind = "127.0.0.1:0"\n${store}\nbridges.mqtt.up {\n${bridge}\n}`,
    );
  }

  private async live<T>(file: BoxFile, story: (box: Box) => Promise<T>): Promise<T> {
    this.write(file);
    try {
      return await story(this);
    } finally {
      await this.stop(0);
      this.disk.close();
      rmSync(this.folder, { recursive: true });
    }
  }

  async start(): Promise<void> {
    const load = () => this.build.loadConfig({ file: join(this.folder, 'c.conf'), env: {}, cwd: this.folder });
    const log = (_: string, id: string, fields?: object) => void this.log.push({ id, fields });
    const gateway = this.build.createGateway(load(), { log, clock: this.clock, load, relog: () => {} });
    this.gateway = gateway;
    await this.disk.mount(() => gateway.start());
    this.device = gateway.broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
    const receive: Parameters<LocalClient['subscribe']>[0]['receiver']['receive'] = (one) => {
      const unit = one.properties?.userProperties?.find(([name]) => name === 'unit')?.[1];
      this.last.set(one.topic, text(one.payload()));
      if (one.origin.kind === 'bridge')
        this.got.push({ topic: one.topic, payload: text(one.payload()), qos: one.qos, unit });
    };
    this.subscription = { topicFilter: '#', qos: 2, retainHandling: 2, receiver: { receive } };
    this.device.subscribe(this.subscription);
  }

  /** Ends the subscription of the device, until the next start. */
  unsubscribe(): void {
    this.device.unsubscribe(this.subscription);
  }

  stop(deadlineMs = 5000): Promise<void> {
    return this.runUntilEnd(this.gateway.stop(deadlineMs));
  }

  private async runUntilEnd(work: Promise<unknown>): Promise<void> {
    let isOver = false;
    const ended = work.finally(() => (isOver = true));
    while (!isOver) await this.run(STEP_MS);
    await ended;
  }

  /** @param keys those of the bridge from now on */
  async restart(keys = this.file.keys): Promise<void> {
    await this.stop();
    this.write({ ...this.file, keys });
    await this.start();
  }

  /** The store gets no further write from this run. */
  cutPower(): void {
    this.disk.cut();
  }

  /** Changes the keys of the bridge while the gateway runs. */
  async reload(keys: string): Promise<void> {
    this.write({ ...this.file, keys });
    await this.runUntilEnd(this.gateway.reload());
  }

  /** Makes the store one of a release that kept no notes on its remote. */
  forgetNotes(): void {
    const { tables } = this.gateway.broker;
    for (const name of [...tables.all.keys()]) if (name.endsWith(':mqtt:up')) tables.clear(name);
  }

  publish({ topic, payload, qos, retain = false, unit }: Sent): void {
    const bytes = Buffer.from(payload);
    const properties = unit === undefined ? null : { userProperties: [['unit', unit] as [string, string]] };
    const { kind } = this.device.publish(topic, bytes, 0, bytes.length, qos, retain, properties);
    if (kind !== 'accepted') throw new Error(`the gateway has not accepted ${topic}: ${kind}`);
  }

  async run(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= STEP_MS) {
      await this.clock.advanceAsync(Math.min(STEP_MS, left));
      for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
    }
  }

  /** Returns whether it came true in that time. */
  async until(isTrue: () => boolean, mostMs: number): Promise<boolean> {
    for (let ms = 0; ms < mostMs && !isTrue(); ms += 100) await this.run(100);
    return isTrue();
  }

  get status(): ReturnType<Gateway['bridges']['list']>[number] {
    return this.gateway.bridges.list().filter(({ type }) => type === 'mqtt')[0];
  }

  get isIdle(): boolean {
    const { state, remote } = this.status;
    return state === 'connected' && remote?.queued === 0;
  }

  /** What a subscriber has got last on these topics, as "topic payload". An empty message leaves its topic out. */
  lastOn(topics: readonly string[]): string[] {
    return topics.flatMap((topic) => (this.last.get(topic) ? `${topic} ${this.last.get(topic)}` : [])).sort();
  }

  /** The retained values here and at the remote, as "topic payload". */
  get values(): { box: string[]; centre: string[] } {
    const box = [...this.gateway.broker.retained('#')].map(({ topic, payload }) => `${topic} ${text(payload)}`);
    const centre = [...this.remote.retained.values()].map(({ topic, payload }) => `${topic} ${payload}`);
    return { box: box.sort(), centre: centre.sort() };
  }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
