// A gateway deletes from a table while its clock is set, its devices send wrong times, and the table is reloaded or
// emptied. The table's key is the gateway's own, missing, wrapping, or behind rows that were copied in. Judged by the
// rows alone: none is gone that was written within `keep` and is among the last `keep_rows`.
import { setTimeout as pause } from 'node:timers/promises';
import { tableBench, tableConf } from '../../features/tables/bench.ts';
import type { TestDatabase } from '../../features/tables/databases.ts';
import { freePort } from '../../harness/port.ts';
import type { Random } from '../../harness/random.ts';
import { poll } from '../../harness/wait.ts';

const KEEP_MS = 2000;
const KEEP_ROWS = 30;
const DAY_MS = 24 * 3_600_000;
/** Far more than are written in a scene, so that no key comes twice. The key wraps after the first 40. */
const KEYS = 100_000;
const KINDS = ['own', 'none', 'wrapping', 'copied'] as const;

export interface DeletingScene {
  readonly key: (typeof KINDS)[number];
  readonly by: 'keep' | 'keep_rows';
}

export const DELETING_SCENES: readonly DeletingScene[] = KINDS.flatMap((key) =>
  (['keep', 'keep_rows'] as const).map((by) => ({ key, by })),
);

async function create(db: TestDatabase, table: string, key: DeletingScene['key']): Promise<void> {
  const columns = `job_id VARCHAR(40) UNIQUE, "time" ${db.dialect.time} NULL`;
  if (key === 'none')
    await db.sql(`CREATE TABLE ${table} (n INTEGER PRIMARY KEY, ${columns})${db.server ? '' : ' WITHOUT ROWID'}`);
  else if (key !== 'own')
    await db.sql(`CREATE TABLE ${table} (id ${db.dialect.serial} PRIMARY KEY, n INTEGER, ${columns})`);
  for (let i = 0; key === 'copied' && i < 2 * KEEP_ROWS; i++)
    await db.sql(`INSERT INTO ${table} (id, n, "time") VALUES (${KEYS + i}, -1, '2022-01-01 00:00:00')`);
}

export async function rowsUnderDeleting(db: TestDatabase, random: Random, steps: number, { key, by }: DeletingScene) {
  const table = `pruned_${await freePort()}`;
  await create(db, table, key);
  const bench = await tableBench();
  const id = key === 'wrapping' ? `, id = "(int(payload.n) + ${KEYS - 40}) % ${KEYS} + 1"` : '';
  const limit = by === 'keep' ? `keep = ${KEEP_MS}ms` : `keep_rows = ${KEEP_ROWS}`;
  const set = `n = "payload.n", time = "has(payload.t) ? payload.t : dyn(now)"${id}`;
  const use = (i: number) => bench.use(tableConf(table, `${db.keys()}, ${limit}, queue.max_count = ${KEYS + i}`, set));
  const left = async () => new Set((await db.sql(`SELECT n FROM ${table}`)).map(([n]) => Number(n)));
  /** By reading. It is written later than that. */
  const sentMs: number[] = [];
  let emptiedAt = 0;
  const complaints: string[] = [];
  // Without a serial, only the running writer knows which rows have come last.
  const isRemembered = by === 'keep_rows' && key !== 'own';
  const events: Record<string, () => unknown> = {
    clock: () => (bench.clock.aheadMs = random.pick([0, 0, -700 * DAY_MS, -Date.now(), 400 * DAY_MS, -5000])),
    wait: () => pause(random.below(KEEP_MS / 2)),
    ...(!isRemembered && { reload: () => use(1 + random.below(1000)) }),
    async empty() {
      if (random.below(3) > 0) return;
      await db.sql(`${db.server ? 'TRUNCATE' : 'DELETE FROM'} ${table}`);
      emptiedAt = sentMs.length;
    },
  };
  const counts: Record<string, number> = {};
  try {
    await use(0);
    for (let step = 0; step < steps && complaints.length === 0; step++) {
      const rows = Array.from({ length: 1 + random.below(10) }, () => {
        const t = random.pick([
          undefined,
          undefined,
          undefined,
          null,
          step,
          '2021-03-04T05:06:07Z',
          Date.now() + DAY_MS,
        ]);
        return JSON.stringify({ n: sentMs.push(performance.now()) - 1, t });
      });
      await bench.send(table, rows);
      await bench.drained(table);
      const event = random.pick(Object.keys(events));
      counts[event] = (counts[event] ?? 0) + 1;
      await events[event]();
      const found = await left();
      const isOwed = (n: number): boolean =>
        by === 'keep' ? performance.now() - sentMs[n] < KEEP_MS : n >= sentMs.length - KEEP_ROWS;
      const gone = [...sentMs.keys()].filter((n) => n >= emptiedAt && isOwed(n) && !found.has(n));
      if (gone.length > 0) complaints.push(`after ${event} in step ${step}, these rows are gone: ${gone}`);
    }
    // It must still delete: with a serial of its own, all but the rows from the future.
    bench.clock.aheadMs = 0;
    const future = `"time" > '${new Date(Date.now() + DAY_MS / 2).toISOString().slice(0, 19).replace('T', ' ')}'`;
    const count = async (where: string) => Number((await db.sql(`SELECT count(*) FROM ${table} WHERE ${where}`))[0][0]);
    const isDone = async () => (await count('n >= 0')) <= (by === 'keep' ? await count(future) : KEEP_ROWS);
    if (key === 'own' && !(await poll(isDone))) complaints.push(`${await count('n >= 0')} rows stay`);
    return { events: counts, readings: sentMs.length, left: (await left()).size, complaints };
  } finally {
    await bench.stop();
  }
}
