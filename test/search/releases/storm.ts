// A storm of clients that publish without waiting for CONNACK, while the gateway gets little processor time.
//   order   no message of a device arrives after one from a later connection of that device
//   whole   clients that leave at once are heard, and the others get in once the gateway has its speed back
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { until } from '../../harness/wait.ts';
import { MqttPeer } from './peers.ts';
import { happens, payloadOf } from './play.ts';

export interface ConnectStorm {
  /** They wait for `patienceMs`, hang up and try again. */
  readonly devices: number;
  readonly patienceMs: number;
  /** Connections that publish and leave at once. Each four share a client id. */
  readonly leavers: number;
  readonly qos: Qos;
  readonly named: boolean;
  readonly slowMs: number;
  readonly descriptors?: number;
  /** How long the gateway gets no time at all. After a minute, the timers of TCP come into play. */
  readonly frozenMs?: number;
  /** Leavers close their socket, and not only its output. */
  readonly closes?: boolean;
}

export function stormOf(seed: number): ConnectStorm {
  const random = new Random(seed);
  const crowd = random.pick([
    { devices: 500, leavers: 0 },
    { devices: 300, leavers: 400 },
    { devices: 0, leavers: 2000, descriptors: random.pick([256, 1024]) },
  ]);
  const [patienceMs, slowMs] = [random.pick([1500, 2000, 3000]), random.pick([4000, 8000])];
  const storm = { ...crowd, patienceMs, slowMs, qos: random.pick([0, 1, 2] as const), named: random.below(4) > 0 };
  return { ...storm, frozenMs: crowd.devices === 0 ? random.pick([0, 70_000]) : 0, closes: random.below(2) > 0 };
}

async function play(gateway: KillGateway, storm: ConnectStorm): Promise<Map<string, string>> {
  const dial = (): MqttPeer => new MqttPeer(connect(gateway.port, '127.0.0.1'));
  const witness = dial().connect('witness', false, 't');
  await until(() => witness.subscribed);
  /** The sender of each message, by its number. */
  const senders: string[] = [];
  const owed: number[] = [];
  let isSlow = true;
  const attempt = (name: string): [MqttPeer, number] => {
    const [peer, number] = [dial(), senders.push(name) - 1];
    peer.socket.cork();
    peer.connect(storm.named ? name : '').socket.write(peer.encode('t', payloadOf(number), storm.qos));
    peer.socket.uncork();
    return [peer, number];
  };
  const device = async (name: string): Promise<void> => {
    while (gateway.running) {
      const [peer, number] = attempt(name);
      // Earlier releases recover only if the devices become patient.
      do await pause(storm.patienceMs);
      while (!isSlow && !peer.connected && !peer.socket.destroyed);
      if (peer.connected) return void owed.push(number);
      peer.socket.destroy();
    }
  };
  gateway.signal('SIGSTOP');
  for (let n = 0; n < Math.max(storm.devices, storm.leavers); n++) {
    if (n < storm.devices) void device(`device${n}`);
    if (n >= storm.leavers) continue;
    const [{ socket }, number] = attempt(`leaver${n >> 2}`);
    owed.push(number);
    await once(socket.end(), 'finish');
    if (storm.closes) socket.destroy();
  }
  await pause(storm.frozenMs ?? 0);
  for (const endMs = performance.now() + storm.slowMs; performance.now() < endMs; await pause(5))
    await gateway.stall(95);
  gateway.signal('SIGCONT');
  isSlow = false;
  const missing = (): number => {
    const got = new Set(witness.numbers);
    return storm.devices + storm.leavers - owed.filter((number) => got.has(number)).length;
  };
  for (let before = -1; missing() > 0 && witness.numbers.length > before; ) {
    before = witness.numbers.length;
    await happens(() => missing() === 0, 15_000);
  }
  const faults = new Map<string, string>();
  if (missing() > 0) faults.set('whole', `${missing()} were not heard`);
  const last = new Map<string, number>();
  for (const number of witness.numbers) {
    const [name, before = -1] = [senders[number], last.get(senders[number])];
    if (number <= before) faults.set('order', `${number} of ${name} came after ${before}`);
    last.set(name, number);
  }
  return faults;
}

export async function stormFaults(program: Program, storm: ConnectStorm): Promise<Map<string, string>> {
  const launcher = storm.descriptors === undefined ? [] : ['prlimit', `--nofile=${storm.descriptors}`];
  const conf = 'listeners.tcp.bind = "127.0.0.1:0", log.level = info, mqtt.max_mqueue_len = 60000';
  const gateway = new KillGateway(program, conf, { launcher });
  try {
    await gateway.start();
    return await play(gateway, storm);
  } finally {
    await gateway.remove();
  }
}

export async function stormRegressions(
  storm: ConnectStorm,
  build: Program,
  releases: ReadonlyMap<string, Program>,
): Promise<string[]> {
  const faults = await stormFaults(build, storm);
  const found: string[] = [];
  for (const [name, release] of releases) {
    if (faults.size === 0) break;
    const known = await stormFaults(release, storm);
    for (const [kind, text] of faults)
      if (!known.has(kind) && faults.delete(kind)) found.push(`${text}, unlike with ${name}`);
  }
  return found;
}
