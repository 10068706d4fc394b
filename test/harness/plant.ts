// A whole gateway on the fake clock, with clients in memory and a store that can fill, fail and outlast a crash.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import type { Qos, Will } from '../../src/core/mqtt/packet.ts';
import { CONNECT, SUBSCRIBE } from '../../src/core/mqtt/packet-type.ts';
import { memoryPair } from '../../src/core/transport/memory.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { createGateway, type Gateway } from '../../src/gateway/gateway.ts';
import { Disk } from '../search/model/disk.ts';
import { Device, type Outgoing } from '../search/model/flows/device.ts';
import { FakeClock } from './clock.ts';
import { tempFolder } from './folders.ts';

const NO_LOGIN = { username: null, password: null, will: null, keepAlive: 0, properties: null };

export const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);

export class Plant {
  readonly disk = new Disk();
  declare gateway: Gateway;
  readonly clock = new FakeClock();
  readonly folder = tempFolder();
  readonly logged: string[] = [];
  private readonly hangUps = new Map<Device, () => void>();

  static async with(rules: string): Promise<Plant> {
    const plant = new Plant();
    plant.disk.fillsDisk = true;
    plant.write(rules);
    await plant.start();
    onTestFinished(() => plant.crash().then(() => plant.disk.close()));
    return plant;
  }

  write(rules: string): void {
    const head = `listeners.tcp.bind = "127.0.0.1:0"\npersistence.path = "${this.folder}/t.db"`;
    writeFileSync(join(this.folder, 't.conf'), `${head}\n${rules.replaceAll('{dir}', this.folder)}`);
  }

  async start(): Promise<void> {
    const load = () => loadConfig({ file: join(this.folder, 't.conf'), env: {}, cwd: this.folder });
    this.gateway = createGateway(load(), {
      log: (_, id) => void this.logged.push(id),
      clock: this.clock,
      load,
      relog: () => {},
    });
    await this.disk.mount(() => this.gateway.start());
  }

  crash(): Promise<void> {
    this.disk.cut();
    for (const hangUp of this.hangUps.values()) hangUp();
    return this.stop(0);
  }

  async stop(deadlineMs: number): Promise<void> {
    let isOver = false;
    const stopped = this.gateway.stop(deadlineMs).finally(() => (isOver = true));
    while (!isOver) await this.run(100);
    await stopped;
  }

  /** A client with a filter has a stored session. */
  async join(clientId: string, topicFilter?: string, bridge = false, will: Will | null = null): Promise<Device> {
    const device = new Device(bridge ? 4 : 5, 'server');
    this.plug(device);
    const session =
      topicFilter === undefined
        ? {}
        : { cleanStart: false, properties: bridge ? null : { sessionExpiryInterval: 86_400 } };
    device.send({
      type: CONNECT,
      ...NO_LOGIN,
      version: device.version,
      clientId,
      bridge,
      will,
      cleanStart: true,
      ...session,
    });
    if (topicFilter !== undefined) this.subscribe(device, topicFilter, 1);
    await this.run(100);
    return device;
  }

  /** Connects a device of MQTT 5 to its stored session, which may subscribe at QoS 2. */
  async rejoin(device: Device, clientId: string, topicFilter?: string): Promise<void> {
    this.plug(device);
    const properties = { sessionExpiryInterval: 0xffff_ffff };
    device.send({ type: CONNECT, ...NO_LOGIN, version: 5, clientId, bridge: false, cleanStart: false, properties });
    if (topicFilter !== undefined) this.subscribe(device, topicFilter, 2);
    await this.run(100);
  }

  private plug(device: Device): void {
    const [near, far] = memoryPair();
    let isOpen = true;
    near.onData((bytes) => isOpen && device.take(bytes));
    device.attach((bytes) => near.write(bytes, () => {}));
    this.hangUps.set(device, () => {
      isOpen = false;
      near.destroy();
    });
    this.gateway.accept(far, 'tcp');
  }

  subscribe(device: Device, topicFilter: string, qos: Qos): void {
    const subscription = { topicFilter, qos, noLocal: false, retainAsPublished: false, retainHandling: 2 } as const;
    device.send({ type: SUBSCRIBE, packetId: 60_000, subscriptions: [subscription], properties: null });
  }

  /** Breaks the line at once. */
  hangUp(device: Device): void {
    this.hangUps.get(device)?.();
    device.detach();
  }

  /** Applies the file of the last write(). Throws if that is refused. */
  async reload(): Promise<void> {
    let isOver = false;
    const reloaded = this.gateway.reload({ allowLockout: true }).finally(() => (isOver = true));
    while (!isOver) await this.run(10);
    const outcome = await reloaded;
    if (!outcome.ok) throw new Error(JSON.stringify(outcome));
  }

  async leave(device: Device): Promise<void> {
    this.hangUps.get(device)?.();
    await this.run(100);
  }

  async publish(
    device: Device,
    topic: string,
    payload: unknown,
    qos: Qos = 1,
    retain = false,
  ): Promise<number | undefined> {
    const message: Outgoing = { topic, payload: JSON.stringify(payload), qos, retain };
    device.publish([message]);
    await this.run(500);
    return message.answer;
  }

  async run(ms: number): Promise<void> {
    for (const part of [0, ...upTo(10).map(() => ms / 10)]) {
      this.clock.advance(part);
      for (let idle = 0; idle < 3; idle = process.getActiveResourcesInfo().includes('Immediate') ? 0 : idle + 1)
        await turn();
    }
  }

  silent(): string[] {
    return [...(this.gateway.rules.silent('quiet') ?? [])].map(({ topic }) => topic);
  }
}
