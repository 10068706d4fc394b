// kill -9 under full load: nothing that was acknowledged is lost, QoS 2 arrives once, order is kept, retained values
// are right. KILL_ROUNDS=200 makes it the long run; KILL_SEED repeats one. The second test also loses every write that
// was not synchronised.
import { appendFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { KillCrew } from '../harness/kill-crew.ts';
import { gatewayProgram, KillGateway, losingDisk, type Program, type Surroundings } from '../harness/kill-gateway.ts';
import { KillRemote } from '../harness/kill-remote.ts';
import { rounds } from '../harness/rounds.ts';
import type { Tally } from '../harness/tally.ts';

const ROUNDS = Number(process.env.KILL_ROUNDS ?? rounds(3, 6));
const SEED = Number(process.env.KILL_SEED ?? 1);
/** Rounds between checks; traffic is drained before each check. */
const SETTLE_EVERY = 10;

let program: Program | undefined;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program?.remove());

function conf(remotePort: number): string {
  return `
listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "{dir}/data/t.db", sync = ack }
mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }
bridges.mqtt.up {
  enable = true, server = "mqtt-tcp://127.0.0.1:${remotePort}", proto_ver = 4, clientid = "gw", keepalive = 60s, clean_start = false
  forwards = [ { local_topic = "up/#", remote_topic = "", qos = 1 } ]
}
bridges.nng.pub.kept {
  enable = true, mode = listen, pub_url = "ipc://{dir}/nng.ipc", spool = 64MB
  forwards = [ { local_topic = "nng/#", remote_topic = "", nng_delimiter = ":", qos = 1 } ]
}
log { level = warn, format = json }
`;
}

function pseudoRandom(seed: number): () => number {
  let x = seed * 2654435761 + 1;
  return () => {
    x = (Math.imul(x, 1664525) + 1013904223) >>> 0;
    return x / 2 ** 32;
  };
}

async function killed(surroundings: Surroundings): Promise<{ tally: Tally; faults: string[] }> {
  if (program === undefined) throw new Error('there is no program');
  const remote = new KillRemote();
  const gateway = new KillGateway(program, conf(await remote.start()), surroundings);
  try {
    await gateway.start();
    const crew = new KillCrew(gateway, remote, pseudoRandom(SEED));
    await crew.begin();
    for (let round = 1; round <= ROUNDS && crew.faults.length === 0; round++) {
      await crew.round();
      if (round % SETTLE_EVERY === 0 || round === ROUNDS) await crew.settle();
      // Long runs report their progress.
      const file = process.env.KILL_REPORT;
      if (file !== undefined)
        appendFileSync(file, `${JSON.stringify({ seed: SEED, ...crew.tally, faults: crew.faults })}\n`);
    }
    if (crew.faults.length > 0) crew.faults.push(gateway.log.slice(-2000));
    return { tally: crew.tally, faults: crew.faults };
  } finally {
    await gateway.remove();
    remote.stop();
  }
}

const GOOD = { rounds: ROUNDS, lost: 0, duplicatesQos2: 0, outOfOrder: 0, wrongRetained: 0 };
const disk = losingDisk();

describe(`kill -9, ${ROUNDS} times`, { timeout: 180_000 + ROUNDS * 15_000 }, () => {
  it(`loses nothing acknowledged, repeats no QoS 2, keeps order and retained values (seed ${SEED})`, async () => {
    const { tally, faults } = await killed({});
    expect(faults).toEqual([]);
    expect(tally).toMatchObject(GOOD);
    expect(tally.acknowledged).toBeGreaterThan(0);
  });

  it.skipIf(typeof disk === 'string')(
    `and lost unsynced writes ${typeof disk === 'string' ? `(${disk})` : ''}: nothing acknowledged is lost`,
    async () => {
      if (typeof disk === 'string') return;
      const { tally, faults } = await killed(disk);
      expect(faults).toEqual([]);
      expect(tally).toMatchObject(GOOD);
    },
  );
});
