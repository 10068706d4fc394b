// `tidegate ctl topics` and the busiest topics in `ctl top`: per-topic rates and totals. Called by ctl.ts and top.ts.
// The gateway computes the rates over the last few seconds.
import type { Command } from 'commander';
import { GatewayError } from '../../base/errors.ts';
import type { CtlClient } from './client.ts';
import { column, sizeColumn, sizeText, type TableRow, table } from './table.ts';
import { type Adder, query, rowOf, rowsOf, say } from './work.ts';

/** Rows per request; the gateway's maximum. */
const PAGE_ROWS = 10_000;

function perSecond(value: unknown): string {
  const number = typeof value === 'number' ? value : 0;
  return number === 0 ? '0' : number.toFixed(number < 10 ? 2 : 0);
}

const RATES = [
  column('TOPIC', 'topic'),
  { title: 'MSGS/S', right: true, value: (row: TableRow) => perSecond(row.messages_rate) },
  { title: 'BYTES/S', right: true, value: (row: TableRow) => sizeText(Math.round(Number(row.bytes_rate))) },
];
const COLUMNS = [...RATES, column('MESSAGES', 'messages', true), sizeColumn('BYTES', 'bytes')];

interface TopicOptions {
  readonly filter?: string;
  readonly prefix?: string;
  readonly search?: string;
  readonly values?: boolean;
  readonly sort: string;
  readonly limit: number;
}

/** Deduplicates by topic, since rows may move between pages. */
async function list(client: CtlClient, options: TopicOptions): Promise<{ rows: TableRow[]; meta: TableRow }> {
  const { filter, prefix, search, sort, limit } = options;
  const path = options.values === true ? '/values' : '/topics';
  const found = new Map<unknown, TableRow>();
  let meta: TableRow = {};
  for (let page = 1; page === 1 || found.size < limit; page++) {
    const paged = { page: String(page), limit: String(Math.max(1, Math.min(limit, PAGE_ROWS))) };
    const reply = await client.call('GET', `${path}${query({ filter, prefix, search, sort, ...paged })}`);
    meta = reply.meta;
    for (const row of rowsOf(reply.data)) found.set(row.topic, row);
    if (meta.hasnext !== true) break;
  }
  return { rows: [...found.values()].slice(0, limit), meta };
}

function sumLine(title: string, sum: TableRow): string {
  const rates = `${perSecond(sum.messages_rate)} messages and ${sizeText(Math.round(Number(sum.bytes_rate)))} a second`;
  return `${title}: ${rates}, ${String(sum.messages)} messages in all\n`;
}

/** Adds `topics`. */
export function addTopicCommand(ctl: Command, add: Adder, wholeNumber: (text: string) => number): void {
  add<TopicOptions>(ctl, 'topics', 'traffic per topic, busiest first', async (work, options) => {
    const { rows, meta } = await list(work.client, options);
    const others = rowOf(meta.others);
    const rest = Number(others.messages) > 0 ? sumLine('topics not counted individually', others) : '';
    const columns = options.values === true ? [...COLUMNS, column('LAST VALUE', 'value')] : COLUMNS;
    say(work, rows, `${table(columns, rows)}${sumLine(`${String(meta.count)} topics`, rowOf(meta.sum))}${rest}`);
  })
    .option('--values', "with the beginning of each topic's last message")
    .option('--filter <filter>', 'topic filter; "$SYS/#" for the gateway\'s own')
    .option('--prefix <text>', 'topic prefix')
    .option('--search <text>', 'part of the topic')
    .option(
      '--sort <key>',
      'topic, messages, bytes, messages_rate or bytes_rate; prefix - for descending order',
      '-messages_rate',
    )
    .option('--limit <rows>', 'maximum number of rows', wholeNumber, 50);
}

/** A table of the topics with the highest message rates; empty if there are none or the request fails. */
export async function busiest(client: CtlClient, limit: number): Promise<string> {
  if (limit === 0) return '';
  try {
    const { rows } = await list(client, { sort: '-messages_rate', limit });
    const busy = rows.filter((row) => Number(row.messages_rate) > 0);
    return busy.length === 0 ? '' : `\n${table(RATES, busy)}`;
  } catch (error) {
    if (error instanceof GatewayError) return '';
    throw error;
  }
}
