// `tidegate ctl config`, `set`, `unset`, `log`, `audit`, `subscriptions` and `access`. Each uses the REST API, which
// enforces permissions.
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import { phrase } from '../../../core/base/text/phrases.ts';
import type { AuditEntry } from '../../admin/access/audit.ts';
import type { SubscriptionJson } from '../../admin/api/clients.ts';
import type { ReloadReportJson } from '../../admin/api/configuration.ts';
import type { LogLineJson } from '../../admin/api/inspect.ts';
import type { ListenerJson } from '../../admin/api/security.ts';
import { reloadText } from './reload.ts';
import { type Column, column, facts, fieldsText, timeColumn } from './table.ts';
import {
  type Adder,
  type CautionOptions,
  cautionOptions,
  changeQuery,
  failIfUnsaved,
  KEEP_OPTION,
  type KeepOptions,
  LIMIT_OPTION,
  type ListOptions,
  outcome,
  say,
  showList,
  showPages,
  type Work,
  wholeNumber,
} from './work.ts';

/** Flattens blocks into key-value pairs; lists and empty blocks count as values. */
function flat(value: unknown, prefix: string, found: [string, unknown][]): void {
  const entries = typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.entries(value) : [];
  if (entries.length === 0) {
    if (prefix !== '') found.push([prefix, Array.isArray(value) ? JSON.stringify(value) : value]);
    return;
  }
  for (const [key, inner] of entries) flat(inner, prefix === '' ? key : `${prefix}.${key}`, found);
}

/** Whether `key` is `wanted` or nested under it. */
function isWithin(key: string, wanted: string): boolean {
  return wanted === '' || key === wanted || key.startsWith(`${wanted}.`);
}

async function showConfig(work: Work, wanted: string): Promise<void> {
  const { data } = await work.call('GET /config');
  const found: [string, unknown][] = [];
  flat(data, '', found);
  const shown = found.filter(([key]) => isWithin(key, wanted));
  if (shown.length === 0) throw new GatewayError('CLI-FAILED', `there is no key ${wanted}`);
  say(work, wanted === '' ? data : Object.fromEntries(shown), facts(shown));
}

interface SetOptions extends KeepOptions {
  readonly check?: boolean;
}

async function setKeys(work: Work, { check, ...options }: SetOptions, pairs: readonly string[]): Promise<void> {
  const values: Record<string, string> = Object.create(null);
  for (const pair of pairs) {
    const at = pair.indexOf('=');
    if (at < 1) throw new GatewayError('CLI-USAGE', `set expects key=value, not "${pair}"`);
    values[pair.slice(0, at)] = pair.slice(at + 1);
  }
  const reply = await work.call('POST /config', { ...changeQuery(options), body: { values, check: check === true } });
  say(work, reply.data ?? reply, check === true ? 'valid\n' : keysText('set', reply.data));
  failIfUnsaved(reply.data);
}

async function unsetKeys(work: Work, options: CautionOptions, unset: readonly string[]): Promise<void> {
  const reply = await work.call('POST /config/patch', { ...changeQuery(options), body: { unset: [...unset] } });
  const missing = (reply.data?.missing ?? []).map((name) => `warning: ${phrase('notChanged', { name })}\n`).join('');
  say(work, reply.data ?? reply, keysText('unset', reply.data) + missing);
  failIfUnsaved(reply.data);
}

function keysText(word: string, report: ReloadReportJson | undefined): string {
  const needRestart = report?.need_restart ?? [];
  const waits = needRestart.length > 0 ? `, needs a restart: ${needRestart.join(' ')}` : '';
  return report?.dry_run === true ? reloadText(report) : outcome(`${word}${waits}`, report);
}

const LOG_COLUMNS: readonly Column<LogLineJson>[] = [
  timeColumn('TIME', 'time'),
  column('LEVEL', 'level'),
  column('ID', 'msgid'),
  { title: 'TEXT', value: (row) => `${row.text} ${fieldsText(row.fields)}`.trimEnd() },
];
const AUDIT_COLUMNS: readonly Column<AuditEntry>[] = [
  timeColumn('TIME', 'time'),
  column('USER', 'user'),
  column('ADDRESS', 'remote'),
  column('STATUS', 'status', true),
  { title: 'CALL', value: (row) => `${row.method} ${row.path} ${row.keys ?? ''}`.trimEnd() },
];
const SUBSCRIPTION_COLUMNS: readonly Column<SubscriptionJson>[] = [
  column('CLIENT', 'clientid'),
  column('QOS', 'qos', true),
  column('TOPIC FILTER', 'topic'),
];
const ACCESS_COLUMNS: readonly Column<ListenerJson>[] = [
  { title: 'LISTENER', value: ({ listener }) => (listener === '' ? '(all others)' : listener) },
  { title: 'ANONYMOUS', value: ({ anonymous }) => (anonymous === true ? 'allowed' : 'refused') },
  column('USERS', 'users_count', true),
  column('OTHER SOURCES', 'sources'),
  { title: 'RIGHTS', value: ({ acl_file, rules }) => acl_file ?? (rules === true ? 'auth.acl.rules' : null) },
];

interface SubscriptionOptions {
  readonly client?: string;
  readonly topic?: string;
  readonly limit: number;
}

/** Adds the subcommands. */
export function addConfigCommands(ctl: Command, add: Adder): void {
  add(
    ctl,
    'config [key]',
    'the effective configuration, or a key or block of it; secrets are masked',
    (work, _, [key]) => showConfig(work, key),
  );
  cautionOptions(add<SetOptions>(ctl, 'set <key=value...>', 'set keys until the next start; all or nothing', setKeys))
    .option('--check', 'only validate them')
    .option(...KEEP_OPTION);
  cautionOptions(add(ctl, 'unset <key...>', 'hand keys or blocks back to the configuration file', unsetKeys));
  add<ListOptions>(ctl, 'log', 'the last log lines, the newest last', (work, { limit }) =>
    showList(work, work.call('GET /log', { limit }), LOG_COLUMNS),
  ).option('--limit <lines>', 'maximum number of lines', wholeNumber, 200);
  add(ctl, 'audit', 'changes made through console and API, the newest first', (work) =>
    showList(work, work.call('GET /audit'), AUDIT_COLUMNS),
  );
  add<SubscriptionOptions>(ctl, 'subscriptions', 'who subscribes to what', (work, { client, topic, limit }) =>
    showPages(
      work,
      (page) => work.call('GET /subscriptions', { clientid: client, topic, ...page }),
      SUBSCRIPTION_COLUMNS,
      limit,
    ),
  )
    .option('--client <id>', 'of this client')
    .option('--topic <filter>', 'of this topic filter')
    .option(...LIMIT_OPTION, 100_000);
  add(ctl, 'access', 'listeners and their authentication', (work) =>
    showList(work, work.call('GET /access'), ACCESS_COLUMNS),
  );
}
