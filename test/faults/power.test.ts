// Power cuts at a loop device: what it has not been sent is lost, as the page cache is on a real box.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, connectAsync } from 'mqtt';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { canMount, TestDisk } from '../harness/mounts.ts';
import { freePort } from '../harness/port.ts';
import { poll } from '../harness/wait.ts';

const program = await gatewayProgram();
afterAll(() => program.remove());

const NOTHING_LOST = { session: 0, uplink: 0, window: 0, table: 0 };

/** Every reading goes to an absent session, an absent uplink, a window and a table. */
async function site(env: NodeJS.ProcessEnv = {}) {
  const outer = new TestDisk(512);
  mkdirSync(join(outer.folder, 'home'));
  const disk = new TestDisk(128, join(outer.folder, 'home'));
  const confFor = (hubPort: number): string => `listeners.tcp.bind = "127.0.0.1:0"
    persistence.path = "${disk.folder}/t.db", mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${hubPort}", forwards = [{ local_topic = in, qos = 1 }] }
    tables.t.path = "${disk.folder}/rows.db", rules.row { from = [in, filler], to_table = t }
    rules.sum { from = in, window = 2s, value = payload, to = sums }`;
  const gateway = new KillGateway(program, confFor(await freePort()), { env });
  onTestFinished(async () => {
    await gateway.remove();
    disk.remove();
    outer.remove();
  });
  const asReader = () => {
    const session = { clientId: 'reader', clean: false, reconnectPeriod: 0 };
    return connect(`mqtt://127.0.0.1:${gateway.port}`, session).on('error', () => {});
  };
  await gateway.start();
  const reader = asReader();
  await reader.subscribeAsync(['in', 'sums'], { qos: 1 });
  await reader.endAsync();
  const acknowledged: number[] = [];
  let sent = 0;

  const connectDevice = async () => {
    const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { protocolVersion: 5, reconnectPeriod: 0 });
    onTestFinished(() => void device.end(true));
    return device.on('error', () => {});
  };
  return {
    disk,
    gateway,
    acknowledged,
    /** Fills both logs once, so that later commits overwrite them, and a failed write spares the file system. */
    async wrapLogs(): Promise<void> {
      const device = await connectDevice();
      for (let i = 0; i < 40; i++) await device.publishAsync('filler', 'x'.repeat(200_000), { qos: 2 });
      await pause(2000);
      execFileSync('sync', ['-f', disk.folder]);
    },
    /** Sends 100 readings a second, until `during` has ended and the power is cut. */
    async runUntilCut(during: () => Promise<unknown>): Promise<void> {
      const device = await connectDevice();
      const send = (number: number): unknown =>
        device.publish('in', `${number}`, { qos: 1 }, (error) => !error && acknowledged.push(number));
      const timer = setInterval(() => send(sent++), 10);
      await during().finally(() => clearInterval(timer));
      await gateway.kill();
      disk.cutPower();
    },
    /** Starts the gateway with all receivers present, and counts the acknowledged readings that each of them lacks. */
    async losses(patienceMs = 30_000): Promise<typeof NOTHING_LOST> {
      const hub = await testGateway();
      onTestFinished(() => hub.stop());
      const [atHub, inSession, sums] = [new Set<number>(), new Set<number>(), new Map<string, number>()];
      const centre = await connectAsync(`mqtt://127.0.0.1:${hub.port}`, { reconnectPeriod: 0 });
      onTestFinished(() => void centre.end(true));
      await centre.on('message', (_, payload) => atHub.add(Number(payload))).subscribeAsync('in', { qos: 1 });
      gateway.conf = confFor(hub.port);
      await gateway.start();
      const back = asReader();
      onTestFinished(() => void back.end(true));
      back.on('message', (topic, payload) =>
        topic === 'in' ? inSession.add(Number(payload)) : sums.set(`${payload}`, JSON.parse(`${payload}`).count),
      );
      const lackedBy = (got: Set<number>): number => acknowledged.filter((number) => !got.has(number)).length;
      const count = (): typeof NOTHING_LOST => {
        const sql = "SELECT payload FROM t WHERE topic = 'in'";
        const rows = spawnSync('sqlite3', ['-readonly', `${disk.folder}/rows.db`, sql], { encoding: 'utf8' }).stdout;
        return {
          session: lackedBy(inSession),
          uplink: lackedBy(atHub),
          window: Math.max(0, acknowledged.length - [...sums.values()].reduce((sum, one) => sum + one, 0)),
          table: lackedBy(new Set(rows.split('\n').slice(0, -1).map(Number))),
        };
      };
      await poll(() => Object.values(count()).every((lacked) => lacked === 0), { patienceMs, everyMs: 500 });
      return count();
    },
  };
}

describe.skipIf(!canMount())('power cuts (need root and loop devices)', () => {
  it('lose no acknowledged reading of a session, an uplink, a window or a table', async () => {
    const { gateway, acknowledged, runUntilCut, losses } = await site();
    for (const more of [30, 250, 70, 130]) {
      await gateway.start();
      const wanted = acknowledged.length + more;
      await runUntilCut(() => poll(() => acknowledged.length >= wanted));
    }
    expect(await losses()).toEqual(NOTHING_LOST);
  });

  it('lose some of each if fdatasync does nothing', async () => {
    const library = join(tempFolder(), 'lazy.so');
    execFileSync('gcc', ['-shared', '-o', library, '-xc', '-'], { input: 'int fdatasync(int fd) { return 0; }' });
    const { acknowledged, runUntilCut, losses } = await site({ LD_PRELOAD: library });
    await runUntilCut(() => poll(() => acknowledged.length >= 150));
    expect(Object.entries(await losses(5000)).filter(([, lacked]) => lacked === 0)).toEqual([]);
  });

  it('lose nothing that was acknowledged after a failed flush and a restart', async () => {
    const { disk, gateway, acknowledged, wrapLogs, runUntilCut, losses } = await site();
    await wrapLogs();
    const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
    onTestFinished(() => void device.end(true));
    disk.breakDevice(true);
    device.on('error', () => {}).publish('filler', 'x'.repeat(20_000), { qos: 1 });
    await poll(() => gateway.log.includes('STO-FAILED'));
    await gateway.kill();
    // The kernel fails to write what was left, and from then on takes it for written.
    spawnSync('sync', ['--data', `${disk.folder}/t.db-wal`, `${disk.folder}/rows.db-wal`]);
    disk.breakDevice(false);
    await gateway.start();
    await runUntilCut(() => poll(() => acknowledged.length >= 100));
    expect([acknowledged.length >= 100, await losses()]).toEqual([true, NOTHING_LOST]);
  });

  it('lose nothing that was acknowledged after the device had failed a flush', async () => {
    const { disk, gateway, acknowledged, wrapLogs, runUntilCut, losses } = await site();
    await wrapLogs();
    await runUntilCut(async () => {
      await poll(() => acknowledged.length >= 50);
      // Nothing is then left for the file system's journal, whose failure would end all writing.
      execFileSync('sync', ['-f', disk.folder]);
      disk.breakDevice(true);
      await poll(() => gateway.log.includes('STO-FAILED'));
      await pause(500);
      disk.breakDevice(false);
      const wanted = acknowledged.length + 200;
      expect(await poll(() => acknowledged.length >= wanted), gateway.log).toBe(true);
    });
    expect(await losses()).toEqual(NOTHING_LOST);
  });
});
