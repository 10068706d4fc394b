// Writes every reading into an SQLite database. Run it with: npm install libsql && npx tsx writer.mts [FILE]
import Database from 'libsql';
import { dial, type MessageJson } from 'tidegate/nng';

const database = new Database(process.argv[2] ?? 'readings.db');
database.exec(`PRAGMA busy_timeout = 30000; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS readings (time INTEGER, topic TEXT, payload, UNIQUE (time, topic, payload))`);
// After a crash, a reading can come again. It then has the same time of arrival, and is ignored.
const insert = database.prepare('INSERT OR IGNORE INTO readings VALUES (?, ?, ?)');

const socket = await dial('rep0', 'ipc:///tmp/tidegate-database.ipc');
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => socket.close());
// The gateway keeps a reading until this function has returned, which is after the commit.
await socket.serve(async (frame) => {
  const { time, topic, payload, payload_base64 = '' }: MessageJson = JSON.parse(String(frame));
  insert.run(time ?? null, topic, payload ?? Buffer.from(payload_base64, 'base64'));
});
database.close();
