// A stop, or a reload that reopens the socket, reads the frames that a process has sent already.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { Site } from '../gateway/site.ts';
import { HELLO } from '../harness/raw-sp.ts';
import { benchLimit } from '../harness/timing.ts';
import { until } from '../harness/wait.ts';
import { publishAll } from '../search/defaults/sources.ts';

const GREETINGS = { pull: HELLO.push, sub: HELLO.pub, pair: HELLO.pair0 } as const;
type BridgeType = keyof typeof GREETINGS;

function confOf(type: BridgeType, more = ''): string {
  return `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db"
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = in }] }
    bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w", work = [{ local_topic = job }] }
    bridges.nng.${type}.p { enable = true, ${type}_url = "ipc://{dir}/p", ${more}
      subscription = [{ nng_delimiter = "#", qos = 1 }] }`;
}

/** Its socket stays open for writing when the gateway has ended its own side. */
async function started(type: BridgeType): Promise<{ site: Site; peer: Socket }> {
  const site = new Site();
  await site.start(confOf(type));
  const peer = connect({ path: `${site.folder}/p`, allowHalfOpen: true }).on('error', () => {});
  onTestFinished(() => site.remove().then(() => void peer.destroy()));
  peer.write(Buffer.from(GREETINGS[type], 'hex'));
  await once(peer, 'data');
  await until(() => site.gateway.bridges.get(type, 'p')?.peers.length === 1);
  return { site, peer };
}

const frames = (count: number): Buffer =>
  Buffer.concat(Array(count).fill(Buffer.concat([Buffer.of(1, 0, 0, 0, 0, 0, 0, 0, 4), Buffer.from('in#x')])));

const queued = (site: Site): number | undefined => site.gateway.broker.queues.find('mqtt:up')?.depth;

test.for((['pull', 'sub', 'pair'] as const).flatMap((type) => [[type, 'restart'] as const, [type, 'reload'] as const]))(
  'a %s bridge takes what its peer has sent until it learns of a %s',
  async ([type, change]) => {
    const { site, peer } = await started(type);
    // Few enough that a busy machine reads them within the second that a stop allows.
    peer.write(frames(20));
    peer.on('end', () => peer.end(frames(5)));
    await (change === 'restart' ? site.start() : site.reload(confOf(type, 'recv_max_size = 2MB')));
    expect(queued(site)).toBe(25);
  },
);

test('a pusher learns of a stop at once, although a worker still has a job', async () => {
  const { site, peer } = await started('pull');
  const worker = await dial('rep0', `ipc://${site.folder}/w`);
  onTestFinished(() => worker.close({ timeoutMs: 0 }));
  let hasJob = false;
  const hasLeft = once(peer, 'end').then(() => void peer.end(frames(5)));
  void worker.serve(() => {
    hasJob = true;
    return hasLeft;
  });
  await publishAll(site.gateway.bound[0].port, 'job', ['1']);
  await until(() => hasJob);
  await site.start();
  expect([queued(site), site.gateway.broker.queues.find('nng:req:w')?.depth]).toEqual([5, 0]);
});

test.for([
  ['pull', 0, 500],
  ['pull', 60_000, 2000],
  ['pair', 60_000, 2000],
] as const)(
  'the peer of a %s that never closes does not use up a stop of %i ms',
  async ([type, deadlineMs, limitMs]) => {
    const { site } = await started(type);
    const startMs = performance.now();
    await site.gateway.stop(deadlineMs);
    expect(performance.now() - startMs).toBeLessThan(30_000);
    benchLimit(performance.now() - startMs, limitMs);
  },
);
