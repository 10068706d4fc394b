// A table's SQLite file while other programs read it.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { tempFolder } from '../../harness/folders.ts';
import { until } from '../../harness/wait.ts';
import { readings, type TableBench, tableBench, tableConf } from './bench.ts';

/** Another program with the file open. `ask` resolves when it has run the statements. */
function reader(file: string) {
  const child = spawn('sqlite3', [file], { stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(child, 'exit');
  onTestFinished(() => void child.kill());
  return {
    async ask(sql: string): Promise<void> {
      child.stdin.write(`${sql}\n`);
      await once(child.stdout, 'data');
    },
    async end(): Promise<void> {
      child.stdin.end();
      await ended;
    },
  };
}

describe.skipIf(spawnSync('sqlite3', ['-version']).status !== 0)('a table with readers (needs sqlite3)', () => {
  let bench: TableBench;
  beforeAll(async () => {
    bench = await tableBench();
  });
  afterAll(() => bench.stop());

  it.each(['moved', 'moved with its log', 'deleted'])(
    'starts a new file if the old one is %s during a query, and the old one has all its rows',
    async (fate) => {
      const [file, archived] = [join(tempFolder(), 'live.db'), join(tempFolder(), 'old.db')];
      const rows = (name: string) =>
        String(spawnSync('sqlite3', [name, 'SELECT group_concat(n) FROM live']).stdout).trim();
      const write = (first: number, end: number) =>
        bench.send('live', readings(first, end)).then(() => bench.drained('live'));
      await bench.use(tableConf('live', `path = "${file}"`));
      await write(0, 2);
      const dashboard = reader(file);
      await dashboard.ask('BEGIN; SELECT count(*) FROM live;');
      await write(2, 4);
      if (fate === 'deleted') rmSync(file);
      else for (const end of fate === 'moved' ? [''] : ['', '-shm', '-wal']) renameSync(file + end, archived + end);
      await write(4, 6);
      await dashboard.end();
      await write(6, 7);
      expect(rows(file)).toBe('4,5,6');
      if (fate !== 'deleted') expect(rows(archived)).toBe('0,1,2,3');
    },
  );

  it('keeps its log small under queries that overlap, and reports one that never ends', async () => {
    const file = join(tempFolder(), 'read.db');
    const write = () => bench.send('read', Array(10).fill('x'.repeat(200_000))).then(() => bench.drained('read'));
    const warning = () => bench.gateway.faults().find(({ part }) => part === 'tables.read')?.problem;
    await bench.use(tableConf('read', `path = "${file}"`, ''));
    await write();
    const readers = [reader(file), reader(file)];
    for (const one of readers) await one.ask('BEGIN; SELECT count(*) FROM read;');
    let overlaps = true;
    const querying = (async () => {
      for (let i = 0; overlaps; i++) await readers[i % 2].ask('COMMIT; BEGIN; SELECT count(*) FROM read;');
    })();
    const sizes = [];
    for (let i = 0; i < 20; i++) sizes.push(await write().then(() => statSync(`${file}-wal`).size));
    overlaps = false;
    await querying;
    expect([Math.max(...sizes) < 21_000_000, warning()]).toEqual([true, undefined]);
    for (let i = 0; i < 10; i++) await write();
    expect([warning(), bench.logged('TAB-READERS', 'read').length]).toEqual([
      expect.stringContaining('another program'),
      1,
    ]);
    for (const one of readers) await one.end();
    await until(() => warning() === undefined);
    expect([bench.total('rows', 'read'), bench.total('failures', 'read')]).toEqual([310, 0]);
  });
});
