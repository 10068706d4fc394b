// `tidegate ctl follow`, `drops` and `books`: where messages go, and why some do not arrive.
import type { Command } from 'commander';
import { withNoun } from '../../../core/base/text/plural.ts';
import type { ReceiverBookJson } from '../../admin/api/books.ts';
import type { DropJson } from '../../admin/api/drops.ts';
import type { PathJson, PathStepJson } from '../../admin/api/follow.ts';
import type { InputOf } from '../../admin/client.ts';
import { sentEvents } from './event-stream.ts';
import { type Column, column, facts, printable, table, timeColumn, widthOf } from './table.ts';
import { type Adder, LIMIT_OPTION, say, type Work, wholeNumber } from './work.ts';

interface FollowOptions {
  readonly client?: string;
  readonly bridge?: string;
  readonly seconds: number;
  readonly count: number;
}

/** More than the gateway remembers. */
const ALL_DROPS = 100_000;
const KEPT_NOTE = '\nResults of work were rejected, but their jobs were kept: see `tidegate ctl queue list`.\n';

const DROP_COLUMNS: readonly Column<DropJson>[] = [
  timeColumn('TIME', 'time'),
  column('COUNT', 'count', true),
  column('TOPIC', 'topic'),
  column('SOURCE', 'source'),
  column('RECEIVER', 'receiver'),
  column('REASON', 'reason'),
  column('KEY', 'key'),
  column('WHY', 'text'),
];

const BOOK_COLUMNS: readonly Column<ReceiverBookJson>[] = [
  column('RECEIVER', 'receiver'),
  column('OFFERED', 'offered', true),
  column('DELIVERED', 'delivered', true),
  column('QUEUED', 'queued', true),
  column('DROPPED', 'dropped', true),
];

/** Printable ASCII as it is, other bytes as \xNN. */
function bytesText(base64: string): string {
  const text = Buffer.from(base64, 'base64').toString('latin1');
  return `"${text.replaceAll(/[^ !#-[\]-~]/g, (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}

function stepText({ result, detail, text, key, frame_base64: frame }: PathStepJson): string {
  if (result === 'nobody') return 'no subscription, bridge or rule matches';
  const parts = [detail, text, key && `see ${key}`, frame !== undefined && `frame ${bytesText(frame)}`];
  const said = parts.filter((part) => typeof part === 'string' && part !== '');
  return said.length === 0 ? result : `${result}: ${said.join('; ')}`;
}

function pathText({ time, source, topic, qos, retain, bytes, payload, steps, omitted }: PathJson): string {
  const about = qos === undefined ? '' : `  QoS ${qos}${retain ? ', retained' : ''}, ${withNoun(bytes ?? 0, 'byte')}`;
  const head = `${new Date(time).toISOString()}  ${source} -> ${topic}${about}${payload ? `  ${payload}` : ''}`;
  const names = steps.map(({ stage, party }) => party || stage);
  const width = widthOf(names);
  const lines = steps.map((one, i) => `  ${names[i].padEnd(width)}  ${stepText(one)}`);
  if (omitted > 0) lines.push(`  and ${omitted} more receivers`);
  return `${[head, ...lines].map(printable).join('\n')}\n`;
}

async function follow(work: Work, options: FollowOptions, [topic]: readonly string[]): Promise<void> {
  const { client, bridge, seconds, count } = options;
  const asked = { topic: topic || undefined, client, bridge, seconds, limit: count };
  for await (const { name, data } of sentEvents(await work.client.stream('GET /follow', asked))) {
    const value = JSON.parse(data);
    if (name === 'path') say(work, value, pathText(value));
    else if (name === 'open') work.io.stderr.write(`following for ${seconds} s\n`);
    else if (name === 'skipped')
      work.io.stderr.write(`${withNoun(Number(value.count), 'message')} skipped: too many to show\n`);
  }
}

async function books(work: Work): Promise<void> {
  const { data } = await work.call('GET /books');
  const { receivers, kept, ...totals } = data;
  const lines = facts(Object.entries({ ...totals, dropped: totals.dropped - kept }));
  say(work, data, `${lines}\n${table(BOOK_COLUMNS, receivers)}`);
}

function withoutKept({ kept = 0, ...drop }: DropJson): DropJson {
  return { ...drop, count: drop.count - kept, kept: 0 };
}

/** Lists what is lost. Attempts whose message is kept only get a note. */
async function drops(work: Work, options: InputOf<'GET /drops'> & { readonly limit: number }): Promise<void> {
  let { data } = await work.call('GET /drops', options);
  const anyKept = data.some(({ kept }) => kept > 0);
  if (anyKept) ({ data } = await work.call('GET /drops', { ...options, limit: ALL_DROPS }));
  const rows = data
    .map(withoutKept)
    .filter(({ count }) => count > 0)
    .slice(0, options.limit);
  const anyJobKept = data.some(({ kept, reason }) => kept > 0 && reason !== 'dead-letter');
  say(work, rows, table(DROP_COLUMNS, rows) + (anyJobKept ? KEPT_NOTE : ''));
}

/** Adds `follow`, `drops` and `books`. */
export function addFollowCommands(ctl: Command, add: Adder): void {
  add<FollowOptions>(ctl, 'follow [filter]', "each live message's path: rights, checks, rules, receivers", follow)
    .option('--client <id>', 'only messages from or for this client')
    .option('--bridge <name>', 'only messages from or for this bridge')
    .option('--seconds <n>', 'stop after this time, at most 600', wholeNumber, 60)
    .option('--count <n>', 'stop after this many messages, at most 10000', wholeNumber, 1000);
  add(ctl, 'drops', 'the latest dropped messages and why, newest first', drops)
    .option('--reason <reason>', 'only this reason')
    .option('--search <text>', 'part of the topic, source or receiver')
    .option(...LIMIT_OPTION, 50);
  add(ctl, 'books', 'messages offered, delivered, queued and dropped, for each receiver', books);
}
