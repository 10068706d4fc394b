// Finds recorded messages by topic. Runs on the archive thread. The topic index is partitioned into blocks of
// consecutive messages. With many topics, a single index would rewrite a 4 KB page per message; here a batch touches
// only the newest block. The table `block` holds each block's time range; ranges overlap if the clock was set back.
import type { Database, Row } from '../../core/store/sqlite/driver.ts';
import { bytesOf, textOf } from './columns.ts';

/** The block of a row of `message`: 16,384 messages. SQLite uses the index only for exactly this expression. */
export const BLOCK = 'id >> 14';
const BY_BLOCK = 'message INDEXED BY message_block';

/** SQL that adds the messages after `lastId` to their blocks. */
export function countBlocks(lastId: number): string {
  return `INSERT INTO block SELECT ${BLOCK}, min(time), max(time), count(*) FROM message NOT INDEXED
    WHERE id > ${lastId} GROUP BY 1 ON CONFLICT (number) DO UPDATE SET oldest = min(oldest, excluded.oldest),
    newest = max(newest, excluded.newest), messages = messages + excluded.messages;`;
}

/** A position in the order of all messages. */
export interface ArchivePosition {
  readonly time: number;
  readonly id: number;
}

export interface PageQuery {
  /** Wall-clock milliseconds, inclusive. */
  readonly from: number;
  readonly to: number;
  readonly newestFirst: boolean;
  /** The page starts after this position. */
  readonly position: ArchivePosition | null;
  readonly limit: number;
}

export type FoundMessage = [time: number, id: number, topic: string, flags: number];

function foundOf([time, id, topic, flags]: Row): FoundMessage {
  return [Number(time), Number(id), textOf(topic), Number(flags)];
}

/** One page of messages for these topic ids, null = all topics. O(blocks x topics) for sparse topics. */
export function findPage(db: Database, topics: readonly number[] | null, query: PageQuery): FoundMessage[] {
  const { newestFirst, position, limit } = query;
  const [order, behind, sign] = newestFirst ? ['DESC', '<', -1] : ['ASC', '>', 1];
  const from = Math.floor(position === null || newestFirst ? query.from : Math.max(query.from, position.time));
  const to = Math.floor(position === null || !newestFirst ? query.to : Math.min(query.to, position.time));
  const topic = `SELECT ${bytesOf('name')} FROM topic WHERE topic.id = message.topic`;
  const select = `SELECT time + 0, id, (${topic}), flags & 7`;
  const after = position === null ? '' : `AND (time, id) ${behind} (${position.time}, ${position.id})`;
  const rest = `time BETWEEN ${from} AND ${to} ${after} ORDER BY time ${order}, id ${order} LIMIT ${limit}`;
  if (topics === null) return db.prepare(`${select} FROM message WHERE ${rest}`, true).all([]).map(foundOf);
  const blocks = `SELECT number, ${newestFirst ? 'newest' : 'oldest'} FROM block
    WHERE newest >= ${from} AND oldest <= ${to} ORDER BY 2 ${order}`;
  const within = db.prepare(`${select} FROM ${BY_BLOCK} WHERE ${BLOCK} = ? AND topic IN (${topics}) AND ${rest}`, true);
  const page: FoundMessage[] = [];
  for (const [block, begins] of db.prepare(blocks, true).all([]) as [number, number][]) {
    if (page.length >= limit && sign * (begins - page[limit - 1][0]) > 0) break;
    page.push(...within.all([block]).map(foundOf));
    page.sort((a, b) => sign * (a[0] - b[0] || a[1] - b[1])).splice(limit);
  }
  return page;
}

/** SQL for the newest time of a `topic` row in the last block that contains it; NULL if it has no messages. */
export const NEWEST = `(SELECT
  (SELECT max(time) FROM ${BY_BLOCK} WHERE ${BLOCK} = +number AND topic = topic.id) AS found
  FROM block WHERE found IS NOT NULL ORDER BY number DESC LIMIT 1)`;
