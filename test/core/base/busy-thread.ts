// A thread that is inside SQLite nearly all the time. Run by thread.test.ts.
import { parentPort } from 'node:worker_threads';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';

const SLOW = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT max(i) FROM n';
const statement = openDatabase(':memory:').prepare(SLOW, true);
for (;;) {
  parentPort?.postMessage(statement.all([]));
}
