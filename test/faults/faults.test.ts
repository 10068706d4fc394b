// A whole gateway under load whose system calls fail, stall or complete partially. It recovers automatically, and
// nothing acknowledged is lost, even if the power is cut during the fault. FAULT_ROUNDS=20 makes it the long run.
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openDatabase } from '../../src/core/store/sqlite/driver.ts';
import { gatewayProgram, KillGateway, losingDisk, type Program, type Surroundings } from '../harness/kill-gateway.ts';
import { canShim, type Plan, Shim } from './shim.ts';
import { Traffic } from './traffic.ts';

const ROUNDS = Number(process.env.FAULT_ROUNDS ?? 1);
const CONF = `
listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "{dir}/data/t.db", sync = ack }
record { topics = ["load/2"], path = "{dir}/archive" }
mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }
log { level = debug, to = [console, file], dir = "{dir}", file = "t.log" }`;
const STORE = '*/t.db*';

/** Name, calls that must have been hit, plan. */
const PLANS: [string, number, Plan][] = [
  ['short reads and writes of sockets', 2000, { calls: ['read', 'write'], on: 'tcp', mostBytes: 23 }],
  ['sockets that are not ready', 50, { calls: ['read', 'write'], on: 'tcp', every: 2, error: 'EAGAIN' }],
  ['slow sockets', 20, { calls: ['read', 'write'], on: 'tcp', every: 3, delayMs: 10 }],
  ['sockets that break', 8, { calls: ['read', 'write'], on: 'tcp', every: 13, error: 'ETIMEDOUT' }],
  ['accepts that fail', 2, { calls: ['accept'], on: 'tcp', every: 2, error: 'ENFILE' }],
  ['short writes of the store', 300, { calls: ['read', 'write'], on: STORE, mostBytes: 3000 }],
  ['a slow disk', 3, { calls: ['sync'], on: STORE, delayMs: 100 }],
  ['fsync that fails', 2, { calls: ['sync'], on: STORE, error: 'EIO' }],
  ['writes that fail within a commit', 1, { calls: ['write'], on: STORE, every: 37, error: 'EIO' }],
  ['a disk that turns read-only', 2, { calls: ['write', 'sync'], on: STORE, error: 'EROFS' }],
  ['a log that cannot be written', 1, { calls: ['write'], on: '*/t.log', error: 'ENOSPC' }],
];

describe.skipIf(!canShim())('injected faults (needs gcc)', { timeout: 180_000 * ROUNDS }, () => {
  let shim: Shim;
  let program: Program;
  let surroundings: Surroundings;
  beforeAll(async () => {
    shim = new Shim();
    shim.build();
    program = await gatewayProgram();
    const disk = losingDisk();
    if (typeof disk === 'string') throw new Error(disk);
    const env = { ...disk.env, ...shim.env, LD_PRELOAD: `${shim.env.LD_PRELOAD} ${disk.env?.LD_PRELOAD}` };
    surroundings = { ...disk, env, nodeArgs: ['--require', path.join(import.meta.dirname, 'threads.cjs')] };
  });
  afterAll(() => {
    shim?.remove();
    program?.remove();
  });

  async function loaded(largeBytes?: number): Promise<{ gateway: KillGateway; traffic: Traffic }> {
    const gateway = new KillGateway(program, CONF, surroundings);
    const traffic = new Traffic(gateway, largeBytes);
    onTestFinished(async ({ task }) => {
      shim.end();
      traffic.cut();
      await gateway.remove();
      if (ROUNDS > 1) console.log(`${task.name}: ${traffic.acknowledgedCount} acknowledged`);
    });
    await gateway.start();
    await traffic.begin();
    return { gateway, traffic };
  }

  it.each(PLANS)('survives %s', async (_name, count, plan) => {
    const { gateway, traffic } = await loaded();
    for (let half = 0; half < 2 * ROUNDS; half++) {
      shim.begin(plan);
      // New connections cause accepts and log lines.
      if (plan.on !== STORE) traffic.cut();
      await traffic.until(() => shim.faultCount >= count);
      expect(gateway.running, gateway.log).toBe(true);
      if (half % 2 === 1) await gateway.kill();
      shim.end();
      if (half % 2 === 1) await gateway.start();
      await traffic.progress();
    }
    await traffic.check();
  });

  it('loses nothing of devices that report slowly when the power is cut, before or after their commit', async () => {
    const { gateway, traffic } = await loaded();
    for (let round = 0; round < 2 * ROUNDS; round++) {
      await traffic.slowDown();
      const { acknowledgedCount } = traffic;
      if (round % 2 === 1) await traffic.until(() => traffic.acknowledgedCount > acknowledgedCount);
      await gateway.kill();
      await gateway.start();
    }
    await traffic.check();
  });

  it('loses nothing when large allocations fail, whether the process ends or not', async () => {
    const { gateway, traffic } = await loaded(1_100_000);
    for (let round = 0; round < 2 * ROUNDS; round++) {
      shim.begin({ calls: ['alloc'], error: 'ENOMEM' });
      await traffic.until(() => shim.faultCount >= 12 || !gateway.running);
      shim.end();
      const goal = traffic.acknowledgedCount + 20;
      await traffic.until(() => traffic.acknowledgedCount >= goal || !gateway.running);
      await gateway.start();
    }
    await traffic.check();
  });

  it('keeps acknowledging while the disk of the recording is full, and records everything afterwards', async () => {
    const { gateway, traffic } = await loaded();
    shim.begin({ calls: ['write'], on: '*/archive*', error: 'ENOSPC' });
    await traffic.until(() => gateway.log.includes('ARC-FAILED'));
    await traffic.progress();
    shim.end();
    await traffic.until(() => gateway.log.includes('ARC-RECOVERED'));
    await traffic.check();
    expect(await gateway.stop()).toBe(0);
    const db = openDatabase(path.join(gateway.folder, 'archive'));
    const row = db.prepare('SELECT count(*), count(DISTINCT payload) FROM message', true).get([]);
    db.close();
    expect(row?.map(Number)).toEqual([traffic.qos2Count, traffic.qos2Count]);
  });

  it('replaces the threads of store and recording when they die', async () => {
    const { gateway, traffic } = await loaded();
    gateway.signal('SIGUSR2');
    await traffic.until(() => gateway.log.includes('ARC-RECOVERED'));
    await traffic.progress();
    await gateway.kill();
    await gateway.start();
    await traffic.check();
  });

  it('serves its clients while no file descriptor is free, and new ones afterwards', async () => {
    const { gateway, traffic } = await loaded();
    const limit = (count: number) => execFileSync('prlimit', [`--pid=${gateway.pid}`, `--nofile=${count}:`]);
    limit(readdirSync(`/proc/${gateway.pid}/fd`).length + 5);
    // These connections are expected to be reset.
    const crowd = Array.from({ length: 50 }, () =>
      connect(gateway.port, '127.0.0.1')
        .on('error', () => {})
        .resume(),
    );
    await traffic.until(() => crowd.some((socket) => socket.closed));
    await traffic.progress();
    for (const socket of crowd) socket.destroy();
    limit(1024);
    traffic.cut();
    await traffic.check();
  });

  it('does not mistake a read error at the start for a damaged store', async () => {
    const { gateway, traffic } = await loaded();
    for (const every of ROUNDS > 1 ? Array.from({ length: 8 * ROUNDS }, (_, i) => i + 1) : [1, 5, 12]) {
      await gateway.stop();
      shim.begin({ calls: ['read'], on: STORE, every, once: true, error: 'EIO' });
      await gateway.start().catch((error: Error) => expect(error.message).toContain('the store cannot be opened'));
      shim.end();
      expect(gateway.log, `read ${every}`).not.toContain('STO-DAMAGED');
    }
    await gateway.start();
    await traffic.check();
  });
});
