// kill -9 of workers and of the gateway: acknowledged work has exactly one result, and what a rep bridge has confirmed
// is stored. `make search NAME=workers` runs the first two tests at full size.
import { cpSync, rmSync } from 'node:fs';
import { connectAsync } from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { KillClient } from '../harness/kill-client.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { NngPeers } from '../harness/nng-peer.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../harness/sp-sockets.ts';
import { jobIdsUnderKills } from '../search/workers/job-ids.ts';
import { libraryWork } from '../search/workers/library-work.ts';
import { workUnderKills } from '../search/workers/work-kills.ts';
import { openJobsAt } from '../tools/library/nng/sockets.ts';

const workers = new NngPeers('rep-worker.c');
let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(async () => {
  program.remove();
  await workers.remove();
});

test.skipIf(workers.missing !== null)('each message has exactly one result (needs gcc and libnng-dev)', async () => {
  const outcome = await workUnderKills(program, workers, { messages: 8000, workerKills: 6, gatewayKills: 2, seed: 1 });
  expect(outcome).toMatchObject({ results: 8000, missing: 0, twice: 0, complaints: [] });
  expect(outcome.killsAmidWork).toBeGreaterThan(0);
});

test('workers on tidegate/nng commit each job in order, and twice only after a kill', async () => {
  expect(await libraryWork(program, 5, 1)).toMatchObject({ commits: 1500, complaints: [] });
});

test('each reading of a QoS 2 device has one job id, whenever the gateway is killed', async () => {
  const { rows, readings } = await jobIdsUnderKills(program, 4, 1);
  expect([rows, readings > 4]).toEqual([readings, true]);
});

test('a restored store repeats the ids of its jobs, and gives no used id to a new job', async () => {
  const gateway = new KillGateway(
    program,
    `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/data/t.db"
    bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc"
      work = [ { local_topic = job, frame = topic, remote_topic = "{job_id}" } ] }`,
  );
  onTestFinished(() => gateway.remove());
  const [data, backup] = [`${gateway.folder}/data`, `${gateway.folder}/backup`];
  const jobs = await openJobsAt(`ipc://${gateway.folder}/w.ipc`);
  for (const count of [1, 3, 5]) {
    await gateway.start();
    const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
    await device.publishAsync('job', '1', { qos: 1 });
    await device.endAsync();
    await expect.poll(() => jobs).toHaveLength(count);
    await gateway.kill();
    if (count === 1) cpSync(data, backup, { recursive: true });
    rmSync(data, { recursive: true });
    cpSync(backup, data, { recursive: true });
  }
  expect([jobs.filter((job) => job === jobs[0]).length, new Set(jobs).size]).toEqual([3, 3]);
});

test('what a rep bridge has confirmed reaches every stored receiver after a kill', async () => {
  const gateway = new KillGateway(
    program,
    `listeners.tcp { bind = "127.0.0.1:0" }
    mqtt { max_mqueue_len = 0 }
    persistence { path = "{dir}/data/t.db", sync = ack }
    bridges.nng.rep.r { enable = true, rep_url = "ipc://{dir}/r.ipc", topics = ["#"], publish = true }
    bridges.nng.push.p { enable = true, push_url = "ipc://{dir}/p.ipc", spool = 64MB,
      forwards = [ { local_topic = "out", frame = payload, qos = 1 } ] }`,
  );
  const [req, pull] = [testDriver().open('req0', SP_DEFAULTS), testDriver().open('pull0', SP_DEFAULTS)];
  const session = new KillClient({ clientId: 'away', version: 4, subscriptions: [{ topicFilter: 'out', qos: 1 }] });
  onTestFinished(async () => {
    session.cut();
    await Promise.all([req.stop(0), pull.stop(0), gateway.remove()]);
  });
  const ask = (body: string): Promise<string> =>
    new Promise((resolve) => {
      req.request?.(Buffer.from(body), 0, {
        reply: (bytes, start, end) => resolve(Buffer.from(bytes.subarray(start, end)).toString()),
        ended: resolve,
      });
    });
  await gateway.start();
  session.connect(gateway.port);
  await session.until(() => session.settled);
  session.cut();
  req.dial(`ipc://${gateway.folder}/r.ipc`);
  const count = 200;
  for (const [round, last] of [{ qos: 1 }, { qos: 0 }].entries()) {
    const bodies = Array.from({ length: count }, (_, i) => ({
      topic: 'out',
      payload: `rep ${round * count + i} `,
      qos: 1,
    }));
    const replies = await Promise.all(bodies.map((body) => ask(JSON.stringify(body))));
    replies.push(await ask(JSON.stringify({ topic: 'state', payload: `v${round}`, retain: true, ...last })));
    await gateway.kill();
    expect(new Set(replies)).toEqual(new Set(['{"ok":true}']));
    await gateway.start();
    expect(await ask('state')).toBe(`v${round}`);
  }
  const watch = new Watch(pull);
  pull.dial(`ipc://${gateway.folder}/p.ipc`);
  session.connect(gateway.port);
  const all = Array.from({ length: 2 * count }, (_, i) => i);
  await expect.poll(() => session.received.map(({ n }) => n)).toEqual(all);
  await expect.poll(() => watch.bodies).toEqual(all.map((n) => `rep ${n} `));
});
