// A source that cannot wait: a pub0 process at a steady rate, which drops what its socket does not take, as libnng
// does. The gateway cannot count those drops, so builds are compared by the share that gets in.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { until } from '../../harness/wait.ts';
import { MqttPeer, type Peer, SpPeer } from './peers.ts';
import { payloadOf } from './play.ts';
import { configurationOf, type Scene } from './scene.ts';

export interface SteadySource extends Omit<Scene, 'steps'> {
  readonly perSecond: number;
  readonly bytes: number;
  readonly qos: 0 | 1;
}

const SENDING_MS = 4000;
/** The share depends on the machine's load, so both play at once, and a release must win each run by this much. */
const CLEARLY = { share: 0.15, runs: 3 };

export function sourceOf(seed: number): SteadySource {
  const random = new Random(seed);
  const receiver = random.pick(['uplink', 'uplink', 'uplink', 'pub', 'work'] as const);
  const [perSecond, bytes] = [random.pick([20_000, 40_000, 80_000]), random.pick([12, 100])];
  return {
    receiver,
    perSecond,
    bytes,
    qos: random.pick([0, 1, 1] as const),
    stored: random.below(2) === 0,
    keys: receiver === 'uplink' ? random.pick(['max_inflight = 20', 'max_inflight = 5', '']) : '',
  };
}

/** `forwarded`: the part of what got in that the receiver has by then. */
export async function playSource(
  program: Program,
  source: SteadySource,
): Promise<{ share: number; forwarded: number }> {
  const receivers: Peer[] = [];
  const server = createServer((socket) => {
    receivers.push(source.receiver === 'uplink' ? new MqttPeer(socket) : new SpPeer(socket, true));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const conf = configurationOf({ ...source, tcp: true, steps: [] }, (server.address() as AddressInfo).port);
  const gateway = new KillGateway(program, conf.replaceAll('pull', 'sub'));
  try {
    await gateway.start();
    const peer = new SpPeer(connect(`${gateway.folder}/in`), false);
    await until(() => receivers.length > 0 && peer.protocol > 0);
    let [due, taken] = [0, 0];
    const frame = (): Buffer => peer.encode('t/result', payloadOf(taken++, source.bytes), source.qos);
    // The source's clock stands while the gateway waits for a processor.
    const nowMs = (): number =>
      performance.now() - Number(readFileSync(`/proc/${gateway.pid}/schedstat`, 'latin1').split(' ')[1]) / 1e6;
    for (const beganMs = nowMs(); nowMs() - beganMs < SENDING_MS; await pause(2)) {
      const length = Math.max(0, Math.floor(((nowMs() - beganMs) * source.perSecond) / 1000) - due);
      due += length;
      if (peer.socket.writableLength === 0) peer.socket.write(Buffer.concat(Array.from({ length }, frame)));
    }
    return { share: taken / due, forwarded: receivers[0].numbers.length / taken };
  } finally {
    server.close();
    await gateway.remove();
  }
}

export async function sourceRegressions(
  source: SteadySource,
  build: Program,
  releases: ReadonlyMap<string, Program>,
): Promise<string[]> {
  for (const [name, release] of releases) {
    for (let run = 1; ; run++) {
      const [{ share: own }, { share: other }] = await Promise.all([
        playSource(build, source),
        playSource(release, source),
      ]);
      if (other - own < CLEARLY.share) break;
      if (run === CLEARLY.runs)
        return [`${Math.round(100 * own)} % got in, against ${Math.round(100 * other)} % with ${name}`];
    }
  }
  return [];
}
