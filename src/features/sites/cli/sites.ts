// `tidegate sites`: lists the gateways that report to a broker, rolls a change out to them, and forgets one. Exit
// codes: 0 success, 1 failed or a site is not as expected, 64 usage error, 75 a roll-out has left offline sites, 78 an
// invalid change.
import { type Command, InvalidArgumentError, Option } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import { cutText } from '../../../core/base/text/cut.ts';
import { escapeControls } from '../../../core/base/text/json.ts';
import { formatProblem, type Problem } from '../../../gateway/config/problem.ts';
import { parseDuration } from '../../../gateway/config/values.ts';
import type { Context, Io } from '../../../tools/cli/command.ts';
import type { Env } from '../../../tools/cli/ctl/local.ts';
import { type Column, column, durationText, printable, sizeText, table } from '../../../tools/cli/ctl/table.ts';
import { whole } from '../../../tools/cli/mqtt/options.ts';
import { collect, usage } from '../../../tools/cli/usage.ts';
import { SITE_STATES, type SiteRow } from '../report.ts';
import { type ChangeSources, SiteChange } from './change.ts';
import { Desk } from './desk.ts';
import { type DeskOptions, deskOptions, privateKeyOf, topicPrefixOf } from './options.ts';
import { inRolloutOrder, rollOut, sitesText } from './rollout.ts';
import { SiteTrial } from './trial.ts';

interface SitesOptions extends DeskOptions {
  readonly only: readonly string[];
  readonly except: readonly string[];
  readonly json?: boolean;
}

interface SitesListOptions extends SitesOptions {
  readonly expect?: string;
}

interface RolloutOptions extends SitesOptions, ChangeSources {
  readonly dryRun?: boolean;
  readonly allowLockout?: boolean;
  readonly restart?: boolean;
  readonly wave: number;
  readonly settle: number;
  readonly confirmWithin: number;
}

/** One site must not be able to stretch the whole table. */
function cut(text: string | undefined, most: number): string | undefined {
  return text !== undefined && text.length > most ? `${cutText(text, most - 3)}...` : text;
}

function problemsOf({ report, warnings }: SiteRow): string | undefined {
  const faults = (report?.degraded ?? []).map(({ part, problem }) => `${part}: ${problem}`);
  const conflicts = (report?.lock_conflicts ?? []).map(({ key }) => `lock conflict: ${key}`);
  return cut([...warnings, ...faults, ...conflicts].join('; '), 120);
}

/** What the table has no room for: the commands that settle lock conflicts, and why the jobs of workers fail. */
function detailLines({ name, report }: SiteRow): string[] {
  const conflicts = (report?.lock_conflicts ?? []).map(({ key, message }) => `${key}: ${message}`);
  const failures = (report?.queues ?? []).flatMap((one) =>
    one.last_failure ? `${one.name}: ${one.last_failure}` : [],
  );
  return [...conflicts, ...failures].map((line) => `${printable(`${name}: ${line}`)}\n`);
}

const COLUMNS: readonly Column<SiteRow>[] = [
  column('SITE', 'name'),
  column('STATE', 'state'),
  { title: 'VERSION', value: ({ report }) => cut(report?.version, 20) },
  { title: 'CONFIG', value: ({ report }) => report?.config_digest.slice(0, 8) },
  { title: 'QUEUED', right: true, value: ({ report }) => report?.queued },
  {
    title: 'OLDEST',
    right: true,
    value: ({ report }) => (report?.queued ? durationText(report.oldest_age_ms / 1000) : null),
  },
  { title: 'DROPPED', right: true, value: ({ report }) => report?.dropped },
  { title: 'DEAD', right: true, value: ({ report }) => report?.dead_letters },
  { title: 'DISK FREE', right: true, value: ({ report }) => sizeText(report?.disk?.free_bytes) },
  { title: 'CERT DAYS', right: true, value: (row) => row.certificate_days },
  { title: 'REPORTED', value: ({ report_age_ms: ms }) => (ms === null ? null : `${durationText(ms / 1000)} ago`) },
  { title: 'PROBLEMS', value: problemsOf },
];

/** The sites that --only and --except leave. A mistyped name must not go unnoticed. */
function chosen(rows: readonly SiteRow[], { only, except }: SitesOptions): SiteRow[] {
  const matching = (pattern: string): SiteRow[] => {
    const expression = new RegExp(`^${pattern.replaceAll(/[^\w*]/g, '\\$&').replaceAll(/\*+/g, '.*')}$`);
    const found = rows.filter(({ name }) => expression.test(name));
    if (found.length === 0) throw new GatewayError('CLI-FAILED', `no site matches "${pattern}"`);
    return found;
  };
  const [wanted, unwanted] = [only, except].map((patterns) => new Set(patterns.flatMap(matching)));
  return rows.filter((row) => (only.length === 0 || wanted.has(row)) && !unwanted.has(row));
}

function collectNames(value: string, before: readonly string[]): string[] {
  return [...before, ...value.split(',')];
}

function printJson(io: Io, value: unknown): void {
  io.stdout.write(`${escapeControls(JSON.stringify(value))}\n`);
}

function list(options: SitesOptions, env: Env, io: Io): Promise<void> {
  return Desk.use(options, env, io, async (desk) => {
    const all = await desk.list(options.only);
    const rows = chosen(all, options);
    const counts = SITE_STATES.flatMap((state) => {
      const { length } = rows.filter((row) => row.state === state);
      return length === 0 ? [] : `${length} ${state}`;
    });
    const details = rows.flatMap(detailLines).join('');
    if (options.json === true) printJson(io, rows);
    else if (all.length > 0)
      io.stdout.write(`${table(COLUMNS, rows)}${details}${[sitesText(rows.length), ...counts].join(', ')}\n`);
    else
      io.stdout.write(
        `no site has reported below ${topicPrefixOf(options, env)}, or the broker hides them: try --only NAME\n`,
      );
  });
}

/** Why a site does not have exactly the expected changes, by its latest report; null if it has. */
function deviation({ report }: SiteRow, digest: string): string | null {
  if (report?.kept_digest === undefined) return 'unknown: it does not report its kept changes';
  if (report.kept_digest !== digest) return 'different';
  return report.confirm_in_ms === null ? null : 'not confirmed';
}

function expect(file: string, options: SitesOptions, env: Env, { io, exit }: Context): Promise<void> {
  const digest = readChange({ file, set: [], unset: [], exact: true }, io).digest();
  return Desk.use(options, env, io, async (desk) => {
    const all = chosen(await desk.list(options.only), options);
    if (all.length === 0) throw new GatewayError('CLI-FAILED', 'there is no site to compare');
    const rows = all.map((row) => ({ ...row, deviation: deviation(row, digest) })).filter((row) => row.deviation);
    const shown = COLUMNS.filter(({ title }) => ['SITE', 'STATE', 'VERSION', 'REPORTED'].includes(title));
    const columns: Column<(typeof rows)[number]>[] = [...shown, column('KEPT CHANGES', 'deviation')];
    const summary = `${sitesText(all.length)}, ${all.length - rows.length} as expected\n`;
    if (options.json === true) printJson(io, rows);
    else io.stdout.write(rows.length === 0 ? summary : table(columns, rows) + summary);
    exit(rows.length === 0 ? 0 : 1);
  });
}

function readChange(sources: ChangeSources, io: Io): SiteChange {
  const warnings: Problem[] = [];
  const change = SiteChange.read(sources, warnings);
  for (const warning of warnings) io.stderr.write(`${formatProblem(warning)} (warning)\n`);
  return change;
}

function forget(name: string, options: SitesOptions, env: Env, io: Io): Promise<void> {
  return Desk.use(options, env, io, async (desk) => {
    const isListed = async (): Promise<boolean> => (await desk.list([name])).some((row) => row.name === name);
    if (!(await isListed())) throw new GatewayError('CLI-FAILED', `there is no site named ${name}`);
    await desk.forget(name);
    if (await isListed())
      throw new GatewayError('CLI-FAILED', `the broker does not let you clear the topics of ${name}`);
    if (options.json === true) printJson(io, { name, forgotten: true });
    else io.stdout.write('forgotten\n');
  });
}

function rollout(options: RolloutOptions, env: Env, context: Context): Promise<void> {
  const { io } = context;
  const { confirmWithin: confirmMs, settle: settleMs, wave: waveSize, dryRun = false, json = false } = options;
  const { allowLockout = false, restart = false } = options;
  if (confirmMs <= 2 * settleMs) throw usage('--confirm-within must be more than twice as long as --settle');
  const change = readChange(options, io);
  if (change.isExact && change.isEmpty)
    throw usage(`${options.file} has no keys, so --exact would end all kept changes; use --unset for that`);
  const key = privateKeyOf(options, env);
  return Desk.use(options, env, io, async (desk) => {
    const goesOn = (): boolean => desk.isOpen;
    const print = (line: string): unknown => goesOn() && (json ? io.stderr : io.stdout).write(`${line}\n`);
    const rows = inRolloutOrder(chosen(await desk.list(options.only), options));
    const clientOf = await desk.clients('+', key);
    const trials = rows
      .filter(({ name }) => change.concerns(name))
      .map((row) => new SiteTrial(row, clientOf(row.name).call));
    if (trials.length < rows.length)
      print(`${options.certificates} has no certificate for ${sitesText(rows.length - trials.length)}`);
    if (trials.length === 0) throw new GatewayError('CLI-FAILED', 'there is no site to change');
    context.exit(
      await rollOut(trials, { change, confirmMs, settleMs, allowLockout, restart, waveSize, dryRun, goesOn, print }),
    );
    if (json)
      printJson(
        io,
        trials.map(({ site, outcome }) => ({ name: site, ...outcome })),
      );
  });
}

function durationOption(flags: string, text: string, fallback: string): Option {
  const parse = (value: string): number => {
    const ms = parseDuration(value, 's');
    if (ms === null || ms > 86_400_000)
      throw new InvalidArgumentError('It must be a duration such as 30s, at most 24h.');
    return ms;
  };
  return new Option(flags, text).argParser(parse).default(parse(fallback), fallback);
}

export function registerSites(program: Command, context: Context, env: Env = process.env): void {
  const sites = deskOptions(program.command('sites'))
    .description('list the gateways that report to a broker, worst first, and roll changes out to them')
    .option('--cafile <file>', 'certificate authority of the broker (TIDEGATE_BROKER_CAFILE)')
    .option('--user <name>', 'user name at the broker (TIDEGATE_BROKER_USER)')
    .option('--password-file <file>', 'its password (TIDEGATE_BROKER_PASSWORD_FILE, TIDEGATE_BROKER_PASSWORD)')
    .option('--only <names>', 'only these sites, separated by commas; * stands for any text', collectNames, [])
    .option('--except <names>', 'not these sites', collectNames, [])
    .option('--expect <file>', 'list the sites whose kept changes are not those of this file; exit 1 if there is one')
    .option('--json', 'print JSON')
    .enablePositionalOptions(false)
    .action((options: SitesListOptions) =>
      options.expect === undefined ? list(options, env, context.io) : expect(options.expect, options, env, context),
    );
  sites
    .command('rollout')
    .description('change the configuration of the sites: a dry run, one site, then waves')
    .argument('[file]', 'the keys to change, in HOCON or TOML')
    .configureHelp({ ...program.configureHelp(), showGlobalOptions: true })
    .option('--set <key=value>', 'change one key, literally; may be repeated', collect, [])
    .option('--unset <key>', "hand a key or block back to the site's own file; may be repeated", collect, [])
    .option('--exact', "make the file the whole of each site's kept changes, apart from renewed certificates")
    .option('--certificates <folder>', 'send each site NAME.pem, a renewed certificate for the key that it has')
    .option('--certificate-for <key>', "the key that takes the certificate (default: the uplink's ssl.certfile)")
    .option('--dry-run', 'only say what would change')
    .option('--restart', 'restart each site whose change needs that, as a part of its trial')
    .option('--allow-lockout', 'accept what the dry run lists as cut, and no more')
    .option('--wave <sites>', 'sites that are changed at a time, after the first', whole(1, 1000), 10)
    .addOption(durationOption('--settle <duration>', 'how long a site must be healthy before it is confirmed', '20s'))
    .addOption(durationOption('--confirm-within <duration>', 'after this, an unconfirmed site goes back', '2m'))
    .action((file: string | undefined, _, command: Command) =>
      rollout({ ...command.optsWithGlobals<RolloutOptions>(), file }, env, context),
    );
  sites
    .command('forget <name>')
    .description('remove a site from the list, until it reports again')
    .action((name: string) => forget(name, sites.opts(), env, context.io));
}
