// The whole gateway as a subject: started from a configuration file, with connections in memory, the fake clock and the
// disk of disk.ts. Nothing in it depends on real time, so a script gives the same trace on every run.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import type { Log } from '../../../src/core/base/log/log.ts';
import { memoryPair } from '../../../src/core/transport/memory.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { Disk } from './disk.ts';
import type { Access, Listener, Settings } from './script.ts';
import { accessFiles, type Machine, type Subject, type WaitingCopy, type Wire, type WireEvents } from './subject.ts';
import type { DiskState } from './trace.ts';

const DAY_MS = 86_400_000;
/** More turns than this without a pause indicate an endless loop. */
const MOST_TURNS = 200_000;

function configuration({ limits, anyOwner }: Settings, access: Access, folder: string): string {
  const file = (name: string): string => join(folder, name);
  const bind = '127.0.0.1:0';
  const anonymous = { allow_anonymous: !access.noAnonymous };
  const outer = { bind, ...anonymous, acl_file: file('outer.acl'), password_file: file('outer.passwd') };
  return JSON.stringify({
    listeners: { tcp: { main: { bind }, side: { bind, acl_file: file('side.acl') }, outer } },
    mqtt: { sys_interval: 0, max_mqueue_len: 0, ...limits },
    // Short, so that all that it delays still happens before the player finds the broker quiet.
    persistence: { path: file('store.db'), ack_delay: '4ms' },
    auth: {
      ...anonymous,
      password_file: file('main.passwd'),
      acl_file: file('main.acl'),
      session_owner: anyOwner ? 'client_id' : 'user',
      limits: { per_user_and_address: 0 },
    },
  });
}

export class GatewaySubject implements Subject, Machine {
  readonly machine = this;
  readonly errors: string[] = [];
  onDrop: Machine['onDrop'] = () => {};
  private readonly settings: Settings;
  private readonly folder = tempFolder();
  private readonly disk = new Disk();
  private clock = new FakeClock();
  private gateway: Gateway | null = null;

  private constructor(settings: Settings) {
    this.settings = settings;
  }

  static async open(settings: Settings): Promise<Subject> {
    const subject = new GatewaySubject(settings);
    subject.write(settings.access ?? {});
    await subject.start(0);
    return subject;
  }

  get nowMs(): number {
    return this.clock.boot().uptimeMs;
  }

  async dial(listener: Listener, events: WireEvents): Promise<Wire> {
    const [near, far] = memoryPair();
    near.onData((bytes) => events.onData(Buffer.from(bytes)));
    near.onEnd(() => {
      events.onClose();
      near.end();
    });
    near.onClose(events.onClose);
    const write = far.write.bind(far);
    far.write = (bytes, done) => {
      events.onWritten(Buffer.from(bytes));
      write(bytes, done);
    };
    this.gateway?.accept(far, `tcp.${listener}`);
    return { write: (bytes) => near.write(bytes, () => {}), drop: () => near.destroy() };
  }

  async drain(): Promise<void> {
    for (let idle = 0, turns = 0; idle < 2; turns++) {
      if (turns > MOST_TURNS) throw new Error('the gateway never becomes idle');
      await turn();
      idle = process.getActiveResourcesInfo().includes('Immediate') ? 0 : idle + 1;
    }
  }

  tick(untilMs: number): void {
    this.clock.advanceToTimer(untilMs - this.nowMs);
  }

  setClock(days: number): void {
    this.clock.setWall(Math.max(0, this.clock.now() + days * DAY_MS));
  }

  setDisk(state: DiskState): void {
    this.disk.set(state);
  }

  async reload(access: Access): Promise<void> {
    this.write(access);
    await this.gateway?.reload();
  }

  async waiting(): Promise<WaitingCopy[]> {
    const { broker } = this.gateway as Gateway;
    const copies: WaitingCopy[] = [];
    for (const queue of [...(broker.sessionQueues?.() ?? []), ...broker.queues.all()])
      for await (const { label, message } of queue.browse())
        copies.push({
          receiver: label ?? queue.name.replace('client:', ''),
          payload: Buffer.from(message.payload).toString(),
        });
    return copies;
  }

  kill(): void {
    if (this.gateway !== null) this.gateway.metrics.drops.report = () => {};
    this.disk.cut();
  }

  async stop(): Promise<void> {
    const stopped = this.gateway?.stop(5000).finally(() => {
      this.gateway = null;
    });
    for (await this.drain(); this.gateway !== null; await this.drain()) this.clock.advance(1);
    await stopped;
  }

  async start(downMs: number): Promise<void> {
    const clock = new FakeClock(this.clock.now() + downMs);
    clock.bootId = 'one boot';
    clock.bootedMs = this.nowMs + downMs;
    this.clock = clock;
    const load = () => loadConfig({ file: join(this.folder, 'model.conf'), env: {}, cwd: this.folder });
    const log: Log = (level, id, fields) => {
      const expected = ['STO-FULL', 'STO-FAILED', 'STO-ROOM'].includes(id);
      if (level === 'error' && !expected) this.errors.push(`${id} ${JSON.stringify(fields)}`);
    };
    const gateway = createGateway(load(), { log, clock, load, relog: () => {} });
    this.gateway = gateway;
    const { drops } = gateway.metrics;
    const report = drops.report.bind(drops);
    drops.report = (reason, topic, source, receiver, count = 1) => {
      report(reason, topic, source, receiver, count);
      const queued = new Map([...gateway.broker.clients()].map((client) => [client.clientId, client.queued]));
      this.onDrop({ reason, topic, receiver, count, queued, atMs: this.nowMs });
    };
    await this.disk.mount(() => gateway.start());
  }

  async close(): Promise<void> {
    await this.stop();
    this.disk.close();
    rmSync(this.folder, { recursive: true });
  }

  private write(access: Access): void {
    const files = { ...accessFiles(access), 'model.conf': configuration(this.settings, access, this.folder) };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(this.folder, name), text, { mode: 0o600 });
  }
}
