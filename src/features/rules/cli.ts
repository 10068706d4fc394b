// `tidegate ctl rule`: lists, shows, puts, removes and tests rules at run time, and lists and forgets their alarms and
// silent topics. The gateway validates rule documents and reports each error with its location.
import type { Command } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { formatDuration } from '../../core/base/text/units.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import { type Column, column, facts, table } from '../../tools/cli/ctl/table.ts';
import {
  type Adder,
  cautionOptions,
  changeQuery,
  documentOf,
  KEEP_OPTION,
  type KeepOptions,
  LIMIT_OPTION,
  type ListOptions,
  say,
  sayChanged,
  show,
  showPages,
  type Work,
} from '../../tools/cli/ctl/work.ts';
import { bodyOf } from '../../tools/cli/nng/body.ts';
import type { AlarmJson, ItemOutcomeJson, LiveOutcomeJson, RuleStatusJson, SilentTopicJson } from './routes.ts';

interface TestOptions {
  readonly topic?: string;
  readonly payload?: string[];
  readonly hex?: true;
  readonly qos?: string;
  readonly live?: string;
  readonly count?: string;
}

const COLUMNS: readonly Column<RuleStatusJson>[] = [
  column('RULE', 'name'),
  { title: 'STATE', value: ({ enable }) => (enable ? 'on' : 'off') },
  column('MATCHED', 'matched', true),
  column('PASSED', 'passed', true),
  {
    title: 'NOT PASSED',
    value: ({ dropped }) =>
      Object.entries(dropped)
        .map(([reason, count]) => `${reason} ${count}`)
        .join(', '),
  },
  {
    title: 'LAST ERROR',
    value: ({ last_error: error, failed_columns: nulls }) => (nulls ? `${error?.text} (${nulls} NULL)` : error?.text),
  },
];

const SILENT_COUNT: Column<RuleStatusJson> = {
  title: 'SILENT',
  value: ({ silent, watched }) => (watched === undefined ? null : `${silent} of ${watched}`),
};

const WINDOW_COUNTS: readonly Column<RuleStatusJson>[] = [
  column('SERIES', 'series', true),
  { title: 'LATE', value: ({ series, dropped }) => (series === undefined ? null : (dropped.late ?? 0)), right: true },
  column('NO TIME', 'untimed', true),
];

const HELD_COUNTS: readonly Column<RuleStatusJson>[] = [
  column('GROUPS', 'groups', true),
  column('VALUES', 'values', true),
];

const ALARM_COUNTS: readonly Column<RuleStatusJson>[] = [
  column('WAITING', 'waiting', true),
  column('ACTIVE', 'active', true),
];

const SILENT_COLUMNS: readonly Column<SilentTopicJson>[] = [
  column('TOPIC', 'topic'),
  { title: 'LAST MESSAGE', value: ({ last }) => last ?? 'unknown' },
];

const ALARM_COLUMNS: readonly Column<AlarmJson>[] = [
  column('TOPIC', 'topic'),
  column('STATE', 'state'),
  column('TRUE SINCE', 'since'),
  column('DUE', 'due'),
];

const ITEM_COLUMNS: readonly Column<ItemOutcomeJson>[] = [
  column('KEY', 'key'),
  column('OUTCOME', 'outcome'),
  { title: 'TO', value: ({ table: name, topic }) => (name === undefined ? topic : `table:${name}`) },
  { title: 'RESULT', value: (item) => [payloadText(item), item.reason].filter((one) => one !== undefined) },
];

async function list(work: Work): Promise<void> {
  const { data } = await work.call('GET /rules');
  const ofKinds = { watched: [SILENT_COUNT], series: WINDOW_COUNTS, groups: HELD_COUNTS, active: ALARM_COUNTS };
  const used = Object.entries(ofKinds).filter(([field]) => data.some((rule) => field in rule));
  show(work, data, COLUMNS.toSpliced(-1, 0, ...used.flatMap(([, columns]) => columns)));
}

/** In hexadecimal if that is asked for, or if the payload is no text. */
function payloadText({ payload, payload_base64: base64 }: LiveOutcomeJson['from'], isHex = false): string | undefined {
  if (base64 === undefined || (payload !== undefined && !isHex)) return payload;
  return Buffer.from(base64, 'base64').toString('hex');
}

function trialText(trial: Partial<LiveOutcomeJson>, isHex: boolean): string {
  const { payload_base64: base64, from, items, after_ms: afterMs, without_last: withoutLast, ...rest } = trial;
  const { for_ms: forMs, every_ms: everyMs, ...fields } = rest;
  const source = from === undefined ? [] : [['from', `${from.topic} ${payloadText(from, isHex) ?? ''}`] as const];
  if (items !== undefined) return (from === undefined ? '' : facts(source)) + table(ITEM_COLUMNS, items);
  const when = [
    afterMs && `after ${formatDuration(afterMs)} of silence`,
    forMs && `once where has been true for ${formatDuration(forMs)}`,
    everyMs && `every ${formatDuration(everyMs)}`,
  ].flatMap((text) => (text ? [['sent', text] as const] : []));
  const { outcome, table: name, payload: row, reason } = fields;
  const shown = name === undefined ? fields : { outcome, table: name, row, ...(reason ? { null: reason } : {}) };
  const crashed = withoutLast === undefined ? [] : [['after a crash', withoutLast] as const];
  const bytes = base64 === undefined || row !== undefined ? [] : [['hex', payloadText(trial)] as const];
  return facts([...source, ...Object.entries(shown), ...bytes, ...when, ...crashed]);
}

/** Tests a rule given by name or as a document file. */
async function test(work: Work, options: TestOptions, which: string): Promise<void> {
  const isFile = which === '-' || /[./\\]/.test(which);
  const rule = isFile ? await documentOf(which, work.io) : which;
  const { topic, payload: payloads = [''], hex = false, qos = '0', live, count = '10' } = options;
  if ((topic === undefined) === (live === undefined))
    throw new GatewayError('CLI-USAGE', 'either --topic (with --payload) or --live SECONDS is required');
  const sample = hex
    ? { payloads_base64: payloads.map((text) => bodyOf(text, true).toString('base64')) }
    : { payloads };
  const body =
    live === undefined
      ? { rule, topic, ...sample, qos: Number(qos) as Qos }
      : { rule, live: { seconds: Number(live), count: Number(count) } };
  const { data } = await work.call('POST /rules/test', { body });
  const results: readonly Partial<LiveOutcomeJson>[] = 'outcome' in data ? [data] : data;
  const told = results.map((one) => trialText(one, hex));
  say(work, data, told.length === 0 ? 'no message arrived\n' : told.join('\n'));
}

/** Adds the subcommands of `rule`. */
export function addRuleCommands(ctl: Command, add: Adder): void {
  const rule = ctl.command('rule').description('rules inside the gateway');
  add(rule, 'list', 'all rules with their counters', list);
  add(rule, 'show <name>', 'one rule in full, as JSON', async (work, _, [name]) => {
    const { data } = await work.call('GET /rules/{name}', { name });
    say(work, data, `${JSON.stringify(data, null, 2)}\n`);
  });
  add<ListOptions>(rule, 'silent <name>', 'the silent topics of a rule with silent_for', (work, { limit }, [name]) =>
    showPages(work, (page) => work.call('GET /rules/{name}/silent', { name, ...page }), SILENT_COLUMNS, limit),
  ).option(...LIMIT_OPTION, 100_000);
  add<ListOptions>(
    rule,
    'alarms <name>',
    'the raised and waiting alarms of a rule with for',
    (work, { limit }, [name]) =>
      showPages(work, (page) => work.call('GET /rules/{name}/alarms', { name, ...page }), ALARM_COLUMNS, limit),
  ).option(...LIMIT_OPTION, 100_000);
  add(
    rule,
    'forget <name> <topic>',
    'forget a watched topic, an alarm or a group of every, until its next message',
    async (work, _, [name, topic]) => {
      await work.call('DELETE /rules/{name}/silent/{topic}', { name, topic });
      say(work, { name, topic, forgotten: true }, 'forgotten\n');
    },
  );
  const put = add<KeepOptions>(
    rule,
    'put <name> <file>',
    'add or replace a rule from a JSON document; - reads standard input',
    async (work, options, [name, file]) => {
      const body = await documentOf(file, work.io);
      const reply = await work.call('PUT /rules/{name}', { name, ...changeQuery(options), body });
      sayChanged(work, { name, changed: true }, 'in force', reply);
    },
  );
  const remove = add<KeepOptions>(rule, 'remove <name>', 'remove a rule', async (work, options, [name]) => {
    const reply = await work.call('DELETE /rules/{name}', { name, ...changeQuery(options) });
    sayChanged(work, { name, removed: true }, 'removed', reply);
  });
  for (const command of [put, remove]) cautionOptions(command).option(...KEEP_OPTION);
  add<TestOptions>(
    rule,
    'test <rule>',
    'what a rule (its name, or a file with its document) would do; nothing is published',
    (work, options, [which]) => test(work, options, which),
  )
    .option('--topic <topic>', 'topic of a sample')
    .option(
      '--payload <text>',
      'payload of the sample; repeat it for several, as for a window',
      (text, texts: string[] = []) => [...texts, text],
    )
    .option('--hex', 'payloads are written, and live ones shown, in hexadecimal digits')
    .option('--qos <qos>', 'QoS of the sample')
    .option('--live <seconds>', 'test it on live messages for this many seconds')
    .option('--count <n>', 'maximum number of messages (default: 10)');
}
