// Writes each job once into an SQLite database, for the gateway of database/tidegate.conf.
// That is each reading once if devices publish at QoS 2. At QoS 1, a reading that is sent again is a new job.
// Run it with: npm install libsql && npx tsx writer.mts [FILE]
// Payloads are text, so compare numbers like this: SELECT * FROM readings WHERE CAST(payload AS REAL) > 30
import { setImmediate } from 'node:timers/promises';
import Database from 'libsql';
import { dial, type MessageJson } from 'tidegate/nng';

const database = new Database(process.argv[2] ?? 'readings.db');
database.exec(`PRAGMA busy_timeout = 10000; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS readings (job_id TEXT UNIQUE, time INTEGER, topic TEXT, payload)`);
// A job that comes again has the same id. A job without an id gets NULL, which never conflicts.
const insert = database.prepare('INSERT INTO readings VALUES (?, ?, ?, ?) ON CONFLICT (job_id) DO NOTHING');
const waiting: unknown[][] = [];
let commit: Promise<void>;

function insertAll(rows: unknown[][]): void {
  try {
    database.exec('BEGIN IMMEDIATE');
    for (const row of rows) insert.run(row);
    database.exec('COMMIT');
  } finally {
    // On a full disk, SQLite has rolled back already.
    if (database.inTransaction) database.exec('ROLLBACK');
  }
}

// All waiting jobs share one commit. If it fails, they all throw, and the gateway sends them again.
function store(frame: Buffer): Promise<void> {
  const [head, id] = /^(\w*)#/.exec(String(frame)) ?? [''];
  const { time, topic, payload, payload_base64 = '' }: MessageJson = JSON.parse(String(frame).slice(head.length));
  if (waiting.length === 0) commit = setImmediate().then(() => insertAll(waiting.splice(0)));
  waiting.push([id || null, time ?? null, topic, payload ?? Buffer.from(payload_base64, 'base64')]);
  return commit;
}

const socket = await dial('rep0', 'ipc:///tmp/tidegate-database.ipc');
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => socket.close());
await socket.serve(store, { concurrency: 256 });
database.close();
