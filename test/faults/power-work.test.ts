// Power cuts at a loop device while a device that awaits each PUBACK feeds a worker. If the worker and the subscriber
// are quick, nothing is written, so the PUBACK must wait for both of them.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, connectAsync, type MqttClient } from 'mqtt';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { canMount, TestDisk } from '../harness/mounts.ts';
import { poll, until } from '../harness/wait.ts';

const program = await gatewayProgram();
afterAll(() => program.remove());

/** What happens shortly before the power is cut. */
const TURNS = [
  'nothing',
  'the worker slows down',
  'the worker hangs',
  'the subscriber hangs',
  'the subscriber leaves',
] as const;
type Turn = (typeof TURNS)[number];

/** Cuts the power once after each turn, and returns the acknowledged readings that never got a result. */
async function lostAfter(turns: readonly Turn[], env: NodeJS.ProcessEnv, patienceMs: number): Promise<number[]> {
  const disk = new TestDisk(64);
  const conf = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "${disk.folder}/t.db"
    bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w", work = [{ local_topic = in, result_topic = out }] }`;
  const gateway = new KillGateway(program, conf, { env });
  onTestFinished(() => gateway.remove().then(() => disk.remove()));
  const acknowledged: number[] = [];
  const results = new Set<number>();
  let sent = 0;

  const start = async () => {
    await gateway.start();
    const url = `mqtt://127.0.0.1:${gateway.port}`;
    const pace = { jobMs: 0 };
    const worker = await dial('rep0', `ipc://${gateway.folder}/w`);
    void worker.serve(async (job) => {
      if (pace.jobMs > 0) await pause(pace.jobMs, null, { ref: false });
      return job;
    });
    const reader = connect(url, { clientId: 'reader', clean: false, reconnectPeriod: 0 }).on('error', () => {});
    await reader.on('message', (_, payload) => results.add(Number(payload))).subscribeAsync('out', { qos: 1 });
    const device = (await connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0 })).on('error', () => {});
    const end = async (): Promise<void> => {
      for (const client of [reader, device]) client.stream.destroy();
      await worker.close({ timeoutMs: 0 });
    };
    return { pace, reader, device, end };
  };
  const keepSending = (device: MqttClient): void => {
    const number = sent++;
    device.publish('in', `${number}`, { qos: 1 }, (error) => {
      if (error) return;
      acknowledged.push(number);
      keepSending(device);
    });
  };
  const more = (count: number): Promise<unknown> => {
    const wanted = acknowledged.length + count;
    return until(() => acknowledged.length >= wanted);
  };

  for (const turn of turns) {
    const { pace, reader, device, end } = await start();
    // The store's own files must survive the control.
    execFileSync('sync', ['-f', disk.folder]);
    keepSending(device);
    await more(200);
    if (turn === 'the worker slows down') pace.jobMs = 5;
    else if (turn === 'the worker hangs') pace.jobMs = 600_000;
    else if (turn === 'the subscriber hangs') reader.stream.unpipe().pause();
    else if (turn === 'the subscriber leaves') reader.stream.destroy();
    await more(20);
    await gateway.kill();
    disk.cutPower();
    await end();
  }
  const { end } = await start();
  const lost = (): number[] => acknowledged.filter((number) => !results.has(number));
  await poll(() => lost().length === 0, { patienceMs, progress: () => results.size });
  await end();
  return lost();
}

describe.skipIf(!canMount())('power cuts (need root and loop devices)', () => {
  it('lose no acknowledged job, and no result', async () => {
    expect(await lostAfter(TURNS, {}, 30_000)).toEqual([]);
  });

  it.for<Turn>(['the worker hangs', 'the subscriber leaves'])(
    'lose some if fdatasync does nothing, and %s',
    async (turn) => {
      const library = join(tempFolder(), 'lazy.so');
      execFileSync('gcc', ['-shared', '-o', library, '-xc', '-'], { input: 'int fdatasync(int fd) { return 0; }' });
      expect(await lostAfter([turn], { LD_PRELOAD: library }, 2000)).not.toEqual([]);
    },
  );
});
