// The thread of one SQLite file: runs the writers of its tables for threads.ts.
import { parentPort, workerData } from 'node:worker_threads';
import { SqliteTable } from './sqlite.ts';
import { SqliteFile } from './sqlite-file.ts';
import type { ThreadRequest } from './threads.ts';
import { TableWriter, unavailable, type WriteOutcome } from './writer.ts';

const file = new SqliteFile(workerData.path);
const writers = new Map<number, TableWriter>();

async function serve({ writer: id, table, task, ...settings }: ThreadRequest): Promise<WriteOutcome> {
  if (task === 'close') {
    writers.delete(id);
    if (writers.size === 0) file.close();
    return unavailable('it is closed');
  }
  const writer = writers.get(id) ?? new TableWriter(new SqliteTable(file, table), settings, () => performance.now());
  writers.set(id, writer);
  if ('rows' in task) return writer.write(task);
  return 'trim' in task ? writer.trim(task.trim) : writer.forecast(task.forecast);
}

// SQLite never waits for an event, so each request is answered before the next is read.
parentPort?.on('message', async (request: ThreadRequest) => {
  parentPort?.postMessage(await serve(request));
  // Only the end of the thread lets go of the old file's locks and shared memory.
  if (file.isReplaced) process.exit();
});
