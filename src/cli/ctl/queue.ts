// `tidegate ctl queue`: lists queues; shows, exports, purges, retries and moves their messages. Called by ctl.ts.
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import type { QueuedMessageJson, QueueJson, QueueMovedJson, QueuePurgedJson } from '../../admin/api/queues.ts';
import { GatewayError } from '../../base/errors.ts';
import { type Column, column, durationText, sizeColumn } from './table.ts';
import {
  type Adder,
  fetchRows,
  printExport,
  query,
  rowOf,
  say,
  showList,
  showPages,
  type Work,
  wholeNumber,
} from './work.ts';

/** The gateway needs two looks this far apart to know a rate. */
const SAMPLE_MS = 1100;

interface DeadOption {
  readonly dead?: boolean;
}

function timeText(ms: number | null): string {
  return ms === null ? '' : durationText(ms / 1000);
}

function noteOf({ state, key, moving_to: to }: QueueJson): string {
  if (to !== null) return `moving to ${to}`;
  if (state === 'unclaimed') return 'not configured: move or delete it';
  return key === null ? '' : `see ${key}`;
}

const QUEUES: readonly Column<QueueJson>[] = [
  column('QUEUE', 'name'),
  column('STATE', 'state'),
  column('MESSAGES', 'messages', true),
  sizeColumn('BYTES', 'bytes'),
  { title: 'OLDEST', right: true, value: (row) => timeText(row.messages > 0 ? row.oldest_age_ms : null) },
  { title: 'FULL IN', right: true, value: (row) => timeText(row.full_in_ms || null) },
  { title: 'EMPTY IN', right: true, value: (row) => timeText(row.empty_in_ms || null) },
  column('DEAD', 'dead_letters', true),
  { title: 'NOTE', value: noteOf },
];

const MESSAGES: readonly Column<QueuedMessageJson>[] = [
  { title: 'QUEUED', value: (row) => new Date(row.queued_at).toISOString() },
  column('TOPIC', 'topic'),
  column('QOS', 'qos', true),
  sizeColumn('BYTES', 'bytes'),
  { title: 'PAYLOAD', value: (row) => row.payload ?? row.payload_base64 },
];
const DEAD_LETTERS = [...MESSAGES.slice(0, -1), column<QueuedMessageJson>('REASON', 'reason'), ...MESSAGES.slice(-1)];

function pathOf(name: string, options?: DeadOption): string {
  const part = options === undefined ? '' : options.dead === true ? '/dead-letters' : '/messages';
  return `/queues/${encodeURIComponent(name)}${part}`;
}

async function list(work: Work, { search, limit }: { search?: string; limit: number }): Promise<void> {
  const first = await fetchRows<QueueJson>(work, `/queues${query({ search })}`);
  const unknown = (row: QueueJson): boolean => row.messages > 0 && row.bytes_per_second === null;
  if (first.some((row) => row.state === 'online' && unknown(row))) await pause(SAMPLE_MS);
  await showPages(work, '/queues', { search }, QUEUES, limit);
}

async function purge(work: Work, path: string): Promise<void> {
  const { data } = await work.client.call('DELETE', path);
  say(work, data, `${rowOf<QueuePurgedJson>(data).purged} dropped\n`);
}

/** Fails if the target had no room for any. */
async function move(work: Work, path: string, body?: object): Promise<void> {
  const { data } = await work.client.call('POST', path, body);
  const { moved = 0, left = 0, running } = rowOf<QueueMovedJson>(data);
  if (moved === 0 && left > 0 && running !== true)
    throw new GatewayError('CLI-FAILED', 'nothing was moved: the queue that would take the messages is full');
  const rest = running === true ? `, ${left} follow in the background` : left > 0 ? `, ${left} left` : '';
  say(work, data, `${moved} moved${rest}\n`);
}

/** Adds the subcommands of `queue`. */
export function addQueueCommands(ctl: Command, add: Adder): void {
  const queue = ctl.command('queue').description('the queues of bridges, the webhook and sessions');
  const dead = ['--dead', 'its dead letters instead'] as const;
  add<{ search?: string; limit: number }>(queue, 'list', 'depth, age, and time until full or empty', list, true)
    .option('--search <text>', 'part of the name')
    .option('--limit <rows>', 'maximum number of rows', wholeNumber, 100_000);
  add<DeadOption & { limit: number }>(queue, 'peek <name>', 'show the first messages', (work, options, [name]) =>
    showList(work, `${pathOf(name, options)}?limit=${options.limit}`, options.dead === true ? DEAD_LETTERS : MESSAGES),
  )
    .option(...dead)
    .option('--limit <rows>', 'maximum number of rows', wholeNumber, 20);
  add<DeadOption>(queue, 'export <name>', 'all messages on standard output, as JSON lines', (work, options, [name]) =>
    printExport(work, `${pathOf(name, options)}/export`),
  ).option(...dead);
  add<DeadOption>(queue, 'purge <name>', 'drop the waiting messages', (work, options, [name]) =>
    purge(work, pathOf(name, options)),
  ).option(...dead);
  add(queue, 'retry <name>', 'put the dead letters at the end of the queue', (work, _, [name]) =>
    move(work, `${pathOf(name, { dead: true })}/retry`),
  );
  add(
    queue,
    'move <name> <to>',
    'hand the messages over to another bridge, such as a renamed one',
    (work, _, [name, to]) => move(work, `${pathOf(name)}/move`, { to }),
  );
  add(queue, 'delete <name>', 'delete a queue whose receiver is not configured', (work, _, [name]) =>
    purge(work, pathOf(name)),
  );
}
