// `tidegate ctl`: inspects and controls a running gateway through its REST API. Prints tables, or JSON with --json.
// Exit codes: 0 success, 1 refused or unreachable, 64 usage error, 78 invalid configuration.

import { type Command, Option } from 'commander';
import { isSoundState } from '../../../core/base/bridge-state.ts';
import { GatewayError } from '../../../core/base/errors.ts';
import { placed } from '../../../core/base/placed.ts';
import { FEATURES } from '../../../features/features.ts';
import { type DeskOptions, deskOptions } from '../../../features/sites/cli/options.ts';
import type { BridgeNodeJson } from '../../../features/uplinks/routes.ts';
import type { BridgeStatusJson } from '../../admin/api/bridges.ts';
import type { ClientJson } from '../../admin/api/clients.ts';
import type { DelayedJson } from '../../admin/api/delayed.ts';
import type { QuotaJson } from '../../admin/api/quotas.ts';
import type { RetainedJson } from '../../admin/api/retained.ts';
import type { DataOf, InputOf } from '../../admin/client.ts';
import type { Context } from '../command.ts';
import { usage } from '../usage.ts';
import { addBridgeCommands } from './bridge.ts';
import { CtlClient, type CtlOptions } from './client.ts';
import { addConfigCommands } from './config.ts';
import { addFollowCommands } from './follow.ts';
import type { Env } from './local.ts';
import { addQueueCommands } from './queue.ts';
import { addReloadCommands } from './reload.ts';
import { addStoreCommands } from './store.ts';
import { type Column, column, durationText, facts, mqttVersion, sizeColumn, sizeText, uptimeText } from './table.ts';
import { top } from './top.ts';
import { addTopicCommand } from './topics.ts';
import { addUserCommands } from './user.ts';
import { addWaitCommand } from './wait.ts';
import {
  type Adder,
  collect,
  confirmFacts,
  LIMIT_OPTION,
  type ListOptions,
  say,
  show,
  showList,
  showPages,
  type Work,
  wholeNumber,
} from './work.ts';

type BridgeRow = BridgeStatusJson | BridgeNodeJson;

/** The last error of such a bridge is the mistake of a peer. */
function isUp({ state }: BridgeRow): boolean {
  return isSoundState(state);
}

async function status(work: Work): Promise<void> {
  const node = (await work.call('GET /nodes')).data[0];
  const { data: nng } = await work.call('GET /nng/bridges');
  const broken = nng.filter(({ state }) => state === 'error' || state === 'retrying').map(({ name }) => name);
  const text = facts([
    ['gateway', work.client.address],
    ['status', node.ready === false ? 'not ready' : node.node_status],
    ['version', node.version],
    ['uptime', uptimeText(node.uptime)],
    ['connections', node.connections],
    ['memory', sizeText(node.memory)],
    ['processor', `${(node.cpu * 100).toFixed(1)} %`],
    ...(node.overload ?? []).map((problem) => ['overloaded', problem] as const),
    ['NNG bridges', `${nng.length}, with errors: ${broken.length === 0 ? 'none' : broken.join(' ')}`],
    ...(node.degraded ?? []).map(({ part, problem }) => ['degraded', `${part}: ${problem}`] as const),
    ...nng
      .filter((bridge) => isUp(bridge) && bridge.last_error)
      .map(({ type, name, last_error }) => ['warning', `bridges.nng.${type}.${name}: ${last_error}`] as const),
    ...(node.dead_letters ?? []).map(({ queue, count, command }) => {
      const which = queue.startsWith('table:') ? 'the rows that the database has refused' : 'them';
      return ['dead letters', `${count} in ${queue}; to send ${which} again: ${command}`] as const;
    }),
    ...(node.dead_letters ?? []).flatMap(({ queue, reason }) =>
      reason ? [['last failure', `${queue}: ${reason}`] as const] : [],
    ),
    ...(node.access_warnings ?? []).map(({ key, message }) => ['access', `${key}: ${message}`] as const),
    ...confirmFacts(node.confirm_in_ms, node.trial?.id),
    ...(node.reverted === undefined ? [] : [['taken back', node.reverted.reason] as const]),
  ]);
  say(work, { ...node, nng_bridges: nng.length, nng_bridges_with_errors: broken }, text);
}

const CLIENT_COLUMNS: readonly Column<ClientJson>[] = [
  column('CLIENT', 'client_id'),
  column('USER', 'username'),
  column('STATE', 'conn_state'),
  column('ADDRESS', 'remote'),
  column('LISTENER', 'listener'),
  { title: 'VERSION', right: true, value: (row) => mqttVersion(row.proto_ver) },
  column('SUBS', 'subscriptions', true),
  column('INFLIGHT', 'inflight', true),
  column('QUEUED', 'queued', true),
  column('IN', 'recv_msg', true),
  column('OUT', 'send_msg', true),
  column('DROPPED', 'dropped', true),
];

type ClientOptions = ListOptions & { readonly state?: ClientJson['conn_state'] };

function clients(work: Work, { search, state, limit }: ClientOptions): Promise<void> {
  return showPages(
    work,
    (page) => work.call('GET /clients', { search, conn_state: state, ...page }),
    CLIENT_COLUMNS,
    limit,
  );
}

async function kick(work: Work, clientId: string, session: boolean): Promise<void> {
  const { data } = await work.call('DELETE /clients/{id}', { id: clientId, session: session ? '1' : undefined });
  const lost = data.dropped > 0 ? `; ${data.dropped} messages have ended with its session` : '';
  const done = data.disconnected ? 'disconnected' : data.session_ended ? 'session ended' : 'it was not connected';
  say(work, { client_id: clientId, kicked: true }, `${done}${lost}\n`);
}

/** Topics named in one cell. */
const SHOWN_TOPICS = 4;

/** For example "cam/1 cam/2 (overflow)". */
function droppingText(row: BridgeRow): string | undefined {
  const dropping = statusOf(row).dropping ?? [];
  if (dropping.length === 0) return undefined;
  const topics = dropping.slice(0, SHOWN_TOPICS).map(({ topic }) => topic);
  const reasons = new Set(dropping.map(({ reason }) => reason));
  return `${topics.join(' ')}${dropping.length > SHOWN_TOPICS ? ' ...' : ''} (${[...reasons].join(', ')})`;
}

/** The row of an MQTT bridge has NanoMQ's shape, with the status inside. */
function statusOf(row: BridgeRow): BridgeNodeJson['status'] {
  return 'connector' in row ? row.status : row;
}

function oldestText(row: BridgeRow): string | undefined {
  const { oldest_age_ms: ms = 0 } = statusOf(row);
  return ms < 1000 ? undefined : durationText(ms / 1000);
}

function unmatchedText(row: BridgeRow): string | undefined {
  const { unmatched, last_unmatched: begins } = statusOf(row);
  if (!unmatched) return undefined;
  return begins ? `${unmatched}, the last begins "${begins}"` : String(unmatched);
}

const BRIDGE_COLUMNS: readonly Column<BridgeRow & { kind: string }>[] = [
  column('NAME', 'name'),
  column('KIND', 'kind'),
  {
    title: 'STATE',
    value: (row) => (statusOf(row).stalled && (isUp(row) || row.last_error === null) ? 'stalled' : row.state),
  },
  {
    title: 'ADDRESS',
    value: (row) => ('connector' in row ? row.connector.server : Reflect.get(row, `${row.type}_url`)),
  },
  column('ERROR', 'last_error'),
];

async function bridges(work: Work): Promise<void> {
  const { data: nng } = await work.call('GET /nng/bridges');
  const mqtt = (await work.call('GET /bridges')).data.bridge.nodes;
  const rows = [
    ...nng.map((row) => ({ ...row, kind: `nng ${String(row.type)}` })),
    ...mqtt.map((row) => ({ ...row, kind: 'mqtt' })),
  ];
  const dropping = rows.some(droppingText) ? [{ title: 'DROPPING', value: droppingText }] : [];
  const oldest = rows.some(oldestText) ? [{ title: 'OLDEST', right: true, value: oldestText }] : [];
  const unmatched = rows.some(unmatchedText) ? [{ title: 'UNMATCHED', value: unmatchedText }] : [];
  show(work, rows, [...BRIDGE_COLUMNS, ...oldest, ...dropping, ...unmatched]);
}

const RETAINED_COLUMNS: readonly Column<RetainedJson>[] = [
  column('TOPIC', 'topic'),
  column('QOS', 'qos', true),
  sizeColumn('BYTES', 'bytes'),
  { title: 'PAYLOAD', value: (row) => row.payload ?? row.payload_base64 ?? (row.cut === true ? '...' : '') },
];

type RetainedOptions = ListOptions & { readonly filter?: string; readonly clear?: string };

async function retained(work: Work, options: RetainedOptions): Promise<void> {
  if (options.clear !== undefined) {
    await work.call('DELETE /retained/{topic}', { topic: options.clear });
    say(work, { topic: options.clear, cleared: true }, 'cleared\n');
    return;
  }
  const { filter, search, limit } = options;
  await showPages(work, (page) => work.call('GET /retained', { filter, search, ...page }), RETAINED_COLUMNS, limit);
}

const DELAYED_COLUMNS: readonly Column<DelayedJson>[] = [
  column('ID', 'id', true),
  column('TOPIC', 'topic'),
  column('QOS', 'qos', true),
  sizeColumn('BYTES', 'bytes'),
  column('FROM', 'from_client_id'),
  { title: 'DUE', value: (row) => new Date(row.due_at).toISOString() },
];

type DelayedOptions = ListOptions & { readonly remove?: string };

async function delayed(work: Work, { search, remove, limit }: DelayedOptions): Promise<void> {
  if (remove !== undefined) {
    await work.call('DELETE /delayed/{id}', { id: remove });
    say(work, { id: remove, removed: true }, 'removed\n');
    return;
  }
  await showPages(work, (page) => work.call('GET /delayed', { search, ...page }), DELAYED_COLUMNS, limit);
}

const QUOTA_COLUMNS: readonly Column<QuotaJson>[] = [
  column('QUOTA', 'name'),
  column('PER', 'per'),
  column('ACTION', 'action'),
  { title: 'LIMITS', value: (row) => namedValues(row.limits) },
  column('SCOPES', 'scopes', true),
  { title: 'EXCEEDED', value: (row) => namedValues(row.counts) },
];

/** Formats the non-zero entries: "publishes 100, bytes 2000". */
function namedValues(values: Readonly<Record<string, number>>): string {
  const all = Object.entries(values).filter(([, count]) => count !== 0);
  return all.map(([name, count]) => `${name} ${String(count)}`).join(', ');
}

const ACTIONS = ['publish', 'subscribe', 'deliver', 'connect'] as const;

type ExplainOptions = Partial<InputOf<'GET /access/explain'>>;

function identityText({ username, listener, address }: DataOf<'GET /access/explain'>['as']): string {
  const user = username === null ? 'no user name' : `user ${username}`;
  const through = listener === '' ? 'any listener' : `listener ${listener}`;
  return `${user}, ${through}, ${address === '' ? 'any address' : `address ${address}`}`;
}

/** Exits with 1 if denied, for use in scripts. */
async function explain(
  work: Work,
  options: ExplainOptions,
  [client, verb, about]: readonly string[],
  context: Context,
): Promise<void> {
  const clientid = client || options.clientid;
  const word = verb || options.action;
  const action = ACTIONS.find((known) => known === word);
  const topic = about || options.topic;
  if (clientid === undefined || (topic === undefined && action !== 'connect'))
    throw new GatewayError(
      'CLI-USAGE',
      'explain needs a client id and connect, or publish, subscribe, deliver and a topic',
    );
  if (action !== word) throw new GatewayError('CLI-USAGE', `${word}: publish, subscribe, deliver or connect expected`);
  const { data } = await work.call('GET /access/explain', { ...options, clientid, action, topic });
  const { allowed, rule, connected, as } = data;
  const verdict: [string, unknown] = [allowed === true ? 'allowed' : 'denied', rule];
  // For a client that is not connected, show which identity was assumed.
  const judged: [string, unknown] = ['not connected', `judged as ${identityText(as)}`];
  say(work, data, facts(connected === false ? [verdict, judged] : [verdict]));
  if (allowed !== true) context.exit(1);
}

type TargetOptions = CtlOptions & DeskOptions & { readonly site?: string };

/** Options of the other transport are refused, or a command could reach another gateway than the one that was meant. */
async function withClient(
  options: TargetOptions,
  env: Env,
  { io }: Context,
  work: (client: CtlClient) => Promise<void>,
): Promise<void> {
  const { site, broker, cert, key, signingKey, topicPrefix, clientId, tlsAlpn, url, config, token, set } = options;
  if (site === undefined) {
    if ((broker ?? cert ?? key ?? signingKey ?? topicPrefix ?? clientId ?? tlsAlpn) !== undefined)
      throw usage('--broker, --cert, --key, --signing-key, --topic-prefix, --client-id and --tls-alpn need --site');
    return work(await CtlClient.open(options, env));
  }
  if ((url ?? config ?? token ?? set?.[0]) !== undefined) throw usage('--site excludes --url, -c, --set and --token');
  return (await import('../../../features/sites/cli/desk.ts')).useSite(site, options, env, io, work);
}

function adder(ctl: Command, context: Context, env: Env): Adder {
  return (parent, words, text, run, isDefault = false) => {
    const command = parent.command(words, { isDefault }).description(text);
    return command.action(async (...all: unknown[]) => {
      const args = all
        .slice(0, command.registeredArguments.length)
        .flatMap((word) => (Array.isArray(word) ? word.map(String) : [word === undefined ? '' : String(word)]));
      const options = ctl.opts<TargetOptions>();
      await withClient(options, env, context, (client) =>
        run({ client, call: client.call, io: context.io, json: options.json === true }, command.opts(), args),
      );
    });
  };
}

function addLists(ctl: Command, add: Adder): void {
  add(ctl, 'status', 'show the status of the gateway', status);
  add(ctl, 'clients', 'clients and sessions', clients)
    .option('--search <text>', 'part of the client id, user or address')
    .option('--state <state>', 'connected or disconnected')
    .option(...LIMIT_OPTION, 100_000);
  add<{ session?: boolean }>(ctl, 'kick <clientid>', 'disconnect a client', (work, options, [id]) =>
    kick(work, id, options.session === true),
  ).option('--session', 'end its session too');
  add(ctl, 'bridges', 'bridges and their state', bridges);
}

function addTopicLists(ctl: Command, add: Adder): void {
  addTopicCommand(ctl, add);
  add<RetainedOptions>(ctl, 'retained', 'retained messages', retained)
    .option('--filter <filter>', 'topic filter')
    .option('--search <text>', 'part of the topic')
    .option('--clear <topic>', 'clear the retained message of this topic')
    .option(...LIMIT_OPTION, 100_000);
  add(ctl, 'quotas', 'quotas, and how often they were exceeded', (work) =>
    showList(work, work.call('GET /quotas'), QUOTA_COLUMNS),
  );
  add<DelayedOptions>(ctl, 'delayed', 'pending delayed messages', delayed)
    .option('--search <text>', 'part of the topic')
    .option('--remove <id>', 'cancel this message')
    .option(...LIMIT_OPTION, 100_000);
}

/** Adds `ctl` and its subcommands to the program. */
export async function registerCtl(
  program: Command,
  context: Context,
  env: Env = process.env,
  tty = process.stdout.isTTY,
): Promise<void> {
  const ctl = program
    .command('ctl')
    .description('inspect and control a running gateway through its REST API')
    .option(
      '-c, --config <file>',
      'the gateway of this configuration: by its http_server, or else by its control socket',
    )
    .option('--set <key=value>', 'set one key of it, literally; may be repeated', collect, [])
    .option('--url <url>', 'address of the REST API (TIDEGATE_URL)')
    .option('--user <name>', 'user name (TIDEGATE_USER)')
    .option('--password <password>', 'password; other users of this machine can see it, so prefer --password-file')
    .option('--password-file <file>', 'file with the password (TIDEGATE_PASSWORD_FILE, TIDEGATE_PASSWORD)')
    .option('--token <token>', 'bearer token instead of user and password (TIDEGATE_TOKEN)')
    .option('--cafile <file>', 'certificate authority of the gateway, for https')
    .option('--json', 'print JSON')
    .option('--site <name>', 'reach this site through its broker; user, password and --cafile are then for the broker')
    // The options of ctl may also follow the subcommand.
    .enablePositionalOptions(false);
  deskOptions(ctl);
  const add = adder(ctl, context, env);
  const own: Record<string, (ctl: Command, add: Adder) => void> = {
    lists: addLists,
    topics: addTopicLists,
    wait: () => addWaitCommand(ctl, context.io, (work) => withClient(ctl.opts<TargetOptions>(), env, context, work)),
    bridge: () => addBridgeCommands(ctl, add, context),
    queue: addQueueCommands,
    user: addUserCommands,
    follow: addFollowCommands,
    config: addConfigCommands,
    reload: () => addReloadCommands(ctl, add, (code) => context.exit(code)),
  };
  const declared = FEATURES.flatMap((feature) => feature.ctl ?? []);
  const added = await Promise.all(declared.map(async (one) => ({ ...one, value: await one.load() })));
  for (const [, addGroup] of placed(own, added)) addGroup(ctl, add);
  add<ExplainOptions>(
    ctl,
    'explain [client] [action] [topic]',
    'show which rule allows or denies publish, subscribe, deliver or connect; exit 1 when denied',
    (work, options, words) => explain(work, options, words, context),
  )
    .option('--clientid <id>', 'client id, instead of the first argument')
    .addOption(new Option('--action <action>', 'action to check (default: publish)').choices(ACTIONS))
    .option('--topic <topic>', 'topic, or topic filter for subscribe')
    .option('--username <name>', 'its user name, if it is not connected')
    .option('--address <address>', 'its address')
    .option('--listener <name>', 'the listener it connects to');
  addStoreCommands(ctl, add);
  const words = 'counters and, on a terminal, the busiest topics, live';
  add<{ count: number; topics: number }>(ctl, 'top', words, async (work, { count, topics }) => {
    await top(work.client, { json: work.json, tty: tty === true, count, topics }, work.io);
  })
    .option('--topics <n>', 'maximum number of topics', wholeNumber, 10)
    .addOption(new Option('--count <n>', 'exit after this many samples').argParser(wholeNumber).default(0, 'never'));
}
