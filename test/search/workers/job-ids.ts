// A worker keeps one row for each job id, while a QoS 2 device publishes. The gateway is killed at the moment when the
// worker gets a job, which is when that job is least likely to be stored.
import { dial } from '../../../src/tools/library/nng/nng.ts';
import { KillClient } from '../../harness/kill-client.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { until } from '../../harness/wait.ts';

const CONF = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/data/t.db"
bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc"
  work = [ { local_topic = reading, frame = topic, remote_topic = "{job_id}", nng_delimiter = " " } ] }`;

export async function jobIdsUnderKills(program: Program, kills: number, seed: number) {
  const [random, gateway] = [new Random(seed), new KillGateway(program, CONF)];
  const publishes = { topic: () => 'reading', body: () => '', qos: 2, retain: false, window: 4, everyMs: 5 } as const;
  const device = new KillClient({ clientId: 'device', version: 5, publishes });
  const rows = new Map<string, string>();
  let killAt = Number.POSITIVE_INFINITY;
  let killed: Promise<void> | null = null;
  const worker = await dial('rep0', `ipc://${gateway.folder}/w.ipc`, { onError: () => {} });
  void worker.serve((job) => {
    const [id, , n] = String(job).split(' ');
    if (rows.set(id, n).size >= killAt) killed ??= gateway.kill();
  });
  try {
    device.publish(true);
    for (let round = 0; ; round++) {
      await gateway.start();
      await worker.connected();
      device.connect(gateway.port);
      if (round === kills) break;
      killAt = rows.size + 10 + random.below(20);
      await until(() => killAt <= rows.size, 'the worker has more jobs');
      await killed;
      [killAt, killed] = [Number.POSITIVE_INFINITY, null];
      device.cut();
    }
    device.publish(false);
    await until(() => device.settled && new Set(rows.values()).size === device.last, 'each reading has a row');
    return { rows: rows.size, readings: device.last };
  } finally {
    device.cut();
    await Promise.all([worker.close({ timeoutMs: 0 }), gateway.remove()]);
  }
}
