// `tidegate ctl topics` and the busiest topics in `ctl top`: per-topic rates and totals. The gateway computes the rates
// over the last few seconds.
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import { withNoun } from '../../../core/base/text/plural.ts';
import type { TopicMetaJson, TopicValueJson, TotalsJson, TrafficJson } from '../../admin/api/topics.ts';
import type { InputOf } from '../../admin/client.ts';
import type { CtlClient } from './client.ts';
import { type Column, column, sizeColumn, sizeText, table } from './table.ts';
import { type Adder, LIMIT_OPTION, say } from './work.ts';

/** Rows per request; the gateway's maximum. */
const PAGE_ROWS = 10_000;

function perSecond(number: number): string {
  return number === 0 ? '0' : number.toFixed(number < 10 ? 2 : 0);
}

/** `value` only with --values. */
type TopicRow = TrafficJson & Partial<TopicValueJson>;

const RATES: readonly Column<TopicRow>[] = [
  column('TOPIC', 'topic'),
  { title: 'MSGS/S', right: true, value: (row) => perSecond(row.messages_rate) },
  { title: 'BYTES/S', right: true, value: (row) => sizeText(Math.round(row.bytes_rate)) },
];
const COLUMNS: readonly Column<TopicRow>[] = [
  ...RATES,
  column('MESSAGES', 'messages', true),
  sizeColumn('BYTES', 'bytes'),
];

type TopicOptions = InputOf<'GET /topics'> & { readonly limit: number; readonly values?: boolean };

/** Deduplicates by topic, since rows may move between pages. */
async function list(client: CtlClient, options: TopicOptions): Promise<{ rows: TopicRow[]; meta: TopicMetaJson }> {
  const { values, limit: most, ...asked } = options;
  const limit = Math.max(1, Math.min(most, PAGE_ROWS));
  const found = new Map<string, TopicRow>();
  for (let page = 1; ; page++) {
    const { data, meta } = await client.call(values === true ? 'GET /values' : 'GET /topics', {
      ...asked,
      page,
      limit,
    });
    for (const row of data) found.set(row.topic, row);
    if (!meta.hasnext || found.size >= most) return { rows: [...found.values()].slice(0, most), meta };
  }
}

function sumLine(title: string, sum: TotalsJson): string {
  const rates = `${perSecond(sum.messages_rate)} messages and ${sizeText(Math.round(sum.bytes_rate))} a second`;
  return `${title}: ${rates}, ${withNoun(sum.messages, 'message')} in all\n`;
}

/** Adds `topics`. */
export function addTopicCommand(ctl: Command, add: Adder): void {
  add<TopicOptions>(ctl, 'topics', 'traffic per topic, busiest first', async (work, options) => {
    const { rows, meta } = await list(work.client, options);
    const rest = meta.others.messages > 0 ? sumLine('topics not counted individually', meta.others) : '';
    const columns = options.values === true ? [...COLUMNS, column<TopicRow>('LAST VALUE', 'value')] : COLUMNS;
    say(work, rows, `${table(columns, rows)}${sumLine(withNoun(meta.count, 'topic'), meta.sum)}${rest}`);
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
    .option(...LIMIT_OPTION, 50);
}

/** A table of the topics with the highest message rates; empty if there are none or the request fails. */
export async function busiest(client: CtlClient, limit: number): Promise<string> {
  if (limit === 0) return '';
  try {
    const { rows } = await list(client, { sort: '-messages_rate', limit });
    const busy = rows.filter((row) => row.messages_rate > 0);
    return busy.length === 0 ? '' : `\n${table(RATES, busy)}`;
  } catch (error) {
    if (error instanceof GatewayError) return '';
    throw error;
  }
}
