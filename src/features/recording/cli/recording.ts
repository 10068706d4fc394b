// `tidegate ctl recording`: shows status; lists, exports and replays recorded messages. The gateway validates filters,
// times and speeds.
import { type Command, InvalidArgumentError, Option } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import type { InputOf } from '../../../tools/admin/client.ts';
import {
  type Column,
  column,
  durationText,
  facts,
  sizeColumn,
  sizeText,
  timeColumn,
  timeText,
} from '../../../tools/cli/ctl/table.ts';
import {
  type Adder,
  LIMIT_OPTION,
  type ListOptions,
  printExport,
  say,
  showCursor,
  showList,
  type Work,
} from '../../../tools/cli/ctl/work.ts';
import type { RecordedMessageJson, RecordedTopicJson } from '../routes/recordings.ts';
import type { ReplayJson } from '../routes/replays.ts';
import { replayFile } from './replay-file.ts';
import { warnOfTimedRules } from './timed-rules.ts';

async function status(work: Work): Promise<void> {
  const { data: now } = await work.call('GET /recording');
  const limit = (value: unknown, text: string): string => (value === 0 ? 'no limit' : text);
  const text = facts([
    ['topics', now.topics.length > 0 ? now.topics : 'none now'],
    ['messages', now.messages],
    ['recorded topics', now.topics_recorded],
    ['size', `${sizeText(now.bytes)} of ${limit(now.max_size, sizeText(now.max_size))}`],
    ['kept for', limit(now.keep_ms, durationText(now.keep_ms / 1000))],
    ['oldest', timeText(now.oldest)],
    ['newest', timeText(now.newest)],
    ['not recorded', now.missed],
    ['error', now.last_error],
  ]);
  say(work, now, text);
}

const TOPICS: readonly Column<RecordedTopicJson>[] = [column('TOPIC', 'topic'), timeColumn('NEWEST', 'newest')];

const MESSAGES: readonly Column<RecordedMessageJson>[] = [
  column('TIME', 'at'),
  column('TOPIC', 'topic'),
  column('QOS', 'qos', true),
  sizeColumn('BYTES', 'bytes'),
  column('FROM', 'from'),
  { title: 'PAYLOAD', value: ({ payload, payload_base64: base64 }) => payload ?? base64 },
];

type MessageOptions = ListOptions & { readonly from?: string; readonly to?: string; readonly oldest?: boolean };

function messages(
  work: Work,
  { from, to, limit: most, oldest }: MessageOptions,
  [topic]: readonly string[],
): Promise<void> {
  const order = oldest === true ? 'asc' : 'desc';
  const load = (limit: number, after?: string) =>
    work.call('GET /recording/messages', { topic, from, to, order, limit, after });
  return showCursor(work, load, MESSAGES, most);
}

async function exported(
  work: Work,
  options: InputOf<'GET /recording/export'>,
  [topic]: readonly string[],
): Promise<void> {
  await printExport(work, await work.client.stream('GET /recording/export', { ...options, topic }));
}

const REPLAYS: readonly Column<ReplayJson>[] = [
  column('ID', 'id', true),
  column('STATE', 'state'),
  column('TOPIC', 'topic'),
  column('PREFIX', 'prefix'),
  column('SPEED', 'speed', true),
  column('PUBLISHED', 'published', true),
  column('REFUSED', 'refused', true),
  timeColumn('POSITION', 'position'),
  column('ERROR', 'last_error'),
];

type ReplayOptions = InputOf<'POST /recording/replays'>['body'] & { readonly file?: string };

async function replay(work: Work, { file, ...options }: ReplayOptions, [topic]: readonly string[]): Promise<void> {
  if (file === undefined && !topic) throw new GatewayError('CLI-USAGE', 'a topic filter or --file is required');
  const { prefix = 'replay/', speed = 1, retain = false } = options;
  await warnOfTimedRules(work, prefix, speed);
  if (file !== undefined) return replayFile(work, { file, filter: topic || null, prefix, speed, retain });
  const { data } = await work.call('POST /recording/replays', { body: { ...options, topic } });
  const first = await work.call('GET /recording/messages', { topic, from: `${data.from}`, to: `${data.to}`, limit: 1 });
  if (first.data.length === 0) {
    const period = `from ${timeText(data.from)} to ${timeText(data.to)}`;
    throw new GatewayError('CLI-FAILED', `no message recorded ${period} matches ${topic}`);
  }
  say(work, data, `replay ${data.id} publishes below ${data.prefix}\n`);
}

function speedOf(text: string): number {
  if (!/^\d{1,7}(\.\d{1,6})?$/.test(text)) throw new InvalidArgumentError('A number is required.');
  return Number(text);
}

function ranged(command: Command): Command {
  return command
    .option('--from <time>', 'earliest: -10m, -2h, -7d, ISO 8601 or milliseconds (default: -1h)')
    .option('--to <time>', 'latest time, in the same format (default: now)');
}

/** Adds the subcommands of `recording`. */
export function addRecordingCommands(ctl: Command, add: Adder): void {
  const recording = ctl.command('recording').description('recorded messages');
  add(recording, 'status', 'what is recorded, how much, and whether anything was missed', status);
  add<{ search?: string }>(recording, 'topics [filter]', 'recorded topics', async (work, { search }, [filter]) => {
    await showList(work, work.call('GET /recording/topics', { topic: filter || undefined, search }), TOPICS);
  }).option('--search <text>', 'part of the topic');
  ranged(add(recording, 'messages <filter>', 'recorded messages, newest first', messages))
    .option('--oldest', 'oldest first')
    .option(...LIMIT_OPTION, 50);
  ranged(add(recording, 'export <filter>', 'recorded messages on standard output, oldest first', exported)).addOption(
    new Option('--format <format>', 'of the file').choices(['jsonl', 'csv']).default('jsonl'),
  );
  ranged(add(recording, 'replay [filter]', 'publish recorded messages again', replay))
    .addOption(
      new Option('--file <file>', 'replay this export instead of the recording; - is standard input').conflicts([
        'from',
        'to',
      ]),
    )
    .option('--prefix <prefix>', 'prefix for each topic (default: replay/)')
    .addOption(
      new Option('--speed <factor>', '10 is ten times as fast, 0 does not wait (default: 1)').argParser(speedOf),
    )
    .option('--retain', 'with the RETAIN flags of the recording');
  add(recording, 'replays', 'running and finished replays', (work) =>
    showList(work, work.call('GET /recording/replays'), REPLAYS),
  );
  add(recording, 'stop <id>', 'stop a replay', async (work, _, [id]) => {
    await work.call('DELETE /recording/replays/{id}', { id });
    say(work, { id: Number(id), stopped: true }, 'stopped\n');
  });
}
