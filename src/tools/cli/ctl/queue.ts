// `tidegate ctl queue`: lists queues; shows, exports, purges, retries and moves their messages.
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import type { QueuedMessageJson, QueueJson } from '../../admin/api/queues.ts';
import type { ReplyOf } from '../../admin/client.ts';
import { nearestLimit } from '../../admin/queue-limit.ts';
import { type Column, column, durationText, sizeColumn, timeColumn } from './table.ts';
import {
  type Adder,
  LIMIT_OPTION,
  type ListOptions,
  printExport,
  SEARCH_OPTION,
  say,
  showList,
  showPages,
  type Work,
} from './work.ts';

/** The gateway needs two looks this far apart to know a rate. */
const SAMPLE_MS = 1100;

interface DeadOption {
  readonly dead?: boolean;
}

function spanText(ms: number | null): string {
  return ms === null ? '' : durationText(ms / 1000);
}

function noteOf(queue: QueueJson): string {
  const { state, problem, moving_to: to } = queue;
  const { key } = nearestLimit(queue);
  if (to !== null) return `moving to ${to}`;
  if (state === 'unclaimed') return 'not configured: move or delete it';
  return [key && `see ${key}`, problem].filter(Boolean).join('; ');
}

const QUEUES: readonly Column<QueueJson>[] = [
  column('QUEUE', 'name'),
  { title: 'STATE', value: ({ state, paused }) => (state === 'offline' && paused ? 'paused' : state) },
  column('MESSAGES', 'messages', true),
  sizeColumn('BYTES', 'bytes'),
  { title: 'OLDEST', right: true, value: (row) => spanText(row.messages > 0 ? row.oldest_age_ms : null) },
  { title: 'FULL IN', right: true, value: (row) => spanText(nearestLimit(row).fullInMs || null) },
  { title: 'EMPTY IN', right: true, value: (row) => spanText(row.empty_in_ms || null) },
  column('DEAD', 'dead_letters', true),
  { title: 'NOTE', value: noteOf },
];

const MESSAGES: readonly Column<QueuedMessageJson>[] = [
  timeColumn('QUEUED', 'queued_at'),
  column('TOPIC', 'topic'),
  column('QOS', 'qos', true),
  sizeColumn('BYTES', 'bytes'),
  { title: 'PAYLOAD', value: (row) => row.payload ?? row.payload_base64 },
];
const DEAD_LETTERS = [...MESSAGES.slice(0, -1), column<QueuedMessageJson>('REASON', 'reason'), ...MESSAGES.slice(-1)];

function partOf({ dead }: DeadOption): 'messages' | 'dead-letters' {
  return dead === true ? 'dead-letters' : 'messages';
}

async function list(work: Work, { search, limit }: ListOptions): Promise<void> {
  const { data: first } = await work.call('GET /queues', { search });
  const unknown = (row: QueueJson): boolean => row.messages > 0 && row.bytes_per_second === null;
  if (first.some((row) => row.state === 'online' && unknown(row))) await pause(SAMPLE_MS);
  await showPages(work, (page) => work.call('GET /queues', { search, ...page }), QUEUES, limit);
}

function sayPurged(work: Work, name: string, { data }: ReplyOf<'DELETE /queues/{name}'>): void {
  const { purged, kept } = data;
  const remedy = name.startsWith('client:') ? '; `tidegate ctl kick ID --session` ends the session with them' : '';
  say(work, data, `${purged} dropped${kept === undefined ? '' : `, ${kept} in flight kept${remedy}`}\n`);
}

/** Fails if the target had no room for any. */
function sayMoved(work: Work, { data }: ReplyOf<'POST /queues/{name}/move'>): void {
  const { moved, left, running, unreadable = 0 } = data;
  if (moved === 0 && left > unreadable && running !== true)
    throw new GatewayError('CLI-FAILED', 'nothing was moved: the queue that would take the messages is full');
  const rest = running === true ? `, ${left} follow in the background` : left > 0 ? `, ${left} left` : '';
  say(work, data, `${moved} moved${rest}${unreadable > 0 ? `; the rule could not read ${unreadable}` : ''}\n`);
}

/** Adds the subcommands of `queue`. */
export function addQueueCommands(ctl: Command, add: Adder): void {
  const queue = ctl.command('queue').description('the queues of bridges, tables, the webhook and sessions');
  const dead = ['--dead', 'its dead letters instead'] as const;
  add(queue, 'list', 'depth, age, and time until full or empty', list, true)
    .option(...SEARCH_OPTION)
    .option(...LIMIT_OPTION, 100_000);
  add<DeadOption & { limit: number }>(queue, 'peek <name>', 'show the first messages', (work, options, [name]) =>
    showList(
      work,
      work.call(`GET /queues/{name}/${partOf(options)}`, { name, limit: options.limit }),
      options.dead === true ? DEAD_LETTERS : MESSAGES,
    ),
  )
    .option(...dead)
    .option(...LIMIT_OPTION, 20);
  add<DeadOption>(
    queue,
    'export <name>',
    'all messages on standard output, as JSON lines',
    async (work, options, [name]) =>
      printExport(work, await work.client.stream(`GET /queues/{name}/${partOf(options)}/export`, { name })),
  ).option(...dead);
  add<DeadOption>(queue, 'purge <name>', 'drop the waiting messages', async (work, options, [name]) =>
    sayPurged(work, name, await work.call(`DELETE /queues/{name}/${partOf(options)}`, { name })),
  ).option(...dead);
  add(queue, 'retry <name>', 'put the dead letters at the end of the queue', async (work, _, [name]) =>
    sayMoved(work, await work.call('POST /queues/{name}/dead-letters/retry', { name })),
  );
  add(
    queue,
    'move <name> <to>',
    'hand the messages over to another bridge, such as a renamed one',
    async (work, _, [name, to]) => sayMoved(work, await work.call('POST /queues/{name}/move', { name, body: { to } })),
  );
  add(queue, 'delete <name>', 'delete a queue whose receiver is not configured', async (work, _, [name]) =>
    sayPurged(work, name, await work.call('DELETE /queues/{name}', { name })),
  );
}
