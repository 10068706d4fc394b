// Acknowledged work under kills: three libnng workers and the gateway are killed while a backlog is worked on. Used by
// test/e2e/nng-work-kill.test.ts and, at full size, by run.ts. Workers echo: a result proves the work.
// Publishers are acknowledged before each kill of the gateway: a QoS 1 message that is sent again is a second message.
import { Firehose } from '../../harness/firehose.ts';
import { KillClient, SLOW_MS } from '../../harness/kill-client.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import type { NngPeers } from '../../harness/nng-peer.ts';
import { Random } from '../../harness/random.ts';

export interface WorkKills {
  readonly messages: number;
  readonly workerKills: number;
  readonly gatewayKills: number;
  readonly seed: number;
}

export interface WorkOutcome {
  readonly results: number;
  readonly missing: number;
  readonly twice: number;
  /** Kills that came while results were outstanding. */
  readonly killsAmidWork: number;
  readonly complaints: readonly string[];
}

const CONF = `listeners.tcp { bind = "127.0.0.1:0" }
log { level = info, format = json }
mqtt { max_mqueue_len = 0 }
persistence { path = "{dir}/data/t.db", sync = ack }
bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc", window = 100,
  work = [ { local_topic = "job/#", result_topic = "result/{1}" },
           { local_topic = "slow/#", result_topic = "report/{1}" } ] }`;
/** Without a new result for this long, the rest counts as missing. */
const PATIENCE_MS = 30_000;

/** @param workers compiled from rep-worker.c */
export async function workUnderKills(program: Program, workers: NngPeers, plan: WorkKills): Promise<WorkOutcome> {
  const random = new Random(plan.seed);
  const gateway = new KillGateway(program, CONF);
  const url = `ipc://${gateway.folder}/w.ipc`;
  const subscriptions = [{ topicFilter: 'result/#', qos: 2 }] as const;
  const reader = new KillClient({ clientId: 'reader', version: 5, subscriptions, receiveMaximum: 1000 });
  // Devices that report slowly, whose acknowledgements wait, and the receiver of their results.
  const devices = [0, 1, 2, 3].map((i) => {
    const publishes = { topic: () => `slow/${i}`, body: () => 'b', qos: 2, retain: false, window: 1 } as const;
    return new KillClient({ clientId: `d${i}`, version: 4, publishes: { ...publishes, everyMs: SLOW_MS + 50 * i } });
  });
  const reports = new KillClient({
    clientId: 'reports',
    version: 5,
    subscriptions: [{ topicFilter: 'report/#', qos: 2 }],
  });
  const results = async (count: number): Promise<void> => {
    for (let before = -1; reader.received.length < count && reader.received.length > before; ) {
      before = reader.received.length;
      const patience = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS).unref());
      await Promise.race([reader.until(() => reader.received.length >= count), patience]);
    }
  };
  const start = async (): Promise<void> => {
    await gateway.start();
    reader.connect(gateway.port);
    await reader.until(() => reader.settled);
    reports.connect(gateway.port);
    await reports.until(() => reports.settled);
    for (const device of devices) device.connect(gateway.port);
  };
  let published = 0;
  let killsAmidWork = 0;
  const publish = async (upTo: number): Promise<void> => {
    const client = await Firehose.connect(gateway.port);
    const first = published;
    await client.publish('job/a', 1, upTo - first, (i) => Buffer.from(`jobs ${first + i + 1} ${'.'.repeat(50)}`));
    await client.until(() => client.acknowledged === upTo - first);
    client.end();
    published = upTo;
  };
  try {
    await start();
    for (const device of devices) device.publish(true);
    const crew = [0, 1, 2].map(() => workers.run(url));
    const kills = plan.workerKills + plan.gatewayKills;
    for (let kill = 0, ofGateway = 0; kill < kills; kill++) {
      // Paused workers let a backlog build up, however fast they are.
      await Promise.all(crew.map((worker) => worker.pause()));
      const before = published;
      await publish(Math.round(((kill + 1) * plan.messages) / kills));
      for (const worker of crew) worker.resume();
      await results(before + 1 + random.below(Math.floor((published - before) / 4)));
      if (reader.received.length < published) killsAmidWork++;
      if ((kill + 1) * plan.gatewayKills >= (ofGateway + 1) * kills) {
        ofGateway++;
        const killed = gateway.kill();
        for (const client of [reader, reports, ...devices]) client.cut();
        await killed;
        await start();
      } else {
        const at = random.below(crew.length);
        await crew[at].kill();
        crew[at] = workers.run(url);
      }
    }
    await results(plan.messages);
    // One more job: a repeated result would come before its own.
    await publish(plan.messages + 1);
    await results(plan.messages + 1);
    await reader.ping();
    for (const device of devices) device.publish(false);
    const sent = devices.reduce((sum, device) => sum + device.last, 0);
    const patience = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS).unref());
    await Promise.race([reports.until(() => reports.received.length >= sent), patience]);
    const reported = new Set(reports.received.map(({ from, n }) => `${from} ${n}`)).size;
    const numbers = reader.received.map(({ n }) => n).filter((n) => n <= plan.messages);
    const { size } = new Set(numbers);
    const { complaints } = reader;
    const missing = plan.messages - size + sent - reported;
    const twice = numbers.length - size + reports.received.length - reported;
    return { results: size, missing, twice, killsAmidWork, complaints };
  } finally {
    for (const client of [reader, reports, ...devices]) client.cut();
    await workers.clear();
    await gateway.remove();
  }
}
