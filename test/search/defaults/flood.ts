// A camera floods a gateway whose uplink is away, while four neighbours each send 20 small messages a second: readings
// for a table, alarms for a session, jobs through a second `sub` bridge, and commands for a `push`.
import { setTimeout as sleep } from 'node:timers/promises';
import { dial, type NngSocket } from '../../../src/tools/library/nng/nng.ts';
import { TestClient } from '../../harness/client.ts';
import { KillGateway, type Program, type Surroundings } from '../../harness/kill-gateway.ts';
import { poll } from '../../harness/wait.ts';
import { idOf } from './judge.ts';
import { FAR_ENDS, type FarEnd } from './receivers.ts';
import type { SourceKind } from './scene.ts';
import { MAKE_SOURCE, publishAll } from './sources.ts';

export interface Flood {
  readonly source: SourceKind;
  readonly frames: number;
  readonly bytes?: number;
  /** Without it, the store has its default size. */
  readonly storeBytes?: number;
  /** The keys that say where the store is, and how it commits. */
  readonly store?: string;
  /** Whether an absent session takes the frames too. */
  readonly hasSession?: boolean;
  /** This many small readings wait for the uplink before the flood. */
  readonly readings?: number;
  /** The camera waits for each acknowledgement, and then this long. */
  readonly pauseMs?: number;
  readonly surroundings?: Surroundings;
}

export interface FloodOutcome {
  /** What the neighbours were refused or have lost, and what the uplink has lost other than its oldest frames. */
  readonly complaints: string[];
  readonly keptFrames: number;
  /** The longest that a neighbour has waited for its acknowledgement, and a live client for a PINGRESP. */
  readonly waitedMs: number;
  readonly pausedMs: number;
}

const EVERY_MS = 50;
const PATIENCE_MS = 45_000;
const NEIGHBOURS = ['table', 'session', 'worker', 'push'] as const;
type Neighbour = (typeof NEIGHBOURS)[number];
const CALM = `bridges.nng.sub.calm { enable = true, sub_url = "ipc://{dir}/calm"
  subscription = [{ nng_delimiter = "#", qos = 1 }] }`;

/** @param patienceMs how long a receiver may get nothing before its messages count as lost */
export async function flood(program: Program, scene: Flood, patienceMs = PATIENCE_MS): Promise<FloodOutcome> {
  const { source, frames, bytes = 200_000, storeBytes, store = 'path = "{dir}/t.db"', pauseMs } = scene;
  const kept = new Set<string>();
  const uplink = await FAR_ENDS.uplink((payload) => kept.add(idOf(payload)));
  const absent = await FAR_ENDS.session(() => {});
  const camera = await MAKE_SOURCE[source]();
  const owed = new Set<string>();
  const ends: FarEnd[] = [];
  for (const kind of NEIGHBOURS) ends.push(await FAR_ENDS[kind]((payload) => void owed.delete(payload), kind));
  const conf = `listeners.tcp.bind = "127.0.0.1:0", persistence { ${store} }
    ${storeBytes === undefined ? '' : `persistence.max_size = ${storeBytes}`}
    ${[CALM, ...[uplink, camera, ...ends].map((one) => one.conf)].join('\n')}
    bridges.mqtt.up.backoff_max = 1s`;
  const gateway = new KillGateway(program, conf, scene.surroundings);
  const complaints: string[] = [];
  let calm: NngSocket<'pub0'> | undefined;
  try {
    await uplink.leave();
    await gateway.start();
    for (const end of ends) await end.arrive(gateway);
    if (scene.hasSession === true) await absent.arrive(gateway).then(absent.leave);
    calm = await dial('pub0', `ipc://${gateway.folder}/calm`);
    await calm.connected();
    const readings = Array.from({ length: scene.readings ?? 0 }, (_, i) => `reading-${i}`);
    await publishAll(gateway.port, 'in/readings', readings);
    const ids = Array.from({ length: frames }, (_, i) => `frame-${i}`);
    const send = (some: string[]): Promise<void> =>
      camera.send(
        some.map((id) => id.padEnd(bytes, '.')),
        gateway,
      );
    const sendAll = async (): Promise<void> => {
      if (pauseMs === undefined) await send(ids);
      else for (const id of ids) await send([id]).then(() => sleep(pauseMs));
    };
    const sent = sendAll().catch((error) => void complaints.push(String(error)));
    const { refused, ...times } = await neighboursUntil(sent, gateway.port, calm, owed);
    if (refused > 0) complaints.push(`${refused} messages of the neighbours were refused`);
    await uplink.arrive(gateway);
    const progress = (): number => owed.size - kept.size;
    const hasAll = (): boolean => {
      for (const end of ends) end.look?.(gateway);
      return owed.size === 0 && kept.has(ids[frames - 1]);
    };
    await poll(hasAll, { patienceMs, progress, everyMs: EVERY_MS });
    if (owed.size > 0) complaints.push(`the neighbours lost ${owed.size} messages: ${[...owed].slice(0, 9)}`);
    const newer = ids.slice(ids.findIndex((id) => kept.has(id))).filter((id) => !kept.has(id));
    if (newer.length > 0) complaints.push(`the uplink lost ${newer.length} newer frames, the first ${newer[0]}`);
    return { complaints, keptFrames: ids.filter((id) => kept.has(id)).length, ...times };
  } finally {
    await calm?.close({ timeoutMs: 0 });
    await gateway.remove();
    for (const end of [uplink, ...ends]) await end.leave().then(end.close);
    await camera.close?.();
  }
}

/** Sends until `done`, and adds each message that is not refused to `owed`. */
async function neighboursUntil(
  done: Promise<void>,
  port: number,
  calm: NngSocket<'pub0'>,
  owed: Set<string>,
): Promise<Pick<FloodOutcome, 'waitedMs' | 'pausedMs'> & { refused: number }> {
  let isOver = false;
  void done.then(() => (isOver = true));
  const repeat = async (step: (serial: number) => Promise<unknown>): Promise<number> => {
    let longestMs = 0;
    for (let serial = 0; !isOver; serial++) {
      const startMs = performance.now();
      await step(serial);
      longestMs = Math.max(longestMs, performance.now() - startMs);
      await sleep(EVERY_MS);
    }
    return Math.round(longestMs);
  };
  const asClient = async (name: string, step: (client: TestClient, serial: number) => Promise<unknown>) => {
    const client = new TestClient(port);
    await client.connect(`device of ${name}`);
    return repeat((serial) => step(client, serial)).finally(() => client.destroy());
  };
  let refused = 0;
  const device = (kind: Neighbour): Promise<number> =>
    asClient(kind, async (client, serial) => {
      owed.add(`${kind}-${serial}`);
      if ((await client.publish(`${kind}/x`, `${kind}-${serial}`)) === 'puback 0') return;
      owed.delete(`${kind}-${serial}`);
      refused++;
    });
  const [pausedMs, ...waits] = await Promise.all([
    asClient('pings', (client) => client.ping()),
    ...(['table', 'session', 'push'] as const).map(device),
    repeat(async (serial) => {
      owed.add(`worker-${serial}`);
      await calm.send(`worker/x#worker-${serial}`);
    }),
  ]);
  return { refused, pausedMs, waitedMs: Math.max(...waits) };
}
