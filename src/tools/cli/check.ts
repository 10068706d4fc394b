// `tidegate check [-c FILE] [--set key=value] [--print|--files]`: validates a configuration. Can also print the
// effective one, or its files. Opens no port and starts nothing. Exit codes: 0 valid (even with warnings), 78 if it is
// invalid or a start would fail.
import { accessSync, constants } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { checkRules } from '../../features/rules/part/part.ts';
import type { StartProblem } from '../../gateway/changes/preflight.ts';
import type { Loaded } from '../../gateway/config/config.ts';
import { loadWithSource } from '../../gateway/config/load.ts';
import { isRead, namedFiles } from '../../gateway/config/named-files.ts';
import { fileError, formatProblem, type Problem } from '../../gateway/config/problem.ts';
import { ROOT } from '../../gateway/config/schema/schema.ts';
import { withUnits } from '../../gateway/config/schema/units.ts';
import { type BlockNode, nodeAt } from '../../gateway/config/text/node.ts';
import { hasNoWebUser, needsLogin } from '../../gateway/config/web-users.ts';
import { installationWarnings } from '../../gateway/installation/installation.ts';
import { checkPolicies } from '../../gateway/policies.ts';
import { type Ask, askSystem } from './ask-system.ts';
import type { Context, Io } from './command.ts';
import { expiryWarnings } from './doctor/certificates.ts';
import { serviceView } from './doctor/service-files.ts';
import { configOptions, type StartOptions } from './start.ts';

export interface CheckOptions extends StartOptions {
  /** Show the effective configuration as JSON, secrets masked. */
  readonly print?: boolean;
  /** List the files that the configuration consists of and uses. */
  readonly files?: boolean;
}

export interface CheckPlace {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  /** Why a start in the folder `cwd` would fail under this account. */
  readonly startProblems?: (loaded: Loaded, cwd: string) => Promise<StartProblem[]>;
  /** Runs the tools that know the installed service. */
  readonly ask?: Ask;
}

/** EX_CONFIG of sysexits.h, as from a start. */
const INVALID = 78;
/** The keys whose files stop a start if the service cannot use them. Other parts only fail themselves. */
const NEEDED_TO_START = /^(?:configuration|auth|listeners|http_server|proxy|persistence|log|plugins)\b/;
const ONLY_VIEWERS =
  'there is none, so other accounts of this machine are viewers; add one as root or as the account of the gateway: ' +
  'tidegate ctl user set admin --role admin --keep; /metrics then needs a login too';

export function thisProcess(): CheckPlace {
  const cwd = process.cwd();
  const startProblems = async (loaded: Loaded, folder: string): Promise<StartProblem[]> => {
    const { firstStartProblems } = await import('../../gateway/changes/preflight.ts');
    if (folder === cwd) return firstStartProblems(loaded);
    // The parts look for files from the working directory of the process.
    process.chdir(folder);
    return firstStartProblems(loaded).finally(() => process.chdir(cwd));
  };
  return { env: process.env, cwd, startProblems, ask: askSystem };
}

/** Returns the exit code. Throws ConfigError and GatewayError CFG-READ like loadConfig; cli.ts prints those. */
export async function check(
  options: CheckOptions,
  io: Pick<Io, 'stdout' | 'stderr'>,
  place: CheckPlace,
): Promise<number> {
  const { config: file, set, nanomqDefaults } = options;
  const { loaded, source } = loadWithSource({ file, set, nanomqDefaults, env: place.env, cwd: place.cwd });
  const { warnings: skipped } = await checkRules(loaded.config);
  await checkPolicies(loaded.config);
  const { cwd, denied } = place.ask ? await serviceView(place.ask, loaded, place.cwd) : { cwd: place.cwd, denied: [] };
  const missing = unreadable(loaded, source, cwd);
  const closed = denied.map(({ key, problem, advice }) => ({
    at: wholeFile(loaded),
    key,
    message: `${problem}; ${advice}`,
  }));
  const warnings = [
    ...loaded.warnings,
    ...skipped,
    ...missing,
    ...closed,
    ...(await installationWarnings(loaded, cwd)),
  ];
  warnings.push(...expiryWarnings(loaded, cwd).map((warning) => ({ at: wholeFile(loaded), ...warning })));
  const problems = (await place.startProblems?.(loaded, cwd)) ?? [];
  // The service may have another account, or more groups. Only `closed` has been tested with its own rights.
  for (const { message } of problems.filter(({ isDenied }) => isDenied))
    warnings.push({ at: wholeFile(loaded), key: 'this account could not start it', message });
  const failure = (problems.find(({ isDenied }) => !isDenied) ?? closed.find(({ key }) => NEEDED_TO_START.test(key)))
    ?.message;
  for (const one of warnings) io.stderr.write(`${formatProblem(one)} (warning)\n`);
  if (hasNoWebUser(loaded.config) && !needsLogin(loaded.config))
    io.stderr.write(
      `${formatProblem({ at: wholeFile(loaded), key: 'http_server.users', message: ONLY_VIEWERS })} (note)\n`,
    );
  if (failure)
    io.stderr.write(`${formatProblem({ at: wholeFile(loaded), key: 'a start would fail', message: failure })}\n`);
  if (options.print) io.stdout.write(`${JSON.stringify(withUnits(ROOT, loaded.masked, true), null, 2)}\n`);
  else if (options.files) io.stdout.write(fileLines(loaded));
  else if (failure) return INVALID;
  else io.stdout.write(`${loaded.file ?? 'built-in defaults'}: ok${count(warnings.length)}\n`);
  return 0;
}

/** Paths are as they are written, and come last, since they may contain anything. */
function fileLines({ files, tree }: Loaded): string {
  const named = namedFiles(tree).filter(({ isUsed }) => isUsed);
  const rows = [
    ...files.map((path) => ['configuration', '-', path]),
    ...named.map((file) => [isRead(file) ? 'read' : file.use, file.key, file.path]),
  ];
  return rows.map((row) => `${row.join('\t')}\n`).join('');
}

function count(warnings: number): string {
  return warnings === 0 ? '' : `, ${warnings} ${warnings === 1 ? 'warning' : 'warnings'}`;
}

function wholeFile({ file }: Loaded): Problem['at'] {
  return { file: file ?? 'configuration', line: 0, column: 0 };
}

/** Names every file with its line; a start stops at the first that it needs. */
function unreadable(loaded: Loaded, source: BlockNode, cwd: string): Problem[] {
  const { tree, files } = loaded;
  const named = namedFiles(tree).filter((one) => one.isUsed && (isRead(one) || one.use === 'code'));
  return named.flatMap(({ key, keyPath, path, use }) => {
    try {
      accessSync(resolve(cwd, use === 'code' ? dirname(files[0] ?? '.') : '', path), constants.R_OK);
      return [];
    } catch (error) {
      const nodes = keyPath.map((_, i) => nodeAt(source, keyPath.slice(0, i + 1)));
      const at = nodes.findLast((node) => node !== undefined)?.at ?? wholeFile(loaded);
      return { at, key, message: `${path} cannot be read: ${fileError(error)}` };
    }
  });
}

export function registerCheck(program: Command, context: Context): void {
  configOptions(program.command('check'))
    .description('validate a configuration; nothing is started')
    .option('--print', 'show the effective configuration as JSON, secrets masked')
    .addOption(new Option('--files', 'list its files: use, key and path, separated by tabs').conflicts('print'))
    .addHelpText(
      'after',
      '\nExit codes: 0 valid, 78 not valid or a start would fail. --print and --files need only a valid file.',
    )
    .action(async (options: CheckOptions) => {
      context.exit(await check(options, context.io, thisProcess()));
    });
}
