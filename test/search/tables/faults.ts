// Devices publish numbered readings while faults strike their gateways and the database at drawn moments. Judged by the
// rows alone: each reading is there, in order, and once unless its device has sent it twice. With `keep_rows`, the
// newest rows are all there, and no fewer than that.
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'mqtt';
import type { TestDatabase } from '../../features/tables/databases.ts';
import { CommitRelay } from '../../features/tables/relay.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { freePort } from '../../harness/port.ts';
import type { Random } from '../../harness/random.ts';
import { poll } from '../../harness/wait.ts';

/** The table refuses these until the end, when they are retried. */
const isRefused = (n: number): boolean => n % 97 === 13;
const IN_FLIGHT = 20;

export interface RowsScene {
  readonly qos: 1 | 2;
  /** Gateways that write to the same table, each with its own device and store. */
  readonly gateways: number;
  /** 0 = nothing is deleted. */
  readonly keepRows: number;
}

export const SCENES: readonly RowsScene[] = [2, 1].flatMap((qos) =>
  [1, 2].flatMap((gateways) => [0, 1500].map((keepRows) => ({ qos: qos as 1 | 2, gateways, keepRows }))),
);

export interface RowsOutcome {
  readonly faults: Record<string, number>;
  readonly readings: number;
  readonly complaints: string[];
}

/** A gateway with its device. */
async function openBox(program: Program, db: TestDatabase, table: string, box: number, { qos, keepRows }: RowsScene) {
  const [port, web] = [await freePort(), await freePort()];
  const relay = db.server && (await CommitRelay.to(db.server));
  const conf = (intervalMs: number): string => `listeners.tcp.bind = "127.0.0.1:${port}"
    http_server { ip_addr = "127.0.0.1", port = ${web} }
    persistence.path = "{dir}/t.db"
    tables.rows { ${db.keys(relay?.port)}, table = ${table}, commit_interval = ${intervalMs}ms }
    tables.rows { keep_rows = ${keepRows}, keep = ${keepRows > 0 ? '1d' : 0} }
    rules.store { from = "sensor/#", to_table = rows, set { box = "${box}", n = "payload.n", blocker = "payload.blocker" } }`;
  const gateway = new KillGateway(program, conf(20));
  await gateway.start();
  const device = connect({ port, host: '127.0.0.1', clientId: 'device', clean: false, reconnectPeriod: 20 });
  device.on('error', () => {});
  /** By reading: how often it was sent. */
  const sendings: number[] = [];
  device.on('packetsend', (packet) => {
    const n = packet.cmd === 'publish' ? JSON.parse(String(packet.payload)).n : -1;
    if (n >= 0) sendings[n] = (sendings[n] ?? 0) + 1;
  });
  const ask = async (path: string, method = 'GET') =>
    (await (await fetch(`http://127.0.0.1:${web}/api/v4/queues/table:rows${path}`, { method })).json()) as {
      data: { messages: number };
    };
  const state = { sent: 0, open: 0 };
  return {
    ...{ box, gateway, device, relay, conf, ask, sendings, state },
    publish(): void {
      for (; device.connected && state.open < IN_FLIGHT; state.open++) {
        const n = state.sent++;
        const blocker = keepRows === 0 && isRefused(n) ? 1 : null;
        device.publish('sensor/a', JSON.stringify({ n, blocker }), { qos }, () => state.open--);
      }
    },
    drained: () => poll(async () => (await ask('')).data.messages === 0),
    restart: () => gateway.kill().then(() => gateway.start()),
  };
}

export async function rowsUnderFaults(
  program: Program,
  db: TestDatabase,
  random: Random,
  strikes: number,
  scene: RowsScene,
): Promise<RowsOutcome> {
  const table = `rows_${await freePort()}`;
  const boxes: Awaited<ReturnType<typeof openBox>>[] = [];
  const timer = setInterval(() => {
    for (const box of isFlowing ? boxes : []) box.publish();
  }, 5);
  let isFlowing = false;
  try {
    for (let i = 0; i < scene.gateways; i++) boxes.push(await openBox(program, db, table, i, scene));
    await boxes[0].device.publishAsync('sensor/a', '{"n":-1,"blocker":1}', { qos: 2 });
    await poll(() => db.sql(`CREATE UNIQUE INDEX ${table}_b ON ${table} (blocker)`).catch(() => null));
    await poll(async () => (await db.sql(`SELECT n FROM ${table}`)).length > 0);
    isFlowing = true;
    const counts: Record<string, number> = {};
    for (let i = 0; i < strikes; i++) {
      const { gateway, relay, conf, state, restart } = random.pick(boxes);
      const faults: Record<string, () => Promise<unknown>> = {
        kill: restart,
        stop: () => gateway.stop().then(() => gateway.start()),
        reload: () => gateway.reload(conf(random.below(100))),
        async away() {
          const back = await db.away();
          await pause(random.below(1500));
          if (random.below(2) === 0) await restart();
          await back();
        },
        ...(relay && {
          'lost answer': async () => void (relay.losing = 1),
          'lost commit': async () => void (relay.orphaning = 1),
          cut: async () => relay.mend(),
        }),
      };
      const before = state.sent;
      await poll(() => state.sent > before + IN_FLIGHT);
      await pause(random.below(400));
      const name = random.pick(Object.keys(faults));
      counts[name] = (counts[name] ?? 0) + 1;
      await faults[name]();
    }
    isFlowing = false;
    const readings = boxes.reduce((sum, { state }) => sum + state.sent, 0);
    for (const { state, drained } of boxes) await poll(() => state.open === 0).then(drained);
    const judge = async (when: string, isWanted: (n: number) => boolean, sorts: boolean): Promise<string[]> => {
      const rows = (await db.sql(`SELECT box, n FROM ${table} ORDER BY rowid`)).map((row) => row.map(Number));
      const complaints = boxes.flatMap(({ box, state, sendings }) => {
        const got = rows.flatMap(([of, n]) => (of === box && n >= 0 ? n : []));
        const seen = new Map<number, number>();
        // A reading that its device has sent again at QoS 1 is another message.
        const firsts = got.filter((n) => {
          const copies = seen.set(n, (seen.get(n) ?? 0) + 1).get(n) ?? 0;
          return copies === 1 || copies > (scene.qos === 1 ? sendings[n] : 1);
        });
        // After deleting, the copies of deleted readings look like first ones.
        const oldest = scene.keepRows === 0 ? 0 : (got[0] ?? state.sent) + (scene.qos === 1 ? IN_FLIGHT : 0);
        const wanted = Array.from({ length: state.sent }, (_, n) => n).filter((n) => n >= oldest && isWanted(n));
        const kept = firsts.filter((n) => n >= oldest);
        return compare(`box ${box}, ${when}`, sorts ? kept.sort((a, b) => a - b) : kept, wanted);
      });
      return rows.length < Math.min(readings, scene.keepRows) ? [`only ${rows.length} rows are left`] : complaints;
    };
    const complaints = await judge('before the retry', (n) => scene.keepRows > 0 || !isRefused(n), false);
    await db.sql(`DROP INDEX ${table}_b${db.dialect.dropsIndexOn ? ` ON ${table}` : ''}`);
    for (const { ask, restart, drained } of boxes) {
      await ask('/dead-letters/retry', 'POST');
      await restart();
      await ask('/dead-letters/retry', 'POST');
      await drained();
    }
    complaints.push(...(await judge('after it', () => true, true)));
    const count = async (): Promise<number> => Number((await db.sql(`SELECT count(*) FROM ${table}`))[0][0]);
    if (scene.keepRows > 0 && !(await poll(async () => (await count()) <= scene.keepRows)))
      complaints.push(`${await count()} rows stay`);
    return { faults: counts, readings, complaints };
  } finally {
    clearInterval(timer);
    for (const { device, gateway, relay } of boxes) {
      device.end(true);
      await gateway.remove();
      relay?.close();
    }
  }
}

function compare(when: string, got: readonly number[], wanted: readonly number[]): string[] {
  const at = wanted.findIndex((n, i) => got[i] !== n);
  if (at < 0 && got.length === wanted.length) return [];
  return [`${when}: ${got.length} rows for ${wanted.length}; for ${wanted[at]} come ${got.slice(at, at + 5)}`];
}
