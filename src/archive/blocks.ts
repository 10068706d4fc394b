// Finds recorded messages by topic. Called by recordings.ts, on the thread of the archive.
// The index by topic is divided into blocks of consecutive messages. One index over the whole file would rewrite a page
// of 4 KB for each message as soon as there are many topics; here a batch touches only the newest block. The table
// `block` has the span of time of each; spans overlap where the clock was set back.
import type { Database } from '../store/driver.ts';

/** The block of a row of `message`: 16,384 messages. SQLite uses the index only for exactly this expression. */
export const BLOCK = 'id >> 14';
const BY_BLOCK = 'message INDEXED BY message_block';

/** SQL that adds the messages after `lastId` to their blocks. */
export function countBlocks(lastId: number): string {
  return `INSERT INTO block SELECT ${BLOCK}, min(time), max(time), count(*) FROM message NOT INDEXED
    WHERE id > ${lastId} GROUP BY 1 ON CONFLICT (number) DO UPDATE SET oldest = min(oldest, excluded.oldest),
    newest = max(newest, excluded.newest), messages = messages + excluded.messages;`;
}

/** A place in the order of all messages. */
export interface ArchivePosition {
  readonly time: number;
  readonly id: number;
}

export interface PageQuery {
  /** Wall-clock milliseconds, both included. */
  readonly from: number;
  readonly to: number;
  readonly newestFirst: boolean;
  /** Only what follows it. */
  readonly position: ArchivePosition | null;
  readonly limit: number;
}

export type FoundMessage = [time: number, id: number, topic: string, flags: number];

/** One page of the messages of these topic ids, null = of all topics. O(blocks x topics) for topics with few. */
export function findPage(db: Database, topics: readonly number[] | null, query: PageQuery): FoundMessage[] {
  const { newestFirst, position, limit } = query;
  const [order, behind, sign] = newestFirst ? ['DESC', '<', -1] : ['ASC', '>', 1];
  const from = Math.floor(position === null || newestFirst ? query.from : Math.max(query.from, position.time));
  const to = Math.floor(position === null || !newestFirst ? query.to : Math.min(query.to, position.time));
  const select = 'SELECT time, id, (SELECT name FROM topic WHERE topic.id = message.topic), flags';
  const after = position === null ? '' : `AND (time, id) ${behind} (${position.time}, ${position.id})`;
  const rest = `time BETWEEN ${from} AND ${to} ${after} ORDER BY time ${order}, id ${order} LIMIT ${limit}`;
  if (topics === null) return db.prepare(`${select} FROM message WHERE ${rest}`, true).all([]) as FoundMessage[];
  const blocks = `SELECT number, ${newestFirst ? 'newest' : 'oldest'} FROM block
    WHERE newest >= ${from} AND oldest <= ${to} ORDER BY 2 ${order}`;
  const within = db.prepare(`${select} FROM ${BY_BLOCK} WHERE ${BLOCK} = ? AND topic IN (${topics}) AND ${rest}`, true);
  const page: FoundMessage[] = [];
  for (const [block, begins] of db.prepare(blocks, true).all([]) as [number, number][]) {
    if (page.length >= limit && sign * (begins - page[limit - 1][0]) > 0) break;
    page.push(...(within.all([block]) as FoundMessage[]));
    page.sort((a, b) => sign * (a[0] - b[0] || a[1] - b[1])).splice(limit);
  }
  return page;
}

/** SQL for the newest time of the row of `topic` in the last block that has it, NULL when it has no message. */
export const NEWEST = `(SELECT
  (SELECT max(time) FROM ${BY_BLOCK} WHERE ${BLOCK} = +number AND topic = topic.id) AS found
  FROM block WHERE found IS NOT NULL ORDER BY number DESC LIMIT 1)`;
