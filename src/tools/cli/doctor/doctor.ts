// `tidegate doctor [-c FILE]`: checks that this machine can run a configuration. Suggests fixes. Starts no gateway and
// does not disturb a running one. Exit codes: 0 no failures (warnings allowed), 1 failures, 78 invalid configuration.

import type { Command } from 'commander';
import { placed } from '../../../core/base/placed.ts';
import { withNoun } from '../../../core/base/text/plural.ts';
import { FEATURES } from '../../../features/features.ts';
import { checkRules } from '../../../features/rules/part/part.ts';
import { loadConfig } from '../../../gateway/config/load.ts';
import { formatProblem } from '../../../gateway/config/problem.ts';
import { installationWarnings } from '../../../gateway/installation/installation.ts';
import { askSystem } from '../ask-system.ts';
import { type CheckPlace, thisProcess } from '../check.ts';
import type { Context, Io } from '../command.ts';
import { localGateways } from '../ctl/local.ts';
import { configOptions, type StartOptions } from '../start.ts';
import { checkCertificates } from './certificates.ts';
import { checkDisk, checkFiles, isDenied } from './files.ts';
import { type DoctorCheck, type Examination, type Finding, Findings } from './finding.ts';
import { checkInterfaces } from './interfaces.ts';
import { checkClock, checkLimits, checkMemory, checkService } from './machine.ts';
import { checkPorts } from './ports.ts';
import { checkRunning, runningOtherFiles } from './running.ts';
import { serviceView } from './service-files.ts';

export interface DoctorOptions extends StartOptions {
  readonly json?: boolean;
  /** Show only warnings and failures. */
  readonly quiet?: boolean;
  /** false: do not connect to bridge peers. */
  readonly peers?: boolean;
}

/** Returns the exit code. Throws ConfigError and CFG-READ like loadConfig. */
export async function doctor(
  options: DoctorOptions,
  io: Pick<Io, 'stdout' | 'stderr'>,
  place: CheckPlace,
): Promise<number> {
  const { config: file, set, nanomqDefaults } = options;
  const { env, ask = askSystem } = place;
  const loaded = loadConfig({ file, set, nanomqDefaults, env, cwd: place.cwd });
  const view = await serviceView(ask, loaded, place.cwd);
  const { cwd, denied } = view;
  const { config } = loaded;
  const gateways = await localGateways(env);
  const pids = gateways.map(({ pid }) => pid);
  const others = file === undefined ? [] : await runningOtherFiles(gateways, loaded.files[0]);
  const [configuration, access] = [new Findings('configuration'), new Findings('access')];
  // Errors in the other rules are reported below, since they would stop a start.
  const translated = await checkRules({ rules: config.rules.filter(({ source }) => source.origin !== undefined) });
  const warnings = [...loaded.warnings, ...translated.warnings, ...(await installationWarnings(loaded, cwd))];
  for (const warning of warnings)
    (warning.access ? access : configuration).warn(formatProblem(warning), 'see the file and line in the message');
  const files = checkFiles(loaded, view);
  // A start would stop at the first file that is missing.
  const failure = files.some(({ state }) => state === 'fail')
    ? null
    : (await place.startProblems?.(loaded, cwd))?.at(0)?.message;
  if (failure)
    configuration.fail(`a start would fail: ${failure}`, 'correct the key or the file that the message names');
  else if (warnings.length === 0) configuration.ok(loaded.file ?? 'built-in defaults');
  const examination: Examination = {
    loaded,
    cwd,
    isDenied: (key) => isDenied(denied, key),
    dials: options.peers !== false,
    gateways,
    others,
    announce: (text) => io.stderr.write(`note: ${text}\n`),
  };
  const checks: Record<string, DoctorCheck> = {
    running: () => checkRunning(gateways.filter(({ pid }) => !others.includes(pid))),
    ports: () => checkPorts(config, pids, others),
    files: () => files,
    disk: () => (config.persistence.url === '' ? checkDisk(config, cwd) : []),
    limits: () => checkLimits(config),
    memory: () => checkMemory(config),
    clock: () => checkClock(),
    certificates: () => checkCertificates(loaded, cwd),
    interfaces: () => checkInterfaces(config),
    service: () => checkService(config, ask, undefined, loaded.files[0]),
  };
  const added = FEATURES.flatMap(({ name, doctor: one }) => (one ? { name, after: one.after, value: one.check } : []));
  const examine = async (): Promise<Finding[]> => {
    const found = [...access.list, ...configuration.list];
    for (const [, check] of placed(checks, added)) found.push(...(await check(examination)));
    return found;
  };
  // The probes open certificates and password files from the working directory of the process.
  const own = process.cwd();
  if (cwd !== place.cwd) process.chdir(cwd);
  const findings = await examine().finally(() => cwd !== place.cwd && process.chdir(own));
  const shown =
    options.quiet === true ? findings.filter(({ state }) => state === 'warn' || state === 'fail') : findings;
  io.stdout.write(options.json === true ? `${JSON.stringify(shown, null, 2)}\n` : report(shown, findings));
  return findings.some(({ state }) => state === 'fail') ? 1 : 0;
}

const SIGNS = { ok: 'ok  ', warn: 'WARN', fail: 'FAIL', skip: '-   ' } as const;

function report(shown: readonly Finding[], all: readonly Finding[]): string {
  const width = Math.max(0, ...shown.map(({ check }) => check.length));
  const lines = shown.flatMap(({ check, state, text, advice }) => {
    const line = `${SIGNS[state]}  ${check.padEnd(width)}  ${text}`;
    return advice === undefined ? [line] : [line, `${' '.repeat(width + 8)}-> ${advice}`];
  });
  const count = (wanted: Finding['state']): number => all.filter(({ state }) => state === wanted).length;
  const sum = `${count('ok')} ok, ${withNoun(count('warn'), 'warning')}, ${withNoun(count('fail'), 'failure')}`;
  return `${[...lines, sum].join('\n')}\n`;
}

export function registerDoctor(program: Command, context: Context): void {
  configOptions(program.command('doctor'))
    .description('check that this machine can run a configuration, and suggest fixes')
    .option('--no-peers', 'do not connect to bridge peers')
    .option('--quiet', 'show only warnings and errors')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      "\nRun it as the gateway's user, or as root, who judges the service's files as its user.\n" +
        'Exit codes: 0 no errors, 1 errors found, 78 invalid configuration.',
    )
    .action(async (options: DoctorOptions) => {
      context.exit(await doctor(options, context.io, thisProcess()));
    });
}
