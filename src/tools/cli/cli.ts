// The `tidegate` command. Begin with COMMANDS below: each command has a file or folder of its own, which is loaded only
// when that command runs. runCli() takes arguments and streams, so that tests can call it in their own process, and no
// command may call process.exit.
// Exit codes follow sysexits(3): 0 ok, 1 failed, 64 wrong usage, 78 wrong configuration.
import { PassThrough } from 'node:stream';
import { Command, CommanderError, Help } from 'commander';
import { ERRORS, errorText, GatewayError } from '../../core/base/errors.ts';
import { maskUrl } from '../../core/base/net/url.ts';
import { placed } from '../../core/base/placed.ts';
import { version } from '../../core/base/version.ts';
import { ConfigError, formatProblem } from '../../gateway/config/problem.ts';
import type { CommandRow, Context, Io } from './command.ts';
import { showExamples } from './examples.ts';

/** The commands besides those of the features, in the order of --help. */
const COMMANDS: readonly CommandRow[] = [
  {
    name: 'start',
    summary: 'run the gateway in the foreground',
    load: async () => (await import('./start.ts')).registerStart,
  },
  {
    name: 'check',
    summary: 'validate a configuration',
    load: async () => (await import('./check.ts')).registerCheck,
  },
  {
    name: 'init',
    summary: 'write a configuration to start from',
    load: async () => (await import('./init/init.ts')).registerInit,
  },
  {
    name: 'doctor',
    summary: 'check that this machine can run a configuration',
    load: async () => (await import('./doctor/doctor.ts')).registerDoctor,
  },
  {
    name: 'passwd',
    summary: 'edit a password file',
    load: async () => (await import('./passwd.ts')).registerPasswd,
  },
  {
    name: 'pub',
    summary: 'publish MQTT messages',
    load: async () => (await import('./mqtt/pub.ts')).registerPub,
  },
  {
    name: 'sub',
    summary: 'subscribe to MQTT topics',
    load: async () => (await import('./mqtt/sub.ts')).registerSub,
  },
  {
    name: 'nng',
    summary: 'exchange messages with NNG peers',
    load: async () => (await import('./nng/nng.ts')).registerNng,
  },
  {
    name: 'bench',
    summary: 'measure a broker or a bridge',
    load: async () => (await import('./bench/bench.ts')).registerBench,
  },
  {
    name: 'ctl',
    summary: 'inspect and control a running gateway',
    load: async () => (await import('./ctl/ctl.ts')).registerCtl,
  },
  {
    name: 'convert',
    summary: 'convert a configuration, import others',
    load: async () => (await import('./convert.ts')).registerConvert,
  },
  {
    name: 'store',
    summary: 'check, export, import a database',
    load: async () => (await import('./store/store.ts')).registerStore,
  },
  {
    name: 'completion',
    summary: 'print a completion script for a shell',
    load: async () => (await import('./completion.ts')).registerCompletion(wholeProgram),
  },
];

/** What to do instead of the commands of NanoMQ that do not exist here. */
const INSTEAD: ReadonlyMap<string, string> = new Map([
  ['reload', 'to reload a running gateway, run "tidegate ctl reload"'],
  ['restart', 'to restart a running gateway, run "tidegate ctl restart"'],
  ['stop', 'to stop a running gateway, send it SIGTERM, or run "systemctl stop tidegate"'],
]);

async function allCommands(): Promise<readonly CommandRow[]> {
  const { FEATURES } = await import('../../features/features.ts');
  const added = FEATURES.flatMap(({ commands = [] }) => commands.map((row) => ({ ...row, value: row })));
  return placed(Object.fromEntries(COMMANDS.map((row) => [row.name, row])), added).map(([, row]) => row);
}

function commandNamed(argv: readonly string[]): string | undefined {
  const word = argv.find((arg) => !arg.startsWith('-'));
  // `tidegate help pub` shows what `tidegate pub --help` does.
  return word === 'help' ? argv.slice(argv.indexOf(word) + 1).find((arg) => !arg.startsWith('-')) : word;
}

/** The program with every command loaded, for generating completion scripts and manual pages. */
export async function wholeProgram(): Promise<Command> {
  const nowhere = new PassThrough();
  const io = { stdin: nowhere, stdout: nowhere, stderr: nowhere };
  return programWith(await allCommands(), () => true, { io, exit: () => {} });
}

async function programWith(
  rows: readonly CommandRow[],
  inFull: (row: CommandRow) => boolean,
  context: Context,
  argv: readonly string[] = [],
): Promise<Command> {
  const { io } = context;
  const program = new Command('tidegate');
  const help = new Help();
  program
    .description('Edge gateway that bridges MQTT and NNG (Scalability Protocols)')
    .version(version, '--version', 'show the version')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      writeErr: (text) => io.stderr.write(withoutSecrets(text, argv)),
      getOutHasColors: () => false,
      getErrHasColors: () => false,
    })
    // Do not show an empty list as a default.
    .configureHelp({
      optionDescription: (option) =>
        Array.isArray(option.defaultValue) ? option.description : help.optionDescription(option),
    })
    .showHelpAfterError(false)
    .enablePositionalOptions();
  for (const row of rows) {
    if (inFull(row)) await (await row.load())(program, context);
    else program.command(row.name).description(row.summary);
  }
  showExamples(program);
  return program;
}

/** Points to the help of the innermost command named in the arguments. */
function usageHint(argv: readonly string[], program: Command | null): string {
  const words = ['tidegate'];
  let command = program;
  for (const arg of argv) {
    const inner = command?.commands.find((child) => child.name() === arg);
    if (inner === undefined) continue;
    command = inner;
    words.push(arg);
  }
  return `tidegate: see "${words.join(' ')} --help"\n`;
}

/** An error may quote an argument that is in the wrong place, and that may be a URL with a password. */
function withoutSecrets(text: string, argv: readonly string[]): string {
  const urls = argv.flatMap((arg) => /[a-z]+:\/\/.*/is.exec(arg) ?? []);
  return urls.reduce((masked, url) => masked.split(url).join(maskUrl(url)), text);
}

function exitOf(error: unknown, argv: readonly string[], program: Command | null, io: Io): number {
  if (error instanceof CommanderError) {
    // An explicit request for help or the version succeeds. Help for a missing subcommand is a usage error.
    if (error.exitCode === 0) return 0;
    if (error.code !== 'commander.help') io.stderr.write(usageHint(argv, program));
    return ERRORS['CLI-USAGE'].exit;
  }
  if (error instanceof ConfigError) {
    // One line each, in compiler format, so that editors can jump to the position.
    for (const problem of error.problems) io.stderr.write(`${withoutSecrets(formatProblem(problem), argv)}\n`);
    return error.exit;
  }
  if (error instanceof GatewayError) {
    io.stderr.write(`tidegate: ${withoutSecrets(error.message, argv)}\n`);
    if (error.code === 'CLI-USAGE') io.stderr.write(usageHint(argv, program));
    return error.exit;
  }
  io.stderr.write(`tidegate: ${withoutSecrets(errorText(error), argv)}\n`);
  return 1;
}

/** Runs a command line (without node and script) and returns the exit code. Never rejects. */
export async function runCli(argv: readonly string[], io: Io): Promise<number> {
  let code = 0;
  const context: Context = {
    io,
    exit: (value) => {
      code = value;
    },
  };
  let program: Command | null = null;
  try {
    // Only the requested command is loaded; the others are stubs.
    const wanted = commandNamed(argv);
    const instead = INSTEAD.get(argv[0]);
    if (instead !== undefined) throw new GatewayError('CLI-USAGE', `unknown command '${argv[0]}'; ${instead}`);
    // The features bring the keys of the configuration, which a client such as `pub` need not load.
    const isOwn = argv[0] === '--version' || COMMANDS.some(({ name }) => name === argv[0]);
    program = await programWith(isOwn ? COMMANDS : await allCommands(), ({ name }) => name === wanted, context, argv);
    if (argv.length === 0) program.help({ error: true });
    await program.parseAsync([...argv], { from: 'user' });
    return code;
  } catch (error) {
    return exitOf(error, argv, program, io);
  }
}
